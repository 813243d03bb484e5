//! Promote: a commit moves the candidate's values to the spec and removes the candidate.

use serde_json::Value;

use super::{Decision, DecisionKind, PlannedObject, candidate};
use serin_api::preset;
use serin_api::preset::Preset;
use serin_api::version::{PACK, PROVIDERS, REGISTRY, Version};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object};

pub(super) struct Promote;

impl DecisionKind for Promote {
    fn outcome(&self) -> &'static str {
        "promoted"
    }

    fn subject(&self, agent: &AgentKey, title: &str) -> String {
        format!("promote {agent} to {title}")
    }

    fn plan(&self, decision: &Decision, agent: &Object) -> PlannedObject {
        let spec = agent.spec();
        let namespace = &decision.agent.namespace;
        let Some(candidate) = candidate::find(agent) else {
            return match overrides(&decision.candidate, spec, namespace)[..] {
                [] => PlannedObject::Unchanged,
                _ => decision.void("the version was removed from the manifest before the promotion"),
            };
        };
        if !candidate::equals_without_defaults(candidate, &decision.candidate) {
            return decision.void(candidate::REPLACED);
        }
        // The preset can be a setting of the source.
        let mut with_preset = agent.clone();
        let preset = decision.steps_and_routing["preset"].as_str().and_then(Preset::parse);
        preset.unwrap_or_default().set_default(&mut with_preset);
        if !candidate::equals_without_defaults(&steps_and_routing(with_preset.spec()), &decision.steps_and_routing) {
            return decision.void("the steps or the traffic routing have changed since the rollout");
        }
        let overrides = overrides(candidate, spec, namespace);
        if !overrides.is_empty() && !decision.has_baseline(agent) {
            return decision.void("the spec has changed since the rollout");
        }
        PlannedObject::Changed(promoted(agent, overrides))
    }
}

fn promoted(agent: &Object, overrides: Vec<(&'static str, Value)>) -> Object {
    let mut promoted = agent.clone();
    for (field, mut value) in overrides {
        let old = agent.at("/spec").and_then(|spec| spec.get(field));
        candidate::keep_defaults(old.unwrap_or(&Value::Null), &mut value);
        promoted.set(&["spec", field], value);
    }
    candidate::remove(&mut promoted);
    promoted
}

/// The agent after each possible end of its rollout, a promotion and a rollback. Empty: the object
/// is not an agent with a candidate.
pub fn possible_outcomes(agent: &Object) -> Vec<Object> {
    let Some(candidate) = candidate::find(agent).filter(|_| agent.is_of(&Kind::AGENT_RUNTIME)) else {
        return Vec::new();
    };
    let overrides = overrides(candidate, agent.spec(), agent.namespace());
    vec![promoted(agent, overrides), promoted(agent, Vec::new())]
}

/// The fields of `spec` that `candidate` changes, with their new values. If the version changes,
/// this includes fields that differ only in order or spelling.
fn overrides(candidate: &Value, spec: &Value, namespace: &str) -> Vec<(&'static str, Value)> {
    let old = Version::references_of(spec);
    let new = old.clone().with_candidate(candidate);
    if new.is_same(&old, namespace) {
        return Vec::new();
    }
    let is_written = |field, value| old.get(field).is_some_and(|old| candidate::equals_without_defaults(old, value));
    let values = [PACK, PROVIDERS, REGISTRY].into_iter().filter_map(|field| Some((field, new.get(field)?)));
    values
        .filter(|(field, value)| !is_written(field, value))
        .map(|(field, value)| (field.path, value.clone()))
        .collect()
}

/// The fields of a spec that a candidate can override.
pub fn version_fields(spec: &Value) -> Value {
    Version::references_of(spec).to_value()
}

/// `steps` and `trafficRouting` of a spec's `rollout`, and the `preset` that may have set them.
pub fn steps_and_routing(spec: &Value) -> Value {
    let rollout = preset::rollout_of(spec).unwrap_or_default();
    let fields = ["preset", "steps", "trafficRouting"].into_iter();
    Value::Object(fields.filter_map(|field| Some((field.to_owned(), rollout.get(field)?.clone()))).collect())
}
