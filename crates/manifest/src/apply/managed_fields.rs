//! The fields of a live object that Serin owns, as the API server records them in
//! `metadata.managedFields`.
//!
//! Each manager has a tree of fields: `f:name` is a field, `k:{"name":"a"}` an item of a list by
//! its keys, `v:"a"` an item of a set, and `.` the parent itself. A node without children is a
//! leaf: it stands for a whole value.

use std::cmp::Ordering;

use serde_json::{Map, Value, json, map};

use serin_base::object::{FieldManager, Object, Part};

pub(super) type FieldTree = Map<String, Value>;

/// The fields of `live` that `manager` owns by server-side apply, with their live values.
/// An apply of these fields changes nothing.
pub fn owned_fields(live: &Object, manager: FieldManager, part: Part) -> Object {
    let mut owned = Object::bare(&live.key());
    let Some(tree) = applied_fields(live, manager, part) else { return owned };
    for (name, value) in owned_in_map(live.fields(), tree) {
        match (owned.fields_mut().get_mut(&name), value) {
            // Name and namespace have no owner, but every apply needs them.
            (Some(Value::Object(metadata)), Value::Object(fields)) => metadata.extend(fields),
            (_, value) => drop(owned.fields_mut().insert(name, value)),
        }
    }
    owned
}

/// Whether `manager` still owns all fields of `desired`, which it applied before. When somebody
/// else changes or removes a field, the API server takes the field away from its owner.
///
/// `spec.replicas` is left out, because it may belong to an autoscaler.
pub(super) fn owns_all(desired: &Object, live: &Object, manager: FieldManager) -> bool {
    let Some(tree) = applied_fields(live, manager, Part::Main) else { return false };
    desired.fields().iter().all(|(name, value)| {
        let without_owner: &[&str] = match name.as_str() {
            "apiVersion" | "kind" => return true,
            "metadata" => &["name", "namespace"],
            "spec" => &["replicas"],
            _ => &[],
        };
        let live = || live.fields().get(name);
        match value {
            Value::Object(fields) => owns_map(child(Some(tree), name), fields, &live, without_owner),
            value => owns(child(Some(tree), name), value, &live),
        }
    })
}

/// `desired` without the lists in its spec that a patch of a rollout has written last.
pub(super) fn without_patched_lists(desired: &Object, live: &Object) -> Object {
    let entries = live.at("/metadata/managedFields").and_then(Value::as_array).into_iter().flatten();
    let mut patches =
        entries.filter(|it| it["manager"] == FieldManager::Rollout.as_str() && it["operation"] == "Update");
    let patched = patches.find_map(|entry| child(entry["fieldsV1"].as_object(), "spec"));
    let mut rest = desired.clone();
    if let Some(Value::Object(spec)) = rest.fields_mut().get_mut("spec") {
        spec.retain(|name, value| !value.is_array() || child(patched, name).is_none());
    }
    rest
}

/// Whether `manager` owns `spec.replicas`.
pub(super) fn owns_replicas(live: &Object, manager: FieldManager) -> bool {
    let spec = child(applied_fields(live, manager, Part::Main), "spec");
    child(spec, "replicas").is_some()
}

/// Removes the maps of `desired` that are empty and have lost their last live field. The API server
/// would make such a map null, and refuse it. The next apply adds the empty map.
pub(super) fn remove_emptied_maps(desired: &mut Object, live: &Object, manager: FieldManager) {
    if let Some(tree) = applied_fields(live, manager, Part::Main) {
        remove_emptied(desired.fields_mut(), live.fields(), tree);
    }
}

/// The merge patch that makes `manager` the owner of all fields that others have set by updates, if
/// these contain fields of `spec`. Its next apply then removes those that it does not contain.
/// `None`: there are no such fields.
pub fn take_ownership(live: &Object, manager: FieldManager) -> Option<Value> {
    let is_taken = |entry: &Value| {
        entry["operation"] == "Update"
            && entry["fieldsV1"].get("f:spec").is_some()
            && entry["apiVersion"].as_str() == live.text("/apiVersion")
    };
    take_entries(live, manager.as_str(), is_taken)
}

/// The merge patch that makes `manager` the owner of the fields in the entries that `is_taken`
/// selects. `None`: it selects none.
pub(super) fn take_entries(live: &Object, manager: &str, is_taken: impl Fn(&Value) -> bool) -> Option<Value> {
    let is_of_main = |entry: &Value| entry["subresource"].as_str().unwrap_or_default().is_empty();
    let is_taken = |entry: &&Value| is_of_main(entry) && is_taken(entry);
    let entries = live.at("/metadata/managedFields")?.as_array()?;
    let (taken, others): (Vec<&Value>, Vec<&Value>) = entries.iter().partition(is_taken);
    let mut entry = Value::clone(taken.first()?);
    let is_own = |entry: &&Value| entry["operation"] == "Apply" && is_of_main(entry) && entry["manager"] == manager;
    let (own, others): (Vec<&Value>, Vec<&Value>) = others.into_iter().partition(is_own);
    let mut fields = FieldTree::new();
    for tree in own.into_iter().chain(taken).filter_map(|entry| entry["fieldsV1"].as_object()) {
        add_fields(&mut fields, tree);
    }
    // Never take over finalizers. They belong to controllers, whichever manager has written them.
    fields.get_mut("f:metadata").and_then(Value::as_object_mut).and_then(|metadata| metadata.remove("f:finalizers"));
    entry["apiVersion"] = live.text("/apiVersion").into();
    entry["manager"] = manager.into();
    entry["operation"] = "Apply".into();
    entry["fieldsV1"] = fields.into();
    let entries: Vec<Value> = others.into_iter().cloned().chain([entry]).collect();
    Some(json!({"metadata": {"managedFields": entries}}))
}

fn add_fields(tree: &mut FieldTree, added: &FieldTree) {
    for (element, below) in added {
        match (tree.get_mut(element), below) {
            (Some(Value::Object(tree)), Value::Object(below)) => {
                // A leaf also owns the field itself.
                if tree.is_empty() != below.is_empty() {
                    tree.insert(".".into(), json!({}));
                }
                add_fields(tree, below);
            }
            _ => drop(tree.insert(element.clone(), below.clone())),
        }
    }
}

fn remove_emptied(desired: &mut Map<String, Value>, live: &Map<String, Value>, tree: &FieldTree) {
    desired.retain(|name, desired| {
        let (Value::Object(desired), Some(Value::Object(live)), Some(tree)) =
            (desired, live.get(name), child(Some(tree), name))
        else {
            return true;
        };
        remove_emptied(desired, live, tree);
        !desired.is_empty() || is_leaf(tree) || live.keys().any(|field| child(Some(tree), field).is_none())
    });
}

pub(super) fn applied_fields(live: &Object, manager: FieldManager, part: Part) -> Option<&FieldTree> {
    let subresource = match part {
        Part::Main => "",
        Part::Status => "status",
    };
    let entries = live.at("/metadata/managedFields")?.as_array()?;
    let entry = entries.iter().find(|entry| {
        entry["manager"] == manager.as_str()
            && entry["operation"] == "Apply"
            && entry["subresource"].as_str().unwrap_or_default() == subresource
    });
    entry?["fieldsV1"].as_object()
}

pub(super) fn child<'a>(tree: Option<&'a FieldTree>, field: &str) -> Option<&'a FieldTree> {
    tree?.get(&["f:", field].concat())?.as_object()
}

pub(super) fn is_leaf(tree: &FieldTree) -> bool {
    tree.keys().all(|element| element == ".")
}

fn owned_in_map(live: &Map<String, Value>, tree: &FieldTree) -> Map<String, Value> {
    let mut owned = Map::new();
    owned.extend(tree.iter().filter_map(|(element, below)| {
        let name = element.strip_prefix("f:")?;
        Some((name.to_owned(), owned_in(live.get(name)?, below.as_object()?)))
    }));
    owned
}

fn owned_in(live: &Value, tree: &FieldTree) -> Value {
    match live {
        _ if is_leaf(tree) => live.clone(),
        Value::Object(fields) => owned_in_map(fields, tree).into(),
        Value::Array(items) => {
            let owned = ListItem::all(tree);
            let owned_item = |item| Some(owned_in(item, ListItem::find(&owned, item)?.fields));
            items.iter().filter_map(owned_item).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => live.clone(),
    }
}

/// Whether the owner of `tree` owns all fields of `desired`. `live` finds the live value on demand,
/// because most fields do not need it.
fn owns<'a>(tree: Option<&FieldTree>, desired: &Value, live: &dyn Fn() -> Option<&'a Value>) -> bool {
    match (desired, tree) {
        (Value::Object(fields), _) => owns_map(tree, fields, live, &[]),
        // Nobody owns an empty list whose items have owners of their own.
        (Value::Array(items), None) if items.is_empty() => live().and_then(Value::as_array).is_none_or(Vec::is_empty),
        (_, None) => false,
        (Value::Array(items), Some(tree)) if !is_leaf(tree) => {
            let owned = ListItem::all(tree);
            let owns_item = |item| {
                let Some(owned) = ListItem::find(&owned, item) else { return false };
                owns(Some(owned.fields), item, &|| live()?.as_array()?.iter().find(|live| owned.is(live)))
            };
            owned.len() == items.len() && items.iter().all(owns_item)
        }
        (_, Some(_)) => true,
    }
}

fn owns_map<'a>(
    tree: Option<&FieldTree>,
    desired: &Map<String, Value>,
    live: &dyn Fn() -> Option<&'a Value>,
    without_owner: &[&str],
) -> bool {
    match tree {
        _ if desired.is_empty() => tree.is_some(),
        // A leaf is either a map with one owner, or a map that lost all its fields. The live values
        // tell which.
        Some(tree) if is_leaf(tree) => {
            live().and_then(Value::as_object).is_some_and(|live| have_common_value(desired, live))
        }
        _ => {
            // Both maps are sorted, and all fields of the tree have the same prefix.
            let mut rest = tree.map(Map::iter);
            desired.iter().all(|(name, value)| {
                let below = rest.as_mut().and_then(|rest| next_field(rest, name));
                without_owner.contains(&name.as_str()) || owns(below, value, &|| live()?.get(name))
            })
        }
    }
}

/// Finds the field `name`, and advances `rest` to the fields that are sorted after it.
fn next_field<'a>(rest: &mut map::Iter<'a>, name: &str) -> Option<&'a FieldTree> {
    let mut ahead = rest.clone();
    while let Some((element, below)) = ahead.next() {
        match element.strip_prefix("f:").cmp(&Some(name)) {
            Ordering::Less => *rest = ahead.clone(),
            Ordering::Equal => {
                *rest = ahead;
                return below.as_object();
            }
            Ordering::Greater => break,
        }
    }
    None
}

fn have_common_value(a: &Map<String, Value>, b: &Map<String, Value>) -> bool {
    a.iter().any(|(name, a)| match (a, b.get(name)) {
        (Value::Object(a), Some(Value::Object(b))) => a == b || have_common_value(a, b),
        (a, b) => Some(a) == b,
    })
}

/// An item of a list that a manager owns.
pub(super) struct ListItem<'a> {
    id: ListItemId<'a>,
    pub(super) fields: &'a FieldTree,
}

enum ListItemId<'a> {
    /// The only key is `name`, as in most lists. Reading it needs no allocation.
    Name(&'a str),
    Keys(Map<String, Value>),
    Value(Value),
}

impl<'a> ListItemId<'a> {
    fn read(element: &'a str) -> Option<Self> {
        if let Some(value) = element.strip_prefix("v:") {
            return serde_json::from_str(value).ok().map(Self::Value);
        }
        let keys = element.strip_prefix("k:")?;
        let name = keys.strip_prefix(r#"{"name":""#).and_then(|rest| rest.strip_suffix(r#""}"#));
        match name {
            Some(name) if !name.bytes().any(|byte| matches!(byte, b'"' | b'\\')) => Some(Self::Name(name)),
            _ => serde_json::from_str(keys).ok().map(Self::Keys),
        }
    }
}

impl<'a> ListItem<'a> {
    pub(super) fn all(tree: &'a FieldTree) -> Vec<Self> {
        let items = tree
            .iter()
            .filter_map(|(element, fields)| Some(Self { id: ListItemId::read(element)?, fields: fields.as_object()? }));
        items.collect()
    }

    /// The entry of `owned` that stands for `item`.
    pub(super) fn find<'b>(owned: &'b [Self], item: &Value) -> Option<&'b Self> {
        let item_name = item.get("name");
        owned.iter().find(|owned| match &owned.id {
            ListItemId::Name(name) => item_name.is_none_or(|value| value == name),
            // A key that is not set has its default, such as `protocol: TCP`.
            ListItemId::Keys(keys) => keys.iter().all(|(name, key)| item.get(name).is_none_or(|value| value == key)),
            ListItemId::Value(value) => value == item,
        })
    }

    pub(super) fn is(&self, item: &Value) -> bool {
        Self::find(std::slice::from_ref(self), item).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_of_an_update_become_those_of_the_manager() {
        let entry = |manager: &str, operation: &str, fields: Value| {
            let mut entry = json!({"manager": manager, "operation": operation, "apiVersion": "apps/v1"});
            entry["fieldsV1"] = fields;
            entry
        };
        let status = json!({
            "manager": "controllers", "operation": "Update", "apiVersion": "apps/v1", "subresource": "status",
            "fieldsV1": {"f:spec": {}},
        });
        let mut live = Object::from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": "a", "namespace": "n", "managedFields": [
                entry("serin-rollout", "Apply", json!({"f:metadata": {"f:labels": {}}, "f:spec": {"f:replicas": {}}})),
                entry("omnia", "Update", json!({"f:metadata": {"f:labels": {"f:a": {}}}, "f:spec": {"f:paused": {}}})),
                entry("somebody", "Update", json!({"f:metadata": {"f:labels": {"f:b": {}}}})),
                status.clone(),
            ]},
        }))
        .unwrap();
        live.merge(&take_ownership(&live, FieldManager::Rollout).unwrap());
        assert_eq!(
            live.at("/metadata/managedFields"),
            Some(&json!([
                entry("somebody", "Update", json!({"f:metadata": {"f:labels": {"f:b": {}}}})),
                status,
                entry(
                    "serin-rollout",
                    "Apply",
                    json!({
                        "f:metadata": {"f:labels": {".": {}, "f:a": {}}}, "f:spec": {"f:paused": {}, "f:replicas": {}},
                    })
                ),
            ]))
        );
        assert_eq!(take_ownership(&live, FieldManager::Rollout), None);
    }

    #[test]
    fn owned_fields_are_those_of_the_manager_and_lists_keep_their_order() {
        let live = Object::from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {
                "name": "a", "namespace": "n", "uid": "u", "labels": {"ours": "1", "theirs": "2"},
                "managedFields": [
                    {"manager": "serin-rollout", "operation": "Apply", "fieldsType": "FieldsV1", "fieldsV1": {
                        "f:metadata": {"f:labels": {"f:ours": {}}},
                        "f:spec": {"f:replicas": {}, "f:template": {"f:spec": {"f:containers": {
                            "k:{\"name\":\"runtime\"}": {".": {}, "f:name": {}, "f:image": {}, "f:args": {}}
                        }}}}
                    }},
                    {"manager": "somebody", "operation": "Update", "fieldsV1": {"f:spec": {"f:paused": {}}}},
                ],
            },
            "spec": {"replicas": 3, "paused": false, "template": {"spec": {"dnsPolicy": "ClusterFirst", "containers": [
                {"name": "injected", "image": "mesh"},
                {"name": "runtime", "image": "r:1", "args": ["-v"], "terminationMessagePath": "/dev/termination-log"},
            ]}}},
            "status": {"replicas": 3},
        }))
        .unwrap();
        assert_eq!(
            owned_fields(&live, FieldManager::Rollout, Part::Main).into_value(),
            json!({
                "apiVersion": "apps/v1", "kind": "Deployment",
                "metadata": {"name": "a", "namespace": "n", "labels": {"ours": "1"}},
                "spec": {"replicas": 3, "template": {"spec": {"containers": [
                    {"name": "runtime", "image": "r:1", "args": ["-v"]},
                ]}}},
            })
        );
    }
}
