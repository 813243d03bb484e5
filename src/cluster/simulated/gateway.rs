//! The controller of a gateway, and the EndpointSlices that it needs.
//!
//! Every Gateway exists and accepts every route, unless a test says otherwise. Only the
//! Services of tracks get EndpointSlices.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::controllers;
use super::store::ClusterState;
use crate::api::gateway::items;
use crate::api::names::TRACK_SERVICE_LABEL;
use crate::object::{Kind, Object, ObjectKey, Part};

const MANAGER: &str = "gateway-controller";

/// Brings the EndpointSlices and the status of all HTTPRoutes up to date.
pub(super) fn sync(state: &mut ClusterState, now: Timestamp) {
    let routes = all(state, &Kind::HTTP_ROUTE);
    if routes.is_empty() {
        return;
    }
    for service in all(state, &Kind::SERVICE).iter().filter(|it| it.label(TRACK_SERVICE_LABEL.0).is_some()) {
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
    for route in &routes {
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

fn all(state: &ClusterState, kind: &Kind) -> Vec<Arc<Object>> {
    let from = state.objects.range(ObjectKey::new(kind.clone(), "", "")..);
    from.take_while(|(key, _)| key.kind == *kind).map(|(_, stored)| Arc::clone(&stored.object)).collect()
}

/// The pods that a Service selects.
fn endpoints(state: &ClusterState, service: &Object, now: Timestamp) -> Value {
    let is_selected = |key: &ObjectKey| {
        let deployment = state.current(key).filter(|it| it.namespace() == service.namespace());
        let mut selector = service.spec()["selector"].as_object().into_iter().flatten();
        deployment
            .is_some_and(|it| selector.all(|(name, value)| it.spec()["template"]["metadata"]["labels"][name] == *value))
    };
    let pods = controllers::pods(state, now).into_iter().filter(|pod| is_selected(&pod.deployment));
    pods.map(|pod| json!({"targetRef": {"name": pod.name}, "conditions": {"ready": pod.is_available}})).collect()
}

fn write(state: &mut ClusterState, object: Object, part: Part, now: Timestamp) {
    if state.current(&object.key()).is_none_or(|live| *live != object) {
        state.write_as_controller(MANAGER, object, part, now);
    }
}
