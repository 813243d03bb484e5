//! Rollouts while the Deployment watch is failing: nothing is promoted or rejected on old pod
//! counts.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::Bench;
use crate::PhaseName;
use crate::facts::Fact;
use serin_manifest::decision::RollbackReason;

const WORDS: &str = "pod status unknown: the Deployment watch is failing";

fn bench(steps: Value) -> Bench {
    Bench::with_candidate(json!({
        "steps": steps, "trafficRouting": {}, "rollback": {"mode": "automatic", "cooldown": "0s"},
    }))
}

fn completed(bench: &Bench) -> usize {
    bench.count(|fact| matches!(fact, Fact::StepCompleted { .. }))
}

#[test]
fn a_pause_ends_only_after_the_watch_has_recovered() {
    let mut bench = bench(json!([{"setWeight": 50}, {"pause": {"duration": "10m"}}]));
    bench.run();
    assert_eq!(completed(&bench), 1);
    bench.world.deployments_are_current = false;
    bench.advance(599);
    let evaluation = bench.settle();
    // Before the end of the pause, the watch does not matter.
    assert_eq!(bench.message(), "step 2: pause 10m");
    assert_eq!(evaluation.wake_at, Some(bench.now + SignedDuration::from_secs(1)));
    bench.advance(1);
    let evaluation = bench.settle();
    assert!(bench.message().contains(WORDS), "{}", bench.message());
    assert!(evaluation.report.waiting_for.unwrap().starts_with(WORDS));
    assert_eq!((completed(&bench), evaluation.decision), (1, None));
    // No object changes when the watch recovers.
    assert_eq!(evaluation.wake_at, Some(bench.now + SignedDuration::from_secs(3)));
    bench.advance(3_600);
    assert_eq!(bench.settle().decision, None);
    bench.world.deployments_are_current = true;
    assert!(bench.settle().decision.is_some());
    assert_eq!(completed(&bench), 2);
}

#[test]
fn pods_that_crashed_meanwhile_are_rolled_back_and_not_promoted() {
    let mut bench = bench(json!([{"setWeight": 50}, {"pause": {"duration": "10m"}}]));
    bench.run();
    bench.world.deployments_are_current = false;
    bench.advance(601);
    assert_eq!(bench.settle().decision, None);
    bench.world.deployments_are_current = true;
    bench.pods("support-canary", 2, 0);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(2)));
    bench.advance(601);
    bench.settle();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 1);
}

#[test]
fn a_promotion_is_not_due_while_the_watch_is_failing() {
    let mut bench = bench(json!([{"setWeight": 100}]));
    assert!(bench.run().decision.is_some());
    bench.world.deployments_are_current = false;
    let evaluation = bench.settle();
    assert_eq!((evaluation.decision, evaluation.report.phase), (None, PhaseName::AwaitingPromotion));
    assert!(bench.message().contains(WORDS), "{}", bench.message());
    assert!(evaluation.wake_at.is_some());
    bench.world.deployments_are_current = true;
    assert!(bench.settle().decision.is_some());
}

#[test]
fn a_promoted_candidate_keeps_its_pods_while_the_watch_is_failing() {
    let mut bench = bench(json!([{"setWeight": 100}]));
    let decision = bench.run().decision.unwrap();
    bench.land(&decision);
    while bench.state().active.is_some() && bench.pack_of("support") != "content-2.0.0" {
        bench.settle();
        bench.all_ready();
    }
    bench.all_ready();
    bench.world.deployments_are_current = false;
    let evaluation = bench.settle();
    assert_eq!((bench.wanted(), evaluation.report.phase), ((Some(4), Some(4)), PhaseName::Promoting));
    assert!(bench.message().contains(WORDS), "{}", bench.message());
    assert!(evaluation.wake_at.is_some());
    bench.world.deployments_are_current = true;
    bench.run();
    assert_eq!((bench.wanted(), bench.message().as_str()), ((Some(4), None), "promoted"));
}

#[test]
fn a_removed_candidate_is_rolled_back_while_the_watch_is_failing() {
    let mut bench = bench(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.run();
    bench.world.deployments_are_current = false;
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), None));
    let is_it = |fact: &Fact| matches!(fact, Fact::RolledBack { reason: RollbackReason::Withdrawn, .. });
    assert_eq!(bench.count(is_it), 1);
}

#[test]
fn a_candidate_is_not_rejected_while_the_watch_is_failing() {
    let mut bench = bench(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.settle();
    bench.world.deployments_are_current = false;
    bench.advance(3_600);
    bench.settle();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 0);
    assert!(bench.message().contains(WORDS), "{}", bench.message());
    // Its pods became available meanwhile.
    bench.all_ready();
    bench.world.deployments_are_current = true;
    bench.run();
    assert_eq!(completed(&bench), 1);
}
