//! The labels and annotations that Serin's objects inherit from those of a followed app.
//!
//! Other tools must not claim or change these objects, but admission policies must accept them, and
//! Argo CD should show them.

use serde_json::{Map, Value, json};

use super::deploy_tool::{ARGO_LABEL, TRACKING_ID};
use super::names::{AGENT_LABEL, COPY_LABEL, MANAGED_BY_LABEL, WORKLOAD_LABEL};
use super::other_tools::items;
use serin_base::object::Object;

const SYNC_OPTIONS: &str = "argocd.argoproj.io/sync-options";
const NO_PRUNING: &str = "Prune=false";

/// Marks an object that admission has accepted only [`with_app_metadata`].
const APP_METADATA_ANNOTATION: &str = "serin.dev/app-metadata";

/// The domains of the labels and annotations by which a tool claims an object.
const TRACKING_DOMAINS: [&str; 5] = ["argoproj.io", "fluxcd.io", "applyset.kubernetes.io", "k14s.io", "serin.dev"];

/// The domains of the annotations with which a tool restarts, scales, copies or exposes an object.
const ACTING_DOMAINS: [&str; 17] = [
    "1password.io",
    "cattle.io",
    "cloud.google.com",
    "deployment.kubernetes.io",
    "doppler.com",
    "downscaler",
    "emberstack.com",
    "external-dns.alpha.kubernetes.io",
    "helm.sh",
    "infisical.com",
    "jaegertracing.io",
    "keel.sh",
    "kubectl.kubernetes.io",
    "mittwald.de",
    "openshift.io",
    "pusher.com",
    "stakater.com",
];

/// With these, Argo CD counts stable as a part of the app, and deletes it only together with the
/// original.
const SHOWN_BY: [&str; 4] = [
    "argocd.argoproj.io/installation-id",
    "argocd.argoproj.io/sync-wave",
    "argocd.argoproj.io/ignore-healthcheck",
    "helm.sh/resource-policy",
];

fn is_in(key: &str, domains: &[&str]) -> bool {
    key.split_once('/').is_some_and(|(domain, _)| domains.iter().any(|known| domain.ends_with(known)))
}

/// The `labels` or the `annotations` of an object, except those in [`TRACKING_DOMAINS`].
fn untracked(object: &Object, field: &str) -> Map<String, Value> {
    let mut entries = object.fields()["metadata"][field].as_object().cloned().unwrap_or_default();
    entries.retain(|key, _| !is_in(key, &TRACKING_DOMAINS));
    entries
}

/// The labels of an object, with other values in those by which a tool could claim a copy of it.
pub fn untracked_labels(object: &Object) -> Value {
    let mut labels = untracked(object, "labels");
    for (key, value) in &mut labels {
        match (key.rsplit('/').next(), value.as_str()) {
            // Argo CD 2 tracks by `app.kubernetes.io/instance`. A value has at most 63 characters.
            (Some("instance"), Some(name)) if !name.is_empty() => *value = format!("{name:.57}-serin").into(),
            (Some("managed-by"), _) => *value = MANAGED_BY_LABEL.1.into(),
            _ => {}
        }
    }
    labels.into()
}

/// The merge patch that protects an ownerless object with labels of the app. Argo CD can track
/// by a label with any name, and would then prune the object, or report its app as out of sync.
pub fn prune_protection() -> Value {
    json!({"metadata": {"annotations": {
        SYNC_OPTIONS: NO_PRUNING,
        "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
    }}})
}

/// An `object` with the exact labels and annotations of the `original`, for an admission policy
/// that requires them. This is no default, because an unknown tool may act on an annotation.
pub fn with_app_metadata(mut object: Object, original: &Object) -> Object {
    let mut labels = untracked(original, "labels");
    // Serin's watches find the other objects by the labels that they already have.
    if object.label(WORKLOAD_LABEL).or(object.label(COPY_LABEL)).is_none() {
        labels.retain(|key, _| object.label(key).is_none());
    }
    let mut annotations = untracked(original, "annotations");
    annotations.retain(|key, _| !is_in(key, &ACTING_DOMAINS) && object.annotation(key).is_none());
    annotations.insert(APP_METADATA_ANNOTATION.to_owned(), "true".into());
    // With tracking by label, deleting the Application would delete what the proven version needs.
    if object.label(COPY_LABEL).is_some() {
        annotations.insert(SYNC_OPTIONS.to_owned(), format!("{NO_PRUNING},Delete=false").into());
    }
    for (field, entries) in [("labels", labels), ("annotations", annotations)] {
        for (key, value) in entries {
            object.set(&["metadata", field, &key], value);
        }
    }
    object
}

pub fn has_app_metadata(object: &Object) -> bool {
    object.annotation(APP_METADATA_ANNOTATION).is_some()
}

/// Makes Argo CD show `stable`, with its pods and its health, in the Application of the `original`.
pub fn show_in_argo_cd(stable: &mut Object, original: &Object) {
    for key in SHOWN_BY {
        if let Some(value) = original.annotation(key) {
            stable.set(&["metadata", "annotations", key], value);
        }
    }
    // `allowEmpty: false` stops a sync only if each object requires pruning, and an object whose ID
    // names another one never does. `prune_protection` keeps stable from being pruned.
    if let Some((application, _)) = original.annotation(TRACKING_ID).and_then(|id| id.split_once(':')) {
        let id = format!("{application}:apps/Deployment:{}/{}", stable.namespace(), stable.name());
        stable.set(&["metadata", "annotations", TRACKING_ID], id);
    }
    if let Some(option) = items(original.annotation(SYNC_OPTIONS)).find(|option| option.starts_with("Delete=")) {
        stable.set(&["metadata", "annotations", SYNC_OPTIONS], format!("{NO_PRUNING},{option}"));
    }
    if original.annotation(TRACKING_ID).is_none()
        && let Some(key) = [ARGO_LABEL, AGENT_LABEL].into_iter().find(|key| original.label(key).is_some())
    {
        stable.set(&["metadata", "labels", key], original.label(key));
    }
}
