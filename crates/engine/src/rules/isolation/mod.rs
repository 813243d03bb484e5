//! Keeps users from a candidate before it gets traffic, and in a rollback without routes.
//!
//! This file has the order of events, which is the same for each [`Isolation`]. Each way implements
//! [`IsolationRules`] in a file of its own.

mod readiness_gate;
pub(crate) mod selector;

use crate::input::canary::CanaryPurpose;
use crate::input::context::AgentContext;
use crate::input::routes::narrowed_service;
use crate::rules::pods::surge;
use crate::rules::replicas::{DeploymentTarget, DeploymentTargets};
use crate::rules::rollback;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::routing::{Replicas, Routing};
use serin_api::workload::Isolation;
use serin_api::{ConversationQuery, Step};
use serin_base::ids::Weight;

/// What differs between the ways to isolate a candidate.
pub(super) trait IsolationRules {
    /// Whether the rollout is at a step at which its candidate is isolated.
    fn is_due(&self, agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool;

    /// Whether the Service selects only stable at any weight.
    fn always_narrows_service(&self, routing: &Routing) -> bool;

    /// Whether it can hide a new pod while other pods of the same Deployment serve.
    fn hides_single_pods(&self) -> bool;

    /// The pods of each version after the isolation, if the agent has `total` pods.
    fn replicas(&self, routing: &Routing, total: u32, weight: Option<Weight>) -> Replicas;

    /// Whether stable has to replace its remaining old pods in a promotion, before it scales up.
    fn delays_scale_up(&self, agent: &AgentContext<'_>) -> bool;

    /// Whether a tested pod has to restart, to get the readiness gate of a cloud load balancer.
    fn needs_restart(&self, agent: &AgentContext<'_>) -> bool;
}

pub(super) fn rules(agent: &AgentContext<'_>) -> &'static dyn IsolationRules {
    match agent.isolation {
        Isolation::Selector => &selector::BySelector,
        Isolation::ReadinessGate => &readiness_gate::ByReadinessGate,
    }
}

/// See [`IsolationRules::is_due`].
pub(crate) fn is_due(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    rules(agent).is_due(agent, rollout)
}

/// Whether the isolation may have ended a moment ago, so that proxies do not know the candidate's
/// pod yet.
pub(crate) fn may_have_ended(agent: &AgentContext<'_>) -> bool {
    agent.routes_effective_at().is_some()
        && agent.steps().iter().any(|step| has_conversations(agent, step) == Some(true))
}

/// `None`: the template cannot be read.
pub(super) fn has_conversations(agent: &AgentContext<'_>, step: &Step) -> Option<bool> {
    let Step::Analysis(analysis) = step else { return Some(false) };
    let template = agent.world.analysis.templates.as_ref()?.get(&analysis.template)?.as_ref().ok()?;
    Some(ConversationQuery::is_in(template))
}

/// Whether the candidate has to be hidden from the callers of the Service now.
pub(crate) fn must_hide(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> bool {
    if is_always_narrowed(agent, rollout) {
        return false;
    }
    // The pod of a control has a gate of its own, where the agent can have one.
    let is_candidate_gone = agent.canary_purpose() != Some(CanaryPurpose::Rollout);
    if agent.isolation == Isolation::Selector && agent.state.control().is_some() && is_candidate_gone {
        return true;
    }
    let is_due = rollout.is_some_and(|rollout| is_due(agent, rollout));
    // Stable is broken, so it may never get the pods that the traffic waits for below.
    if is_due && rollout.and_then(|rollout| agent.pending_failure(rollout)).is_some_and(|failure| failure.is_kept) {
        return true;
    }
    let total = agent.total_replicas();
    if agent.is_candidate_hidden {
        let gets_traffic = |rollout: &ActiveRollout| {
            let weight = agent.serving(Some(rollout)).weight().or(rollout.desired_weight(total));
            !matches!(rollout.phase, Phase::RollingBack { .. }) && weight != Some(Weight::ZERO)
        };
        let may_have_pods = !agent.is_candidate_gone() || !agent.world.deployments_are_current;
        let is_needed = agent.depends_on_candidate() && rollout.is_some_and(|rollout| agent.withholds_traffic(rollout));
        return is_due && !is_needed || may_have_pods && !rollout.is_some_and(gets_traffic);
    }
    if let Some(rollout) = rollout.filter(|rollout| rollback::takes_traffic(agent, rollout)) {
        return !rollout.routing.has_routes() && agent.candidate_available() > 0;
    }
    // After an earlier weight, the traffic returns to stable first.
    let given_up = rollout.map_or(0, |rollout| surge::may_lack(agent, rollout, &agent.state.pods).min(1));
    let has_returned = agent.stable_deployment.as_ref().is_some_and(|stable| stable.available + given_up >= total)
        && (agent.routes.is_none_or(|routes| routes.weight.is_none())
            || agent.effective_weight() == Some(Weight::ZERO));
    is_due && (agent.candidate_deployment.is_none() || has_returned)
}

/// Creates no pod before the Service hides it, and removes a hidden pod before its Deployment.
pub(crate) fn keep_hidden(
    agent: &AgentContext<'_>,
    rollout: Option<&ActiveRollout>,
    targets: DeploymentTargets,
) -> DeploymentTargets {
    let selects_too_much =
        || is_always_narrowed(agent, rollout) && narrowed_service(&agent.world.agent, &agent.world.live).is_none();
    let is_hidden = agent.is_candidate_hidden;
    let must_hide = must_hide(agent, rollout);
    let candidate = match (&agent.candidate_deployment, targets.candidate) {
        (None, _) if !is_hidden && (must_hide || selects_too_much()) => DeploymentTarget::Delete,
        // Scale to zero first. Pods outlive a deleted Deployment, and the Service would select them
        // again.
        (Some(live), DeploymentTarget::Delete)
            if (is_hidden || must_hide) && (live.desired > 0 || live.pods > 0 || !live.is_observed) =>
        {
            DeploymentTarget::Scale { replicas: 0 }
        }
        (_, target) => target,
    };
    DeploymentTargets { candidate, ..targets }
}

fn is_always_narrowed(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> bool {
    rollout.is_some_and(|rollout| rules(agent).always_narrows_service(&rollout.routing))
}
