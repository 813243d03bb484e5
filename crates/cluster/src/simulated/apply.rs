//! What the API server does with a write: it merges the fields, removes those that an apply no
//! longer contains, and records which manager owns which field.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::{Map, Value, json};

use serin_api::field_ownership::field_rules::{FieldRule, Merge, item_key};
use serin_api::field_ownership::field_set::{FieldSet, PathElement, is_without_owner, owned_metadata};
use serin_base::object::{Object, Part};

/// How a manager came to own its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// By server-side apply. A field that the next apply does not contain is removed.
    Apply,
    /// By an update or a patch.
    Update,
}

/// One entry of `metadata.managedFields`.
#[derive(Clone, Debug)]
pub(super) struct ManagerEntry {
    name: String,
    operation: Operation,
    part: Part,
    fields: FieldSet,
    time: Timestamp,
}

impl ManagerEntry {
    fn is_of(&self, name: &str, operation: Operation, part: Part) -> bool {
        self.name == name && self.operation == operation && self.part == part
    }

    /// Whether both entries are equal, except for their times.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.is_of(&other.name, other.operation, other.part) && self.fields == other.fields
    }

    /// The entries in `metadata.managedFields`.
    fn read_all(object: &Object, now: Timestamp) -> Vec<Self> {
        let entries = object.at("/metadata/managedFields").and_then(Value::as_array).into_iter().flatten();
        let read = |entry: &Value| {
            Some(Self {
                name: entry["manager"].as_str()?.to_owned(),
                operation: if entry["operation"] == "Apply" { Operation::Apply } else { Operation::Update },
                part: if entry["subresource"] == "status" { Part::Status } else { Part::Main },
                fields: FieldSet::read(entry["fieldsV1"].as_object()?),
                time: entry["time"].as_str().and_then(|time| time.parse().ok()).unwrap_or(now),
            })
        };
        entries.filter_map(read).collect()
    }

    /// The entry as the API server writes it.
    pub(super) fn to_value(&self, api_version: &str) -> Value {
        let operation = match self.operation {
            Operation::Apply => "Apply",
            Operation::Update => "Update",
        };
        let mut entry = json!({
            "manager": self.name, "operation": operation, "apiVersion": api_version, "time": seconds(self.time),
            "fieldsType": "FieldsV1"
        });
        entry["fieldsV1"] = self.fields.to_value();
        if self.part == Part::Status {
            entry["subresource"] = "status".into();
        }
        entry
    }
}

/// A time as Kubernetes objects have it, in whole seconds.
pub(super) fn seconds(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Forced server-side apply of `part` of `applied` to `live`.
pub(super) fn merge_apply(
    live: &Object,
    entries: &[ManagerEntry],
    applied: &Object,
    manager: &str,
    part: Part,
    now: Timestamp,
) -> (Object, Vec<ManagerEntry>) {
    let rules = FieldRule::of(&applied.kind());
    let fields = FieldSet::of_object(applied, part);
    let mut object = live.clone();
    for (name, value) in applied.fields() {
        match (part, name.as_str()) {
            (_, "apiVersion" | "kind") | (Part::Main, "status") => {}
            (Part::Main, "metadata") => {
                let (Some(applied), Some(Value::Object(metadata))) =
                    (value.as_object(), object.fields_mut().get_mut("metadata"))
                else {
                    continue;
                };
                for (name, value) in applied.iter().filter(|(name, _)| !is_without_owner(name)) {
                    merge_field(metadata, name, value, rules.field("metadata"));
                }
            }
            (Part::Main, _) | (Part::Status, "status") => merge_field(object.fields_mut(), name, value, rules),
            (Part::Status, _) => {}
        }
    }
    let is_own = |entry: &ManagerEntry| entry.is_of(manager, Operation::Apply, part);
    if let Some(before) = entries.iter().find(|entry| is_own(entry) && entry.fields != fields) {
        let others = entries.iter().filter(|entry| !is_own(entry));
        let owners: Vec<&FieldSet> = others.map(|entry| &entry.fields).chain([&fields]).collect();
        remove_from_map(object.fields_mut(), &before.fields, &owners, rules);
    }
    drop_empty(&mut object);
    let mut entries = match entries {
        [] => Vec::new(),
        _ => Changes::between(live, &object).taken_from(entries, |entry| !is_own(entry)),
    };
    put_entry(&mut entries, manager, Operation::Apply, part, fields, now);
    (object, entries)
}

/// Removes the empty maps and lists that the API server does not store.
pub(super) fn drop_empty(object: &mut Object) {
    let is_empty =
        |value: &Value| value.as_object().is_some_and(Map::is_empty) || value.as_array().is_some_and(Vec::is_empty);
    if let Some(Value::Object(metadata)) = object.fields_mut().get_mut("metadata") {
        metadata.retain(|_, value| !is_empty(value));
    }
    if object.fields().get("data").is_some_and(is_empty) {
        object.fields_mut().remove("data");
    }
}

/// The entries before an update that changes `live` to `changed`. A client may replace them.
pub(super) fn entries_in(
    changed: &Object,
    live: &Object,
    entries: Vec<ManagerEntry>,
    now: Timestamp,
) -> Vec<ManagerEntry> {
    let path = "/metadata/managedFields";
    if changed.at(path) == live.at(path) { entries } else { ManagerEntry::read_all(changed, now) }
}

/// The entries after `manager` has changed `live` to `object` by an update or a patch.
pub(super) fn entries_after_update(
    live: &Object,
    object: &Object,
    entries: &[ManagerEntry],
    manager: &str,
    part: Part,
    now: Timestamp,
) -> Vec<ManagerEntry> {
    let changes = Changes::between(live, object);
    let is_own = |entry: &ManagerEntry| entry.is_of(manager, Operation::Update, part);
    let mut entries = changes.taken_from(entries, |entry| !is_own(entry));
    let own = entries.iter().find(|entry| is_own(entry)).map(|entry| entry.fields.clone()).unwrap_or_default();
    put_entry(&mut entries, manager, Operation::Update, part, own.union(&changes.written), now);
    entries
}

/// Replaces the entry of a manager. Its time changes only when its fields do.
fn put_entry(
    entries: &mut Vec<ManagerEntry>,
    manager: &str,
    operation: Operation,
    part: Part,
    fields: FieldSet,
    now: Timestamp,
) {
    match entries.iter_mut().find(|entry| entry.is_of(manager, operation, part)) {
        Some(entry) if entry.fields == fields => {}
        Some(entry) => (entry.fields, entry.time) = (fields, now),
        None => entries.push(ManagerEntry { name: manager.to_owned(), operation, part, fields, time: now }),
    }
    entries.retain(|entry| !entry.fields.is_empty());
}

/// The fields in which two states of an object differ.
#[derive(Default)]
struct Changes {
    written: FieldSet,
    removed: FieldSet,
}

impl Changes {
    fn between(old: &Object, new: &Object) -> Self {
        let rules = FieldRule::of(&new.kind());
        let mut changes = Self::default();
        let names: BTreeSet<&String> = old.fields().keys().chain(new.fields().keys()).collect();
        for name in names.into_iter().filter(|name| *name != "metadata") {
            let below = Self::of_values(old.fields().get(name), new.fields().get(name), rules.field(name));
            changes.put(PathElement::Field(name.clone()), below);
        }
        let (old, new) = (owned_metadata(old), owned_metadata(new));
        let below = Self::of_values(Some(&old), Some(&new), rules.field("metadata"));
        changes.put(PathElement::Field("metadata".into()), below);
        changes
    }

    fn of_values(old: Option<&Value>, new: Option<&Value>, rule: &FieldRule) -> Self {
        let mut changes = Self::default();
        match (old, new, &rule.merge) {
            (old, new, _) if old == new => {}
            (Some(Value::Object(old)), Some(Value::Object(new)), merge) if *merge != Merge::Atomic => {
                let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
                for name in names {
                    let below = Self::of_values(old.get(name), new.get(name), rule.field(name));
                    changes.put(PathElement::Field(name.clone()), below);
                }
            }
            (Some(Value::Array(old)), Some(Value::Array(new)), Merge::ByKeys(keys)) => {
                let [old, new] = [old, new].map(|items| {
                    items
                        .iter()
                        .rev()
                        .filter_map(|item| Some((item_key(item, keys)?, item)))
                        .collect::<BTreeMap<_, _>>()
                });
                for key in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                    let below = Self::of_values(old.get(key).copied(), new.get(key).copied(), rule.item());
                    changes.put(PathElement::Key(key.clone()), below);
                }
            }
            (Some(Value::Array(old)), Some(Value::Array(new)), Merge::Set) => {
                let only_in = |items: &[Value], others: &[Value]| {
                    let items = items.iter().filter(|item| !others.contains(item));
                    let children = items.map(|item| (PathElement::Value(item.to_string()), FieldSet::leaf())).collect();
                    FieldSet { is_member: false, children }
                };
                changes = Self { written: only_in(new, old), removed: only_in(old, new) };
            }
            (_, Some(new), _) => changes.written = FieldSet { is_member: true, ..FieldSet::of_value(new, rule) },
            (_, None, _) => changes.removed = FieldSet::leaf(),
        }
        changes
    }

    fn put(&mut self, element: PathElement, below: Self) {
        self.written.insert_child(element.clone(), below.written);
        self.removed.insert_child(element, below.removed);
    }

    /// The entries without the removed fields. The entries that `is_other` selects also lose the
    /// written fields.
    fn taken_from(&self, entries: &[ManagerEntry], is_other: impl Fn(&ManagerEntry) -> bool) -> Vec<ManagerEntry> {
        let rest = entries.iter().map(|entry| {
            let mut entry = entry.clone();
            entry.fields.remove_below(&self.removed);
            if is_other(&entry) {
                entry.fields.remove(&self.written);
            }
            entry
        });
        rest.collect()
    }
}

fn merge_field(map: &mut Map<String, Value>, name: &str, applied: &Value, rules: &FieldRule) {
    match map.get_mut(name) {
        Some(live) => merge(live, applied, rules.field(name)),
        None => drop(map.insert(name.to_owned(), applied.clone())),
    }
}

fn merge(live: &mut Value, applied: &Value, rule: &FieldRule) {
    match (live, applied, &rule.merge) {
        (Value::Object(live), Value::Object(applied), merge) if *merge != Merge::Atomic => {
            for (name, value) in applied {
                merge_field(live, name, value, rule);
            }
        }
        (Value::Array(live), Value::Array(applied), Merge::ByKeys(keys)) => merge_items(live, applied, keys, rule),
        (Value::Array(live), Value::Array(applied), Merge::Set) => {
            for item in applied {
                if !live.contains(item) {
                    live.push(item.clone());
                }
            }
        }
        (live, applied, _) => *live = applied.clone(),
    }
}

/// Merges two lists by keys. Applied items keep their order, and items of others keep their places
/// as far as possible.
fn merge_items(live: &mut Vec<Value>, applied: &[Value], keys: &[String], rule: &FieldRule) {
    let old: Vec<(Option<String>, Value)> =
        std::mem::take(live).into_iter().map(|item| (item_key(&item, keys), item)).collect();
    let new: Vec<Option<String>> = applied.iter().map(|item| item_key(item, keys)).collect();
    let find_old = |key: &Option<String>| old.iter().find(|(other, _)| other == key).map(|(_, item)| item);
    let merged = |at: usize| match find_old(&new[at]) {
        Some(item) => {
            let mut item = item.clone();
            merge(&mut item, &applied[at], rule.item());
            item
        }
        None => applied[at].clone(),
    };
    // The items that are in both lists and not merged yet, in the order of the applied list.
    let mut common = new.iter().filter(|key| find_old(key).is_some()).peekable();
    let (mut from_old, mut from_new) = (0, 0);
    while from_old < old.len() || from_new < new.len() {
        if let Some((key, item)) = old.get(from_old) {
            let is_passed = match new.iter().position(|other| other == key) {
                None => {
                    live.push(item.clone());
                    true
                }
                Some(at) if at < from_new => true,
                Some(at) if at == from_new => {
                    from_old += 1;
                    false
                }
                Some(_) => from_new < new.len() && common.peek().is_some_and(|common| *common != key),
            };
            if is_passed {
                from_old += 1;
                continue;
            }
        }
        if from_new < new.len() {
            live.push(merged(from_new));
            common.next_if(|common| **common == new[from_new]);
            from_new += 1;
        }
    }
}

/// Removes the fields of `before` that are in no set of `owners`.
fn remove_from_map(map: &mut Map<String, Value>, before: &FieldSet, owners: &[&FieldSet], rules: &FieldRule) {
    for (element, below) in &before.children {
        let PathElement::Field(name) = element else { continue };
        let owners: Vec<&FieldSet> = owners.iter().filter_map(|set| set.children.get(element)).collect();
        if owners.is_empty() && name != "metadata" {
            map.remove(name);
        } else if let Some(value) = map.get_mut(name) {
            remove(value, below, &owners, rules.field(name));
        }
    }
}

fn remove(value: &mut Value, before: &FieldSet, owners: &[&FieldSet], rule: &FieldRule) {
    match value {
        Value::Object(map) => remove_from_map(map, before, owners, rule),
        Value::Array(items) => {
            for (element, below) in &before.children {
                let owners: Vec<&FieldSet> = owners.iter().filter_map(|set| set.children.get(element)).collect();
                let is_meant = |item: &Value| match (element, &rule.merge) {
                    (PathElement::Key(key), Merge::ByKeys(keys)) => item_key(item, keys).as_ref() == Some(key),
                    (PathElement::Value(_), _) => *element == PathElement::Value(item.to_string()),
                    _ => false,
                };
                // An item goes unless somebody owns the item itself. Owners of its fields do not
                // count.
                if !owners.iter().any(|set| set.is_member) {
                    items.retain(|item| !is_meant(item));
                } else if let Some(item) = items.iter_mut().find(|item| is_meant(item)) {
                    remove(item, below, &owners, rule.item());
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
