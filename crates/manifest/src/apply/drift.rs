//! Finds the manual changes that a write of Serin overwrites.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::apply::managed_fields::{FieldTree, ListItem, child, is_leaf};
use serin_api::names::APPLIED_ANNOTATION;
use serin_base::object::{FieldManager, Object};
use serin_base::text::{one_line, shorten, some_of};

/// The managers of a change by hand, for an object that another tool applies.
const BY_HAND: [&str; 2] = ["kubectl-edit", "kubectl-patch"];
const MAX_CHANGE: usize = 250;

/// The managers that own a value or a part of it.
type Managers<'a> = Vec<(&'a str, &'a FieldTree)>;

/// Names each field of `live` that somebody else has set and that `written` changes, with its
/// manager. `written` is an applied object or a merge patch.
pub fn overwritten(live: &Object, written: &serde_json::Map<String, Value>) -> Option<String> {
    let entries = live.at("/metadata/managedFields")?.as_array()?.iter().filter(|it| it["subresource"] != "status");
    let managers: Managers<'_> =
        entries.filter_map(|it| it["manager"].as_str().zip(it["fieldsV1"].as_object())).collect();
    // The first write to an object is an adoption.
    managers.iter().find(|(name, _)| is_serin(name))?;
    let (hash, mut found) = (live.annotation(APPLIED_ANNOTATION), Vec::new());
    for (name, value) in written.iter().filter(|(name, _)| !["apiVersion", "kind"].contains(&name.as_str())) {
        let managers = below(&managers, |tree| child(Some(tree), name));
        compare(name, live.fields().get(name).unwrap_or(&Value::Null), value, &managers, &mut found);
    }
    // A field without a manager was removed, unless it is new in git.
    let is_same_manifest =
        written.get("metadata").and_then(|it| it["annotations"][APPLIED_ANNOTATION].as_str()) == hash;
    let changes = BTreeSet::from_iter(found.into_iter().filter_map(|(field, manager)| match (manager, hash) {
        (Some(manager), _) if hash.is_some() || BY_HAND.contains(&manager) => Some(format!("{field} by {manager}")),
        (None, Some(_)) if is_same_manifest => Some(format!("{field} by an unknown manager")),
        _ => None,
    }));
    let changes = some_of(changes.iter().map(|it| shorten(&one_line(it), MAX_CHANGE)));
    (!changes.is_empty()).then(|| format!("{} {}: {changes}", live.kind().kind, live.name()))
}

fn is_serin(manager: &str) -> bool {
    [FieldManager::Sync, FieldManager::Rollout].iter().any(|own| own.as_str() == manager)
}

fn below<'a>(managers: &Managers<'a>, step: impl Fn(&'a FieldTree) -> Option<&'a FieldTree>) -> Managers<'a> {
    managers.iter().filter_map(|(name, tree)| Some((*name, step(tree)?))).collect()
}

fn compare<'a>(
    path: &str,
    live: &Value,
    written: &Value,
    managers: &Managers<'a>,
    found: &mut Vec<(String, Option<&'a str>)>,
) {
    if live == written || path.contains("serin.dev/") {
        return;
    }
    let has_parts = managers.iter().any(|(_, tree)| !is_leaf(tree));
    match (live, written) {
        (Value::Object(_), Value::Object(fields)) if has_parts => {
            for (name, value) in fields {
                compare(
                    &format!("{path}.{name}"),
                    &live[name],
                    value,
                    &below(managers, |tree| child(Some(tree), name)),
                    found,
                );
            }
        }
        (Value::Array(before), Value::Array(items)) if has_parts => {
            let known = Vec::from_iter(managers.iter().flat_map(|(_, tree)| ListItem::all(tree)));
            for (index, item) in items.iter().enumerate() {
                let live = ListItem::find(&known, item).and_then(|id| before.iter().find(|it| id.is(it)));
                let name = item["name"].as_str().map_or_else(|| index.to_string(), str::to_owned);
                let managers = below(managers, |tree| Some(ListItem::find(&ListItem::all(tree), item)?.fields));
                compare(&format!("{path}[{name}]"), live.unwrap_or(&Value::Null), item, &managers, found);
            }
        }
        _ if managers.iter().any(|(name, _)| is_serin(name))
            || written.as_array().is_some_and(Vec::is_empty) && live.is_null() => {}
        _ => {
            // Other values can be secret.
            let is_shown = path == "spec.replicas" || path.ends_with("].image");
            let change = if is_shown { format!("changed from {written} to {live}") } else { "changed".to_owned() };
            found.push((format!("{path} {change}"), managers.first().map(|(name, _)| *name)));
        }
    }
}
