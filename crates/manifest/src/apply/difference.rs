//! Whether a server-side apply would change anything, answered from the live object of the watch.
//!
//! Each object that Serin applies carries a hash of what was applied. An apply changes nothing if
//! the live object has the hash of the desired object, Serin still owns all fields that it applied,
//! and `spec.replicas` is as desired. Fields that others have added stay, as with every server-side
//! apply.

use serde_json::Value;

use crate::apply::managed_fields::{owns_all, owns_replicas};
use serin_api::names::APPLIED_ANNOTATION;
use serin_base::object::{FieldManager, Object, short_hash};

/// Enough for the JSON of the Deployment of most agents.
const USUAL_BYTES: usize = 8 << 10;

/// What an apply would change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// Nothing.
    None,
    /// `spec.replicas` and nothing else.
    Replicas,
    /// Other fields, or the object does not exist.
    Fields,
}

/// Adds the annotation with the hash to an object that is about to be applied.
///
/// The hash leaves `spec.replicas` out, so that it stays valid when Serin changes only the
/// number of pods.
pub fn add_hash(object: &mut Object) {
    let hash = hash_without_replicas(object);
    object.set(&["metadata", "annotations", APPLIED_ANNOTATION], hash);
}

/// The hash that [`add_hash`] would add.
pub fn hash_of(object: &Object) -> String {
    hash_without_replicas(&mut object.clone())
}

/// Leaves the object as it was.
fn hash_without_replicas(object: &mut Object) -> String {
    let replicas = match object.fields_mut().get_mut("spec") {
        Some(Value::Object(spec)) if spec.get("replicas").is_some_and(Value::is_number) => spec.remove("replicas"),
        _ => None,
    };
    let mut text = Vec::with_capacity(USUAL_BYTES);
    serde_json::to_writer(&mut text, object.fields()).expect("a map with string keys");
    if let Some(replicas) = replicas {
        object.set(&["spec", "replicas"], replicas);
    }
    short_hash(&text)
}

/// What an apply of `desired`, which has its hash, by `manager` would change.
pub fn difference(desired: &Object, live: Option<&Object>, manager: FieldManager) -> Difference {
    let is_applied = |live: &&Object| {
        live.annotation(APPLIED_ANNOTATION) == desired.annotation(APPLIED_ANNOTATION)
            && owns_all(desired, live, manager)
    };
    let Some(live) = live.filter(is_applied) else { return Difference::Fields };
    // YAML may say 3.0, which the API server stores as 3.
    let replicas = |object: &Object| object.at("/spec/replicas").and_then(Value::as_f64);
    let are_replicas_as_desired = match replicas(desired) {
        Some(desired) => replicas(live) == Some(desired),
        None => !owns_replicas(live, manager),
    };
    if are_replicas_as_desired { Difference::None } else { Difference::Replicas }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use serin_api::field_ownership::field_set::managed_fields;
    use serin_base::object::Part;

    fn deployment(replicas: Option<u32>, config: Value) -> Object {
        let spec = json!({"replicas": replicas, "selector": {"matchLabels": {"a": "b"}}, "config": config});
        let mut object = Object::from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a", "namespace": "n"}, "spec": spec,
        }))
        .unwrap();
        if replicas.is_none() {
            object.fields_mut()["spec"].as_object_mut().unwrap().remove("replicas");
        }
        add_hash(&mut object);
        object
    }

    fn applied(object: &Object) -> Object {
        let mut live = object.clone();
        live.set(&["metadata", "managedFields"], managed_fields(object, FieldManager::Rollout, Part::Main));
        live
    }

    fn compare(desired: &Object, live: &Object) -> Difference {
        difference(desired, Some(live), FieldManager::Rollout)
    }

    #[test]
    fn only_the_number_of_pods_can_differ_without_another_hash() {
        let three = deployment(Some(3), json!({"x": 1}));
        assert_eq!(difference(&three, None, FieldManager::Rollout), Difference::Fields);
        assert_eq!(compare(&three, &applied(&three)), Difference::None);
        assert_eq!(compare(&deployment(Some(4), json!({"x": 1})), &applied(&three)), Difference::Replicas);
        assert_eq!(compare(&deployment(Some(3), json!({"x": 2})), &applied(&three)), Difference::Fields);
        // The number is left to an autoscaler.
        let autoscaled = deployment(None, json!({"x": 1}));
        assert_eq!(compare(&autoscaled, &applied(&three)), Difference::Replicas);
        let mut live = applied(&autoscaled);
        live.set(&["spec", "replicas"], 7);
        assert_eq!(compare(&autoscaled, &live), Difference::None);
    }

    #[test]
    fn a_field_that_another_manager_has_taken_is_a_difference() {
        let desired = deployment(Some(3), json!({"x": {"y": 1}}));
        let path = "/metadata/managedFields/0/fieldsV1/f:spec/f:config";
        // The API server keeps the parent of a field that no schema knows.
        for rest in [json!({"f:x": {}}), json!({})] {
            let mut live = applied(&desired).into_value();
            *live.pointer_mut(path).unwrap() = rest;
            assert_eq!(compare(&desired, &Object::from_value(live.clone()).unwrap()), Difference::None);
            live["spec"]["config"]["x"]["y"] = 2.into();
            assert_eq!(compare(&desired, &Object::from_value(live).unwrap()), Difference::Fields);
        }
    }
}
