//! Timelines with events that scenario files cannot express.

use super::takeover::answer;
use super::*;
use serin_controller::simulation::timeline::Timeline;
use serin_measurement::request::StableReply;

type Action = (&'static str, fn(&mut AgentTest));

/// Performs one action a minute.
fn timeline(mut test: AgentTest, title: &str, actions: &[Action]) -> String {
    let mut timeline = Timeline::new(title, test.clock.now(), AgentKey::new("prod", "agent"));
    timeline.skip_commits(&test);
    for (line, action) in actions {
        timeline.add(test.clock.now(), line);
        action(&mut test);
        test.fetch();
        for _ in 0..20 {
            timeline.update(&test);
            test.run_for(3);
        }
    }
    timeline.add(test.clock.now(), &format!("the agent is {}", test.health().0));
    timeline.into_text()
}

fn break_both(test: &mut AgentTest) {
    answer(test, "", "go away");
    test.release("brief", "rude", 5);
}

fn release_with(test: &mut AgentTest, file: &str, old: &str, new: &str) {
    test.push_files(&[(VALUES, FIRST.replace("brief", "rude")), (file, test.in_git(file).replace(old, new))]);
    test.deploy();
}

#[test]
fn refusal_of_stable() {
    let test = guarded("replicas: 2", STEPS);
    *test.metrics.stable_reply.lock() = Some(StableReply::Refused("HTTP status 404".to_owned()));
    let title = "A 4xx status is no evidence against stable, so the candidate is rolled back.";
    insta::assert_snapshot!(timeline(test, title, &[("stable responds with 404", break_both)]));
}

#[test]
fn abort_of_a_stand_in() {
    let actions: [Action; 2] =
        [("stable gives no answer", break_both), ("A Person aborts", |test| test.request_abort())];
    let title = "A failed candidate does not serve against an abort.";
    insta::assert_snapshot!(timeline(guarded("replicas: 2", STEPS), title, &actions));
}

#[test]
fn freeze_of_a_stand_in() {
    let freeze = |test: &mut AgentTest| {
        break_both(test);
        test.run_for(10);
        test.write(".serin/freeze", "reason: holidays");
    };
    let actions: [Action; 2] =
        [("stable gives no answer", freeze), ("the freeze ends", |test| test.remove(&[".serin/freeze"]))];
    let title = "A failed candidate does not serve during a freeze.";
    insta::assert_snapshot!(timeline(guarded("replicas: 2", STEPS), title, &actions));
}

#[test]
fn removed_name() {
    let test = guarded("replicas: 2", STEPS);
    test.write("gateway/values.yaml", "styles: {brief: {}}");
    let action: Action = ("a style is renamed", |test| release_with(test, "gateway/values.yaml", "brief", "rude"));
    insta::assert_snapshot!(timeline(test, "A revert that restores a removed name is in doubt.", &[action]));
}

#[test]
fn changed_tests() {
    let action: Action =
        ("a release has new tests", |test| release_with(test, "prod/smoke.yaml", "message: hi", "message: hey"));
    let title = "A revert leaves the tests, and the status says so.";
    insta::assert_snapshot!(timeline(guarded("replicas: 2", STEPS), title, &[action]));
}

#[test]
fn prompt_waits_for_staging() {
    let in_staging = |test: &mut AgentTest| {
        test.cluster
            .edit("helm", &key(Kind::CONFIG_MAP, "early"), |live| live.set(&["data", "PROMPT"], "kind"))
            .unwrap();
    };
    let actions: [Action; 3] = [
        ("production gets a prompt", |test| _ = test.release("brief", "kind", 0)),
        ("staging gets it", in_staging),
        ("a minute later", |_| {}),
    ];
    let title = "`after.compare` holds a prompt until staging has promoted it.";
    insta::assert_snapshot!(timeline(super::after::with_staging(), title, &actions));
}
