//! The fields that Serin's CRDs have and those of Omnia lack.
//!
//! If the API server refuses such a field, Serin applies the manifest without it, and takes its
//! value from git whenever it reads the object. An annotation names the omitted fields, so that
//! Serin never mistakes the live object for the whole. Each change is first sent with all fields,
//! because the CRD may have been replaced.

use std::sync::Arc;

use serde_json::Value;

use crate::api::names::{APPLIED_ANNOTATION, OMITTED_FIELDS_ANNOTATION};
use crate::apply::add_hash;
use crate::object::{Apply, Kind, Object, short_hash};

/// An optional field that Omnia's CRD lacks.
struct AddedField {
    kind: Kind,
    /// Such as `spec.framework.standalone`.
    path: &'static str,
    /// The error message of Serin's earlier CRD, which accepts the field but not the object.
    refusal: &'static str,
    /// Sets what Omnia's CRD requires of an object without the field.
    complete: fn(&mut Object),
}

static ADDED_FIELDS: [AddedField; 1] = [AddedField {
    kind: Kind::AGENT_RUNTIME,
    path: "spec.framework.standalone",
    refusal: "facade type 'custom' requires spec.facades[].image",
    complete: complete_facade,
}];

/// Omnia's CRD requires an image for a facade of the type `custom`.
fn complete_facade(agent: &mut Object) {
    let image = agent.at("/spec/framework/image").cloned().unwrap_or_default();
    let facade = agent.fields_mut().get_mut("spec").and_then(|spec| spec.pointer_mut("/facades/0"));
    if let Some(Value::Object(facade)) = facade {
        facade.entry("image").or_insert(image);
        facade.insert("managementPlane".into(), false.into());
    }
}

/// Whether Serin can take this field from git if the installed CRD lacks it.
pub(crate) fn is_added_field(kind: &Kind, path: &str) -> bool {
    ADDED_FIELDS.iter().any(|field| field.kind == *kind && field.path == path)
}

/// The fields of its manifest that a live object does not have.
pub(crate) fn omitted_fields(live: &Object) -> impl Iterator<Item = &str> {
    let entries = live.annotation(OMITTED_FIELDS_ANNOTATION).into_iter().flat_map(|value| value.split(','));
    entries.filter_map(|entry| entry.split('=').next()).filter(|path| is_added_field(&live.kind(), path))
}

/// The same write without the fields that the API server has refused with the message `why`.
/// `None`: the refusal has another reason.
pub(crate) fn without_refused_fields(apply: &Apply, why: &str) -> Option<Apply> {
    let object = omit(&apply.object, |field| {
        why.contains(&format!(".{}: field not declared in schema", field.path)) || why.contains(field.refusal)
    })?;
    Some(Apply { object, ..apply.clone() })
}

/// `desired` without the fields that `live` was applied without. `None`: there are none.
pub(super) fn without_omitted_fields(desired: &Object, live: &Object) -> Option<Object> {
    omit(desired, |field| omitted_fields(live).any(|path| path == field.path))
}

/// A live object with the omitted fields of `manifest`, from which it was applied.
pub(crate) fn with_omitted_fields(live: Arc<Object>, manifest: &Object) -> Arc<Object> {
    if live.annotation(OMITTED_FIELDS_ANNOTATION).is_none() {
        return live;
    }
    let mut whole = Object::clone(&live);
    whole.remove_annotation(OMITTED_FIELDS_ANNOTATION);
    for path in omitted_fields(&live) {
        if let Some(value) = manifest.at(&pointer(path)) {
            whole.set(&path.split('.').collect::<Vec<_>>(), value.clone());
        }
    }
    Arc::new(whole)
}

/// An object that is about to be applied, without the selected fields. `None`: it has none of them.
fn omit(object: &Object, is_omitted: impl Fn(&AddedField) -> bool) -> Option<Object> {
    let fields = ADDED_FIELDS.iter().filter(|field| object.is_of(&field.kind) && is_omitted(field));
    let found: Vec<(&AddedField, &Value)> =
        fields.filter_map(|field| Some((field, object.at(&pointer(field.path))?))).collect();
    if found.is_empty() {
        return None;
    }
    let mut rest = object.clone();
    let before = object.annotation(OMITTED_FIELDS_ANNOTATION).into_iter().flat_map(|value| value.split(','));
    let mut entries: Vec<String> = before.map(str::to_owned).collect();
    for (field, value) in found {
        // With the hash, a change of the value is a change of the object.
        entries.push(format!("{}={}", field.path, short_hash(value.to_string().as_bytes())));
        rest.set(&field.path.split('.').collect::<Vec<_>>(), Value::Null);
        (field.complete)(&mut rest);
    }
    entries.sort();
    rest.remove_nulls();
    rest.remove_annotation(APPLIED_ANNOTATION);
    rest.set(&["metadata", "annotations", OMITTED_FIELDS_ANNOTATION], entries.join(","));
    add_hash(&mut rest);
    Some(rest)
}

fn pointer(path: &str) -> String {
    format!("/{}", path.replace('.', "/"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::object::{Expect, FieldManager, ObjectKey, Part};

    #[test]
    fn a_refused_field_is_omitted_once_and_comes_back_from_the_manifest() {
        let mut manifest = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot"));
        let framework = json!({"type": "custom", "image": "bot:1", "standalone": {"healthPath": "/up"}});
        manifest.set(&["spec"], json!({"facades": [{"type": "custom"}], "framework": framework}));
        let apply =
            Apply { object: manifest.clone(), manager: FieldManager::Sync, expect: Expect::Absent, part: Part::Main };
        assert_eq!(without_refused_fields(&apply, ".spec.other: field not declared in schema"), None);
        for why in [".spec.framework.standalone: field not declared in schema", ADDED_FIELDS[0].refusal] {
            let second = without_refused_fields(&apply, why).unwrap();
            assert_eq!(without_refused_fields(&second, why), None);
            assert_eq!(second.object.at("/spec/framework/standalone"), None);
            assert_eq!(second.object.text("/spec/facades/0/image"), Some("bot:1"));
            assert_eq!(with_omitted_fields(Arc::new(second.object), &manifest).at("/spec/framework"), Some(&framework));
        }
    }
}
