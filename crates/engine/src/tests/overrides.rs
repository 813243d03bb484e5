//! Which rule decides if several apply to a rollout at once.

use serde_json::json;

use super::Bench;
use crate::facts::Fact;
use serin_api::names::ABORT_ANNOTATION;
use serin_manifest::decision::RollbackReason::{Aborted, PodUnhealthy};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    Freeze,
    Failure,
    Abort,
}

#[test]
fn a_freeze_holds_only_progress_and_an_abort_overrules_everything() {
    use Event::{Abort, Failure, Freeze};
    for (events, step, rollback) in [
        (&[][..], Some(3), None),
        (&[Freeze], Some(2), None),
        (&[Failure], None, Some(PodUnhealthy)),
        (&[Freeze, Failure], None, Some(PodUnhealthy)),
        (&[Freeze, Abort], None, Some(Aborted)),
        (&[Freeze, Failure, Abort], None, Some(Aborted)),
    ] {
        let steps = json!([{"setWeight": 50}, {"pause": {"duration": "1m"}}, {"pause": {}}]);
        let mut bench =
            Bench::with_candidate(json!({"steps": steps, "trafficRouting": {}, "rollback": {"mode": "automatic"}}));
        bench.run();
        if events.contains(&Failure) {
            bench.pods("support-canary", 2, 0);
            bench.settle();
        }
        if events.contains(&Freeze) {
            bench.freeze();
        }
        if events.contains(&Abort) {
            let rollout = bench.state().active.unwrap().id;
            bench.annotate(ABORT_ANNOTATION, rollout.as_str());
        }
        bench.advance(601);
        let report = bench.settle().report;
        let found = bench.facts.iter().find_map(|fact| match fact {
            Fact::RolledBack { reason, .. } => Some(*reason),
            _ => None,
        });
        assert_eq!((report.step, found), (step.and_then(|step| super::step(step, 3)), rollback), "{events:?}");
    }
}
