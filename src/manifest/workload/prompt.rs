//! Finds the prompt of an agent in its objects. Pure.

use std::sync::Arc;

use serde_json::Value;

use crate::api::PromptPackRef;
use crate::api::references::prompt_pack::{PromptPack, resolve_pack};
use crate::manifest::workload::followed::used_by_pods;
use crate::object::{Kind, Object, ObjectKey};
use crate::text::{is_prose, names_prompt};

/// The ConfigMaps in which the pods of a Deployment can have their prompt.
pub(crate) fn config_maps_of(deployment: &Object) -> Vec<ObjectKey> {
    used_by_pods(deployment).into_iter().filter(|key| key.kind == Kind::CONFIG_MAP).collect()
}

/// The texts that look like prompts, each after its place. `owner` is a Deployment, or an agent
/// with a PromptPack.
pub(crate) fn prompts_of(owner: &Object, objects: &[Arc<Object>]) -> Vec<(String, String)> {
    let packs = objects.iter().filter(|it| it.is_of(&Kind::PROMPT_PACK));
    let pack = PromptPackRef::read(&owner.spec()["promptPackRef"])
        .and_then(|reference| PromptPack::content_of(resolve_pack(packs, owner.namespace(), &reference).ok()?));
    prompts_with_pack(owner, pack.as_ref(), objects)
}

/// The same, if the ConfigMap of the PromptPack is known.
pub(crate) fn prompts_with_pack(
    owner: &Object,
    pack: Option<&ObjectKey>,
    objects: &[Arc<Object>],
) -> Vec<(String, String)> {
    let used = config_maps_of(owner);
    let mut found = Vec::new();
    for map in objects.iter().filter(|it| it.is_of(&Kind::CONFIG_MAP)) {
        let entries = map.at("/data").and_then(|data| data.as_object()).into_iter().flatten();
        for (key, text) in entries.filter_map(|(key, text)| Some((key, text.as_str()?))) {
            let place = format!("{key} of {}", map.key());
            let is_named = names_prompt(map.name()) || names_prompt(key);
            if Some(&map.key()) == pack {
                found.push((place, text.to_owned()));
            } else if used.contains(&map.key()) {
                match settings_in(key, text) {
                    Some(settings) => found.push((place, prompts_among(&settings, is_named).join("\n\n"))),
                    None if is_named => found.push((place, text.to_owned())),
                    None => {}
                }
            }
        }
    }
    let containers = owner.spec()["template"]["spec"]["containers"].as_array().into_iter().flatten();
    for variable in containers.filter_map(|it| it["env"].as_array()).flatten() {
        let name = variable["name"].as_str().filter(|name| names_prompt(name));
        found
            .extend(name.map(|name| format!("the variable {name}")).zip(variable["value"].as_str().map(str::to_owned)));
    }
    found.retain(|(_, text)| is_prose(text));
    found
}

/// The prompt in a file that a person has named. In YAML or JSON, it is the texts below the keys
/// that name a prompt, or else all texts.
pub(crate) fn prompt_in_file(name: &str, text: &str) -> String {
    let Some(settings) = settings_in(name, text) else { return text.trim().to_owned() };
    let named = prompts_among(&settings, false);
    if named.is_empty() { prompts_among(&settings, true) } else { named }.join("\n\n")
}

/// The content of a YAML or JSON file. Its other values, such as an API key, are no prompt.
fn settings_in(name: &str, text: &str) -> Option<Value> {
    [".yaml", ".yml", ".json"].iter().find(|ending| name.ends_with(**ending))?;
    serde_saphyr::from_str(text).ok().filter(|value: &Value| value.is_object() || value.is_array())
}

/// The sentences in a `value`. `is_named`: a key above it names a prompt.
fn prompts_among(value: &Value, is_named: bool) -> Vec<&str> {
    match value {
        Value::String(text) if is_named && is_prose(text) => vec![text.trim()],
        Value::Array(items) => items.iter().flat_map(|item| prompts_among(item, is_named)).collect(),
        Value::Object(fields) => {
            fields.iter().flat_map(|(key, field)| prompts_among(field, is_named || names_prompt(key))).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SETTINGS: &str = "models: [{model: small, api_key: a key with four words}]\n\
                            instructions: [{type: general, content: We are closed on Sunday.}]";

    #[test]
    fn only_the_prompt_of_a_settings_file_counts() {
        let metadata = json!({"name": "bot", "namespace": "shop"});
        let pod = json!({"volumes": [{"name": "config", "configMap": {"name": "bot"}}]});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {"template": {"spec": pod}}});
        let config_map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"config.yml": SETTINGS}});
        let found =
            prompts_of(&Object::from_value(deployment).unwrap(), &[Object::from_value(config_map).unwrap().into()]);
        assert_eq!(found, [("config.yml of ConfigMap shop/bot".to_owned(), "We are closed on Sunday.".to_owned())]);
        assert_eq!(prompt_in_file("config.yml", SETTINGS), "We are closed on Sunday.");
        assert_eq!(
            prompt_in_file("bot.json", r#"{"role": "system", "content": "Be brief and kind."}"#),
            "Be brief and kind."
        );
    }
}
