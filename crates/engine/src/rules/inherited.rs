//! The pods that a rollout inherits from a stuck one, because stable cannot replace them.
//!
//! They stay in the canary Deployment, whose rolling update adds the pod of the new candidate.
//!
//! | The new candidate | The inherited pods |
//! |---|---|
//! | is behind its readiness gate, or is rolled back | serve, as many as stable lacks |
//! | finds no room in a quota | give up one pod, but not the last, if the candidate is no larger |
//! | has traffic | are replaced by the rolling update |
//!
//! A Service selector cannot hide a part of a Deployment. Without a gate, the new candidate
//! therefore replaces them before its tests, as in a plain Deployment.

use jiff::{SignedDuration, Timestamp};

use crate::input::context::AgentContext;
use crate::input::pod::PodState;
use crate::rules::pods::room;
use crate::rules::replicas::DeploymentTargets;
use crate::rules::{isolation, rollback};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::pods::{InheritedPods, PodRecord};
use crate::state::recorded::RolloutState;
use serin_api::duration::after;
use serin_api::workload::UpdateLimits;
use serin_base::ids::Weight;
use serin_base::object::ObjectKey;
use serin_base::object::quantity::fits_in_place_of;
use serin_workload::AgentSide;

/// How long a Deployment may still report the refusal of the pods of its previous template.
const OUTDATED_REFUSAL: SignedDuration = SignedDuration::from_secs(15);

/// What the next rollout inherits from this one. `None`: its pods can go first.
pub(super) fn from(agent: &AgentContext<'_>, rollout: &ActiveRollout, state: &RolloutState) -> Option<InheritedPods> {
    if agent.serving_inherited_pods() > 0 {
        return state.pods.inherited;
    }
    let available = agent.stable_deployment.as_ref().map_or(0, |stable| stable.available);
    let can_isolate = isolation::rules(agent).hides_single_pods();
    let is_needed = agent.candidate_available() > 0 && (can_isolate || available < rollback::half(agent));
    let is_rejected = state.rejection(&rollout.candidate.digest).is_some();
    is_needed.then_some(InheritedPods { is_rejected, at_most: None })
}

/// The next value of `PodRecord::inherited`.
pub(super) fn next(agent: &AgentContext<'_>, state: &RolloutState) -> Option<InheritedPods> {
    let inherited = state.pods.inherited?;
    let rollout = state.active.as_ref()?;
    let canary = agent.candidate_deployment.as_ref()?;
    let is_replaced = canary.digest.as_ref() == Some(&rollout.candidate.digest)
        && canary.is_observed
        && canary.pods <= canary.updated
        && (canary.updated > 0 || !rollout.is_on_trial())
        && agent.inherited_pods.is_empty();
    if is_replaced && agent.world.deployments_are_current {
        return None;
    }
    if room_check_at(agent, state).is_some_and(|at| agent.now >= at) {
        return Some(InheritedPods { at_most: Some(agent.ready_inherited_pods() - 1), ..inherited });
    }
    Some(inherited)
}

/// When a pod makes room for the candidate. That happens once, because one pod is enough unless
/// something else is wrong.
pub(super) fn room_check_at(agent: &AgentContext<'_>, state: &RolloutState) -> Option<Timestamp> {
    let rollout = state.active.as_ref().filter(|rollout| rollout.is_on_trial())?;
    let canary = agent.candidate_deployment.as_ref()?;
    let has_no_room = canary.digest.as_ref() == Some(&rollout.candidate.digest)
        && canary.is_observed
        && canary.updated == 0
        && canary.is_over_quota();
    let spec = &agent.live_template(AgentSide::Candidate)["spec"];
    let would_fit = agent.inherited_pods.iter().all(|pod| fits_in_place_of(spec, pod.object.spec()));
    // Without a record of it, each evaluation would give up another pod.
    let can_record = !agent.world.server.refused_applies.contains_key(&ObjectKey::agent_rollout(&agent.key));
    let of_stable = agent.stable_deployment.as_ref().map_or(0, |stable| stable.available);
    let has_spare_pod = agent.ready_inherited_pods() > 0 && agent.ready_inherited_pods() + of_stable > 1;
    let can_make_room = can_record && state.pods.inherited?.at_most.is_none() && has_spare_pod;
    (has_no_room && would_fit && can_make_room).then(|| after(rollout.started_at, OUTDATED_REFUSAL))
}

/// How many inherited pods stay.
fn kept(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> u32 {
    limit_to_need(agent.serving_inherited_pods(), agent, rollout, record)
}

/// The fewest replicas of the canary Deployment. They must not fall while its rolling update
/// replaces inherited pods, because `maxUnavailable` would then allow the loss of one more.
fn least_replicas(agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> u32 {
    let is_replacing =
        !agent.keeps_inherited_pods && agent.ready_inherited_pods() > 0 && !rollback::takes_traffic(agent, rollout);
    match agent.candidate_deployment.as_ref().filter(|_| is_replacing) {
        Some(canary) => limit_to_need(canary.desired, agent, rollout, record),
        None => kept(agent, rollout, record),
    }
}

/// Limits `pods` to the number that the agent needs in place of missing stable pods.
fn limit_to_need(pods: u32, agent: &AgentContext<'_>, rollout: &ActiveRollout, record: &PodRecord) -> u32 {
    let Some(inherited) = record.inherited else { return 0 };
    let available = agent.stable_deployment.as_ref().map_or(0, |stable| stable.available.min(stable.desired));
    if inherited.is_rejected && available > 0 {
        return 0;
    }
    let mut kept = pods.min(agent.total_replicas().saturating_sub(available));
    // Without a newer release, only stable can end this, so it needs room.
    if matches!(rollout.phase, Phase::RollingBack { reason } if !reason.is_replacement()) {
        if inherited.is_rejected {
            kept = kept.min(rollback::room_for_candidate(agent, record));
        } else if let Some(room) = record.room {
            // The failed candidate's pod stays as long as its Deployment does.
            // Stable needs one more.
            let serving = room.saturating_sub(2).max(rollback::half(agent));
            kept = kept.min(serving.saturating_sub(available));
        }
    }
    inherited.at_most.map_or(kept, |at_most| kept.min(at_most))
}

/// The rolling update of the canary Deployment. `None`: the team's strategy applies.
pub(crate) fn update_limits(agent: &AgentContext<'_>, state: &RolloutState) -> Option<UpdateLimits> {
    let rollout = state.active.as_ref().filter(|_| !agent.inherited_pods.is_empty())?;
    if agent.keeps_inherited_pods {
        let is_routed = agent.routes.is_some() && agent.effective_weight() != Some(Weight::ZERO);
        let must_stay = kept(agent, rollout, &state.pods) > 0 || is_routed && agent.serving_inherited_pods() > 0;
        return must_stay.then_some(UpdateLimits { max_surge: 1, max_unavailable: 0 });
    }
    // In a full quota, a ready pod of the candidate lets the next inherited one go first.
    let serves = agent.pods_of(AgentSide::Candidate).any(|pod| pod.state == PodState::Ready && !pod.is_gated());
    (serves && room::is_full(agent)).then_some(UpdateLimits { max_surge: 0, max_unavailable: 1 })
}

/// The most traffic that the routes give to the inherited pods. `None`: none of them stays.
pub(super) fn weight(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<Weight> {
    let kept = kept(agent, rollout, &agent.state.pods);
    let available = agent.stable_deployment.as_ref().map_or(0, |stable| stable.available);
    (kept > 0).then(|| Weight::from_pods(kept, available))
}

/// Keeps the inherited pods, and leaves the free room to the candidate until it has its pods.
pub(super) fn keep(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    record: &PodRecord,
    mut targets: DeploymentTargets,
) -> DeploymentTargets {
    let Some(inherited) = record.inherited else { return targets };
    // The pod that was given up has not helped, and nothing serves.
    if agent.inherited_pods.is_empty() && room::is_full(agent) {
        return targets;
    }
    targets.candidate = targets.candidate.at_least(least_replicas(agent, rollout, record));
    if let Some(at_most) = inherited.at_most {
        // The rolling update needs the free room for each of its pods.
        targets.candidate = targets.candidate.at_most(at_most.max(1));
    }
    let needs_room = !agent.keeps_inherited_pods || agent.pods_of(AgentSide::Candidate).next().is_none();
    if needs_room && rollout.is_on_trial() && room::is_lacking(agent, record, AgentSide::Candidate) {
        targets.stable = targets.stable.at_most(agent.stable_deployment.as_ref().map_or(0, |stable| stable.available));
    }
    targets
}
