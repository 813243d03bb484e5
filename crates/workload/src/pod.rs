//! Labels and the pod template.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::candidate_config::provider_override;
use super::container::render_containers;
use super::json::{list, map, non_null, object, text};
use super::startup_hash::startup_hash;
use super::volumes::Volumes;
use super::{AgentSide, Facades, Inputs, RenderError, WorkloadSettings, config_hash, proxy_drain, standalone};
use serin_api::workload::{pod_source, workload_kind};
use serin_api::{Autoscaling, names};
use serin_base::object::Object;

/// User and group of the images. Set explicitly for admission checks and for the ownership of
/// volumes.
const USER: u32 = 65532;

/// Metrics ports of the facade, the runtime and the policy broker. Scrapers reach them without the
/// Istio sidecar.
const METRICS_PORTS: &str = "8081,9001,8091";

/// The annotation with the ports that the Istio sidecar does not intercept.
pub(super) const PORTS_OUTSIDE_MESH: &str = "traffic.sidecar.istio.io/excludeInboundPorts";

/// The selector of the Service, which matches stable and candidate pods.
pub(super) fn agent_labels(agent: &str) -> Map<String, Value> {
    let mut labels = owned_labels(agent);
    labels.insert("omnia.altairalabs.ai/component".into(), "agent".into());
    labels
}

/// The labels of all objects of an agent.
pub(super) fn owned_labels(agent: &str) -> Map<String, Value> {
    let labels = [("app.kubernetes.io/name", "omnia-agent"), (names::AGENT_LABEL, agent), names::MANAGED_BY_LABEL];
    labels.into_iter().map(|(key, value)| (key.to_owned(), value.into())).collect()
}

/// The selector of the Deployment. It is immutable, so it must not depend on the spec.
pub(super) fn selector_labels(agent: &str, side: AgentSide) -> Map<String, Value> {
    let mut labels = agent_labels(agent);
    labels.insert(names::TRACK_LABEL.into(), side.label().into());
    labels
}

/// The labels of the pods and of their Deployment. Users cannot override the labels that selectors
/// use.
pub(super) fn pod_labels(inputs: &Inputs<'_>) -> Map<String, Value> {
    let mut labels = Map::new();
    if let Some(workspace) = inputs.pod_defaults() {
        add(&mut labels, &workspace.pod_labels);
    }
    labels.extend(map(inputs.spec(), "/podOverrides/labels").cloned().unwrap_or_default());
    let mode = text(inputs.spec(), "/mode").unwrap_or("agent");
    labels.insert("omnia.altairalabs.ai/mode".into(), mode.into());
    if !workload_kind(inputs.agent).runs_omnia() {
        labels.insert(names::STANDALONE_LABEL.0.into(), names::STANDALONE_LABEL.1.into());
    }
    labels.extend(selector_labels(inputs.agent.name(), inputs.side));
    labels
}

/// The ServiceAccount of the pods. An agent that somebody applied by hand may name any account, and
/// would get all its rights, so the settings must allow it.
pub(super) fn service_account(agent: &Object, settings: &WorkloadSettings) -> Result<String, RenderError> {
    account(agent, agent.text("/spec/podOverrides/serviceAccountName"), settings)
}

/// The ServiceAccount of pods of `agent` whose spec has this name for it.
pub(super) fn account(agent: &Object, named: Option<&str>, settings: &WorkloadSettings) -> Result<String, RenderError> {
    let own = names::facade_account(agent.name());
    match named.filter(|name| !name.is_empty()) {
        Some(name) if name != own && !settings.service_accounts.contains(name) => {
            Err(RenderError::ServiceAccountNotAllowed { name: name.to_owned() })
        }
        Some(name) => Ok(name.to_owned()),
        None => {
            let workspace = settings.workspaces.get(agent.namespace());
            Ok(workspace.and_then(|workspace| workspace.service_account.clone()).unwrap_or(own))
        }
    }
}

/// The pod template.
pub(super) fn render_template(inputs: &Inputs<'_>, labels: Map<String, Value>) -> Result<Value, RenderError> {
    let spec = inputs.spec();
    let facades = Facades::of(inputs.agent).ok_or(RenderError::NoFacade)?;
    let own_container = pod_source(inputs.agent).container();
    let (containers, volumes, annotations) = match &own_container {
        Some(own) => {
            let volumes = Volumes::of_standalone(inputs);
            let container = standalone::render_container(inputs, own, &facades, &volumes)?;
            (vec![container], volumes, standalone::annotations(own, &facades))
        }
        None => {
            let volumes = Volumes::of(inputs);
            (render_containers(inputs, &facades, &volumes)?, volumes, omnia_annotations(inputs))
        }
    };
    // Each Service adds `NAME_PORT=tcp://...`, on which programs such as vLLM fail.
    let has_service_links = service_links(spec).unwrap_or(own_container.is_none());
    let pod = object([
        ("serviceAccountName", Some(service_account(inputs.agent, inputs.settings)?.into())),
        ("automountServiceAccountToken", own_container.as_ref().map(|_| false.into())),
        // Kubernetes defaults to true. Omitting it gives the template of 0.2.0, whose pods stay.
        ("enableServiceLinks", (!has_service_links).then_some(false.into())),
        ("securityContext", Some(security_context())),
        ("terminationGracePeriodSeconds", Some(facades.grace_period_seconds().into())),
        ("containers", Some(containers.into())),
        ("volumes", Some(volumes.volumes).filter(|all| !all.is_empty()).map(Value::from)),
        ("nodeSelector", merged(spec, "/runtime/nodeSelector", "/podOverrides/nodeSelector")),
        ("tolerations", joined(spec, "/runtime/tolerations", "/podOverrides/tolerations")),
        ("affinity", map(spec, "/runtime/affinity").cloned().map(Value::Object)),
        ("topologySpreadConstraints", topology_spread(inputs)),
        ("priorityClassName", text(spec, "/podOverrides/priorityClassName").map(Value::from)),
        ("imagePullSecrets", joined(spec, "/podOverrides/imagePullSecrets", "")),
    ]);
    let mut annotations = with_common_annotations(inputs, annotations);
    proxy_drain::add(inputs.agent, &facades, &mut annotations);
    let metadata = json!({"labels": labels, "annotations": annotations});
    Ok(object([("metadata", Some(metadata)), ("spec", Some(pod))]))
}

/// `podOverrides.enableServiceLinks`, if it is set.
pub(super) fn service_links(spec: &Value) -> Option<bool> {
    spec["podOverrides"]["enableServiceLinks"].as_bool()
}

/// The annotations of pods with Omnia's images.
fn omnia_annotations(inputs: &Inputs<'_>) -> Map<String, Value> {
    let mut annotations = Map::new();
    annotations.insert(PORTS_OUTSIDE_MESH.into(), METRICS_PORTS.into());
    annotations.insert(names::STARTUP_HASH_ANNOTATION.into(), startup_hash(inputs).into());
    if inputs.pins_providers() {
        annotations.insert(names::PROVIDERS_ANNOTATION.into(), provider_override(inputs).into());
    }
    annotations
}

/// Adds the config hash and the annotations of the user.
fn with_common_annotations(inputs: &Inputs<'_>, mut annotations: Map<String, Value>) -> Map<String, Value> {
    let spec = inputs.spec();
    let hash = config_hash(
        inputs.agent.namespace(),
        Some(inputs.pack),
        &inputs.version(),
        inputs.tool_registry,
        inputs.providers,
    );
    if let Some(hash) = hash {
        annotations.insert("omnia.altairalabs.ai/config-hash".into(), hash.into());
    }
    annotations.extend(map(spec, "/extraPodAnnotations").cloned().unwrap_or_default());
    if let Some(workspace) = inputs.pod_defaults() {
        add(&mut annotations, &workspace.pod_annotations);
    }
    annotations.extend(map(spec, "/podOverrides/annotations").cloned().unwrap_or_default());
    annotations
}

pub(super) fn security_context() -> Value {
    json!({
        "runAsNonRoot": true,
        "runAsUser": USER,
        "runAsGroup": USER,
        "fsGroup": USER,
        "seccompProfile": {"type": "RuntimeDefault"},
    })
}

/// The topology spread of the pods. It depends on the replicas of the agent, because those of the
/// Deployment change with the weight, and the template must stay the same. A standalone agent
/// always has it, so that adding a second pod does not replace the first.
fn topology_spread(inputs: &Inputs<'_>) -> Option<Value> {
    let spec = inputs.spec();
    let most = match Autoscaling::read(spec) {
        Some(autoscaling) => autoscaling.max_replicas.into(),
        None => non_null(spec, "/runtime/replicas").and_then(Value::as_u64).unwrap_or(1),
    };
    let is_spread = most > 1 || !workload_kind(inputs.agent).runs_omnia();
    (is_spread && non_null(spec, "/runtime/affinity").is_none()).then(|| {
        json!([{
            "maxSkew": 1,
            "topologyKey": "topology.kubernetes.io/zone",
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": selector_labels(inputs.agent.name(), inputs.side)},
        }])
    })
}

fn merged(spec: &Value, base: &str, over: &str) -> Option<Value> {
    let mut all = map(spec, base).cloned().unwrap_or_default();
    all.extend(map(spec, over).cloned().unwrap_or_default());
    (!all.is_empty()).then(|| all.into())
}

fn joined(spec: &Value, first: &str, second: &str) -> Option<Value> {
    let all: Vec<Value> = list(spec, first).iter().chain(list(spec, second)).cloned().collect();
    (!all.is_empty()).then(|| all.into())
}

fn add(map: &mut Map<String, Value>, entries: &BTreeMap<String, String>) {
    map.extend(entries.iter().map(|(key, value)| (key.clone(), value.clone().into())));
}
