//! Commits that delete most objects of a source, or all of them.

use super::*;

impl AgentTest {
    /// A source with 16 objects, after its first sync.
    fn large() -> Self {
        let mut test = Self::alone(STEPS);
        (0..12).for_each(|i| test.write(&format!("prod/{i}.yaml"), &pack("prod", &format!("9.0.{i}"))));
        test.fetch();
        test.run_for(20);
        assert_eq!(test.packs(), 15);
        test
    }

    fn packs(&self) -> usize {
        self.cluster.all_objects().iter().filter(|object| object.key().kind == Kind::PROMPT_PACK).count()
    }

    /// A person deletes all files, and Serin fetches the commit.
    fn delete_all(&mut self, message: &str) {
        let files = self.repository.files(&self.repository.tip(&self.branch).unwrap());
        let edits = files.into_keys().map(|path| (path, None)).collect();
        self.repository.person("A Person").commit(&self.branch, edits, message);
        self.fetch();
        self.run_for(60);
    }
}

#[test]
fn an_emptied_directory_is_pruned_only_after_a_confirmation_however_small_it_is() {
    for is_restarted in [false, true] {
        let mut test = AgentTest::alone(STEPS);
        test.run_for(20);
        assert!(test.live_agent().is_some());
        test.remove(&[AGENT, "prod/pack-1.0.0.yaml", "prod/pack-2.0.0.yaml", "prod/pack-3.0.0.yaml"]);
        if is_restarted {
            test.restart();
        }
        test.fetch();
        test.run_for(60);
        assert!(test.live_agent().is_some() && test.packs() == 3);
        test.delete_all("delete all\n\nConfirm-Prune: 4\n");
        assert!(test.live_agent().is_none());
        assert_eq!(test.packs(), 0);
    }
}

#[test]
fn a_commit_that_deletes_most_objects_needs_a_confirmation() {
    let mut test = AgentTest::large();
    test.delete_all("delete all");
    assert_eq!(test.packs(), 15);
    let message = test.condition("Synced").unwrap()["message"].as_str().unwrap().to_owned();
    assert!(message.contains("push a commit with the trailer \"Confirm-Prune: 16\""), "{message}");
    // Neither a later commit nor a restart changes that.
    test.write("README.md", "hello");
    test.restart();
    test.run_for(60);
    assert_eq!(test.packs(), 15);
    test.delete_all("yes, delete all\n\nConfirm-Prune: 16\n");
    assert_eq!(test.packs(), 0);
    assert!(test.live_agent().is_none());
}

#[test]
fn a_commit_of_serin_does_not_hide_a_confirmation() {
    let mut test = AgentTest::large();
    test.push_candidate("2.0.0", STEPS);
    test.run_until_publish();
    // The promotion is committed on top of the confirmation, before anything is deleted.
    let edits = (0..12).map(|i| (TreePath::new(format!("prod/{i}.yaml")), None)).collect();
    test.repository.person("A Person").commit(&test.branch, edits, "delete some\n\nConfirm-Prune: 12\n");
    test.run_for(60);
    assert_eq!((test.promoted(), test.packs()), ((1, "2.0.0".to_owned()), 3));
}

#[test]
fn an_interrupted_deletion_goes_on_without_a_new_confirmation() {
    let mut test = AgentTest::large();
    let mut deleted = 0;
    test.cluster.inject_faults(Box::new(move |call| {
        deleted += usize::from(matches!(call.verb, Verb::Delete));
        if deleted > 3 {
            ClusterFault::FailBefore(ClusterError::Unavailable { why: "no answer".to_owned() })
        } else {
            ClusterFault::None
        }
    }));
    test.delete_all("delete all\n\nConfirm-Prune: 16\n");
    assert_eq!(test.packs(), 13);
    test.cluster.clear_faults();
    test.run_for(60);
    assert_eq!(test.packs(), 0);
}

#[test]
fn a_confirmation_does_not_count_for_later_commits() {
    let mut test = AgentTest::large();
    test.repository.person("A Person").commit(&test.branch, BTreeMap::new(), "nothing\n\nConfirm-Prune: 16\n");
    test.delete_all("delete all");
    assert_eq!(test.packs(), 15);
}

#[test]
fn a_revert_ends_the_wait_for_a_confirmation() {
    let mut test = AgentTest::large();
    let before = test.repository.files(&test.repository.tip(&test.branch).unwrap());
    test.delete_all("delete all");
    test.commit(before.into_iter().map(|(path, text)| (path, Some(text.to_vec()))).collect());
    test.fetch();
    test.run_for(20);
    assert_eq!(test.condition("Synced"), None);
    // Small deletions need no confirmation.
    test.remove(&["prod/0.yaml"]);
    test.fetch();
    test.run_for(20);
    assert_eq!(test.packs(), 14);
}

#[test]
fn an_agent_stays_if_its_manifest_has_a_kind_that_the_cluster_does_not_serve() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.cluster.stop_serving(&Kind { kind: "Agent".into(), ..Kind::AGENT_RUNTIME });
    let manifest = agent("", STEPS).replace("kind: AgentRuntime", "kind: Agent");
    test.write(AGENT, &manifest);
    test.fetch();
    test.run_for(60);
    assert!(test.live_agent().is_some());
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(60);
    assert!(test.live_agent().is_none());
}

fn start_as(test: &mut AgentTest, namespace: &str) {
    let lease = ObjectKey::new(Kind::LEASE, namespace, "serin");
    test.options.installation = Some(serin_manifest::apply::Installation { lease });
    test.restart();
    test.run_for(60);
}

#[test]
fn an_installation_prunes_nothing_of_another_one_with_the_same_source_name() {
    let mut test = AgentTest::alone(STEPS);
    start_as(&mut test, "team-a");
    test.remove(&[AGENT, "prod/pack-3.0.0.yaml"]);
    start_as(&mut test, "team-b");
    assert!(test.live_agent().is_some() && test.packs() == 3);

    start_as(&mut test, "team-a");
    assert!(test.live_agent().is_none() && test.packs() == 2);
}
