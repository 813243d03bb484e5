//! The items of [`decision`](crate::decision) that Serin itself no longer uses.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::api::version::{OnEdit, PACK, PROVIDERS, REGISTRY, Version, VersionField};
use crate::decision::by_hand::{ManualEdit, redo_edit};
use crate::decision::edit::Blocked;
use crate::decision::publish_pack::{ManifestFiles, NewPackVersion};
use crate::ids::AgentKey;
use crate::object::Object;

/// The fields of a candidate, and the fields of the spec that they override.
pub const OVERRIDES: [(&str, &str); 3] = [names(PACK), names(PROVIDERS), names(REGISTRY)];

const fn names(field: &VersionField) -> (&'static str, &'static str) {
    (field.in_candidate().expect("a reference"), field.path)
}

/// Gives the spec of `agent` the fields that `version_fields` has read from another spec.
pub fn set_version_fields(agent: &mut Object, fields: &Value) {
    Version::read(fields).write(agent, [PACK, PROVIDERS, REGISTRY]);
}

/// Undoes the last change of the versions in the spec, as a revert of a rollback would. `earlier`
/// has the previous versions of `agent`, newest first.
pub fn retry_edit(key: &AgentKey, agent: &Object, earlier: &[Object]) -> Option<ManualEdit> {
    redo_edit(key, agent, earlier, OnEdit::of(agent))
}

impl NewPackVersion {
    /// Edits the manifests.
    ///
    /// # Errors
    /// If a file cannot be edited safely.
    pub fn edit(&self, files: &mut ManifestFiles<'_>) -> Result<(), Blocked> {
        self.edit_without(&BTreeSet::new(), &BTreeSet::new(), files)
    }
}
