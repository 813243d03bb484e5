//! Stops the timers of a rollout while its agent is suspended.

use jiff::Timestamp;

use crate::state::active::{Phase, PodProgress};
use crate::state::pods::Unmeasured;
use crate::state::recorded::RolloutState;
use serin_api::duration::after;

impl RolloutState {
    /// Notes the start of a suspension. At its end, moves each timer by its duration.
    pub(crate) fn note_suspension(&mut self, is_suspended: bool, now: Timestamp) {
        if is_suspended && self.active.is_some() {
            self.pods.timers.suspended.stop(now);
        } else if let Some(lost) = self.pods.timers.suspended.resume(now) {
            self.timers().into_iter().for_each(|time| *time = after(*time, lost));
            self.pods.timers.unsuspended_at = Some(now);
        }
    }

    /// The times from which a pause or a deadline counts.
    fn timers(&mut self) -> Vec<&mut Timestamp> {
        let (mut all, pods) = (Vec::new(), &mut self.pods);
        let progress = match self.active.as_mut().map(|rollout| &mut rollout.phase) {
            Some(Phase::Stepping(step)) => {
                all.push(&mut step.step_started_at);
                all.extend(step.problem.as_mut().map(|problem| &mut problem.since));
                Some(&mut step.pods)
            }
            Some(Phase::AwaitingPromotion { since, pods, .. }) => {
                all.push(since);
                Some(pods)
            }
            Some(Phase::Promoting | Phase::RollingBack { .. }) | None => None,
        };
        if let Some(PodProgress::Missing { since, .. }) = progress {
            all.push(since);
        }
        if let Some(Unmeasured::Suspended { until: time } | Unmeasured::Returned { since: time }) =
            &mut pods.timers.unmeasured
        {
            all.push(time);
        }
        for failures in
            [&mut pods.failures.candidate.instability, &mut pods.failures.stable.instability].into_iter().flatten()
        {
            all.extend([&mut failures.since, &mut failures.last_failure].into_iter().chain(&mut failures.recovered));
        }
        all.extend(
            [&mut pods.timers.pause_stopped.0, &mut pods.timers.deadline_stopped.0, &mut pods.rollback_waits_since]
                .into_iter()
                .flatten(),
        );
        all.extend(self.background.as_mut().and_then(|it| it.problem.as_mut()).map(|problem| &mut problem.since));
        all.extend(self.routes.as_mut().map(|routes| &mut routes.since));
        all
    }
}
