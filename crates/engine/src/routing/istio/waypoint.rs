//! In an ambient mesh, only the waypoint of a Service follows its routes.

use super::injection::{pod_label, why_no_sidecar};
use crate::input::world::World;
use serin_api::workload::{has_workload_ref, service_key};
use serin_base::object::{Kind, Object, ObjectKey};

const MODE: &str = "istio.io/dataplane-mode";
const USE_WAYPOINT: &str = "istio.io/use-waypoint";

/// This class of waypoints reads only the routes of Gateway API.
const AGENTGATEWAY: &str = "istio-agentgateway-waypoint";

const NEEDED: &str = "an ambient mesh splits traffic only with a waypoint";

/// A pod with a sidecar is not in the ambient mesh.
pub(super) fn is_ambient(world: &World) -> bool {
    let Some(namespace) = world.found(Kind::NAMESPACE).next() else { return false };
    pod_label(world, MODE).or(namespace.label(MODE)) == Some("ambient") && why_no_sidecar(world, namespace).is_some()
}

/// Why the Service would use no waypoint in the mode `mesh`. `named` is `mesh.waypoint`.
pub(super) fn why_none(world: &World, named: Option<&str>) -> Option<String> {
    if has_workload_ref(&world.agent) {
        return why_unlabelled(world, named.unwrap_or("NAME"));
    }
    // Serin labels its own Service.
    (named.is_none() && gateway(world).is_none()).then(|| format!("{NEEDED}; set trafficRouting.mesh.waypoint"))
}

/// The message if no label selects a waypoint. It proposes `waypoint`.
pub(super) fn why_unlabelled(world: &World, waypoint: &str) -> Option<String> {
    let service = service_key(&world.agent);
    let message = || format!("{NEEDED}; label Service {service} or its namespace with {USE_WAYPOINT}={waypoint}");
    gateway(world).is_none().then(message)
}

/// The Gateway of the waypoint that the labels name.
pub(super) fn gateway(world: &World) -> Option<ObjectKey> {
    let labelled = with_label(world, USE_WAYPOINT)?;
    let name = labelled.label(USE_WAYPOINT).filter(|name| *name != "none")?;
    let namespace = labelled.label("istio.io/use-waypoint-namespace").unwrap_or(world.agent.namespace());
    Some(ObjectKey::new(Kind { kind: "Gateway".into(), ..Kind::HTTP_ROUTE }, namespace, name))
}

/// Why the waypoint gets no requests. Istio 1.24 and later report that on the Service.
pub(super) fn why_unused(world: &World) -> Option<String> {
    let key = gateway(world)?;
    let related = &world.routers.related;
    let bound = world.service().and_then(|service| service.condition("istio.io/WaypointBound"));
    let found = related.objects.iter().find(|object| object.is_named_by(&key));
    let why = match (bound, found) {
        (Some(bound), _) if bound["status"] == "False" => format!("is not bound to the Service ({})", bound["reason"]),
        (_, Some(gateway)) if gateway.text("/spec/gatewayClassName") == Some(AGENTGATEWAY) => {
            let (namespace, name) = (&key.namespace, &key.name);
            return Some(format!(
                "waypoint {namespace}/{name} has the class {AGENTGATEWAY}, which ignores VirtualServices; \
                 use the class istio-waypoint"
            ));
        }
        (_, Some(gateway)) if !is_ready(gateway) => "is not ready".to_owned(),
        (None, None) if related.unread.contains(&key.kind) => "cannot be read".to_owned(),
        (None, None) => "does not exist".to_owned(),
        (Some(_), _) | (_, Some(_)) => return None,
    };
    Some(format!("waypoint {}/{} {why}, and only it follows the routes", key.namespace, key.name))
}

/// Whether Istio's ingress gateways send their requests through the waypoint.
pub(super) fn serves_gateways(world: &World) -> bool {
    let name = "istio.io/ingress-use-waypoint";
    is_ambient(world) && with_label(world, name).and_then(|object| object.label(name)) == Some("true")
}

fn is_ready(gateway: &Object) -> bool {
    match gateway.condition("Programmed") {
        Some(programmed) => programmed["status"] == "True",
        None => gateway.at("/status/addresses/0").is_some(),
    }
}

/// A label of the Service overrides that of its namespace.
fn with_label<'a>(world: &'a World, name: &str) -> Option<&'a Object> {
    let objects = world.service().into_iter().chain(world.found(Kind::NAMESPACE));
    objects.map(AsRef::as_ref).find(|object| object.label(name).is_some())
}
