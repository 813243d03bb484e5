//! A candidate fails or is aborted while stable does not work. Timelines show the plain cases.

use AgentHealth::{Degraded, Healthy, Invalid};

use super::takeover::{answer, with_port};
use super::*;
use serin_measurement::request::StableReply;

const SERVES: &str = "the failed candidate serves in its place";

fn standing_in(steps: &str) -> AgentTest {
    let mut test = with_port(steps);
    answer(&test, "", "go away");
    test.release("brief", "rude", 90);
    test.assert_status(Degraded, SERVES);
    test
}

/// The cases `hi`, `bye` and `order`. The `fields` are those of the conversation.
fn with_three_cases(fields: &str, of_order: &str) -> AgentTest {
    let test = installed();
    let case = |name, more| {
        format!(
            "{{{more}description: {name}, turns: [{{message: {name}, assert: [{{type: contains, value: hello}}]}}]}}"
        )
    };
    let tests = [case("hi", ""), case("bye", ""), case("order", of_order)].join(", ");
    test.write("prod/smoke.yaml", &template(&format!("{fields}protocol: openai, tests: [{tests}]")));
    joined(test, "replicas: 2", &STEPS.replace("2m", "1h"))
}

fn answer_orders(test: &AgentTest, stable: &'static str, candidate: &'static str) {
    test.metrics.set_answers(Arc::new(move |side, message| {
        let of_order = if side == AgentSide::Stable { stable } else { candidate };
        if message == "order" { of_order } else { "hello" }.to_owned()
    }));
}

fn with_failing_case(fields: &str, of_order: &str) -> AgentTest {
    let mut test = with_three_cases(fields, of_order);
    answer_orders(&test, "", "go away");
    test.release("brief", "kind", 90);
    test
}

fn aborted(orders_of_stable: &'static str) -> AgentTest {
    let mut test = with_three_cases("confirm: true, ", "");
    test.release("brief", "kind", 90);
    answer_orders(&test, orders_of_stable, "hello");
    test.abort_in_cluster();
    test
}

/// Stable sends a 4xx status to each message.
fn with_refusals(seconds: i64) -> AgentTest {
    let mut test = with_port(STEPS);
    answer(&test, "", "go away");
    *test.metrics.stable_reply.lock() = Some(StableReply::Refused("HTTP status 404".to_owned()));
    test.release("brief", "rude", seconds);
    test
}

pub(super) fn with_each_record() -> [AgentTest; 5] {
    let mut restarted = standing_in(STEPS);
    restarted.restart_app();
    restarted.run_for(30);
    let confirmed = with_failing_case("confirm: true, ", "required: true, ");
    [restarted, confirmed, with_failing_case("", "required: true, "), aborted(""), with_refusals(60)]
}

#[test]
fn a_failed_candidate_serves_unproven_until_a_person_promotes_it() {
    for routing in ["{}", "{mode: mesh}", "{gateway: {parentRefs: [{name: edge}]}}"] {
        let mut test = standing_in(&format!("{STEPS}, trafficRouting: {routing}"));
        test.restart();
        test.run_looking(120, |test| assert_eq!(test.serving()[1], 2, "{routing}"));
        assert!(test.published("prod/agent/status.yaml").contains("deliveredWeight: 100"), "{routing}");
        test.assert_verdict("False: Failed(\"failed, and not rolled back");
        test.steer("promote", "/status/active/id");
        test.run_for(90);
        assert_eq!(test.versions(), ["2 bot:1.0.0 rude", "none"], "{}", test.message());
        assert_eq!((test.health().0, test.commits("roll back")), (Healthy, 0));
    }
}

#[test]
fn a_fix_replaces_the_stand_in_without_a_gap_even_after_one_that_does_not_start() {
    let mut test = standing_in(STEPS);
    let is_served = |test: &AgentTest| {
        assert!(test.serving()[1] > 0 || test.pods_of("agent-stable").contains("2.0.0"), "{}", test.message());
    };
    test.release("1.0.0", "bad", 0);
    test.run_looking(90, is_served);
    answer(&test, "", "hello");
    test.release("bad", "2.0.0", 0);
    test.run_looking(90, is_served);
    assert_eq!((test.message().as_str(), test.commits("roll back")), ("promoted", 0));
}

#[test]
fn a_restart_asks_stable_again_in_case_the_evidence_was_wrong() {
    let mut test = standing_in(STEPS);
    test.restart_app();
    test.run_for(30);
    assert_eq!(test.serving(), [0, 2], "{}", test.message());
    answer(&test, "hello", "go away");
    test.restart_app();
    test.run_for(30);
    assert_eq!(test.serving(), [2, 0], "{}", test.message());
}

#[test]
fn the_rollback_follows_once_stable_has_a_ready_pod_again() {
    let mut test = with_port(STEPS);
    test.cluster.fail_pods(&key(Kind::DEPLOYMENT, "agent-stable"), PodCount::All);
    test.release("brief", "rude", 60);
    test.assert_status(Degraded, &format!("stable has no ready pod; {SERVES}"));
    assert_eq!((test.serving(), test.commits("roll back")), ([0, 2], 0));
    test.restart_app();
    test.run_for(30);
    assert_eq!((test.serving(), test.commits("roll back")), ([2, 0], 1), "{}", test.message());
}

#[test]
fn an_abort_ends_the_stand_in_and_the_named_retry_brings_it_back() {
    let mut test = standing_in(STEPS);
    test.abort_in_cluster();
    test.run_for(30);
    assert_eq!((test.serving(), test.commits("roll back")), ([2, 0], 0));
    test.assert_status(Degraded, "run `serin retry prod/agent`");
    test.steer("retry", "/status/lastResult/rollout");
    test.run_for(60);
    assert_eq!(test.serving(), [0, 2], "{}", test.message());
}

#[test]
fn a_freeze_holds_the_failed_candidate() {
    let mut test = with_port(STEPS);
    answer(&test, "", "go away");
    test.release("brief", "rude", 15);
    test.write(".serin/freeze", "reason: holidays\n");
    test.fetch();
    test.run_looking(90, |test| assert_eq!(test.serving(), [2, 0]));
    test.assert_status(Degraded, "a freeze holds the failed candidate");
}

#[test]
fn a_client_error_of_stable_keeps_no_candidate() {
    let mut test = with_refusals(0);
    // Stable shares the failure, so the tests run three times.
    test.run_looking(120, |test| assert_eq!(test.serving(), [2, 0]));
    assert_eq!(test.pods_of("agent-canary"), "none");
}

#[test]
fn without_confirm_the_failed_case_is_asked_again_before_the_rollback() {
    let mut test = with_failing_case("confirm: false, ", "");
    test.assert_status(Degraded, "stable keeps failing case \"order\"");
    assert_eq!((test.serving(), test.pods_of("agent-canary").as_str()), ([2, 0], "1 bot:1.0.0 kind"));
    answer_orders(&test, "hello", "go away");
    // Stable has shared the first failure, so the tests run again.
    test.run_for(100);
    assert_eq!(test.pods_of("agent-canary"), "none", "{}", test.message());
}

#[test]
fn after_a_rollback_server_errors_degrade_the_agent_but_one_outdated_case_does_not() {
    for (orders, health, verdict) in
        [("", Degraded, "False: Failed(\"stable fails its tests"), ("old", Healthy, "True: Live")]
    {
        let mut test = aborted(orders);
        test.push_files(&[(AGENT, test.in_git(AGENT).replace("follow: {", "follow: {checkRelease: false, "))]);
        test.deploy();
        test.assert_verdict(verdict);
        test.run_for(10);
        assert_eq!(test.health().0, health);
        assert!(test.guard_message().contains("case \"order\" failed"), "{}", test.guard_message());
    }
}

#[test]
fn stable_keeps_the_pods_that_it_cannot_replace_and_an_outage_leads_with_its_command() {
    let mut test = installed();
    test.create(
        "helm",
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "old", "namespace": "prod"}}),
    );
    let volumes = |volumes| json!({"spec": {"template": {"spec": {"volumes": volumes}}}});
    test.patch(Kind::DEPLOYMENT, &volumes(json!([{"name": "key", "secret": {"secretName": "old"}}])));
    let mut test = joined(test, "replicas: 2", &STEPS.replace("duration: 2m", ""));
    test.cluster.delete_by_hand("helm", &key(Kind::SECRET, "old"));
    test.patch(Kind::DEPLOYMENT, &volumes(Value::Null));
    test.run_looking(120, |test| assert_eq!(test.serving()[0], 2));
    assert!(test.message().starts_with("step 4"), "{}", test.message());

    test.write(".serin/freeze", "reason: holidays\n");
    test.fetch();
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"metadata": {"labels": {"next": "yes"}}}}}));
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"spec": {"serviceAccountName": "renamed"}}}}));
    test.cluster.fail_pods(&key(Kind::DEPLOYMENT, "agent-stable"), PodCount::All);
    test.run_for(30);
    let (health, message) = test.health();
    assert!(health == Invalid && message.starts_with("to end the outage, run `kubectl scale"), "{message}");
}

#[test]
fn a_fix_without_answers_keeps_the_agent_degraded_and_the_previous_release_returns() {
    let mut test = with_three_cases("confirm: true, ", "");
    answer(&test, "", "go away");
    test.release("brief", "rude", 90);
    answer(&test, "", "");
    test.release("1.0.0", "2.0.0", 90);
    test.assert_status(Degraded, "deploy the last release that answered");
    test.assert_verdict("False: Failed(");
    answer(&test, "", "go away");
    test.release("2.0.0", "1.0.0", 90);
    test.assert_status(Degraded, SERVES);
}
