//! `spec.rollout.trafficRouting.gateway`, and the weights in an HTTPRoute.
//!
//! Without traffic for the candidate, a rule names the agent's own Service, which then selects only
//! stable. Otherwise it names the Services of both tracks. The weights of these are multiples of
//! the original one, so Serin can restore a rule without any record of it.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::agent_runtime::text;
use crate::api::names::{candidate_deployment, stable_service};
use crate::api::split::{AddedRules, HeaderRouting, HeaderRule, Split, VARIANT_HEADER};
use crate::ids::{AgentKey, Weight};
use crate::object::Object;

/// The request header that marks a rule which Serin has added. Not all CRDs keep names of rules.
const RULE_HEADER: &str = "x-serin-rule";

/// The API allows 16 rules, and weights of up to a million.
const MAX_RULES: usize = 16;
const MAX_WEIGHT: u64 = 10_000;

/// `spec.rollout.trafficRouting.gateway`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewaySpec {
    /// The route with the weights.
    pub routing: GatewayRouting,
    /// `parentRefs` of a route that Serin creates.
    pub parents: Vec<Value>,
    /// Its `hostnames`.
    pub hostnames: Vec<Value>,
}

/// The HTTPRoute with the weights.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayRouting {
    /// The name of the user's route. `None`: Serin creates one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_route: Option<String>,
    /// The names of the rules to split. Empty: all that lead to the agent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<String>,
}

impl GatewaySpec {
    pub(crate) fn read(value: &Value) -> Self {
        let list = |pointer| value.pointer(pointer).and_then(Value::as_array).cloned().unwrap_or_default();
        let rules = list("/httpRoute/rules").iter().filter_map(Value::as_str).map(str::to_owned).collect();
        let routing = GatewayRouting { http_route: text(value, "/httpRoute/name"), rules };
        Self { routing, parents: list("/parentRefs"), hostnames: list("/hostnames") }
    }
}

/// The Services of an agent that a backend can name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Backend {
    Agent,
    Stable,
    Candidate,
}

fn backend_of(agent: &AgentKey, backend: &Value) -> Option<Backend> {
    let is = |field: &str, default: &str| backend[field].as_str().is_none_or(|it| it == default);
    let name = backend["name"]
        .as_str()
        .filter(|_| is("kind", "Service") && is("group", "") && is("namespace", &agent.namespace))?;
    // The header tells the backends of Serin from those that the user has written.
    let is_ours = header_of(backend, VARIANT_HEADER).is_some();
    match name {
        _ if name == agent.name => Some(Backend::Agent),
        _ if is_ours && name == stable_service(&agent.name) => Some(Backend::Stable),
        _ if is_ours && name == candidate_deployment(&agent.name) => Some(Backend::Candidate),
        _ => None,
    }
}

pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn weight_of(backend: &Value) -> u64 {
    backend["weight"].as_u64().unwrap_or(1)
}

/// The value that the filters of a backend give to a request header.
fn header_of<'v>(backend: &'v Value, name: &str) -> Option<&'v str> {
    let mut set = items(&backend["filters"]).iter().flat_map(|filter| items(&filter["requestHeaderModifier"]["set"]));
    set.find(|header| is_header(header, name))?["value"].as_str()
}

fn is_header(header: &Value, name: &str) -> bool {
    header["name"].as_str().is_some_and(|it| it.eq_ignore_ascii_case(name))
}

/// The name of the [`HeaderRule`] for which Serin has added a rule.
fn added_for<'v>(agent: &AgentKey, rule: &'v Value) -> Option<&'v str> {
    header_of(Some(&rule["backendRefs"][0]).filter(|it| backend_of(agent, it).is_some())?, RULE_HEADER)
}

/// The name of the agent for which Serin has added a rule. `None`: it is a rule of the user.
fn agent_of_copy(rule: &Value) -> Option<String> {
    let backend = Some(&rule["backendRefs"][0]).filter(|it| header_of(it, RULE_HEADER).is_some())?;
    Some(backend["name"].as_str()?.rsplit_once('-')?.0.to_owned())
}

impl GatewayRouting {
    fn is_for(&self, agent: &AgentKey, rule: &Value) -> bool {
        let is_listed = self.rules.is_empty() || self.rules.iter().any(|name| rule["name"] == **name);
        is_listed
            && added_for(agent, rule).is_none()
            && items(&rule["backendRefs"]).iter().any(|it| backend_of(agent, it).is_some())
    }

    /// The candidate's share, or the largest one if the rules differ. `None`: no rule leads to the
    /// agent.
    pub(crate) fn weight(&self, agent: &AgentKey, route: &Object) -> Option<Weight> {
        let of_rule = |rule: &Value| {
            let total = |is_counted: fn(Backend) -> bool| -> u64 {
                let backends = items(&rule["backendRefs"]).iter();
                backends.filter(|it| backend_of(agent, it).is_some_and(is_counted)).map(weight_of).sum()
            };
            Weight::new(total(|it| it == Backend::Candidate) * 100 / total(|_| true).max(1)).unwrap_or_default()
        };
        // A rule that was renamed keeps its split until Serin has restored it.
        let is_split = |rule: &Value| {
            items(&rule["backendRefs"]).iter().skip(1).any(|it| backend_of(agent, it) == Some(Backend::Candidate))
        };
        let rules = items(&route.spec()["rules"]).iter();
        rules.filter(|rule| self.is_for(agent, rule) || is_split(rule)).map(of_rule).max()
    }

    /// Why Serin cannot split the traffic with a route of the user. `None`: it can.
    pub(crate) fn problem(&self, agent: &AgentKey, route: &Object, headers: &HeaderRouting) -> Option<String> {
        let (key, rules) = (route.key(), restored(agent, items(&route.spec()["rules"])));
        if let Some(name) =
            self.rules.iter().find(|name| rules.iter().all(|it| it["name"] != ***name || !self.is_for(agent, it)))
        {
            return Some(format!("{key} has no rule {name:?} with the Service {} as its backend", agent.name));
        }
        let (service, mut needed) = (format!("the Service {}", agent.name), rules.len());
        if !rules.iter().any(|rule| self.is_for(agent, rule)) {
            return Some(format!("{key} has no rule with {service} as its backend"));
        }
        for (index, rule) in rules.iter().enumerate().filter(|(_, rule)| self.is_for(agent, rule)) {
            let rule_of_route =
                format!("rule {} of {key}", rule.get("name").map_or((index + 1).to_string(), Value::to_string));
            let Some(backend) = splittable(agent, rule) else {
                return Some(format!("in {rule_of_route}, only {service} may have a weight, from 1 to {MAX_WEIGHT}"));
            };
            if header_of(&rule["backendRefs"][backend], VARIANT_HEADER).is_some() {
                return Some(format!(
                    "{rule_of_route} sets the header {VARIANT_HEADER}; remove it, because Serin sets it"
                ));
            }
            needed += headers.largest_split().rules.len();
        }
        (needed > MAX_RULES)
            .then(|| format!("{key} would need {needed} rules, and can have {MAX_RULES}; split it in two"))
    }

    /// Writes a split into a route, in place of an earlier one. Everything else stays.
    pub(crate) fn set_split(&self, agent: &AgentKey, route: &mut Object, split: &Split) {
        let (mut rules, mut added) = (restored(agent, items(&route.spec()["rules"])), Vec::new());
        for rule in rules.iter_mut().filter(|rule| *split != Split::default() && self.is_for(agent, rule)) {
            let Some(index) = splittable(agent, rule) else { continue };
            let original = rule["backendRefs"][index].clone();
            let track = |is_candidate, percent: u32| {
                let mut backend = of_track(agent, &original, is_candidate);
                backend["weight"] = (weight_of(&original) * u64::from(percent)).into();
                backend
            };
            added.extend(
                split.rules.iter().filter_map(|header| for_header(rule, header, track(header.is_for_candidate, 1))),
            );
            let percent = split.weight.percent();
            if let Some(backends) = rule["backendRefs"].as_array_mut() {
                backends.splice(index..=index, [track(false, 100 - percent), track(true, percent)]);
            }
        }
        // Of two rules with equally many headers the first wins, so those of the user come first.
        // Agents that share the route must agree on the order of theirs.
        rules.append(&mut added);
        rules.sort_by_cached_key(agent_of_copy);
        if rules != items(&route.spec()["rules"]) {
            route.set(&["spec", "rules"], rules);
        }
    }
}

/// Whether a route also leads to other backends than the agent.
pub(crate) fn has_other_backends(agent: &AgentKey, route: &Object) -> bool {
    let mut backends = items(&route.spec()["rules"]).iter().flat_map(|rule| items(&rule["backendRefs"]));
    backends.any(|backend| backend_of(agent, backend).is_none())
}

/// The rules for headers that Serin has added to a route.
pub(crate) fn added_rules(agent: &AgentKey, route: &Object) -> AddedRules {
    AddedRules::read(items(&route.spec()["rules"]).iter().filter_map(|rule| Some((added_for(agent, rule)?, rule))))
}

/// The index of the agent's backend, if it gets all traffic of a restored rule.
fn splittable(agent: &AgentKey, rule: &Value) -> Option<usize> {
    let mut weighted = items(&rule["backendRefs"]).iter().enumerate().filter(|(_, backend)| weight_of(backend) > 0);
    let (index, backend) = weighted.next().filter(|_| weighted.next().is_none())?;
    (backend_of(agent, backend) == Some(Backend::Agent) && weight_of(backend) <= MAX_WEIGHT).then_some(index)
}

/// The rules as they were before [`GatewayRouting::set_split`].
fn restored(agent: &AgentKey, rules: &[Value]) -> Vec<Value> {
    let restore = |rule: &Value| {
        let (mut rule, backends) = (rule.clone(), items(&rule["backendRefs"]));
        let is_track = |backend: &&Value| backend_of(agent, backend).is_some_and(|it| it != Backend::Agent);
        if let Some(index) = backends.iter().position(|it| backend_of(agent, it) == Some(Backend::Stable)) {
            let mut original = backends[index].clone();
            original["name"] = agent.name.as_str().into();
            original["weight"] = backends.iter().filter(is_track).map(weight_of).sum::<u64>().div_ceil(100).into();
            set_header(&mut original, VARIANT_HEADER, None);
            let kept = |(i, backend): (usize, &Value)| {
                if i == index { Some(original.clone()) } else { (!is_track(&backend)).then(|| backend.clone()) }
            };
            rule["backendRefs"] = backends.iter().enumerate().filter_map(kept).collect();
        }
        rule
    };
    rules.iter().filter(|rule| added_for(agent, rule).is_none()).map(restore).collect()
}

fn of_track(agent: &AgentKey, original: &Value, is_candidate: bool) -> Value {
    let (name, variant) = match is_candidate {
        true => (candidate_deployment(&agent.name), "candidate"),
        false => (stable_service(&agent.name), "stable"),
    };
    let mut backend = original.clone();
    backend["name"] = name.into();
    set_header(&mut backend, VARIANT_HEADER, Some(variant));
    backend
}

/// Lets a backend set a request header, or no longer. It can have only one filter for that.
pub(crate) fn set_header(backend: &mut Value, name: &str, value: Option<&str>) {
    let mut filters = items(&backend["filters"]).to_vec();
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
    set_list(backend, "filters", filters);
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

/// A copy of `rule` for the requests with a header. `None`: it has its own condition for that one.
fn for_header(rule: &Value, header: &HeaderRule, mut backend: Value) -> Option<Value> {
    let kind = if header.is_regex { "RegularExpression" } else { "Exact" };
    let condition = json!({"name": header.header, "type": kind, "value": header.value});
    let is_same = |other: &Value| is_header(other, &header.header);
    let all = [json!({"path": {"type": "PathPrefix", "value": "/"}})];
    let matches = Some(items(&rule["matches"])).filter(|it| !it.is_empty()).unwrap_or(&all);
    let narrowed = matches.iter().filter(|it| !items(&it["headers"]).iter().any(is_same)).map(|it| {
        let mut narrowed = it.clone();
        narrowed["headers"] = items(&it["headers"]).iter().chain([&condition]).cloned().collect();
        narrowed
    });
    let (mut copy, matches) = (rule.clone(), narrowed.collect::<Vec<_>>());
    copy.as_object_mut().filter(|_| !matches.is_empty())?.remove("name");
    set_header(&mut backend, RULE_HEADER, Some(header.name));
    (copy["matches"], copy["backendRefs"]) = (matches.into(), json!([backend]));
    Some(copy)
}
