//! The mode `external`, for an app that users reach through an Istio ingress gateway. Pure.

use std::sync::Arc;

use serde_json::{Value, json};

use super::values::SerinValues;
use serin_api::IstioRouting;
use serin_api::istio::{HOSTS, is_for_mesh, is_rule_of, subset};
use serin_api::routing::istio_hosts::{leads_to, used_destinations};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey, items};
use serin_engine::routing::istio::{hidden_policy, version_subsets};
use serin_manifest::decision::edit::render_object;

/// What the ingress routes of a Service add to the plan. Empty if there are none.
#[derive(Default)]
pub(crate) struct IngressSetup {
    /// `spec.rollout.trafficRouting`.
    pub(crate) traffic_routing: Option<Value>,
    pub(crate) destination_rule: Option<Object>,
    /// The step in which the user changes the routes.
    pub(crate) first_step: String,
    pub(crate) notes: Vec<String>,
}

impl IngressSetup {
    pub(crate) fn find(service: &AgentKey, objects: &[Arc<Object>], values: &SerinValues) -> Self {
        if !values.allows_istio() {
            return Self::default();
        }
        let found = Vec::from_iter(objects.iter().filter(|object| is_ingress_of(service, object)));
        let chosen = found
            .iter()
            .find(|routes| routes.namespace() == service.namespace && !splittable(service, routes).is_empty());
        let mut setup = chosen.map(|routes| Self::of(service, routes, objects)).unwrap_or_default();
        for other in found.iter().filter(|other| Some(*other) != chosen) {
            setup.notes.push(format!(
                "the users of {} will not get the weights; Serin sets them in one VirtualService in namespace {}, \
                 so move the route there or delegate to it, with only this Service as its destination",
                other.key(),
                service.namespace
            ));
        }
        setup
    }

    fn of(service: &AgentKey, virtual_service: &Object, objects: &[Arc<Object>]) -> Self {
        let is_rule = |rule: &&Arc<Object>| {
            rule.is_of(&Kind::DESTINATION_RULE) && rule.namespace() == service.namespace && is_rule_of(service, rule)
        };
        let rules = Vec::from_iter(objects.iter().filter(is_rule));
        let routes = splittable(service, virtual_service);
        let names = Vec::from_iter(routes.iter().map(|route| &route.name));
        let mut istio = json!({
            "virtualService": {"name": virtual_service.name(), "routes": names},
            "destinationRule": {"name": format!("{}-versions", service.name)},
        });
        let usual = IstioRouting::read(&istio);
        let mut taken = rules.iter().flat_map(|rule| rule.texts("/spec/subsets/*/name"));
        if taken.any(|name| name == usual.stable_subset || name == usual.candidate_subset) {
            istio["destinationRule"]["stableSubset"] = format!("serin-{}", usual.stable_subset).into();
            istio["destinationRule"]["candidateSubset"] = format!("serin-{}", usual.candidate_subset).into();
        }
        let routing = IstioRouting::read(&istio);

        let mut rule =
            Object::bare(&ObjectKey::new(Kind::DESTINATION_RULE, &service.namespace, &routing.destination_rule));
        // Istio merges only rules with the same `exportTo`.
        let exports = rules.first().and_then(|other| other.at("/spec/exportTo"));
        rule.set(&["spec"], json!({"host": service.name, "exportTo": exports, "subsets": version_subsets(&routing)}));
        rule.set(&["spec", "trafficPolicy"], hidden_policy(service, objects.iter()).cloned());
        rule.remove_nulls();
        Self {
            traffic_routing: Some(json!({"istio": istio})),
            destination_rule: Some(rule),
            first_step: first_step(virtual_service, &routes, &routing),
            notes: notes(service, virtual_service, &routes),
        }
    }
}

/// An HTTP route that sends all its requests to the Service.
struct IngressRoute<'a> {
    index: usize,
    /// Its own name, or a new one.
    name: String,
    destination: &'a Value,
}

/// A delegate has neither hosts nor gateways.
fn is_ingress_of(service: &AgentKey, object: &Object) -> bool {
    let is_ingress =
        object.texts("/spec/gateways").any(|gateway| gateway != "mesh") || object.texts(HOSTS).next().is_none();
    let mut destinations = items(&object.spec()["http"]).flat_map(used_destinations);
    object.is_of(&Kind::VIRTUAL_SERVICE)
        && is_ingress
        && destinations.any(|used| leads_to(service, object.namespace(), used))
}

fn splittable<'a>(service: &AgentKey, virtual_service: &'a Object) -> Vec<IngressRoute<'a>> {
    let mut found = Vec::new();
    for (index, route) in items(&virtual_service.spec()["http"]).enumerate() {
        let Some(destination) = used_destinations(route).next() else { continue };
        if used_destinations(route).all(|used| leads_to(service, &service.namespace, used)) {
            let name = route["name"].as_str().map_or_else(|| format!("{}-{index}", service.name), str::to_owned);
            found.push(IngressRoute { index, name, destination });
        }
    }
    found
}

fn first_step(virtual_service: &Object, routes: &[IngressRoute<'_>], routing: &IstioRouting) -> String {
    let mut lines =
        vec![format!("First, change {}, and deploy that. Serin then changes only the weights.", virtual_service.key())];
    for route in routes {
        let destination = |subset: Option<&str>, weight: u8| {
            let mut destination = route.destination.clone();
            json_patch::merge(&mut destination, &json!({"destination": {"subset": subset}, "weight": weight}));
            destination
        };
        let destinations = [
            destination(None, 100),
            destination(Some(&routing.stable_subset), 0),
            destination(Some(&routing.candidate_subset), 0),
        ];
        lines.push(format!("   Set these fields of spec.http[{}]:", route.index));
        let fields = render_object(&json!({"name": route.name, "route": destinations}));
        lines.extend(fields.lines().map(|line| format!("     {line}")));
    }
    lines.push(
        "   A tool that applies it must ignore the weights, and Helm 4 needs --force-conflicts.\n   \
         See \"Keep your tool from resetting the weights\" in docs/guides/traffic.md.\n\n"
            .to_owned(),
    );
    lines.join("\n")
}

fn notes(service: &AgentKey, virtual_service: &Object, routes: &[IngressRoute<'_>]) -> Vec<String> {
    let key = virtual_service.key();
    let mut notes = Vec::new();
    if !is_for_mesh(virtual_service) {
        notes.push(format!(
            "the weights apply to the users of {key}; for callers in the mesh too, \
             add `mesh` to its `gateways` and `{}` to its `hosts`",
            service.name
        ));
    }
    if let Some(name) = routes.iter().find_map(|route| subset(route.destination)) {
        notes.push(format!(
            "the change of {key} below replaces subset {name:?}; check that all pods of Service {service} may get its requests"
        ));
    }
    notes
}
