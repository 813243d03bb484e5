//! Sets of fields, as server-side apply records them in `metadata.managedFields[].fieldsV1`.
//!
//! The JSON is a tree: `f:name` is a field, `k:{…}` an item of a list by its keys, `v:…` an item of
//! a set, and `.` says that the parent itself is in the set.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::field_ownership::field_rules::{FieldRule, Merge, item_key};
use serin_base::object::{FieldManager, Object, Part, SERVER_METADATA};

/// The `metadata.managedFields` of an object after one server-side apply of `applied` and no other
/// write.
pub fn managed_fields(applied: &Object, manager: FieldManager, part: Part) -> Value {
    let mut entry = json!({
        "manager": manager.as_str(), "operation": "Apply", "fieldsType": "FieldsV1",
    });
    entry["fieldsV1"] = FieldSet::of_object(applied, part).to_value();
    if part == Part::Status {
        entry["subresource"] = "status".into();
    }
    vec![entry].into()
}

/// One step of a field path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PathElement {
    /// A field of a map: `f:`.
    Field(String),
    /// The item of a list with these keys, as JSON: `k:`.
    Key(String),
    /// The item of a set, as JSON: `v:`.
    Value(String),
}

/// A set of field paths.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSet {
    /// Whether the set contains the path of this node itself.
    pub is_member: bool,
    pub children: BTreeMap<PathElement, Self>,
}

impl FieldSet {
    /// The set of a single path, which is the node itself.
    pub fn leaf() -> Self {
        Self { is_member: true, children: BTreeMap::new() }
    }

    /// The set as a `fieldsV1`.
    pub fn to_value(&self) -> Value {
        let mut map = Map::new();
        if self.is_member && !self.children.is_empty() {
            map.insert(".".into(), json!({}));
        }
        for (element, below) in &self.children {
            let name = match element {
                PathElement::Field(name) => ["f:", name].concat(),
                PathElement::Key(keys) => ["k:", keys].concat(),
                PathElement::Value(value) => ["v:", value].concat(),
            };
            map.insert(name, below.to_value());
        }
        Value::Object(map)
    }

    /// The set of a `fieldsV1`.
    pub fn read(fields: &Map<String, Value>) -> Self {
        let mut set = Self { is_member: fields.is_empty(), children: BTreeMap::new() };
        for (name, below) in fields {
            let element = match name.split_once(':') {
                Some(("f", name)) => PathElement::Field(name.to_owned()),
                Some(("k", keys)) => PathElement::Key(keys.to_owned()),
                Some(("v", value)) => PathElement::Value(value.to_owned()),
                _ => {
                    set.is_member = true;
                    continue;
                }
            };
            set.children.insert(element, below.as_object().map(Self::read).unwrap_or_default());
        }
        set
    }

    /// The fields that an apply of `object` owns afterwards.
    pub fn of_object(object: &Object, part: Part) -> Self {
        let rules = FieldRule::of(&object.kind());
        let mut set = Self::default();
        for (name, value) in object.fields() {
            let below = match (part, name.as_str()) {
                (_, "apiVersion" | "kind") | (Part::Main, "status") => continue,
                (Part::Main, "metadata") => match owned_metadata(object) {
                    Value::Object(metadata) if metadata.is_empty() => continue,
                    metadata => Self::of_value(&metadata, rules.field(name)),
                },
                (Part::Main, _) | (Part::Status, "status") => Self::of_value(value, rules.field(name)),
                (Part::Status, _) => continue,
            };
            set.insert_child(PathElement::Field(name.clone()), below);
        }
        set
    }

    /// All fields at and below a value.
    pub fn of_value(value: &Value, rule: &FieldRule) -> Self {
        let mut set = Self::default();
        match (value, &rule.merge) {
            (Value::Object(map), merge) if *merge != Merge::Atomic && !map.is_empty() => {
                for (name, value) in map {
                    set.insert_child(PathElement::Field(name.clone()), Self::of_value(value, rule.field(name)));
                }
            }
            // Nobody owns an empty list that is merged by keys.
            (Value::Array(items), Merge::ByKeys(keys)) => {
                for item in items {
                    let Some(key) = item_key(item, keys) else { continue };
                    let below = Self { is_member: true, ..Self::of_value(item, rule.item()) };
                    set.children.insert(PathElement::Key(key), below);
                }
            }
            (Value::Array(items), Merge::Set) => {
                set.children.extend(items.iter().map(|item| (PathElement::Value(item.to_string()), Self::leaf())));
            }
            _ => set.is_member = true,
        }
        set
    }

    pub fn is_empty(&self) -> bool {
        !self.is_member && self.children.is_empty()
    }

    /// Puts a subset below one step, unless it is empty.
    pub fn insert_child(&mut self, element: PathElement, below: Self) {
        if !below.is_empty() {
            self.children.insert(element, below);
        }
    }

    /// All paths of both sets.
    #[must_use]
    pub fn union(mut self, other: &Self) -> Self {
        self.is_member |= other.is_member;
        for (element, below) in &other.children {
            let own = self.children.remove(element).unwrap_or_default();
            self.children.insert(element.clone(), own.union(below));
        }
        self
    }

    /// Removes the paths of `other`.
    pub fn remove(&mut self, other: &Self) {
        self.is_member &= !other.is_member;
        self.change_children_of(other, Self::remove);
    }

    /// Removes the paths at and below those of `other`.
    pub fn remove_below(&mut self, other: &Self) {
        if other.is_member {
            *self = Self::default();
        }
        self.change_children_of(other, Self::remove_below);
    }

    fn change_children_of(&mut self, other: &Self, change: fn(&mut Self, &Self)) {
        for (element, below) in &other.children {
            let Some(own) = self.children.get_mut(element) else { continue };
            change(own, below);
            if own.is_empty() {
                self.children.remove(element);
            }
        }
    }
}

/// The fields of `metadata` that managers can own.
pub fn owned_metadata(object: &Object) -> Value {
    let metadata = object.fields().get("metadata").and_then(Value::as_object).into_iter().flatten();
    metadata.filter(|(name, _)| !is_without_owner(name)).map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Whether a field of `metadata` has no owner, because it identifies the object or only the server
/// sets it.
pub fn is_without_owner(name: &str) -> bool {
    ["name", "namespace", "generateName"].contains(&name) || SERVER_METADATA.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_written_as_the_api_server_writes_them() {
        let deployment = Object::from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": "a", "namespace": "n", "uid": "1", "labels": {"app": "a"}, "finalizers": ["x/y"]},
            "spec": {"selector": {"matchLabels": {"app": "a"}}, "template": {"spec": {"containers": [
                {"name": "facade", "image": "i", "args": ["a"], "ports": [{"containerPort": 80}]}
            ]}}},
            "status": {"replicas": 1}
        }))
        .unwrap();
        assert_eq!(
            FieldSet::of_object(&deployment, Part::Main).to_value(),
            json!({
                "f:metadata": {"f:labels": {"f:app": {}}, "f:finalizers": {"v:\"x/y\"": {}}},
                "f:spec": {"f:selector": {}, "f:template": {"f:spec": {"f:containers": {"k:{\"name\":\"facade\"}": {
                    ".": {}, "f:name": {}, "f:image": {}, "f:args": {},
                    "f:ports": {"k:{\"containerPort\":80,\"protocol\":\"TCP\"}": {".": {}, "f:containerPort": {}}}
                }}}}}
            })
        );
        assert_eq!(FieldSet::of_object(&deployment, Part::Status).to_value(), json!({"f:status": {"f:replicas": {}}}));
    }
}
