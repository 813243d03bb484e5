//! The DestinationRules that would take the subsets of an agent away from some callers. A route to
//! a missing subset fails each request.
//!
//! A proxy uses the rules of one namespace: its own if a rule there matches the host, else that of
//! the Service, else the root namespace. Among these, it uses the rules with the most specific
//! host. Istio merges them if they have the same `exportTo` and no `workloadSelector`, and keeps
//! the oldest subset of each name.

use std::sync::Arc;

use serde_json::{Value, json};

use super::lookups::{HOST, is_wildcard_rule};
use crate::input::world::World;
use serin_api::IstioRouting;
use serin_api::names::TRACK_LABEL;
use serin_api::routing::istio_hosts::{ROOT_NAMESPACES, exports, is_public, matches_service};
use serin_api::workload::service_key;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey, items};
use serin_workload::AgentSide;

pub(super) struct SubsetConflict<'a> {
    pub(super) rule: &'a Object,
    pub(super) message: String,
}

/// The first rule that conflicts with the DestinationRule of `routing`, which need not exist yet.
pub(super) fn conflict<'a>(world: &'a World, routing: &IstioRouting) -> Option<SubsetConflict<'a>> {
    let service = service_key(&world.agent);
    let key = ObjectKey::new(Kind::DESTINATION_RULE, &service.namespace, &routing.destination_rule);
    let mut others = Vec::from_iter(world.found(Kind::DESTINATION_RULE).map(AsRef::as_ref));
    others.retain(|rule| {
        let is_read = rule.namespace() == service.namespace || goes_first_in_its_namespace(rule);
        is_read && !rule.is_named_by(&key) && matches_service(&service, rule.namespace(), host(rule))
    });
    if others.is_empty() {
        return None;
    }
    let planned = own_rule(&key, &service.name, routing);
    let own = world.routers.user_objects.iter().find(|rule| rule.is_named_by(&key)).map_or(&planned, AsRef::as_ref);
    others.iter().find_map(|rule| {
        let beside = others.iter().copied().chain([own]).filter(|other| other.namespace() == rule.namespace());
        let effect = effect(rule, &Vec::from_iter(beside), own, routing)?;
        Some(SubsetConflict { rule, message: format!("{} {effect}", rule.key()) })
    })
}

/// The subsets of both versions.
pub fn version_subsets(routing: &IstioRouting) -> Vec<Value> {
    let subset = |name: &str, side: AgentSide| json!({"name": name, "labels": {TRACK_LABEL: side.label()}});
    vec![subset(&routing.stable_subset, AgentSide::Stable), subset(&routing.candidate_subset, AgentSide::Candidate)]
}

/// The `trafficPolicy` that a new rule for the Service would hide, such as a mesh-wide TLS mode.
pub fn hidden_policy<'a>(service: &AgentKey, others: impl Iterator<Item = &'a Arc<Object>>) -> Option<&'a Value> {
    let is_beside = |rule: &Object| rule.namespace() == service.namespace;
    let matching = others.filter(|rule| {
        rule.is_of(&Kind::DESTINATION_RULE)
            && (is_beside(rule) || ROOT_NAMESPACES.contains(&rule.namespace()))
            && is_public(rule)
            && !has_selector(rule)
            && matches_service(service, rule.namespace(), host(rule))
    });
    let used = matching.max_by_key(|rule| (is_beside(rule), specificity(rule)))?;
    let is_merged = is_beside(used) && !is_wildcard_rule(used);
    if is_merged { None } else { used.at("/spec/trafficPolicy") }
}

fn own_rule(key: &ObjectKey, host: &str, routing: &IstioRouting) -> Object {
    let mut rule = Object::bare(key);
    rule.set(&["spec"], json!({"host": host, "subsets": version_subsets(routing)}));
    rule
}

/// What `rule` does to the subsets in `own`. `beside` has all matching rules in its namespace.
fn effect(rule: &Object, beside: &[&Object], own: &Object, routing: &IstioRouting) -> Option<String> {
    if beside.iter().any(|other| specificity(other) > specificity(rule)) {
        return None;
    }
    let names = [&routing.stable_subset, &routing.candidate_subset];
    let is_redefined = |name: &&String| labels(rule, name).is_some_and(|found| Some(found) != labels(own, name));
    if let Some(name) = names.into_iter().find(is_redefined) {
        return Some(format!(
            "has a subset {name:?} with other labels; remove it, or set `stableSubset` and `candidateSubset`"
        ));
    }
    let merged = || beside.iter().filter(|other| is_merged(rule, other));
    if names.into_iter().all(|name| merged().any(|other| labels(other, name).is_some())) {
        return None;
    }
    let (callers, fix) = if rule.namespace() != own.namespace() {
        ("callers in its namespace", "a rule there whose host is the Service's full name")
    } else if has_selector(rule) {
        ("the callers that it selects", "that rule")
    } else {
        ("callers, because it has another `exportTo`", "that rule")
    };
    let [stable, candidate] = names;
    Some(format!("hides the subsets {stable:?} and {candidate:?} from {callers}; add them to {fix}"))
}

/// Whether the proxies in the namespace of a rule prefer it to the rules beside the Service.
fn goes_first_in_its_namespace(rule: &Object) -> bool {
    let exports = exports(rule);
    let is_own = |namespace: &&str| *namespace == "." || *namespace == rule.namespace();
    if has_selector(rule) {
        true
    } else if ROOT_NAMESPACES.contains(&rule.namespace()) {
        !exports.is_empty() && exports.iter().all(is_own)
    } else {
        is_public(rule) || exports.iter().any(is_own)
    }
}

fn is_merged(rule: &Object, other: &Object) -> bool {
    specificity(rule) == specificity(other)
        && exports(rule) == exports(other)
        && rule.spec()["workloadSelector"] == other.spec()["workloadSelector"]
}

fn specificity(rule: &Object) -> usize {
    if is_wildcard_rule(rule) { host(rule).len() } else { usize::MAX }
}

fn has_selector(rule: &Object) -> bool {
    !rule.spec()["workloadSelector"].is_null()
}

fn host(rule: &Object) -> &str {
    rule.text(HOST).unwrap_or_default()
}

fn labels<'a>(rule: &'a Object, name: &str) -> Option<&'a Value> {
    items(&rule.spec()["subsets"]).find(|subset| subset["name"] == name).map(|subset| &subset["labels"])
}
