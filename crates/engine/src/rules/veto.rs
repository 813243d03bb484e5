//! A person stops a rollout on the git host, with an annotation, or with an undeployed revert.

use crate::input::context::AgentContext;
use crate::input::serving::Serving;
use crate::rules::outcome::PhaseOutcome;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::recorded::RolloutState;
use serin_api::names::REJECT_ANNOTATION;
use serin_api::switches::emergency_abort;
use serin_manifest::decision::RollbackReason;

/// The veto against a candidate that is still on trial.
pub(super) fn veto(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<PhaseOutcome> {
    let may_be_promoted = match rollout.phase {
        Phase::Stepping(_) => false,
        Phase::AwaitingPromotion { .. } => agent.may_be_promoted(rollout),
        Phase::Promoting | Phase::RollingBack { .. } => return None,
    };
    let digest = &rollout.candidate.digest;
    let is_in_spec = agent.candidate.as_ref().is_some_and(|it| it.digest == *digest) && agent.stable.digest != *digest;
    // An emergency waits neither for the result of a push, nor until the live spec can be trusted.
    if let Some(words) = emergency_abort(&agent.world.agent, &rollout.id).filter(|_| is_in_spec || !agent.is_synced()) {
        return Some(PhaseOutcome::Vetoed(RollbackReason::Aborted, words));
    }
    // Only the daemon knows which commit to revert for a followed Deployment.
    if is_in_spec && !may_be_promoted && agent.steering(REJECT_ANNOTATION) == Some(rollout.id.as_str()) {
        return Some(PhaseOutcome::Vetoed(RollbackReason::Aborted, "stopped with `serin abort`".to_owned()));
    }
    let veto = agent.world.blockers.vetoes.iter().find(|veto| veto.rollout == rollout.id)?;
    (is_in_spec && !may_be_promoted)
        .then(|| PhaseOutcome::Vetoed(veto.reason, format!("stopped by a person in {}", veto.url)))
}

/// The rollback of a version that git has undone, in place of the wait for the tool. If stable
/// cannot serve, it may need the rest of that revert, so the candidate stays until then.
pub(super) fn withdrawal(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    rollout: &ActiveRollout,
    outcome: &PhaseOutcome,
) -> Option<PhaseOutcome> {
    // The missing pods must not count against the version.
    if agent.is_app_deleted() && rollout.is_on_trial() {
        return Some(PhaseOutcome::RollBack(RollbackReason::Withdrawn));
    }
    let is_reverted = agent.safeguards.maintains_stable && state.has_undeployed_revert() && agent.is_synced();
    let waits = rollout.is_on_trial() && matches!(outcome, PhaseOutcome::Stay(_));
    let can_return = agent.serving(Some(rollout)) == Serving::AsPlanned
        && (state.pods.timers.failure.is_none() || state.hold().is_some());
    (is_reverted && waits && can_return).then_some(PhaseOutcome::RollBack(RollbackReason::Withdrawn))
}

pub(super) fn is_emergency(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    emergency_abort(&agent.world.agent, &rollout.id).is_some()
}
