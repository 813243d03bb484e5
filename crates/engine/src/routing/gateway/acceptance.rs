//! Whether the parents of an HTTPRoute follow it, by its status.

use serde_json::Value;

use serin_api::routing::gateway::{has_other_backends, items};
use serin_base::ids::AgentKey;
use serin_base::object::Object;
use serin_base::text::shorten;

/// How many characters of a gateway's message are quoted.
const MAX_QUOTE: usize = 400;

/// A problem that a parent reports for the newest generation of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RouteObjection {
    pub(super) kind: ObjectionKind,
    /// Names the parent and the route, and quotes the reason.
    pub(super) text: String,
}

/// From the least to the most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ObjectionKind {
    /// A backend is missing, which may be one that has nothing to do with the agent.
    SomeBackend,
    /// The parent has said nothing.
    Silent,
    /// The parent has dropped rules, or keeps an earlier generation.
    SomeRules,
    /// A backend of the agent cannot be used.
    OwnBackend,
    Refused,
}

/// The objections of all parents.
pub(super) fn objections(agent: &AgentKey, route: &Object) -> Vec<RouteObjection> {
    match items(&route.spec()["parentRefs"]) {
        [] => vec![RouteObjection {
            kind: ObjectionKind::OwnBackend,
            text: format!("{} has no `parentRefs`", route.key()),
        }],
        parents => parents.iter().flat_map(|parent| of_parent(agent, route, parent)).collect(),
    }
}

/// Whether the route is in effect for the agent's requests.
pub(super) fn is_in_effect(agent: &AgentKey, route: &Object) -> bool {
    objections(agent, route).iter().all(|objection| objection.kind == ObjectionKind::SomeBackend)
}

fn of_parent(agent: &AgentKey, route: &Object, parent: &Value) -> Vec<RouteObjection> {
    let namespace = |parent: &Value| parent["namespace"].as_str().unwrap_or(route.namespace()).to_owned();
    let id = |parent: &Value| (namespace(parent), ["name", "sectionName", "port"].map(|it| parent[it].clone()));
    let statuses = route.at("/status/parents").map(items).unwrap_or_default();
    let of_parent = statuses.iter().filter(|status| id(&status["parentRef"]) == id(parent));
    let conditions = of_parent.flat_map(|status| items(&status["conditions"]));
    // The generation is optional, and Linkerd leaves it out.
    let current = conditions.filter(|it| it["observedGeneration"].as_i64().is_none_or(|it| it == route.generation()));
    let find = |kind: &str, status: &str| current.clone().find(|it| it["type"] == kind && it["status"] == status);
    let (name, key) = (format!("{}/{}", namespace(parent), parent["name"].as_str().unwrap_or_default()), route.key());
    let backend = if has_other_backends(agent, route) { ObjectionKind::SomeBackend } else { ObjectionKind::OwnBackend };
    let faults = [
        (find("Accepted", "False"), ObjectionKind::Refused, "refuses"),
        (find("ResolvedRefs", "False"), backend, "cannot use a backend of"),
        (find("PartiallyInvalid", "True"), ObjectionKind::SomeRules, "ignores a part of"),
    ];
    let objection = |(condition, kind, verb): (Option<&Value>, _, _)| {
        Some(RouteObjection { kind, text: format!("{name} {verb} {key}: {}", reason(condition?)) })
    };
    let is_silent = find("Accepted", "True").or(find("Accepted", "False")).is_none();
    let silence = is_silent
        .then(|| RouteObjection { kind: ObjectionKind::Silent, text: format!("{name} has not accepted {key}") });
    faults.into_iter().filter_map(objection).chain(silence).collect()
}

fn reason(condition: &Value) -> String {
    let parts = ["reason", "message"].into_iter().filter_map(|field| condition[field].as_str());
    shorten(&parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": "), MAX_QUOTE)
}
