//! Restarts the candidate's pods, as `kubectl rollout restart` does.

use crate::input::context::AgentContext;
use serin_api::names::{RESTARTED_AT_ANNOTATION, candidate_deployment};
use serin_api::pods::{created, time};
use serin_api::workload::stable_name;
use serin_base::object::{Kind, Object};

/// The candidate restarts with stable, for example after a rotated key, and for readiness gates.
pub(super) fn annotate_restart(agent: &AgentContext<'_>, candidate: &mut Object) {
    let Some(live) = agent.world.live(&Kind::DEPLOYMENT, &candidate_deployment(&agent.key.name)) else { return };
    let restarted_at = |it: &Object| {
        time(&it.spec()["template"]["metadata"]["annotations"][RESTARTED_AT_ANNOTATION])
            .filter(|at| *at > created(live))
    };
    let of_stable =
        agent.world.live(&Kind::DEPLOYMENT, &stable_name(&agent.world.agent)).and_then(|stable| restarted_at(stable));
    let for_load_balancer = agent.state.pods.placement.exposure.and_then(|exposure| exposure.restarted_at);
    if let Some(at) = of_stable.max(for_load_balancer).filter(|at| Some(*at) >= restarted_at(live)) {
        candidate.set(&["spec", "template", "metadata", "annotations", RESTARTED_AT_ANNOTATION], at.to_string());
    }
}
