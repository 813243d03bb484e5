//! Values that another tool replaces before it applies a manifest. Serin applies them as written.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use crate::assemble::Desired;
use serin_api::other_tools::is_never_updated;
use serin_base::object::{Kind, Object};

/// The syntax of argocd-vault-plugin, vals and SOPS.
static OF_SECRET: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"<path:[^>]+#|ref\+[a-z0-9]+://|ENC\[AES256").expect("a valid pattern"));
/// The syntax of Flux, envsubst, Argo CD plugins and CI pipelines.
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$\{\w+[}:=]|\$(ARGOCD|CI|GITHUB)_\w+|#\{\w+\}#|\b__[A-Z][A-Z0-9_]*__\b").expect("a valid pattern")
});

/// Whether the live object most likely has the real values, and the manifest does not.
pub fn lacks_real_values(object: &Object) -> bool {
    let mut annotations = object.at("/metadata/annotations").and_then(Value::as_object).into_iter().flatten();
    is_never_updated(object)
        || object.annotation("config.kubernetes.io/local-config") == Some("true")
        || find(object, &OF_SECRET).is_some()
        || annotations.any(|(name, _)| name.starts_with("avp.kubernetes.io/"))
}

pub fn placeholder_notes(desired: &Desired) -> impl Iterator<Item = String> {
    desired.objects.iter().filter(|(key, _)| key.kind.group != Kind::AGENT_RUNTIME.group).filter_map(|(key, manifest)| {
        let object = manifest.object();
        if lacks_real_values(&object) {
            return Some(format!("{key} seems to be a placeholder that another tool fills in, and Serin would overwrite its real values"));
        }
        let variable = find(&object, &VARIABLE)?.replace([':', '='], "}");
        let shown = if key.kind.is_secret() { "a variable".to_owned() } else { variable };
        Some(format!("{key} has {shown}; unlike Flux or envsubst, Serin does not substitute this placeholder"))
    })
}

fn find<'a>(object: &'a Object, pattern: &Regex) -> Option<&'a str> {
    object.fields().values().find_map(|value| find_in(value, pattern))
}

/// Leaves out shell scripts, which expand their own variables.
fn find_in<'a>(value: &'a Value, pattern: &Regex) -> Option<&'a str> {
    match value {
        Value::String(text) if !text.starts_with("#!") => Some(pattern.find(text)?.as_str()),
        Value::Array(items) => items.iter().find_map(|item| find_in(item, pattern)),
        Value::Object(fields) => {
            let runs_shell = value["command"][0].as_str().is_some_and(|program| program.ends_with("sh"));
            let mut others =
                fields.iter().filter(|(name, _)| !runs_shell || !["command", "args"].contains(&name.as_str()));
            others.find_map(|(_, value)| find_in(value, pattern))
        }
        _ => None,
    }
}
