//! What keeps a rollout from going on although its step is done.

use crate::input::context::AgentContext;
use crate::input::git::GitReach;
use crate::input::serving::Serving;
use crate::rules::outcome::{PhaseOutcome, Transition, at_step};
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::active::{ActiveRollout, PhaseName};
use crate::state::recorded::RolloutState;

/// Why an outcome has to wait: for the end of a freeze, or until the live spec equals git. Serin
/// does not trust another spec, because anybody who may edit the agent can have written it.
pub(super) fn held_by(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    rollout: &ActiveRollout,
    outcome: &PhaseOutcome,
) -> Option<Wait> {
    let freeze = match outcome {
        PhaseOutcome::StartStep(_) | PhaseOutcome::Restart => agent.freeze(),
        PhaseOutcome::ProveEdit | PhaseOutcome::Promote | PhaseOutcome::RollBack(_) => None,
        PhaseOutcome::Stay(_)
        | PhaseOutcome::CommitPromotion
        | PhaseOutcome::Fail(_)
        | PhaseOutcome::Vetoed(..)
        | PhaseOutcome::HandOver(_)
        | PhaseOutcome::Finish => {
            return None;
        }
    };
    freeze
        .map(Wait::from)
        .or_else(|| (!agent.is_synced()).then(|| WaitReason::NotSynced.into()))
        .or_else(|| wait_for_git(agent, rollout, outcome))
        .or_else(|| {
            let goes_on = matches!(outcome, PhaseOutcome::StartStep(_) | PhaseOutcome::ProveEdit);
            if goes_on { wait_for_tool(agent, state).map(Wait::from) } else { None }
        })
}

/// A version does not move forward if git has undone or corrected it, or a tool has replaced it.
pub(super) fn wait_for_tool(agent: &AgentContext<'_>, state: &RolloutState) -> Option<WaitReason> {
    wait_for_revert(agent, state)
        .or_else(|| wait_for_correction(agent, state))
        .or((agent.is_settling() || is_being_replaced(agent, state)).then_some(WaitReason::Settling))
}

/// Whether the tool has applied a part of the next release, and has no error.
fn is_being_replaced(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let partial = state.delivery().and_then(|delivery| delivery.partial.as_ref());
    partial.is_some_and(|partial| partial.until.is_some())
        && agent.serving(agent.state.active.as_ref()) == Serving::AsPlanned
}

/// A candidate that ends an outage does not wait.
pub(crate) fn wait_for_correction(agent: &AgentContext<'_>, state: &RolloutState) -> Option<WaitReason> {
    let correction = state.delivery()?.correction.as_ref()?;
    let tool = agent.world.other_tool.as_ref()?.tool_name();
    let holds = agent.now < correction.until && agent.serving(agent.state.active.as_ref()) == Serving::AsPlanned;
    (holds && !state.has_undeployed_revert())
        .then(|| WaitReason::CorrectionNotDeployed(tool, correction.commit.clone()))
}

pub(crate) fn wait_for_revert(agent: &AgentContext<'_>, state: &RolloutState) -> Option<WaitReason> {
    let objects = agent.world.other_tool.as_ref()?;
    state.has_undeployed_revert().then(|| WaitReason::RevertNotDeployed(objects.tool_name()))
}

/// While git is unreachable, Serin would miss a revert. A promotion by commit needs git anyway.
fn wait_for_git(agent: &AgentContext<'_>, rollout: &ActiveRollout, outcome: &PhaseOutcome) -> Option<Wait> {
    let (git, total) = (agent.world.blockers.git, agent.total_replicas());
    let needs_git = match outcome {
        PhaseOutcome::StartStep(index)
            if agent.safeguards.needs_git && agent.serving(Some(rollout)) == Serving::AsPlanned =>
        {
            let next = ActiveRollout { phase: at_step(agent, *index), ..rollout.clone() };
            next.desired_weight(total) > rollout.desired_weight(total)
        }
        outcome => matches!(outcome, PhaseOutcome::ProveEdit),
    };
    (needs_git && git != GitReach::Answers)
        .then(|| WaitReason::Git { suggests_abort: git == GitReach::Unreachable }.into())
}

/// Whether the result of the next fetch can let the rollout go on, or let it be rolled back.
pub(crate) fn awaits_fetch(agent: &AgentContext<'_>, next: &Transition) -> bool {
    let may_be_promoted = next.state.phase_name() == PhaseName::AwaitingPromotion && !agent.is_synced();
    matches!(next.waiting, Some(WaitReason::Git { .. }))
        || may_be_promoted && agent.world.blockers.git == GitReach::Unchecked
}
