//! Checks that enough pods of the candidate are available and stay so, and applies the progress
//! deadline.
//!
//! Kubernetes applies the deadline only until a Deployment is complete for the first time, and so
//! misses pods that fail during a long pause.

use jiff::{SignedDuration, Timestamp};

use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::rules::outcome::{CandidateFailure, StepOutcome};
use crate::rules::pods;
use crate::rules::pods::{broken, room};
use crate::rules::waiting::{OtherFault, Wait, WaitReason};
use crate::state::active::{ActiveRollout, PodProgress};
use crate::state::control::{ControlTest, PodFailure};
use crate::state::failure::{Explanation, FailureEvidence};
use crate::state::pods::PodRecord;
use serin_api::conditions::ConditionType;
use serin_api::duration::{after, elapsed, render_duration};
use serin_base::text::counted;
use serin_manifest::decision::RollbackReason;
use serin_measurement::cases::StableResult;
use serin_workload::AgentSide;

/// Checks the candidate's pods. Done when at least `needed` pods are available.
pub(crate) fn check(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    needed: u32,
    started_at: Timestamp,
    progress: &mut PodProgress,
    record: &mut PodRecord,
) -> StepOutcome {
    if agent.is_switched_off() {
        // The progress deadline starts anew when the pods return.
        *progress = PodProgress::Available;
        return StepOutcome::Waiting(WaitReason::SwitchedOff.into());
    }
    let deployment = agent.candidate_deployment.as_ref();
    let deployment = deployment.filter(|deployment| deployment.digest.as_ref() == Some(&rollout.candidate.digest));
    // Tests must not reach the pods of an earlier candidate that has stood in for stable.
    let has_earlier_pods = agent.serving(Some(rollout)).substitute().is_some() || record.inherited.is_some();
    let is_replacing = has_earlier_pods && deployment.is_some_and(|live| !live.is_observed || live.pods > live.updated);
    // After a restart for readiness gates, the earlier pods do not count.
    let is_restarted = record.placement.exposure.is_some_and(|exposure| exposure.restarted_at.is_some());
    let available = match deployment {
        None => 0,
        Some(_) if is_replacing => 0,
        Some(deployment) if is_restarted => deployment.available_of(&rollout.candidate.digest),
        Some(deployment) => deployment.available,
    };
    let allowed = agent.progress_deadline();
    // If Serin was down since the start of the step, these pods may not be requested yet.
    let is_requested = deployment.is_some_and(|deployment| deployment.desired >= needed);
    let requested_at = if is_requested { started_at } else { agent.now };
    *progress = match *progress {
        before if available < needed => missing(before, available, started_at, requested_at, allowed, agent.now),
        PodProgress::Starting => PodProgress::Starting,
        PodProgress::Available | PodProgress::Missing { .. } => PodProgress::Available,
    };
    let evidence = broken::evidence(agent, record);
    record.timers.broken_since = broken::since(agent, record, evidence);
    let fault = if is_shared(agent, record) && (available < needed || record.failures.candidate.instability.is_some()) {
        Some(OtherFault::Shared)
    } else if record.repeated_failures().is_some() {
        None
    } else if agent.safeguards.needs_proof {
        let is_overdue =
            agent.now >= progress.deadline(started_at, allowed) || record.timers.deadline_stopped.is_stopped();
        if available < needed && evidence.is_none() { outside_fault(agent, is_overdue) } else { None }
    } else {
        let has_fault = available < needed || record.failures.candidate.instability.is_some();
        (has_fault && is_disrupted(agent, rollout, record)).then_some(OtherFault::Disruption)
    };
    if let Some(fault) = fault {
        record.timers.deadline_stopped.stop(agent.now);
        let waiting = StepOutcome::Waiting(WaitReason::OtherFault(fault).into());
        return if available < needed { waiting } else { StepOutcome::Done };
    }
    if let Some(stopped) = record.timers.deadline_stopped.resume(agent.now) {
        let later = |since| after(since, stopped).min(agent.now);
        record
            .failures
            .candidate
            .instability
            .iter_mut()
            .for_each(|instability| instability.since = later(instability.since));
        record.timers.broken_since = record.timers.broken_since.map(later);
        match progress {
            PodProgress::Missing { since, .. } => *since = later(*since),
            _ if available < needed => *progress = PodProgress::Missing { available, since: later(requested_at) },
            PodProgress::Starting | PodProgress::Available => {}
        }
    }
    let is_broken = broken::deadline(agent, record).is_some_and(|due| agent.now >= due);
    let allowed = agent.safeguards.failure_deadline.filter(|_| is_broken).map_or(allowed, |it| it.min(allowed));
    if let Some(instability) = record.repeated_failures().filter(|it| is_broken || it.is_overdue(allowed, agent.now)) {
        let (failures, is_in_git) = (instability.to_string(), agent.is_in_git());
        return StepOutcome::Failed(CandidateFailure {
            reason: RollbackReason::PodUnhealthy,
            detail: format!("the candidate was still unstable after {}; {failures}", render_duration(allowed)),
            evidence: failure_evidence(agent, record),
            waiting: WaitReason::CalmOverdue { failures, deadline: allowed, is_in_git },
        });
    }
    if available >= needed {
        return StepOutcome::Done;
    }
    let due = progress.deadline(started_at, allowed);
    // Kubernetes also counts the time in which the deadline was stopped.
    let has_exceeded = deployment.is_some_and(|it| it.has_exceeded_deadline)
        && (evidence.is_some() || !agent.safeguards.needs_proof)
        && due <= after(requested_at, allowed)
        && record.timers.unsuspended_at.is_none();
    if has_exceeded && *progress == PodProgress::Starting {
        // No evaluation is scheduled after a failure, so the progress is recorded now.
        *progress = PodProgress::Missing { available, since: requested_at };
    }
    if is_broken || has_exceeded || agent.now >= due {
        return StepOutcome::Failed(overdue(agent, record, needed, available, allowed));
    }
    StepOutcome::Waiting(Wait { until: Some(due), ..WaitReason::CandidatePods { needed }.into() })
}

/// No step ends and nothing is promoted while the candidate is unstable.
pub(crate) fn hold_if_unstable(agent: &AgentContext<'_>, record: &PodRecord, outcome: StepOutcome) -> StepOutcome {
    let Some(instability) = &record.failures.candidate.instability else { return outcome };
    let needed = instability.calm_needed(AgentSide::Candidate, agent.progress_deadline());
    let of_stable = if record.failures.stable.instability.is_some() { "; pods of stable have failed too" } else { "" };
    let calm = WaitReason::Calm { needed, failures: format!("{instability}{of_stable}") };
    match outcome {
        StepOutcome::Done => StepOutcome::Waiting(calm.into()),
        StepOutcome::Waiting(wait) => {
            // A reason that needs the attention of a person takes precedence.
            let reason = wait.reason.filter(|reason| reason.awaited().is_some()).or(Some(calm));
            StepOutcome::Waiting(Wait { reason, ..wait })
        }
        failed @ StepOutcome::Failed(_) => failed,
    }
}

/// Whether the running pods of stable fail as those of the candidate do.
fn is_shared(agent: &AgentContext<'_>, record: &PodRecord) -> bool {
    let fails_at_run_time =
        record.failures.candidate.instability.is_some() || agent.pods_of(AgentSide::Candidate).any(Pod::runs_unready);
    fails_at_run_time && record.failures.stable.is_stable_failing(agent)
}

/// Why containers have not run. `None`: they are on their way.
fn outside_fault(agent: &AgentContext<'_>, is_overdue: bool) -> Option<OtherFault> {
    if let Some(why) = broken::refused_deployment(agent) {
        let why = format!("the API server refuses the Deployment of the candidate: {why}");
        return Some(OtherFault::Outside { why, is_error: true });
    }
    if let Some(missing) = pods::missing::of_version(agent, AgentSide::Candidate) {
        let condition = agent.world.agent.condition(&ConditionType::PodsReady.to_string());
        let why = missing.message(condition.and_then(|before| before["message"].as_str()));
        return Some(OtherFault::Outside { why, is_error: missing.is_error() });
    }
    let why = if agent.pods.is_some() { "their containers have not started" } else { "Serin may not read them" };
    is_overdue.then(|| OtherFault::Outside { why: why.to_owned(), is_error: false })
}

/// Whether the cluster has taken pods away that the candidate has had.
fn is_disrupted(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> bool {
    let pods = || agent.pods_of(AgentSide::Candidate);
    // A step that adds pods may ask for more than any node has.
    let had_room =
        rollout.steps_done().is_some_and(|done| PodProgress::initial(agent.steps(), done) == PodProgress::Available);
    let has_lost_pods = pods().any(|pod| pod.state == PodState::Unreachable)
        || had_room && room::is_lacking(agent, record, AgentSide::Candidate);
    has_lost_pods && !pods().any(Pod::runs_unready)
}

/// A request that crashes both versions hits few of stable's pods, but each pod of the candidate.
fn failure_evidence(agent: &AgentContext<'_>, record: &PodRecord) -> FailureEvidence {
    let versions = [&record.failures.candidate, &record.failures.stable];
    let is_shared = versions.iter().all(|pods| pods.instability.as_ref().is_some_and(|found| found.restarts > 0));
    let stable = if is_shared { StableResult::Failed } else { StableResult::Unknown };
    let pods = broken::failure(agent, record);
    // A pod that has never served has failed no case. But it may need a backend that is down.
    let has_all_cases = !matches!(pods, PodFailure::Unstable { .. });
    let control_test = ControlTest { pods: Some(pods), has_all_cases, ..ControlTest::NONE };
    FailureEvidence { stable, control_test, ..FailureEvidence::NONE }
}

/// The failure of a candidate that does not get its pods.
fn overdue(
    agent: &AgentContext<'_>,
    record: &PodRecord,
    needed: u32,
    available: u32,
    deadline: SignedDuration,
) -> CandidateFailure {
    let expected = counted(needed, "available pod");
    let overdue = format!(
        "expected {expected} of the candidate, got {available}, without progress for {}",
        render_duration(deadline)
    );
    let mut evidence = failure_evidence(agent, record);
    let detail = match (broken::refused_deployment(agent), pods::missing::of_version(agent, AgentSide::Candidate)) {
        (Some(why), _) => format!("the API server rejects the Deployment of the candidate: {why}"),
        (None, Some(missing)) => {
            let why = missing.message(None);
            let cause = format!("{why} (no progress for {})", render_duration(deadline));
            evidence.explanation = Some(Box::new(Explanation { cause, ..Explanation::default() }));
            format!("{overdue}; {why}")
        }
        (None, None) => format!("{overdue}."),
    };
    CandidateFailure {
        reason: RollbackReason::PodUnhealthy,
        detail,
        evidence,
        waiting: WaitReason::CandidatePodsOverdue { needed, deadline, is_in_git: agent.is_in_git() },
    }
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
