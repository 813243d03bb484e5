//! Tells the documents of other tools from manifests with a mistake in `apiVersion` or `kind`.
//!
//! Files such as the values of a Helm chart may be beside the manifests. `serin check` reports
//! them, but the status of a source does not, so no manifest may be taken for one.

use crate::rules::SkipRule;
use serin_base::characters::plain;
use serin_base::object::{Kind, ObjectKey};
use serin_base::spelling::{nearest, suggestion};

use crate::rules::Rules;
use crate::syntax::{CheckRule, Content, Diagnostic, Node, quote};

const IGNORE_IT: &str = "if this file is not a manifest, add it to .serinignore";

impl Diagnostic {
    /// Whether it is about a document that is most likely for another tool.
    pub fn is_foreign(&self) -> bool {
        self.rule == CheckRule::NotAnObject && self.field.is_empty()
    }

    /// Turns the error for a document of another tool into one for a manifest.
    pub(super) fn claim(&mut self) {
        if self.is_foreign() {
            self.rule = CheckRule::MissingField;
            self.hint.take_if(|hint| hint == IGNORE_IT);
            self.hint.get_or_insert_with(|| "each document must be one object with apiVersion and kind".to_owned());
        }
    }
}

/// The errors of an object without a valid `apiVersion` or `kind`.
pub(super) fn not_an_object(root: &Node) -> Vec<Diagnostic> {
    let missing: Vec<&str> = ["apiVersion", "kind"].into_iter().filter(|key| !root.is_set(key)).collect();
    let misspelt: Vec<Diagnostic> = missing.iter().filter_map(|key| misspelt_key(root, key)).collect();
    // Other files have a key such as `api_version` too.
    let is_manifest = misspelt.len() == missing.len() || root.get("metadata").is_some() || names_our_group(root);
    if is_manifest && !misspelt.is_empty() {
        return misspelt;
    }
    let error = if missing.is_empty() {
        let field = if root.text("apiVersion").is_none_or(str::is_empty) { "apiVersion" } else { "kind" };
        root.diagnostic(CheckRule::NotAnObject, field, "must be a string that is not empty")
    } else {
        let message = format!("not a Kubernetes object: missing {}", missing.join(" and "));
        root.diagnostic(CheckRule::NotAnObject, "", message)
    };
    vec![if names_our_group(root) { error } else { error.hint(IGNORE_IT) }]
}

/// The error for a key that was meant to be `meant`.
fn misspelt_key(root: &Node, meant: &str) -> Option<Diagnostic> {
    let Content::Map(entries) = &root.content else { return None };
    let is_meant = |key: &str| key != meant && (key.eq_ignore_ascii_case(meant) || nearest(key, [meant]).is_some());
    let entry = entries.iter().find(|entry| is_meant(&entry.key))?;
    let message = format!("unknown field {}", quote(&entry.key));
    Some(Diagnostic::new(entry.key_at, CheckRule::NotAnObject, meant, message).hint(suggestion(meant)))
}

/// Whether a document has the API version of agents where an object would have it.
pub(super) fn names_our_group(root: &Node) -> bool {
    let version = format!("{}/v1", Kind::AGENT_RUNTIME.group);
    let has_version = |text: &str| plain(text).to_ascii_lowercase().contains(&version);
    match &root.content {
        Content::String(text) => has_version(text),
        Content::List(items) => items.iter().any(names_our_group),
        Content::Map(entries) => entries.iter().any(|entry| {
            let is_own = entry.key == "items" || matches!(entry.value.content, Content::String(_));
            has_version(&entry.key) || is_own && names_our_group(&entry.value)
        }),
        Content::Null | Content::Bool(_) | Content::Number(_) => false,
    }
}

/// The warning for a document that SOPS has encrypted.
pub(super) fn encrypted(root: &Node, key: Option<&ObjectKey>, rules: &Rules) -> Option<Diagnostic> {
    let entry = root.entry("sops").filter(|entry| entry.value.is_set("mac") || entry.value.is_set("lastmodified"))?;
    let message = "the document is encrypted with SOPS, and Serin cannot decrypt it";
    let warning = Diagnostic::new(entry.key_at, CheckRule::Suspicious, "sops", message);
    let skip = match key {
        Some(key) if rules.skips(&key.kind, &key.name) => return None,
        Some(key) => rules.how_to_skip([SkipRule::of_object(&key.kind, &key.name)]),
        None => "add this file to .serinignore".to_owned(),
    };
    Some(warning.hint(format!("apply it with another tool and {skip}, or use a SealedSecret or ExternalSecret")))
}
