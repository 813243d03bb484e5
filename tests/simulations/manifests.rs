//! The condition `Synced` of an agent whose manifest is not applied.

use super::*;

impl AgentTest {
    /// Reason and message of the condition `Synced`. `None`: the manifest is applied.
    fn sync_problem(&self) -> Option<(String, String)> {
        let condition = self.condition("Synced")?;
        assert_eq!(condition["status"], "False");
        Some((condition["reason"].as_str().unwrap().to_owned(), condition["message"].as_str().unwrap().to_owned()))
    }

    fn push(&mut self, path: &str, text: &str) {
        self.write(path, text);
        self.fetch();
        self.run_for(10);
    }
}

#[test]
fn an_invalid_manifest_is_reported_with_file_and_field_until_it_is_corrected() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    assert_eq!(test.sync_problem(), None);
    test.push(AGENT, &agent("", "[{setWeight: 101}]"));
    let (reason, message) = test.sync_problem().unwrap();
    assert_eq!(reason, "ManifestInvalid");
    let field = "spec.rollout.steps[0].setWeight";
    assert!(message.starts_with("prod/agent.yaml:") && message.contains(field), "{message}");
    test.push(AGENT, &agent("", STEPS));
    assert_eq!(test.sync_problem(), None);
}

#[test]
fn an_unreadable_file_is_reported_by_the_agents_that_it_contained() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.push("prod/other.yaml", "a: [\n");
    assert_eq!(test.sync_problem(), None);
    test.push(AGENT, "a: [\n");
    let (reason, message) = test.sync_problem().unwrap();
    assert_eq!(reason, "ManifestInvalid");
    assert!(message.starts_with("prod/agent.yaml:1:"), "{message}");
    test.push(AGENT, &agent("", STEPS));
    assert_eq!(test.sync_problem(), None);
}

#[test]
fn a_manifest_that_the_server_refuses_is_reported_until_it_is_reverted() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.cluster.set_admission(Box::new(|object| {
        let is_refused = object.text("/spec/rollout/candidate/promptPackRef/version") == Some("2.0.0");
        if is_refused { Err("not this one".to_owned()) } else { Ok(()) }
    }));
    test.push(AGENT, &agent("2.0.0", STEPS));
    let (reason, message) = test.sync_problem().unwrap();
    assert_eq!(reason, "ManifestRefused");
    assert!(message.contains("not this one"), "{message}");
    test.push(AGENT, &agent("", STEPS));
    assert_eq!(test.sync_problem(), None);
}

#[test]
fn the_condition_does_not_change_during_a_restart() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.push(AGENT, &agent("", "[{setWeight: 101}]"));
    let before = test.live_agent().unwrap();
    test.repository.set_reachable(false);
    test.restart();
    test.run_for(30);
    assert_eq!(test.live_agent().unwrap(), before);
    test.repository.set_reachable(true);
    test.run_for(60);
    assert_eq!(test.live_agent().unwrap(), before);
    test.push(AGENT, &agent("", STEPS));
    assert_eq!(test.sync_problem(), None);
}
