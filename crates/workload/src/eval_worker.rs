//! The eval worker of a service group of Omnia. It evaluates sessions that the runtime of the
//! agents does not evaluate itself, and writes the scores to session-api.

use serde_json::{Map, Value, json};

use super::WorkloadSettings;
use super::container::{self, DEFAULT_FRAMEWORK};
use super::json::{list, non_null, text};
use super::pod;
use super::render::owned;
use super::volumes::{SESSION_TOKEN_MOUNT, session_token};
use serin_api::names;
use serin_base::object::{Kind, Object};

/// The image, if the image of session-api was renamed.
const DEFAULT_IMAGE: &str = "ghcr.io/altairalabs/omnia-eval-worker:latest";

/// The port of its metrics.
const METRICS_PORT: u16 = 9090;

/// The service group of an agent.
pub fn service_group(agent: &Object) -> &str {
    agent.text("/spec/serviceGroup").filter(|group| !group.is_empty()).unwrap_or("default")
}

/// Whether the sessions of an agent need an eval worker, by the rules of the Omnia operator.
/// `promptkit` evaluates its sessions itself, unless the Workspace enables the worker.
pub fn needs_eval_worker(agent: &Object, workspace: &Object) -> bool {
    let Some(spec) = agent.at("/spec") else { return false };
    let groups = workspace.at("/spec").map(|spec| list(spec, "/services")).unwrap_or_default();
    let is_enabled = |group: &Value| {
        group["name"] == service_group(agent) && non_null(group, "/evalWorker/enabled") == Some(&Value::Bool(true))
    };
    non_null(spec, "/evals/enabled") == Some(&Value::Bool(true))
        && (text(spec, "/framework/type").unwrap_or(DEFAULT_FRAMEWORK) != DEFAULT_FRAMEWORK
            || groups.iter().any(is_enabled))
}

/// The Deployment of the eval worker for the service group of `agent`. `session_api` is the
/// Deployment of the group's session-api.
///
/// The labels are those of the Omnia operator, which can then take it over.
///
/// # Errors
/// Why no worker can run.
pub fn render_eval_worker(
    agent: &Object,
    session_api: &Object,
    settings: &WorkloadSettings,
) -> Result<Object, &'static str> {
    let group = service_group(agent);
    let name = names::eval_worker(group);
    let workspace = settings.workspaces.get(agent.namespace()).ok_or("the namespace has no Workspace")?;
    let token = settings.session_api_token.as_ref().ok_or("Serin has no token for session-api")?;
    let owners = session_api.at("/metadata/ownerReferences").and_then(Value::as_array);
    if owners.into_iter().flatten().any(|owner| owner["kind"] == "AgentRuntime") {
        // The worker would run the image that the agent names.
        return Err("the Deployment of session-api belongs to an agent");
    }
    let pod = session_api.at("/spec/template/spec").unwrap_or(&Value::Null);
    let server = pod.pointer("/containers/0").ok_or("session-api has no containers")?;
    // Through Redis, the worker learns of new sessions.
    let redis = redis(server).ok_or("session-api has no Redis")?;
    let labels = [
        ("app.kubernetes.io/name", "arena-eval-worker"),
        ("app.kubernetes.io/instance", &name),
        names::MANAGED_BY_LABEL,
        ("omnia.altairalabs.ai/component", "eval-worker"),
        ("omnia.altairalabs.ai/service-group", group),
    ];
    let labels: Map<String, Value> = labels.into_iter().map(|(key, value)| (key.to_owned(), value.into())).collect();
    let mut pod_labels = labels.clone();
    pod_labels.insert("app.kubernetes.io/component".into(), "eval-worker".into());
    let variable = |name: &str, value: &str| json!({"name": name, "value": value});
    let container = json!({
        "name": "eval-worker",
        "image": image(text(server, "/image").unwrap_or_default()),
        "ports": [{"name": "metrics", "containerPort": METRICS_PORT, "protocol": "TCP"}],
        "env": [
            variable("NAMESPACE", agent.namespace()),
            variable("OMNIA_SERVICE_GROUP", group),
            variable("OMNIA_WORKSPACE_NAME", &workspace.name),
            redis,
            variable("SESSION_API_TOKEN_PATH", &format!("{SESSION_TOKEN_MOUNT}/token")),
        ],
        "securityContext": container::security_context(),
        "volumeMounts": [{"name": "session-api-token", "mountPath": SESSION_TOKEN_MOUNT, "readOnly": true}],
    });
    let mut volume = session_token(token);
    volume["name"] = "session-api-token".into();
    let mut worker =
        owned(agent, Kind::DEPLOYMENT, name, labels.clone()).map_err(|_| "the agent is not in a cluster")?;
    worker.set(
        &["spec"],
        json!({
            "replicas": 1,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": pod_labels, "annotations": {
                    "prometheus.io/scrape": "true",
                    "prometheus.io/port": METRICS_PORT.to_string(),
                    "prometheus.io/path": "/metrics",
                }},
                "spec": {
                    "serviceAccountName": names::EVAL_WORKER_ACCOUNT,
                    "imagePullSecrets": list(pod, "/imagePullSecrets"),
                    "securityContext": pod::security_context(),
                    "containers": [container],
                    "volumes": [volume],
                },
            },
        }),
    );
    Ok(worker)
}

/// The variable with the Redis of session-api.
fn redis(session_api: &Value) -> Option<Value> {
    let from_secret = list(session_api, "/env").iter().find(|variable| variable["name"] == "REDIS_URL");
    let url = || list(session_api, "/args").iter().find_map(|argument| argument.as_str()?.strip_prefix("--redis-url="));
    from_secret.cloned().or_else(|| Some(json!({"name": "REDIS_URL", "value": url()?})))
}

/// The image of the eval worker, with the registry and the version of the image of session-api.
fn image(session_api: &str) -> String {
    let tagged = session_api.split('@').next().unwrap_or_default();
    match tagged.split_once("omnia-session-api") {
        Some((registry, version)) => format!("{registry}omnia-eval-worker{version}"),
        None => DEFAULT_IMAGE.to_owned(),
    }
}
