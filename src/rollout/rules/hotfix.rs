//! `serin promote --after-tests`: a rollout runs only its analyses at weight 0.

use crate::api::Step;
use crate::api::names::AFTER_TESTS_ANNOTATION;
use crate::ids::Weight;
use crate::rollout::input::context::AgentContext;
use crate::rollout::state::active::ActiveRollout;

pub(super) fn is_hotfix(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    agent.steering(AFTER_TESTS_ANNOTATION) == Some(rollout.id.as_str())
}

/// Whether the rollout that was active before this reconcile is a hotfix.
pub(super) fn has_active_hotfix(agent: &AgentContext<'_>) -> bool {
    agent.state.active.as_ref().is_some_and(|rollout| is_hotfix(agent, rollout))
}

/// The index of the first step that is not skipped, from `index` on.
pub(super) fn next_step(agent: &AgentContext<'_>, rollout: &ActiveRollout, index: usize) -> usize {
    if !is_hotfix(agent, rollout) {
        return index;
    }
    test_steps(agent.steps()).into_iter().find(|test| *test >= index).unwrap_or(agent.steps().len())
}

/// The indexes of the analyses at weight 0, and of the `setWeight: 0` before them.
pub(crate) fn test_steps(steps: &[Step]) -> Vec<usize> {
    let (mut found, mut weight, mut set_at) = (Vec::new(), Weight::ZERO, None);
    for (index, step) in steps.iter().enumerate() {
        match step {
            Step::SetWeight(new) => (weight, set_at) = (*new, Some(index)),
            Step::Analysis(_) if weight == Weight::ZERO => found.extend(set_at.take().into_iter().chain([index])),
            Step::Analysis(_) | Step::Pause(_) => {}
        }
    }
    found
}

/// Whether the current step ends without being done.
pub(super) fn is_skipped(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    rollout.steps_done().is_some_and(|current| next_step(agent, rollout, current) != current)
}
