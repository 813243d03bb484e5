//! Decides which share of traffic the routes of an agent give to its candidate, and which pods stay
//! until the proxies follow. Only for routing modes with routes.
//!
//! Proxies need some seconds to follow a change. Until then, they send traffic to all pods that had
//! some before.

use crate::input::context::AgentContext;
use crate::input::serving::Serving;
use crate::rules::pods::room;
use crate::rules::replicas;
use crate::rules::replicas::{DeploymentTarget, DeploymentTargets};
use crate::rules::waiting::Wait;
use crate::rules::{draining, inherited, isolation, rollback, standstill};
use crate::state::active::{ActiveRollout, Phase};
use serin_api::routing::split::{AddedRules, Split};
use serin_api::workload::stable_name;
use serin_base::ids::Weight;
use serin_base::object::Kind;
use serin_manifest::apply::omitted_fields;
use serin_workload::AgentSide;

/// The parents of all fields that routes depend on.
const ROUTING_FIELDS: [&str; 2] = ["spec.rollout.trafficRouting.", "spec.rollout.stickySession."];

/// Whether Serin has to leave the routes unchanged. That is the case if the CRD lacks some routing
/// fields, and the manifest with their values is not available. A rollback does not need them.
pub(crate) fn are_held(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> bool {
    let is_about_routes = |field: &str| ROUTING_FIELDS.iter().any(|parent| field.starts_with(parent));
    omitted_fields(&agent.world.agent).any(is_about_routes)
        && !rollout.is_some_and(|rollout| matches!(rollout.phase, Phase::RollingBack { .. }))
}

/// What the routes have to say. `None`: the agent needs no routes.
pub(crate) fn split(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> Option<Split> {
    let weight = weight(agent, rollout)?;
    if agent.is_split_refused() {
        return Some(Split::default());
    }
    let Some((rollout, spec)) = rollout.zip(agent.rollout_spec()) else {
        return Some(Split { weight, rules: Vec::new() });
    };
    let is_on_trial = matches!(rollout.phase, Phase::Stepping(_) | Phase::AwaitingPromotion { .. });
    let live = agent.routes.map(|routes| routes.added).unwrap_or_default();
    let has_preview = is_on_trial && (live.has_preview || agent.routers_know_pods) && agent.candidate_available() > 0;
    Some(spec.headers.split(&rollout.id, weight, AddedRules { has_preview, ..live }))
}

/// The share that the routes have to give to the candidate.
fn weight(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> Option<Weight> {
    let Some(rollout) = rollout else {
        let has_routes = agent.routing.as_ref().is_ok_and(|mode| mode.has_routes());
        // A new route to the subset of stable would reach no pod without the label.
        let reaches_pods = agent.routes.is_some() || agent.has_labelled_pods(&agent.state);
        return (has_routes && reaches_pods).then_some(Weight::ZERO);
    };
    if !rollout.routing.has_routes() {
        return None;
    }
    let live = agent.routes.and_then(|routes| routes.weight).unwrap_or_default();
    // The context knows of inherited pods only after the hand-over is recorded.
    if agent.state.rollout().is_some_and(|recorded| *recorded != rollout.id) && standstill::is_stuck(agent) {
        return Some(live);
    }
    if let Some(weight) = inherited::weight(agent, rollout) {
        return Some(weight.min(live));
    }
    let is_current = agent.world.deployments_are_current;
    let total = agent.total_replicas();
    let stable_has_pods = agent.stable_deployment.as_ref().is_some_and(|stable| stable.available > 0);
    let desired = match rollout.phase {
        Phase::RollingBack { .. } if rollback::takes_traffic(agent, rollout) => Weight::ZERO,
        // Stable has the new version, so the traffic returns to it.
        Phase::Promoting if is_current && agent.has_all_stable_pods(total) => Weight::ZERO,
        // Stable already has the traffic. It keeps it if one of its pods fails, because the
        // candidate is about to be deleted.
        Phase::Promoting if live == Weight::ZERO && stable_has_pods && !has_old_template(agent) => Weight::ZERO,
        Phase::RollingBack { .. } => live,
        _ if agent.is_barred(rollout) => Weight::ZERO,
        // Stable could not serve the traffic that the candidate loses.
        _ if agent.depends_on_candidate() => agent.granted_weight(rollout).unwrap_or_default().max(live),
        Phase::Stepping(_) | Phase::AwaitingPromotion { .. } | Phase::Promoting => {
            agent.granted_weight(rollout).unwrap_or_default()
        }
    };
    let is_unknown_to_proxies = live == Weight::ZERO && isolation::may_have_ended(agent);
    let available = if is_unknown_to_proxies { 0 } else { agent.candidate_available() };
    if available >= rollout.routing.replicas(total, Some(desired)).candidate && is_current {
        return Some(if agent.routers_know_pods { desired } else { desired.min(live) });
    }
    // Some pods are missing. The available pods keep as much traffic as they can serve.
    let served = Weight::from_pods(available, total.saturating_sub(available));
    Some(desired.min(live).min(served))
}

/// Whether the candidate keeps more than this `weight`, because stable has no pod to take the rest.
pub(crate) fn exceed_for_stable(agent: &AgentContext<'_>, weight: Weight) -> bool {
    let routed = agent.routes.and_then(|routes| routes.weight);
    agent.depends_on_candidate() && routed > Some(weight)
}

/// The pods before the promotion. Stable keeps all of its own.
pub(crate) fn stepping(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> DeploymentTargets {
    // Without routes, the Service would send traffic to the first pod. In an outage, that is right.
    let may_start = agent.candidate_deployment.is_some()
        || agent.effective_weight().is_some()
        || matches!(agent.serving(Some(rollout)), Serving::StableCutOff { .. });
    let replicas = replicas::needed(agent, rollout);
    DeploymentTargets {
        stable: DeploymentTarget::Update { replicas: replicas.stable },
        candidate: if may_start {
            DeploymentTarget::Update { replicas: replicas.candidate }
        } else {
            DeploymentTarget::Delete
        },
        scale_down_can_wait: false,
    }
}

/// The pods of a promotion. Stable gets the new template when the candidate serves all traffic.
pub(crate) fn promoting(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> DeploymentTargets {
    let replicas = replicas::needed(agent, rollout);
    let is_complete = agent.world.deployments_are_current && agent.has_all_stable_pods(replicas.stable);
    // Without a split, nothing can move the traffic, so the promotion goes on.
    let is_serving = agent.routes.is_some_and(|routes| routes.weight.is_some())
        && !agent.is_split_refused()
        && (agent.effective_weight() != Some(Weight::FULL) || wait_for_connections(agent, rollout).is_some());
    DeploymentTargets {
        stable: if has_old_template(agent) && is_serving {
            DeploymentTarget::Scale { replicas: replicas.stable }
        } else {
            DeploymentTarget::Update { replicas: replicas.stable }
        },
        candidate: if is_complete {
            DeploymentTarget::Delete
        } else {
            DeploymentTarget::Update { replicas: replicas.candidate }
        },
        scale_down_can_wait: false,
    }
}

/// Whether stable removes an old pod before it adds a new one. Its pods have no traffic in a
/// promotion, so it does that if the cluster has no room for an extra pod.
pub(crate) fn replaces_in_place(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    let Some(stable) = agent.stable_deployment.as_ref().filter(|_| rollout.phase == Phase::Promoting) else {
        return false;
    };
    let live = agent.world.live(&Kind::DEPLOYMENT, &stable_name(&agent.world.agent));
    let has_begun = live.and_then(|live| live.integer("/spec/strategy/rollingUpdate/maxSurge")) == Some(0);
    let has_no_room = stable.refusal.is_some() || room::is_lacking(agent, &agent.state.pods, AgentSide::Stable);
    let is_last_old_pod = agent.has_gate() && agent.candidate_available() > 0 && agent.has_old_stable_pods();
    has_begun || has_no_room && (agent.effective_weight() == Some(Weight::FULL) || is_last_old_pod)
}

/// The open connections that a promotion waits for before it replaces or deletes pods.
pub(crate) fn wait_for_connections(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<Wait> {
    if !rollout.routing.has_routes() {
        return None;
    }
    match agent.effective_weight()? {
        Weight::FULL if has_old_template(agent) && agent.serving(Some(rollout)) == Serving::AsPlanned => {
            draining::wait(agent, rollout, AgentSide::Stable)
        }
        Weight::ZERO if agent.candidate_deployment.is_some() => draining::wait(agent, rollout, AgentSide::Candidate),
        _ => None,
    }
}

/// Whether stable still has the version from before the promotion.
fn has_old_template(agent: &AgentContext<'_>) -> bool {
    agent.stable_deployment.as_ref().is_some_and(|stable| stable.digest.as_ref() != Some(&agent.stable.digest))
}

/// Keeps the candidate's pods that proxies may still send traffic to.
pub(crate) fn keep_routed_pods(
    agent: &AgentContext<'_>,
    rollout: Option<&ActiveRollout>,
    targets: DeploymentTargets,
) -> DeploymentTargets {
    let (Some(routes), Some(candidate)) = (agent.routes, &agent.candidate_deployment) else { return targets };
    let kept = match (agent.routes_effective_at(), routes.weight) {
        (Some(_), _) => candidate.desired,
        (None, Some(_)) if rollout.is_some_and(|rollout| wait_for_connections(agent, rollout).is_some()) => {
            candidate.desired
        }
        (None, Some(weight)) => {
            weight.pods_at_least(agent.total_replicas()).max(routes.added.has_preview.into()).min(candidate.desired)
        }
        (None, None) => 0,
    };
    DeploymentTargets { candidate: targets.candidate.at_least(kept), ..targets }
}
