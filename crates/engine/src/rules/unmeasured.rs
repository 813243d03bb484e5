//! Takes the traffic from a candidate whose analysis has had no value for the progress deadline.
//! The candidate keeps one pod and its step, and is not rejected.
//!
//! | The measurements have | The traffic returns |
//! |---|---|
//! | an error, such as a server that is down | when the server answers |
//! | no data | with a value, or else after [`SUSPENDED_DEADLINES`] deadlines, for one more deadline |
//!
//! A query has no data without requests. So a candidate without traffic may never get a value, and
//! has to be tried again.

use jiff::{SignedDuration, Timestamp};

use crate::input::context::AgentContext;
use crate::state::active::Phase;
use crate::state::pods::Unmeasured;
use crate::state::recorded::RolloutState;
use serin_api::duration::after;
use serin_base::ids::Weight;
use serin_measurement::error::MeasurementError;

/// With 3, a candidate that never has data gets its share for a quarter of the time.
const SUSPENDED_DEADLINES: i32 = 3;

/// What to record about the traffic in the next `state`, and when that changes by itself. `error`
/// is why the last attempts had no value, if this evaluation has read them.
pub(super) fn next(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    error: Option<MeasurementError>,
) -> (Option<Unmeasured>, Option<Timestamp>) {
    let Some(rollout) = state.active.as_ref().filter(|_| agent.safeguards.withholds_traffic) else {
        return (None, None);
    };
    let of_step = match &rollout.phase {
        Phase::Stepping(progress) => progress.problem.as_ref(),
        Phase::AwaitingPromotion { .. } | Phase::Promoting | Phase::RollingBack { .. } => None,
    };
    let of_background = state.background.as_ref().and_then(|background| background.problem.as_ref());
    let has_weight = rollout.desired_weight(agent.total_replicas()) != Some(Weight::ZERO);
    let since = of_step.into_iter().chain(of_background).map(|problem| problem.since).min().filter(|_| has_weight);
    advance(agent.state.pods.timers.unmeasured, since, error, agent.progress_deadline(), agent.now)
}

/// Records whether the app itself keeps the current step from measuring. Without a new `error`, as
/// after a restart of Serin, the recorded one stays.
pub(super) fn note_error(state: &mut RolloutState, error: Option<MeasurementError>) {
    let has_problem = match state.active.as_ref().map(|rollout| &rollout.phase) {
        Some(Phase::Stepping(progress)) => progress.problem.is_some(),
        _ => false,
    };
    let recorded = &mut state.pods.timers.app_error;
    *recorded = error.or(*recorded).filter(|error| has_problem && error.is_of_app());
}

/// `since` is the time of the first measurement without a value. `None`: all have one.
fn advance(
    before: Option<Unmeasured>,
    since: Option<Timestamp>,
    error: Option<MeasurementError>,
    deadline: SignedDuration,
    now: Timestamp,
) -> (Option<Unmeasured>, Option<Timestamp>) {
    let returned = (Some(Unmeasured::Returned { since: now }), Some(after(now, deadline)));
    let latest_end = after(now, deadline.saturating_mul(SUSPENDED_DEADLINES));
    let suspended = |until: Timestamp| (Some(Unmeasured::Suspended { until }), Some(until));
    let (since, before) = match (since, before) {
        (None, None | Some(Unmeasured::Returned { .. })) => return (before, None),
        (None, Some(_)) => return returned,
        (Some(_), Some(Unmeasured::Withheld)) if error == Some(MeasurementError::NoData) => return returned,
        (Some(_), Some(Unmeasured::Withheld)) => return (before, None),
        (Some(_), Some(Unmeasured::Suspended { until })) => {
            return match error {
                Some(error) if error != MeasurementError::NoData => (Some(Unmeasured::Withheld), None),
                _ if now >= until => returned,
                // The clock may have been set back.
                _ => suspended(until.min(latest_end)),
            };
        }
        (Some(since), Some(Unmeasured::Returned { since: back })) => {
            (since.max(back.min(now)), Some(Unmeasured::Returned { since: back.min(now) }))
        }
        (Some(since), None) => (since, None),
    };
    let due = after(since, deadline);
    match error {
        _ if now < due => (before, Some(due)),
        Some(MeasurementError::NoData) => suspended(latest_end),
        Some(_) => (Some(Unmeasured::Withheld), None),
        // After a restart, the next attempt may have a value.
        None => (before, None),
    }
}
