//! The fields of a JSON value, by pointer.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

/// New values by JSON pointer. Null removes a field.
pub type FieldChanges = BTreeMap<String, Value>;

/// How far [`changes`] looks into lists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Lists {
    /// As a strategic merge patch of a custom resource does.
    Whole,
    /// Into the items of lists with the same length.
    ByItem,
}

/// A field that differs between two values.
pub struct ChangedKey {
    pub pointer: String,
    /// `None`: the new value lacks the field.
    pub new: Option<Value>,
}

/// The fields in which two values differ. Both are at `pointer`, and have no nulls.
pub fn changes(pointer: &str, old: &Value, new: &Value, lists: Lists) -> FieldChanges {
    let changed = Compared::Objects(lists).differences(pointer, Some(old), Some(new));
    changed.into_iter().map(|key| (key.pointer, key.new.unwrap_or_default())).collect()
}

/// The keys in which two YAML documents differ. Unlike [`changes`], it distinguishes null from a
/// missing key, and lists each key of a removed map.
pub fn changed_keys(old: &Value, new: &Value) -> Vec<ChangedKey> {
    Compared::Documents.differences("", Some(old), Some(new))
}

/// What two compared values are.
#[derive(Clone, Copy)]
enum Compared {
    /// Kubernetes objects, in which null is the same as a missing field.
    Objects(Lists),
    /// Documents in git. In Helm values, null deletes a default and a missing key keeps it.
    Documents,
}

impl Compared {
    fn differences(self, pointer: &str, old: Option<&Value>, new: Option<&Value>) -> Vec<ChangedKey> {
        let mut found = Vec::new();
        match (old, new) {
            _ if self.is_same(old, new) => {}
            (Some(Value::Object(old)), _) if self.is_by_key(old, new) => {
                let new_keys = new.and_then(Value::as_object).into_iter().flat_map(Map::keys);
                let added = new_keys.filter(|key| !old.contains_key(*key));
                for key in old.keys().chain(added) {
                    let new_field = new.and_then(|new| new.get(key));
                    found.extend(self.differences(&pointer_below(pointer, key), old.get(key), new_field));
                }
            }
            (Some(Value::Array(old)), Some(Value::Array(new)))
                if old.len() == new.len() && self.is_by_item(old, new) =>
            {
                for index in 0..old.len() {
                    found.extend(self.differences(&format!("{pointer}/{index}"), old.get(index), new.get(index)));
                }
            }
            _ => found.push(ChangedKey { pointer: pointer.to_owned(), new: new.cloned() }),
        }
        found
    }

    fn is_same(self, old: Option<&Value>, new: Option<&Value>) -> bool {
        match self {
            Self::Objects(_) => old.unwrap_or(&Value::Null) == new.unwrap_or(&Value::Null),
            Self::Documents => old == new,
        }
    }

    /// Whether a map is compared key by key, instead of as one value.
    fn is_by_key(self, old: &Map<String, Value>, new: Option<&Value>) -> bool {
        match self {
            Self::Objects(_) => new.is_some_and(Value::is_object),
            Self::Documents => !old.is_empty() && new.is_none_or(Value::is_object),
        }
    }

    /// In a document, a list is one value unless each of its items is still the same map.
    fn is_by_item(self, old: &[Value], new: &[Value]) -> bool {
        match self {
            Self::Objects(lists) => lists == Lists::ByItem,
            Self::Documents => old.iter().zip(new).all(|(before, after)| {
                let has_moved = before != after && new.contains(before);
                before.is_object() && before["name"] == after["name"] && !has_moved
            }),
        }
    }
}

/// The rest of `pointer` after `parent`. `None`: it is not at or below `parent`.
pub fn below<'p>(pointer: &'p str, parent: &str) -> Option<&'p str> {
    pointer.strip_prefix(parent).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether a field is one of the `others`, a part of one, or contains one.
pub fn overlaps<'a>(field: &str, mut others: impl Iterator<Item = &'a String>) -> bool {
    others.any(|other| below(other, field).is_some() || below(field, other).is_some())
}

/// The place of a field. Adds it and its parents if they are missing.
pub fn slot<'v>(value: &'v mut Value, pointer: &str) -> &'v mut Value {
    pointer.split('/').skip(1).map(unescape).fold(value, |parent, key| {
        let index = key.parse::<usize>().ok().filter(|index| parent.get(index).is_some());
        if index.is_none() && !parent.is_object() {
            *parent = Map::new().into();
        }
        if let Some(index) = index { &mut parent[index] } else { &mut parent[key] }
    })
}

/// Sets a field, or removes it for null.
pub fn put(value: &mut Value, pointer: &str, new: &Value) {
    match pointer.rsplit_once('/').filter(|_| new.is_null()) {
        Some((parent, key)) => {
            value.pointer_mut(parent).and_then(Value::as_object_mut).map(|map| map.remove(&unescape(key)));
        }
        None => *slot(value, pointer) = new.clone(),
    }
}

pub(crate) fn pointer_below(parent: &str, key: &str) -> String {
    format!("{parent}/{}", key.replace('~', "~0").replace('/', "~1"))
}

fn unescape(key: &str) -> String {
    key.replace("~1", "/").replace("~0", "~")
}

/// A pointer as a field for people.
pub fn dotted(pointer: &str) -> String {
    pointer.trim_start_matches('/').replace('/', ".").replace("~1", "/")
}

/// The scalars that differ between two values, by a path such as `env[MODEL].value`. A missing one
/// is empty, and a list of scalars counts as one.
pub fn changed_leaves(old: &Value, new: &Value) -> BTreeMap<String, [String; 2]> {
    fn add(path: &str, value: &Value, side: usize, leaves: &mut BTreeMap<String, [String; 2]>) {
        match value {
            Value::Null => {}
            Value::Object(fields) => {
                let dot = if path.is_empty() { "" } else { "." };
                fields.iter().for_each(|(name, it)| add(&format!("{path}{dot}{name}"), it, side, leaves));
            }
            Value::Array(items) if items.iter().all(Value::is_object) => {
                for (index, item) in items.iter().enumerate() {
                    let name = item["name"].as_str().map_or_else(|| index.to_string(), str::to_owned);
                    add(&format!("{path}[{name}]"), item, side, leaves);
                }
            }
            _ => {
                leaves.entry(path.to_owned()).or_default()[side] +=
                    &value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            }
        }
    }
    let mut leaves = BTreeMap::new();
    add("", old, 0, &mut leaves);
    add("", new, 1, &mut leaves);
    leaves.retain(|_, [old, new]| old != new);
    leaves
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_documents_distinguish_null_from_missing_and_lose_a_map_key_by_key() {
        let old = json!({"limits": {"cpu": 1}});
        let new = json!({"probe": null});
        assert_eq!(json!(changes("", &old, &new, Lists::ByItem)), json!({"/limits": null}));

        let keys = Vec::from_iter(changed_keys(&old, &new).into_iter().map(|key| (key.pointer, key.new)));
        assert_eq!(keys, [("/limits/cpu".to_owned(), None), ("/probe".to_owned(), Some(Value::Null))]);
    }
}
