//! When stable takes the traffic in a rollback, and which pods the candidate keeps until then.
//!
//! With routes, stable has kept its pods, so one that is ready is enough. Where both versions share
//! the pods of the agent, fewer than half of them could be overloaded:
//!
//! | Stable has | The candidate |
//! |---|---|
//! | half of the pods ready | loses its traffic and all its pods |
//! | fewer | loses one pod for each that stable gets, and all after a minute, or at once in an emergency abort |
//! | no room for half of the pods | gives up that room; and all its pods if stable has none after the progress deadline |
//! | no ready pod | goes on serving, because nothing else can |
//! | no pod that its Service reaches | goes on serving until the next version, unless a person has aborted it |

use jiff::{SignedDuration, Timestamp};

use crate::input::context::AgentContext;
use crate::input::pod::PodState;
use crate::input::serving::Substitute;
use crate::rules::pods::{missing, room};
use crate::rules::standstill;
use crate::rules::veto::is_emergency;
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::pods::PodRecord;
use crate::state::recorded::RolloutState;
use serin_api::duration::after;
use serin_manifest::decision::RollbackReason;
use serin_workload::AgentSide;

/// How long stable gets for half of the pods.
const GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(1);

/// What a rollback waits for before stable takes all traffic. `None`: nothing.
pub(crate) fn wait(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> Option<Wait> {
    let (ready, since) = (ready_pods(agent, rollout), record.rollback_waits_since.unwrap_or(agent.now));
    let waiting = |needed, until| Some(Wait { until, ..WaitReason::StablePods { needed }.into() });
    if agent.total_replicas() == 0 || agent.candidate_available() == 0 {
        return None;
    }
    if rollout.routing.has_routes() {
        return waiting(1, None).filter(|_| ready == 0 && !has_no_room_for(1, agent, record));
    }
    let (grace_ends, deadline) = (after(since, GRACE_PERIOD), after(since, agent.progress_deadline()));
    if ready >= half(agent) {
        None
    } else if agent.now < grace_ends && !is_emergency(agent, rollout) {
        waiting(half(agent), Some(grace_ends))
    } else if ready > 0 || agent.now >= deadline && has_no_room_for(1, agent, record) {
        None
    } else {
        waiting(1, Some(deadline).filter(|deadline| agent.now < *deadline))
    }
}

/// Since when the rollback in the next state waits. Only a rollback without routes needs that time.
pub(crate) fn waits_since(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> Option<Timestamp> {
    let has_begun = || !rollout.routing.has_routes() && wait(agent, rollout, record).is_some();
    // If the clock was set back, the wait starts now.
    record.rollback_waits_since.map(|since| since.min(agent.now)).or_else(|| has_begun().then_some(agent.now))
}

/// Whether this is a rollback in which stable takes all traffic now.
pub(crate) fn takes_traffic(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    matches!(rollout.phase, Phase::RollingBack { .. }) && wait(agent, rollout, &agent.state.pods).is_none()
}

/// Whether this is a rollback that waits for stable pods that are failing.
pub(crate) fn is_blocked(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let Some(rollout) = &state.active else { return false };
    let needs_stable_pods = wait(agent, rollout, &state.pods).is_some() || agent.serving_inherited_pods() > 0;
    matches!(rollout.phase, Phase::RollingBack { .. })
        && needs_stable_pods
        && missing::of_version(agent, AgentSide::Stable).is_some()
}

/// How many pods a candidate on its way out may keep, so that stable has room.
pub(crate) fn room_for_candidate(agent: &AgentContext<'_>, record: &PodRecord) -> u32 {
    let (total, available) = (agent.total_replicas(), agent.stable_deployment.as_ref().map_or(0, |it| it.available));
    if has_no_room_for(half(agent), agent, record) {
        total - half(agent)
    } else if available >= half(agent) && room::is_lacking(agent, record, AgentSide::Stable) {
        0
    } else {
        total
    }
}

/// Whether stable has no room for this number of pods.
fn has_no_room_for(pods: u32, agent: &AgentContext<'_>, record: &PodRecord) -> bool {
    let unschedulable = agent.pods_of(AgentSide::Stable).filter(|pod| pod.state == PodState::Unschedulable).count();
    let placed =
        agent.stable_deployment.as_ref().map_or(0, |stable| stable.pods as usize).saturating_sub(unschedulable);
    placed < pods as usize && room::is_lacking(agent, record, AgentSide::Stable)
}

/// The ready pods of stable that may take the traffic.
fn ready_pods(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> u32 {
    let Some(stable) = &agent.stable_deployment else { return 0 };
    let is_shared = !rollout.routing.has_routes();
    let has_newer_release = agent.candidate.as_ref().is_some_and(|newer| newer.digest != agent.stable.digest);
    match rollout.phase {
        _ if agent.serving(Some(rollout)).substitute() == Some(Substitute::RolledBackCandidate) => 0,
        // Stable returns to the candidate's version, so its old pods are no replacement. A newer
        // release cannot wait for that, because stable may never get a pod of this version.
        _ if rollout.candidate.digest == agent.stable.digest && !has_newer_release => {
            stable.available_of(&agent.stable.digest)
        }
        // Some pods of stable may run the version that is rolled back. They count only if stable
        // is stuck with them, and a newer release waits.
        Phase::RollingBack { reason: RollbackReason::PromotionReverted }
            if is_shared && !standstill::gives_way(agent, &agent.state) =>
        {
            stable.available_of(&agent.stable.digest)
        }
        // The status may still count pods that terminate.
        _ => stable.available.min(stable.desired),
    }
}

pub(super) fn half(agent: &AgentContext<'_>) -> u32 {
    agent.total_replicas().div_ceil(2)
}
