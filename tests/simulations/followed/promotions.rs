//! A release or a revert that arrives during a promotion.

use super::stuck::{assert_weight_counts_stable_pods, ready, with_deadline, without_stable_pods};
use super::wording::view;
use super::*;
use serin::cli::exit::ExitStatus;
use serin_base::ids::Weight;
use serin_engine::state::delivery::{ChangeState, TrackedChange};

fn release_and_annotate(test: &mut AgentTest, old: &str, new: &str) -> CommitSha {
    let commit = test.set(old, new);
    test.deploy();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    commit
}

/// Version 3.0.0 has arrived during the promotion of 2.0.0. Returns the two commits of 2.0.0.
pub(super) fn with_queued_release(is_promoted_by_hand: bool) -> (AgentTest, [CommitSha; 2]) {
    let mut test = with_deadline(4, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"startsIn": 20}));
    let commits = [test.set("brief", "vague"), release_and_annotate(&mut test, "1.0.0", "2.0.0")];
    if is_promoted_by_hand {
        test.run_for(20);
        test.steer("promote", "/status/active/id");
    }
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    release_and_annotate(&mut test, "2.0.0", "3.0.0");
    assert!(test.message().starts_with("promoting"), "{}", test.message());
    (test, commits)
}

#[test]
fn no_commit_is_live_before_its_promotion_ends() {
    for is_promoted_by_hand in [true, false] {
        let (mut test, commits) = with_queued_release(is_promoted_by_hand);
        for commit in &commits {
            test.assert_git_wait(commit, None, "waiting for its rollout to end");
        }
        test.seconds_until(|test| test.message().starts_with("step"));
        test.run_for(5);
        for commit in &commits {
            test.assert_git_wait(commit, Some(ExitStatus::Ok), "was live");
        }
    }
}

#[test]
fn a_commit_that_was_live_does_not_wait_for_a_later_promotion() {
    let (mut test, commits) = with_queued_release(false);
    test.seconds_until(|test| test.pods_of("agent-stable").contains("3.0.0"));
    release_and_annotate(&mut test, "3.0.0", "4.0.0");
    assert!(test.message().starts_with("promoting"), "{}", test.message());
    test.assert_git_wait(&commits[1], Some(ExitStatus::Ok), "was live");
}

#[test]
fn a_commit_of_stable_that_is_confirmed_during_a_promotion_by_hand_is_no_part_of_it() {
    let mut test = with_deadline(4, STEPS);
    let joined = view(&test).status.deploy_record().unwrap().changes.pushed.clone().unwrap();
    test.add_pod_fault("bot:2.0.0", json!({"startsIn": 20}));
    // Without the annotation, Serin cannot tell which of two commits has made the version.
    test.set("brief", "vague");
    let promoted = test.release("1.0.0", "2.0.0", 30);
    test.steer("promote", "/status/active/id");
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: promoted}}}));
    test.set("vague", "brief");
    release_and_annotate(&mut test, "2.0.0", "1.0.0");
    let log = view(&test).status.deploy_record().unwrap().change_log();
    assert!(log.contains(&TrackedChange { commit: joined, state: ChangeState::Past }), "{log:?}");
}

#[test]
fn a_promotion_that_is_reverted_after_the_next_release_fails_its_commits() {
    let (mut test, commits) = with_queued_release(false);
    test.set("vague", "brief");
    release_and_annotate(&mut test, "3.0.0", "1.0.0");
    for commit in &commits {
        test.assert_git_wait(commit, Some(ExitStatus::Findings), "rolled back before its verdict");
    }
}

#[test]
fn the_commit_of_a_stuck_promotion_is_replaced_by_the_next_release() {
    let mut test = without_stable_pods(STEPS);
    let stuck = test.repository.tip(&test.branch).unwrap();
    test.release("2.0.0", "3.0.0", 0);
    test.seconds_until(|test| test.message().starts_with("step"));
    test.run_for(5);
    test.assert_git_wait(&stuck, Some(ExitStatus::Replaced), "replaced");
}

#[test]
fn a_stuck_promotion_is_listed_as_replaced_because_stable_keeps_its_version() {
    let mut test = without_stable_pods(STEPS);
    test.release("2.0.0", "3.0.0", 0);
    test.seconds_until(|test| test.message().starts_with("step"));
    let status = view(&test).status;
    let last = status.last_outcome.as_ref().unwrap();
    assert_eq!(status.outcome_word(&last.outcome, last.reason.as_deref()), "replaced");
}

#[test]
fn a_gated_candidate_beside_the_pods_of_a_stuck_promotion_has_no_weight() {
    let mut test = without_stable_pods(STEPS);
    test.release("brief", "rude", 200);
    // Stable cannot start a control, so a person decides.
    test.steer("reject", "/status/active/id");
    test.run_for(20);
    let revert = test.last_commit();
    let step = revert.lines().find(|line| line.contains("setWeight 0"));
    assert!(step.is_some_and(|step| step.contains(" 0% delivered")), "{revert}");
}

#[test]
fn the_pods_of_a_reverted_promotion_do_not_cost_the_next_promotion_its_verdict() {
    let mut test = with_deadline(4, STEPS);
    test.release("1.0.0", "2.0.0", 600);
    test.add_pod_fault("bot:1.0.0", json!({"startsIn": 400}));
    test.add_pod_fault("bot:3.0.0", json!({"startsIn": 20}));
    test.release("2.0.0", "1.0.0", 10);
    let fix = test.release("1.0.0", "3.0.0", 30);
    test.seconds_until(|test| test.message().starts_with("step"));
    test.steer("promote", "/status/active/id");
    test.seconds_until(|test| test.pods_of("agent-stable").contains("3.0.0"));
    test.release("3.0.0", "4.0.0", 10);
    test.assert_git_wait(&fix, None, "waiting for its rollout to end");
    test.seconds_until(|test| test.message().starts_with("step"));
    test.run_for(5);
    test.assert_git_wait(&fix, Some(ExitStatus::Ok), "was live");
}

#[test]
fn a_queued_release_does_not_claim_the_running_promotion() {
    let (test, _) = with_queued_release(false);
    let queued = test.repository.tip(&test.branch).unwrap();
    test.assert_git_wait(&queued, None, "waiting for the previous rollout to end (promoting: ");
}

/// Version 2.0.0 is promoted by hand, and some pods of stable already run it.
fn with_promotion_by_hand() -> AgentTest {
    let mut test = with_deadline(4, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"startsIn": 20}));
    test.release("1.0.0", "2.0.0", 30);
    test.steer("promote", "/status/active/id");
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    test.run_for(25);
    test
}

#[test]
fn a_newer_release_does_not_undo_a_promotion_by_hand() {
    let mut test = with_promotion_by_hand();
    let release = test.release("2.0.0", "3.0.0", 0);
    test.run_looking(900, |test| assert!(!test.pods_of("agent-stable").contains("1.0.0"), "{}", test.message()));
    assert_eq!(test.versions(), ["4 bot:3.0.0 brief", "none"]);
    test.assert_git_wait(&release, Some(ExitStatus::Ok), "live");

    let mut test = with_promotion_by_hand();
    test.release("brief", "rude", 600);
    assert_eq!(test.versions(), ["4 bot:2.0.0 brief", "none"], "{}", test.message());
    assert_eq!(test.in_git(VALUES), FIRST.replace("1.0.0", "2.0.0"));
}

#[test]
fn a_promotion_by_hand_is_no_suspect_if_the_next_release_fails() {
    let mut test = with_deadline(4, STEPS);
    release_and_annotate(&mut test, "brief", "vague");
    test.run_for(600);
    test.add_pod_fault("bot:1.0.0", json!({"startsIn": 20}));
    let fix = release_and_annotate(&mut test, "vague", "fixed");
    test.run_for(20);
    test.steer("promote", "/status/active/id");
    test.seconds_until(|test| test.pods_of("agent-stable").contains("fixed"));
    let promoted = test.in_git(VALUES);
    release_and_annotate(&mut test, "fixed", "rude");
    assert!(test.message().starts_with("promoting"), "{}", test.message());
    assert_eq!(view(&test).status.deploy_record().unwrap().stable.origin, Some(fix));
    test.run_for(600);
    assert_eq!(test.in_git(VALUES), promoted, "{}", test.message());
    assert_eq!(test.versions(), ["4 bot:1.0.0 fixed", "none"]);
}

#[test]
fn a_revert_undoes_a_promotion_by_hand() {
    let mut test = with_promotion_by_hand();
    test.release("2.0.0", "1.0.0", 10);
    assert!(test.pods_of("agent-stable").contains("1.0.0"), "{}", test.message());
}

#[test]
fn a_revert_does_not_prove_a_promotion_by_hand() {
    let mut test = with_promotion_by_hand();
    let proven = |test: &AgentTest| test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/proven").cloned();
    let before = proven(&test);
    test.set("2.0.0", "1.0.0");
    test.deploy();
    test.run_looking(2, |test| assert!(test.message().starts_with("promoting"), "{}", test.message()));
    test.run_looking(10, |test| assert_eq!(proven(test), before));
    assert!(test.message().contains("promotion was reverted"), "{}", test.message());
}

#[test]
fn a_newer_release_replaces_a_promotion_by_hand_that_gets_no_pods() {
    let mut test = with_deadline(4, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"waits": "ImagePullBackOff"}));
    test.release("1.0.0", "2.0.0", 30);
    test.steer("promote", "/status/active/id");
    test.seconds_until(|test| test.message().starts_with("promoting"));
    test.release("2.0.0", "3.0.0", 0);
    test.run_looking(400, |test| assert!(ready(test) > 0, "{}", test.message()));
    assert_eq!(test.versions(), ["4 bot:3.0.0 brief", "none"], "{}", test.message());
}

#[test]
fn stable_pods_of_a_replaced_promotion_do_not_count_as_the_stable_version() {
    let mut test = with_promotion_by_hand();
    test.add_pod_fault("bot:1.0.0", json!({"startsIn": 40}));
    // The same push withdraws the promotion.
    test.write(AGENT, &test.in_git(AGENT).replace("serin.dev/promote:", "example.com/promoted:"));
    test.write(VALUES, &FIRST.replace("1.0.0", "3.0.0"));
    test.deploy();
    test.fetch();
    test.run_for(10);
    assert_weight_counts_stable_pods(&test);
    assert!(view(&test).status.details.old_stable_pods.is_some());

    test.seconds_until(|test| test.message().starts_with("step"));
    let status = view(&test).status;
    assert!(status.details.old_stable_pods.is_some());
    assert_eq!(status.rollout.unwrap().delivered_weight, Weight::ZERO);

    test.run_for(900);
    assert_eq!(view(&test).status.details.old_stable_pods, None);
    assert_eq!(test.versions(), ["4 bot:3.0.0 brief", "none"]);
}
