//! `spec.rollout.trafficRouting.istio`: Istio objects of the user, in which Serin sets weights.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::names::{CANARY, is_service_of, service_host};
use crate::reader::text;
use crate::routing::split::{AddedRules, HeaderRule, RULE_NAMES, Split};
use serin_base::ids::{AgentKey, Weight};
use serin_base::object::Object;

/// `spec.rollout.trafficRouting.istio`, with its defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IstioRouting {
    /// The name of the VirtualService.
    pub virtual_service: String,
    /// The names of the HTTP routes in which Serin sets weights.
    pub routes: Vec<String>,
    /// The name of the DestinationRule with the subsets.
    pub destination_rule: String,
    /// The subset of stable pods.
    pub stable_subset: String,
    /// The subset of candidate pods.
    pub candidate_subset: String,
}

impl IstioRouting {
    /// Reads the field. The CRD requires both names.
    pub fn read(value: &Value) -> Self {
        let name = |pointer| text(value, pointer).unwrap_or_default();
        let routes = value.pointer("/virtualService/routes").and_then(Value::as_array).into_iter().flatten();
        Self {
            virtual_service: name("/virtualService/name"),
            routes: routes.filter_map(Value::as_str).map(str::to_owned).collect(),
            destination_rule: name("/destinationRule/name"),
            stable_subset: text(value, "/destinationRule/stableSubset").unwrap_or_else(|| "stable".to_owned()),
            candidate_subset: text(value, "/destinationRule/candidateSubset").unwrap_or_else(|| CANARY.to_owned()),
        }
    }

    /// The listed routes of a VirtualService.
    pub fn listed_routes<'a>(&self, virtual_service: &'a Object) -> impl Iterator<Item = &'a Value> {
        let http = virtual_service.at("/spec/http").and_then(Value::as_array).into_iter().flatten();
        http.filter(|route| self.lists(route))
    }

    /// The candidate's share in the listed routes of a VirtualService, or the largest one if they
    /// differ. `None`: no listed route has the candidate's subset.
    pub fn weight(&self, virtual_service: &Object) -> Option<Weight> {
        let destinations = self.listed_routes(virtual_service).filter_map(|route| route["route"].as_array());
        let of_candidate =
            destinations.flatten().filter(|destination| subset(destination) == Some(&self.candidate_subset));
        of_candidate.map(|destination| weight(destination).unwrap_or_default()).max()
    }

    /// The hosts to which a route sends the traffic of the two subsets.
    pub(crate) fn hosts<'a>(&self, route: &'a Value) -> impl Iterator<Item = &'a str> {
        let destinations = route["route"].as_array().into_iter().flatten();
        let subsets = [self.stable_subset.as_str(), &self.candidate_subset];
        let of_subsets = destinations.filter(move |it| subset(it).is_some_and(|subset| subsets.contains(&subset)));
        of_subsets.map(|destination| destination["destination"]["host"].as_str().unwrap_or_default())
    }

    /// The same, with only those routes of a VirtualService that lead to the Service of `agent`.
    /// The weights of the others belong to somebody else.
    #[must_use]
    pub fn in_service_of(&self, agent: &AgentKey, virtual_service: &Object) -> Self {
        let leads_to_agent = |name: &&String| {
            let mut routes = self.listed_routes(virtual_service).filter(|route| route["name"] == ***name);
            routes.all(|route| self.hosts(route).all(|host| is_service_of(agent, host)))
        };
        let is_named = self.virtual_service == virtual_service.name();
        let routes = self.routes.iter().filter(|_| is_named).filter(leads_to_agent).cloned().collect();
        Self { routes, ..self.clone() }
    }

    /// The same, with only those routes of a VirtualService in which Serin may set weights.
    pub fn managed_for(&self, agent: &AgentKey, virtual_service: &Object) -> Self {
        let mut managed = self.in_service_of(agent, virtual_service);
        let unmanaged =
            || self.listed_routes(virtual_service).filter(|route| self.why_unmanaged(agent, route).is_some());
        managed.routes.retain(|name| unmanaged().all(|route| route["name"] != **name));
        managed
    }

    /// Why Serin sets no weights in a route, as the end of a sentence about it. `None`: it sends
    /// all its traffic to the two subsets of the agent.
    pub fn why_unmanaged(&self, agent: &AgentKey, route: &Value) -> Option<String> {
        let destinations = route["route"].as_array().map(Vec::as_slice).unwrap_or_default();
        let subsets @ [stable, candidate] = [self.stable_subset.as_str(), self.candidate_subset.as_str()];
        for expected in subsets {
            let count = destinations.iter().filter(|destination| subset(destination) == Some(expected)).count();
            if count != 1 {
                return Some(format!("must have one destination with subset {expected:?}, got {count}"));
            }
        }
        if let Some(host) = self.hosts(route).find(|host| !is_service_of(agent, host)) {
            return Some(format!("sends traffic to host {}", not_the_service(agent, host)));
        }
        let is_other = |destination: &&Value| subset(destination).is_none_or(|subset| !subsets.contains(&subset));
        let weights = destinations.iter().filter(is_other).filter_map(|destination| destination["weight"].as_u64());
        let other = weights.max().filter(|other| *other > 0)?;
        Some(format!(
            "sends {other}% to another destination; only subsets {stable:?} and {candidate:?} may have a weight"
        ))
    }

    /// Sets the candidate's share in the listed routes of a VirtualService.
    pub(crate) fn set_weight(&self, virtual_service: &mut Object, weight: Weight) {
        let http = virtual_service.fields_mut().get_mut("spec").and_then(|spec| spec.get_mut("http"));
        let listed = http.and_then(Value::as_array_mut).into_iter().flatten().filter(|route| self.lists(route));
        for destination in listed.filter_map(|route| route.get_mut("route")?.as_array_mut()).flatten() {
            let share = match subset(destination) {
                Some(subset) if subset == self.stable_subset => 100 - weight.percent(),
                Some(subset) if subset == self.candidate_subset => weight.percent(),
                _ => continue,
            };
            destination["weight"] = share.into();
        }
    }

    /// Writes a split into the routes of a VirtualService that Serin manages for `agent`. Each gets
    /// a copy before it for each header rule.
    pub fn set_split(&self, agent: &AgentKey, virtual_service: &mut Object, split: &Split) {
        let managed = self.managed_for(agent, virtual_service);
        managed.set_weight(virtual_service, split.weight);
        let is_named = self.virtual_service == virtual_service.name();
        let http = virtual_service.fields_mut().get_mut("spec").and_then(|spec| spec.get_mut("http")?.as_array_mut());
        let Some(http) = http.filter(|_| is_named) else { return };
        // Also those of a route that is no longer managed, or they would defeat a failover.
        let written = std::mem::take(http).into_iter().filter(|route| added_for(agent, route).is_none());
        for route in written {
            let rules = split.rules.iter().filter(|_| managed.lists(&route));
            http.extend(rules.filter_map(|rule| self.for_header(&route, rule)));
            http.push(route);
        }
    }

    /// A copy of `route` for the requests with a header. `None`: it has its own condition for it.
    fn for_header(&self, route: &Value, rule: &HeaderRule) -> Option<Value> {
        let wanted = if rule.is_for_candidate { &self.candidate_subset } else { &self.stable_subset };
        let mut destination = route["route"].as_array()?.iter().find(|it| subset(it) == Some(wanted))?.clone();
        destination["weight"] = 100.into();
        let mut matches =
            route["match"].as_array().filter(|it| !it.is_empty()).cloned().unwrap_or_else(|| vec![json!({})]);
        matches.retain(|it| it["headers"].get(&rule.header).is_none());
        for narrowed in &mut matches {
            narrowed["headers"][&rule.header] = json!({(if rule.is_regex { "regex" } else { "exact" }): rule.value});
        }
        let mut copy = (!matches.is_empty()).then(|| route.clone())?;
        copy["name"] = format!("{}{ADDED}{}", route["name"].as_str()?, rule.name).into();
        (copy["match"], copy["route"]) = (matches.into(), json!([destination]));
        Some(copy)
    }

    pub fn lists(&self, route: &Value) -> bool {
        route.get("name").and_then(Value::as_str).is_some_and(|name| self.routes.iter().any(|listed| listed == name))
    }
}

/// What stands between the name of a route and that of a header rule, in the name of its copy.
const ADDED: &str = "-serin-";

/// The name of the [`HeaderRule`] for which Serin has added a route to `agent`.
fn added_for<'v>(agent: &AgentKey, route: &'v Value) -> Option<&'v str> {
    route["route"][0]["destination"]["host"].as_str().filter(|host| is_service_of(agent, host))?;
    Some(route["name"].as_str()?.rsplit_once(ADDED)?.1).filter(|name| RULE_NAMES.contains(name))
}

/// The routes for headers that Serin has added to these VirtualServices.
pub fn added_rules<'a>(agent: &AgentKey, virtual_services: impl IntoIterator<Item = &'a Object>) -> AddedRules {
    let routes = virtual_services.into_iter().filter_map(|it| it.spec()["http"].as_array()).flatten();
    AddedRules::read(routes.filter_map(|route| Some((added_for(agent, route)?, route))))
}

/// The load balancer of a DestinationRule that sends requests with the same value of a header to
/// the same pod.
pub fn sticky_load_balancer(header: &str) -> Value {
    json!({"consistentHash": {"httpHeaderName": header}})
}

/// The field of a VirtualService with its hosts.
pub const HOSTS: &str = "/spec/hosts";

/// A host that is not the Service of the agent, as the end of a sentence.
pub fn not_the_service(agent: &AgentKey, host: &str) -> String {
    let is_incomplete = service_host(agent).starts_with(&format!("{host}."));
    let hint = if is_incomplete { format!(" for Istio; write {:?}", agent.name) } else { String::new() };
    format!("{host:?}, which is not the Service of this agent{hint}")
}

/// Whether sidecars and waypoints follow a VirtualService, and not only gateways.
pub fn is_for_mesh(virtual_service: &Object) -> bool {
    let mut gateways = virtual_service.texts("/spec/gateways").peekable();
    gateways.peek().is_none() || gateways.any(|gateway| gateway == "mesh")
}

/// The subset of a destination in a route.
pub fn subset(destination: &Value) -> Option<&str> {
    destination.pointer("/destination/subset")?.as_str()
}

/// The weight of a destination in a route.
pub(crate) fn weight(destination: &Value) -> Option<Weight> {
    destination.get("weight").and_then(Value::as_u64).and_then(Weight::new)
}

/// Whether a DestinationRule is for the Service of the agent.
pub fn is_rule_of(agent: &AgentKey, destination_rule: &Object) -> bool {
    destination_rule.text("/spec/host").is_some_and(|host| is_service_of(agent, host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_weights_of_the_listed_routes_change() {
        let routing = IstioRouting::read(&json!({
            "virtualService": {"name": "web", "routes": ["primary"]}, "destinationRule": {"name": "web"},
        }));
        let destination =
            |subset: &str, weight: u32| json!({"destination": {"host": "web", "subset": subset}, "weight": weight});
        let routes = |stable: u32, candidate: u32| {
            let split =
                json!([destination("stable", stable), destination("canary", candidate), destination("blue", 0)]);
            let http = json!([
                {"name": "primary", "match": [{"uri": {"prefix": "/"}}], "route": split, "timeout": "5s"},
                {"name": "secondary", "route": [destination("stable", 100), destination("canary", 0)]},
                {"route": [destination("stable", 100), destination("canary", 0)]},
                {"name": "primary", "redirect": {"uri": "/"}},
            ]);
            Object::from_value(json!({
                "apiVersion": "networking.istio.io/v1", "kind": "VirtualService",
                "metadata": {"name": "web", "namespace": "shop"}, "spec": {"hosts": ["web"], "http": http},
            }))
            .unwrap()
        };
        let mut live = routes(100, 0);
        assert_eq!(routing.weight(&live), Some(Weight::ZERO));
        routing.set_weight(&mut live, Weight::new(30).unwrap());
        assert_eq!(live, routes(70, 30));
        assert_eq!(routing.weight(&live), Weight::new(30));
        let without_http = Object::from_value(json!({
            "apiVersion": "networking.istio.io/v1", "kind": "VirtualService",
            "metadata": {"name": "web"}, "spec": {"tcp": []},
        }));
        assert_eq!(routing.weight(&without_http.unwrap()), None);
    }
}
