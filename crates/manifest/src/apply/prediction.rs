//! The result of taking over the fields of an object, and then applying it.
//!
//! A dry run cannot chain these two writes. So `serin diff` computes their result here, and lets
//! the API server validate it and add the defaults.

use serde_json::{Map, Value};

use crate::apply::earlier_managers::take_earlier_fields;
use crate::apply::hand_over::take_over;
use crate::apply::managed_fields::{FieldTree, ListItem, applied_fields, child, is_leaf};
use serin_api::names::WORKLOAD_LABEL;
use serin_base::ids::Uid;
use serin_base::object::{Apply, CONTROLLER_ANNOTATION, FieldManager, MergePatch, Object, Part, merge_patch_between};

/// The fields below one value that the applying manager owns, and those of each other manager.
struct FieldOwners<'a> {
    own: Option<&'a FieldTree>,
    others: Vec<&'a FieldTree>,
}

impl<'a> FieldOwners<'a> {
    fn below(&self, step: impl Fn(&'a FieldTree) -> Option<&'a FieldTree>) -> Self {
        Self { own: self.own.and_then(&step), others: self.others.iter().copied().filter_map(step).collect() }
    }

    fn all(&self) -> impl Iterator<Item = &'a FieldTree> {
        self.own.into_iter().chain(self.others.clone())
    }
}

/// One patch with the effect of both writes. `None`: no fields are taken over before `write`.
pub fn as_one_patch(live: &Object, write: &Apply) -> Option<MergePatch> {
    let (mut taken, desired) = (live.clone(), &write.object);
    taken.merge(&match write.manager {
        FieldManager::Sync => take_earlier_fields(live)?,
        FieldManager::Rollout => {
            take_over(live, desired.label(WORKLOAD_LABEL)?, &Uid::new(desired.annotation(CONTROLLER_ANNOTATION)?))
        }
    });
    let own = applied_fields(&taken, write.manager, Part::Main);
    let entries = taken.at("/metadata/managedFields").and_then(Value::as_array).into_iter().flatten();
    let others =
        entries.filter(|it| it["manager"] != write.manager.as_str()).filter_map(|it| it["fieldsV1"].as_object());
    let owners = FieldOwners { own, others: others.collect() };
    let mut result = merged(&taken.clone().into_value(), Some(&desired.clone().into_value()), &owners)?;
    result["metadata"]["managedFields"] = live.at("/metadata/managedFields").cloned().into();
    MergePatch::of(live, Part::Main, merge_patch_between(&live.clone().into_value(), &result))
}

/// A `live` value after a server-side apply. `None`: the apply removes it.
fn merged(live: &Value, desired: Option<&Value>, owners: &FieldOwners<'_>) -> Option<Value> {
    if desired.is_none() && (owners.own.is_none() || owners.others.is_empty()) {
        return owners.own.is_none().then(|| live.clone());
    }
    let has_parts = owners.all().any(|tree| !is_leaf(tree));
    Some(match live {
        Value::Object(fields) if has_parts || owners.all().next().is_none() => {
            let mut result: Map<_, _> = desired.and_then(Value::as_object).cloned().unwrap_or_default();
            for (name, value) in fields {
                let value = merged(value, result.get(name), &owners.below(|tree| child(Some(tree), name)));
                result.extend(value.map(|value| (name.clone(), value)));
            }
            result.into()
        }
        Value::Array(items) if has_parts => {
            let known = Vec::from_iter(owners.all().flat_map(ListItem::all));
            let (mut result, mut next) = (desired.and_then(Value::as_array).cloned().unwrap_or_default(), 0);
            for item in items {
                let owners = owners.below(|tree| Some(ListItem::find(&ListItem::all(tree), item)?.fields));
                let id = ListItem::find(&known, item);
                let place = result.iter().position(|it| id.map_or(it["name"] == item["name"], |id| id.is(it)));
                let Some(value) = merged(item, place.map(|place| &result[place]), &owners) else { continue };
                // An item of another manager stays after its predecessor.
                let range = place.map_or(next..next, |place| place..place + 1);
                next = range.start + 1;
                result.splice(range, [value]);
            }
            result.into()
        }
        _ => desired.unwrap_or(live).clone(),
    })
}
