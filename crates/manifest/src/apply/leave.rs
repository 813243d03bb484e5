//! Gives an object to the tool that applies it after Serin.

use serde_json::{Value, json};

use crate::apply::hand_over::{HELM_NAMESPACE, HELM_RELEASE};
use crate::apply::managed_fields::{applied_fields, take_entries};
use serin_api::names::{
    APPLIED_ANNOTATION, INSTALLATION_ANNOTATION, MANAGED_BY_LABEL, SOURCE_LABEL, STANDALONE_LABEL, TRACKING_ANNOTATION,
};
use serin_base::object::fields::put;
use serin_base::object::{FieldManager, MergePatch, Object, Part};

#[derive(Clone, Copy)]
pub enum NextTool<'a> {
    Helm {
        release: &'a str,
        namespace: &'a str,
    },
    /// Argo CD and Flux take fields from any manager.
    Kubectl,
}

/// The patch that removes Serin's marks, and moves its fields to the manager of the next tool. That
/// tool then meets no conflict. `None`: Serin has not applied the object.
pub fn leave(live: &Object, next: NextTool<'_>) -> Option<MergePatch> {
    let own = [FieldManager::Sync, FieldManager::Rollout];
    own.iter().find_map(|manager| applied_fields(live, *manager, Part::Main))?;
    let manager = match next {
        NextTool::Helm { .. } => "helm",
        NextTool::Kubectl => "kubectl",
    };
    let mut patch = take_entries(live, manager, |entry| own.iter().any(|own| entry["manager"] == own.as_str()))?;
    let metadata = &mut patch["metadata"];
    // The manifest of an autoscaled Deployment lacks `replicas`. Its owner would reset it to 1.
    put(metadata["managedFields"].as_array_mut()?.last_mut()?, "/fieldsV1/f:spec/f:replicas", &Value::Null);
    metadata["labels"] = json!({SOURCE_LABEL: null, STANDALONE_LABEL.0: null});
    metadata["annotations"] =
        json!({APPLIED_ANNOTATION: null, INSTALLATION_ANNOTATION: null, TRACKING_ANNOTATION: null});
    if let NextTool::Helm { release, namespace } = next {
        metadata["labels"][MANAGED_BY_LABEL.0] = "Helm".into();
        metadata["annotations"][HELM_RELEASE] = release.into();
        metadata["annotations"][HELM_NAMESPACE] = namespace.into();
    }
    MergePatch::of(live, Part::Main, patch)
}
