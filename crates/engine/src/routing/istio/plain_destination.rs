//! A route of the user can have a third destination: the agent's Service without a subset.
//!
//! With the preset, that *plain* destination has all the weight between rollouts. Istio ignores a
//! destination with weight 0, so requests then depend neither on a subset nor on Serin's pods.

use serde_json::Value;

use serin_api::preset::Preset;
use serin_api::routing::istio::{IstioRouting, subset};
use serin_api::routing::istio_hosts::{leads_to, used_destinations};
use serin_api::workload::service_key;
use serin_base::ids::AgentKey;
use serin_base::object::{Object, items};

/// The plain destinations in the listed routes of an agent.
pub(crate) struct PlainDestinations<'a> {
    service: AgentKey,
    routing: &'a IstioRouting,
}

impl<'a> PlainDestinations<'a> {
    /// `None`: for this agent, a plain destination is like any other.
    pub(crate) fn of(agent: &Object, routing: &'a IstioRouting) -> Option<Self> {
        Preset::of(agent).safeguards().avoids_subsets.then(|| Self { service: service_key(agent), routing })
    }

    /// Whether each listed route has one.
    pub(crate) fn are_in_all_routes(&self, virtual_service: &Object) -> bool {
        let mut routes = self.routing.listed_routes(virtual_service);
        self.is_named(virtual_service) && routes.all(|route| self.positions(route).is_some())
    }

    /// Whether one of them gets requests.
    pub(crate) fn are_used(&self, virtual_service: &Object) -> bool {
        let mut used = self.routing.listed_routes(virtual_service).flat_map(used_destinations);
        self.is_named(virtual_service) && used.any(|destination| self.is_plain(destination))
    }

    /// Whether the listed routes exist, and use their subsets.
    pub(crate) fn are_disabled(&self, virtual_service: &Object) -> bool {
        self.routing.weight(virtual_service).is_some() && !self.are_used(virtual_service)
    }

    /// Gives their weight to the stable subset.
    pub(crate) fn disable(&self, virtual_service: &mut Object) {
        self.edit_routes(virtual_service, |destinations, at| move_weight(destinations, at.plain, at.stable));
    }

    /// Gives them the weight of the stable subset.
    pub(crate) fn enable(&self, virtual_service: &mut Object) {
        self.edit_routes(virtual_service, |destinations, at| move_weight(destinations, at.stable, at.plain));
    }

    fn edit_routes(&self, virtual_service: &mut Object, edit: impl Fn(&mut Value, DestinationPositions)) {
        if !self.is_named(virtual_service) {
            return;
        }
        let http = virtual_service.fields_mut().get_mut("spec").and_then(|spec| spec.get_mut("http")?.as_array_mut());
        for route in http.into_iter().flatten().filter(|route| self.routing.lists(route)) {
            if let Some(positions) = self.positions(route) {
                edit(&mut route["route"], positions);
            }
        }
    }

    /// `None`: the route has no plain destination, or Serin does not manage it, as in a failover.
    fn positions(&self, route: &Value) -> Option<DestinationPositions> {
        let plain = items(&route["route"]).position(|destination| self.is_plain(destination))?;
        let stable =
            items(&route["route"]).position(|destination| subset(destination) == Some(&self.routing.stable_subset))?;
        let mut split = route.clone();
        move_weight(&mut split["route"], plain, stable);
        self.routing.why_unmanaged(&self.service, &split).is_none().then_some(DestinationPositions { plain, stable })
    }

    fn is_plain(&self, destination: &Value) -> bool {
        subset(destination).is_none() && leads_to(&self.service, &self.service.namespace, destination)
    }

    fn is_named(&self, virtual_service: &Object) -> bool {
        virtual_service.name() == self.routing.virtual_service
    }
}

#[derive(Clone, Copy)]
struct DestinationPositions {
    plain: usize,
    stable: usize,
}

fn move_weight(destinations: &mut Value, from: usize, to: usize) {
    let weight = |position: usize| destinations[position]["weight"].as_u64().unwrap_or(0);
    if weight(from) > 0 {
        destinations[to]["weight"] = weight(from).saturating_add(weight(to)).into();
        destinations[from]["weight"] = 0.into();
    }
}
