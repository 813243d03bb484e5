//! `spec.rollout.trafficRouting.gateway`, and the weights in an HTTPRoute.
//!
//! Without traffic for the candidate, a rule names the agent's own Service, which then selects only
//! stable. Otherwise it names the Services of both tracks. The weights of these are multiples of
//! the original one, so Serin can restore a rule without any record of it.

mod marks;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::names::{candidate_deployment, stable_service};
use crate::reader::text;
use crate::routing::split::{AddedRules, HeaderRouting, HeaderRule, Split, VARIANT_HEADER};
pub use marks::set_header;
use marks::{
    Backend, RULE_HEADER, WEIGHTS, added_for, agent_of_copy, backends, header_of, is_header, restored, weight_of,
};
use serin_base::ids::{AgentKey, Weight};
use serin_base::object::Object;

/// The field of an agent.
pub const FIELD: &str = "/spec/rollout/trafficRouting/gateway";

/// Its field with the timeout of Serin's own route.
pub const TIMEOUT: &str = "/spec/rollout/trafficRouting/gateway/timeout";

/// The API allows 16 rules with 128 matches in all, and weights of up to a million.
const MAX_RULES: usize = 16;
const MAX_MATCHES: usize = 128;
const MAX_WEIGHT: u64 = 10_000;

/// `spec.rollout.trafficRouting.gateway`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewaySpec {
    /// The route with the weights.
    pub routing: GatewayRouting,
    /// `parentRefs` of a route that Serin creates.
    pub parents: Vec<Value>,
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
    pub fn read(value: &Value) -> Self {
        let list = |pointer| value.pointer(pointer).and_then(Value::as_array).cloned().unwrap_or_default();
        let rules = list("/httpRoute/rules").iter().filter_map(Value::as_str).map(str::to_owned).collect();
        let routing = GatewayRouting { http_route: text(value, "/httpRoute/name"), rules };
        Self { routing, parents: list("/parentRefs"), hostnames: list("/hostnames") }
    }
}

/// How Serin may write a split into a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SplitForm {
    /// Whether each backend gets a filter that sets [`VARIANT_HEADER`].
    pub has_backend_filters: bool,
    /// Whether a rule with a name gets copies. They have no name, so they escape each policy that
    /// targets the rule by it.
    pub copies_named_rules: bool,
}

impl SplitForm {
    /// The form that an agent asks for.
    pub fn of_agent(agent: &Object) -> Self {
        let gateway = agent.at(FIELD).unwrap_or(&Value::Null);
        Self {
            has_backend_filters: gateway["backendFilters"] != false,
            copies_named_rules: gateway["httpRoute"]["copyNamedRules"] == true,
        }
    }
}

pub fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

impl GatewayRouting {
    fn is_for(&self, agent: &AgentKey, rule: &Value) -> bool {
        let is_listed = self.rules.is_empty() || self.rules.iter().any(|name| rule["name"] == **name);
        is_listed && added_for(agent, rule).is_none() && backends(agent, rule).any(|(service, _)| service.is_some())
    }

    /// The rules that lead to the agent, as they are without a split.
    pub fn own_rules(&self, agent: &AgentKey, route: &Object) -> Vec<Value> {
        restored(agent, rules_of(route)).into_iter().filter(|rule| self.is_for(agent, rule)).collect()
    }

    /// The name of the first such rule that has one.
    pub fn named_rule(&self, agent: &AgentKey, route: &Object) -> Option<String> {
        self.own_rules(agent, route).iter().find_map(|rule| text(rule, "/name"))
    }

    /// The form of the split that a live route has.
    pub fn live_form(&self, agent: &AgentKey, route: &Object) -> SplitForm {
        let mut own = rules_of(route).iter().filter(|rule| self.is_for(agent, rule));
        let has_copies = rules_of(route).iter().any(|rule| added_for(agent, rule).is_some());
        SplitForm {
            has_backend_filters: own.all(|rule| header_of(rule, RULE_HEADER).is_none()),
            copies_named_rules: has_copies && self.named_rule(agent, route).is_some(),
        }
    }

    /// The candidate's share, or the largest one if the rules differ. `None`: no rule leads to the
    /// agent.
    pub fn weight(&self, agent: &AgentKey, route: &Object) -> Option<Weight> {
        let of_rule = |rule: &Value| {
            let total = |is_counted: fn(Backend) -> bool| -> u64 {
                let counted = backends(agent, rule).filter(|(service, _)| service.is_some_and(is_counted));
                counted.map(|(_, backend)| weight_of(backend)).sum()
            };
            Weight::new(total(|it| it == Backend::Candidate) * 100 / total(|_| true).max(1)).unwrap_or_default()
        };
        // A rule that was renamed keeps its split until Serin has restored it.
        let is_split = |rule: &Value| backends(agent, rule).skip(1).any(|(it, _)| it == Some(Backend::Candidate));
        rules_of(route).iter().filter(|rule| self.is_for(agent, rule) || is_split(rule)).map(of_rule).max()
    }

    /// Why Serin cannot split the traffic with a route of the user. `None`: it can.
    pub fn problem(
        &self,
        agent: &AgentKey,
        route: &Object,
        headers: &HeaderRouting,
        form: SplitForm,
    ) -> Option<String> {
        let (key, rules) = (route.key(), restored(agent, rules_of(route)));
        if let Some(name) =
            self.rules.iter().find(|name| rules.iter().all(|it| it["name"] != ***name || !self.is_for(agent, it)))
        {
            return Some(format!("{key} has no rule {name:?} with the Service {} as its backend", agent.name));
        }
        let service = format!("the Service {}", agent.name);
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
        }
        let (split, mut largest) = (headers.largest_split(), route.clone());
        if let Some(name) =
            self.named_rule(agent, route).filter(|_| !split.rules.is_empty() && !form.copies_named_rules)
        {
            return Some(format!("{}; {CONFIRM_COPIES}", escapes_policies(&name, &key.name)));
        }
        self.set_split(agent, &mut largest, &split, form);
        let matches = rules_of(&largest).iter().map(|rule| items(&rule["matches"]).len().max(1)).sum();
        let needs = [("rules", rules_of(&largest).len(), MAX_RULES), ("matches", matches, MAX_MATCHES)];
        let (what, needed, limit) = needs.into_iter().find(|(_, needed, limit)| needed > limit)?;
        Some(format!("{key} would need {needed} {what}, and can have {limit}; split it in two"))
    }

    /// Writes a split into a route, in place of an earlier one. Everything else stays. A split that
    /// needs copies which `form` forbids is left out.
    pub fn set_split(&self, agent: &AgentKey, route: &mut Object, split: &Split, form: SplitForm) {
        let may_copy = || form.copies_named_rules || self.named_rule(agent, route).is_none();
        let is_split = *split != Split::default() && (split.rules.is_empty() || may_copy());
        let (mut rules, mut added) = (restored(agent, rules_of(route)), Vec::new());
        for rule in rules.iter_mut().filter(|rule| is_split && self.is_for(agent, rule)) {
            let Some(index) = splittable(agent, rule) else { continue };
            let original = rule["backendRefs"][index].clone();
            let track = |is_candidate, percent: u32| {
                let mut backend = of_track(agent, &original, is_candidate, form);
                backend["weight"] = (weight_of(&original) * u64::from(percent)).into();
                backend
            };
            let copy = |header: &HeaderRule| for_header(rule, header, track(header.is_for_candidate, 1), form);
            added.extend(split.rules.iter().filter_map(copy));
            let percent = split.weight.percent();
            if let Some(backends) = rule["backendRefs"].as_array_mut() {
                backends.splice(index..=index, [track(false, 100 - percent), track(true, percent)]);
            }
            if !form.has_backend_filters {
                set_header(rule, RULE_HEADER, Some(WEIGHTS));
            }
        }
        // Of two rules with equally many headers the first wins, so those of the user come first.
        // Agents that share the route must agree on the order of theirs.
        rules.append(&mut added);
        rules.sort_by_cached_key(agent_of_copy);
        if rules != rules_of(route) {
            route.set(&["spec", "rules"], rules);
        }
    }
}

/// Why a named rule gets no copies for headers.
pub fn escapes_policies(rule: &str, route: &str) -> String {
    format!(
        "pinVersion and previewHeader need copies of rule {rule:?} of HTTPRoute {route:?}, and a policy that targets the \
         rule by its name would not apply to them"
    )
}

/// What to do about that.
pub const CONFIRM_COPIES: &str =
    "attach such policies to the whole route, then set trafficRouting.gateway.httpRoute.copyNamedRules to true";

fn rules_of(route: &Object) -> &[Value] {
    items(&route.spec()["rules"])
}

/// Whether a route also leads to other backends than the agent.
pub fn has_other_backends(agent: &AgentKey, route: &Object) -> bool {
    rules_of(route).iter().flat_map(|rule| backends(agent, rule)).any(|(service, _)| service.is_none())
}

/// The rules for headers that Serin has added to a route.
pub fn added_rules(agent: &AgentKey, route: &Object) -> AddedRules {
    AddedRules::read(rules_of(route).iter().filter_map(|rule| Some((added_for(agent, rule)?, rule))))
}

/// The index of the agent's backend, if it gets all traffic of a restored rule.
fn splittable(agent: &AgentKey, rule: &Value) -> Option<usize> {
    let mut weighted = backends(agent, rule).enumerate().filter(|(_, (_, backend))| weight_of(backend) > 0);
    let (index, (service, backend)) = weighted.next().filter(|_| weighted.next().is_none())?;
    (service == Some(Backend::Agent) && weight_of(backend) <= MAX_WEIGHT).then_some(index)
}

fn of_track(agent: &AgentKey, original: &Value, is_candidate: bool, form: SplitForm) -> Value {
    let (name, variant) = match is_candidate {
        true => (candidate_deployment(&agent.name), "candidate"),
        false => (stable_service(&agent.name), "stable"),
    };
    let mut backend = original.clone();
    backend["name"] = name.into();
    if form.has_backend_filters {
        set_header(&mut backend, VARIANT_HEADER, Some(variant));
    }
    backend
}

/// A copy of `rule` for the requests with a header. `None`: it has its own condition for that one.
fn for_header(rule: &Value, header: &HeaderRule, mut backend: Value, form: SplitForm) -> Option<Value> {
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
    set_header(if form.has_backend_filters { &mut backend } else { &mut copy }, RULE_HEADER, Some(header.name));
    (copy["matches"], copy["backendRefs"]) = (matches.into(), json!([backend]));
    Some(copy)
}
