//! `external`: Serin sets the weights in a VirtualService of the user. `user_objects.rs` writes
//! them.

use serde_json::Value;

use crate::input::world::World;
use crate::routing::istio::plain_destination::PlainDestinations;
use crate::routing::istio::{is_installed, rivals};
use crate::state::recorded::RolloutState;
use serin_api::istio::{HOSTS, is_for_mesh, is_rule_of, not_the_service};
use serin_api::names::{TRACK_LABEL, is_service_of, service_host};
use serin_api::workload::service_key;
use serin_api::{AgentRuntime, IstioRouting};
use serin_base::object::{Kind, Object};
use serin_workload::AgentSide;

pub(super) const MODE: &str = "external";

/// The routes of the user that may send traffic to the candidate. The rollout has recorded some,
/// and the spec can name others if a person has changed it since.
pub(crate) fn in_use(state: &RolloutState, spec: Option<&AgentRuntime>) -> Vec<IstioRouting> {
    let of_spec = spec.and_then(|spec| spec.rollout.as_ref()?.external_routing()).cloned();
    let Some(routing) = state.routing() else { return of_spec.into_iter().collect() };
    let Some(of_rollout) = routing.settings(MODE) else { return Vec::new() };
    let of_spec = of_spec.filter(|other| *other != of_rollout);
    [of_rollout].into_iter().chain(of_spec).collect()
}

/// Why Serin cannot split the traffic with the objects of the user. `None` if it can.
pub(crate) fn problem(world: &World, routing: &IstioRouting) -> Option<String> {
    if !is_installed(world) {
        return Some("mode external needs Istio: the CRDs of networking.istio.io/v1 are not installed, or Serin has no permission to read them".to_owned());
    }
    let checked = find(world, &Kind::VIRTUAL_SERVICE, &routing.virtual_service)
        .and_then(|virtual_service| check_routes(world, routing, virtual_service))
        .and_then(|()| check_subsets(world, routing));
    checked.err()
}

pub(super) fn virtual_service<'a>(world: &'a World, routing: &IstioRouting) -> Option<&'a Object> {
    find(world, &Kind::VIRTUAL_SERVICE, &routing.virtual_service).ok()
}

/// Whether the listed routes can do without subsets.
pub(crate) fn can_fall_back(world: &World, routing: &IstioRouting) -> bool {
    let Some(plain) = PlainDestinations::of(&world.agent, routing) else { return false };
    virtual_service(world, routing).is_some_and(|routes| plain.are_in_all_routes(routes))
}

fn find<'a>(world: &'a World, kind: &Kind, name: &str) -> Result<&'a Object, String> {
    let found = world.routers.user_objects.iter().find(|object| object.name() == name && object.is_of(kind));
    found.map(AsRef::as_ref).ok_or_else(|| format!("{} {}/{name} not found", kind.kind, world.agent.namespace()))
}

/// Each listed route must send all its traffic to the two subsets.
fn check_routes(world: &World, routing: &IstioRouting, virtual_service: &Object) -> Result<(), String> {
    let mut virtual_service = virtual_service.clone();
    if let Some(plain) = PlainDestinations::of(&world.agent, routing) {
        plain.disable(&mut virtual_service);
    }
    let of = |name: &str| format!("route {name:?} of {}", virtual_service.key());
    let http = virtual_service.at("/spec/http").and_then(Value::as_array);
    let http = http.ok_or_else(|| format!("{} has no HTTP routes", virtual_service.key()))?;
    for name in &routing.routes {
        let route = http.iter().find(|route| route["name"] == **name);
        let route = route.ok_or_else(|| format!("{} has no HTTP route {name:?}", virtual_service.key()))?;
        if let Some(why) = routing.why_unmanaged(&service_key(&world.agent), route) {
            return Err(format!("{} {why}", of(name)));
        }
    }
    Ok(())
}

/// Why the weights in the routes of the user may have no effect.
pub(crate) fn why_uncertain(world: &World, routing: &IstioRouting) -> Option<String> {
    let virtual_service = virtual_service(world, routing)?;
    let (agent, key) = (service_key(&world.agent), virtual_service.key());
    // Istio takes the first route that matches.
    let http = virtual_service.at("/spec/http")?.as_array()?;
    let mut earlier = http.iter().take_while(|route| routing.routes.iter().all(|name| route["name"] != **name));
    if earlier.any(|route| route["match"].as_array().is_none_or(Vec::is_empty)) {
        return Some(format!("the listed routes of {key} get no traffic, because an earlier route has no `match`"));
    }
    if !is_for_mesh(virtual_service) {
        return None;
    }
    let hosts: Vec<&str> = virtual_service.texts(HOSTS).collect();
    if !hosts.iter().any(|host| is_service_of(&agent, host)) {
        let incomplete = hosts.iter().find(|host| service_host(&agent).starts_with(&format!("{host}.")))?;
        return Some(format!("{key} is for host {}", not_the_service(&agent, incomplete)));
    }
    let rival = rivals::of(world, &hosts).find(|rival| !rival.is_named_by(&key))?;
    Some(format!("{}; merge it into {key}", rivals::describe(rival)))
}

/// Each subset must select the pods of one version.
pub(super) fn check_subsets(world: &World, routing: &IstioRouting) -> Result<(), String> {
    let destination_rule = find(world, &Kind::DESTINATION_RULE, &routing.destination_rule)?;
    if !is_rule_of(&service_key(&world.agent), destination_rule) {
        let host = destination_rule.text("/spec/host").unwrap_or_default();
        let host = not_the_service(&service_key(&world.agent), host);
        return Err(format!("{} is for host {host}", destination_rule.key()));
    }
    let subsets = destination_rule.at("/spec/subsets").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    for (name, side) in [(&routing.stable_subset, AgentSide::Stable), (&routing.candidate_subset, AgentSide::Candidate)]
    {
        let found = subsets.iter().find(|subset| subset["name"] == **name);
        let found = found.ok_or_else(|| format!("{} has no subset {name:?}", destination_rule.key()))?;
        if found["labels"][TRACK_LABEL] != side.label() {
            let (key, track) = (destination_rule.key(), side.label());
            return Err(format!("subset {name:?} of {key} must select the label {TRACK_LABEL}: {track}"));
        }
    }
    Ok(())
}
