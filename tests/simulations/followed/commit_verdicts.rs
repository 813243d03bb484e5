//! `serin wait --in-cluster --commit`.

use super::*;
use serin_git::simulated::{GitCall, GitFault};
use serin_report::release_result::{last_commit_note, recent_commits};

#[test]
fn a_bad_commit_never_gets_the_verdict_of_the_release_before_or_after_it() {
    let mut test = guarded("replicas: 2", STEPS);
    let good = test.release("1.0.0", "2.0.0", 400);
    let bad = test.set("brief", "rude");
    test.run_for(5);
    test.run_looking(20, |test| test.assert_result(&bad, "Unknown"));
    test.assert_result(&good, "Live(\"live");
    assert!(last_commit_note(&test.live_agent().unwrap()).unwrap().contains(bad.short()));
    test.deploy();
    test.follow();
    test.run_looking(60, |test| assert!(!test.result_of(&bad).contains("Live")));
    let revert = test.repository.tip(&test.branch).unwrap();
    test.assert_result(&revert, "Pending");
    test.deploy();
    test.restart();
    test.run_for(20);
    test.assert_result(&bad, "Failed(\"rolled back ");
    test.assert_result(&revert, "Live(\"live");
    test.assert_result(&good, "WasLive");
    assert_eq!(last_commit_note(&test.live_agent().unwrap()), None);
}

#[test]
fn the_commit_with_which_an_app_has_joined_does_not_share_the_verdict_of_the_next_one() {
    let mut test = guarded("replicas: 2", STEPS);
    let joined = recent_commits(&test.live_agent().unwrap()).remove(0).commit;
    let bad = test.release("brief", "rude", 60);
    test.deploy();
    test.run_for(20);
    test.assert_result(&bad, "Failed");
    test.assert_result(&joined, "WasLive");
}

#[test]
fn a_skipped_commit_shares_the_verdict_unless_it_was_overwritten() {
    let mut test = guarded("replicas: 2", STEPS);
    let replaced = test.release("1.0.0", "2.0.0", 10);
    let overwritten = test.set("brief", "rude");
    let included = test.set("shop", "store");
    test.release("rude", "kind", 400);
    test.assert_result(&replaced, "Replaced");
    test.assert_result(&overwritten, "Replaced");
    test.assert_result(&included, "Live");
}

#[test]
fn a_rollback_of_the_tool_does_not_deploy_the_commits_before_a_revert() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("brief", "kind", 10);
    let undeployed = test.set("shop", "store");
    test.set("kind", "brief");
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "brief")).unwrap();
    test.run_for(60);
    test.assert_result(&undeployed, "Unknown");
}

#[test]
fn a_revert_is_not_taken_for_the_abort_of_an_earlier_rollout() {
    let mut test = guarded("replicas: 2", STEPS);
    let message = "abort\n\nRollout-Agent: prod/agent\nRollout-Id: earlier\nRollout-Outcome: rolled-back\n";
    let agent = test.in_git(AGENT).replace("annotations: {", "annotations: {serin.dev/reject: earlier, ");
    test.repository.person("alice").commit(
        &test.branch,
        [(TreePath::new(AGENT), Some(agent.into_bytes()))].into(),
        message,
    );
    test.release("brief", "kind", 60);
    test.release("kind", "brief", 60);
    assert!(!test.published("prod/agent/status.yaml").contains("aborted"));
}

#[test]
fn a_lost_race_for_the_push_does_not_end_the_wait_before_the_revert() {
    let mut test = guarded("replicas: 2", STEPS);
    let bad = test.release("1.0.0", "2.0.0", 60);
    test.request_abort();
    test.status_after_each_pass();
    test.repository
        .inject_faults(|call| if matches!(call, GitCall::Publish(_)) { GitFault::RivalPush } else { GitFault::None });
    test.run(&Task::Publish(SourceName::new("main"))).unwrap();
    test.repository.clear_faults();
    test.status_after_each_pass();
    assert_eq!(test.commits("roll back"), 0);
    test.assert_result(&bad, "Pending(\"the release has failed; waiting for Serin to revert it");
}

#[test]
fn an_agent_that_only_the_chart_has_fails_with_the_reason() {
    let mut test = installed();
    let mut agent: Value = serde_saphyr::from_str(&following("replicas: 2", STEPS)).unwrap();
    agent["metadata"]["namespace"] = "prod".into();
    test.create("helm", agent);
    test.run_for(10);
    assert!(test.poll(&mut test.begin_wait()).starts_with("NotApplied(\"not applied: the agent is in no source"));
}
