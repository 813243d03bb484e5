//! Each field that has a default in a CRD of Serin.

use serde_json::{Value, json};
use serin_api::crds;
use serin_base::object::{Kind, Object};

use super::Fixture;
use super::objects::object;
use super::sync::planned;

/// The field is set in git and synced, then removed in git and synced.
pub(super) async fn a_field_that_is_removed_in_git_returns_to_its_default(fixture: &dyn Fixture) {
    let (mut tested, mut failures) = (0, Vec::new());
    for (kind, schema) in crds::all().into_iter().flat_map(|(_, crd)| crds::schemas::<Value>(crd).expect("a CRD")) {
        let schema = &schema["properties"]["spec"];
        let mut defaults = Vec::new();
        find_defaults(schema, &mut Vec::new(), &mut defaults);
        for (path, field) in defaults {
            tested += 1;
            let (with, without) = specs(&kind, schema, &path, field);
            let pointer = format!("/spec/{}", path.join("/"));
            // A PromptPack is immutable, so another one shows the default.
            let second = if kind == Kind::PROMPT_PACK { "b" } else { "a" };
            for (name, spec, expected) in [("a", with, &other_value(field)), (second, without, &field["default"])] {
                let manifest = object(fixture, kind.clone(), &format!("{name}-{tested}"), json!({ "spec": spec }));
                match synced_value(fixture, &manifest, &pointer).await {
                    Ok(value) if value == *expected => {}
                    found => failures.push(format!("{kind} {pointer}: expected {expected}, got {found:?} from {spec}")),
                }
            }
        }
    }
    assert!(tested > 40, "only {tested} fields have a default");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The live value at `pointer` after syncs that leave no difference.
async fn synced_value(fixture: &dyn Fixture, manifest: &Object, pointer: &str) -> Result<Value, String> {
    let mut live = None;
    // A map that loses its last field takes two syncs.
    for _ in 0..2 {
        let Some(apply) = planned(fixture, manifest).await else { break };
        live = Some(fixture.cluster().apply(&apply).await.map_err(|error| error.to_string())?);
    }
    if planned(fixture, manifest).await.is_some() {
        return Err("the object still differs from its manifest".to_owned());
    }
    let live = live.ok_or("nothing was applied")?;
    Ok(live.at(pointer).cloned().unwrap_or_default())
}

/// The path and the schema of each field below `schema` that has a default. The item of a list is
/// `0`.
fn find_defaults<'a>(schema: &'a Value, path: &mut Vec<&'a str>, found: &mut Vec<(Vec<&'a str>, &'a Value)>) {
    if schema.get("default").is_some() {
        found.push((path.clone(), schema));
    }
    let fields = schema["properties"].as_object().into_iter().flatten().map(|(name, schema)| (name.as_str(), schema));
    for (name, schema) in fields.chain(schema.get("items").map(|items| ("0", items))) {
        path.push(name);
        find_defaults(schema, path, found);
        path.pop();
    }
}

/// Two valid specs: one with another value than the default at `path`, one without the field.
fn specs(kind: &Kind, schema: &Value, path: &[&str], field: &Value) -> (Value, Value) {
    let plain = match kind.kind.as_ref() {
        "AgentRuntime" => json!({
            "promptPackRef": {"name": "pack"}, "facades": [{"type": "websocket"}],
            "rollout": {"steps": [{"pause": {}}]}, "context": {"type": "memory", "storeRef": {"name": "store"}},
        }),
        "PromptPack" => json!({"packName": "pack", "version": "1.0.0", "source": {"type": "configmap"}}),
        "RolloutAnalysis" => json!({"metrics": [{
            "name": "errors", "interval": "1m", "count": 1, "successCondition": "result[0] < 1", "provider": {},
        }]}),
        other => panic!("no valid {other} is known here"),
    };
    if path == ["mode"] {
        let function = json!({
            "mode": "function", "promptPackRef": {"name": "pack"}, "facades": [{"type": "rest"}],
            "inputSchema": {"type": "object"}, "outputSchema": {"type": "object"},
        });
        return (function, plain);
    }
    let (mut with, mut without) = (plain.clone(), plain);
    set(schema, &mut with, path, Some(other_value(field)));
    set(schema, &mut without, path, None);
    (with, without)
}

/// Sets or removes the field at `path`. New objects on the way get the fields that they require.
fn set(schema: &Value, value: &mut Value, path: &[&str], to: Option<Value>) {
    let (name, rest) = path.split_first().expect("a path");
    if let Value::Array(items) = value {
        return set(&schema["items"], &mut items[0], rest, to);
    }
    let fields = value.as_object_mut().expect("an object");
    match to {
        None if rest.is_empty() => drop(fields.remove(*name)),
        Some(to) if rest.is_empty() => drop(fields.insert((*name).to_owned(), to)),
        to => {
            let schema = &schema["properties"][name];
            set(schema, fields.entry(*name).or_insert_with(|| any_value(schema)), rest, to);
        }
    }
}

fn any_value(schema: &Value) -> Value {
    match schema["type"].as_str().expect("a type") {
        "object" => {
            let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            required.map(|name| (name.to_owned(), any_value(&schema["properties"][name]))).collect()
        }
        "array" => json!([any_value(&schema["items"])]),
        "integer" => 1.into(),
        "boolean" => true.into(),
        _ => schema["enum"].get(0).cloned().unwrap_or_else(|| "a".into()),
    }
}

/// A valid value that is not the default.
fn other_value(schema: &Value) -> Value {
    let default = &schema["default"];
    if let Some(values) = schema["enum"].as_array() {
        return values.iter().find(|value| *value != default).expect("two values").clone();
    }
    match default {
        Value::Bool(default) => (!default).into(),
        // The default of other fields, which is no default here.
        Value::Number(_) => if *default == 9999 { 8080 } else { 9999 }.into(),
        // Also a valid duration.
        _ => "7m".into(),
    }
}
