//! Fields that another tool has set from an earlier copy of a manifest, such as `kubectl apply`,
//! Helm, or the restore of a backup.
//!
//! Server-side apply removes a field only if nobody else owns it. So before an apply, Serin takes
//! the fields of these tools over, as Flux does. Fields of controllers and of `kubectl edit` stay.

use serde_json::Value;

use crate::apply::managed_fields::{FieldTree, applied_fields, take_entries};
use serin_base::object::{FieldManager, Object, Part};

/// The merge patch after which an apply removes the fields of earlier tools that the manifest does
/// not have. `None`: the object has no such fields.
pub fn take_earlier_fields(live: &Object) -> Option<Value> {
    let own = applied_fields(live, FieldManager::Sync, Part::Main);
    let is_earlier = |entry: &Value| match entry["manager"].as_str().unwrap_or_default() {
        name if [FieldManager::Sync, FieldManager::Rollout].iter().any(|own| own.as_str() == name) => false,
        "helm" | "kubectl-client-side-apply" | "kubectl-last-applied" => true,
        "kubectl" if entry["operation"] == "Apply" => true,
        // Two managers share a field only if both have written the same value.
        _ => own.zip(entry["fieldsV1"].as_object()).is_some_and(|(own, other)| share_a_field(own, other)),
    };
    take_entries(live, FieldManager::Sync.as_str(), is_earlier)
}

/// The object after [`take_earlier_fields`]. `None`: it stays as it is.
pub(super) fn with_earlier_fields(live: &Object) -> Option<Object> {
    let patch = take_earlier_fields(live)?;
    let mut taken = live.clone();
    taken.merge(&patch);
    Some(taken)
}

/// Whether both own a field outside of `metadata`.
fn share_a_field(one: &FieldTree, other: &FieldTree) -> bool {
    one.iter().filter(|(name, _)| !matches!(name.as_str(), "." | "f:metadata")).any(|(name, one)| {
        let both = one.as_object().zip(other.get(name).and_then(Value::as_object));
        both.is_some_and(|(one, other)| one.is_empty() && other.is_empty() || share_a_field(one, other))
    })
}
