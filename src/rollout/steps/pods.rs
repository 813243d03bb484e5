//! Checks that enough pods of the candidate are available, and applies the progress deadline.
//!
//! Kubernetes applies the deadline only until a Deployment is complete for the first time, and so
//! misses pods that fail during a long pause.

use jiff::{SignedDuration, Timestamp};

use crate::api::duration::{elapsed, render_duration};
use crate::api::names::candidate_deployment;
use crate::decision::RollbackReason;
use crate::object::{Kind, ObjectKey};
use crate::rollout::context::AgentContext;
use crate::rollout::missing_pods;
use crate::rollout::state::{ActiveRollout, PodProgress};
use crate::rollout::steps::{CandidateFailure, StepOutcome};
use crate::rollout::waiting::{Wait, WaitReason};
use crate::text::counted;
use crate::workload::AgentSide;

/// Checks the candidate's pods. Done when at least `needed` pods are available.
pub(crate) fn check(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    needed: u32,
    started_at: Timestamp,
    progress: &mut PodProgress,
) -> StepOutcome {
    let deployment = agent.candidate_deployment.as_ref();
    let deployment = deployment.filter(|deployment| deployment.digest.as_ref() == Some(&rollout.candidate.digest));
    let available = deployment.map_or(0, |deployment| deployment.available);
    if available >= needed {
        if let PodProgress::Missing { .. } = progress {
            *progress = PodProgress::Available;
        }
        return StepOutcome::Done;
    }
    let allowed = agent.progress_deadline();
    // If Serin was down since the start of the step, these pods may not be requested yet.
    let is_requested = deployment.is_some_and(|deployment| deployment.desired >= needed);
    let requested_at = if is_requested { started_at } else { agent.now };
    *progress = missing(*progress, available, started_at, requested_at, allowed, agent.now);
    let due = progress.deadline(started_at, allowed);
    let has_exceeded = deployment.is_some_and(|deployment| deployment.has_exceeded_deadline);
    if has_exceeded && *progress == PodProgress::Starting {
        // No evaluation is scheduled after a failure, so the progress is recorded now.
        *progress = PodProgress::Missing { available, since: requested_at };
    }
    if has_exceeded || agent.now >= due {
        let (pods, deadline) = (counted(needed, "available pod"), render_duration(allowed));
        let key = ObjectKey::new(Kind::DEPLOYMENT, &agent.key.namespace, candidate_deployment(&agent.key.name));
        let overdue = format!("expected {pods} of the candidate, got {available}, without progress for {deadline}");
        let detail =
            match (agent.world.refused_applies.get(&key), missing_pods::of_version(agent, AgentSide::Candidate)) {
                (Some(refusal), _) => {
                    format!("the API server rejects the Deployment of the candidate: {}", refusal.why)
                }
                (None, Some(missing)) => format!("{overdue}; {}", missing.message(None)),
                (None, None) => format!("{overdue}."),
            };
        return StepOutcome::Failed(CandidateFailure {
            reason: RollbackReason::PodUnhealthy,
            detail,
            waiting: WaitReason::CandidatePodsOverdue { needed, deadline: allowed, is_in_git: agent.is_in_git() },
        });
    }
    StepOutcome::Waiting(Wait { until: Some(due), ..WaitReason::CandidatePods { needed }.into() })
}

/// The new progress while some pods are missing.
fn missing(
    before: PodProgress,
    available: u32,
    started_at: Timestamp,
    requested_at: Timestamp,
    allowed: SignedDuration,
    now: Timestamp,
) -> PodProgress {
    match before {
        // The clock was set back.
        PodProgress::Starting if started_at > now => PodProgress::Missing { available, since: now },
        // Most pods are available soon. Recording their progress earlier would only cost writes.
        PodProgress::Starting if elapsed(started_at, now) <= allowed / 4 => PodProgress::Starting,
        PodProgress::Starting => PodProgress::Missing { available, since: requested_at },
        PodProgress::Available => PodProgress::Missing { available, since: now },
        PodProgress::Missing { available: before, since } if available > before || since > now => {
            PodProgress::Missing { available: available.max(before), since: now }
        }
        PodProgress::Missing { .. } => before,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALLOWED: SignedDuration = SignedDuration::from_secs(100);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_000_000 + second).unwrap()
    }

    fn after(before: PodProgress, available: u32, second: i64) -> PodProgress {
        missing(before, available, at(0), at(0), ALLOWED, at(second))
    }

    #[test]
    fn the_progress_of_new_pods_is_recorded_after_a_quarter_of_the_deadline() {
        assert_eq!(after(PodProgress::Starting, 1, 25), PodProgress::Starting);
        assert_eq!(after(PodProgress::Starting, 1, 26), PodProgress::Missing { available: 1, since: at(0) });
    }

    #[test]
    fn each_new_pod_restarts_the_deadline_and_a_failed_one_does_not() {
        let before = PodProgress::Missing { available: 1, since: at(0) };
        assert_eq!(after(before, 2, 90), PodProgress::Missing { available: 2, since: at(90) });
        assert_eq!(after(before, 0, 90), before);
    }

    #[test]
    fn pods_that_fail_later_get_the_whole_deadline() {
        assert_eq!(after(PodProgress::Available, 1, 7_000), PodProgress::Missing { available: 1, since: at(7_000) });
    }

    #[test]
    fn a_clock_that_is_set_back_does_not_extend_the_deadline() {
        let since_now = PodProgress::Missing { available: 0, since: at(0) };
        assert_eq!(missing(PodProgress::Starting, 0, at(1_000), at(1_000), ALLOWED, at(0)), since_now);
        assert_eq!(after(PodProgress::Missing { available: 0, since: at(1_000) }, 0, 0), since_now);
    }
}
