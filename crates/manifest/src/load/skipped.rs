//! Documents that are left to another tool. Serin only notices when they change.

use serde_json::Value;

use crate::rules::{Rules, SkipRule};
use crate::syntax::diagnostic::{CheckRule, Diagnostic};
use crate::syntax::node::Node;
use serin_api::other_tools::HookTime;
use serin_base::object::{Kind, ObjectKey, short_hash};
use serin_base::text::one_line;

/// The field of the error about a hook.
const HOOK_FIELD: &str = "metadata.annotations";

/// Which object a document describes, before any validation, and whether it is a hook.
pub fn describe(root: &Node, rules: &Rules) -> Option<(ObjectKey, Option<HookTime>)> {
    let (kind, metadata) =
        (Kind::from_api_version(root.text("apiVersion")?, root.text("kind")?), root.get("metadata")?);
    let name = one_line(metadata.text("name").or_else(|| metadata.text("generateName"))?);
    let key = ObjectKey::new(kind, metadata.text("namespace").unwrap_or(&rules.default_namespace), name);
    Some((key, HookTime::of(|name| metadata.get("annotations")?.text(name))))
}

/// The digest of a skipped object. It omits the metadata, where a chart puts its version.
pub fn skipped_digest(mut object: Value) -> String {
    object["metadata"].take();
    short_hash(object.to_string().as_bytes())
}

pub(super) fn hook_error(root: &Node, key: &ObjectKey, rules: &Rules) -> Diagnostic {
    let message = format!("{} {:?} is a hook, and Serin runs none", key.kind.kind, key.name);
    let skip = rules.how_to_skip([SkipRule::of_object(&key.kind, &key.name)]);
    root.diagnostic(CheckRule::Unsupported, HOOK_FIELD, message).hint(format!("run it from your pipeline, and {skip}"))
}

impl Diagnostic {
    pub fn is_about_hook(&self) -> bool {
        self.rule == CheckRule::Unsupported && self.field == HOOK_FIELD
    }
}
