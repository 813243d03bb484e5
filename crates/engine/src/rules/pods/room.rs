//! Asks only for as many pods as fit into a quota.
//!
//! A quota counts a pod until it has terminated. A ReplicaSet whose pods are refused retries after
//! a delay that grows to 1000 seconds, and does not notice when room becomes free. So after a
//! refusal, a version grows only as fast as pods of the agent leave.

use jiff::Timestamp;

use crate::input::context::AgentContext;
use crate::input::deployment::Deployment;
use crate::input::pod::{Pod, PodState};
use crate::rules::pods::missing::PATIENCE;
use crate::rules::replicas::{DeploymentTarget, DeploymentTargets};
use crate::rules::routes;
use crate::state::active::ActiveRollout;
use crate::state::pods::PodRecord;
use serin_api::duration::after;
use serin_base::ids::Weight;
use serin_workload::AgentSide;

/// How many pods of the agent fit. `None`: no limit is known, or no pod of the agent will leave.
pub(crate) fn measure(agent: &AgentContext<'_>) -> Option<u32> {
    let recorded = agent.state.pods.room;
    if agent.pods.is_none() {
        return recorded.filter(|_| !agent.world.deployments_are_current);
    }
    let pods = taking_room(agent);
    if agent.candidate_deployment.is_none() && !is_any_terminating(agent) {
        None
    } else if deployments(agent).any(Deployment::is_over_quota) {
        Some(pods)
    } else {
        recorded.filter(|room| pods <= *room)
    }
}

/// When a terminating or a starting pod stops counting, even if it stays.
pub(crate) fn next_change(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let starts = agent.all_pods().filter_map(end_of_start).filter(|end| *end > agent.now);
    record.room.and_then(|_| agent.all_pods().filter_map(|pod| pod.end_of_termination()).chain(starts).min())
}

/// Whether a pod may never become ready, so that nothing should wait for it.
pub(crate) fn is_stuck(agent: &AgentContext<'_>, pod: &Pod<'_>) -> bool {
    end_of_start(pod).is_some_and(|end| end <= agent.now)
}

fn end_of_start(pod: &Pod<'_>) -> Option<Timestamp> {
    let is_unready = !matches!(pod.state, PodState::Ready | PodState::Terminating | PodState::OverLimit);
    is_unready.then(|| after(pod.since, PATIENCE))
}

/// Whether a version lacks pods because no node or no quota has room for them.
pub(crate) fn is_lacking(agent: &AgentContext<'_>, record: &PodRecord, side: AgentSide) -> bool {
    record.room.is_some()
        || agent.deployment(side).is_some_and(Deployment::is_over_quota)
        || agent.pods_of(side).any(|pod| pod.state == PodState::Unschedulable)
}

/// Whether a quota refuses the candidate's next pod, and no pod is about to free room.
pub(crate) fn is_full(agent: &AgentContext<'_>) -> bool {
    let is_refused = agent.candidate_deployment.as_ref().is_some_and(Deployment::is_over_quota);
    is_refused && agent.state.pods.room.is_some() && !is_being_freed(agent)
}

/// Whether a pod is leaving, or has left room that no other pod has taken yet.
pub(crate) fn is_being_freed(agent: &AgentContext<'_>) -> bool {
    is_any_terminating(agent) || agent.state.pods.room.is_some_and(|room| taking_room(agent) < room)
}

/// Whether stable may have asked for fewer pods than the agent needs.
pub(crate) fn limits_stable(agent: &AgentContext<'_>, record: &PodRecord) -> bool {
    record.room.is_some() && !agent.has_all_stable_pods(agent.total_replicas())
}

/// Gives the quota of stable pods that do not work to a candidate that lacks pods. A plain
/// Deployment removes such pods first, too. `needed` is the candidate's target without any limit.
pub(crate) fn make_way(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    needed: u32,
    targets: DeploymentTargets,
) -> DeploymentTargets {
    let Some((stable, canary)) = agent.stable_deployment.as_ref().zip(agent.candidate_deployment.as_ref()) else {
        return targets;
    };
    if !rollout.is_on_trial() || agent.state.pods.room.is_none() || canary.updated >= needed {
        return targets;
    }
    let stuck = count(agent.pods_of(AgentSide::Stable).filter(|pod| is_stuck(agent, pod)));
    let is_updating = stable.updated < stable.pods;
    let takes_over = agent.granted_weight(rollout) == Some(Weight::FULL) && canary.available > stable.available;
    let limit = if agent.depends_on_candidate() && stuck >= stable.pods || is_updating && stuck > 0 && takes_over {
        0
    } else if is_updating {
        // Kubernetes could choose the ready pods of the old template.
        return targets;
    } else if stuck > 0 {
        stable.pods.saturating_sub(stuck)
    } else if canary.available >= canary.pods.max(1) && !canary.is_over_quota() {
        // The candidate's pods work, so it gets free room first.
        stable.desired
    } else {
        return targets;
    };
    DeploymentTargets { stable: targets.stable.at_most(limit), ..targets }
}

/// Lowers the targets to the pods that fit.
pub(crate) fn limit(
    agent: &AgentContext<'_>,
    rollout: Option<&ActiveRollout>,
    record: &PodRecord,
    targets: DeploymentTargets,
) -> DeploymentTargets {
    let Some(room) = record.room.filter(|_| agent.pods.is_some()) else { return targets };
    let free = room.saturating_sub(taking_room(agent));
    let stuck = |side| count(agent.pods_of(side).filter(|pod| is_stuck(agent, pod)));
    let shrinks = |side, target: DeploymentTarget| present(agent, side) > target.replicas() + stuck(side);
    let is_starting =
        |side| agent.deployment(side).is_some_and(|it| !it.is_observed || it.available + stuck(side) < it.pods);
    let is_changing = is_any_terminating(agent)
        || is_starting(AgentSide::Stable)
        || is_starting(AgentSide::Candidate)
        // The pod that was asked for last may exist before its Deployment counts it.
        || deployments(agent).any(|it| it.pods < it.desired && it.refusal.is_none())
        || shrinks(AgentSide::Stable, targets.stable)
        || shrinks(AgentSide::Candidate, targets.candidate);
    // If no pod is leaving, ask for one more. It either finds room or makes the quota's refusal
    // visible.
    let more = if is_changing { free } else { free.max(1) };
    let is_idle = rollout.is_some_and(|rollout| routes::replaces_in_place(agent, rollout));
    let limit = |side, target: DeploymentTarget| match agent.deployment(side) {
        // In a rolling update, fewer replicas would remove old pods that still serve.
        Some(live) if live.updated < live.pods && !(is_idle && side == AgentSide::Stable) => target,
        live => {
            let accepted = live.filter(|live| !live.is_over_quota()).map_or(0, |live| live.desired);
            // `more` follows from the listed pods. The Deployment may count a new pod before them.
            target.at_most(accepted.max(present(agent, side)).max(listed(agent, side) + more))
        }
    };
    DeploymentTargets {
        stable: limit(AgentSide::Stable, targets.stable),
        candidate: limit(AgentSide::Candidate, targets.candidate),
        // Each pod that leaves is room for the next one.
        scale_down_can_wait: false,
    }
}

/// The pods of a version that are not terminating. One of the two watches may be behind.
fn present(agent: &AgentContext<'_>, side: AgentSide) -> u32 {
    listed(agent, side).max(agent.deployment(side).map_or(0, |deployment| deployment.pods))
}

/// The pods of a version that are not terminating, according to the pod watch alone.
fn listed(agent: &AgentContext<'_>, side: AgentSide) -> u32 {
    count(agent.pods_of(side).filter(|pod| !matches!(pod.state, PodState::Terminating | PodState::OverLimit)))
}

/// The pods that count for a quota.
fn taking_room(agent: &AgentContext<'_>) -> u32 {
    count(agent.all_pods().chain(&agent.inherited_pods).filter(|pod| pod.state != PodState::OverLimit))
}

pub(crate) fn is_any_terminating(agent: &AgentContext<'_>) -> bool {
    agent.all_pods().any(|pod| pod.state == PodState::Terminating)
}

fn deployments<'a>(agent: &'a AgentContext<'_>) -> impl Iterator<Item = &'a Deployment> {
    agent.stable_deployment.iter().chain(&agent.candidate_deployment)
}

fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    items.fold(0, |count, _| count + 1)
}
