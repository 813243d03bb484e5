//! The controller of a gateway, and the EndpointSlices that it needs.
//!
//! Every Gateway exists and accepts every route, unless a test says otherwise. Only the
//! Services of tracks get EndpointSlices.

use std::mem;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::controllers;
use super::store::ClusterState;
use serin_api::names::TRACK_SERVICE_LABEL;
use serin_api::routing::gateway::items;
use serin_base::object::{Kind, LabelSelector, Object, ObjectKey, Part};

const MANAGER: &str = "gateway-controller";

/// Lets the controller answer all routes again.
pub(super) fn restart(state: &mut ClusterState) {
    let routes = Vec::from_iter(all(state, &Kind::HTTP_ROUTE).map(|route| route.key()));
    state.unrouted.extend(routes);
}

/// Brings the EndpointSlices and the status of the HTTPRoutes up to date with what has changed.
pub(super) fn sync(state: &mut ClusterState, now: Timestamp) {
    if state.unrouted.is_empty() || all(state, &Kind::HTTP_ROUTE).next().is_none() {
        return;
    }
    let changed = mem::take(&mut state.unrouted);
    let deployments = Vec::from_iter(changed.iter().filter(|key| key.kind == Kind::DEPLOYMENT));
    let is_affected = |service: &&Arc<Object>| {
        let has_pods_of = |key: &&ObjectKey| state.current(key).is_none_or(|it| selects(service, &it));
        service.label(TRACK_SERVICE_LABEL.0).is_some()
            && (changed.contains(&service.key()) || deployments.iter().any(has_pods_of))
    };
    for service in &Vec::from_iter(all(state, &Kind::SERVICE).filter(is_affected).cloned()) {
        let key = ObjectKey::new(Kind::ENDPOINT_SLICE, service.namespace(), format!("{}-1", service.name()));
        let mut slice = state.current(&key).map_or_else(|| Object::bare(&key), |live| Object::clone(&live));
        let labels =
            json!({"kubernetes.io/service-name": service.name(), TRACK_SERVICE_LABEL.0: TRACK_SERVICE_LABEL.1});
        slice.set(&["metadata", "labels"], labels);
        slice.set(&["metadata", "ownerReferences"], json!([{"kind": "Service", "uid": service.text("/metadata/uid")}]));
        slice.set(&["endpoints"], endpoints(state, service, now));
        write(state, slice, Part::Main, now);
    }
    if !state.is_gateway_running {
        return;
    }
    let routes = changed.iter().filter(|key| key.kind == Kind::HTTP_ROUTE).filter_map(|key| state.current(key));
    for route in &Vec::from_iter(routes) {
        let condition = |kind| json!({"type": kind, "status": "True", "observedGeneration": route.generation()});
        let mut conditions = ["Accepted", "ResolvedRefs"].map(condition).to_vec();
        state.gateway_rule.inspect(|rule| rule(route, &mut conditions));
        let parents = items(&route.spec()["parentRefs"]).iter();
        let parents: Value = parents.map(|parent| json!({"parentRef": parent, "conditions": conditions})).collect();
        let mut accepted = Object::clone(route);
        accepted.set(&["status", "parents"], parents);
        write(state, accepted, Part::Status, now);
    }
}

fn all<'a>(state: &'a ClusterState, kind: &Kind) -> impl Iterator<Item = &'a Arc<Object>> {
    let from = state.objects.range(ObjectKey::new(kind.clone(), "", "")..);
    from.take_while(|(key, _)| key.kind == *kind).map(|(_, stored)| &stored.object)
}

fn selects(service: &Object, deployment: &Object) -> bool {
    let selector = LabelSelector::of_labels(&service.spec()["selector"]);
    deployment.namespace() == service.namespace()
        && selector.is_some_and(|it| it.selects_pods_of(&deployment.spec()["template"]))
}

/// The pods that a Service selects.
fn endpoints(state: &ClusterState, service: &Object, now: Timestamp) -> Value {
    let pods = controllers::listing::pods(state, |key| state.current(key).is_some_and(|it| selects(service, &it)), now)
        .into_iter();
    pods.map(|pod| json!({"targetRef": {"name": pod.name}, "conditions": {"ready": pod.is_available}})).collect()
}

fn write(state: &mut ClusterState, object: Object, part: Part, now: Timestamp) {
    if state.current(&object.key()).is_none_or(|live| *live != object) {
        state.write_as_controller(MANAGER, object, part, now);
    }
}
