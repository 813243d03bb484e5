//! A person stops a rollout without a revert: on the git host, or with an annotation.

use crate::api::names::REJECT_ANNOTATION;
use crate::api::switches::emergency_abort;
use crate::decision::RollbackReason;
use crate::rollout::input::context::AgentContext;
use crate::rollout::rules::transition::PhaseOutcome;
use crate::rollout::state::active::{ActiveRollout, Phase};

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

pub(super) fn is_emergency(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    emergency_abort(&agent.world.agent, &rollout.id).is_some()
}
