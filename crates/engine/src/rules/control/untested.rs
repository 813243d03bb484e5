//! Keeps a Secret that no test has seen from the pods of later steps. The running candidate has
//! read the previous one, so its results say nothing about them.

use super::pod::metric_of;
use crate::input::app::started_before;
use crate::input::context::AgentContext;
use crate::input::pod::PodState;
use crate::input::serving::Serving;
use crate::rules::outcome::PhaseOutcome;
use crate::rules::step_selection::is_skipped;
use crate::state::active::ActiveRollout;
use crate::state::control::ControlTest;
use crate::state::recorded::RolloutState;
use serin_manifest::decision::RollbackReason;
use serin_workload::AgentSide;

/// Replaces the start of a step with a new rollout, which has new pods. `None`: the step starts.
pub(in crate::rules) fn replacement(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: &PhaseOutcome,
) -> Option<PhaseOutcome> {
    let writes = agent.world.secret_writes.as_ref()?;
    if !matches!(outcome, PhaseOutcome::StartStep(_)) || !is_guarded(agent, rollout) {
        return None;
    }
    let mut ready = agent.pods_of(AgentSide::Candidate).filter(|pod| pod.state == PodState::Ready);
    let is_outdated = ready.any(|pod| writes.values().any(|written_at| started_before(pod, *written_at)));
    is_outdated.then_some(PhaseOutcome::RollBack(RollbackReason::SecretChanged))
}

/// Whether the `next` state starts a step, and that depends on the times of the Secrets.
pub(super) fn may_replace(agent: &AgentContext<'_>, next: &RolloutState) -> bool {
    let Some((before, after)) = agent.state.active.as_ref().zip(next.active.as_ref()) else { return false };
    before.id == after.id && before.steps_done() != after.steps_done() && is_guarded(agent, before)
}

fn is_guarded(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    // With a Secret that changes all the time, no rollout would ever end.
    let last_reason = agent.state.last_result.as_ref().and_then(|last| last.rolled_back);
    agent.safeguards.needs_proof
        && last_reason != Some(RollbackReason::SecretChanged)
        && agent.serving(Some(rollout)) == Serving::AsPlanned
        && !is_skipped(agent, rollout)
        && metric_of(agent, &ControlTest::default()).is_some()
}
