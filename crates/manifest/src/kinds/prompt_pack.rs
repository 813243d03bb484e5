//! Checks of PromptPacks that a schema cannot express.

use serin_api::names::PROMPT_PACK_LABEL;
use serin_api::prompt_pack::parse_version;
use serin_base::object::Object;

use crate::syntax::{CheckRule, Diagnostic, Node, names, quote};

/// Checks the PromptPack `object`, whose document is `root`.
pub(crate) fn check(object: &Object, root: &Node) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let mut warn = |field: &str, message: String, hint: &str| {
        found.push(root.diagnostic(CheckRule::Suspicious, field, message).hint(hint));
    };
    if let Some(Err(error)) = object.text("/spec/version").map(parse_version) {
        warn("spec.version", error.to_string(), "release channels ignore this pack; use a version such as 1.2.3");
    }
    if let Some(pack) = object.text("/spec/packName") {
        if let Err(why) = names::check_label_value(pack) {
            let message = format!("invalid label value {}: {why}", quote(pack));
            warn("spec.packName", message, "agents find packs by a label with this value; choose another name");
        }
        if let Some(label) = object.label(PROMPT_PACK_LABEL).filter(|label| *label != pack) {
            let message = format!("label {PROMPT_PACK_LABEL} is {label:?}, but spec.packName is {pack:?}");
            warn("metadata.labels", message, "agents find packs by the label; remove it, or use the same name");
        }
    }
    if object.text("/spec/source/configMapRef/name").is_none_or(str::is_empty)
        && object.text("/spec/source/type") == Some("configmap")
    {
        let message = "this field is required with `type: configmap`".to_owned();
        warn("spec.source.configMapRef", message, "set the name of the ConfigMap with the files of the pack");
    }
    found
}
