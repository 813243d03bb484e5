//! Stored data that is invalid or has a newer format stops its agent, and stays as it is.

use super::routes::{EXTERNAL, paused, write_routes};
use super::*;

const STATUS_FILE: &str = "prod/agent/status.yaml";

impl AgentTest {
    pub(super) fn patch_state(&self, patch: &Value) {
        let key = ObjectKey::new(Kind::AGENT_ROLLOUT, "prod", "agent");
        self.cluster.edit_status("kubectl", &key, |live| live.merge(&json!({"status": patch})));
    }

    /// All objects, apart from the status of the agent and of Serin itself.
    fn objects_of_app(&self) -> Vec<Object> {
        let objects = self.cluster.all_objects().into_iter().filter(|object| object.namespace() == "prod");
        let without_status = |object: Arc<Object>| {
            if !object.is_of(&Kind::AGENT_RUNTIME) {
                return Arc::unwrap_or_clone(object);
            }
            let mut agent = Object::bare(&object.key());
            agent.set(&["spec"], object.spec().clone());
            agent
        };
        objects.map(without_status).collect()
    }

    pub(super) fn write_status_file(&self, text: &str) {
        let files = [(TreePath::new(STATUS_FILE), Some(text.as_bytes().to_vec()))].into();
        self.repository.person("A Person").commit(&BranchName::new(STATUS_BRANCH), files, "a change");
    }
}

#[test]
fn an_unreadable_state_keeps_the_pods_and_the_routes_until_it_is_repaired() {
    for (damage, repair, words) in [
        (json!({"startedRollouts": "many"}), json!({"startedRollouts": 1}), "startedRollouts: invalid type"),
        (json!({"pods": {"room": "some"}}), json!({"pods": {"room": null}}), "kubectl edit --subresource status"),
        (json!({"formatVersion": 3}), json!({"formatVersion": 2}), "format version 3 is newer"),
    ] {
        for restarts in [false, true] {
            let mut test = paused(EXTERNAL, |test| write_routes(test, "agent", [100, 0, 0], &[]));
            let rollout = test.view().status.rollout.unwrap();
            let published = test.published_state();
            test.patch_state(&damage);
            let objects = test.objects_of_app();
            let commits = test.commits("");
            if restarts {
                test.restart();
            }
            test.fetch();
            test.run_for(900);
            assert_eq!(test.objects_of_app(), objects, "{damage}");
            assert_eq!(test.commits(""), commits);
            let view = test.view();
            assert_eq!(view.health, AgentHealth::Degraded);
            assert!(view.status.message.contains(words), "{}", view.status.message);
            assert!(view.status.message.ends_with("a candidate runs, and keeps its traffic"));
            let condition = test.condition("Reconciled").unwrap();
            assert!(condition["message"].as_str().unwrap().contains(words), "{condition}");
            let (health, message) = test.health();
            assert!(health == AgentHealth::Degraded && message.contains(words), "{damage}: {message}");
            assert_eq!(message.ends_with("the weight may be out of date"), restarts, "{message}");
            assert_eq!(test.published_state(), published);

            test.patch_state(&repair);
            test.run_for(120);
            assert_eq!(test.view().status.rollout.unwrap().id, rollout.id);
            assert_eq!(test.health().0, AgentHealth::Paused);
        }
    }
}

#[test]
fn a_restart_keeps_a_stopped_agent_and_its_last_decision_on_the_status_branch() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    test.push_candidate("2.0.0", STEPS);
    test.run_for(3600);
    let outcome = |test: &AgentTest| {
        read_document::<AgentStatus>(test.published(STATUS_FILE).as_bytes()).unwrap().last_outcome.unwrap()
    };
    let promotion = outcome(&test);
    assert!(promotion.decision_commit.is_some());
    test.patch_state(&json!({"startedRollouts": "many"}));
    test.restart();
    for _ in 0..12 {
        test.run_for(10);
        assert!(test.published("README.md").contains("prod/agent"), "{}", test.published("README.md"));
        assert_eq!(outcome(&test), promotion);
    }
    assert_eq!(test.health().0, AgentHealth::Degraded);
}

#[test]
fn a_new_cluster_creates_no_agent_from_an_unreadable_status() {
    for (old, new) in [("startedRollouts: 1", "startedRollouts: many"), ("version: 2\n", "version: 3\n")] {
        let mut test = AgentTest::alone(STEPS);
        test.run_for(60);
        test.push_candidate("2.0.0", STEPS);
        test.run_for(60);
        let readable = test.published(STATUS_FILE);
        let unreadable = readable.replacen(old, new, 1);
        assert_ne!(unreadable, readable);
        test.write_status_file(&unreadable);
        test.cluster.lose_everything();
        test.restart();
        test.run_for(300);
        assert_eq!(test.live_agent(), None);
        assert_eq!(test.published(STATUS_FILE), unreadable);
        assert!(!test.alerts().is_empty());

        test.write_status_file(&readable);
        test.run_for(300);
        assert_eq!(test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().integer("/status/startedRollouts"), Some(1));
        assert_eq!(test.health().0, AgentHealth::Healthy);
    }
}

#[test]
fn an_invalid_status_is_written_again_from_the_state_in_the_cluster() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    let written = test.published(STATUS_FILE);
    test.write_status_file("not a status");
    test.restart();
    test.run_for(60);
    assert_eq!(test.published(STATUS_FILE), written);
}
