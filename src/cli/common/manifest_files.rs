//! The files of a working tree that can have manifests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::cli::exit::{ExitStatus, Failure};
use serin_base::ids::TreePath;
use serin_git::working_tree::{WorkingTree, WorkingTreeFiles};
use serin_manifest::is_manifest;

/// The manifests at or below a path, with their names.
pub(crate) fn manifests_below(path: &Path) -> Result<BTreeMap<TreePath, PathBuf>, Failure> {
    listed_by(path, |tree| tree)
}

/// The same, without the directories that cannot be read or have just been deleted.
pub(crate) fn readable_manifests_below(path: &Path) -> Result<BTreeMap<TreePath, PathBuf>, Failure> {
    listed_by(path, WorkingTree::skipping_unreadable)
}

fn listed_by(path: &Path, adapt: fn(WorkingTree) -> WorkingTree) -> Result<BTreeMap<TreePath, PathBuf>, Failure> {
    let unreadable = |error| Failure::new(ExitStatus::NotFound, error);
    let mut found = WorkingTreeFiles::default();
    WorkingTree::around(if path.is_dir() { path } else { path.parent().unwrap_or(path) })
        .and_then(|tree| adapt(tree).list(path, &mut found))
        .map_err(unreadable)?;
    found.files.retain(|path, _| is_manifest(path));
    Ok(found.files)
}
