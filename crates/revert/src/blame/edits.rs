//! The values that a commit changes. They serve as evidence only: a revert restores text.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use serde_json::Value;
use similar::{ChangeTag, TextDiff};

use super::overrides::is_override_file;
use super::words::WordChange;
use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_base::object::fields::changed_leaves;
use serin_manifest::decision::edit::read_documents;
use serin_manifest::is_manifest;

/// Name prefixes of documentation files, which no tool renders into a pod.
const DOCUMENTATION: [&str; 6] = ["README", "CHANGELOG", "LICENSE", "NOTES.txt", "UPGRADING", "values.schema.json"];

/// A map with more edits was generated again, and counts as one value. The search compares each
/// edit with all others.
const MAX_EDITS_OF_VALUE: usize = 500;

/// The content of a file. `None`: the file does not exist.
pub type FileText = Option<Arc<[u8]>>;

#[derive(Clone, Default)]
pub struct FileChange<Content = FileText> {
    pub before: Content,
    pub after: Content,
}

/// A commit that changes `revertPaths`.
pub struct PathCommit {
    pub commit: CommitSha,
    /// `None`: the changed files are too many or too large.
    pub files: Option<BTreeMap<TreePath, FileChange>>,
    edits: OnceLock<Vec<CommitEdit>>,
}

impl PathCommit {
    pub fn new(commit: CommitSha, files: Option<BTreeMap<TreePath, FileChange>>) -> Self {
        Self { commit, files, edits: OnceLock::new() }
    }

    pub fn edits(&self) -> Vec<CommitEdit> {
        self.edits.get_or_init(|| self.files.as_ref().map(edits_in).unwrap_or_default()).clone()
    }
}

/// Identifies a YAML document in its file. The names are empty unless it is a Kubernetes object.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct DocumentName {
    pub kind: String,
    pub(crate) namespace: String,
    pub name: String,
    /// How many earlier documents have the same names.
    repetition: usize,
}

impl DocumentName {
    /// Ignores the namespace, which a tool can set.
    pub fn is(&self, object: &ObjectKey) -> bool {
        object.kind.kind == self.kind && object.name == self.name
    }
}

/// Edits of the same value in different commits have the same place.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EditPlace {
    pub file: TreePath,
    pub document: DocumentName,
    /// The keys, and the names of list items. Empty for a file that is not YAML.
    pub keys: Vec<String>,
}

/// One changed value. A list without names and a text are each one value. Null: it is missing.
#[derive(Clone)]
pub struct CommitEdit {
    pub place: EditPlace,
    pub(crate) old: Value,
    pub new: Value,
    /// The changed words, computed once. Most rules need them, and a value can have 50 000.
    words: Arc<OnceLock<WordChange>>,
}

impl PartialEq for CommitEdit {
    fn eq(&self, other: &Self) -> bool {
        self.place == other.place && self.old == other.old && self.new == other.new
    }
}

impl CommitEdit {
    pub(super) fn between(place: EditPlace, old: Value, new: Value) -> Self {
        Self { place, old, new, words: Arc::default() }
    }

    pub(super) fn words(&self) -> &WordChange {
        self.words.get_or_init(|| WordChange::of_edit(self, str::to_owned))
    }

    /// Whether it changes several lines of a text, or several fields in a list.
    pub(super) fn has_several_parts(&self) -> bool {
        let lines = TextDiff::from_lines(self.old.as_str().unwrap_or_default(), self.new.as_str().unwrap_or_default());
        let count = |tag| lines.iter_all_changes().filter(|line| line.tag() == tag).count();
        count(ChangeTag::Insert) > 1 || count(ChangeTag::Delete) > 1 || changed_leaves(&self.old, &self.new).len() > 1
    }

    /// Two edits of a list or of a long text may have nothing to do with each other.
    pub(super) fn is_scalar(&self) -> bool {
        let is_long = |value: &Value| value.is_array() || value.as_str().is_some_and(|text| text.contains('\n'));
        let is_generated = self.old.is_object() && self.new.is_object();
        !self.place.keys.is_empty() && !is_generated && !is_long(&self.old) && !is_long(&self.new)
    }

    /// Whether it is the `inner` edit, in a file that may have more keys around it.
    pub(super) fn contains(&self, inner: &Self) -> bool {
        self.old == inner.old && self.new == inner.new && self.place.keys.ends_with(&inner.place.keys)
    }

    /// Its last key in lower case. Empty for a file that is not YAML.
    pub(super) fn key(&self) -> String {
        self.place.keys.last().map(|key| key.to_lowercase()).unwrap_or_default()
    }

    /// Whether it selects an image or a chart. Earlier ones stay in their registry.
    pub(super) fn selects_artifact(&self) -> bool {
        // A parameter of Argo CD is an item with a name and a `value`.
        let key = self.place.keys.iter().rfind(|key| *key != "value").map(|key| key.to_lowercase()).unwrap_or_default();
        let ends = ["digest", "image", "images", "newname", "registry", "repository", "revision", "tag", "version"];
        ends.iter().any(|end| key.ends_with(end))
    }

    /// Whether both set the same key to the same value, in different files or objects.
    pub(super) fn is_twin_of(&self, other: &Self) -> bool {
        self.place != other.place && self.place.keys == other.place.keys && self.new == other.new
    }

    pub(super) fn is_encrypted(&self) -> bool {
        is_encrypted(self.new.to_string().as_bytes())
    }

    /// Whether it turns replicas or autoscaling off, as a team does to let Serin run the pods.
    pub(super) fn is_scale_to_zero(&self) -> bool {
        let key = self.place.keys.join(".").to_lowercase();
        key.contains("replica") && self.new == 0 || key.ends_with("autoscaling.enabled") && self.new == false
    }
}

impl EditPlace {
    pub(super) fn file_name(&self) -> &str {
        file_name(&self.file)
    }

    /// Whether it is the `other` place, or one of them contains the other.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.is_in_document_of(other) && self.keys.iter().zip(&other.keys).all(|(own, other)| own == other)
    }

    pub(super) fn is_in_document_of(&self, other: &Self) -> bool {
        self.file == other.file && self.document == other.document
    }
}

impl fmt::Display for EditPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DocumentName { kind, name, .. } = &self.document;
        let object = if name.is_empty() { String::new() } else { format!(" of {kind} {name}") };
        if !self.keys.is_empty() {
            write!(f, "`{}`{object} in ", self.keys.join("."))?;
        }
        write!(f, "{}", self.file)
    }
}

pub(super) fn edits_in(files: &BTreeMap<TreePath, FileChange>) -> Vec<CommitEdit> {
    files.iter().flat_map(|(file, change)| edits_between(file, &change.before, &change.after)).collect()
}

/// Documentation, and comments in YAML, have no edits.
pub(super) fn edits_between(file: &TreePath, before: &FileText, after: &FileText) -> Vec<CommitEdit> {
    let mut edits = Vec::new();
    if before == after || is_documentation(file) {
        return edits;
    }
    let place = |document| EditPlace { file: file.clone(), document, keys: Vec::new() };
    let Some((old, new)) = documents(file, before.as_deref()).zip(documents(file, after.as_deref())) else {
        let value = |text: &FileText| Value::from(text.as_deref().map(String::from_utf8_lossy));
        return vec![CommitEdit::between(place(DocumentName::default()), value(before), value(after))];
    };
    for name in BTreeSet::from_iter(old.keys().chain(new.keys())) {
        add_edits(place(name.clone()), old.get(name), new.get(name), &mut edits);
    }
    // SOPS rewrites its metadata with each edit.
    edits.retain(|edit| edit.place.keys.first().is_none_or(|key| key != "sops"));
    edits
}

/// The edits between two values that are in no file.
pub(super) fn edits_of_value(old: &Value, new: &Value) -> Vec<CommitEdit> {
    let place = EditPlace { file: TreePath::new(""), document: DocumentName::default(), keys: Vec::new() };
    let mut edits = Vec::new();
    add_edits(place, Some(old), Some(new), &mut edits);
    edits
}

fn add_edits(place: EditPlace, old: Option<&Value>, new: Option<&Value>, edits: &mut Vec<CommitEdit>) {
    if old == new {
        return;
    }
    let first = edits.len();
    if let Some((old_parts, new_parts)) = parts(old).zip(parts(new)).filter(|(old, new)| old != new) {
        for key in BTreeSet::from_iter(old_parts.keys().chain(new_parts.keys())) {
            if edits.len() - first > MAX_EDITS_OF_VALUE {
                break;
            }
            let mut below = place.clone();
            below.keys.push((*key).to_owned());
            add_edits(below, old_parts.get(key).copied(), new_parts.get(key).copied(), edits);
        }
        if edits.len() - first <= MAX_EDITS_OF_VALUE {
            return;
        }
    }
    edits.truncate(first);
    edits.push(CommitEdit::between(place, old.cloned().unwrap_or_default(), new.cloned().unwrap_or_default()));
}

/// The fields of a map, or the items of a list by their unique names. `None`: it is one value.
fn parts(value: Option<&Value>) -> Option<BTreeMap<&str, &Value>> {
    match value {
        None | Some(Value::Null) => Some(BTreeMap::new()),
        Some(Value::Object(fields)) => Some(fields.iter().map(|(key, field)| (key.as_str(), field)).collect()),
        Some(Value::Array(items)) => {
            let named = BTreeMap::from_iter(items.iter().filter_map(|item| Some((item["name"].as_str()?, item))));
            (named.len() == items.len()).then_some(named)
        }
        Some(_) => None,
    }
}

/// `None`: the file is not YAML.
pub(super) fn documents(file: &TreePath, text: Option<&[u8]>) -> Option<BTreeMap<DocumentName, Value>> {
    if !is_manifest(file) && !is_override_file(file) || is_template(file) {
        return None;
    }
    let mut documents = BTreeMap::new();
    let mut counts = BTreeMap::<DocumentName, usize>::new();
    for node in read_documents(file, text.unwrap_or_default()).ok()? {
        let document = node.into_value();
        let field = |pointer| document.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        let name = DocumentName {
            kind: field("/kind"),
            namespace: field("/metadata/namespace"),
            name: field("/metadata/name"),
            repetition: 0,
        };
        let repetition = *counts.entry(name.clone()).and_modify(|count| *count += 1).or_default();
        documents.insert(DocumentName { repetition, ..name }, document);
    }
    Some(documents)
}

pub(super) fn file_name(file: &TreePath) -> &str {
    file.as_str().rsplit('/').next().unwrap_or_default()
}

pub(super) fn is_template(file: &TreePath) -> bool {
    file.as_str().split('/').any(|part| part == "templates")
}

pub fn is_documentation(file: &TreePath) -> bool {
    DOCUMENTATION.iter().any(|start| file_name(file).starts_with(start))
}

/// SOPS authenticates the whole file, so a mix of two versions cannot be decrypted.
pub fn is_encrypted(text: &[u8]) -> bool {
    const MARK: &[u8] = b"ENC[AES256_GCM,";
    text.windows(MARK.len()).any(|window| window == MARK)
}
