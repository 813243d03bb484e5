//! The fields that tools write into a pod template only to restart its pods.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use serin_base::object::short_hash;

/// The end of the annotations of `kubectl rollout restart` and of the Vault Secrets Operator.
const RESTARTED_AT: &str = "/restartedAt";

/// Reloader's annotation. Its JSON names the last object that has changed.
const RELOADED_FROM: &str = "reloader.stakater.com/last-reloaded-from";

/// How the annotations of other tools begin. Some end with the name of a Secret.
const ANNOTATION_PREFIXES: [&str; 6] = [
    "cattle.io/timestamp",
    "keel.sh/update-time",
    "operator.1password.io/last-restarted",
    RELOADED_FROM,
    "secrets.doppler.com/secretsupdate",
    "secrets.infisical.com/managed-secret",
];

/// Reloader's variables are named `STAKATER_<object>_<kind>`.
const RELOADED_KINDS: [&str; 3] = ["_CONFIGMAP", "_SECRET", "_SECRETPROVIDERCLASS"];

/// The markers of one template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestartMarkers {
    annotations: BTreeMap<String, Value>,
    variables: Vec<MarkerVariable>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct MarkerVariable {
    container: Value,
    /// Its index in `env`, on which the digest of a template depends.
    position: usize,
    entry: Value,
}

impl RestartMarkers {
    pub fn of(template: &Value) -> Self {
        let mut markers = Self::default();
        for (name, value) in template["metadata"]["annotations"].as_object().into_iter().flatten() {
            if is_marker_annotation(name) {
                markers.annotations.insert(name.clone(), value.clone());
            }
        }
        for container in template["spec"]["containers"].as_array().into_iter().flatten() {
            let entries = container["env"].as_array().into_iter().flatten().enumerate();
            for (position, entry) in entries.filter(|(_, entry)| is_marker_variable(entry)) {
                markers.variables.push(MarkerVariable {
                    container: container["name"].clone(),
                    position,
                    entry: entry.clone(),
                });
            }
        }
        markers
    }

    /// Identifies the last restart. `None`: there are no markers.
    pub fn digest(&self) -> Option<String> {
        if *self == Self::default() {
            return None;
        }
        let mut variables = Vec::from_iter(self.variables.iter().map(|variable| variable.entry.to_string()));
        variables.sort();
        Some(short_hash(json!([self.annotations, variables]).to_string().as_bytes()))
    }

    /// A hash of each marker.
    pub fn hashes(&self) -> BTreeSet<String> {
        let annotations = self.annotations.iter().map(|annotation| json!(annotation));
        let variables = self.variables.iter().map(|variable| variable.entry.clone());
        annotations.chain(variables).map(|marker| short_hash(marker.to_string().as_bytes())).collect()
    }

    /// Drops the markers that Reloader has written for this ConfigMap.
    pub fn ignore_config_map(&mut self, name: &str) {
        let words = Vec::from_iter(name.split(['-', '.']).filter(|word| !word.is_empty()));
        let ignored = format!("STAKATER_{}_CONFIGMAP", words.join("_").to_uppercase());
        self.variables.retain(|variable| variable.entry["name"] != ignored);
        self.annotations.retain(|key, value| key != RELOADED_FROM || !is_reload_of_config_map(value, name));
    }

    /// Removes all markers, and the fields that only they have filled.
    pub fn remove_from(template: &mut Value) {
        if let Some(Value::Object(metadata)) = template.get_mut("metadata")
            && let Some(Value::Object(annotations)) = metadata.get_mut("annotations")
        {
            annotations.retain(|name, _| !is_marker_annotation(name));
            if annotations.is_empty() {
                metadata.remove("annotations");
            }
        }
        for container in app_containers(template).filter_map(Value::as_object_mut) {
            let Some(Value::Array(entries)) = container.get_mut("env") else { continue };
            entries.retain(|entry| !is_marker_variable(entry));
            if entries.is_empty() {
                container.remove("env");
            }
        }
    }

    /// Undoes [`Self::remove_from`].
    pub fn add_to(&self, template: &mut Value) {
        for (name, value) in &self.annotations {
            template["metadata"]["annotations"][name] = value.clone();
        }
        for variable in &self.variables {
            for container in app_containers(template).filter(|container| container["name"] == variable.container) {
                let mut entries = container["env"].as_array().cloned().unwrap_or_default();
                entries.insert(variable.position.min(entries.len()), variable.entry.clone());
                container["env"] = entries.into();
            }
        }
    }
}

fn app_containers(template: &mut Value) -> impl Iterator<Item = &mut Value> {
    template.pointer_mut("/spec/containers").and_then(Value::as_array_mut).into_iter().flatten()
}

fn is_reload_of_config_map(annotation: &Value, name: &str) -> bool {
    let source: Value = serde_json::from_str(annotation.as_str().unwrap_or_default()).unwrap_or_default();
    // The key depends on the version of Reloader.
    let kind = source["type"].as_str().or(source["kind"].as_str()).unwrap_or_default();
    kind.eq_ignore_ascii_case("ConfigMap") && source["name"] == name
}

fn is_marker_annotation(name: &str) -> bool {
    name.ends_with(RESTARTED_AT) || ANNOTATION_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn is_marker_variable(entry: &Value) -> bool {
    let name = entry["name"].as_str().unwrap_or_default();
    name.starts_with("STAKATER_")
        && RELOADED_KINDS.iter().any(|kind| name.ends_with(kind))
        && entry["value"].is_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_are_removed_without_a_trace_and_return_to_their_places() {
        let marker = json!({"name": "STAKATER_KEY_SECRET", "value": "1f"});
        let own = json!({"name": "STAKATER_URL", "value": "x"});
        let marked = json!({
            "metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}},
            "spec": {"containers": [{"name": "a", "env": [marker, own]}, {"name": "b", "env": [marker]}]},
        });
        let mut template = marked.clone();
        RestartMarkers::remove_from(&mut template);
        assert_eq!(
            template,
            json!({"metadata": {}, "spec": {"containers": [{"name": "a", "env": [own]}, {"name": "b"}]}})
        );
        RestartMarkers::of(&marked).add_to(&mut template);
        assert_eq!(template, marked);
    }
}
