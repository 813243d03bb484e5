//! The files of the repository, and those that `serin init` adds.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use super::layout::{YamlFiles, below};
use crate::cli::exit::{Failure, usage};
use crate::decision::edit::read_objects;
use crate::git::working_tree::{WorkingTree, WorkingTreeFiles, read_file};
use crate::ids::TreePath;
use crate::manifest::{DEFAULT_MAX_FILE_BYTES, is_manifest};
use crate::object::{Kind, Object};

/// A file to write.
pub(crate) struct PlannedFile {
    pub(super) path: String,
    pub(super) text: Vec<u8>,
}

impl PlannedFile {
    pub(super) fn new(path: impl Into<String>, text: impl Into<Vec<u8>>) -> Self {
        Self { path: path.into(), text: text.into() }
    }
}

/// Moves files into a directory.
pub(super) fn in_directory(directory: &str, files: Vec<PlannedFile>) -> Vec<PlannedFile> {
    files.into_iter().map(|file| PlannedFile::new(below(directory, &file.path), file.text)).collect()
}

/// The kinds of the objects in these files.
pub(super) fn kinds_in(files: &[PlannedFile]) -> BTreeSet<Kind> {
    let yaml = files.iter().map(|file| (TreePath::new(&file.path), file.text.clone())).collect();
    plain_objects(&yaml, "").iter().map(|object| object.kind()).collect()
}

/// The objects of the files that need no rendering.
pub(super) fn plain_objects(yaml: &YamlFiles, default_namespace: &str) -> Vec<Arc<Object>> {
    let files = yaml.iter().filter_map(|(path, text)| read_objects(path, text, default_namespace).ok());
    files.flatten().map(Arc::new).collect()
}

pub(super) fn yaml_files(root: &Path, directory: &str) -> Result<YamlFiles, Failure> {
    let mut listed = WorkingTreeFiles::default();
    WorkingTree::around(root).and_then(|tree| tree.list(root, &mut listed)).map_err(Failure::usage)?;
    listed.files.retain(|path, _| is_manifest(path) || path.as_str().ends_with("Kustomization"));
    listed.files.retain(|path, _| Path::new(path.as_str()).starts_with(directory));
    let read = |place: &Path| read_file(place, DEFAULT_MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
    Ok(listed.files.into_iter().map(|(path, place)| (path, read(&place))).collect())
}

pub(super) fn refuse_existing(root: &Path, paths: impl IntoIterator<Item: AsRef<str>>) -> Result<(), Failure> {
    let Some(path) = paths.into_iter().find(|path| root.join(path.as_ref()).symlink_metadata().is_ok()) else {
        return Ok(());
    };
    Err(usage(format!("{} already exists, so nothing was written", path.as_ref())).hint("to start again, remove it"))
}
