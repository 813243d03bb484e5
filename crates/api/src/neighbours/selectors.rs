//! The objects that select the pods by their labels.

use serde_json::Value;

use super::{CheckedApp, CheckedPods, TestTraffic, items};
use crate::workload::{Isolation, service_name};
use serin_base::object::{Kind, LabelSelector, Object};

/// What a rollout means for `other`. Most selectors need no warning, because both versions have the
/// same labels.
pub(super) fn effect(app: &CheckedApp<'_>, other: &Object) -> Option<String> {
    // The engine looks after the agent's own Service.
    let is_own_service = other.is_of(&Kind::SERVICE) && other.name() == service_name(app.agent);
    let selector = pod_selector(other)?;
    if is_own_service || !selector.selects_pods_of(&app.newest.template) {
        return None;
    }
    if !selector.selects_pods_of(&app.stable.template) {
        return Some("selects the new version, but not the stable pods; use labels that both versions have".to_owned());
    }
    let spec = other.spec();
    let effect = match &*other.kind().kind {
        "Service" => of_service(app, spec),
        "PodDisruptionBudget" => of_budget(app, spec),
        _ => None,
    };
    effect.map(str::to_owned)
}

/// `None`: the object selects no pods.
pub(super) fn pod_selector(object: &Object) -> Option<LabelSelector> {
    let spec = object.spec();
    let is_for_gateway = !spec["targetRef"].is_null() || !spec["targetRefs"].is_null();
    match &*object.kind().kind {
        "Service" => LabelSelector::of_labels(&spec["selector"]),
        "PodDisruptionBudget" | "PodMonitor" => LabelSelector::read(&spec["selector"]),
        "CiliumNetworkPolicy" => LabelSelector::read(&spec["endpointSelector"]),
        "NetworkPolicy" => Some(LabelSelector::read(&spec["podSelector"]).unwrap_or_default()),
        "AuthorizationPolicy" | "PeerAuthentication" if !is_for_gateway => {
            Some(LabelSelector::read(&spec["selector"]).unwrap_or_default())
        }
        _ => None,
    }
}

fn of_service(app: &CheckedApp<'_>, spec: &Value) -> Option<&'static str> {
    let mut targets = items(&spec["ports"]).map(|port| port.get("targetPort").unwrap_or(&port["port"]));
    if targets.any(|target| declares(&app.newest, target) && !declares(&app.stable, target)) {
        return Some("targets a port that only the new version declares, so its requests to stable pods may fail");
    }
    match app.isolation {
        Isolation::Selector => Some("also selects the pods, so its callers reach an untested candidate at weight 0"),
        Isolation::ReadinessGate => None,
    }
}

/// Whether the pods have a port with this name or number.
fn declares(pods: &CheckedPods<'_>, target: &Value) -> bool {
    pods.of_containers("ports").any(|port| port["name"] == *target || port["containerPort"] == *target)
}

fn of_budget(app: &CheckedApp<'_>, spec: &Value) -> Option<&'static str> {
    match app.isolation {
        Isolation::Selector => {
            Some("counts the candidate at weight 0, so a drain can evict one more serving pod than it allows")
        }
        // Only this form does not depend on the number of expected pods.
        Isolation::ReadinessGate if spec["minAvailable"].is_number() => None,
        Isolation::ReadinessGate => Some(
            "counts a candidate at weight 0 as unavailable, which can block a drain; set `minAvailable` to an integer",
        ),
    }
}

/// Whether `policy` may keep test conversations from these pods. Serin does not evaluate its rules.
pub fn may_block_tests(policy: &Object, template: &Value) -> bool {
    let spec = policy.spec();
    let restricts = match &*policy.kind().kind {
        "CiliumNetworkPolicy" => !spec["ingress"].is_null(),
        "PeerAuthentication" => {
            spec["mtls"]["mode"] == "STRICT" || policy.texts("/spec/portLevelMtls/*/mode").any(|mode| mode == "STRICT")
        }
        "AuthorizationPolicy" => spec["action"] != "AUDIT",
        _ => false,
    };
    restricts && pod_selector(policy).is_some_and(|selector| selector.selects_pods_of(template))
}

pub(super) fn why_unreachable(app: &CheckedApp<'_>, policy: &Object) -> Option<String> {
    let TestTraffic::From(_) = app.tests else { return None };
    may_block_tests(policy, &app.newest.template).then(|| {
        "must admit Serin's test conversations, which come without mutual TLS; otherwise set `portForward: true`"
            .to_owned()
    })
}
