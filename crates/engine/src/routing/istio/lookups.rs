//! Finds the Istio objects that concern the Service of an agent, in all namespaces.

use crate::routing::{RouterKind, RouterLookup};
use serin_api::istio::HOSTS;
use serin_api::names::service_of_host;
use serin_api::workload::service_name;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_workload::{MeshUse, WorkloadSettings};

/// The host of a DestinationRule.
pub(super) const HOST: &str = "/spec/host";

/// The destinations of the HTTP, TLS and TCP routes of a VirtualService.
const DESTINATIONS: &str = "/spec/*/*/route/*/destination/host";

const DELEGATES: &str = "/spec/http/*/delegate/name";

const ALL_NAMESPACES: &str = "";

pub(super) fn kinds() -> Vec<RouterKind> {
    vec![
        RouterKind { indexes: &[HOSTS, DESTINATIONS, DELEGATES], ..RouterKind::all(Kind::VIRTUAL_SERVICE) },
        RouterKind { indexes: &[HOST], ..RouterKind::all(Kind::DESTINATION_RULE) },
    ]
}

/// Also looks up the namespace, whose labels select sidecars or a waypoint.
pub(super) fn of_agent(agent: &Object, settings: &WorkloadSettings) -> Vec<RouterLookup> {
    let routing = &agent.spec()["rollout"]["trafficRouting"];
    let mut lookups = Vec::new();
    if routing.is_null() || routing["mode"] == "replicaWeighted" {
        return lookups;
    }
    let mut add = |kind: &Kind, field, namespace: &str, value: &str| {
        lookups.push(RouterLookup::Indexed {
            kind: kind.clone(),
            namespace: namespace.to_owned(),
            field,
            value: value.to_owned(),
        });
    };
    let name = service_name(agent);
    let in_any_domain = format!("{name}.{}.svc.", agent.namespace());
    for (kind, field) in
        [(Kind::VIRTUAL_SERVICE, HOSTS), (Kind::VIRTUAL_SERVICE, DESTINATIONS), (Kind::DESTINATION_RULE, HOST)]
    {
        add(&kind, field, agent.namespace(), name);
        add(&kind, field, ALL_NAMESPACES, &in_any_domain);
    }
    add(&Kind::DESTINATION_RULE, HOST, ALL_NAMESPACES, "*");
    for host in agent.texts("/spec/rollout/trafficRouting/mesh/hosts").filter(|host| host.contains('.')) {
        add(&Kind::VIRTUAL_SERVICE, HOSTS, ALL_NAMESPACES, host);
    }
    if let Some(of_user) = routing["istio"]["virtualService"]["name"].as_str() {
        add(&Kind::VIRTUAL_SERVICE, DELEGATES, ALL_NAMESPACES, of_user);
    }
    if settings.mesh != MeshUse::Never {
        lookups.push(RouterLookup::Object(ObjectKey::new(Kind::NAMESPACE, "", agent.namespace())));
    }
    lookups
}

/// The Services that an Istio object names.
pub(super) fn named_services(object: &Object) -> Vec<AgentKey> {
    let hosts = [HOSTS, DESTINATIONS, HOST].into_iter().flat_map(|field| object.texts(field));
    hosts.filter_map(|host| service_of_host(object.namespace(), host)).collect()
}

/// Whether an object is a DestinationRule for several hosts.
pub(super) fn is_wildcard_rule(object: &Object) -> bool {
    object.is_of(&Kind::DESTINATION_RULE) && object.text(HOST).is_some_and(|host| host.starts_with('*'))
}
