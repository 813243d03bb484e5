//! `mesh`: an Istio VirtualService and DestinationRule of Serin split the traffic.
//!
//! They also exist without a rollout: when a subset is deleted, proxies close its connections.
//!
//! Two findings of `istioctl analyze` are harmless. IST0112: the destinations have no port, but
//! sidecars keep the request's port. IST0173: `canary` has no pods or requests between rollouts.

use serde_json::{Value, json};

use crate::input::context::AgentContext;
use crate::input::routes::LiveRoutes;
use crate::input::world::World;
use crate::routing::istio::{injection, is_installed, mode_of, rivals, service, subsets, waypoint};
use crate::state::routing::Routing;
use serin_api::istio::{added_rules, not_the_service};
use serin_api::names::{is_service_of, routes};
use serin_api::routing::split::{Split, VARIANT_HEADER};
use serin_api::workload::{service_key, service_name};
use serin_api::{AgentRuntime, IstioRouting, MeshRouting, TrafficMode};
use serin_base::ids::Weight;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_workload::{AgentSide, MeshUse, owned_by, service_port};

pub(super) const MODE: &str = "mesh";

/// Whether this routing is the mode `mesh`.
pub fn is_mesh(routing: &Routing) -> bool {
    routing.mode() == Some(MODE)
}

/// The routes in `object`, if it is the VirtualService that Serin has created for `agent`.
pub(super) fn live_routes(agent: &Object, object: &Object) -> Option<LiveRoutes> {
    let is_own = object.name() == routes(agent.name()) && agent.uid().is_some_and(|uid| object.is_controlled_by(&uid));
    let weight = || Weight::new(object.spec()["http"].as_array()?.last()?["route"][1]["weight"].as_u64()?);
    let routes = || LiveRoutes { added: added_rules(&service_key(agent), [object]), ..LiveRoutes::with(weight()) };
    (is_own && !object.is_terminating()).then(routes)
}

/// Why Istio cannot split the traffic of the agent. `None` if it can.
pub(crate) fn why_unavailable(world: &World, spec: &AgentRuntime) -> Option<String> {
    why_outside(world, spec)
        .or_else(|| why_taken(world, spec))
        .or_else(|| service::why_not_split(world))
        .or_else(|| Some(subsets::conflict(world, &own_routing(&world.agent, spec))?.message))
}

/// Whether the author of an agent without a `mode` must expect that it uses the mesh.
pub(super) fn is_expected(world: &World, spec: &AgentRuntime) -> bool {
    why_outside(world, spec).is_none() || named_waypoint(spec).is_some() && waypoint::is_ambient(world)
}

/// Whether an agent uses this mode, or has fallen back only because of its Service or another
/// DestinationRule. In both cases, callers depend on its waypoint and its hosts.
pub(crate) fn is_in_use(agent: &AgentContext<'_>) -> bool {
    let Ok(routing) = &agent.routing else { return false };
    let world = agent.world;
    let spec = &agent.spec;
    let is_wanted = matches!(mode_of(spec), None | Some(TrafficMode::Mesh))
        && agent.rollout_spec().is_some_and(|rollout| rollout.external_routing().is_none());
    let is_fallback = is_wanted && *routing == Routing::ReplicaWeighted;
    is_mesh(routing) || is_fallback && why_outside(world, spec).is_none() && why_taken(world, spec).is_none()
}

/// Whether `mesh.hosts` has a host other than the agent's Service.
pub(super) fn has_other_hosts(agent: &AgentContext<'_>) -> bool {
    hosts(agent.world, &agent.spec).iter().any(|host| !is_service_of(&agent.service, host))
}

fn named_waypoint(spec: &AgentRuntime) -> Option<&str> {
    mesh_routing(spec)?.waypoint.as_deref()
}

/// Why some callers may not follow the routes of Serin.
pub(crate) fn why_uncertain(world: &World, spec: &AgentRuntime) -> Option<String> {
    let (agent, hosts) = (service_key(&world.agent), hosts(world, spec));
    if !hosts.iter().any(|host| is_service_of(&agent, host)) {
        return Some(format!("calls to the Service are not split; add {:?} to mesh.hosts", agent.name));
    }
    rivals::of(world, &hosts).next().map(rivals::describe)
}

/// Why the routes of Serin would compete with those of the user. A VirtualService in another
/// namespace only makes the split uncertain: its owner must not be able to restart a rollout.
pub(super) fn why_taken(world: &World, spec: &AgentRuntime) -> Option<String> {
    let hosts = hosts(world, spec);
    let rival = rivals::of(world, &hosts).find(|rival| rival.namespace() == world.agent.namespace())?;
    Some(format!("{}; to set the weights in that one, use trafficRouting.istio", rivals::describe(rival)))
}

/// The hosts of the VirtualService. Istio adds namespace and cluster domain to the short name.
fn hosts<'a>(world: &'a World, spec: &'a AgentRuntime) -> Vec<&'a str> {
    let hosts: Vec<&str> = mesh_routing(spec).into_iter().flat_map(|mesh| &mesh.hosts).map(String::as_str).collect();
    if hosts.is_empty() { vec![service_name(&world.agent)] } else { hosts }
}

/// Why the agent is not in a mesh that can split its traffic.
fn why_outside(world: &World, spec: &AgentRuntime) -> Option<String> {
    // A VirtualService applies to the whole mesh, so it could take the traffic of other Services.
    let agent = service_key(&world.agent);
    if let Some(host) = hosts(world, spec).into_iter().find(|host| is_in_cluster(host) && !is_service_of(&agent, host))
    {
        return Some(format!("mesh.hosts has {}", not_the_service(&agent, host)));
    }
    if !is_installed(world) {
        return Some("the CRDs of Istio are not installed, or Serin has no permission to read them".to_owned());
    }
    match world.settings.mesh {
        MeshUse::Always => return None,
        MeshUse::Never => return Some("Serin runs with `mesh: never`".to_owned()),
        MeshUse::Detect => {}
    }
    let Some(namespace) = world.found(Kind::NAMESPACE).next() else {
        return Some(format!("cannot read namespace {}", agent.namespace));
    };
    if waypoint::is_ambient(world) {
        return waypoint::why_none(world, named_waypoint(spec));
    }
    let why = injection::why_no_sidecar(world, namespace)?;
    Some(format!("the pods are not in the mesh; {why}"))
}

/// Whether a host can be a Service of the cluster, or several of them.
fn is_in_cluster(host: &str) -> bool {
    let mut labels = host.split('.');
    host.starts_with('*') || labels.clone().count() < 3 || labels.any(|label| label == "svc")
}

const ROUTE: &str = "rollout";
const ROUTE_OF_PORT_80: &str = "rollout-port-80";

/// The objects that Serin creates, as the mode `external` would name them.
pub(super) fn own_routing(agent: &Object, spec: &AgentRuntime) -> IstioRouting {
    let MeshRouting { stable_subset, candidate_subset, .. } = mesh_routing(spec).cloned().unwrap_or_default();
    let (name, routes) = (routes(agent.name()), [ROUTE_OF_PORT_80, ROUTE].map(str::to_owned).into());
    IstioRouting { virtual_service: name.clone(), routes, destination_rule: name, stable_subset, candidate_subset }
}

/// Serin's VirtualService with all traffic on stable.
pub(super) fn released(world: &World, spec: Option<&AgentRuntime>) -> Option<Object> {
    let live = world.live(&Kind::VIRTUAL_SERVICE, &routes(world.agent.name()));
    let mut object = Object::clone(live.filter(|live| live_routes(&world.agent, live).is_some())?);
    own_routing(&world.agent, spec?).set_split(&service_key(&world.agent), &mut object, &Split::default());
    Some(object)
}

/// The DestinationRule and the VirtualService for a split, in the order in which to apply them.
/// Without a split, all pods get the same share.
pub(crate) fn render(agent: &AgentContext<'_>, split: Option<&Split>) -> Option<[Object; 2]> {
    let world = agent.world;
    let (name, host) = (routes(&agent.key.name), &agent.service.name);
    let key = |kind| ObjectKey::new(kind, &agent.key.namespace, &name);
    let routing = own_routing(&world.agent, &agent.spec);
    let IstioRouting { stable_subset, candidate_subset, .. } = &routing;

    let headers = |variant: AgentSide| json!({"request": {"set": {VARIANT_HEADER: variant.omnia_variant()}}});
    let destination = |subset: &str, weight: u32, variant: AgentSide| {
        json!({
            "destination": {"host": host, "subset": subset},
            "weight": weight,
            "headers": headers(variant),
        })
    };
    let route = match split.map(|split| split.weight.percent()) {
        Some(weight) => json!([
            destination(stable_subset, 100 - weight, AgentSide::Stable),
            destination(candidate_subset, weight, AgentSide::Candidate),
        ]),
        None if agent.routing.as_ref().is_ok_and(is_mesh) => {
            json!([{"destination": {"host": host}, "headers": headers(AgentSide::Stable)}])
        }
        None => json!([{"destination": {"host": host}}]),
    };
    let hosts = hosts(world, &agent.spec);
    let mut http = vec![json!({"name": ROUTE, "route": route})];
    if let Some(port) = service_port(&world.agent).filter(|_| has_other_hosts(agent)) {
        // A host that Istio does not know is served on port 80, which the Service does not have.
        let mut route = route;
        for destination in route.as_array_mut().into_iter().flatten() {
            destination["destination"]["port"] = json!({"number": port});
        }
        http.insert(0, json!({"name": ROUTE_OF_PORT_80, "match": [{"port": 80}], "route": route}));
    }
    let mut virtual_service = owned_by(&world.agent, &key(Kind::VIRTUAL_SERVICE))?;
    virtual_service.set(&["spec"], json!({"hosts": hosts, "http": http}));
    split.into_iter().for_each(|split| routing.set_split(&agent.service, &mut virtual_service, split));
    let spec = virtual_service.spec();
    let live = world.live_at(&key(Kind::VIRTUAL_SERVICE));
    let is_routed = |live: &Object| {
        ["hosts", "http"].iter().all(|field| live.at("/spec").map(|live| &live[field]) == Some(&spec[field]))
    };
    let is_routed = live.is_some_and(|live| is_routed(live));

    let mut subsets = subsets::version_subsets(&routing);
    if !is_routed || agent.routes_effective_at().is_some() {
        // Some proxies may still use routes to renamed subsets.
        let live = world.live_at(&key(Kind::DESTINATION_RULE)).and_then(|live| live.at("/spec/subsets")?.as_array());
        let is_renamed = |live: &&Value| subsets.iter().all(|subset| subset["name"] != live["name"]);
        let renamed: Vec<Value> = live.into_iter().flatten().filter(is_renamed).cloned().collect();
        subsets.extend(renamed);
    }
    let mut destination_rule = owned_by(&world.agent, &key(Kind::DESTINATION_RULE))?;
    destination_rule.set(&["spec"], json!({"host": host, "subsets": subsets}));
    let others = world.found(Kind::DESTINATION_RULE).filter(|rule| !rule.is_controlled_by(&agent.uid));
    if agent.safeguards.keeps_traffic_policy
        && let Some(policy) = subsets::hidden_policy(&agent.service, others)
    {
        destination_rule.set(&["spec", "trafficPolicy"], policy.clone());
    }
    Some([destination_rule, virtual_service])
}

/// `spec.rollout.trafficRouting.mesh`.
pub(crate) fn mesh_routing(spec: &AgentRuntime) -> Option<&MeshRouting> {
    Some(&spec.rollout.as_ref()?.traffic_routing.as_ref()?.mesh)
}
