//! `pause`: done after its duration, or as soon as a person resumes the rollout.
//!
//! Only the time in which the weight is delivered counts. Any other time is added to the start of
//! the step, so that the pause always ends at its start plus its duration.

use crate::input::context::AgentContext;
use crate::rules::outcome::StepOutcome;
use crate::rules::routes;
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::active::{ActiveRollout, StepProgress};
use crate::state::pods::PodRecord;
use serin_api::duration::{after, elapsed};
use serin_api::{Pause, names};
use serin_base::ids::RolloutId;

pub(in crate::rules) fn run(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    progress: &mut StepProgress,
    record: &mut PodRecord,
    pause: Pause,
) -> StepOutcome {
    let value = names::resume_value(&rollout.id, progress.number());
    let (found, is_in_git) = (resumed(agent), agent.is_in_git());
    if pause != Pause::Indefinite && found != Some(&value) && !is_delivered(agent, rollout, record) {
        record.timers.pause_stopped.stop(agent.now);
        return StepOutcome::Waiting(WaitReason::Routes.into());
    }
    if let Some(lost) = record.timers.pause_stopped.resume(agent.now) {
        progress.step_started_at = after(progress.step_started_at, lost).min(agent.now);
    }
    match pause {
        _ if found == Some(&value) => StepOutcome::Done,
        Pause::For(duration) if elapsed(progress.step_started_at, agent.now) >= duration => StepOutcome::Done,
        Pause::For(duration) => {
            let until = after(progress.step_started_at, duration);
            StepOutcome::Waiting(Wait { until: Some(until), ..Wait::default() })
        }
        Pause::Indefinite => {
            let other = found.filter(|found| !is_used(found, &rollout.id, progress.number())).map(str::to_owned);
            StepOutcome::Waiting(WaitReason::Resume { value, other, is_in_git }.into())
        }
    }
}

/// Whether a value is for an earlier step or rollout. It stays in the manifest after its pause.
fn is_used(value: &str, rollout: &RolloutId, step: usize) -> bool {
    let Some((id, Ok(number))) = value.rsplit_once('@').map(|(id, it)| (id, it.parse::<usize>())) else { return false };
    // An id begins with its time.
    id.starts_with(|c: char| c.is_ascii_digit()) && (id, number) < (rollout.as_str(), step)
}

/// Whether the candidate gets its weight, assuming that it has its pods. `false` while these pods
/// fail again and again.
pub(super) fn is_delivered(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> bool {
    let desired = rollout.desired_weight(agent.total_replicas()).unwrap_or_default();
    let is_routed =
        agent.routes.is_some_and(|routes| routes.weight == Some(desired)) || routes::exceed_for_stable(agent, desired);
    record.repeated_failures().is_none() && !record.withholds_traffic() && (is_routed || !rollout.routing.has_routes())
}

/// The value of the annotation that resumes a step.
pub(in crate::rules) fn resumed<'a>(agent: &AgentContext<'a>) -> Option<&'a str> {
    agent.steering(names::RESUME_ANNOTATION)
}
