//! Argo CD's parameter overrides, in an Application or in a file `.argocd-source*.yaml`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::edits::{CommitEdit, DocumentName, EditPlace, file_name};
use super::identify::PathHistory;
use super::words::LiveChange;
use serin_api::deploy_tool::{ParameterOverride, ToolStatus};
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_base::text::{inert, some_of};

impl PathHistory {
    /// Names the overrides of a `release` that explain a `change`, and that no commit has set.
    /// Their values can be secret.
    pub fn overrides_behind(&self, change: &LiveChange, release: &Object) -> Option<String> {
        let mut names = BTreeSet::new();
        for ParameterOverride { name, value } in ToolStatus(release).overrides() {
            let keys = name.split('.').map(str::to_owned).collect();
            let place = EditPlace { file: TreePath::new(""), document: DocumentName::default(), keys };
            let edit = CommitEdit::between(place, Value::Null, value.as_str().into());
            if change.overlap(&edit) > 0 && change.is_explained_by([&edit]) && !self.has_set(&value) {
                names.insert(inert(&name));
            }
        }
        (!names.is_empty()).then(|| format!("the parameter override {} of {}", some_of(names), release.key()))
    }

    /// A parent Application can apply an override from git.
    fn has_set(&self, value: &str) -> bool {
        let has_it = |side: &Value| side.as_str().map_or_else(|| side.to_string(), str::to_owned).contains(value);
        let mut edits = self.possible.clone().flat_map(|age| self.commits[age].edits());
        edits.any(|edit| has_it(&edit.new) && !has_it(&edit.old))
    }
}

pub(super) fn is_override_file(file: &TreePath) -> bool {
    file_name(file).starts_with(".argocd-source")
}

/// Whether an `edit` adds a parameter without changing the pods. Image Updater's first file has the
/// image's name beside the new tag, and each parameter has fields besides its value.
pub(super) fn restates_pods(edit: &CommitEdit, change: &LiveChange) -> bool {
    let is_declaration =
        edit.place.keys.last().is_some_and(|key| key == "name" || key.eq_ignore_ascii_case("forceString"));
    is_override_file(&edit.place.file) && edit.old.is_null() && (is_declaration || change.keeps_words_of(edit))
}
