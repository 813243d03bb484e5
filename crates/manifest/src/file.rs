//! What Serin knows about one file: its manifests and its diagnostics.

use std::sync::Arc;

use imbl::OrdSet;

use super::syntax::CheckRule;
use serin_base::commit::SkippedEntry;
use serin_base::ids::TreePath;
use serin_base::object::{Object, ObjectKey};
use serin_base::packed::PackedObject;

use super::syntax::{Diagnostic, DiagnosticSeverity, Position, Snippet};

/// An object in git that may be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    pub object: PackedObject,
    pub file: TreePath,
    /// The line on which the object begins, from 1.
    pub line: u32,
}

impl Manifest {
    /// The manifest of `object`.
    pub(crate) fn new(object: Object, file: TreePath, line: u32) -> Self {
        Self { object: PackedObject::new(&Arc::new(object)), file, line }
    }

    /// The object as it is applied.
    pub fn object(&self) -> Arc<Object> {
        self.object.unpack()
    }
}

/// One file after loading. Depends only on its path and contents, the rules and the schemas.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadedFile {
    pub(super) path: TreePath,
    /// Sorted by key.
    pub(super) objects: Vec<NamedObject>,
    /// The objects that are left to another tool, each with its digest.
    pub(super) skipped: Vec<(ObjectKey, String)>,
    /// The file may contain objects that are not in `objects`.
    pub(super) may_hide_objects: bool,
    /// The file is a kustomization or the description of a chart.
    pub(super) marks_unbuilt: bool,
    /// What an unreadable file may contain.
    pub(super) history: FileHistory,
    pub(super) diagnostics: Vec<Diagnostic>,
    pub(super) bytes: usize,
    /// The number of values that were read, with all aliases expanded.
    pub(super) cost: usize,
}

/// The objects that an unreadable file may contain: those of its earlier versions, back to the last
/// one that could be read, and those that may have been moved into it.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum FileHistory {
    /// The earlier versions are not read yet.
    NotRead,
    /// These objects.
    Objects(OrdSet<ObjectKey>),
    /// The earlier versions are too many, or one of them is a directory.
    Unknown,
}

impl FileHistory {
    /// Why the file may contain any object. `None`: its objects are known.
    pub(super) fn why_unknown(&self) -> Option<&'static str> {
        match self {
            Self::NotRead => Some("its earlier versions are not read yet"),
            Self::Objects(_) => None,
            Self::Unknown => Some("its earlier versions are unknown, or too many to read"),
        }
    }
}

/// An object in a file, valid or not.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct NamedObject {
    pub(super) key: ObjectKey,
    /// The position of `metadata.name`, and its source line.
    pub(super) name_at: Position,
    pub(super) name_snippet: Option<Snippet>,
    /// `None` if the object is invalid.
    pub(super) manifest: Option<Arc<Manifest>>,
    pub(super) role: WorkloadRole,
}

/// What an object means for a `workloadRef`.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum WorkloadRole {
    None,
    /// It is a valid agent with a `workloadRef`.
    Agent,
    /// A `workloadRef` may bring it, even if the source does not allow its kind. The errors count
    /// only if one does.
    Part(Box<(Arc<Manifest>, Vec<Diagnostic>)>),
}

impl LoadedFile {
    pub(super) fn empty(path: &TreePath) -> Self {
        let path = path.clone();
        Self {
            path,
            objects: Vec::new(),
            skipped: Vec::new(),
            may_hide_objects: false,
            marks_unbuilt: false,
            history: FileHistory::NotRead,
            diagnostics: Vec::new(),
            bytes: 0,
            cost: 0,
        }
    }

    /// Whether the file may contain objects that are not known.
    pub fn may_hide_objects(&self) -> bool {
        self.may_hide_objects
    }

    /// The objects that the file contains, valid or not.
    pub fn keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.objects.iter().map(|object| &object.key)
    }

    /// Its valid objects.
    pub fn valid_objects(&self) -> impl Iterator<Item = Arc<Object>> {
        self.objects.iter().filter_map(|object| Some(object.manifest.as_ref()?.object()))
    }

    /// Its errors and warnings.
    pub fn diagnostics(&self) -> impl Iterator<Item = &Diagnostic> {
        self.diagnostics.iter()
    }

    /// The number of values that were read, as a measure of time.
    pub fn cost(&self) -> usize {
        self.cost
    }

    /// The same file at another path. The name must have no effect on how it is read.
    pub fn copy_at(&self, path: &TreePath) -> Self {
        let mut copy = Self { path: path.clone(), ..self.clone() };
        for manifest in copy.objects.iter_mut().filter_map(|object| object.manifest.as_mut()) {
            Arc::make_mut(manifest).file = path.clone();
        }
        copy.diagnostics.iter_mut().for_each(|diagnostic| diagnostic.file = path.clone());
        copy
    }

    /// A file that was not read.
    pub(super) fn unread(path: &TreePath, diagnostic: Diagnostic) -> Self {
        Self { may_hide_objects: true, diagnostics: vec![diagnostic], ..Self::empty(path) }
    }

    /// A file that was not read because it has more than `limit` bytes.
    pub fn too_large(path: &TreePath, limit: usize) -> Self {
        let message = format!("larger than {limit} bytes");
        Self::unread(path, Diagnostic::of_file(path, Position::START, message).hint("split the file"))
    }

    /// A link, submodule or other entry that Serin skips. It may have replaced a manifest. `None`
    /// if it cannot contain manifests.
    pub fn skipped(path: &TreePath, entry: SkippedEntry) -> Option<Self> {
        if path.as_str().split('/').any(|part| part.starts_with(".git")) {
            return None;
        }
        let (message, hint) = match entry {
            SkippedEntry::Symlink if !is_manifest(path) => return None,
            SkippedEntry::Symlink => ("symbolic links are not supported", "commit the file instead"),
            SkippedEntry::DirectorySymlink => ("symbolic links are not supported", "commit the directory instead"),
            SkippedEntry::BrokenSymlink => {
                ("the target of this symbolic link is not in the repository", "commit the file or directory instead")
            }
            SkippedEntry::Submodule => ("submodules are not supported", "add the submodule's repository as a source"),
            SkippedEntry::NonUtf8Name => ("the name is not valid UTF-8", "rename it"),
        };
        let mut diagnostic = Diagnostic::of_file(path, Position::START, message).hint(hint);
        if !is_manifest(path) && entry != SkippedEntry::NonUtf8Name {
            diagnostic.severity = DiagnosticSeverity::Warning;
        }
        let mut file = Self::unread(path, diagnostic);
        if entry == SkippedEntry::NonUtf8Name {
            // Git does not know the path, which has replacement characters.
            file.history = FileHistory::Unknown;
        }
        Some(file)
    }
}

/// The extensions of manifests.
pub const MANIFEST_EXTENSIONS: &[&str] = &[".yaml", ".yml", ".json"];

/// The file in a repository with the policies for its objects. It has no manifests.
pub const POLICY_FILE: &str = ".serin/policies.yaml";

/// Whether a file is read as a manifest. Hidden files are not, nor those in `.github` and
/// `.gitlab`.
pub fn is_manifest(path: &TreePath) -> bool {
    let mut parts = path.as_str().rsplit('/');
    let name = parts.next().unwrap_or_default();
    let Some((_, extension)) = name.rsplit_once('.') else { return false };
    MANIFEST_EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(&known[1..]))
        && !name.starts_with('.')
        && path.as_str() != POLICY_FILE
        && !parts.any(|directory| directory.starts_with(".git"))
}

/// A diagnostic about a field of an object whose manifest is valid. `add_positions` finds the
/// line of the field.
pub fn about_field(key: &ObjectKey, manifest: &Manifest, rule: CheckRule, field: &str, message: String) -> Diagnostic {
    let diagnostic = Diagnostic::new(Position { line: manifest.line, column: 1 }, rule, field, message);
    Diagnostic { file: manifest.file.clone(), object: Some(key.clone()), ..diagnostic }
}
