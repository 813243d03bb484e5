//! Freezes.

use serde_json::{Value, json};

use super::{Bench, step};
use crate::facts::Fact;
use crate::input::freeze::{Freeze, FreezeWindow};
use serin_manifest::decision::{Outcome, RollbackReason};

const END: &str = "2026-01-02T00:00:00Z";

impl Bench {
    /// Freezes the rollouts until [`END`].
    pub(super) fn freeze(&mut self) {
        let window = FreezeWindow { until: Some(END.parse().unwrap()), ..FreezeWindow::default() };
        self.world.blockers.freezes = vec![Freeze { reason: "holidays".to_owned(), windows: vec![window] }];
    }
}

fn rolling_out() -> Bench {
    Bench::with_candidate(json!({
        "steps": [{"setWeight": 50}, {"pause": {"duration": "1m"}}, {"setWeight": 100}],
        "trafficRouting": {},
        "rollback": {"mode": "automatic"},
    }))
}

fn rollbacks(bench: &Bench, reason: RollbackReason) -> usize {
    bench.count(|fact| matches!(fact, Fact::RolledBack { reason: found, .. } if *found == reason))
}

#[test]
fn a_candidate_starts_after_the_freeze() {
    let mut bench = rolling_out();
    bench.freeze();
    let evaluation = bench.run();
    assert_eq!((evaluation.wake_at, bench.wanted()), (Some(END.parse().unwrap()), (Some(4), None)));
    assert_eq!(bench.message(), "pack 2.0.0 not started: frozen until 2026-01-02T00:00:00Z: holidays");
    bench.now = END.parse().unwrap();
    bench.run();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn the_next_step_starts_after_the_freeze_and_a_failed_candidate_is_rolled_back_at_once() {
    let mut bench = rolling_out();
    bench.run();
    bench.freeze();
    bench.advance(120);
    let evaluation = bench.run();
    assert_eq!((evaluation.report.step, evaluation.wake_at), (step(2, 3), Some(END.parse().unwrap())));
    assert_eq!(bench.message(), "step 2: pause 1m: frozen until 2026-01-02T00:00:00Z: holidays");
    bench.pods("support-canary", 2, 0);
    bench.settle();
    bench.advance(601);
    bench.settle();
    assert_eq!(rollbacks(&bench, RollbackReason::PodUnhealthy), 1);
    let decision = bench.run().decision.unwrap();
    assert_eq!(decision.outcome, Outcome::RolledBack(RollbackReason::PodUnhealthy));
}

#[test]
fn changed_steps_restart_the_rollout_after_the_freeze_and_failures_before_still_count() {
    for fails in [false, true] {
        let mut bench = rolling_out();
        bench.run();
        bench.freeze();
        bench.push(|spec| spec["rollout"]["steps"] = json!([{"setWeight": 75}, {"setWeight": 100}]));
        bench.run();
        assert_eq!(bench.wanted(), (Some(2), Some(2)));
        if fails {
            bench.pods("support-canary", 2, 0);
            bench.settle();
            bench.advance(601);
            bench.settle();
        }
        assert_eq!(rollbacks(&bench, RollbackReason::PodUnhealthy), usize::from(fails));
        bench.now = END.parse().unwrap();
        bench.run();
        assert_eq!(bench.wanted(), if fails { (Some(4), None) } else { (Some(0), Some(4)) });
    }
}

#[test]
fn a_promotion_is_decided_after_the_freeze() {
    let mut bench = rolling_out();
    bench.run();
    bench.advance(61);
    bench.run();
    bench.freeze();
    let evaluation = bench.run();
    assert_eq!((evaluation.decision, evaluation.wake_at), (None, Some(END.parse().unwrap())));
    assert_eq!(bench.message(), "all steps completed: frozen until 2026-01-02T00:00:00Z: holidays");
    // A step that a person adds in the meantime is done first.
    bench.push(|spec| spec["rollout"]["steps"].as_array_mut().unwrap().push(json!({"pause": {"duration": "1m"}})));
    assert_eq!(bench.run().decision, None);
    bench.now = END.parse().unwrap();
    assert_eq!(bench.run().report.step, step(4, 4));
    bench.advance(61);
    assert_eq!(bench.run().decision.unwrap().outcome, Outcome::Promoted);
}

#[test]
fn a_freeze_does_not_hold_what_a_person_commits() {
    let mut bench = rolling_out();
    bench.run();
    bench.freeze();
    bench.push(|spec| {
        spec["promptPackRef"]["version"] = "2.0.0".into();
        spec["rollout"]["candidate"] = Value::Null;
    });
    bench.run();
    assert_eq!((bench.wanted(), bench.message().as_str()), ((Some(4), None), "promoted"));
}
