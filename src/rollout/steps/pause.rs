//! `pause`: done after its duration, or as soon as a person resumes the rollout.

use crate::api::duration::{after, elapsed};
use crate::api::{Pause, names};
use crate::rollout::context::AgentContext;
use crate::rollout::input::AgentOrigin;
use crate::rollout::state::{ActiveRollout, StepProgress};
use crate::rollout::steps::StepOutcome;
use crate::rollout::waiting::{Wait, WaitReason};

pub(super) fn run(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    progress: &StepProgress,
    pause: Pause,
) -> StepOutcome {
    let value = names::resume_value(&rollout.id, progress.number());
    let (found, is_in_git) = (resumed(agent), agent.is_in_git());
    match pause {
        _ if found == Some(&value) => StepOutcome::Done,
        Pause::For(duration) if elapsed(progress.step_started_at, agent.now) >= duration => StepOutcome::Done,
        Pause::For(duration) => {
            let until = after(progress.step_started_at, duration);
            StepOutcome::Waiting(Wait { until: Some(until), ..Wait::default() })
        }
        Pause::Indefinite => {
            let other = found.map(str::to_owned);
            StepOutcome::Waiting(WaitReason::Resume { value, other, is_in_git }.into())
        }
    }
}

/// The value of the annotation that resumes a step. Only the manifest in git counts, because more
/// people may edit the live object.
pub(super) fn resumed<'a>(agent: &AgentContext<'a>) -> Option<&'a str> {
    let object = match &agent.world.origin {
        AgentOrigin::Git(git) => git.manifest.as_ref().filter(|_| git.synced.is_some())?,
        AgentOrigin::ByHand => &agent.world.agent,
    };
    object.annotation(names::RESUME_ANNOTATION)
}
