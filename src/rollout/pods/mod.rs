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

use pod::created;

use jiff::Timestamp;

use crate::api::duration::after;
use crate::api::{AgentRuntime, names};
use crate::object::Kind;
use crate::rollout::context::{AgentContext, Deployment, own_deployments};
use crate::rollout::input::World;
use crate::rollout::state::{Phase, PodProgress, RolloutState};
use crate::rollout::steps::initial_pods;
use crate::workload::AgentSide;

/// The pods of a world, with what their own status does not show.
pub(super) fn read<'a>(
    world: &'a World,
    spec: &AgentRuntime,
    state: &RolloutState,
    now: Timestamp,
) -> Option<Vec<Pod<'a>>> {
    // A step that adds no pods has begun with ready ones.
    let all_ready_at = state.active.as_ref().zip(spec.rollout.as_ref()).and_then(|(rollout, spec)| {
        let Phase::Stepping(progress) = &rollout.phase else { return None };
        let has_its_pods = initial_pods(&spec.steps, progress.steps_done) == PodProgress::Available;
        rollout.completed_at.last().copied().filter(|_| has_its_pods)
    });
    let deployment = world.live(&Kind::DEPLOYMENT, &names::candidate_deployment(world.agent.name()));
    let in_context = |pod: Pod<'a>| match pod.side {
        AgentSide::Stable => pod,
        // The garbage collector has not reached this pod of an earlier candidate yet.
        AgentSide::Candidate if deployment.is_none_or(|it| created(pod.object) < created(it)) => {
            Pod { state: PodState::Terminating, ..pod }
        }
        AgentSide::Candidate => pod.knowing(all_ready_at),
    };
    Some(world.pods.as_ref()?.iter().filter_map(|pod| Pod::read(pod, now)).map(in_context).collect())
}

/// When the passing of time changes what the pods mean.
pub(super) fn next_change(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let deadline = agent.progress_deadline();
    let versions = [(AgentSide::Candidate, &record.candidate), (AgentSide::Stable, &record.stable)];
    let unstable = versions.into_iter().filter_map(|(side, pods)| Some((side, pods.instability.as_ref()?)));
    let times = unstable.flat_map(|(side, it)| [it.end(side, deadline), Some(after(it.since, deadline))]);
    times
        .chain(agent.all_pods().map(Pod::down_at))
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
        || missing::were_failing(&world.agent)
        || recorded.is_some_and(|it| it.at("/status/active").or(it.at("/status/pods")).is_some())
}
