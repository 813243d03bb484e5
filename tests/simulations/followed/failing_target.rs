//! Serin does not revert to a version whose pods fail.

use super::stuck::with_deadline;
use super::*;

/// The release has failed, and the pods of stable fail before Serin has pushed the revert.
fn with_late_failure(test: &mut AgentTest, stable: &str) {
    test.run_until_publish();
    test.cluster.fail_pods(&key(Kind::DEPLOYMENT, stable), PodCount::All);
    test.cluster.advance();
    test.clock.advance(SignedDuration::from_secs(5));
    test.fetch();
    test.run(&Task::Publish(SourceName::new("main"))).unwrap();
    test.run_for(120);
}

#[track_caller]
fn assert_reverted_after_recovery(mut test: AgentTest, stable: &str) {
    with_late_failure(&mut test, stable);
    assert_eq!(test.commits("roll back"), 0, "{}", test.message());
    assert_eq!(test.health().0, AgentHealth::Degraded);
    assert!(test.published("prod/agent/status.yaml").contains("the revert leads to"));
    test.cluster.recover_pods(&key(Kind::DEPLOYMENT, stable));
    test.run_for(120);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
fn the_revert_of_a_followed_deployment_waits_until_stable_has_a_ready_pod_again() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("brief", "rude", 0);
    assert_reverted_after_recovery(test, "agent-stable");
}

#[test]
fn the_revert_of_an_adopted_deployment_waits_too() {
    let mut test = crate::workload_ref::running(crate::workload_ref::PAUSES);
    test.write(crate::workload_ref::DEPLOYMENT, &deployment("bad"));
    test.fetch();
    assert_reverted_after_recovery(test, "agent");
}

#[test]
fn the_rollback_of_generated_pods_waits_only_with_the_preset() {
    const STEPS: &str = "[{setWeight: 50}, {pause: {duration: 30m}}]";
    let failing = |rest: &str| {
        let mut test = AgentTest::alone(STEPS);
        let manifest = |candidate| {
            let deadline = "  annotations: {serin.dev/progress-deadline: 20s}\nspec:";
            agent(candidate, STEPS).replacen("spec:", deadline, 1) + rest
        };
        test.edit(&manifest(""));
        test.add_pod_fault("2.0.0", json!({"startsIn": 1_000_000}));
        test.write(AGENT, &manifest("2.0.0"));
        test.fetch();
        test
    };
    assert_reverted_after_recovery(failing("    preset: safe\n"), "agent");

    let mut test = failing("    rollback: {mode: automatic}\n");
    with_late_failure(&mut test, "agent");
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
fn an_abort_is_committed_although_the_pods_of_stable_fail() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("1.0.0", "2.0.0", 60);
    test.request_abort();
    with_late_failure(&mut test, "agent-stable");
    assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
}

#[test]
fn no_revert_restores_a_version_that_a_person_has_promoted_and_whose_pods_fail() {
    let mut test = with_deadline(2, STEPS);
    test.release("1.0.0", "bad", 20);
    test.steer("promote", "/status/active/id");
    test.run_for(90);
    super::takeover::answer(&test, "hello", "go away");
    test.release("bad", "3.0.0", 120);
    assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
}

#[test]
fn no_revert_leads_to_a_replaced_release_whose_pods_were_failing() {
    let mut test = with_deadline(2, &STEPS.replace("2m", "10m"));
    test.add_pod_fault("bot:2.0.0", json!({"failure": "crash", "failsAfter": 70, "times": 1}));
    test.release("1.0.0", "2.0.0", 110);
    super::takeover::answer(&test, "hello", "go away");
    test.release("2.0.0", "3.0.0", 120);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
    assert_eq!(test.in_git(VALUES), FIRST);
}
