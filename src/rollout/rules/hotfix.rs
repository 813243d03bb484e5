//! Rollouts that run only their tests.
//!
//! After `serin promote --after-tests`, these are the analyses at weight 0. In a takeover, no
//! person has decided. So it also keeps the test conversations at any weight, and whatever needs a
//! person.

use crate::api::names::AFTER_TESTS_ANNOTATION;
use crate::api::{Pause, Step};
use crate::ids::Weight;
use crate::rollout::input::context::AgentContext;
use crate::rollout::rules::isolation::has_conversations;
use crate::rollout::state::active::{ActiveRollout, Phase};

pub(super) fn is_hotfix(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    is_requested(agent, rollout) || agent.takeover.is_some()
}

fn is_requested(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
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
    let tests = test_steps(agent.steps());
    let end = agent.steps().len();
    let is_kept = |step: &usize| {
        tests.contains(step) || !is_requested(agent, rollout) && is_kept_in_takeover(agent, rollout, *step)
    };
    (index..end).find(is_kept).unwrap_or(end)
}

fn is_kept_in_takeover(agent: &AgentContext<'_>, rollout: &ActiveRollout, index: usize) -> bool {
    let step = &agent.steps()[index];
    let needs_person = match &rollout.phase {
        Phase::Stepping(progress) if progress.steps_done == index => {
            progress.is_held() || progress.analysis.as_ref().is_some_and(|analysis| analysis.failed_runs > 0)
        }
        _ => false,
    };
    needs_person || *step == Step::Pause(Pause::Indefinite) || has_conversations(agent, step) != Some(false)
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
