//! Directories whose files are the input of `kustomize` or of Helm, in a source that is not built.
//!
//! Such a file can be a valid manifest, and still lacks its patches or its values.

use crate::ids::TreePath;
use crate::object::ObjectKey;

use super::assemble::Desired;
use super::diagnostic::{CheckRule, Diagnostic};
use super::node::Node;

/// Whether a file with this name can be the one that marks such a directory.
pub(super) fn has_marking_name(path: &TreePath) -> bool {
    matches!(name_of(path), "kustomization.yaml" | "kustomization.yml" | CHART)
}

const CHART: &str = "Chart.yaml";

fn name_of(path: &TreePath) -> &str {
    path.as_str().rsplit('/').next().unwrap_or_default()
}

/// The error for a document that marks such a directory. `None`: it is another one.
pub(super) fn marker(path: &TreePath, root: &Node) -> Option<Diagnostic> {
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

impl Desired {
    /// Why an object is not created, although it has a valid manifest. `None`: it is.
    pub(crate) fn why_unbuilt(&self, key: &ObjectKey) -> Option<String> {
        let file = &self.objects.get(key).filter(|_| !self.unbuilt.is_empty())?.file;
        let is_above = |marker: &&TreePath| {
            marker.as_str().strip_suffix(name_of(marker)).is_some_and(|directory| file.as_str().starts_with(directory))
        };
        let marker = self.unbuilt.iter().find(is_above)?;
        Some(format!("{file} is below {marker}, so {key} is not created; {}", advice(marker)))
    }
}
