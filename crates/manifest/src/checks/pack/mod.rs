//! The rule `invalid-pack`: whether the PromptKit runtime can answer with a `pack.json`.
//!
//! The runtime becomes ready with any pack, and validates it for each message. So no probe notices
//! an invalid pack.

mod in_manifests;
mod json;
mod workflow;

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use serin_api::names::IGNORE_ANNOTATION;
use serin_api::prompt_pack::PACK_FILE;
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_base::spelling::did_you_mean;

use super::omnia_images::is_promptkit;
use crate::kinds::annotations;
use crate::schema::validate::{NamedSchemas, validate_json};
use crate::syntax::{CheckRule, Diagnostic, Lines, MAX_DIAGNOSTICS, Node, Position, Snippet};

pub(super) use in_manifests::check_packs;
pub use in_manifests::has_invalid_candidate;
pub use in_manifests::place_in_manifest;

/// The variable that selects one of several prompts, and its default.
const PROMPT_VARIABLE: (&str, &str) = ("OMNIA_PROMPT_NAME", "default");

/// The annotation that turns the rule off, for messages.
pub const ACCEPT_INVALID_PACK: &str = "`serin.dev/ignore-warnings: invalid-pack`";

static FIELDS: LazyLock<NamedSchemas> =
    LazyLock::new(|| serde_saphyr::from_str(include_str!("fields.yaml")).expect("the embedded schemas are valid"));

/// What the runtime of an agent needs from a pack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackCheck {
    /// The entry prompt of a pack that has several prompts and selects none. `None`: it is in a
    /// Secret or a ConfigMap.
    fallback: Option<String>,
}

impl PackCheck {
    /// The check for an AgentRuntime. `None`: it has another framework, or has turned the rule off.
    pub fn of_agent(agent: &Object) -> Option<Self> {
        if !is_promptkit(agent) || ignores(agent) {
            return None;
        }
        let (name, default) = PROMPT_VARIABLE;
        let lists = ["/spec/runtime/extraEnv", "/spec/podOverrides/extraEnv"];
        let mut variables = lists.iter().filter_map(|list| agent.at(list)?.as_array()).flatten();
        let fallback = match variables.rfind(|variable| variable["name"] == name) {
            Some(variable) if variable.get("valueFrom").is_some() => None,
            set => Some(set.and_then(|it| it["value"].as_str()).filter(|it| !it.is_empty()).unwrap_or(default)),
        };
        Some(Self { fallback: fallback.map(str::to_owned) })
    }

    /// The check for a PromptPack whose agents are not known. `None`: it has turned the rule off,
    /// or has no `pack.json` and so is most likely for another framework.
    pub fn without_agent(pack: &Object, config_map: &Object) -> Option<Self> {
        let fallback = Some(PROMPT_VARIABLE.1.to_owned());
        (!ignores(pack) && pack_file(config_map).is_some()).then_some(Self { fallback })
    }

    /// The problems of the pack in a ConfigMap. Their positions and fields are those in
    /// `pack.json`.
    pub fn of_config_map(&self, config_map: &Object) -> Vec<Diagnostic> {
        if let Some(text) = pack_file(config_map) {
            return self.of_text(&text);
        }
        let files = config_map.at("/data").and_then(Value::as_object).into_iter().flat_map(|data| data.keys());
        let hint = did_you_mean(PACK_FILE, files.map(String::as_str)).map_or_else(
            || "for an agent that reads other files, set `spec.framework.type: custom`".to_owned(),
            |_| format!("name the file exactly `{PACK_FILE}`"),
        );
        let message = format!("{PACK_FILE} not found");
        vec![Diagnostic::new(Position::START, CheckRule::InvalidPack, "", message).hint(hint)]
    }

    /// The problems of the `pack.json` at `path`, with their source lines.
    pub fn of_file(&self, path: &TreePath, text: &str) -> Vec<Diagnostic> {
        let lines = Lines::new(text);
        let place = |it: Diagnostic| Diagnostic { file: path.clone(), snippet: Snippet::of(&lines, it.position), ..it };
        self.of_text(text).into_iter().map(place).collect()
    }

    fn of_text(&self, text: &str) -> Vec<Diagnostic> {
        let pack = match json::parse(text) {
            Ok(pack) => pack,
            Err(error) => return vec![*error],
        };
        let mut found = check_fields(&pack);
        if found.is_empty() {
            found = workflow::check_names(&pack, self.fallback.as_deref());
        }
        found.sort_by_key(|found| found.position);
        found
    }
}

/// Checks required and unknown fields, types, ranges and patterns.
fn check_fields(pack: &Node) -> Vec<Diagnostic> {
    let rule = CheckRule::InvalidPack;
    let found = validate_json(pack, &FIELDS["pack"], &FIELDS).into_iter().chain(workflow::missing_fields(pack));
    found.take(MAX_DIAGNOSTICS).map(|found| Diagnostic { rule, severity: rule.severity(), ..found }).collect()
}

/// Whether an annotation of the object turns the rule off.
fn ignores(object: &Object) -> bool {
    annotations::ignores(object.annotation(IGNORE_ANNOTATION), CheckRule::InvalidPack)
}

/// The `pack.json` that pods get from a ConfigMap.
fn pack_file(config_map: &Object) -> Option<Cow<'_, str>> {
    let file = |map| config_map.at(map)?.get(PACK_FILE)?.as_str();
    file("/data").map(Cow::Borrowed).or_else(|| {
        let encoded = file("/binaryData")?.replace(['\r', '\n'], "");
        Some(String::from_utf8_lossy(&STANDARD.decode(encoded).ok()?).into_owned().into())
    })
}
