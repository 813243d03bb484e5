//! The files of the repository, and those that `serin init` adds.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use super::SetupError;
use super::layout::{YamlFiles, below, is_go_template, mentioning};
use serin_base::chain::Chain;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::some_of;
use serin_git::working_tree::{WorkingTree, WorkingTreeFiles, read_file};
use serin_manifest::decision::edit::{ObjectInFile, find_object, read_objects};
use serin_manifest::{DEFAULT_MAX_FILE_BYTES, is_manifest};

/// A file to write.
pub(crate) struct PlannedFile {
    pub(crate) path: String,
    pub(crate) text: Vec<u8>,
}

impl PlannedFile {
    pub(crate) fn new(path: impl Into<String>, text: impl Into<Vec<u8>>) -> Self {
        Self { path: path.into(), text: text.into() }
    }
}

/// Moves files into a directory.
pub(crate) fn in_directory(directory: &str, files: Vec<PlannedFile>) -> Vec<PlannedFile> {
    files.into_iter().map(|file| PlannedFile::new(below(directory, &file.path), file.text)).collect()
}

/// The kinds of the objects in these files.
pub(crate) fn kinds_in(files: &[PlannedFile]) -> BTreeSet<Kind> {
    let yaml = files.iter().map(|file| (TreePath::new(&file.path), file.text.clone())).collect();
    plain_objects(&yaml, "").iter().map(|object| object.kind()).collect()
}

/// The only file that has an object, and the object in it.
///
/// # Errors
/// If several files have it, as those of two environments can.
pub(crate) fn file_with<'a>(
    yaml: &'a YamlFiles,
    key: &ObjectKey,
) -> Result<Option<(&'a TreePath, ObjectInFile<'a>)>, SetupError> {
    let files = mentioning(yaml, &key.kind.kind);
    let found = files.filter_map(|(path, text)| Some((path, find_object(path, text, key, &key.namespace).ok()?)));
    let mut found = Vec::from_iter(found);
    if found.len() > 1 {
        let why = format!("{key} is in {}", some_of(found.iter().map(|(path, _)| path)));
        return Err(SetupError::Refused { why, hint: "name one directory" });
    }
    Ok(found.pop())
}

/// Changes an object in the file that has it, and keeps the rest of that file.
pub(crate) fn edit_object(
    yaml: &YamlFiles,
    key: &ObjectKey,
    change: impl FnOnce(&mut Object),
) -> Result<PlannedFile, SetupError> {
    let (path, found) = file_with(yaml, key)?.ok_or_else(|| SetupError::NotFound(format!("{key} not found")))?;
    let mut object = found.object().clone();
    change(&mut object);
    let text = found.replace(&object).map_err(|blocked| SetupError::Invalid(blocked.to_string()))?;
    Ok(PlannedFile::new(path.as_str(), text))
}

/// The objects of the files that need no rendering.
pub(crate) fn plain_objects(yaml: &YamlFiles, default_namespace: &str) -> Vec<Arc<Object>> {
    objects_mentioning(yaml, "", default_namespace)
}

/// The same for the files with a `word`, such as a kind. A repository can have 50 000 others.
pub(crate) fn objects_mentioning(yaml: &YamlFiles, word: &str, default_namespace: &str) -> Vec<Arc<Object>> {
    let files = mentioning(yaml, word).filter_map(|(path, text)| read_objects(path, text, default_namespace).ok());
    files.flatten().map(Arc::new).collect()
}

pub(crate) fn yaml_files(root: &Path, directory: &str) -> Result<YamlFiles, SetupError> {
    let mut listed = WorkingTreeFiles::default();
    let place = root.join(directory);
    if !place.exists() {
        return Ok(YamlFiles::new());
    }
    let result = WorkingTree::around(root).and_then(|tree| tree.list(&place, &mut listed));
    result.map_err(|error| SetupError::Invalid(Chain(&error).to_string()))?;
    listed
        .files
        .retain(|path, _| is_manifest(path) || path.as_str().ends_with("Kustomization") || is_go_template(path));
    let read = |place: &Path| read_file(place, DEFAULT_MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
    Ok(listed.files.into_iter().map(|(path, place)| (path, read(&place))).collect())
}

pub(crate) fn refuse_existing(root: &Path, paths: impl IntoIterator<Item: AsRef<str>>) -> Result<(), SetupError> {
    let Some(path) = paths.into_iter().find(|path| root.join(path.as_ref()).symlink_metadata().is_ok()) else {
        return Ok(());
    };
    let why = format!("{} already exists, so nothing was written", path.as_ref());
    Err(SetupError::Refused { why, hint: "to start again, remove it" })
}
