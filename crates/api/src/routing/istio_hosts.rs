//! How Istio objects in any namespace refer to a Service.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::names::{service_host, service_of_host};
use serin_base::ids::AgentKey;
use serin_base::object::{Object, items};

/// The usual names of the namespace with the mesh-wide configuration. Only istiod knows the real
/// one.
pub const ROOT_NAMESPACES: [&str; 3] = ["istio-system", "istio-config", "aks-istio-system"];

/// Whether a `host` in an object in `namespace` is the Service, or a wildcard that includes it.
pub fn matches_service(service: &AgentKey, namespace: &str, host: &str) -> bool {
    let Some(suffix) = host.strip_prefix('*') else {
        return service_of_host(namespace, host).as_ref() == Some(service);
    };
    match suffix.split_once(".svc.") {
        // Clusters can have any domain.
        Some((start, _)) => format!("{}.{}", service.name, service.namespace).ends_with(start),
        None => service_host(service).ends_with(suffix),
    }
}

/// `exportTo` as written. Empty means all namespaces.
pub fn exports(object: &Object) -> BTreeSet<&str> {
    object.texts("/spec/exportTo").collect()
}

/// Whether proxies in all namespaces can see an object.
pub fn is_public(object: &Object) -> bool {
    let exports = exports(object);
    exports.is_empty() || exports.contains("*")
}

/// The destinations of a route that get requests.
pub fn used_destinations(route: &Value) -> impl Iterator<Item = &Value> {
    let is_alone = items(&route["route"]).count() == 1;
    items(&route["route"]).filter(move |destination| is_alone || destination["weight"].as_u64() > Some(0))
}

/// Whether a `destination` in a VirtualService in `namespace` is the Service, or a subset of it.
pub fn leads_to(service: &AgentKey, namespace: &str, destination: &Value) -> bool {
    let host = destination["destination"]["host"].as_str();
    host.and_then(|host| service_of_host(namespace, host)).as_ref() == Some(service)
}
