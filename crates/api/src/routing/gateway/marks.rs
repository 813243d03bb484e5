//! How Serin tells its backends and rules in an HTTPRoute from those of the user.
//!
//! Not all CRDs keep the names of rules, so a filter that sets a request header is the mark. It is
//! on the backend, or on the rule if the gateway has no filters on backends.

use serde_json::{Value, json};

use super::items;
use crate::names::{candidate_deployment, stable_service};
use crate::routing::split::{RULE_NAMES, VARIANT_HEADER};
use serin_base::ids::AgentKey;

/// The request header that says why Serin has added or changed a rule.
pub(super) const RULE_HEADER: &str = "x-serin-rule";

/// Its value in a rule of the user that Serin has split.
pub(super) const WEIGHTS: &str = "weights";

/// The Services of an agent that a backend can name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Backend {
    Agent,
    Stable,
    Candidate,
}

/// The backends of a rule, each with the Service of the agent that it names.
pub(super) fn backends<'a>(agent: &AgentKey, rule: &'a Value) -> impl Iterator<Item = (Option<Backend>, &'a Value)> {
    items(&rule["backendRefs"]).iter().map(move |backend| (service_of(agent, rule, backend), backend))
}

fn service_of(agent: &AgentKey, rule: &Value, backend: &Value) -> Option<Backend> {
    let is = |field: &str, default: &str| backend[field].as_str().is_none_or(|it| it == default);
    let name = backend["name"]
        .as_str()
        .filter(|_| is("kind", "Service") && is("group", "") && is("namespace", &agent.namespace))?;
    let is_ours = header_of(backend, VARIANT_HEADER).is_some() || header_of(rule, RULE_HEADER).is_some();
    match name {
        _ if name == agent.name => Some(Backend::Agent),
        _ if is_ours && name == stable_service(&agent.name) => Some(Backend::Stable),
        _ if is_ours && name == candidate_deployment(&agent.name) => Some(Backend::Candidate),
        _ => None,
    }
}

pub(super) fn weight_of(backend: &Value) -> u64 {
    backend["weight"].as_u64().unwrap_or(1)
}

/// The name of the header rule for which Serin has made this copy, for any agent.
fn purpose_of_copy(rule: &Value) -> Option<&str> {
    let purpose = header_of(&rule["backendRefs"][0], RULE_HEADER).or_else(|| header_of(rule, RULE_HEADER));
    purpose.filter(|purpose| RULE_NAMES.contains(purpose))
}

/// The same, if it is a copy for this agent.
pub(super) fn added_for<'v>(agent: &AgentKey, rule: &'v Value) -> Option<&'v str> {
    backends(agent, rule).next()?.0.and_then(|_| purpose_of_copy(rule))
}

/// The name of the agent for which Serin has added a rule. `None`: it is a rule of the user.
pub(super) fn agent_of_copy(rule: &Value) -> Option<String> {
    purpose_of_copy(rule)?;
    Some(rule["backendRefs"][0]["name"].as_str()?.rsplit_once('-')?.0.to_owned())
}

/// The rules as they were before Serin has split them for this agent.
pub(super) fn restored(agent: &AgentKey, rules: &[Value]) -> Vec<Value> {
    let restore = |rule: &Value| {
        let is_track = |service: Option<Backend>| service.is_some_and(|it| it != Backend::Agent);
        let Some(index) = backends(agent, rule).position(|(service, _)| service == Some(Backend::Stable)) else {
            return rule.clone();
        };
        let mut original = rule["backendRefs"][index].clone();
        let tracks = backends(agent, rule).filter(|(service, _)| is_track(*service));
        original["name"] = agent.name.as_str().into();
        original["weight"] = tracks.map(|(_, backend)| weight_of(backend)).sum::<u64>().div_ceil(100).into();
        set_header(&mut original, VARIANT_HEADER, None);
        let kept = |(i, (service, backend)): (usize, (_, &Value))| {
            if i == index { Some(original.clone()) } else { (!is_track(service)).then(|| backend.clone()) }
        };
        let mut restored = rule.clone();
        restored["backendRefs"] = backends(agent, rule).enumerate().filter_map(kept).collect();
        if header_of(rule, RULE_HEADER).is_some() {
            set_header(&mut restored, RULE_HEADER, None);
        }
        restored
    };
    rules.iter().filter(|rule| added_for(agent, rule).is_none()).map(restore).collect()
}

/// The value that the filters of a backend or a rule give to a request header.
pub(super) fn header_of<'v>(parent: &'v Value, name: &str) -> Option<&'v str> {
    let mut set = items(&parent["filters"]).iter().flat_map(|filter| items(&filter["requestHeaderModifier"]["set"]));
    set.find(|header| is_header(header, name))?["value"].as_str()
}

pub(super) fn is_header(header: &Value, name: &str) -> bool {
    header["name"].as_str().is_some_and(|it| it.eq_ignore_ascii_case(name))
}

/// Lets a backend or a rule set a request header, or no longer. It can have one filter for that.
pub fn set_header(parent: &mut Value, name: &str, value: Option<&str>) {
    let mut filters = items(&parent["filters"]).to_vec();
    let index = filters.iter().position(|filter| filter["type"] == "RequestHeaderModifier").unwrap_or_else(|| {
        filters.push(json!({"type": "RequestHeaderModifier", "requestHeaderModifier": {}}));
        filters.len() - 1
    });
    let modifier = &mut filters[index]["requestHeaderModifier"];
    let others = items(&modifier["set"]).iter().filter(|header| !is_header(header, name)).cloned();
    let set = others.chain(value.map(|value| json!({"name": name, "value": value}))).collect();
    set_list(modifier, "set", set);
    if *modifier == json!({}) {
        filters.remove(index);
    }
    set_list(parent, "filters", filters);
}

/// Sets a list, or removes an empty one.
fn set_list(parent: &mut Value, field: &str, list: Vec<Value>) {
    if let Some(fields) = parent.as_object_mut() {
        if list.is_empty() {
            fields.remove(field)
        } else {
            fields.insert(field.to_owned(), list.into())
        };
    }
}
