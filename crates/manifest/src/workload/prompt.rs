//! Finds the prompt of an agent in its objects. Pure.

use std::sync::{Arc, LazyLock};

use regex::Regex;
use serde_json::Value;
use serde_saphyr::options::{DuplicateKeyPolicy, NonFiniteFloatPolicy};

use crate::syntax::documents::Document;
use crate::syntax::syntax_error::syntax_error;
use crate::workload::followed::used_by_pods;
use serin_api::PromptPackRef;
use serin_api::references::prompt_pack::{PromptPack, resolve_pack};
use serin_base::characters::plain;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::{is_prose, names_prompt, some_of};

/// YAML reads a file as one string if no key has a space after its colon.
static KEY_WITHOUT_SPACE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^\s*[A-Za-z_][A-Za-z0-9_-]*(:[^/]| *=)").expect("a valid pattern"));

#[derive(Default)]
pub struct FoundPrompts {
    /// Each after its place.
    pub texts: Vec<(String, String)>,
    /// About the files and keys that were left out.
    pub warnings: Vec<String>,
}

/// The ConfigMaps in which the pods of a Deployment can have their prompt.
pub fn config_maps_of(deployment: &Object) -> Vec<ObjectKey> {
    used_by_pods(deployment).into_iter().filter(|key| key.kind == Kind::CONFIG_MAP).collect()
}

/// The texts that look like prompts. `owner` is a Deployment, or an agent with a PromptPack.
pub fn prompts_of(owner: &Object, objects: &[Arc<Object>]) -> FoundPrompts {
    let packs = objects.iter().filter(|it| it.is_of(&Kind::PROMPT_PACK));
    let pack = PromptPackRef::read(&owner.spec()["promptPackRef"])
        .and_then(|reference| PromptPack::content_of(resolve_pack(packs, owner.namespace(), &reference).ok()?));
    prompts_with_pack(owner, pack.as_ref(), objects)
}

/// The same, if the ConfigMap of the PromptPack is known.
pub fn prompts_with_pack(owner: &Object, pack: Option<&ObjectKey>, objects: &[Arc<Object>]) -> FoundPrompts {
    let used = config_maps_of(owner);
    let mut found = Vec::new();
    let mut warnings = Vec::new();
    for map in objects.iter().filter(|it| it.is_of(&Kind::CONFIG_MAP)) {
        let entries = map.at("/data").and_then(|data| data.as_object()).into_iter().flatten();
        for (key, text) in entries.filter_map(|(key, text)| Some((key, text.as_str()?))) {
            let place = format!("{key} of {}", map.key());
            let is_named = names_prompt(map.name()) || names_prompt(key);
            if Some(&map.key()) == pack {
                found.push((place, text.to_owned()));
            } else if used.contains(&map.key()) {
                match settings_in(key, text) {
                    Ok(Some(settings)) if is_named => found.push((place, prompts_among(&settings, true).join("\n\n"))),
                    Ok(Some(settings)) => {
                        warnings.extend(left_out_warning(&place, &settings));
                        found.push((place, prompts_among(&settings, false).join("\n\n")));
                    }
                    Ok(None) if is_named => found.push((place, text.to_owned())),
                    Err(why) if is_named || names_prompt(text) => warnings.push(format!("left out {place}: {why}")),
                    Ok(None) | Err(_) => {}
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
    FoundPrompts { texts: found, warnings }
}

/// The prompt in a file that a person has named. In YAML or JSON, it is the texts below the keys
/// that name a prompt, or else all texts.
pub fn prompt_in_file(name: &str, text: &str, warn: impl FnOnce(&str)) -> Result<String, String> {
    let Some(settings) = settings_in(name, text)? else { return Ok(text.trim().to_owned()) };
    if let Some(warning) = left_out_warning(name, &settings) {
        warn(&warning);
    }
    let named = prompts_among(&settings, false);
    Ok(if named.is_empty() { prompts_among(&settings, true) } else { named }.join("\n\n"))
}

/// The content of a YAML or JSON file. `None`: the file is plain text.
///
/// Its other values, such as an API key, are no prompt. So an error quotes nothing from the file.
fn settings_in(name: &str, text: &str) -> Result<Option<Value>, String> {
    let name = name.to_lowercase();
    if ![".yaml", ".yml", ".json"].iter().any(|ending| name.ends_with(ending)) {
        return Ok(None);
    }
    let documents = match serde_json::from_str(text) {
        Ok(document) => vec![document],
        Err(why) if name.ends_with(".json") => yaml_documents(text).map_err(|_| format!("invalid JSON: {why}"))?,
        Err(_) => yaml_documents(text)?,
    };
    if documents.iter().any(|document| document.is_object() || document.is_array()) {
        return Ok(Some(documents.into()));
    }
    match plain(text).lines().position(|line| KEY_WITHOUT_SPACE.is_match(line)) {
        Some(index) => Err(format!("invalid YAML: a key needs an ASCII colon and a space at line {}", index + 1)),
        None => Ok(None),
    }
}

fn yaml_documents(text: &str) -> Result<Vec<Value>, String> {
    // The app's own parser probably accepts duplicate keys and `.inf`.
    let options = serde_saphyr::options! {
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        with_snippet: false,
    };
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        let found = syntax_error(Document { text, start: 0, lines_before: 0, columns_before: 0 }, &error);
        // Only the parser's own messages never quote a value.
        let is_from_parser = matches!(error, serde_saphyr::Error::ExternalMessage { .. });
        let why = if is_from_parser { &found.message } else { "invalid YAML: unsupported template, alias or tag" };
        format!("{why} at line {}", found.position.line)
    })
}

/// `None`: the `settings` have no prompt, or no other sentences.
fn left_out_warning(place: &str, settings: &Value) -> Option<String> {
    let keys = keys_left_out(settings);
    if keys.is_empty() || prompts_among(settings, false).is_empty() {
        return None;
    }
    let keys = some_of(keys.iter().map(|key| format!("{key:?}")));
    Some(format!("left out {keys} of {place}, because only a key such as `prompt` or `instructions` counts"))
}

/// The outermost keys that have sentences, but no prompt.
fn keys_left_out(value: &Value) -> Vec<&str> {
    let mut keys = Vec::from_iter(value.as_array().into_iter().flatten().flat_map(keys_left_out));
    for (key, field) in value.as_object().into_iter().flatten().filter(|(key, _)| !names_prompt(key)) {
        if !prompts_among(field, false).is_empty() {
            keys.extend(keys_left_out(field));
        } else if !prompts_among(field, true).is_empty() {
            keys.push(key);
        }
    }
    keys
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

    fn in_config_map(key: &str, text: &str) -> FoundPrompts {
        let metadata = json!({"name": "bot", "namespace": "shop"});
        let pod = json!({"volumes": [{"name": "config", "configMap": {"name": "bot"}}]});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {"template": {"spec": pod}}});
        let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {key: text}});
        prompts_of(&Object::from_value(deployment).unwrap(), &[Object::from_value(config_map).unwrap().into()])
    }

    #[test]
    fn only_the_prompt_of_a_settings_file_counts() {
        let found = in_config_map("config.yml", SETTINGS).texts;
        assert_eq!(found, [("config.yml of ConfigMap shop/bot".to_owned(), "We are closed on Sunday.".to_owned())]);
        assert_eq!(prompt_in_file("config.YML", SETTINGS, |_| ()).unwrap(), "We are closed on Sunday.");
        for (name, text) in [
            ("bot.json", r#"{"role": "system", "content": "Be brief and kind."}"#),
            ("bot.yaml", "key: s3cr3t\n---\nprompt: Be brief and kind."),
            ("bot.yaml", "key: a\nkey: !ENV s3cr3t\nlimit: .inf\nprompt: Be brief and kind."),
            ("bot.yaml", "Be brief and kind.\n"),
        ] {
            assert_eq!(prompt_in_file(name, text, |_| ()).unwrap(), "Be brief and kind.", "{text}");
        }
    }

    #[test]
    fn a_file_that_does_not_parse_is_neither_sent_nor_quoted() {
        for (name, text) in [
            ("prompt.yaml", "key: s3cr3t\nprompt: Note: refunds take five days."),
            ("prompt.YAML", "# Not for the judge.\nkey: !!int s3cr3t"),
            ("prompt.yml", "# Not for the judge.\nkey:s3cr3t\nprompt:Be brief and kind."),
            ("prompt.yaml", "# Not for the judge.\n  key = s3cr3t\n  prompt = Be brief and kind."),
            ("prompt.yaml", "key: s3cr3t\n{% if rude %}\nprompt: Be brief and kind."),
            ("prompt.json", "{\"key\": \"s3cr3t\",\n\"prompt\": \"Be \"brief\" and kind.\"}"),
        ] {
            let why = prompt_in_file(name, text, |_| ()).unwrap_err();
            assert!(why.contains("at line 2") && !why.contains("s3cr3t"), "{text}: {why}");
            let found = in_config_map(name, text);
            assert_eq!(found.texts, []);
            assert_eq!(found.warnings, [format!("left out {name} of ConfigMap shop/bot: {why}")]);
        }
    }

    #[test]
    fn a_template_is_a_prompt_outside_of_yaml_and_in_a_string() {
        let template = "Note: {% if vip %}greet {{ name }}: be kind{% endif %}";
        assert_eq!(in_config_map("prompt.j2", template).texts[0].1, template);
        assert_eq!(in_config_map("prompt.yaml", &format!("system: |\n  {template}")).texts[0].1, template);
    }
}
