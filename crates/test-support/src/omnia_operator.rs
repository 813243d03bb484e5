//! A controller that treats AgentRuntimes as the Omnia operator does: first it adds its finalizer,
//! then it updates the Deployment, the Service and the status. After a refusal of the finalizer it
//! does nothing else.

use kube::api::{ListParams, PostParams};
use kube::core::Request;
use serde_json::{Value, json};
use serin_api::names::OPERATOR_FINALIZER;
use tokio::task::JoinHandle;

use super::SLOWEST_POLL;
use super::site::Site;

const AGENTS: &str = "/apis/omnia.altairalabs.ai/v1alpha1";
pub const POLICIES: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
pub const BINDINGS: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";

/// A running operator for one namespace. Dropping it stops it.
pub struct OmniaOperator(JoinHandle<()>);

impl Drop for OmniaOperator {
    fn drop(&mut self) {
        assert!(std::thread::panicking() || !self.0.is_finished(), "the operator has ended");
        self.0.abort();
    }
}

/// The name of the operator's ServiceAccount. Each test has its own, so that the policy of one does
/// not concern the others.
fn account(site: &Site) -> String {
    format!("{}:omnia", site.namespace)
}

/// Applies `deploy/omnia/policy.yaml`, and waits until the API server follows it.
pub async fn keep_away(site: &Site) {
    let text = include_str!("../../../deploy/omnia/policy.yaml")
        .replace("omnia-system:omnia", &account(site))
        .replace("serin-keeps-its-agents", &format!("serin-{}", site.namespace));
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).expect("YAML");
    for (path, object) in [POLICIES, BINDINGS].into_iter().zip(&objects) {
        site.plane.create(path, object).await;
    }
    // This agent exists only for the question.
    let probe = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
        "metadata": {"name": "probe", "annotations": {"serin.dev/tracking": "nobody:"}, "finalizers": [OPERATOR_FINALIZER]},
        "spec": {"facades": [{"type": "websocket"}], "promptPackRef": {"name": "none", "version": "1.0.0"}, "runtime": {"replicas": 0}},
    });
    site.apply("agentruntimes", &probe, "test").await;
    let client = client(site).await;
    site.until("the policy has an effect", || async {
        let mut agent = site.get("agentruntimes", "probe").await.expect("applied above");
        agent["metadata"]["labels"] = json!({"x": "y"});
        matches!(replace(&client, &path(site, AGENTS, "agentruntimes"), &agent).await, Err(kube::Error::Api(status)) if status.code == 403)
    })
    .await;
    site.delete("agentruntimes", "probe").await;
    site.edit("agentruntimes", "probe", &json!({"metadata": {"finalizers": null}})).await;
}

impl OmniaOperator {
    pub async fn start(site: &Site) -> Self {
        let client = client(site).await;
        let (agents, services) = (path(site, AGENTS, "agentruntimes"), path(site, "/api/v1", "services"));
        let deployments = path(site, "/apis/apps/v1", "deployments");
        Self(tokio::spawn(async move {
            loop {
                let list = Request::new(&*agents).list(&ListParams::default()).expect("a request");
                let list: Value = client.request(list).await.unwrap_or_default();
                for mut agent in list["items"].as_array().cloned().unwrap_or_default() {
                    agent["apiVersion"] = "omnia.altairalabs.ai/v1alpha1".into();
                    agent["kind"] = "AgentRuntime".into();
                    // As in the operator, an error ends the pass, and the next one begins anew.
                    let _retried = reconcile(&client, &agents, &deployments, &services, agent).await;
                }
                tokio::time::sleep(SLOWEST_POLL).await;
            }
        }))
    }
}

async fn reconcile(
    client: &kube::Client,
    agents: &str,
    deployments: &str,
    services: &str,
    mut agent: Value,
) -> Result<(), kube::Error> {
    let mut finalizers: Vec<Value> = agent["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
    if !agent["metadata"]["deletionTimestamp"].is_null() {
        finalizers.retain(|finalizer| finalizer != OPERATOR_FINALIZER);
        agent["metadata"]["finalizers"] = finalizers.into();
        return replace(client, agents, &agent).await.map(drop);
    }
    if !finalizers.iter().any(|finalizer| finalizer == OPERATOR_FINALIZER) {
        finalizers.push(OPERATOR_FINALIZER.into());
        agent["metadata"]["finalizers"] = finalizers.into();
        agent = replace(client, agents, &agent).await?;
    }
    create_or_replace(client, deployments, deployment(&agent)).await?;
    create_or_replace(client, services, service(&agent)).await?;
    agent["status"]["observedGeneration"] = agent["metadata"]["generation"].clone();
    agent["status"]["phase"] = "Running".into();
    let mut conditions = agent["status"]["conditions"].as_array().cloned().unwrap_or_default();
    conditions.retain(|condition| condition["type"] != "Ready");
    conditions.push(json!({
        "type": "Ready", "status": "True", "reason": "RuntimeReady", "message": "runtime is ready",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }));
    agent["status"]["conditions"] = conditions.into();
    let name = agent["metadata"]["name"].as_str().expect("a name").to_owned();
    let request = Request::new(agents).replace_subresource("status", &name, &params(), agent.to_string().into_bytes());
    client.request::<Value>(request.expect("a request")).await.map(drop)
}

/// The Deployment with the whole template of the operator, without the defaults of the API.
fn deployment(agent: &Value) -> Value {
    let name = agent["metadata"]["name"].as_str().expect("a name");
    let version = agent["spec"]["promptPackRef"]["version"].as_str().expect("a version");
    let mut selector = labels(name);
    selector["omnia.altairalabs.ai/track"] = "stable".into();
    let mut pod_labels = selector.clone();
    pod_labels["omnia.altairalabs.ai/mode"] = "agent".into();
    let container = |name: &str, port: u16, metrics: u16| {
        json!({
            "name": name, "image": format!("ghcr.io/altairalabs/omnia-{name}:latest"), "imagePullPolicy": "IfNotPresent",
            "ports": [{"name": name, "containerPort": port}, {"name": "metrics", "containerPort": metrics}],
            "env": [
                {"name": "OMNIA_AGENT_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['app.kubernetes.io/instance']"}}},
                {"name": "OMNIA_TRACING_ENABLED", "value": "true"},
                {"name": "OMNIA_PROMPTPACK_VERSION", "value": version},
            ],
            "volumeMounts": [{"name": "promptpack-config", "mountPath": "/etc/omnia/pack", "readOnly": true}],
            "livenessProbe": {"httpGet": {"path": "/healthz", "port": metrics}, "initialDelaySeconds": 15, "periodSeconds": 20},
        })
    };
    let mut facade = container("facade", 8080, 8081);
    facade["lifecycle"] = json!({"preStop": {"exec": {"command": ["/bin/sh", "-c", "sleep 5"]}}});
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "labels": pod_labels, "ownerReferences": owner(agent)},
        "spec": {
            "replicas": agent["spec"]["runtime"]["replicas"],
            "selector": {"matchLabels": selector},
            "template": {
                "metadata": {"labels": pod_labels, "annotations": {"omnia.altairalabs.ai/config-hash": format!("of-{version}")}},
                "spec": {
                    "serviceAccountName": format!("{name}-facade"),
                    "terminationGracePeriodSeconds": 60,
                    "containers": [facade, container("runtime", 9000, 9001)],
                    "volumes": [{
                        "name": "promptpack-config", "configMap": {"name": format!("pack-{}", version.replace('.', "-"))},
                    }],
                },
            },
        },
    })
}

fn service(agent: &Value) -> Value {
    let name = agent["metadata"]["name"].as_str().expect("a name");
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": name, "labels": labels(name), "ownerReferences": owner(agent)},
        "spec": {
            "type": "ClusterIP", "selector": labels(name),
            "ports": [
                {"name": "facade", "port": 8080, "targetPort": "facade", "appProtocol": "http"},
                {"name": "other", "port": 7777, "targetPort": 7777},
            ],
        },
    })
}

fn labels(agent: &str) -> Value {
    json!({
        "app.kubernetes.io/name": "omnia-agent", "app.kubernetes.io/instance": agent,
        "app.kubernetes.io/managed-by": "omnia-operator", "omnia.altairalabs.ai/component": "agent",
    })
}

fn owner(agent: &Value) -> Value {
    json!([{
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime", "name": agent["metadata"]["name"],
        "uid": agent["metadata"]["uid"], "controller": true, "blockOwnerDeletion": true,
    }])
}

/// Replaces labels and spec, and keeps the rest of the metadata.
async fn create_or_replace(client: &kube::Client, path: &str, desired: Value) -> Result<(), kube::Error> {
    let name = desired["metadata"]["name"].as_str().expect("a name");
    let get = Request::new(path).get(name, &kube::api::GetParams::default()).expect("a request");
    match client.request::<Value>(get).await {
        Ok(mut live) => {
            live["metadata"]["labels"] = desired["metadata"]["labels"].clone();
            live["spec"] = desired["spec"].clone();
            replace(client, path, &live).await.map(drop)
        }
        Err(kube::Error::Api(status)) if status.is_not_found() => {
            let request = Request::new(path).create(&params(), desired.to_string().into_bytes());
            client.request::<Value>(request.expect("a request")).await.map(drop)
        }
        Err(error) => Err(error),
    }
}

async fn replace(client: &kube::Client, path: &str, object: &Value) -> Result<Value, kube::Error> {
    let name = object["metadata"]["name"].as_str().expect("a name");
    let request = Request::new(path).replace(name, &params(), object.to_string().into_bytes());
    client.request(request.expect("a request")).await
}

fn params() -> PostParams {
    PostParams { field_manager: Some("manager".into()), ..PostParams::default() }
}

fn path(site: &Site, root: &str, plural: &str) -> String {
    format!("{root}/namespaces/{}/{plural}", site.namespace)
}

/// A client with the user of the operator, which may do everything in the namespace.
async fn client(site: &Site) -> kube::Client {
    let user = format!("system:serviceaccount:{}", account(site));
    let binding = json!({
        "metadata": {"name": "omnia"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user}],
    });
    site.plane.create(&path(site, "/apis/rbac.authorization.k8s.io/v1", "rolebindings"), &binding).await;
    site.plane.client_as(user).await
}
