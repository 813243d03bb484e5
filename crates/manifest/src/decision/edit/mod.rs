//! Edits one object in a YAML or JSON file and leaves all other text as it is. An edited file is
//! UTF-8 without a byte order mark.
//!
//! The syntax tree of `yaml-edit` gives the positions, and the new text is inserted between the old
//! bytes. Then the edited file is parsed again: [`ObjectInFile::replace`] returns a file in which
//! exactly the intended fields have changed, or an error.
//!
//! Errors in other documents of the file do not matter.

mod directives;
mod editor;
mod layout;
mod lines;
mod literal;
mod render;
mod scalar;
mod syntax;
mod verify;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use serde_json::Value;

use crate::{Content, Diagnostic, Document, Node, ParseBudget, Position, check_keys, documents, parse_document};
use serin_base::encoding::{bytes_to_write, decode};
use serin_base::ids::TreePath;
use serin_base::object::{Object, ObjectKey};

use self::editor::Editor;
use self::syntax::{SyntaxKind, SyntaxNode};

/// Why a file was not edited.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Blocked {
    pub file: TreePath,
    /// The line, from 1, if the reason is on one line.
    pub line: Option<u64>,
    /// The reason, without file and line.
    pub why: String,
}

impl fmt::Display for Blocked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.file, self.why),
            None => write!(f, "{}: {}", self.file, self.why),
        }
    }
}

/// One object in a file.
#[derive(Clone, Debug)]
pub struct ObjectInFile<'a> {
    place: DocumentInFile<'a>,
    bytes: &'a [u8],
    object: Object,
}

/// One document in a file, or one item of a List.
#[derive(Clone, Debug)]
struct DocumentInFile<'a> {
    file: &'a TreePath,
    text: Cow<'a, str>,
    /// The index of the document, and its bytes in `text`.
    document: usize,
    range: Range<usize>,
    /// All data of the document, which may be a List.
    data: Value,
    /// The index in the `items` of a List.
    item: Option<usize>,
}

/// Finds the object `key` in a file. `default_namespace` is the namespace of manifests without one.
///
/// # Errors
/// If the object is not found, or found several times.
pub fn find_object<'a>(
    file: &'a TreePath,
    bytes: &'a [u8],
    key: &ObjectKey,
    default_namespace: &str,
) -> Result<ObjectInFile<'a>, Blocked> {
    let blocked = |line, why: String| Blocked { file: file.clone(), line, why };
    let text = decode(bytes)
        .map_err(|error| blocked(Some(lines::line_number(error.before(), error.before().len())), error.to_string()))?;
    let invalid = |error: Diagnostic| blocked(Some(error.position.line.into()), error.message);
    let (mut found, mut first_error, mut budget) = (Vec::new(), None, ParseBudget::of_file(&text));
    for (index, document) in documents(file, &text).map_err(invalid)?.into_iter().enumerate() {
        let data = match read(document, &mut budget) {
            Ok(data) => data,
            Err(error) => {
                first_error.get_or_insert_with(|| invalid(error));
                continue;
            }
        };
        let range = document.start..document.start + document.text.len();
        for (item, object) in objects(&data) {
            let has_namespace = !object.namespace().is_empty();
            let namespace = if has_namespace { object.namespace() } else { default_namespace };
            if object.is_of(&key.kind) && object.name() == key.name && namespace == key.namespace {
                found.push((object, index, range.clone(), data.clone(), item));
            }
        }
    }
    match (found.len(), first_error) {
        (1, _) => {
            let (object, document, range, data, item) = found.remove(0);
            let place = DocumentInFile { file, text, document, range, data, item };
            Ok(ObjectInFile { place, bytes, object })
        }
        (0, Some(error)) => Err(error),
        (0, None) => Err(blocked(None, format!("{key} not found"))),
        (times, _) => Err(blocked(None, format!("{key} found {times} times"))),
    }
}

/// The documents of a file that are not empty, with their positions.
pub fn read_documents(file: &TreePath, bytes: &[u8]) -> Result<Vec<Node>, Box<Diagnostic>> {
    let text = decode(bytes).map_err(|error| Diagnostic::of_file(file, Position::START, error.to_string()))?;
    Ok(nodes(file, &text)?.into_iter().map(|(.., node)| node).collect())
}

/// The objects in manifests that another tool applies. Other documents are skipped. The error has
/// no snippet, because rendered Secrets have their real values.
pub fn read_objects(file: &TreePath, bytes: &[u8], default_namespace: &str) -> Result<Vec<Object>, Box<Diagnostic>> {
    let values = read_documents(file, bytes)?.into_iter().map(Node::into_value);
    let values = values.flat_map(|value| value["items"].as_array().cloned().unwrap_or_else(|| vec![value]));
    let mut objects = Vec::from_iter(values.filter_map(|value| Object::from_value(value).ok()));
    for object in objects.iter_mut().filter(|object| object.namespace().is_empty()) {
        object.set(&["metadata", "namespace"], default_namespace);
    }
    Ok(objects)
}

/// A document with its index among all documents, and with its bytes.
type PlacedNode = (usize, Range<usize>, Node);

fn nodes(file: &TreePath, text: &str) -> Result<Vec<PlacedNode>, Box<Diagnostic>> {
    let (mut found, mut budget) = (Vec::new(), ParseBudget::of_file(text));
    let in_file = |error| Box::new(Diagnostic { file: file.clone(), ..error });
    for (index, document) in documents(file, text).map_err(in_file)?.into_iter().enumerate() {
        let node = read_node(document, &mut budget).map_err(in_file)?;
        let range = document.start..document.start + document.text.len();
        found.extend((node.content != Content::Null).then_some((index, range, node)));
    }
    Ok(found)
}

/// Changes the document `index` of [`read_documents`], which need not be an object.
pub fn edit_document(
    file: &TreePath,
    bytes: &[u8],
    index: usize,
    change: impl FnOnce(&mut Value),
) -> Result<Vec<u8>, Blocked> {
    let blocked = |why: String| Blocked { file: file.clone(), line: None, why };
    let text = decode(bytes).map_err(|error| blocked(error.to_string()))?;
    let found = nodes(file, &text).map_err(|error| blocked(error.message))?.into_iter().nth(index);
    let (document, range, node) = found.ok_or_else(|| blocked("document not found".to_owned()))?;
    let data = node.into_value();
    let mut new = data.clone();
    change(&mut new);
    let found = DocumentInFile { file, text, document, range, data, item: None };
    Ok(bytes_to_write(found.edited_text(&new)?, bytes))
}

/// An object as a YAML document.
pub fn render_object(object: &Value) -> String {
    render::document(object, &TreePath::new("new.yaml")) + "\n"
}

/// The file at `path` with one more document.
pub(super) fn add_document(path: &TreePath, contents: Option<&[u8]>, document: &str) -> Result<String, Blocked> {
    let blocked = |why| Blocked { file: path.clone(), line: None, why };
    let old = decode(contents.unwrap_or_default()).map_err(|error| blocked(error.to_string()))?;
    // A JSON file can have several values, without anything in between.
    let separator = if path.as_str().ends_with(".json") { "" } else { "---" };
    Ok(append(&old, separator, document))
}

/// A file with one more document, after the line `separator` unless that is empty.
fn append(file: &str, separator: &str, document: &str) -> String {
    let newline = if document.contains("\r\n") { "\r\n" } else { "\n" };
    let document = document.strip_prefix("---").and_then(|rest| rest.strip_prefix(newline)).unwrap_or(document);
    let file = file.trim_ascii_end();
    let parts = [file, if file.is_empty() { "" } else { separator }, document.trim_end()];
    parts.into_iter().filter(|part| !part.is_empty()).flat_map(|part| [part, newline]).collect()
}

/// The data of a document, as kubectl reads it.
fn read(document: Document<'_>, budget: &mut ParseBudget) -> Result<Value, Diagnostic> {
    read_node(document, budget).map(Node::into_value)
}

fn read_node(document: Document<'_>, budget: &mut ParseBudget) -> Result<Node, Diagnostic> {
    let root = parse_document(document, budget)?;
    match check_keys(&root).into_iter().find(Diagnostic::is_error) {
        Some(duplicate_key) => Err(duplicate_key),
        None => Ok(root),
    }
}

/// The objects of a document, with their index if it is a List.
fn objects(data: &Value) -> Vec<(Option<usize>, Object)> {
    let is_list = data.get("kind").and_then(Value::as_str).is_some_and(|kind| kind.ends_with("List"));
    let items = data.get("items").and_then(Value::as_array).filter(|_| is_list);
    let items = items.into_iter().flatten().enumerate().map(|(i, item)| (Some(i), item));
    let objects = std::iter::once((None, data)).chain(items);
    objects.filter_map(|(i, value)| Some((i, Object::from_value(value.clone()).ok()?))).collect()
}

impl ObjectInFile<'_> {
    pub fn object(&self) -> &Object {
        &self.object
    }

    /// Returns the whole file with `new` in place of the object. Only the fields that differ are
    /// written.
    ///
    /// # Errors
    /// If the edit would also change anything else.
    pub fn replace(&self, new: &Object) -> Result<Vec<u8>, Blocked> {
        self.place.edited_text(&new.clone().into_value()).map(|text| bytes_to_write(text, self.bytes))
    }

    /// Returns the document of the object with `new` in its place, without the rest of the file.
    ///
    /// # Errors
    /// As [`Self::replace`].
    pub(crate) fn copy(&self, new: &Object) -> Result<String, Blocked> {
        let (place, new) = (&self.place, new.clone().into_value());
        if place.item.is_some() {
            return Ok(render::document(&new, place.file));
        }
        let text = &place.text[place.range.clone()];
        DocumentInFile { text: text.to_owned().into(), document: 0, range: 0..text.len(), ..place.clone() }
            .edited_text(&new)
    }
}

impl DocumentInFile<'_> {
    fn edited_text(&self, new: &Value) -> Result<String, Blocked> {
        let (text, old) = (&*self.text, self.item.map_or(&self.data, |item| &self.data["items"][item]));
        if new == old {
            return Ok(text.to_owned());
        }
        let tree = syntax::read(text, self.range.clone()).map_err(|error| self.blocked(error))?;
        let mut editor = Editor::new(text, &tree);
        let splices = object_node(&mut editor, &tree.root, self.item)
            .and_then(|node| editor.change_object(node, old, new))
            .map_err(|error| self.blocked(error))
            .map(|()| editor.into_splices())?;

        let edited = lines::splice(text, 0..text.len(), &splices);
        let mut intended = self.data.clone();
        match self.item {
            None => intended = new.clone(),
            Some(item) => intended["items"][item] = new.clone(),
        }
        verify::documents(self.file, text, &edited, self.document, &intended)
            .and_then(|()| verify::other_lines(text, &edited, &splices))
            .map_err(|why| self.blocked(EditError::new(splices.first().map_or(0, |splice| splice.start), why)))?;
        Ok(edited)
    }

    fn blocked(&self, error: EditError) -> Blocked {
        Blocked { file: self.file.clone(), line: Some(lines::line_number(&self.text, error.at)), why: error.why }
    }
}

/// Why an edit is not possible.
#[derive(Clone, Debug, PartialEq, Eq)]
struct EditError {
    /// The offset in the file, in bytes.
    at: usize,
    why: String,
}

impl EditError {
    fn new(at: usize, why: impl Into<String>) -> Self {
        Self { at, why: why.into() }
    }
}

/// The syntax node of the object in its document.
fn object_node<'n>(
    editor: &mut Editor<'_>,
    root: &'n SyntaxNode,
    item: Option<usize>,
) -> Result<&'n SyntaxNode, EditError> {
    let Some(item) = item else { return Ok(root) };
    editor.check_aliases_of(root);
    let unsupported = || EditError::new(root.start, "Serin cannot edit the syntax of this List; edit it by hand");
    let SyntaxKind::Map { entries, .. } = &root.kind else { return Err(unsupported()) };
    let items = entries.iter().find(|entry| entry.key.as_deref() == Some("items")).ok_or_else(unsupported)?;
    editor.check_aliases_of(&items.value);
    let SyntaxKind::List { items, .. } = &items.value.kind else { return Err(unsupported()) };
    items.get(item).map(|item| &item.value).ok_or_else(unsupported)
}
