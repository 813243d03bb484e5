//! What is true of the live release. [`VerdictCause`] describes each finding.

use serde::Deserialize as _;

use super::{ReleaseFinding, VerdictCause};
use crate::input::context::AgentContext;
use crate::input::deployed::{DeployUpdate, ReleaseId, VersionOrigin};
use crate::input::pod::PodState;
use crate::rules::blocked::wait_for_correction;
use crate::rules::control::restart;
use crate::rules::floating_tags::awaits_pull;
use crate::rules::outcome::Transition;
use crate::rules::pods::missing;
use crate::rules::restarts;
use crate::rules::running::is_message_pending;
use crate::rules::waiting::WaitReason;
use crate::state::active::Phase;
use crate::state::check::CheckOutcome;
use crate::state::recorded::RolloutState;
use crate::status::conditions::{AgentConditions, why_not_synced};
use crate::status::revert::reverting;
use crate::status::verdict::released::{JUST_CHANGED, WORKLOAD_JUST_CHANGED};
use crate::status::{delivery, first_version, guarded, in_place, mode, release_check};
use serin_api::conditions::{ConditionType, Reason};
use serin_measurement::error::MeasurementError;
use serin_workload::AgentSide;

/// All findings about the live `release`. `conditions` lacks only `Released` and the summaries.
pub(super) fn of_release(
    agent: &AgentContext<'_>,
    next: &Transition,
    release: &ReleaseId,
    conditions: &AgentConditions,
) -> Vec<ReleaseFinding> {
    let mut found = Vec::new();
    if let Some((_, why)) = why_not_synced(agent.world) {
        found.push(ReleaseFinding::new(VerdictCause::ManifestRefused, format!("not applied: {why}")));
    }
    if agent.is_synced() {
        found.extend(delivery::partial(agent, &next.state));
        found.extend(of_check(agent, &next.state));
        found.extend(of_rejection(agent, next));
        found.extend(mode::of(agent).findings(agent, next));
    } else {
        found.extend(earlier_verdict(agent, release));
        // A refused Service can cut users off, which matters more than the refusal.
        if found.iter().any(|finding| matches!(finding.cause, VerdictCause::Stable | VerdictCause::ManifestRefused)) {
            found.extend(
                outage(agent, &next.state)
                    .map(|outage| ReleaseFinding { cause: VerdictCause::FailedEarlier, ..outage }),
            );
        }
    }
    // These say nothing about a release that stable does not have.
    if found.iter().any(|finding| finding.cause == VerdictCause::Stable) {
        found.extend(of_conditions(conditions));
        if let Some(CheckOutcome::Changed(message)) = next.state.release_check().map(|check| &check.test.result) {
            found.push(ReleaseFinding::new(VerdictCause::Changed, message));
        }
    }
    found
}

/// The spec may have another version than the workload, so only an earlier verdict can count.
fn earlier_verdict(agent: &AgentContext<'_>, release: &ReleaseId) -> Option<ReleaseFinding> {
    let condition = agent.world.agent.condition(&ConditionType::Released.to_string())?;
    let cause = match Reason::deserialize(&condition["reason"]).ok()? {
        Reason::Stable => VerdictCause::Stable,
        Reason::Rejected | Reason::Reverting => VerdictCause::FailedEarlier,
        Reason::Progressing => VerdictCause::Interrupted,
        _ => return None,
    };
    Some(ReleaseFinding::new(cause, release.without_suffix(condition["message"].as_str()?)?))
}

fn of_check(agent: &AgentContext<'_>, state: &RolloutState) -> Option<ReleaseFinding> {
    let problem = release_check::problem(agent, state)?;
    let has_failed = problem.reason == Reason::ReleaseFailed;
    Some(ReleaseFinding::of(if has_failed { VerdictCause::CheckFailed } else { VerdictCause::NotTested }, problem))
}

fn of_rejection(agent: &AgentContext<'_>, next: &Transition) -> Option<ReleaseFinding> {
    let rejected = next.state.rejection(&agent.candidate.as_ref()?.digest)?;
    let cause = if reverting(agent, next).is_some() { VerdictCause::Reverting } else { VerdictCause::Rejected };
    Some(ReleaseFinding { cause, message: rejected.summary(), next: Vec::from_iter(rejected.accept_hint(&agent.key)) })
}

pub(in crate::status) fn with_canaries(agent: &AgentContext<'_>, next: &Transition) -> Vec<ReleaseFinding> {
    let mut found = Vec::new();
    if agent.is_settling() {
        found.push(ReleaseFinding::new(VerdictCause::Settling, JUST_CHANGED));
    }
    found.extend(unprocessed_change(agent, &next.state).map(|what| ReleaseFinding::new(VerdictCause::Starting, what)));
    found.extend(next.state.hold().filter(|_| !is_queued(agent, &next.state)).map(ReleaseFinding::of_hold));
    if let Some(restart) = restart::message(agent, &next.state).filter(|_| agent.candidate.is_none()) {
        found.push(ReleaseFinding::new(VerdictCause::Testing, restart));
    }
    found.extend(if agent.candidate.is_some() { of_candidate(agent, next) } else { of_stable(agent, next) });
    found
}

fn unprocessed_change(agent: &AgentContext<'_>, state: &RolloutState) -> Option<&'static str> {
    if restarts::is_due(agent) {
        return Some("Serin is processing a restart");
    }
    // The result of a pull becomes a version only in the next pass.
    let records = [&agent.state.pods.running.images, &state.pods.running.images];
    if records.into_iter().any(|record| awaits_pull(agent, record)) && !agent.is_switched_off() {
        return Some("waiting for Serin to check whether an image tag has moved");
    }
    matches!(agent.world.version_origin, VersionOrigin::Cluster(DeployUpdate::Record { is_retried: true, .. }))
        .then_some("the version is about to be retried")
}

fn of_candidate(agent: &AgentContext<'_>, next: &Transition) -> Vec<ReleaseFinding> {
    let state = &next.state;
    let mut found = Vec::new();
    if let Some(correction) = wait_for_correction(agent, state) {
        found.push(ReleaseFinding::new(VerdictCause::Corrected, correction.to_string()));
    }
    if state.has_undeployed_revert() {
        found.push(ReleaseFinding::new(VerdictCause::Reverted, "git has reverted this version"));
    }
    found.push(match &next.waiting {
        Some(why) if has_failed_beside_broken_stable(why, state) => match outage(agent, state) {
            Some(outage) => ReleaseFinding {
                cause: VerdictCause::FailureKept,
                message: format!("{why}; {}", outage.message),
                ..outage
            },
            None => ReleaseFinding::new(VerdictCause::FailureKept, why.to_string()),
        },
        Some(why) if why.needs_person() => ReleaseFinding::new(VerdictCause::CannotStart, why.to_string()),
        Some(why @ WaitReason::EarlierStage { has_rejected: true, .. }) => {
            ReleaseFinding::new(VerdictCause::RejectedEarlierStage, why.to_string())
        }
        Some(why @ (WaitReason::SwitchedOff | WaitReason::EarlierStage { .. })) => {
            ReleaseFinding::new(VerdictCause::OnTrial, why.to_string())
        }
        _ if is_queued(agent, state) => {
            ReleaseFinding::new(VerdictCause::Queued, "waiting for the previous rollout to end")
        }
        Some(_) | None => ReleaseFinding::new(VerdictCause::OnTrial, "the version is not promoted yet"),
    });
    found
}

/// Whether the rollout in progress is that of another version than the candidate.
fn is_queued(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let (Some(candidate), Some(rollout)) = (&agent.candidate, &state.active) else { return false };
    rollout.candidate.digest != candidate.digest
}

/// Whether the candidate is kept, or serves in place of stable and gives no answer either.
fn has_failed_beside_broken_stable(waiting: &WaitReason, state: &RolloutState) -> bool {
    match waiting {
        WaitReason::CannotMeasure { .. } => {
            state.pods.running.stand_in.is_some()
                && state.pods.timers.app_error == Some(MeasurementError::NeitherAnswers)
        }
        other => matches!(other, WaitReason::FailureKept(_)),
    }
}

fn of_stable(agent: &AgentContext<'_>, next: &Transition) -> Vec<ReleaseFinding> {
    let state = &next.state;
    let mut found = Vec::new();
    found.extend(
        first_version::problem(agent, state).map(|it| ReleaseFinding::of(VerdictCause::FirstVersionFailed, it)),
    );
    found.extend(first_version::untested(state).map(|it| ReleaseFinding::of(VerdictCause::FirstVersionNotTested, it)));
    let has_run = state.stable.as_ref().is_some_and(|stable| stable.digest == agent.stable.digest);
    let is_promoting = state.active.as_ref().is_some_and(|rollout| rollout.phase == Phase::Promoting);
    if !has_run || is_promoting || state.active.is_some() && agent.candidate_available() > 0 {
        found.push(ReleaseFinding::new(
            VerdictCause::Promoting,
            "waiting for stable to serve all requests with this version",
        ));
    }
    let missing_pods = without_pods(agent);
    // The workload's own pods still serve, so the release has not failed.
    if let Some(pods) =
        missing_pods.as_ref().filter(|pods| pods.cause == VerdictCause::PodsFailing && state.stable.is_none())
    {
        found.push(ReleaseFinding::new(VerdictCause::CannotStart, &pods.message));
    }
    found.extend(missing_pods);
    found
        .extend(first_version::pending_test(agent, state).map(|test| ReleaseFinding::new(VerdictCause::Testing, test)));
    // After a key rotation, `Stable` tells users that they can revoke the old key.
    if is_message_pending(agent, next) {
        found.push(ReleaseFinding::new(VerdictCause::Testing, "waiting for stable to answer a test message"));
    }
    found.extend(outage(agent, state));
    if state.pods.running.is_restoring {
        found.push(ReleaseFinding::new(VerdictCause::Restoring, "waiting for stable to replace its old pods"));
    }
    found.push(live(format!("stable runs {}", agent.stable.title()), state));
    found
}

fn outage(agent: &AgentContext<'_>, state: &RolloutState) -> Option<ReleaseFinding> {
    let problem = guarded::problem(agent, agent.world.other_tool.as_ref()?, state)?;
    (agent.safeguards.maintains_stable && problem.reason.is_outage())
        .then(|| ReleaseFinding::of(VerdictCause::Outage, problem))
}

fn without_pods(agent: &AgentContext<'_>) -> Option<ReleaseFinding> {
    let has_pod = agent.stable_deployment.as_ref().is_some_and(|stable| stable.ready > 0);
    if has_pod || agent.total_replicas() == 0 || !agent.safeguards.maintains_stable {
        return None;
    }
    let is_overdue = agent.stable_deployment.as_ref().is_some_and(|stable| stable.has_exceeded_deadline);
    let has_failed = missing::of_version(agent, AgentSide::Stable)
        .is_some_and(|missing| missing.reason == Reason::PodsFailing && missing.is_lasting(agent.now));
    // A cluster autoscaler may still add a node.
    let lacks_node = agent.pods_of(AgentSide::Stable).any(|pod| pod.state == PodState::Unschedulable);
    let is_final = is_overdue || has_failed && !lacks_node;
    let cause = if is_final { VerdictCause::PodsFailing } else { VerdictCause::PodsStarting };
    Some(ReleaseFinding::new(cause, "stable has no ready pod"))
}

/// The findings about a workload whose pods another tool runs.
pub(in crate::status) fn of_workload(agent: &AgentContext<'_>, next: &Transition) -> Vec<ReleaseFinding> {
    let state = &next.state;
    let mut found = Vec::new();
    if let Some(why @ WaitReason::Undecided { .. }) = &next.waiting {
        let message = format!("users already get this release, and it needs a review: {why}");
        found.push(ReleaseFinding::new(VerdictCause::HeldForReview, message));
    }
    if agent.is_settling() {
        found.push(ReleaseFinding::new(VerdictCause::Settling, WORKLOAD_JUST_CHANGED));
    }
    let is_checked = state.release_check().is_some_and(|check| check.test.version == agent.stable.digest);
    if agent.candidate.is_some() || state.active.is_some() || !is_checked {
        found.push(ReleaseFinding::new(VerdictCause::OnTrial, "the running release has no verdict yet"));
        return found;
    }
    // An open check waits for the pods itself, and has the cause.
    if let Some(test) = release_check::pending(agent, state) {
        found.push(ReleaseFinding::new(VerdictCause::Testing, test));
    } else if let Some((reason, why)) = in_place::missing_pods(agent, state) {
        let has_failed = reason == Reason::PodsFailing;
        found.push(ReleaseFinding::new(
            if has_failed { VerdictCause::PodsFailing } else { VerdictCause::PodsStarting },
            why,
        ));
    }
    found.push(live(format!("users get {}", agent.stable.title()), state));
    found
}

fn live(message: String, state: &RolloutState) -> ReleaseFinding {
    let mut sentences = vec![message];
    sentences.extend(state.alert().map(str::to_owned));
    sentences.extend(first_version::warning(state));
    sentences.extend(state.unguarded_warning());
    ReleaseFinding::new(VerdictCause::Stable, sentences.join("; warning: "))
}

/// Only a stable version that cannot serve fails the release, because the tool may roll a failure
/// back. Any other problem is a warning.
fn of_conditions(conditions: &AgentConditions) -> Vec<ReleaseFinding> {
    let mut found = Vec::new();
    found.extend(conditions.reconciling().map(|what| ReleaseFinding::new(VerdictCause::Scaling, what)));
    for problem in conditions.problems() {
        let cause = match problem.reason {
            // The deadline of a wait decides nothing.
            _ if problem.kind == ConditionType::RolloutActive => continue,
            Reason::StableCutOff | Reason::ReferenceLost | Reason::ProgressDeadlineExceeded => VerdictCause::AtRisk,
            _ if problem.kind == ConditionType::Ready => VerdictCause::Scaling,
            _ => continue,
        };
        found.push(ReleaseFinding::new(cause, &problem.message));
    }
    found
}
