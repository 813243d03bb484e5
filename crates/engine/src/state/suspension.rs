//! Moves the timers of a rollout by the time that does not count: a suspension, or a jump of the
//! clock.

use jiff::{SignedDuration, Timestamp};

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

    /// Moves each timer by a `jump` of the clock into the future. Each rule corrects a time that is
    /// in the future, as after a jump back.
    pub(crate) fn note_clock_jump(&mut self, jump: SignedDuration) {
        if !jump.is_positive() {
            return;
        }
        self.timers().into_iter().for_each(|time| *time = after(*time, jump));
        let pods = &mut self.pods;
        let of_check = pods.running.release_check.as_mut().map(|check| &mut check.since);
        let of_standstill = pods.standstill.as_mut().map(|standstill| &mut standstill.since);
        for time in [of_check, of_standstill, pods.timers.suspended.0.as_mut()].into_iter().flatten() {
            *time = after(*time, jump);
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
        all.extend(&mut pods.timers.broken_since);
        all.extend(pods.hold.as_mut().map(|hold| &mut hold.since));
        let of_failure = pods.timers.failure.as_mut().and_then(|failure| failure.control.as_mut());
        let of_restart = pods.running.restart_check.as_mut().map(|check| &mut check.control);
        for pod in of_failure.into_iter().chain(of_restart).map(|control| &mut control.pod) {
            all.push(&mut pod.requested_at);
            all.extend([&mut pod.blocked_since, &mut pod.ready_since, &mut pod.failed_at].into_iter().flatten());
        }
        all.extend(self.background.as_mut().and_then(|it| it.problem.as_mut()).map(|problem| &mut problem.since));
        all.extend(self.routes.as_mut().map(|routes| &mut routes.since));
        all
    }
}
