//! `spec.rollout.candidate` of an AgentRuntime.

use serde_json::{Map, Value};

use serin_api::DEFAULT_ROLE;
use serin_base::object::Object;

use super::{Decision, PlannedObject};

/// Why a decision is void if the manifest has another candidate.
pub(super) const REPLACED: &str = "the manifest has a different candidate now";

pub(super) fn find(agent: &Object) -> Option<&Value> {
    agent.at("/spec/rollout/candidate").filter(|candidate| !candidate.is_null())
}

/// Removes the candidate that `decision` is about.
pub(super) fn without(decision: &Decision, agent: &Object) -> PlannedObject {
    let Some(candidate) = find(agent) else { return PlannedObject::Unchanged };
    if !equals_without_defaults(candidate, &decision.candidate) {
        return decision.void(REPLACED);
    }
    let mut agent = agent.clone();
    remove(&mut agent);
    PlannedObject::Changed(agent)
}

pub(super) fn remove(agent: &mut Object) {
    let rollout = agent.fields_mut().get_mut("spec").and_then(|spec| spec.get_mut("rollout"));
    if let Some(Value::Object(rollout)) = rollout {
        rollout.remove("candidate");
    }
}

/// Whether two values are equal for the API server, which treats empty fields and defaults as
/// absent.
pub(crate) fn equals_without_defaults(a: &Value, b: &Value) -> bool {
    without_defaults(a) == without_defaults(b)
}

fn without_defaults(value: &Value) -> Value {
    match value {
        Value::Object(map) => {
            let fields = map.iter().filter(|(key, value)| !is_default(map, key, value));
            Value::Object(fields.map(|(key, value)| (key.clone(), without_defaults(value))).collect())
        }
        Value::Array(items) => Value::Array(items.iter().map(without_defaults).collect()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Whether the field `key` of `object` has the value that it would have if it were not set.
fn is_default(object: &Map<String, Value>, key: &str, value: &Value) -> bool {
    match value {
        Value::Null => true,
        // Only references to Providers have a default role.
        Value::String(text) => {
            text.is_empty() || key == "role" && text == DEFAULT_ROLE && object.contains_key("providerRef")
        }
        Value::Array(items) => items.is_empty(),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => false,
    }
}

/// Adds the defaults that `old` sets to `new`, so that a promotion does not remove their lines.
pub(super) fn keep_defaults(old: &Value, new: &mut Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in old {
                match new.get_mut(key) {
                    Some(new) => keep_defaults(value, new),
                    None if is_default(old, key, value) => drop(new.insert(key.clone(), value.clone())),
                    None => {}
                }
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            for item in new {
                let name = item.get("name").cloned();
                let old = old.iter().find(|old| name.is_some() && old.get("name") == name.as_ref());
                old.into_iter().for_each(|old| keep_defaults(old, item));
            }
        }
        _ => {}
    }
}
