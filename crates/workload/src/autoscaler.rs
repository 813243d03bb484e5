//! The autoscaler of an agent: a HorizontalPodAutoscaler, or a ScaledObject of KEDA.
//!
//! It scales the AgentRollout of the agent, and so both versions together.
//! `engine/writes/autoscaler.rs` says why.

use serde_json::{Value, json};

use super::RenderError;
use super::facades::Facades;
use super::json::{list, non_null};
use super::pod::{agent_labels, owned_labels};
use super::render::owned;
use serin_api::{AutoscalerKind, Autoscaling, names};
use serin_base::object::{Kind, Object};

/// The Prometheus of the Omnia chart.
const PROMETHEUS: &str = "http://omnia-prometheus-server.omnia-system.svc.cluster.local/prometheus";

/// The default number of connections for each pod, for a ScaledObject without triggers.
const CONNECTIONS: u32 = 200;

const MEMORY_TARGET: &str = "/targetMemoryUtilizationPercentage";
const CPU_TARGET: &str = "/targetCPUUtilizationPercentage";

/// The default of [`CPU_TARGET`] in the CRD.
const CPU_PERCENT: u32 = 90;

/// The autoscaler with these settings.
///
/// # Errors
/// [`RenderError::NotInCluster`].
pub fn render_autoscaler(agent: &Object, autoscaling: &Autoscaling) -> Result<Object, RenderError> {
    let (kind, mut spec) = match autoscaling.kind {
        AutoscalerKind::Hpa => (Kind::HORIZONTAL_POD_AUTOSCALER, horizontal_pod_autoscaler(agent, autoscaling)),
        AutoscalerKind::Keda => (Kind::SCALED_OBJECT, scaled_object(agent, autoscaling)),
    };
    spec["scaleTargetRef"] = scale_target(agent);
    let mut object = owned(agent, kind, agent.name().to_owned(), owned_labels(agent.name()))?;
    object.set(&["spec"], spec);
    Ok(object)
}

/// The autoscaler of a followed agent. The chart's own may still have the name of the agent.
///
/// Only the targets in the `manifest` count. The default for memory would scale an app that uses
/// more than it requests to its maximum.
pub fn render_followed_autoscaler(agent: &Object, manifest: &Object, autoscaling: &Autoscaling) -> Option<Object> {
    let mut object = render_autoscaler(agent, autoscaling).ok()?;
    object.set(&["metadata", "name"], names::routes(agent.name()));
    object.set(&["metadata", "labels"], json!({names::WORKLOAD_LABEL: agent.name()}));
    if autoscaling.kind == AutoscalerKind::Hpa {
        let written = |field| non_null(&manifest.spec()["runtime"]["autoscaling"], field).cloned();
        let memory = written(MEMORY_TARGET);
        let cpu = written(CPU_TARGET).or_else(|| memory.is_none().then(|| CPU_PERCENT.into()));
        let metric = |(name, target): (&str, Option<Value>)| {
            let target = json!({"type": "Utilization", "averageUtilization": target?});
            Some(json!({"type": "Resource", "resource": {"name": name, "target": target}}))
        };
        object.set(
            &["spec", "metrics"],
            Value::from_iter([("cpu", cpu), ("memory", memory)].into_iter().filter_map(metric)),
        );
    }
    Some(object)
}

/// The `scaleTargetRef` of the autoscaler of an agent.
pub fn scale_target(agent: &Object) -> Value {
    let target = Kind::AGENT_ROLLOUT;
    json!({"apiVersion": target.api_version(), "kind": target.kind, "name": agent.name()})
}

/// The label selector for the pods of both versions, as an autoscaler reads it.
pub fn pod_selector(agent: &str) -> String {
    let labels = agent_labels(agent);
    let labels = labels.iter().map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default()));
    labels.collect::<Vec<_>>().join(",")
}

/// The integer `field` in the settings of the autoscaler.
fn setting(agent: &Object, field: &str, default: u32) -> Value {
    let settings = agent.at("/spec/runtime/autoscaling").unwrap_or(&Value::Null);
    non_null(settings, field).cloned().unwrap_or_else(|| default.into())
}

/// Agents wait for their model most of the time. So memory, which grows with the number of
/// conversations, is the better measure of their load.
fn horizontal_pod_autoscaler(agent: &Object, autoscaling: &Autoscaling) -> Value {
    // Only this container has the resources of the agent.
    let is_standalone = Facades::of(agent).is_some_and(|facades| facades.is_standalone_a2a());
    let container = if is_standalone { "facade" } else { "runtime" };
    let metric = |name: &str, utilization: Value| {
        json!({
            "type": "ContainerResource",
            "containerResource": {
                "name": name, "container": container,
                "target": {"type": "Utilization", "averageUtilization": utilization},
            },
        })
    };
    json!({
        "minReplicas": autoscaling.min_replicas,
        "maxReplicas": autoscaling.max_replicas,
        "metrics": [
            metric("memory", setting(agent, MEMORY_TARGET, 70)),
            metric("cpu", setting(agent, CPU_TARGET, CPU_PERCENT)),
        ],
        "behavior": {
            "scaleDown": {
                "stabilizationWindowSeconds": setting(agent, "/scaleDownStabilizationSeconds", 300),
                "policies": [{"type": "Percent", "value": 50, "periodSeconds": 60}],
            },
            "scaleUp": {
                "stabilizationWindowSeconds": 0,
                "selectPolicy": "Max",
                "policies": [
                    {"type": "Percent", "value": 100, "periodSeconds": 15},
                    {"type": "Pods", "value": 4, "periodSeconds": 15},
                ],
            },
        },
    })
}

fn scaled_object(agent: &Object, autoscaling: &Autoscaling) -> Value {
    let triggers = agent.at("/spec").map(|spec| list(spec, "/runtime/autoscaling/keda/triggers")).unwrap_or_default();
    let triggers = if triggers.is_empty() { json!([connections(agent)]) } else { json!(triggers) };
    json!({
        "minReplicaCount": autoscaling.min_replicas,
        "maxReplicaCount": autoscaling.max_replicas,
        "pollingInterval": setting(agent, "/keda/pollingInterval", 30),
        "cooldownPeriod": setting(agent, "/keda/cooldownPeriod", 300),
        "triggers": triggers,
    })
}

/// The trigger on the number of open connections.
fn connections(agent: &Object) -> Value {
    let (name, namespace) = (agent.name(), agent.namespace());
    // An agent without pods has no metrics.
    let query =
        format!("sum(omnia_agent_connections_active{{agent=\"{name}\",namespace=\"{namespace}\"}}) or vector(0)");
    let threshold = setting(agent, "/keda/connectionThreshold", CONNECTIONS);
    json!({
        "type": "prometheus",
        "metadata": {"serverAddress": PROMETHEUS, "query": query, "threshold": threshold.to_string()},
    })
}
