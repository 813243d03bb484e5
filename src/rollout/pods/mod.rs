//! What the pods of an agent show that their Deployments do not.
//!
//! | File | Contents |
//! |---|---|
//! | `pod` | the state of one pod, and how its containers have ended |
//! | `record` | what Serin remembers about the pods |
//! | `stability` | pods that fail after they were ready |
//! | `missing` | why a version does not get its pods |
//! | `room` | how many pods fit into a quota |

pub(crate) mod missing;
mod pod;
mod record;
pub(super) mod room;
pub(super) mod stability;
#[cfg(test)]
mod tests;

pub(crate) use pod::{Pod, PodState, is_unready, time, why_failing, with_restarts};
pub(crate) use record::PodRecord;

use jiff::Timestamp;

use crate::api::duration::after;
use crate::rollout::context::{AgentContext, Deployment, own_deployments};
use crate::rollout::input::World;

/// When the passing of time changes what the pods mean.
pub(super) fn next_change(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let deadline = agent.progress_deadline();
    let unstable = record.candidate.instability.iter().chain(&record.stable.instability);
    let times = unstable.flat_map(|it| [it.end(deadline), Some(after(it.since, deadline))]);
    times
        .chain([missing::next_change(agent), room::next_change(agent, record)])
        .flatten()
        .filter(|at| *at > agent.now)
        .min()
}

/// Whether the engine needs [`World::pods`]. It does not for an agent at rest with all its pods.
pub(crate) fn are_needed(world: &World) -> bool {
    let [stable, candidate] = own_deployments(&world.agent, &world.live);
    let recorded = world.agent_rollout();
    candidate.is_some()
        || stable.as_ref().is_some_and(Deployment::lacks_pods)
        || recorded.is_some_and(|it| it.at("/status/active").or(it.at("/status/pods")).is_some())
}
