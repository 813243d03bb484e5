//! What a sync applies, prunes and retries.

use super::*;
use serin_api::names::{SOURCE_LABEL, TRACKING_ANNOTATION};

impl AgentTest {
    /// After the first sync of the source `main`.
    fn synced() -> Self {
        let mut test = Self::alone(STEPS);
        test.run_for(20);
        test
    }

    pub(super) fn main_source(&self) -> Arc<Source> {
        Arc::clone(self.controller.sources.get(&SourceName::new("main")).unwrap())
    }

    /// Why an object of `main` is not applied.
    fn refusal(&self, kind: Kind, name: &str) -> Option<String> {
        self.main_source().unapplied.refusal(&ObjectKey::new(kind, "prod", name))
    }

    fn has_pack(&self, name: &str) -> bool {
        self.live(Kind::PROMPT_PACK, name).is_some()
    }
}

fn config_map(name: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, namespace: prod}}\n")
}

fn no_answer() -> ClusterError {
    ClusterError::Unavailable { why: "500: failed calling webhook".into() }
}

fn forbidden(verb: &'static str, object: &ObjectKey) -> ClusterError {
    let (kind, namespace) = (object.kind.clone(), object.namespace.clone());
    ClusterError::Forbidden { verb, kind, namespace, why: "RBAC".to_owned() }
}

#[test]
fn a_sync_after_a_push_compares_the_changed_manifests_and_a_resync_compares_all() {
    let mut test = AgentTest::synced();
    test.cluster.lose_notifications(Box::new(|_| Delivery::Lost));
    let edited = ObjectKey::new(Kind::PROMPT_PACK, "prod", "pack-3-0-0");
    test.cluster.edit("kubectl-edit", &edited, |pack| pack.set(&["spec", "version"], "9.9.9")).unwrap();
    test.cluster.lose_notifications(Box::new(|_| Delivery::Arrives));
    test.write("prod/pack-4.0.0.yaml", &pack("prod", "4.0.0"));
    test.fetch();
    test.run_for(5);
    let version = |test: &AgentTest, name: &str| {
        test.live(Kind::PROMPT_PACK, name).unwrap().text("/spec/version").unwrap().to_owned()
    };
    assert_eq!(version(&test, "pack-4-0-0"), "4.0.0");
    assert_eq!(version(&test, "pack-3-0-0"), "9.9.9");
    test.resync();
    test.run_for(5);
    assert_eq!(version(&test, "pack-3-0-0"), "3.0.0");
}

#[test]
fn a_deleted_manifest_prunes_its_object_with_a_single_write() {
    let mut test = AgentTest::synced();
    let before = test.cluster.write_log().len();
    test.remove(&["prod/pack-3.0.0.yaml"]);
    test.fetch();
    test.run_for(5);
    assert!(!test.has_pack("pack-3-0-0"));
    assert_eq!(test.cluster.write_log().len(), before + 1);
}

#[test]
fn a_pruned_object_that_is_created_again_is_pruned_again() {
    let mut test = AgentTest::synced();
    let pruned = test.live(Kind::PROMPT_PACK, "pack-3-0-0").unwrap();
    test.remove(&["prod/pack-3.0.0.yaml"]);
    test.fetch();
    test.run_for(5);
    let mut restored = Object::bare(&pruned.key());
    restored.set(&["spec"], pruned.at("/spec").cloned().unwrap());
    restored.set(&["metadata", "labels", SOURCE_LABEL], pruned.label(SOURCE_LABEL).unwrap());
    restored.set(&["metadata", "annotations", TRACKING_ANNOTATION], pruned.annotation(TRACKING_ANNOTATION).unwrap());
    test.cluster.create("velero", &restored).unwrap();
    test.run_for(5);
    assert!(!test.has_pack("pack-3-0-0"));
    // An object of another owner stays.
    restored.set(&["metadata", "annotations", TRACKING_ANNOTATION], "else:x/y:z/w");
    test.cluster.create("kubectl", &restored).unwrap();
    test.run_for(5);
    assert!(test.has_pack("pack-3-0-0"));
}

#[test]
fn objects_of_a_failed_sync_are_pruned_if_their_manifests_were_deleted() {
    let mut test = AgentTest::synced();
    test.fail_writes(|object| (object.name == "pack-5-0-0").then(no_answer));
    let files = ["prod/pack-4.0.0.yaml", "prod/pack-5.0.0.yaml"];
    test.write(files[0], &pack("prod", "4.0.0"));
    test.write(files[1], &pack("prod", "5.0.0"));
    test.fetch();
    test.run_for(5);
    assert!(test.has_pack("pack-4-0-0"));
    test.cluster.clear_faults();
    test.remove(&files);
    test.fetch();
    test.run_for(20);
    assert!(!test.has_pack("pack-4-0-0"));
}

#[test]
fn a_file_that_never_had_an_object_does_not_stop_pruning() {
    let mut test = AgentTest::synced();
    test.write("prod/package.json", "{\"name\": \"x\"}");
    test.fetch();
    test.restart();
    test.run_for(20);
    test.remove(&["prod/pack-3.0.0.yaml"]);
    test.fetch();
    test.run_for(5);
    assert!(!test.has_pack("pack-3-0-0"));
}

#[test]
fn a_typo_in_a_kind_deletes_nothing_also_after_a_restart() {
    let mut test = AgentTest::synced();
    test.write("prod/pack-3.0.0.yaml", &pack("prod", "3.0.0").replace("PromptPack", "PromptPck"));
    test.fetch();
    test.run_for(5);
    test.restart();
    test.run_for(20);
    assert!(test.has_pack("pack-3-0-0"));
    test.remove(&["prod/pack-2.0.0.yaml"]);
    test.fetch();
    test.run_for(20);
    assert!(test.has_pack("pack-3-0-0") && !test.has_pack("pack-2-0-0"));
    test.remove(&["prod/pack-3.0.0.yaml"]);
    test.fetch();
    test.run_for(20);
    assert!(!test.has_pack("pack-3-0-0"));
}

#[test]
fn a_typo_in_a_file_that_was_just_moved_deletes_nothing_also_after_a_restart() {
    for is_restarted in [false, true] {
        let mut test = AgentTest::synced();
        let misspelt = agent("", STEPS).replace("AgentRuntime", "AgentRuntme");
        let moved = (TreePath::new("prod/moved.yaml"), Some(misspelt.into_bytes()));
        test.commit([(TreePath::new(AGENT), None), moved].into());
        if is_restarted {
            test.restart();
        }
        test.fetch();
        test.run_for(60);
        assert!(test.live_agent().is_some());
        let message = test.condition("Synced").unwrap()["message"].to_string();
        assert!(message.contains("prod/moved.yaml:2:7: kind: no matches for kind"), "{message}");
        test.remove(&["prod/moved.yaml"]);
        test.fetch();
        test.run_for(60);
        assert!(test.live_agent().is_none());
    }
}

#[test]
fn a_typo_in_an_existing_manifest_deletes_nothing() {
    for (right, wrong) in [
        ("v1alpha1", "v1beta1"),
        ("namespace: prod", "namespce: prod"),
        ("namespace: prod", "Namespace: prod"),
        (", namespace: prod}", "}\nnamespace: prod"),
    ] {
        let mut test = AgentTest::synced();
        test.write("prod/pack-3.0.0.yaml", &pack("prod", "3.0.0").replace(right, wrong));
        test.fetch();
        test.run_for(20);
        assert!(test.has_pack("pack-3-0-0"), "{wrong}");
    }
}

#[test]
fn objects_that_were_moved_into_an_unreadable_file_are_kept_also_after_a_restart() {
    let packs = ["2.0.0", "3.0.0"].map(|version| pack("prod", version));
    // Without a byte order mark.
    let utf16 = packs.join("---\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let json = r#"{"kind": "PromptPack", "metadata": {"name": "pack-2-0-0"},} {"metadata": {"name": "pack-3-0-0"}}"#;
    for (file, text) in
        [("packs.yaml", packs.concat().into_bytes()), ("packs.yaml", utf16), ("packs.json", json.as_bytes().to_vec())]
    {
        for is_restarted in [false, true] {
            let mut test = AgentTest::synced();
            let removed = ["prod/pack-2.0.0.yaml", "prod/pack-3.0.0.yaml"].map(|path| (TreePath::new(path), None));
            let path = format!("prod/{file}");
            test.commit(removed.into_iter().chain([(TreePath::new(&path), Some(text.clone()))]).collect());
            if is_restarted {
                test.restart();
            }
            test.fetch();
            test.run_for(20);
            assert!(test.has_pack("pack-2-0-0") && test.has_pack("pack-3-0-0"), "{file}");
            test.remove(&[&path]);
            test.fetch();
            test.run_for(20);
            assert!(!test.has_pack("pack-2-0-0") && !test.has_pack("pack-3-0-0"), "{file}");
        }
    }
}

#[test]
fn a_new_file_that_is_no_manifest_does_not_stop_a_deletion_in_the_same_commit() {
    let mut test = AgentTest::synced();
    let package = (TreePath::new("prod/package.json"), Some(br#"{"name": "pack-3-0-0"}"#.to_vec()));
    test.commit([package, (TreePath::new("prod/pack-3.0.0.yaml"), None)].into());
    test.fetch();
    test.run_for(20);
    assert!(!test.has_pack("pack-3-0-0"));
}

#[test]
fn a_commit_with_too_many_ignore_files_is_refused() {
    let mut test = AgentTest::synced();
    let file = |i| (TreePath::new(format!("prod/{i}/.serinignore")), Some(b"*.md".to_vec()));
    test.commit((0..101).map(file).collect());
    test.fetch();
    test.run_for(5);
    let summary = test.main_source().summary().borrow().clone().unwrap();
    assert!(summary.ends_with("is not applied: git is too large: more than 100 .serinignore files"), "{summary}");
}

#[test]
fn an_ignored_file_is_not_read() {
    let mut test = AgentTest::synced();
    test.write("prod/charts/values.yaml", "replicas: 3\n");
    test.write("prod/.serinignore", "charts/\n/pack-3.0.0.yaml\n");
    test.fetch();
    test.run_for(5);
    assert!(!test.has_pack("pack-3-0-0"));
    let values = TreePath::new("prod/charts/values.yaml");
    let loaded = test.main_source().loaded().unwrap();
    assert!(loaded.desired.diagnostics.iter().all(|diagnostic| diagnostic.file != values));
    test.remove(&["prod/.serinignore"]);
    test.fetch();
    test.run_for(5);
    assert!(test.has_pack("pack-3-0-0"));
}

#[test]
fn a_revert_during_a_prune_keeps_the_remaining_objects() {
    let mut test = AgentTest::alone(STEPS);
    let files =
        ["a", "b", "c"].map(|name| (TreePath::new(format!("prod/{name}.yaml")), Some(config_map(name).into_bytes())));
    let files = BTreeMap::from(files);
    test.commit(files.clone());
    test.run_for(20);
    let uids = |test: &AgentTest| ["a", "b", "c"].map(|name| test.live(Kind::CONFIG_MAP, name).unwrap().uid());
    let before = uids(&test);
    test.remove(&["prod/a.yaml", "prod/b.yaml", "prod/c.yaml"]);
    // The revert is pushed and loaded while the first object is deleted.
    let (repository, branch, source) = (test.repository.clone(), test.branch.clone(), test.main_source());
    let is_reverted = AtomicBool::new(false);
    test.cluster.inject_faults(Box::new(move |call| {
        if matches!(call.verb, Verb::Delete) && !is_reverted.swap(true, Ordering::Relaxed) {
            repository.person("A Person").commit(&branch, files.clone(), "revert");
            let tip = source.repository.fetch().now_or_never().unwrap().unwrap();
            source.load(&tip).now_or_never().unwrap().unwrap();
        }
        ClusterFault::None
    }));
    test.fetch();
    test.run_for(60);
    let after = uids(&test);
    assert_eq!(before.iter().zip(&after).filter(|(before, after)| before != after).count(), 1);
}

#[test]
fn a_refused_correction_of_a_live_object_is_retried() {
    let mut test = AgentTest::synced();
    test.fail_writes(|object| (object.kind == Kind::PROMPT_PACK).then(|| forbidden("patch", object)));
    test.cluster.delete_by_hand("kubectl", &ObjectKey::new(Kind::PROMPT_PACK, "prod", "pack-3-0-0"));
    test.run_for(5);
    test.cluster.clear_faults();
    test.run_for(60);
    assert!(test.has_pack("pack-3-0-0"));
}

#[test]
fn a_refused_agent_is_retried_without_a_new_commit() {
    let mut test = AgentTest::new(STEPS);
    test.fail_writes(|object| {
        let is_hit = object.kind == Kind::AGENT_RUNTIME;
        is_hit.then(|| ClusterError::Invalid { key: object.clone(), why: "namespace not found".to_owned() })
    });
    test.run_for(10);
    assert!(test.live_agent().is_none());
    test.cluster.clear_faults();
    test.run_for(60);
    assert!(test.live_agent().is_some());
}

#[test]
fn an_object_without_a_crd_delays_no_other_and_is_applied_when_the_crd_is_installed() {
    let mut test = AgentTest::alone(STEPS);
    test.cluster.stop_serving(&Kind::TOOL_REGISTRY);
    let registry = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: ToolRegistry\nmetadata: {name: tools, namespace: prod}\nspec: {}\n";
    test.write("prod/tools.yaml", registry);
    test.run_for(20);
    assert!(test.live_agent().is_some());
    assert!(test.refusal(Kind::TOOL_REGISTRY, "tools").unwrap().contains("ToolRegistry"));
    test.cluster.start_serving(&Kind::TOOL_REGISTRY);
    test.run_for(60);
    assert!(test.live(Kind::TOOL_REGISTRY, "tools").is_some());
    assert_eq!(test.refusal(Kind::TOOL_REGISTRY, "tools"), None);
}

#[test]
fn a_forbidden_object_delays_no_other_and_is_applied_when_it_is_allowed() {
    let mut test = AgentTest::alone(STEPS);
    test.write("prod/map.yaml", &config_map("map"));
    test.fail_writes(|object| (object.kind == Kind::CONFIG_MAP).then(|| forbidden("patch", object)));
    test.run_for(20);
    assert!(test.live_agent().is_some());
    let reason = "not allowed to patch ConfigMap in namespace \"prod\": RBAC";
    assert_eq!(test.refusal(Kind::CONFIG_MAP, "map").as_deref(), Some(reason));
    test.cluster.clear_faults();
    test.run_for(60);
    assert!(test.live(Kind::CONFIG_MAP, "map").is_some());
}

#[test]
fn a_broken_webhook_in_one_namespace_delays_no_other_namespace() {
    let mut test = AgentTest::new(STEPS);
    test.write("prod/a.yaml", &pack("first", "1.0.0"));
    test.fail_writes(|object| (object.namespace == "first").then(no_answer));
    test.run_for(10);
    assert!(test.live_agent().is_some());
}

#[test]
fn an_unanswered_deletion_delays_neither_agents_nor_other_deletions() {
    let mut test = AgentTest::alone(STEPS);
    test.write("prod/notes.yaml", &config_map("notes"));
    test.run_for(20);
    test.cluster.inject_faults(Box::new(|call| match call.verb {
        Verb::Delete if call.key.kind == Kind::PROMPT_PACK => ClusterFault::FailBefore(no_answer()),
        _ => ClusterFault::None,
    }));
    test.remove(&["prod/pack-3.0.0.yaml", "prod/notes.yaml"]);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    assert!(test.live(Kind::CONFIG_MAP, "notes").is_none());
    assert!(test.has_pack("pack-3-0-0"));
    test.cluster.clear_faults();
    test.run_for(60);
    assert!(!test.has_pack("pack-3-0-0"));
}

#[test]
fn a_request_for_a_full_sync_during_a_sync_is_not_lost() {
    let test = AgentTest::synced();
    let source = test.main_source();
    let run = source.sync_state.begin();
    source.sync_state.compare_all_next();
    source.sync_state.finish(&run, &source.loaded().unwrap(), true);
    assert!(source.has_synced() && source.sync_state.begin().before.is_none());
}

#[test]
fn a_fetch_and_a_sync_from_before_a_change_of_leadership_have_no_effect() {
    let test = AgentTest::synced();
    let source = test.main_source();
    let before = source.loaded().unwrap();
    let run = source.sync_state.begin();
    let guard = source.begin_fetch().now_or_never().unwrap();
    test.controller.start_over();
    assert!(source.load_fetched(&guard, &before.commit).now_or_never().unwrap().is_ok());
    assert!(source.loaded().is_none(), "the branch may have changed since the fetch");
    source.sync_state.finish(&run, &before, true);
    assert!(!source.has_synced() && source.sync_state.begin().before.is_none());
}

#[test]
fn a_fetch_waits_for_a_push_of_the_same_source() {
    let test = AgentTest::synced();
    let source = test.main_source();
    let push = source.begin_fetch().now_or_never().unwrap();
    let (leading, task) = (Leading::alone(), Task::Fetch(SourceName::new("main")));
    let mut fetch = Box::pin(test.controller.run(&leading, &task));
    assert!(fetch.as_mut().now_or_never().is_none());
    drop(push);
    assert!(fetch.now_or_never().unwrap().is_ok());
}

#[test]
fn other_sources_wait_until_a_fetched_commit_is_loaded() {
    let test = AgentTest::synced();
    let source = test.main_source();
    test.controller.start_over();
    let tip = source.fetch(test.clock.now()).now_or_never().unwrap().unwrap();
    source.remote.fetch_succeeded(&tip);
    assert!(!source.was_tried());
    let unknown = CommitSha::new("0000000000000000000000000000000000000000");
    assert!(source.load(&unknown).now_or_never().unwrap().is_err());
    assert!(source.was_tried(), "they do not wait for a commit that cannot be read");
    test.controller.start_over();
    assert!(!source.was_tried());
    source.load(&tip).now_or_never().unwrap().unwrap();
    assert!(source.was_tried());
}
