//! The ways in which requests reach the pods without the weights in the routes.
//!
//! A proxy applies one route to a request, and then connects to a pod. So each other route to the
//! Service bypasses the split, as does each caller without an Istio proxy.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{service, waypoint};
use crate::input::context::AgentContext;
use crate::input::world::World;
use crate::routing::RelatedLookup;
use serin_api::IstioRouting;
use serin_api::istio::{HOSTS, is_for_mesh, subset};
use serin_api::neighbours::{INGRESS, SIDECAR};
use serin_api::routing::istio_hosts::{is_public, leads_to, matches_service, used_destinations};
use serin_api::workload::{has_workload_ref, pod_source};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, LabelSelector, Object, ObjectKey, items};
use serin_base::text::some_of;

pub(super) fn lookups(world: &World) -> Vec<RelatedLookup> {
    let beside = |kind| RelatedLookup::List { kind, namespace: world.agent.namespace().to_owned() };
    let anywhere = |kind| RelatedLookup::List { kind, namespace: String::new() };
    let mut lookups = vec![beside(INGRESS), anywhere(SIDECAR), anywhere(Kind::HTTP_ROUTE)];
    if has_workload_ref(&world.agent) {
        lookups.push(beside(Kind::SERVICE));
    }
    if waypoint::is_ambient(world) {
        lookups.extend(waypoint::gateway(world).map(RelatedLookup::Object));
    }
    lookups
}

/// One message for each path that bypasses the routes of `routing`.
pub(super) fn find(agent: &AgentContext<'_>, routing: &IstioRouting) -> Vec<String> {
    let world = agent.world;
    let key = ObjectKey::new(Kind::VIRTUAL_SERVICE, &agent.key.namespace, &routing.virtual_service);
    let Some(routes) = world.objects().find(|object| object.is_named_by(&key)) else { return Vec::new() };
    let is_delegate = routes.texts(HOSTS).next().is_none();
    let splits_mesh = is_for_mesh(routes) && !is_delegate;

    let mut found = Vec::new();
    if !(splits_mesh && waypoint::serves_gateways(world)) {
        found.extend(other_routes(agent, routing, &key));
    }
    found.extend(other_entrances(agent));
    if is_delegate && !world.routers.misses_namespaces && !has_parent(world, &key) {
        found.push(format!("{key} has no `hosts`, and no VirtualService delegates to it"));
    }
    if splits_mesh {
        found.extend(within_mesh(agent, routes));
    }
    found
}

fn other_routes(agent: &AgentContext<'_>, routing: &IstioRouting, own: &ObjectKey) -> Option<String> {
    // The user has chosen to leave these out, or Serin has added them for a header.
    let is_for_one_version = |destination: &Value| {
        subset(destination).is_some_and(|name| name == routing.stable_subset || name == routing.candidate_subset)
    };
    let mut found = BTreeSet::new();
    for object in agent.world.found(Kind::VIRTUAL_SERVICE) {
        let is_own = object.is_named_by(own);
        let all = ["http", "tls", "tcp"].into_iter().flat_map(|protocol| items(&object.spec()[protocol]));
        let unlisted = all.filter(|route| !(is_own && routing.lists(route)));
        let mut destinations =
            unlisted.flat_map(used_destinations).filter(|used| !(is_own && is_for_one_version(used)));
        if destinations.any(|destination| leads_to(&agent.service, object.namespace(), destination)) {
            found.insert(object.key());
        }
    }
    (!found.is_empty()).then(|| {
        format!(
            "a route in {} bypasses the split; let Serin set its weights with trafficRouting.istio",
            some_of(&found)
        )
    })
}

fn has_parent(world: &World, delegate: &ObjectKey) -> bool {
    world.found(Kind::VIRTUAL_SERVICE).any(|parent| {
        items(&parent.spec()["http"])
            .any(|route| refers_to(parent, &route["delegate"], &delegate.namespace, &delegate.name))
    })
}

/// The Kubernetes objects that lead to the pods.
fn other_entrances(agent: &AgentContext<'_>) -> Option<String> {
    let world = agent.world;
    let mut found = Vec::from_iter(world.service().and_then(|service| exposure(service)));
    let template = pod_source(&world.agent).template().map(|workload| workload.template()).unwrap_or_default();
    for object in &world.routers.related.objects {
        let leads_to_pods = match &*object.kind().kind {
            "Ingress" => is_ingress_of(&agent.service, object),
            "HTTPRoute" => is_route_of(&agent.service, object),
            "Service" => object.name() != agent.service.name && serves_same_port(world, &template, object),
            _ => false,
        };
        if leads_to_pods {
            found.push(object.key().to_string());
        }
    }
    (!found.is_empty()).then(|| format!("requests through {} can bypass the split", some_of(&found)))
}

/// How callers outside the cluster reach a Service.
fn exposure(service: &Object) -> Option<String> {
    let how = match service.text("/spec/type") {
        Some(kind @ ("LoadBalancer" | "NodePort")) => kind,
        _ => service.at("/spec/externalIPs/0").map(|_| "external IPs")?,
    };
    Some(format!("the {how} of {}", service.key()))
}

fn is_ingress_of(service: &AgentKey, ingress: &Object) -> bool {
    let fields = ["/spec/defaultBackend/service/name", "/spec/rules/*/http/paths/*/backend/service/name"];
    fields.into_iter().flat_map(|field| ingress.texts(field)).any(|name| name == service.name)
}

fn is_route_of(service: &AgentKey, route: &Object) -> bool {
    let mut backends = items(&route.spec()["rules"]).flat_map(|rule| items(&rule["backendRefs"]));
    backends.any(|backend| backend["weight"] != 0 && refers_to(route, backend, &service.namespace, &service.name))
}

/// Whether a `reference` in `object` has this namespace and name.
fn refers_to(object: &Object, reference: &Value, namespace: &str, name: &str) -> bool {
    reference["name"] == name && reference["namespace"].as_str().unwrap_or(object.namespace()) == namespace
}

/// A Service for another port, such as that of the metrics, has no users.
fn serves_same_port(world: &World, template: &Value, other: &Object) -> bool {
    let Some(workload) = pod_source(&world.agent).template() else { return false };
    let selector = LabelSelector::of_labels(&other.spec()["selector"]);
    selector.is_some_and(|selector| selector.selects_pods_of(template))
        && items(&other.spec()["ports"]).any(|port| workload.target_of(port) == workload.target_port())
}

/// Why callers in the mesh do not follow the `routes`.
fn within_mesh(agent: &AgentContext<'_>, routes: &Object) -> Vec<String> {
    let world = agent.world;
    let mut found = Vec::from_iter(service::why_not_split(world));
    if waypoint::is_ambient(world) {
        found.extend(waypoint::why_unlabelled(world, "NAME").or_else(|| waypoint::why_unused(world)));
    }
    if !is_public(routes) {
        found.push(format!("callers outside the `exportTo` of {} bypass the split", routes.key()));
    }
    let sidecars = world.routers.related.objects.iter().filter(|object| object.is_of(&SIDECAR));
    let sidecars = some_of(sidecars.filter(|sidecar| omits_routes(agent, sidecar)).map(|sidecar| sidecar.key()));
    if !sidecars.is_empty() {
        found.push(format!(
            "callers with {sidecars} bypass the split, or fail under strict mTLS; \
             if they call the agent, add \"{}/*\" to the hosts of an HTTP `egress`",
            agent.key.namespace
        ));
    }
    found
}

/// Whether the callers with a Sidecar resource reach the Service, but lack its HTTP routes.
fn omits_routes(agent: &AgentContext<'_>, sidecar: &Object) -> bool {
    let spec = sidecar.spec();
    let Some(port) = service::main_port(agent.world) else { return false };
    let of_port = items(&spec["egress"]).find(|listener| listener["port"]["number"] == port["port"]);
    let listener = of_port.or_else(|| items(&spec["egress"]).find(|listener| listener["port"].is_null()));
    let imports = |entry: &Value| {
        let Some((namespace, host)) = entry.as_str().and_then(|entry| entry.split_once('/')) else { return false };
        let namespace = if namespace == "." { sidecar.namespace() } else { namespace };
        // Istio completes no short name here.
        ["*", &agent.service.namespace].contains(&namespace) && matches_service(&agent.service, "", host)
    };
    match listener.filter(|listener| items(&listener["hosts"]).any(imports)) {
        Some(listener) => listener["port"]["protocol"].as_str().is_some_and(service::is_opaque),
        None => !spec["egress"][0].is_null() && spec["outboundTrafficPolicy"]["mode"] != "REGISTRY_ONLY",
    }
}
