//! Lets a cloud load balancer register a pod before that pod replaces one of the other version.
//!
//! A tested candidate is ready long before the Service selects it, so neither `minReadySeconds` nor
//! a readiness gate covers its registration. AWS and GKE gate only a pod that the Service selects
//! at its creation. So if stable pods have gates, the candidate is restarted after its tests.

use jiff::{SignedDuration, Timestamp};

use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::input::serving::Serving;
use crate::rules::isolation;
use crate::rules::replicas::{DeploymentTarget, DeploymentTargets};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::pods::{Exposure, PodRecord};
use serin_api::duration::{after, parse_duration};
use serin_api::names::{REGISTRATION_DELAY_ANNOTATION, RESTARTED_AT_ANNOTATION};
use serin_api::workload::pod_source;
use serin_workload::AgentSide;

fn configured_delay(agent: &AgentContext<'_>) -> Option<SignedDuration> {
    parse_duration(agent.edited_object().annotation(REGISTRATION_DELAY_ANNOTATION)?).ok()
}

pub(crate) fn delay(agent: &AgentContext<'_>) -> SignedDuration {
    let default = pod_source(&agent.world.agent).template().map(|_| agent.safeguards.registration_delay);
    configured_delay(agent).or(default).unwrap_or_default()
}

/// What to record next. `None`: no pod of this rollout waits for a load balancer.
pub(crate) fn exposure(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<Exposure> {
    if delay(agent).is_zero() || rollout.routing.has_routes() || matches!(rollout.phase, Phase::RollingBack { .. }) {
        return None;
    }
    // Keeping a pod that cannot serve helps no load balancer.
    if agent.serving(Some(rollout)) != Serving::AsPlanned {
        return None;
    }
    match agent.state.pods.placement.exposure {
        before if agent.is_candidate_hidden => Some(Exposure { since: None, ..before.unwrap_or_default() }),
        Some(Exposure { since: None, .. }) => {
            let needs_restart = isolation::rules(agent).needs_restart(agent);
            Some(Exposure { since: Some(agent.now), restarted_at: needs_restart.then_some(agent.now) })
        }
        // The clock may have been set back.
        Some(before) => Some(Exposure { since: before.since.min(Some(agent.now)), ..before }),
        None => configured_delay(agent).map(|_| Exposure { since: Some(rollout.started_at), restarted_at: None }),
    }
}

/// How many available pods of a version the load balancer may not know yet.
pub(crate) fn unregistered(agent: &AgentContext<'_>, record: &PodRecord, side: AgentSide) -> u32 {
    let Some(Exposure { since: Some(since), restarted_at }) = record.placement.exposure else { return 0 };
    let is_due = |time| agent.now >= after(time, delay(agent));
    let available = agent.deployment(side).map_or(0, |deployment| deployment.available);
    if side == AgentSide::Candidate && !is_due(since) {
        return available;
    }
    let is_restarted = |pod: &Pod<'_>| {
        side == AgentSide::Stable
            || pod.object.annotation(RESTARTED_AT_ANNOTATION).and_then(|it| it.parse().ok()) >= restarted_at
    };
    let registered =
        agent.pods_of(side).filter(|pod| pod.state == PodState::Ready && is_due(pod.since) && is_restarted(pod));
    if agent.pods.is_some() { registered.fold(available, |left, _| left.saturating_sub(1)) } else { 0 }
}

/// Each version keeps one pod for each unregistered pod of the other.
pub(crate) fn keep_pods(agent: &AgentContext<'_>, record: &PodRecord, targets: DeploymentTargets) -> DeploymentTargets {
    let keep = |target: DeploymentTarget, side, other| {
        let present = agent.deployment(side).map_or(0, |deployment| deployment.desired).min(agent.total_replicas());
        target.at_least(present.min(target.replicas() + unregistered(agent, record, other)))
    };
    DeploymentTargets {
        stable: keep(targets.stable, AgentSide::Stable, AgentSide::Candidate),
        candidate: keep(targets.candidate, AgentSide::Candidate, AgentSide::Stable),
        ..targets
    }
}

/// When the next pod counts as registered.
pub(super) fn next_change(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let ready = agent.all_pods().filter(|pod| pod.state == PodState::Ready).map(|pod| pod.since);
    ready
        .chain([record.placement.exposure?.since?])
        .map(|since| after(since, delay(agent)))
        .filter(|at| *at > agent.now)
        .min()
}
