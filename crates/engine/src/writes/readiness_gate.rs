//! Opens and closes the readiness gate of candidate pods.
//!
//! A gated pod that replaces another one while Serin is down never becomes ready. Without routes,
//! the Service then sends all requests to stable. Routes would send their share to no pod. So with
//! routes, the gate never opens: pods without a gate replace the tested pod at the first weight.

use serde_json::json;

use super::workloads::{apply, without_surge};
use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::plan::{Plan, Stage};
use crate::rules::{isolation, pins, rollback};
use crate::state::active::ActiveRollout;
use crate::state::recorded::RolloutState;
use serin_api::names::{TRAFFIC_GATE, VERSION_ANNOTATION};
use serin_api::workload::{Isolation, has_traffic_gate};
use serin_base::ids::Digest;
use serin_base::object::{Object, Part};
use serin_workload::AgentSide;

/// Adds the gate to the Deployment of the `candidate`, if it needs one. A lone pod has no
/// rollout, and its gate never opens.
pub(super) fn add(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>, version: &Digest, candidate: &mut Object) {
    if agent.isolation != Isolation::ReadinessGate {
        return;
    }
    let has_routes = rollout.is_some_and(|rollout| rollout.routing.has_routes());
    // This value turns the deadline off. Kubernetes would count a closed gate as no progress.
    candidate.set(&["spec", "progressDeadlineSeconds"], i32::MAX);
    if !has_routes || rollout.is_some_and(|rollout| isolation::is_due(agent, rollout)) {
        let mut gates = candidate.spec()["template"]["spec"]["readinessGates"].as_array().cloned().unwrap_or_default();
        gates.push(json!({"conditionType": TRAFFIC_GATE}));
        candidate.set(&["spec", "template", "spec", "readinessGates"], gates);
        candidate.set(&["spec", "template", "metadata", "annotations", VERSION_ANNOTATION], version.as_str());
    }
    // No gated pod becomes available, so a rolling update must not wait for one.
    if agent.is_candidate_hidden || has_routes && agent.pods_of(AgentSide::Candidate).any(Pod::is_gated) {
        without_surge(candidate);
    }
}

/// Whether the candidate of a rollout is to get traffic through its gate.
fn may_open(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    if rollout.routing.has_routes() || rollback::takes_traffic(agent, rollout) {
        return false;
    }
    !isolation::is_due(agent, rollout) || agent.depends_on_candidate()
}

/// Plans the conditions of the gates. Returns why a write is refused.
pub(super) fn plan(agent: &AgentContext<'_>, state: &RolloutState, plan: &mut Plan) -> Option<String> {
    if agent.isolation != Isolation::ReadinessGate {
        return None;
    }
    let rollout = state.active.as_ref();
    let closes = isolation::must_hide(agent, rollout);
    let serving = rollout.filter(|rollout| !closes && may_open(agent, rollout));
    let mut problem = None;
    for pod in agent.pods_of(AgentSide::Candidate) {
        if pod.state == PodState::Terminating || !has_traffic_gate(pod.object.spec()) {
            continue;
        }
        let version = pod.object.annotation(VERSION_ANNOTATION);
        let opens = serving.is_some_and(|rollout| {
            let tested = &rollout.candidate.digest;
            version == Some(tested.as_str())
                && pins::runs_pinned_images(agent, pod, &state.pods.running.images.pins_of(tested))
        });
        let (stage, status) = match pod.is_gated() {
            true if opens => (Stage::GiveWeight, "True"),
            false if closes => (Stage::TakeWeight, "False"),
            _ => continue,
        };
        let refused = agent.world.server.refused_applies.get(&pod.object.key());
        if refused.is_none_or(|refused| refused.is_due) {
            let mut object = Object::bare(&pod.object.key());
            object.set(&["status", "conditions"], json!([{"type": TRAFFIC_GATE, "status": status}]));
            plan.add(stage, apply(object, Some(pod.object), Part::Status));
        }
        problem = problem.or(refused.map(|it| {
            format!("cannot set the readiness gate, which needs `rbac.follow: true` in Serin's Helm values: {}", it.why)
        }));
    }
    problem
}
