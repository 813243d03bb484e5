//! A `List`: several objects in one document, as `kubectl get -o yaml` prints them.
//!
//! An error in the List itself may hide items, so the loader treats the file as unreadable and
//! nothing is pruned.

use std::collections::HashMap;
use std::slice;

use serin_base::spelling::{did_you_mean, nearest};

use super::object_rules::unknown_kind;
use crate::syntax::{CheckRule, Content, Diagnostic, MapEntry, Node, duplicate_key, path_part, quote};

const FIELDS: [&str; 4] = ["apiVersion", "kind", "metadata", "items"];

/// Whether a document is a `List`, a list of one kind such as `ConfigMapList`, or a misspelt
/// `List`.
pub(super) fn is_list(node: &Node) -> bool {
    node.text("kind").is_some_and(|kind| kind.ends_with("List"))
        && (node.text("kind") == Some("List") || node.get("items").is_some())
        || misspelt_kind(node).is_some()
}

/// The kind of a document that was most likely meant to be a `List`. Read as an object, it would
/// lose its items.
fn misspelt_kind(node: &Node) -> Option<&str> {
    let has_items = node.get("items").is_some_and(|items| matches!(items.content, Content::List(_)));
    let kind = node.text("kind").filter(|_| has_items && node.text("apiVersion") == Some("v1"))?;
    nearest(kind, ["List"]).map(|_| kind)
}

/// The objects in a document: the items of a List, or the document itself.
pub fn objects_in(root: &Node) -> &[Node] {
    if is_list(root) { items_of(root).0 } else { slice::from_ref(root) }
}

/// The items of a List, and the errors in the List itself. With duplicate keys, no items are
/// returned.
pub(super) fn items_of(root: &Node) -> (&[Node], Vec<Diagnostic>) {
    let Content::Map(entries) = &root.content else { return (&[], Vec::new()) };
    let mut errors = check_fields(entries);
    if errors.iter().any(|error| error.rule == CheckRule::Syntax) {
        return (&[], errors);
    }
    if let Some(kind) = misspelt_kind(root) {
        errors.push(unknown_kind(root, "v1", kind, did_you_mean(kind, ["List"])));
    }
    match root.get("items") {
        Some(Node { content: Content::List(items), .. }) => return (items, errors),
        Some(other) => {
            let message = format!("expected a list, got {}", other.type_name());
            let error = Diagnostic::new(root.locate("items"), CheckRule::NotAnObject, "items", message);
            errors.push(error.hint("an empty List has `items: []`"));
        }
        // Most likely one of the unknown fields is a misspelt `items`.
        None if !errors.is_empty() => {}
        None => {
            let error = Diagnostic::new(root.locate("kind"), CheckRule::NotAnObject, "items", "this field is required");
            errors.push(error.hint("an empty List has `items: []`"));
        }
    }
    (&[], errors)
}

/// Finds unknown fields and duplicate keys of the List itself.
fn check_fields(entries: &[MapEntry]) -> Vec<Diagnostic> {
    let mut first_lines = HashMap::with_capacity(FIELDS.len());
    let mut errors = Vec::new();
    for MapEntry { key, key_at, .. } in entries {
        let field = path_part(key, true);
        if let Some(first_line) = first_lines.insert(key.as_str(), key_at.line) {
            errors.push(duplicate_key(key, *key_at, field, first_line));
        } else if !FIELDS.contains(&key.as_str()) {
            let unused = FIELDS.into_iter().filter(|field| entries.iter().all(|entry| entry.key != *field));
            let hint = did_you_mean(key, unused).unwrap_or_else(|| format!("expected one of {}", FIELDS.join(", ")));
            let message = format!("unknown field {}", quote(key));
            errors.push(Diagnostic::new(*key_at, CheckRule::UnknownField, field, message).hint(hint));
        }
    }
    errors
}
