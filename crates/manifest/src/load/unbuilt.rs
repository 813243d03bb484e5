//! Directories whose files are the input of `kustomize` or of Helm, in a source that is not built.
//!
//! Such a file can be a valid manifest, and still lacks its patches or its values.

use serin_base::ids::TreePath;
use serin_base::object::ObjectKey;

use crate::syntax::{CheckRule, Diagnostic, Node};

/// Whether a file with this name can be the one that marks such a directory.
pub(crate) fn has_marking_name(path: &TreePath) -> bool {
    matches!(name_of(path), "kustomization.yaml" | "kustomization.yml" | CHART)
}

const CHART: &str = "Chart.yaml";

fn name_of(path: &TreePath) -> &str {
    path.as_str().rsplit('/').next().unwrap_or_default()
}

/// The error for a document that marks such a directory. `None`: it is another one.
pub(crate) fn marker(path: &TreePath, root: &Node) -> Option<Diagnostic> {
    let is_manifest = name_of(path) == CHART && root.is_set("kind");
    let message = format!("no new object below this file is applied; {}", advice(path));
    let error = Diagnostic::new(root.locate("kind"), CheckRule::Unsupported, "", message);
    let error = error.hint("to apply the files as they are, add this one to .serinignore");
    (has_marking_name(path) && !is_manifest).then_some(error)
}

fn advice(marker: &TreePath) -> &'static str {
    match name_of(marker) {
        CHART => "set `build: helm` for the source (--build helm)",
        _ => "set `build: kustomize` for the source (--build kustomize)",
    }
}

/// Why the object `key` in `file` is not created, in a source with these `markers`. `None`: it is.
pub(crate) fn why_unbuilt<'a>(
    key: &ObjectKey,
    file: &TreePath,
    markers: impl IntoIterator<Item = &'a TreePath>,
) -> Option<String> {
    let is_above = |marker: &&TreePath| {
        marker.as_str().strip_suffix(name_of(marker)).is_some_and(|directory| file.as_str().starts_with(directory))
    };
    let marker = markers.into_iter().find(is_above)?;
    Some(format!("{file} is below {marker}, so {key} is not created; {}", advice(marker)))
}
