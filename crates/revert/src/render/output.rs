//! The output of a build, with one file for each object.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use serde_json::Value;

use super::inputs::{BuildInputs, join};
use super::kustomize::hiding::{HidingPatch, all_patches};
use super::kustomize::origins::{ObjectOrigin, Origins};
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_git::Snapshot;
use serin_manifest::decision::edit::read_documents;
use serin_manifest::{Diagnostic, SkippedObjects};

/// The directory of the built files, below that of the source.
pub(super) const DIRECTORY: &str = "<built>";

/// The text of one object in the output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BuiltFile {
    pub(super) id: BlobId,
    pub(super) text: Arc<[u8]>,
}

/// What a chart has besides the objects that Serin applies.
#[derive(Debug, Default)]
pub struct BuildRemarks {
    pub skipped: SkippedObjects,
    /// How the values violate a schema that is not enforced, or why they are not validated.
    pub schema: Option<String>,
}

/// What a program makes of some inputs.
#[derive(Debug)]
pub struct Build {
    /// Equal ids mean equal inputs.
    pub id: BlobId,
    pub(super) inputs: BuildInputs,
    /// Empty after a failure.
    pub(super) files: OrdMap<TreePath, BuiltFile>,
    pub failure: Option<Diagnostic>,
    pub remarks: BuildRemarks,
    origins: OnceLock<Origins>,
    hiding_patches: OnceLock<Vec<HidingPatch>>,
    /// The build without the `hiding_patches`.
    pub(super) bare: OnceLock<Arc<Self>>,
}

impl Build {
    pub(super) fn new(
        id: BlobId,
        inputs: BuildInputs,
        result: Result<OrdMap<TreePath, BuiltFile>, Diagnostic>,
        remarks: BuildRemarks,
    ) -> Self {
        let (files, failure) = (result.clone().unwrap_or_default(), result.err());
        let (origins, hiding_patches, bare) = Default::default();
        Self { id, inputs, files, failure, remarks, origins, hiding_patches, bare }
    }

    /// The built files, as those of `commit`.
    pub(crate) fn snapshot(&self, commit: &CommitSha) -> Snapshot {
        let files = self.files.iter().map(|(path, file)| (path.clone(), file.id.clone())).collect();
        Snapshot { commit: commit.clone(), files, skipped: BTreeMap::new() }
    }

    /// The contents of a built file.
    pub fn text(&self, path: &TreePath) -> Option<&Arc<[u8]>> {
        self.files.get(path).map(|file| &file.text)
    }

    /// All built files.
    pub fn texts(&self) -> impl Iterator<Item = (&TreePath, &Arc<[u8]>)> {
        self.files.iter().map(|(path, file)| (path, &file.text))
    }

    /// The files in git that it was made from.
    pub fn inputs(&self) -> &OrdMap<TreePath, Arc<[u8]>> {
        &self.inputs.files
    }

    /// The kustomization of the source, or its `Chart.yaml`.
    pub fn entry_file(&self) -> TreePath {
        self.inputs.entry_file()
    }

    /// The built file of an object, which may be in the default namespace without naming it.
    pub fn file_of(&self, key: &ObjectKey) -> Option<&TreePath> {
        let keys = [key.clone(), ObjectKey { namespace: String::new(), ..key.clone() }];
        keys.iter().find_map(|key| Some(self.files.get_key_value(&path_of(&self.inputs.root, key))?.0))
    }

    /// The name of the Helm release, if a chart renders this object.
    pub fn release_of(&self, key: &ObjectKey) -> Option<String> {
        self.file_of(key).and(self.inputs.chart.as_ref()).map(|chart| chart.release_name(&self.inputs))
    }

    pub(super) fn object(&self, path: &TreePath) -> Option<Object> {
        objects(path, self.text(path)?).into_iter().next()
    }

    /// The documents that make an object. `None`: a patch has renamed it.
    pub(super) fn origin(&self, object: &Object) -> Option<&ObjectOrigin> {
        self.origins.get_or_init(|| Origins::of(&self.inputs)).find(object)
    }

    pub(super) fn hiding_patches(&self) -> &[HidingPatch] {
        self.hiding_patches.get_or_init(|| all_patches(&self.inputs))
    }
}

/// The path of a built file. It stays the same from commit to commit.
pub(super) fn path_of(root: &TreePath, key: &ObjectKey) -> TreePath {
    let ObjectKey { kind, namespace, name } = key;
    join(root, &format!("{DIRECTORY}/{}.{}_{namespace}_{name}.yaml", kind.kind, kind.group))
}

/// The objects in a file. Empty if it has an error.
pub(super) fn objects(path: &TreePath, text: &[u8]) -> Vec<Object> {
    values(path, text).into_iter().filter_map(|value| Object::from_value(value).ok()).collect()
}

/// The documents of a file. Empty if it has an error.
pub fn values(path: &TreePath, text: &[u8]) -> Vec<Value> {
    read_documents(path, text).unwrap_or_default().into_iter().map(|document| document.into_value()).collect()
}
