//! The load balancers of AWS and GKE that target pods. They register a pod that is not ready, and
//! rely on their own health check.

use serde_json::Value;

use super::CheckedApp;
use super::selectors::pod_selector;
use crate::workload::Isolation;
use serin_base::object::{Kind, Object};

/// The warning if `other` connects such a load balancer to gated pods.
pub(super) fn bypass(app: &CheckedApp<'_>, other: &Object) -> Option<String> {
    if app.isolation != Isolation::ReadinessGate || !targets_pods(other) {
        return None;
    }
    let name = match &*other.kind().kind {
        "Service" => other.name(),
        "TargetGroupBinding" => other.text("/spec/serviceRef/name")?,
        _ => return None,
    };
    let service = app.others.iter().find(|object| object.name() == name && object.is_of(&Kind::SERVICE))?;
    if !pod_selector(service)?.selects_pods_of(&app.newest.template) {
        return None;
    }
    Some(format!(
        "the load balancer of {} ignores the readiness gate, so users can reach an untested candidate; \
         let it target nodes or an ingress proxy instead of pods",
        service.key()
    ))
}

/// Whether an `object` lets a load balancer send requests to pod IPs. That of Azure heeds the gate.
pub(super) fn targets_pods(object: &Object) -> bool {
    match &*object.kind().kind {
        "Service" => has_pod_endpoint_group(object),
        "TargetGroupBinding" => object.spec()["targetType"] != "instance",
        "Ingress" => {
            let class = object.text("/spec/ingressClassName").or(object.annotation("kubernetes.io/ingress.class"));
            class.is_some_and(|class| class.starts_with("azure"))
        }
        _ => false,
    }
}

/// GKE lists the network endpoint groups of a Service by port. A group of nodes has the port 0.
fn has_pod_endpoint_group(service: &Object) -> bool {
    let Some(status) = service.annotation("cloud.google.com/neg-status") else { return false };
    let status: Value = serde_json::from_str(status).unwrap_or_default();
    status["network_endpoint_groups"].as_object().is_none_or(|groups| groups.keys().any(|port| port != "0"))
}
