//! The containers of Omnia's agents: facade and runtime, or an A2A facade that is both.

use serde_json::{Value, json};

use super::environment::{self, FACADE_HEALTH_PORT, GRPC_PORT, RUNTIME_HEALTH_PORT};
use super::json::{list, map, object, text};
use super::volumes::Volumes;
use super::{Facades, Inputs, RenderError};

/// The default facade image.
pub const DEFAULT_FACADE_IMAGE: &str = "ghcr.io/altairalabs/omnia-facade:latest";
/// The default runtime image of `promptkit`. Other frameworks have none.
pub const DEFAULT_RUNTIME_IMAGE: &str = "ghcr.io/altairalabs/omnia-runtime:latest";
pub const DEFAULT_FRAMEWORK: &str = "promptkit";
const PULL_POLICY: &str = "IfNotPresent";

/// How long proxies may still send requests to a terminating pod.
pub(super) const ENDPOINT_REMOVAL_SECONDS: u64 = 5;

/// The containers of the pod.
pub(super) fn render_containers(
    inputs: &Inputs<'_>,
    facades: &Facades<'_>,
    volumes: &Volumes,
) -> Result<Vec<Value>, RenderError> {
    if facades.is_standalone_a2a() {
        return Ok(vec![a2a_only(inputs, facades, volumes)]);
    }
    Ok(vec![facade(inputs, facades, volumes), runtime(inputs, facades, volumes)?])
}

fn facade(inputs: &Inputs<'_>, facades: &Facades<'_>, volumes: &Volumes) -> Value {
    let mut ports = vec![port("facade", facades.port()), port("metrics", FACADE_HEALTH_PORT)];
    ports.extend(facades.second_a2a_port().map(|number| port("a2a", number)));
    ports.extend(facades.mcp_port().map(|number| port("mcp", number)));
    object([
        ("name", Some("facade".into())),
        ("image", Some(facade_image(inputs, facades).into())),
        ("imagePullPolicy", Some(PULL_POLICY.into())),
        ("ports", Some(ports.into())),
        ("env", Some(environment::facade(inputs, facades).into())),
        ("envFrom", env_from(inputs)),
        ("volumeMounts", non_empty(&volumes.facade)),
        ("startupProbe", (facades.handler() == "runtime").then(runtime_has_started)),
        ("readinessProbe", Some(readiness("/readyz", FACADE_HEALTH_PORT))),
        ("livenessProbe", Some(liveness(FACADE_HEALTH_PORT))),
        ("lifecycle", Some(drain(facades))),
        ("securityContext", Some(security_context())),
    ])
}

fn runtime(inputs: &Inputs<'_>, facades: &Facades<'_>, volumes: &Volumes) -> Result<Value, RenderError> {
    Ok(object([
        ("name", Some("runtime".into())),
        ("image", Some(runtime_image(inputs)?.into())),
        ("imagePullPolicy", Some(PULL_POLICY.into())),
        ("ports", Some([port("grpc", GRPC_PORT), port("metrics", RUNTIME_HEALTH_PORT)].into())),
        ("env", Some(environment::runtime(inputs, facades).into())),
        ("envFrom", env_from(inputs)),
        ("volumeMounts", non_empty(&volumes.runtime)),
        ("readinessProbe", Some(readiness("/healthz", RUNTIME_HEALTH_PORT))),
        ("livenessProbe", Some(liveness(RUNTIME_HEALTH_PORT))),
        ("lifecycle", Some(drain(facades))),
        ("resources", resources(inputs)),
        ("securityContext", Some(security_context())),
    ]))
}

fn a2a_only(inputs: &Inputs<'_>, facades: &Facades<'_>, volumes: &Volumes) -> Value {
    object([
        ("name", Some("facade".into())),
        ("image", Some(facade_image(inputs, facades).into())),
        ("imagePullPolicy", Some(PULL_POLICY.into())),
        ("ports", Some(json!([port("facade", facades.port()), port("metrics", FACADE_HEALTH_PORT)]))),
        ("env", Some(environment::a2a_only(inputs, facades).into())),
        ("envFrom", env_from(inputs)),
        ("volumeMounts", non_empty(&volumes.runtime)),
        // The port of A2A answers 401 to the kubelet.
        ("readinessProbe", Some(readiness("/readyz", FACADE_HEALTH_PORT))),
        ("livenessProbe", Some(liveness(FACADE_HEALTH_PORT))),
        ("lifecycle", Some(drain(facades))),
        ("resources", resources(inputs)),
        ("securityContext", Some(security_context())),
    ])
}

fn facade_image<'a>(inputs: &'a Inputs<'_>, facades: &'a Facades<'_>) -> &'a str {
    text(facades.primary(), "/image")
        .or(inputs.settings.facade_image.as_deref().filter(|image| !image.is_empty()))
        .unwrap_or(DEFAULT_FACADE_IMAGE)
}

/// An error if the framework has no image. The image of another framework would start, but run
/// another agent.
fn runtime_image<'a>(inputs: &'a Inputs<'_>) -> Result<&'a str, RenderError> {
    let spec = inputs.spec();
    let framework = text(spec, "/framework/type").unwrap_or(DEFAULT_FRAMEWORK);
    text(spec, "/framework/image")
        .or(inputs.settings.framework_images.get(framework).map(String::as_str).filter(|image| !image.is_empty()))
        .or((framework == DEFAULT_FRAMEWORK).then_some(DEFAULT_RUNTIME_IMAGE))
        .ok_or_else(|| RenderError::FrameworkImageUnavailable { framework: framework.to_owned() })
}

pub(super) fn port(name: &str, number: u16) -> Value {
    json!({"name": name, "containerPort": number, "protocol": "TCP"})
}

fn readiness(path: &str, port: u16) -> Value {
    json!({"httpGet": {"path": path, "port": port}, "initialDelaySeconds": 5, "periodSeconds": 10})
}

fn liveness(port: u16) -> Value {
    json!({"httpGet": {"path": "/healthz", "port": port}, "initialDelaySeconds": 15, "periodSeconds": 20})
}

/// The startup probe of the facade, on the port of the runtime. The facade makes its last attempt
/// to connect after 32 seconds, and is then ready without a runtime. So the kubelet restarts it
/// earlier.
///
/// A runtime in a native sidecar would start before the proxy of older Istio versions, and could
/// not reach the API server.
fn runtime_has_started() -> Value {
    json!({
        "httpGet": {"path": "/healthz", "port": RUNTIME_HEALTH_PORT},
        "periodSeconds": 2,
        "failureThreshold": 12,
        "terminationGracePeriodSeconds": 1,
    })
}

/// Delays SIGTERM, on which the facade ends text conversations in the middle of an answer.
fn drain(facades: &Facades<'_>) -> Value {
    sleep_before_stop(facades.drain_seconds().max(ENDPOINT_REMOVAL_SECONDS))
}

pub(super) fn sleep_before_stop(seconds: u64) -> Value {
    json!({"preStop": {"sleep": {"seconds": seconds}}})
}

pub(super) fn security_context() -> Value {
    json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "runAsNonRoot": true,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    })
}

pub(super) fn resources(inputs: &Inputs<'_>) -> Option<Value> {
    map(inputs.spec(), "/runtime/resources").cloned().map(Value::Object)
}

pub(super) fn env_from(inputs: &Inputs<'_>) -> Option<Value> {
    non_empty(list(inputs.spec(), "/podOverrides/extraEnvFrom"))
}

pub(super) fn non_empty(values: &[Value]) -> Option<Value> {
    (!values.is_empty()).then(|| values.to_vec().into())
}
