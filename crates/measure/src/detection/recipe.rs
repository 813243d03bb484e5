//! The known servers. Pure.
//!
//! To add a server, add a file to `recipes/`. Serin tries the files in the order of their names.
//! `docs/reference/agent-servers.md` is generated from them.

use std::sync::LazyLock;

use include_dir::{Dir, include_dir};
use serde::Deserialize;
use serde_json::Value;

use super::openapi::{is_chat_name, request_for};
use super::targets::ChatTarget;
use serin_api::analysis::json_path;

static FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/src/detection/recipes");

pub(super) static RECIPES: LazyLock<Vec<ServerRecipe>> = LazyLock::new(|| {
    let texts = FILES.files().filter_map(|file| file.contents_utf8());
    texts.map(|text| serde_saphyr::from_str(text).expect("a test reads all recipes")).collect()
});

#[derive(Clone, Deserialize)]
pub(super) struct ServerRecipe {
    pub(super) detect: RecipeRules,
    /// The fields that users write, with the words `NAME` and `ARGUMENTS`.
    pub(super) conversation: Value,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RecipeRules {
    /// The usual prefixes of the paths. The file is written for the first one. Without any, the
    /// recipe only describes a response.
    pub(super) bases: Vec<String>,
    /// Without it, Serin tries the request at each chat route.
    pub(super) list: Option<NameList>,
    /// The values of `NAME` to try without a `list`.
    #[serde(default)]
    names: Vec<String>,
}

/// How a server lists the values of `NAME`.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct NameList {
    /// What a name stands for, such as `model`.
    of: String,
    /// `path` and `http` of a request that changes nothing.
    pub(super) request: Value,
    /// Selects names, or objects with a `name`.
    items_path: Option<String>,
    /// Selects an object whose keys are the names.
    keys_path: Option<String>,
    /// Selects the JSON schema of `ARGUMENTS` in an item.
    schema_path: Option<String>,
    /// For items that can be any operation. It matches in those that look like a chat.
    chat_path: Option<String>,
    /// Whether some servers have the API without the list.
    #[serde(default)]
    pub(super) is_optional: bool,
}

impl ServerRecipe {
    /// The path of a turn without its base.
    pub(super) fn suffix(&self) -> &str {
        let path = self.conversation["path"].as_str().unwrap_or_default();
        self.detect.bases.first().and_then(|base| path.strip_prefix(base)).unwrap_or(path)
    }

    /// The recipe with another prefix in all its paths.
    pub(super) fn at(&self, base: &str) -> Self {
        let mut moved = self.clone();
        let old = self.detect.bases.first().map_or("", String::as_str);
        for fields in moved.detect.list.iter_mut().map(|list| &mut list.request).chain([&mut moved.conversation]) {
            for pointer in ["/path", "/http/open/path", "/http/followUp/path"] {
                if let Some(Value::String(path)) = fields.pointer_mut(pointer) {
                    *path = path.replacen(old, base, 1);
                }
            }
        }
        moved
    }

    pub(super) fn named(&self, name: &str) -> Value {
        fill(&self.conversation, name, &Value::Null)
    }

    /// The conversations of a recipe without a list.
    pub(super) fn variants(&self) -> Vec<Value> {
        if self.detect.names.is_empty() {
            return vec![self.conversation.clone()];
        }
        self.detect.names.iter().map(|name| self.named(name)).collect()
    }

    /// The models, agents or tools in the `response` to the list request.
    pub(super) fn targets_in(&self, response: &Value) -> Vec<ChatTarget> {
        let Some(list) = &self.detect.list else { return Vec::new() };
        let mut items = Vec::new();
        for item in select(response, list.items_path.as_deref()) {
            items.extend(item.as_str().or(item["name"].as_str()).map(|name| (name, item)));
        }
        for (key, item) in
            select(response, list.keys_path.as_deref()).into_iter().filter_map(Value::as_object).flatten()
        {
            items.push((key.trim_start_matches('/'), item));
        }
        let target = |(name, item): (&str, &Value)| {
            let arguments = match select(item, list.schema_path.as_deref()).pop() {
                Some(schema) => request_for(schema, schema)?,
                None => Value::Null,
            };
            let is_chat = match list.chat_path.as_deref() {
                None => !name.contains("embed"),
                path => is_chat_name(name) || !select(item, path).is_empty(),
            };
            let guesses = vec![fill(&self.conversation, name, &arguments)];
            Some(ChatTarget { kind: list.of.clone(), name: name.to_owned(), is_chat, guesses, route: None })
        };
        // A name must not become a placeholder.
        items.into_iter().filter(|(name, _)| !name.contains("{{")).filter_map(target).collect()
    }
}

/// Copies the settings for tool calls from the recipe for the same event type.
pub(super) fn add_tool_calls(http: &mut Value) {
    let path = http["answerPath"].clone();
    let known = RECIPES.iter().map(|recipe| &recipe.conversation["http"]).find(|known| known["answerPath"] == path);
    let Some(known) = known.filter(|_| path.as_str().is_some_and(|path| path.contains("=="))) else { return };
    for field in ["toolCallsPath", "repeatsToolCalls"] {
        if let Some(value) = known.get(field) {
            http[field] = value.clone();
        }
    }
}

fn select<'a>(document: &'a Value, path: Option<&str>) -> Vec<&'a Value> {
    path.and_then(|path| json_path::select(document, path).ok()).unwrap_or_default()
}

fn fill(template: &Value, name: &str, arguments: &Value) -> Value {
    match template {
        Value::String(text) if text == "ARGUMENTS" => arguments.clone(),
        Value::String(text) => text.replace("NAME", name).into(),
        Value::Array(items) => items.iter().map(|item| fill(item, name, arguments)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(key, value)| (key.replace("NAME", name), fill(value, name, arguments))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => template.clone(),
    }
}
