//! What the objects of a followed agent need because of the tool that applies its app.

use serde_json::{Value, json};

use crate::input::context::AgentContext;
use serin_api::deploy_tool::DeployTool;
use serin_api::inherited::{has_app_metadata, show_in_argo_cd, with_app_metadata};
use serin_api::names::{APPLIED_ANNOTATION, RETIRED_ANNOTATION, TRACK_LABEL};
use serin_api::pods::needs_controller;
use serin_api::workload::deployment_keys;
use serin_base::object::{FieldManager, Kind, Object, Part};
use serin_manifest::apply::owned_fields;
use serin_workload::AgentSide;

/// An `object` of the agent, with the metadata that it inherits from the live app.
pub(super) fn with_metadata(agent: &AgentContext<'_>, mut object: Object, live: Option<&Object>) -> Object {
    let Some(objects) = &agent.world.other_tool else { return object };
    // While the original is missing, the object keeps what it has inherited.
    let Some(original) = objects.original_of(&object).or(live) else { return object };
    if live.is_some_and(has_app_metadata) {
        object = with_app_metadata(object, original);
    }
    let [stable, canary] = deployment_keys(&agent.world.agent);
    // Without Argo CD, the team's own label selectors would include stable.
    let is_in_argo_cd = DeployTool::is_argo_cd(original);
    if object.is_named_by(&stable) && (is_in_argo_cd || original.is_named_by(&stable)) {
        show_in_argo_cd(&mut object, original);
    }
    // Argo CD shows an object that has an owner only below its owners.
    if object.is_named_by(&canary) && objects.has_deployment() && is_in_argo_cd {
        let mut owners = object.at("/metadata/ownerReferences").and_then(Value::as_array).cloned().unwrap_or_default();
        owners.push(json!({
            "apiVersion": Kind::DEPLOYMENT.api_version(),
            "kind": Kind::DEPLOYMENT.kind,
            "name": original.name(),
            "uid": original.text("/metadata/uid"),
        }));
        object.set(&["metadata", "ownerReferences"], owners);
    }
    object
}

/// Whether the canary Deployment has to stay for its pods. A PodDisruptionBudget fails if it finds
/// no controller of a terminating pod, and Argo CD then reports the app as degraded.
///
/// A deletion in the foreground would block the name, so the next release would wait for the pods.
pub(super) fn keeps_canary(agent: &AgentContext<'_>) -> bool {
    let pods = agent.world.pods.iter().flatten();
    let mut of_candidate = pods.filter(|pod| pod.label(TRACK_LABEL) == Some(AgentSide::Candidate.label()));
    agent.world.other_tool.is_some() && of_candidate.any(|pod| needs_controller(pod, agent.now))
}

/// The `live` canary Deployment without replicas. The rules treat it as deleted.
pub(super) fn retired(live: &Object) -> Object {
    let mut canary = owned_fields(live, FieldManager::Rollout, Part::Main);
    canary.set(&["spec", "replicas"], 0);
    canary.set(&["metadata", "annotations", RETIRED_ANNOTATION], "true");
    // The next rollout applies all fields again, even for the same version.
    canary.remove_annotation(APPLIED_ANNOTATION);
    canary
}
