//! Turns on port forwarding if a policy would block the generated tests. Pure.

use std::sync::Arc;

use super::values::{SerinValues, VALUES_FILE};
use serin_api::neighbours::may_block_tests;
use serin_api::routing::istio_hosts::ROOT_NAMESPACES;
use serin_base::object::{Kind, Object};
use serin_base::text::some_of;

/// The labels that add a namespace or a pod to the mesh, each with the value that opts out.
const MESH_LABELS: [(&str, &str); 4] = [
    ("istio-injection", "disabled"),
    ("istio.io/rev", ""),
    ("istio.io/dataplane-mode", "none"),
    ("sidecar.istio.io/inject", "false"),
];

/// Returns the note for the user. `isolation` is the warning about NetworkPolicies.
pub(crate) fn bypass_policies(
    deployment: &Object,
    objects: &[Arc<Object>],
    isolation: Option<String>,
    values: &mut SerinValues,
) -> Option<String> {
    let applies = |policy: &Object| {
        policy.namespace() == deployment.namespace()
            || ROOT_NAMESPACES.contains(&policy.namespace()) && may_be_in_mesh(deployment, objects)
    };
    let policies =
        objects.iter().filter(|policy| may_block_tests(policy, &deployment.spec()["template"]) && applies(policy));
    let names = some_of(policies.map(|policy| policy.key()));
    let why = if names.is_empty() { isolation? } else { format!("{names} may block the test conversations") };
    values.request_port_forwarding().then(|| {
        format!(
            "{VALUES_FILE} turns on `portForward`, so the tests of all agents go through the API server, \
             and bypass network and mesh policies (see SECURITY.md). Without it, {why}"
        )
    })
}

fn may_be_in_mesh(deployment: &Object, objects: &[Arc<Object>]) -> bool {
    let is_own = |object: &&Arc<Object>| object.is_of(&Kind::NAMESPACE) && object.name() == deployment.namespace();
    let Some(namespace) = objects.iter().find(is_own) else { return true };
    let of_pods = &deployment.spec()["template"]["metadata"]["labels"];
    MESH_LABELS
        .iter()
        .any(|(name, off)| of_pods[name].as_str().or(namespace.label(name)).is_some_and(|value| value != *off))
}
