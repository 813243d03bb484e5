//! What the routes of Istio and of the gateway say. Serin's own readers are not used here.

use std::sync::Arc;

use serde_json::Value;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::simulated::SimulatedCluster;

fn live(cluster: &SimulatedCluster, kind: Kind, name: &str) -> Option<Arc<Object>> {
    cluster.live(&ObjectKey::new(kind, "prod", name))
}

fn items(route: Option<Arc<Object>>, pointer: &str) -> Vec<Value> {
    route.and_then(|route| route.at(pointer)?.as_array().cloned()).unwrap_or_default()
}

/// The candidate's share in the routes with this name, for requests without a header.
pub(super) fn routed_weight(cluster: &SimulatedCluster, name: &str) -> Option<i64> {
    let http = items(live(cluster, Kind::VIRTUAL_SERVICE, name), "/spec/http");
    let of_istio = http.last().and_then(|route| route["route"][1]["weight"].as_i64());
    let of_gateway = live(cluster, Kind::HTTP_ROUTE, name);
    of_istio.max(of_gateway.map(|route| route.integer("/spec/rules/0/backendRefs/1/weight").unwrap_or(0)))
}

/// The Services to which the HTTPRoute with this name sends requests.
pub(super) fn backends(cluster: &SimulatedCluster, name: &str) -> Vec<String> {
    let rules = items(live(cluster, Kind::HTTP_ROUTE, name), "/spec/rules");
    let backends = rules.iter().flat_map(|rule| rule["backendRefs"].as_array().unwrap());
    backends.filter(|it| it["weight"] != 0).map(|it| it["name"].as_str().unwrap().to_owned()).collect()
}

/// Whether the routes with this name send any request to the candidate, by weight or by a header.
pub(super) fn sends_to_candidate(cluster: &SimulatedCluster, name: &str) -> bool {
    let http = items(live(cluster, Kind::VIRTUAL_SERVICE, name), "/spec/http");
    let mut destinations = http.iter().flat_map(|route| route["route"].as_array().unwrap());
    destinations.any(|it| it["destination"]["subset"] == "canary" && it["weight"] != 0)
        || backends(cluster, name).iter().any(|service| service.ends_with("-canary"))
}

/// Whether the routes of the user are as in git.
pub(super) fn are_restored(cluster: &SimulatedCluster) -> bool {
    let rule = live(cluster, Kind::DESTINATION_RULE, "web");
    let balancer = rule.as_ref().and_then(|rule| rule.text("/spec/trafficPolicy/loadBalancer/simple"));
    let has_one_backend = matches!(&backends(cluster, "web")[..], [only] if !only.contains('-'));
    routed_weight(cluster, "web") == Some(0) && balancer == Some("RANDOM") && has_one_backend
}
