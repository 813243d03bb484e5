//! Finds the models and the settings among the values in git.
//!
//! Any other value can be secret. So the page shows only the name of a model, a small number and a
//! boolean, and not even those under a key that may be secret.

use serde_json::Value;

use super::texts::{has_secret, may_be_secret};
use serin_base::ids::TreePath;
use serin_base::object::fields::changed_leaves;
use serin_report::change::{Texts, VersionPart};
use serin_revert::render::yaml_values;

const MAX_MODEL_CHARS: usize = 100;

/// A longer number can be a PIN or an account.
const MAX_NUMBER_CHARS: usize = 6;

/// The words of settings that are numbers.
const NUMBER_WORDS: &str =
    "temperature top penalty max min limit timeout retries threshold size length tokens budget cpu memory";

/// Those among the `values` of a file or a ConfigMap with the name `owner`.
pub(super) fn settings_in(owner: &str, values: &Value) -> Texts {
    let mut found = Texts::new();
    for (key, [_, text]) in changed_leaves(&Value::Null, values) {
        let name = format!("{key} of {owner}");
        if [".yaml", ".yml", ".json"].iter().any(|ending| key.ends_with(ending)) {
            // A ConfigMap often embeds the configuration file of its app.
            let documents = yaml_values(&TreePath::new("embedded.yaml"), text.as_bytes());
            let plain = documents.iter().filter(|document| !has_secret(document));
            let plain = plain.filter(|_| !may_be_secret(&key, owner));
            found.extend(plain.flat_map(|document| settings_in(&name, document)));
        } else if let Some(part) =
            part_of(&key, &text).filter(|_| !may_be_secret(&key.to_lowercase().replace("tokens", ""), owner))
        {
            found.insert((part, name), text);
        }
    }
    found
}

fn part_of(key: &str, value: &str) -> Option<VersionPart> {
    // A variable is `env[MODEL].value`.
    let key = key.strip_suffix("].value").unwrap_or(key);
    let field = key.rsplit(['.', '[']).next().unwrap_or(key).to_lowercase();
    let names_model =
        ["model", "model_name", "modelname", "model_id", "modelid"].iter().any(|end| field.ends_with(end));
    let is_name = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:".contains(c)) && !value.contains("://");
    let number = ["m", "Mi", "Gi"].iter().find_map(|unit| value.strip_suffix(unit)).unwrap_or(value);
    let is_number = number.len() <= MAX_NUMBER_CHARS && number.parse::<f64>().is_ok();
    if names_model && is_name && value.len() <= MAX_MODEL_CHARS {
        Some(VersionPart::Model)
    } else if is_number && NUMBER_WORDS.split(' ').any(|word| field.contains(word))
        || ["true", "false"].contains(&value)
    {
        Some(VersionPart::Setting)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn models_and_small_settings_are_shown_also_from_an_embedded_file() {
        let embedded = "model_list: [{litellm_params: {model: openai/small-2, api_key: abc, max_tokens: 200}}]";
        let values = json!({
            "config.yaml": embedded, "temperature": 0.7, "stream": true, "cpu": "400m", "pin": 1234, "dsn": "db", "auth": {"model": "a"},
            "env": [{"name": "CHAT_MODEL", "value": "big"}, {"name": "MODEL", "value": "https://me:pw@models"}],
        });
        let mut shown = Vec::from_iter(settings_in("app", &values).into_values());
        shown.sort();
        assert_eq!(shown, ["0.7", "200", "400m", "big", "openai/small-2", "true"]);
    }
}
