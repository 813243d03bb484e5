use std::time::Duration;

use insta::assert_snapshot;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::*;
use serin_base::ids::TreePath;
use serin_base::object::{Apply, Expect, FieldManager, Part};
use serin_cluster::ClusterError;
use serin_cluster::ClusterReader as _;
use serin_cluster::simulated::SimulatedCluster;
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_io::clock::SimulatedClock;

const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: support, namespace: shop}
spec:
  facades: [{type: websocket, port: 8080}]
  promptPackRef: {name: pack, version: 1.0.0}
  runtime: {replicas: 2}
";

fn map(name: &str, value: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\n  namespace: shop\ndata:\n  x: \"{value}\"\n")
}

struct Fixture {
    cluster: SimulatedCluster,
    clock: Arc<SimulatedClock>,
    directory: tempfile::TempDir,
    args: DiffArgs,
    given: GivenSettings,
}

impl Fixture {
    fn new() -> Self {
        let clock = Arc::new(SimulatedClock::starting_at("2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap()));
        let directory = tempfile::tempdir().unwrap();
        let args = DiffArgs { directory: Some(directory.path().to_str().unwrap().to_owned()), ..DiffArgs::default() };
        Self { cluster: SimulatedCluster::new(clock.clone()), clock, directory, args, given: GivenSettings::default() }
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.directory.path().join(file), text).unwrap();
    }

    fn remove(&self, file: &str) {
        std::fs::remove_file(self.directory.path().join(file)).unwrap();
    }

    async fn input(&self) -> Result<DiffInput, Failure> {
        DiffInput::read(self.args.clone(), self.given.clone(), &Environment::default()).await
    }

    /// Applies all manifests.
    async fn sync(&self) {
        let input = self.input().await.unwrap();
        let mut live = Vec::new();
        for kind in synced_kinds(&input.loaded) {
            live.extend(self.cluster.list(&kind, None).await.unwrap());
        }
        for write in plan_whole(&input.loaded, &live, &input.source.options.name, &input.sources()).applies {
            self.cluster.apply(&write).await.unwrap();
        }
    }

    /// Records a state of the rollouts of the agent.
    async fn record(&self, state: Value) {
        let key = AgentKey::new("shop", "support");
        let live = self.cluster.get(&ObjectKey::agent(&key)).await.unwrap().unwrap();
        let rollout = serin_workload::owned_by(&live, &ObjectKey::agent_rollout(&key)).unwrap();
        let created = self.cluster.create("serin", &rollout).unwrap();
        let mut object = Object::bare(&rollout.key());
        object.set(&["status"], state);
        let (manager, expect) = (FieldManager::Rollout, Expect::of(Some(&created)));
        self.cluster.apply(&Apply { object, manager, expect, part: Part::Status }).await.unwrap();
    }

    async fn diff(&self) -> DiffReport {
        compare(&self.cluster, self.input().await.unwrap(), self.clock.as_ref()).await.unwrap()
    }
}

#[tokio::test]
async fn a_change_that_a_policy_denies_is_refused() {
    let mut fixture = Fixture::new();
    fixture.write("agent.yaml", AGENT);
    fixture.sync().await;
    let policies = tempfile::tempdir().unwrap();
    let policy = "\
kind: ValidatingAdmissionPolicy
apiVersion: admissionregistration.k8s.io/v1
metadata: {name: slow}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: ['*'], apiVersions: ['*'], operations: [UPDATE], resources: [agentruntimes]}]
  validations:
    - expression: object.spec.promptPackRef.version == oldObject.spec.promptPackRef.version
      message: versions never change
---
kind: ValidatingAdmissionPolicyBinding
apiVersion: admissionregistration.k8s.io/v1
metadata: {name: slow}
spec: {policyName: slow, validationActions: [Deny]}
";
    std::fs::write(policies.path().join("slow.yaml"), policy).unwrap();
    fixture.given = fixture.given.with("policies", policies.path().display().to_string());
    fixture.write("agent.yaml", &AGENT.replace("replicas: 2", "replicas: 3"));
    assert!(fixture.diff().await.text(Paint::Plain).contains("1 to change"));
    fixture.write("agent.yaml", &AGENT.replace("1.0.0", "2.0.0"));
    let report = fixture.diff().await;
    assert_eq!(report.status(), ExitStatus::Findings);
    assert_snapshot!(report.text(Paint::Plain), @r"
    refused AgentRuntime shop/support  agent.yaml:1
      spec.promptPackRef.version: versions never change (policy slow)

    note: evaluated these policies: slow
    0 to create, 0 to change, 0 to prune, 0 unchanged, 1 refused
    ");
}

#[tokio::test]
async fn new_changed_and_deleted_objects_are_shown() {
    let fixture = Fixture::new();
    fixture.write("same.yaml", &map("same", "1"));
    fixture.write("changed.yaml", &map("changed", "1"));
    fixture.write("gone.yaml", &map("gone", "1"));
    fixture.sync().await;
    let report = fixture.diff().await;
    assert_eq!(
        (report.text(Paint::Plain).as_str(), report.status()),
        ("no differences, 3 unchanged\n", ExitStatus::Ok)
    );

    fixture.write("changed.yaml", &format!("# A comment.\n---\n{}", map("changed", "2")));
    fixture.write("new.yaml", &map("new", "1"));
    fixture.write("agent.yaml", AGENT);
    fixture.remove("gone.yaml");
    let versions = || fixture.cluster.all_objects();
    let before = versions();
    let report = fixture.diff().await;
    assert_eq!(report.status(), ExitStatus::Findings);
    assert_snapshot!(report.text(Paint::Plain), @r#"
    change ConfigMap shop/changed  changed.yaml:3
    @@ -1,6 +1,6 @@
     apiVersion: v1
     data:
    -  x: "1"
    +  x: "2"
     kind: ConfigMap
     metadata:
       annotations:

    create ConfigMap shop/new  new.yaml:1
    @@ -0,0 +1,11 @@
    +apiVersion: v1
    +data:
    +  x: "1"
    +kind: ConfigMap
    +metadata:
    +  annotations:
    +    serin.dev/tracking: default:/ConfigMap:shop/new
    +  labels:
    +    serin.dev/source: default
    +  name: new
    +  namespace: shop

    create AgentRuntime shop/support  agent.yaml:1
    @@ -0,0 +1,21 @@
    +apiVersion: omnia.altairalabs.ai/v1alpha1
    +kind: AgentRuntime
    +metadata:
    +  annotations:
    +    serin.dev/tracking: default:omnia.altairalabs.ai/AgentRuntime:shop/support
    +  labels:
    +    serin.dev/source: default
    +  name: support
    +  namespace: shop
    +spec:
    +  facades:
    +  - handler: runtime
    +    port: 8080
    +    type: websocket
    +  mode: agent
    +  promptPackRef:
    +    name: pack
    +    version: "1.0.0"
    +  runtime:
    +    replicas: 2
    +  serviceGroup: default

    prune ConfigMap shop/gone
    @@ -1,11 +0,0 @@
    -apiVersion: v1
    -data:
    -  x: "1"
    -kind: ConfigMap
    -metadata:
    -  annotations:
    -    serin.dev/tracking: default:/ConfigMap:shop/gone
    -  labels:
    -    serin.dev/source: default
    -  name: gone
    -  namespace: shop

    2 to create, 1 to change, 1 to prune, 1 unchanged
    agent shop/support: cannot start the agent: PromptPack "pack" has no version 1.0.0 in namespace "shop"; no versions found
    "#);
    assert!(versions() == before, "a diff changes nothing");
    assert!(report.text(Paint::Colors).contains("\u{1b}[31m-  x: "), "{}", report.text(Paint::Colors));
    let json: serde_json::Value = serde_json::from_str(&report.json().unwrap()).unwrap();
    assert_eq!(json["summary"]["create"], 2);
    let changed = &json["objects"][0];
    assert_eq!(changed["object"], "ConfigMap shop/changed");
    assert_eq!(
        (&changed["action"], &changed["file"], &changed["line"]),
        (&json!("change"), &json!("changed.yaml"), &json!(3))
    );
}

#[tokio::test]
async fn the_json_has_the_documented_keys() {
    let fixture = Fixture::new();
    fixture.write("agent.yaml", AGENT);
    let mut report = fixture.diff().await;
    report.objects[0].reason = Some("refused".to_owned());
    let json: Value = serde_json::from_str(&report.json().unwrap()).unwrap();
    assert!(json.get("notes").is_some(), "{json:#}");
    for key in ["action", "diff", "file", "line", "object", "reason", "rollout"] {
        assert!(json["objects"][0].get(key).is_some(), "{key} is gone: {json:#}");
    }
    for key in ["change", "create", "problems", "prune", "refused", "unchanged", "unknown"] {
        assert!(json["summary"].get(key).is_some(), "{key} is gone: {json:#}");
    }
}

#[tokio::test]
async fn a_setting_of_the_source_that_the_command_does_not_know_is_named() {
    let fixture = Fixture::new();
    fixture.write("agent.yaml", &format!("{AGENT}  rollout: {{steps: [{{setWeight: 50}}]}}\n"));
    fixture.sync().await;
    let key = ObjectKey::agent(&serin_base::ids::AgentKey::new("shop", "support"));
    let annotate = |live: &mut Object| live.set(&["metadata", "annotations", "serin.dev/on-edit"], "rollout");
    fixture.cluster.edit("serin", &key, annotate).unwrap();
    let text = fixture.diff().await.text(Paint::Plain);
    assert!(text.contains("a setting of the source rolls out edits of shop/support"), "{text}");
}

#[tokio::test]
async fn an_edit_that_is_rolled_out_is_shown_with_the_proven_version() {
    let fixture = Fixture::new();
    let agent = |version: &str| {
        AGENT.replace("shop}", "shop, annotations: {serin.dev/on-edit: rollout}}").replace("1.0.0", version)
            + "  providers: [{name: default, providerRef: {name: large}}]\n  rollout: {steps: [{setWeight: 50}]}\n"
    };
    let provider = |model: &str| {
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {{name: large, namespace: shop}}\n\
             spec: {{type: claude, model: {model}}}\n"
        )
    };
    fixture.write("agent.yaml", &agent("1.0.0"));
    fixture.write("provider.yaml", &provider("a"));
    fixture.sync().await;
    let providers = json!([{"name": "default", "providerRef": {"name": "large"}}]);
    let proven = json!([{"promptPackRef": {"name": "pack", "version": "1.0.0"}, "providers": providers}]);
    fixture.record(json!({"proven": proven})).await;
    fixture.write("agent.yaml", &agent("2.0.0"));
    fixture.write("provider.yaml", &provider("b"));
    let text = fixture.diff().await.text(Paint::Plain);
    assert!(text.contains("git has pack 2.0.0, and stable runs pack 1.0.0"), "{text}");
    assert!(text.contains("note: the change of Provider shop/large restarts 1 agent at once: shop/support"), "{text}");
}

#[tokio::test]
async fn a_candidate_that_replaces_another_starts_after_its_rollback() {
    let fixture = Fixture::new();
    let agent = |candidate: &str| {
        let candidate = format!("candidate: {{promptPackRef: {{name: pack, version: {candidate}}}}}");
        format!("{AGENT}  rollout: {{steps: [{{setWeight: 50}}], {candidate}}}\n")
    };
    fixture.write("agent.yaml", &agent("2.0.0"));
    fixture.sync().await;
    let candidate = json!({"digest": "c", "title": "pack 2.0.0", "version": "2.0.0"});
    let active = json!({
        "id": "r-1", "startedAt": "2026-01-01T00:00:00Z", "candidate": candidate, "stable": "s",
        "steps": [{"setWeight": 50}], "routing": "replicaWeighted", "phase": "Stepping", "stepsDone": 0,
        "stepStartedAt": "2026-01-01T00:00:00Z",
    });
    fixture.record(json!({"active": active})).await;
    fixture.write("agent.yaml", &agent("3.0.0"));
    let text = fixture.diff().await.text(Paint::Plain);
    assert!(text.contains("rolls back pack 2.0.0, and then starts a rollout of pack 3.0.0"), "{text}");
}

#[tokio::test]
async fn a_refused_manifest_is_shown_with_file_and_line() {
    let fixture = Fixture::new();
    fixture.write("maps.yaml", &format!("{}---\n{}", map("bad", "1"), map("good", "1")));
    fixture.cluster.set_admission(Box::new(|object| {
        if object.name() == "bad" { Err("data.x: one is\n not enough".to_owned()) } else { Ok(()) }
    }));
    fixture.cluster.stop_serving(&Kind::AGENT_RUNTIME);
    fixture.write("agent.yaml", AGENT);
    let report = fixture.diff().await;
    assert_eq!(report.status(), ExitStatus::Findings);
    assert_snapshot!(report.text(Paint::Plain), @r#"
    refused ConfigMap shop/bad  maps.yaml:1
      rejected by the API server: data.x: one is not enough

    create ConfigMap shop/good  maps.yaml:9
    @@ -0,0 +1,11 @@
    +apiVersion: v1
    +data:
    +  x: "1"
    +kind: ConfigMap
    +metadata:
    +  annotations:
    +    serin.dev/tracking: default:/ConfigMap:shop/good
    +  labels:
    +    serin.dev/source: default
    +  name: good
    +  namespace: shop

    refused AgentRuntime shop/support  agent.yaml:1
      no matches for kind AgentRuntime.omnia.altairalabs.ai: its CRD is not installed

    1 to create, 0 to change, 0 to prune, 0 unchanged, 2 refused
    "#);
}

#[tokio::test]
async fn secret_values_are_never_shown() {
    let mut fixture = Fixture::new();
    fixture.given = fixture.given.clone().with("sources[].kinds", "Secret");
    let secret = |value: &str| {
        format!("apiVersion: v1\nkind: Secret\nmetadata: {{name: s, namespace: shop}}\nstringData: {{key: {value}}}\n")
    };
    fixture.write("secret.yaml", &secret("hush1"));
    fixture.sync().await;
    fixture.write("secret.yaml", &secret("hush2"));
    let text = fixture.diff().await.text(Paint::Plain);
    assert!(text.contains("-  key: \"*** (before)\"\n+  key: \"*** (after)\""), "{text}");
    assert!(!text.contains("hush"), "{text}");
    fixture.cluster.set_admission(Box::new(|object| {
        Err(format!("what is {}?", object.text("/stringData/key").unwrap_or_default()))
    }));
    let report = fixture.diff().await;
    assert_eq!(report.summary.refused, 1);
    assert!(!report.text(Paint::Plain).contains("hush"), "{}", report.text(Paint::Plain));
    // Nor the text of an invalid line.
    fixture.write("secret.yaml", &secret("hush1").replace("metadata:", "mtadata: hush2\nmetadata:"));
    let input = fixture.input().await.unwrap();
    assert!(input.loaded.desired.diagnostics.iter().all(|problem| !render_problem(problem).contains("hush")));
    // Nor if the file cannot be parsed.
    fixture.write("secret.yaml", "kind: &k Secret\nstringData: { key: 'hush3 }\n");
    fixture.write("secret.json", "{\"kind\": \"Secret\", \"stringData\": {\"key\": hush4}}\n");
    let input = fixture.input().await.unwrap();
    assert_eq!(input.loaded.desired.diagnostics.len(), 2);
    assert!(input.loaded.desired.diagnostics.iter().all(|problem| !render_problem(problem).contains("hush")));
}

#[tokio::test]
async fn an_object_of_another_source_is_refused() {
    let mut fixture = Fixture::new();
    fixture.write("a.yaml", &map("a", "1"));
    fixture.sync().await;
    fixture.args.source = Some("other".to_owned());
    fixture.write("a.yaml", &map("a", "2"));
    let report = fixture.diff().await;
    assert_snapshot!(report.text(Paint::Plain), @r"
    refused ConfigMap shop/a  a.yaml:1
      ConfigMap shop/a belongs to source default; to compare the manifests of that source, set --source default

    0 to create, 0 to change, 0 to prune, 0 unchanged, 1 refused
    ");
}

#[tokio::test]
async fn a_released_agent_is_kept() {
    let fixture = Fixture::new();
    let released = "annotations: {serin.dev/on-delete: release}, name: support";
    fixture.write("agent.yaml", &AGENT.replace("name: support", released));
    fixture.write("map.yaml", &map("settings", "1"));
    fixture.sync().await;
    fixture.remove("agent.yaml");
    let report = fixture.diff().await;
    let agent = report.objects.iter().find(|entry| entry.object.kind == Kind::AGENT_RUNTIME).unwrap();
    assert_eq!(agent.rollout.as_deref(), Some("keeps the agent, which is no longer in git"));
}

#[tokio::test]
async fn a_change_of_a_prompt_that_an_agent_uses_is_refused() {
    let fixture = Fixture::new();
    fixture.write("agent.yaml", AGENT);
    let pack = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {name: pack, namespace: shop}\n\
                spec: {packName: pack, version: 1.0.0, source: {type: configmap, configMapRef: {name: a}}}\n";
    fixture.write("pack.yaml", pack);
    fixture.write("a.yaml", &map("a", "1"));
    fixture.sync().await;
    fixture.write("a.yaml", &map("a", "2"));
    let report = fixture.diff().await;
    assert_eq!((report.summary.change, report.summary.refused), (0, 1));
    let text = report.text(Paint::Plain);
    assert!(text.contains("refused ConfigMap shop/a  a.yaml:1\n  ConfigMap shop/a has changed in git, but"), "{text}");
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the test reads the tree that it has written")]
async fn a_link_keeps_the_objects_of_the_file_that_it_replaced() {
    let mut fixture = Fixture::new();
    ["a", "b", "c"].iter().for_each(|name| fixture.write(&format!("{name}.yaml"), &map(name, "1")));
    fixture.sync().await;
    let git = git2::Repository::init(fixture.directory.path()).unwrap();
    let commit = || {
        let mut index = git.index().unwrap();
        index.add_all(["*"], git2::IndexAddOption::DEFAULT, None).unwrap();
        index.write().unwrap();
        let tree = git.find_tree(index.write_tree().unwrap()).unwrap();
        let who = git2::Signature::new("Ann", "ann@example.com", &git2::Time::new(60, 0)).unwrap();
        let parent = git.head().ok().map(|head| head.peel_to_commit().unwrap());
        git.commit(Some("HEAD"), &who, &who, "x", &tree, &parent.iter().collect::<Vec<_>>()).unwrap();
    };
    commit();
    fixture.remove("a.yaml");
    fixture.remove("c.yaml");
    for link in ["a.yaml", "new.yaml"] {
        std::os::unix::fs::symlink("b.yaml", fixture.directory.path().join(link)).unwrap();
    }
    let in_files = fixture.diff().await;
    assert_snapshot!(in_files.text(Paint::Plain), @r#"
    prune ConfigMap shop/c
    @@ -1,11 +0,0 @@
    -apiVersion: v1
    -data:
    -  x: "1"
    -kind: ConfigMap
    -metadata:
    -  annotations:
    -    serin.dev/tracking: default:/ConfigMap:shop/c
    -  labels:
    -    serin.dev/source: default
    -  name: c
    -  namespace: shop

    0 to create, 0 to change, 1 to prune, 1 unchanged, 2 invalid manifests
    "#);
    // A commit of the same files has the same result.
    commit();
    fixture.args.revision = Some("HEAD".to_owned());
    assert_eq!(fixture.diff().await.text(Paint::Plain), in_files.text(Paint::Plain));
}

#[tokio::test]
async fn an_invalid_file_suspends_pruning_and_is_a_finding() {
    let fixture = Fixture::new();
    fixture.write("a.yaml", &map("a", "1"));
    fixture.sync().await;
    fixture.write("a.yaml", "a: [\n");
    let report = fixture.diff().await;
    assert_eq!(report.status(), ExitStatus::Findings);
    assert_snapshot!(report.text(Paint::Plain), @r"
    note: ConfigMap shop/a is not pruned: a file cannot be read and may contain the object
    0 to create, 0 to change, 0 to prune, 0 unchanged, 1 invalid manifest
    ");
}

#[tokio::test]
async fn fields_that_others_added_to_an_agent_are_removed() {
    let fixture = Fixture::new();
    fixture.write("agent.yaml", AGENT);
    fixture.sync().await;
    let key = ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "support");
    let added = json!({"promptPackRef": {"name": "pack", "version": "0.9.0"}});
    fixture.cluster.edit("a-person", &key, |agent| agent.set(&["spec", "rollout", "candidate"], added)).unwrap();
    let report = fixture.diff().await;
    assert_eq!((report.summary.change, report.summary.unchanged), (1, 0));
    assert!(report.objects[0].diff.contains("-        version: \"0.9.0\""), "{}", report.objects[0].diff);
}

#[tokio::test]
async fn an_object_that_is_being_deleted_is_mentioned() {
    let fixture = Fixture::new();
    fixture.write("a.yaml", &map("a", "1"));
    fixture.sync().await;
    let key = ObjectKey::new(Kind::CONFIG_MAP, "shop", "a");
    fixture.cluster.edit("a-person", &key, |object| object.set(&["metadata", "finalizers"], json!(["x/y"]))).unwrap();
    fixture.cluster.delete_by_hand("a-person", &key);
    let report = fixture.diff().await;
    assert_eq!(report.notes, ["ConfigMap shop/a is being deleted, and will be created again"]);
}

#[tokio::test]
async fn a_failed_dry_run_leaves_an_object_unknown() {
    use serin_cluster::simulated::{ClusterFault, Verb};
    let fixture = Fixture::new();
    fixture.write("a.yaml", &map("a", "1"));
    fixture.write("b.yaml", &map("b", "1"));
    let mut slow = 1;
    fixture.cluster.inject_faults(Box::new(move |call| match (call.verb, call.key.name.as_str()) {
        (Verb::Preview, "a") => ClusterFault::FailBefore(ClusterError::Forbidden {
            verb: "patch",
            kind: Kind::CONFIG_MAP,
            namespace: "shop".into(),
            why: "no".into(),
        }),
        (Verb::Preview, "b") if slow > 0 => {
            slow -= 1;
            ClusterFault::FailBefore(ClusterError::TooManyRequests { retry_after: Some(Duration::ZERO) })
        }
        _ => ClusterFault::None,
    }));
    let report = fixture.diff().await;
    assert_eq!((report.summary.unknown, report.summary.create), (1, 1));
    assert_eq!(report.status(), ExitStatus::Unavailable);
    let reason = report.objects[0].reason.as_deref();
    assert_eq!(reason, Some("not allowed to patch ConfigMap in namespace \"shop\": no"));
}

#[tokio::test]
async fn without_the_right_to_list_all_namespaces_those_of_the_manifests_are_listed() {
    use serin_cluster::simulated::{ClusterFault, Verb};
    let fixture = Fixture::new();
    fixture.write("a.yaml", &map("a", "1"));
    fixture.sync().await;
    fixture.cluster.inject_faults(Box::new(|call| match (call.verb, call.key.namespace.as_str()) {
        (Verb::List, "") => ClusterFault::FailBefore(ClusterError::Forbidden {
            verb: "list",
            kind: call.key.kind.clone(),
            namespace: String::new(),
            why: "no".into(),
        }),
        _ => ClusterFault::None,
    }));
    let report = fixture.diff().await;
    assert_eq!((report.summary.unchanged, report.status()), (1, ExitStatus::Ok));
    assert!(report.notes.iter().any(|note| note.starts_with("not allowed to list ConfigMap in all namespaces")));
}

#[tokio::test]
async fn contradictory_flags_are_refused() {
    let fixture = Fixture::new();
    let file = fixture.directory.path().join("serin.yaml");
    std::fs::write(&file, "sources:\n- {name: agents, repo: /a}\n- {name: packs, repo: /b}\n").unwrap();
    let config = file.to_str().map(str::to_owned);
    let directory = fixture.args.directory.clone();
    let repo = GivenSettings::default().with("sources[].repo", "/a");
    let refused = async |args: DiffArgs, given: GivenSettings| {
        let failure = DiffInput::read(args, given, &Environment::default()).await.err().unwrap();
        (failure.status(), failure.text().to_owned())
    };
    let usage = |text: &str| (ExitStatus::Usage, text.to_owned());
    let none = GivenSettings::default;
    let both = DiffArgs { directory: directory.clone(), ..DiffArgs::default() };
    assert_eq!(refused(both, repo).await, usage("PATH cannot be used with --repo"));
    let several = DiffArgs { directory: directory.clone(), config: config.clone(), ..DiffArgs::default() };
    assert_eq!(
        refused(several.clone(), none()).await,
        usage("--source is required: the settings have several sources\n  hint: use one of agents, packs")
    );
    let misspelt = DiffArgs { source: Some("agent".into()), ..several };
    assert_eq!(
        refused(misspelt, none()).await,
        usage("source \"agent\" not found in the settings\n  hint: did you mean agents?")
    );
    let unfit = DiffArgs { directory, source: Some("A b".into()), ..DiffArgs::default() };
    assert!(refused(unfit, none()).await.1.starts_with("invalid value \"A b\" for --source: must consist of"));
    let nowhere = DiffArgs { directory: Some("/not/there".into()), ..DiffArgs::default() };
    assert_eq!(refused(nowhere, none()).await.0, ExitStatus::NotFound);
}

#[tokio::test]
async fn a_source_of_the_settings_file_sets_the_directory_and_rules_for_a_clone() {
    let fixture = Fixture::new();
    let clone = fixture.directory.path();
    init(clone);
    std::fs::create_dir_all(clone.join("clusters/prod")).unwrap();
    fixture.write("clusters/prod/a.yaml", &map("a", "1"));
    fixture.write("b.yaml", &map("b", "1"));
    let file = clone.join("settings");
    std::fs::write(&file, "sources: [{name: packs, repo: 'https://h/x', path: clusters/prod, namespaces: [shop]}]\n")
        .unwrap();
    let args = DiffArgs {
        config: file.to_str().map(str::to_owned),
        directory: clone.join("clusters").to_str().map(str::to_owned),
        ..DiffArgs::default()
    };
    let input = DiffInput::read(args.clone(), GivenSettings::default(), &Environment::default()).await.unwrap();
    assert_eq!(input.source.options.name.as_str(), "packs");
    let keys: Vec<&str> = input.loaded.desired.objects.keys().map(|key| key.name.as_str()).collect();
    assert_eq!(keys, ["a"]);
    // Local files need no credentials.
    let text = std::fs::read_to_string(&file).unwrap();
    let credentials =
        "https://h/x', credentials: {tokenFile: /not/there, caFile: /not/there}, webhook: {secretEnv: NOT_SET}";
    std::fs::write(&file, text.replace("https://h/x'", credentials)).unwrap();
    let input = DiffInput::read(args.clone(), GivenSettings::default(), &Environment::default()).await.unwrap();
    assert_eq!(input.source.access, serin_git::Access::default());
    let remote = DiffArgs { directory: None, ..args };
    let failure = DiffInput::read(remote, GivenSettings::default(), &Environment::default()).await.err().unwrap();
    assert!(failure.text().contains("cannot read /not/there"), "{}", failure.text());
    // Without a settings file, the given directory is compared.
    let args = DiffArgs { directory: clone.join("clusters").to_str().map(str::to_owned), ..DiffArgs::default() };
    let input = DiffInput::read(args, GivenSettings::default(), &Environment::default()).await.unwrap();
    let files: Vec<&str> = input.loaded.snapshot.files.keys().map(|path| path.as_str()).collect();
    assert_eq!(files, ["clusters/prod/a.yaml"]);
    assert_eq!(input.place, format!("clusters in the working tree of {}", clone.canonicalize().unwrap().display()));
}

#[tokio::test]
async fn without_settings_the_manifests_belong_to_the_source_of_the_live_objects() {
    let mut fixture = Fixture::new();
    fixture.write("a.yaml", &map("a", "1"));
    fixture.write("b.yaml", &map("b", "1"));
    fixture.args.source = Some("agents".to_owned());
    fixture.sync().await;
    fixture.args.source = None;
    assert_eq!(fixture.diff().await.text(Paint::Plain), "no differences, 2 unchanged\n");

    // With objects of two sources, the user has to choose.
    fixture.write("c.yaml", &map("c", "1"));
    fixture.remove("a.yaml");
    fixture.remove("b.yaml");
    fixture.args.source = Some("packs".to_owned());
    fixture.sync().await;
    fixture.write("a.yaml", &map("a", "1"));
    fixture.args.source = None;
    let text = fixture.diff().await.text(Paint::Plain);
    let hint =
        "ConfigMap shop/a belongs to source agents; to compare the manifests of that source, set --source agents";
    assert!(text.contains(hint) && text.contains("set --source packs"), "{text}");
}

fn init(directory: &std::path::Path) {
    let made = std::process::Command::new("git").args(["init", "-q"]).arg(directory).status().unwrap();
    assert!(made.success());
}

#[tokio::test]
async fn a_field_of_an_earlier_kubectl_apply_is_shown_as_removed() {
    let fixture = Fixture::new();
    let applied = AGENT.replace("replicas: 2", "replicas: 2, nodeSelector: {disk: ssd}");
    let object = Object::from_value(serde_saphyr::from_str(&applied).unwrap()).unwrap();
    fixture.cluster.create("kubectl-client-side-apply", &object).unwrap();
    fixture.write("agent.yaml", &applied);
    fixture.sync().await;
    fixture.write("agent.yaml", AGENT);
    let text = fixture.diff().await.text(Paint::Plain);
    let removed: Vec<&str> =
        text.lines().filter_map(|line| Some(line.trim_start().strip_prefix("- ")?.trim())).collect();
    assert_eq!(removed, ["nodeSelector:", "disk: ssd"], "{text}");
}

#[tokio::test]
async fn a_harmless_edit_continues_a_rollout_in_a_mesh() {
    let mut simulation = Simulation::new(Timestamp::UNIX_EPOCH, vec![SourceOptions::unrestricted("default", "")]);
    simulation.set_mesh("shop", true);
    let pack = |version: &str| {
        format!(
            "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{name: p{version}, namespace: shop}}\n\
             spec: {{packName: pack, version: {version}, source: {{type: configmap, configMapRef: {{name: c}}}}}}\n"
        )
    };
    let rollout = "steps: [{setWeight: 50}, {pause: {}}], candidate: {promptPackRef: {name: pack, version: 2.0.0}}";
    let file = format!("{AGENT}  rollout: {{trafficRouting: {{}}, {rollout}}}\n{}{}", pack("1.0.0"), pack("2.0.0"));
    simulation.push("all", [(TreePath::new("all.yaml"), Some(file.clone().into_bytes()))].into());
    simulation.run_until(Timestamp::UNIX_EPOCH + Duration::from_secs(120));
    let fixture = Fixture::new();
    fixture.write("all.yaml", &file.replace("replicas: 2", "replicas: 3"));
    let report = compare(&*simulation.cluster, fixture.input().await.unwrap(), &*simulation.clock).await.unwrap();
    assert!(report.text(Paint::Plain).contains("continues the current rollout"), "{}", report.text(Paint::Plain));
}

#[tokio::test]
async fn an_adoption_is_compared_before_the_crds_are_installed() {
    let (mut fixture, manifests) = (Fixture::new(), include_str!("../init/deployment.yaml"));
    fixture.given = GivenSettings::default()
        .with_items("sources[].adoptKinds", "*")
        .with_items("sources[].serviceAccounts", "default");
    for mut value in serde_saphyr::from_multiple::<Value>(manifests).unwrap() {
        value["metadata"]["namespace"] = "default".into();
        fixture.cluster.create("kubectl-client-side-apply", &Object::from_value(value).unwrap()).unwrap();
    }
    fixture.cluster.stop_serving(&Kind::AGENT_RUNTIME);
    fixture.cluster.stop_serving(&Kind::AGENT_ROLLOUT);
    let agent = "metadata: {name: assistant}\nspec: {workloadRef: {kind: Deployment, name: assistant}}";
    fixture.write("all.yaml", &format!("{manifests}---\n{}{agent}", AGENT.split("metadata").next().unwrap()));
    let text = fixture.diff().await.text(Paint::Plain);
    assert!(text.contains("git matches what runs") && !text.contains("refused"), "{text}");
}

#[tokio::test]
async fn the_outlook_of_an_agent_in_place_promises_no_pods() {
    let fixture = Fixture::new();
    let labels = json!({"app": "bot"});
    let pods = json!({"containers": [{"name": "bot", "image": "bot:1.0"}], "automountServiceAccountToken": false});
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "support", "namespace": "shop"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pods}},
    });
    let spec = json!({"selector": labels, "ports": [{"port": 8080}]});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": deployment["metadata"], "spec": spec});
    for object in [deployment, service] {
        fixture.cluster.apply_as("helm", &Object::from_value(object).unwrap()).unwrap();
    }
    let outlook = async || fixture.diff().await.json().unwrap();
    let write = |follow: &str| {
        let header = AGENT.split("  facades").next().unwrap();
        let reference = format!("{{kind: Deployment, name: support, follow: {{{follow}}}}}");
        let rollout = "{preset: safe, steps: [{analysis: {templateName: smoke}}]}";
        fixture.write("agent.yaml", &format!("{header}  workloadRef: {reference}\n  rollout: {rollout}\n"));
    };
    fixture.write("map.yaml", &map("kept", "1"));
    write("inPlace: true");
    assert!(outlook().await.contains("tests each release of Deployment"), "{}", outlook().await);
    fixture.sync().await;
    write("");
    assert!(outlook().await.contains("starts support-stable from"), "{}", outlook().await);
    fixture.remove("agent.yaml");
    assert!(outlook().await.contains("stops testing the workload"), "{}", outlook().await);
}
