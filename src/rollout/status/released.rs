//! The condition `Released`: the verdict on what a followed Deployment and its ConfigMaps have.

use serde::Deserialize as _;

use super::conditions::{Condition, why_not_synced};
use super::details::{ReleaseDetails, StatusDetails};
use super::revert::reverting;
use super::{delivery, first_version, guarded, in_place, release_check};
use crate::api::conditions::{ConditionType, Reason};
use crate::api::names::RETRY_ANNOTATION;
use crate::api::workload::referenced_kind;
use crate::object::Object;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::deployed::{DeployUpdate, ReleaseId, VersionOrigin};
use crate::rollout::input::pod::PodState;
use crate::rollout::rules::floating_tags::awaits_pull;
use crate::rollout::rules::holds::wait_for_correction;
use crate::rollout::rules::outcome::Transition;
use crate::rollout::rules::pods::missing;
use crate::rollout::rules::restarts;
use crate::rollout::rules::running::is_message_pending;
use crate::rollout::rules::waiting::WaitReason;
use crate::rollout::state::active::Phase;
use crate::rollout::state::candidates::RejectedCandidate;
use crate::rollout::state::measurement_error::MeasurementError;
use crate::rollout::state::recorded::RolloutState;
use crate::workload::AgentSide;

const KIND: ConditionType = ConditionType::Released;

/// The message while a change settles. The 0.5.0 CLI checks for this text.
pub(crate) const JUST_CHANGED: &str = "the Deployment or its ConfigMaps have just changed";

/// The same for any kind of workload.
pub(crate) const WORKLOAD_JUST_CHANGED: &str = "the workload or its ConfigMaps have just changed";

/// The condition, and the same facts as fields. Both are `None` if no other tool deploys the agent.
#[derive(Default)]
pub(super) struct Released {
    pub(super) condition: Option<Condition>,
    pub(super) details: Option<ReleaseDetails>,
}

pub(super) fn render(agent: &AgentContext<'_>, next: &Transition) -> Released {
    let Some(objects) = &agent.world.other_tool else { return Released::default() };
    let Some(release) = &objects.release else {
        let message = format!("waiting for the followed {}", referenced_kind(&agent.world.agent).kind);
        let condition = Condition::is_unknown(KIND, Reason::NotObserved, message);
        return Released { condition: Some(condition), details: None };
    };
    let (reason, message) = if !agent.is_synced() {
        without_sync(agent, release)
    } else if agent.is_in_place() {
        in_place::verdict(agent, next)
    } else {
        verdict(agent, next)
    };
    let (reason, message) = match reason {
        Reason::Stable if !agent.is_in_place() => without_answers(agent, next).unwrap_or((reason, message)),
        _ => (reason, message),
    };
    let text = format!("{message}{}", release.suffix());
    let condition = match reason {
        Reason::Stable => Condition::is_true(KIND, reason, text),
        Reason::Reverting | Reason::Rejected => Condition::is_false(KIND, reason, text),
        _ => Condition::is_unknown(KIND, reason, text),
    };
    let is_settling = if agent.is_synced() {
        agent.is_settling()
    } else {
        StatusDetails::read(&agent.world.agent).release.is_some_and(|earlier| earlier.is_settling)
    };
    let details = ReleaseDetails {
        id: release.to_string(),
        message,
        is_settling,
        is_replaced: reason == Reason::Refused && wait_for_correction(agent, &next.state).is_some(),
        retry: agent.world.agent.annotation(RETRY_ANNOTATION).map(str::to_owned),
        siblings: next.state.release_check().map(|check| check.release.templates()).unwrap_or_default(),
        commits: delivery::commits(agent, &next.state),
    };
    Released { condition: Some(condition), details: Some(details) }
}

/// What the status of a live `agent` says about a `release`. `None`: it is about another one.
pub(crate) fn message_about(agent: &Object, release: &ReleaseId) -> Option<String> {
    match StatusDetails::read(agent).release {
        Some(details) => (details.id == release.to_string()).then_some(details.message),
        // Serin 0.5.0 named the release only in the message.
        None => {
            agent.condition(&KIND.to_string())?["message"].as_str()?.strip_suffix(&release.suffix()).map(str::to_owned)
        }
    }
}

fn verdict(agent: &AgentContext<'_>, next: &Transition) -> (Reason, String) {
    let state = &next.state;
    let pending = |message: &str| (Reason::Progressing, message.to_owned());
    if agent.is_settling() {
        return pending(JUST_CHANGED);
    }
    if let Some(verdict) = delivery::partial(agent, state) {
        return verdict;
    }
    if restarts::is_due(agent) {
        return pending("Serin is processing a restart");
    }
    // The result of a pull becomes a version only in the next pass.
    let records = [&agent.state.pods.running.images, &state.pods.running.images];
    if records.into_iter().any(|record| awaits_pull(agent, record)) && !agent.is_switched_off() {
        return pending("waiting for Serin to check whether an image tag has moved");
    }
    if matches!(agent.world.version_origin, VersionOrigin::Cluster(DeployUpdate::Record { is_retried: true, .. })) {
        return pending("the version is about to be retried");
    }
    if let Some(verdict) = release_check::verdict(agent, state) {
        return verdict;
    }
    if let Some(candidate) = &agent.candidate {
        if let Some(rejected) = state.rejection(&candidate.digest) {
            return of_rejection(agent, next, rejected);
        }
        // This reason also ends the hooks that run the 0.5.0 CLI.
        if let Some(correction) = wait_for_correction(agent, state) {
            return (Reason::Refused, correction.to_string());
        }
        return match &next.waiting {
            Some(why) if has_failed_beside_broken_stable(why, state) => {
                let outage = without_answers(agent, next).map(|(_, outage)| format!("; {outage}"));
                (Reason::Rejected, format!("{why}{}", outage.unwrap_or_default()))
            }
            Some(why) if why.needs_person() => (Reason::Refused, why.to_string()),
            _ if state.has_undeployed_revert() => (Reason::Refused, "git has reverted this version".to_owned()),
            Some(why @ WaitReason::SwitchedOff) => pending(&why.to_string()),
            _ => pending("the version is not promoted yet"),
        };
    }
    if let Some((_, why)) = first_version::problem(agent, state) {
        return (Reason::Rejected, why);
    }
    let has_run = state.stable.as_ref().is_some_and(|stable| stable.digest == agent.stable.digest);
    let is_promoting = state.active.as_ref().is_some_and(|rollout| rollout.phase == Phase::Promoting);
    if !has_run || is_promoting || state.active.is_some() && agent.candidate_available() > 0 {
        return pending("waiting for stable to serve all requests with this version");
    }
    // No test can run without pods.
    if let Some(verdict) = without_pods(agent) {
        return verdict;
    }
    if let Some(message) = first_version::pending_test(agent, state) {
        return pending(&message);
    }
    // After a key rotation, `Stable` tells users that they can revoke the old key.
    if is_message_pending(agent, next) {
        return pending("waiting for stable to answer a test message");
    }
    let mut message = format!("stable runs {}", agent.stable.title());
    if let Some(warning) = first_version::warning(state) {
        message = format!("{message}; warning: {warning}");
    }
    (Reason::Stable, message)
}

pub(super) fn of_rejection(
    agent: &AgentContext<'_>,
    next: &Transition,
    rejected: &RejectedCandidate,
) -> (Reason, String) {
    let reason = if reverting(agent, next).is_some() { Reason::Reverting } else { Reason::Rejected };
    let parts = [rejected.summary()].into_iter().chain(rejected.accept_hint(&agent.key));
    (reason, Vec::from_iter(parts).join("; "))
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

/// The verdict on a stable version that gives users no answer.
fn without_answers(agent: &AgentContext<'_>, next: &Transition) -> Option<(Reason, String)> {
    let (reason, message) = guarded::problem(agent, agent.world.other_tool.as_ref()?, &next.state)?;
    (agent.safeguards.maintains_stable && reason.is_outage()).then_some((Reason::Rejected, message))
}

fn without_pods(agent: &AgentContext<'_>) -> Option<(Reason, String)> {
    let has_pod = agent.stable_deployment.as_ref().is_some_and(|stable| stable.ready > 0);
    if has_pod || agent.total_replicas() == 0 || !agent.safeguards.maintains_stable {
        return None;
    }
    let is_overdue = agent.stable_deployment.as_ref().is_some_and(|stable| stable.has_exceeded_deadline);
    let has_failed = missing::of_version(agent, AgentSide::Stable)
        .is_some_and(|missing| missing.reason == Reason::PodsFailing && missing.is_lasting(agent.now));
    // A cluster autoscaler may still add a node.
    let lacks_node = agent.pods_of(AgentSide::Stable).any(|pod| pod.state == PodState::Unschedulable);
    let reason = if is_overdue || has_failed && !lacks_node { Reason::Rejected } else { Reason::Progressing };
    Some((reason, "stable has no ready pod".to_owned()))
}

/// The spec may have another version than the Deployment, so only an earlier verdict can count.
fn without_sync(agent: &AgentContext<'_>, release: &ReleaseId) -> (Reason, String) {
    let earlier = agent.world.agent.condition(&KIND.to_string()).and_then(|condition| {
        let message = message_about(&agent.world.agent, release)?;
        Some((Reason::deserialize(&condition["reason"]).ok()?, message))
    });
    match (earlier, why_not_synced(agent.world)) {
        (Some(verdict @ (Reason::Stable | Reason::Rejected, _)), _) => verdict,
        (Some((Reason::Reverting, message)), _) => (Reason::Rejected, message),
        (_, Some((_, why))) => (Reason::Refused, format!("not applied: {why}")),
        (Some(pending @ (Reason::Progressing, _)), None) => pending,
        (_, None) => (Reason::NotObserved, "the agent is suspended, or Serin has not read git".to_owned()),
    }
}
