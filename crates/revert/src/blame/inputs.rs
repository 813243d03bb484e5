//! Which files of the repository an app is rendered from. `input_search` finds them.

use std::collections::BTreeSet;

use serde_json::Value;

use super::edits::{CommitEdit, documents, is_documentation};
use super::files::{is_never_deployed, is_own_source, is_source, may_be_deployed, tested_chart};
use crate::render::resolve;
use serin_base::ids::TreePath;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileRole {
    /// The app is rendered from it.
    Input,
    /// Nothing names it, but the tool may read it, as with `helm upgrade --values`.
    Possible,
    /// It belongs to another app or environment.
    OfOtherApp,
    /// No chart or kustomization of the app reads it, and no tool applies such a file.
    Unread,
}

/// Whether a change of a file can reach the pods of an app, also through an image that is built
/// from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileReach {
    /// It is documentation, or only for development.
    Never,
    /// It belongs to another app.
    Unlikely,
    Possible,
}

#[derive(Default)]
pub struct AppInputs {
    /// The files and directories that the app's release, charts and kustomizations name.
    pub(super) named: BTreeSet<TreePath>,
    /// The directories whose manifests and values count. They include `revertPaths`.
    pub(super) directories: BTreeSet<TreePath>,
    pub(super) own_charts: BTreeSet<TreePath>,
    pub(super) other_charts: BTreeSet<TreePath>,
    /// Whether the release names all that it reads.
    pub(super) is_complete: bool,
}

impl AppInputs {
    /// Takes each file for an input.
    pub fn all() -> Self {
        Self { named: [TreePath::new("")].into(), ..Self::default() }
    }

    /// For a release whose own spec has changed. A parent can render that from any file.
    pub fn with_unknown_parent(self) -> Self {
        Self { is_complete: false, other_charts: BTreeSet::new(), ..self }
    }

    pub fn role(&self, file: &TreePath) -> FileRole {
        let is_in = |paths: &BTreeSet<TreePath>| paths.iter().any(|path| path.overlaps(file));
        if is_in(&self.named) && !self.is_chart_test(file) || self.named.contains(file) {
            return FileRole::Input;
        }
        if is_never_deployed(file) || self.is_chart_test(file) {
            return FileRole::Unread;
        }
        if is_in(&self.directories) && is_own_source(file) {
            return FileRole::Input;
        }
        if !is_source(file) {
            return FileRole::Unread;
        }
        if self.is_complete || self.is_in_other_chart(file) || !may_be_deployed(file) {
            FileRole::OfOtherApp
        } else {
            FileRole::Possible
        }
    }

    /// `of_other_apps` has the `revertPaths` of all agents.
    pub fn reach(&self, file: &TreePath, of_other_apps: &[TreePath]) -> FileReach {
        if self.role(file) == FileRole::Input {
            FileReach::Possible
        } else if !may_be_deployed(file) || is_documentation(file) {
            FileReach::Never
        } else if self.is_in_other_chart(file) || of_other_apps.iter().any(|path| path.overlaps(file)) {
            FileReach::Unlikely
        } else {
            FileReach::Possible
        }
    }

    /// Without a chart of its own, the app may be rendered from any chart.
    fn is_in_other_chart(&self, file: &TreePath) -> bool {
        let is_in = |charts: &BTreeSet<TreePath>| charts.iter().any(|chart| chart.overlaps(file));
        !self.own_charts.is_empty() && !is_in(&self.own_charts) && is_in(&self.other_charts)
    }

    /// Whether an `edit` has no effect. A plugin can decrypt a file that nothing else names.
    pub(super) fn ignores(&self, edit: &CommitEdit) -> bool {
        self.role(&edit.place.file) == FileRole::Unread && !edit.is_encrypted()
    }

    fn is_chart_test(&self, file: &TreePath) -> bool {
        tested_chart(file).is_some_and(|chart| self.own_charts.contains(&TreePath::normal(chart)))
    }
}

/// Each string in a kustomization or a `Chart.yaml`, as a path from its `directory`. Most of them
/// do not exist.
pub(super) fn references(directory: &TreePath, text: &[u8]) -> BTreeSet<TreePath> {
    let parsed = documents(&TreePath::new("references.yaml"), Some(text)).unwrap_or_default();
    let mut pending = Vec::from_iter(parsed.values());
    let mut paths = BTreeSet::new();
    while let Some(value) = pending.pop() {
        match value {
            Value::Object(fields) => pending.extend(fields.values()),
            Value::Array(items) => pending.extend(items),
            Value::String(text) => {
                // A generator has `KEY=PATH`, and a dependency has `file://PATH`.
                let path = text.rsplit('=').next().unwrap_or(text).trim_start_matches("file://");
                paths.extend(resolve(directory, path).filter(|path| path != directory));
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    paths
}

/// Whether the templates or values of a chart name a file, also by a pattern or with `printf`.
pub(super) fn names_file(text: &str, relative_path: &str) -> bool {
    let mut words = text.split(|letter: char| letter.is_whitespace() || "\"'`(),:[]".contains(letter));
    words.any(|word| match (word.split_once(['*', '%']), word.rsplit_once('.')) {
        (Some(("", _)), Some((_, extension))) => relative_path.ends_with(&format!(".{extension}")),
        (Some((start, _)), _) => !start.is_empty() && relative_path.starts_with(start),
        (None, _) => word == relative_path,
    })
}
