//! The objects of an agent with a `workloadRef`: those from git, with the labels of Serin.
//!
//! A selector cannot change, so the pods of the candidate have all labels of stable, and another
//! track. The Service, the autoscaler and the disruption budget thus count the pods of both
//! versions, as they do for any agent. `docs/reference/adopted-deployments.md` is the contract.

use serde_json::{Value, json};

use super::{AgentSide, RenderError, WorkloadSettings, owned_by};
use serin_api::inherited::prune_protection;
use serin_api::names::{
    MANAGED_BY_LABEL, PORT_ANNOTATION, STANDALONE_LABEL, TRACK_LABEL, VERSION_ANNOTATION, WORKLOAD_LABEL,
    candidate_deployment,
};
use serin_api::workload::{
    MANAGER_OF_PODS, Workload, WorkloadOwner, account_of, adopts_objects, pod_source, stable_name,
};
use serin_base::ids::Digest;
use serin_base::object::{CONTROLLER_ANNOTATION, Kind, LabelSelector, Object, ObjectKey};

/// The prefixes of the annotations that track one object, and are wrong on a copy.
const OF_ONE_OBJECT: [&str; 5] = [
    CONTROLLER_ANNOTATION,
    "argocd.argoproj.io/",
    "deployment.kubernetes.io/",
    "kubectl.kubernetes.io/",
    "meta.helm.sh/",
];

/// What the engine decides about the Deployment of one side.
#[derive(Clone, Copy)]
pub struct DeploymentInputs<'a> {
    pub side: AgentSide,
    pub version_digest: &'a Digest,
    pub replicas: u32,
    /// If set, they replace the values in git.
    pub progress_deadline_seconds: Option<u32>,
    pub min_ready_seconds: Option<u32>,
}

/// The objects of these kinds in the `spec.workload` of an agent, marked as its own.
pub fn marked_objects(agent: &Object, kinds: &[Kind]) -> Vec<Object> {
    let mark = |mut object: Object| {
        object.set(&["metadata", "labels", WORKLOAD_LABEL], agent.name());
        if object.label(MANAGED_BY_LABEL.0).is_none() {
            object.set(&["metadata", "labels", MANAGED_BY_LABEL.0], MANAGED_BY_LABEL.1);
        }
        object.set(&["metadata", "annotations", CONTROLLER_ANNOTATION], agent.text("/metadata/uid"));
        object
    };
    let objects = pod_source(agent).template().map(|workload| workload.objects(agent.namespace()));
    objects.into_iter().flatten().filter(|object| kinds.contains(&object.kind())).map(mark).collect()
}

/// The Service of stable, and the Deployment of one side. `agent` has the version of that side in
/// its spec.
pub fn render_workload(
    agent: &Object,
    inputs: DeploymentInputs<'_>,
    settings: &WorkloadSettings,
) -> Result<Vec<Object>, RenderError> {
    let mut deployment = marked_objects(agent, &[Kind::DEPLOYMENT]).pop().ok_or(RenderError::NotInCluster)?;
    let account = account_of(&deployment.spec()["template"]);
    if let Some(name) = account.filter(|name| !settings.service_accounts.contains(*name)) {
        return Err(RenderError::ServiceAccountNotAllowed { name: name.to_owned() });
    }
    label_pods(agent, &mut deployment, inputs.side);
    deployment.set(&["metadata", "annotations", VERSION_ANNOTATION], inputs.version_digest.as_str());
    deployment.merge(&json!({"spec": {"replicas": inputs.replicas, "paused": null}}));
    if inputs.side == AgentSide::Stable && WorkloadOwner::of(agent) == WorkloadOwner::OtherTool {
        // It has no owner, so that its pods serve on if the agent is deleted too early.
        deployment.set(&["metadata", "name"], stable_name(agent));
        deployment.merge(&prune_protection());
        deployment.set(&["spec", "selector", "matchLabels", TRACK_LABEL], inputs.side.label());
        return Ok(vec![deployment]);
    }
    if inputs.side == AgentSide::Stable {
        return Ok(marked_objects(agent, &[Kind::SERVICE]).into_iter().chain([deployment]).collect());
    }
    let key = ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), candidate_deployment(agent.name()));
    let mut candidate = owned_by(agent, &key).ok_or(RenderError::NotInCluster)?;
    candidate.set(&["metadata", "labels"], deployment.fields()["metadata"]["labels"].clone());
    // Tools such as Reloader find a Deployment by its annotations.
    let annotations = deployment.at("/metadata/annotations").and_then(Value::as_object).into_iter().flatten();
    for (name, value) in annotations.filter(|(name, _)| !OF_ONE_OBJECT.iter().any(|start| name.starts_with(start))) {
        candidate.set(&["metadata", "annotations", name], value.clone());
    }
    candidate.set(&["spec"], deployment.spec().clone());
    candidate.set(&["spec", "selector", "matchLabels", TRACK_LABEL], inputs.side.label());
    // Kubernetes requires a longer deadline than `minReadySeconds`.
    let in_git = deployment.integer("/spec/minReadySeconds");
    let min_ready = inputs.min_ready_seconds.map(i64::from).max(in_git);
    let deadline =
        inputs.progress_deadline_seconds.map(|it| i64::from(it).max(min_ready.unwrap_or(0).saturating_add(1)));
    candidate.merge(&json!({"spec": {"minReadySeconds": min_ready, "progressDeadlineSeconds": deadline}}));
    Ok(vec![candidate])
}

/// Adds what Serin needs to find the pods of a Deployment, and to call them.
pub fn label_pods(agent: &Object, deployment: &mut Object, side: AgentSide) {
    // NetworkPolicies and monitors may select the team's value.
    let managed_by = (MANAGED_BY_LABEL.0, deployment.text(MANAGER_OF_PODS).unwrap_or(MANAGED_BY_LABEL.1));
    let labels = [(WORKLOAD_LABEL, agent.name()), (TRACK_LABEL, side.label()), STANDALONE_LABEL];
    let labels = labels.into_iter().chain(adopts_objects(agent).then_some(managed_by));
    let port = pod_source(agent).template().and_then(Workload::target_port).map(|port| port.to_string());
    let metadata = json!({"labels": Value::from_iter(labels), "annotations": {PORT_ANNOTATION: port}});
    deployment.merge(&json!({"spec": {"template": {"metadata": metadata}}}));
    deployment.set(&["metadata", "labels", STANDALONE_LABEL.0], STANDALONE_LABEL.1);
}

/// A Service of the agent with the selector and the ports of the one in git.
pub(super) fn render_inner_service(agent: &Object) -> Option<Object> {
    let written = marked_objects(agent, &[Kind::SERVICE]).pop()?;
    let mut ports = written.spec()["ports"].as_array()?.clone();
    ports.iter_mut().filter_map(Value::as_object_mut).for_each(|port| drop(port.remove("nodePort")));
    let mut service = owned_by(agent, &written.key())?;
    service.set(&["metadata", "labels", MANAGED_BY_LABEL.0], MANAGED_BY_LABEL.1);
    if WorkloadOwner::of(agent) == WorkloadOwner::OtherTool {
        // It selects the pods too, and must not count as a Service of the team.
        service.set(&["metadata", "labels", WORKLOAD_LABEL], agent.name());
    }
    service.set(&["spec"], json!({"type": "ClusterIP", "selector": written.spec()["selector"], "ports": ports}));
    Some(service)
}

/// The label selector for the pods of both versions, as an autoscaler reads it.
pub fn workload_selector(agent: &Object) -> Option<String> {
    let deployment = pod_source(agent).template()?.part(&Kind::DEPLOYMENT)?;
    Some(LabelSelector::read(&deployment["spec"]["selector"])?.to_string())
}
