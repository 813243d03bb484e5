//! What the pods of an agent show that their Deployments do not.
//!
//! | File | Contents |
//! |---|---|
//! | `stability` | pods that fail after they were ready |
//! | `missing` | why a version does not get its pods |
//! | `broken` | what the pods of a candidate prove |
//! | `room` | how many pods fit into a quota |
//! | `surge` | a rollout without extra pods |
//! | `registration` | pods that a load balancer may not know yet |

pub(crate) mod broken;
pub(crate) mod missing;
pub(crate) mod registration;
pub(crate) mod room;
mod stability;
pub(crate) mod surge;

use jiff::Timestamp;

use crate::input::context::AgentContext;
use crate::input::deployment::{Deployment, own_canary, own_deployments};
use crate::input::pod::Pod;
use crate::input::world::World;
use crate::state::pods::PodRecord;
use serin_api::duration::after;
use serin_api::workload::floating_tags;
use serin_workload::AgentSide;

/// When the pods have to be evaluated again, even if none of them changes.
pub(crate) fn next_change(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let deadline = agent.progress_deadline();
    let versions = [(AgentSide::Candidate, &record.failures.candidate), (AgentSide::Stable, &record.failures.stable)];
    let unstable = versions.into_iter().filter_map(|(side, pods)| Some((side, pods.instability.as_ref()?)));
    let times = unstable.flat_map(|(side, it)| [it.end(side, deadline), Some(after(it.since, deadline))]);
    times
        .chain(versions.map(|(side, pods)| pods.next_recovery(agent, side)))
        .chain(agent.all_pods().map(Pod::down_at))
        .chain([
            broken::deadline(agent, record),
            missing::next_change(agent),
            room::next_change(agent, record),
            registration::next_change(agent, record),
        ])
        .flatten()
        .filter(|at| *at > agent.now)
        .min()
}

/// Whether the engine needs [`World::pods`]. It does not for an agent at rest with all its pods,
/// unless they have floating tags.
pub fn are_needed(world: &World) -> bool {
    let [stable, _] = own_deployments(&world.agent, &world.live);
    let recorded = world.agent_rollout();
    let deployed = world.other_tool.as_ref().and_then(|objects| objects.deployment.as_ref());
    own_canary(&world.agent, &world.live).is_some()
        || deployed.is_some_and(|deployment| !floating_tags(&deployment.spec()["template"]).is_empty())
        || stable.as_ref().is_some_and(Deployment::lacks_pods)
        || missing::were_failing(&world.agent)
        || recorded.is_some_and(|it| it.at("/status/active").or(it.at("/status/pods")).is_some())
}
