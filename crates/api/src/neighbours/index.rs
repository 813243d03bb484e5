//! Finds the objects that can concern the pods of an agent, without testing each selector.
//!
//! A namespace can have a Service and a budget for each of a thousand apps, but their selectors use
//! few different label names. A search needs one lookup for each set of names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use super::CheckedPods;
use super::selectors::pod_selector;
use crate::version::Edit;
use serin_base::object::{Object, ObjectKey};

/// The labels of the stable pods and of the candidate pods.
pub struct PodLabels {
    stable: Value,
    newest: Value,
}

impl PodLabels {
    /// An agent without a `workloadRef` has none.
    pub fn of(agent: &Object) -> Self {
        let labels = |agent: &Object| match CheckedPods::of(agent) {
            Some(pods) => pods.template["metadata"]["labels"].clone(),
            None => Value::Null,
        };
        Self { stable: labels(agent), newest: labels(&Edit::with_edited_pods(agent)) }
    }
}

/// The `matchLabels` of a pod selector.
type RequiredLabels = BTreeMap<String, String>;

/// Objects by the labels that they require of a pod.
#[derive(Default)]
pub struct NeighbourIndex {
    objects: BTreeMap<ObjectKey, Arc<Object>>,
    by_labels: BTreeMap<RequiredLabels, Vec<ObjectKey>>,
    /// The label names of each selector, including those that were removed.
    label_names: BTreeSet<Vec<String>>,
}

impl NeighbourIndex {
    /// Adds or replaces an object.
    pub fn insert(&mut self, object: Arc<Object>) {
        let key = object.key();
        self.remove(&key);
        let required = required_labels(&object);
        self.label_names.insert(required.keys().cloned().collect());
        self.by_labels.entry(required).or_default().push(key.clone());
        self.objects.insert(key, object);
    }

    pub fn remove(&mut self, key: &ObjectKey) {
        if let Some(object) = self.objects.remove(key)
            && let Some(keys) = self.by_labels.get_mut(&required_labels(&object))
        {
            keys.retain(|other| other != key);
        }
    }

    /// The objects whose `matchLabels` are empty or match these pods, sorted by key.
    pub fn around(&self, pods: &PodLabels) -> Vec<Arc<Object>> {
        let mut keys = BTreeSet::new();
        for labels in [&pods.stable, &pods.newest] {
            for required in self.label_names.iter().filter_map(|names| labels_named(labels, names)) {
                keys.extend(self.by_labels.get(&required).into_iter().flatten());
            }
        }
        keys.into_iter().map(|key| Arc::clone(&self.objects[key])).collect()
    }
}

/// An object without a pod selector requires none, so it is found for all pods.
fn required_labels(object: &Object) -> RequiredLabels {
    pod_selector(object).unwrap_or_default().match_labels
}

/// `None`: the pods lack one of these labels.
fn labels_named(labels: &Value, names: &[String]) -> Option<RequiredLabels> {
    names.iter().map(|name| Some((name.clone(), labels[name].as_str()?.to_owned()))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use serin_base::object::Kind;

    fn service(name: &str, selector: Value) -> Arc<Object> {
        let mut service = Object::bare(&ObjectKey::new(Kind::SERVICE, "shop", name));
        service.set(&["spec", "selector"], selector);
        Arc::new(service)
    }

    #[test]
    fn the_services_of_other_apps_are_left_out_also_if_they_share_a_label() {
        let stable = json!({"chart": "bot", "app": "app-7"});
        let pods = PodLabels { stable, newest: json!({"chart": "bot", "app": "app-7", "tier": "new"}) };
        let found = |index: &NeighbourIndex| Vec::from_iter(index.around(&pods).iter().map(|it| it.name().to_owned()));
        let mut index = NeighbourIndex::default();
        for name in (0..100).map(|number| format!("app-{number}")) {
            index.insert(service(&name, json!({"chart": "bot", "app": name})));
        }
        index.insert(service("new", json!({"tier": "new"})));
        index.insert(service("external", Value::Null));
        assert_eq!(found(&index), ["app-7", "external", "new"]);

        index.insert(service("new", json!({"tier": "old"})));
        index.insert(service("app-8", json!({"chart": "bot"})));
        index.remove(&ObjectKey::new(Kind::SERVICE, "shop", "external"));
        assert_eq!(found(&index), ["app-7", "app-8"]);
    }
}
