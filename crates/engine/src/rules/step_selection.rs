//! Which steps of a rollout run.

use crate::input::context::AgentContext;
use crate::input::serving::Serving;
use crate::rules::isolation::has_conversations;
use crate::state::active::{ActiveRollout, Phase};
use serin_api::names::AFTER_TESTS_ANNOTATION;
use serin_api::{Pause, Step};
use serin_base::ids::Weight;

/// Which steps of a rollout run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepSelection {
    All,
    /// Stable has a defect. It still serves, so each analysis runs.
    WithoutPauses,
    /// A person has run `serin promote --after-tests`, so only the analyses at weight 0 run.
    Hotfix,
    /// Stable cannot serve. No person has decided, so the test conversations at any weight run too,
    /// and so does each step that needs a person.
    Takeover,
}

impl StepSelection {
    pub(super) fn of(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Self {
        if agent.steering(AFTER_TESTS_ANNOTATION) == Some(rollout.id.as_str()) {
            return Self::Hotfix;
        }
        match agent.serving(Some(rollout)) {
            Serving::AsPlanned if agent.stable_defect(rollout).is_some() => Self::WithoutPauses,
            Serving::AsPlanned => Self::All,
            Serving::StableSilent { .. } | Serving::StableCutOff { .. } | Serving::StableDown { .. } => Self::Takeover,
        }
    }

    /// Whether the rollout waits neither for stable's answers nor for live metrics.
    pub(super) fn is_urgent(self) -> bool {
        match self {
            Self::All | Self::WithoutPauses => false,
            Self::Hotfix | Self::Takeover => true,
        }
    }

    /// The selection for the rollout that was active before this reconcile.
    pub(super) fn of_recorded(agent: &AgentContext<'_>) -> Self {
        agent.state.active.as_ref().map_or(Self::All, |rollout| Self::of(agent, rollout))
    }
}

/// The index of the first step that is not skipped, from `index` on.
pub(super) fn next_step(agent: &AgentContext<'_>, rollout: &ActiveRollout, index: usize) -> usize {
    let end = agent.steps().len();
    let is_test = |step: usize| test_steps(agent.steps()).contains(&step);
    let next = match StepSelection::of(agent, rollout) {
        StepSelection::All => Some(index),
        StepSelection::WithoutPauses => {
            (index..end).find(|step| !matches!(agent.steps()[*step], Step::Pause(Pause::For(_))))
        }
        StepSelection::Hotfix => (index..end).find(|step| is_test(*step)),
        StepSelection::Takeover => {
            (index..end).find(|step| is_test(*step) || is_kept_in_takeover(agent, rollout, *step))
        }
    };
    next.unwrap_or(end)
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
pub fn test_steps(steps: &[Step]) -> Vec<usize> {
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

/// The indexes of the steps after the current one that the rollout is going to skip.
pub(crate) fn skipped_steps(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Vec<usize> {
    let Some(current) = rollout.steps_done() else { return Vec::new() };
    (current + 1..agent.steps().len()).filter(|step| next_step(agent, rollout, *step) != *step).collect()
}

/// Whether the current step ends without being done.
pub(super) fn is_skipped(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    rollout.steps_done().is_some_and(|current| next_step(agent, rollout, current) != current)
}
