//! The container of a standalone agent. `docs/guides/own-container.md` and
//! `docs/reference/generated-pods.md` are its contract.
//!
//! It has no access to Kubernetes, so everything that it needs is in its variables and mounts.

use serde_json::{Map, Value, json};

use super::container::{
    ENDPOINT_REMOVAL_SECONDS, env_from, non_empty, port, resources, security_context, sleep_before_stop,
};
use super::environment::{EnvVars, VARIANT};
use super::json::{list, object};
use super::pod::PORTS_OUTSIDE_MESH;
use super::volumes::{PACK_MOUNT, TOOLS_FILE, TOOLS_MOUNT, Volumes};
use super::{Facades, Inputs, RenderError, ResolvedProvider, credential_secret, secret_key};
use serin_api::names::{METRICS_PATH_ANNOTATION, METRICS_PORT_ANNOTATION};
use serin_api::workload::Standalone;
use serin_base::object::Object;

/// How long a probe waits for its answer. The default of one second is too short for a busy server
/// with a single thread.
const PROBE_TIMEOUT_SECONDS: u32 = 5;

/// The container. It has the name of Omnia's runtime container, by which autoscalers find it.
pub(super) fn render_container(
    inputs: &Inputs<'_>,
    own: &Standalone<'_>,
    facades: &Facades<'_>,
    volumes: &Volumes,
) -> Result<Value, RenderError> {
    let mut ports = vec![port("facade", facades.port())];
    ports.extend(separate_metrics_port(own, facades).map(|number| port("metrics", number)));
    let probe = |period_seconds: u32, failures: u32| {
        Some(json!({
            "httpGet": {"path": own.health_path, "port": facades.port()},
            "periodSeconds": period_seconds,
            "failureThreshold": failures,
            "timeoutSeconds": PROBE_TIMEOUT_SECONDS,
        }))
    };
    Ok(object([
        ("name", Some("runtime".into())),
        ("image", Some(own.image.into())),
        ("command", non_empty(own.command)),
        ("args", non_empty(own.args)),
        ("ports", Some(ports.into())),
        ("env", Some(environment(inputs, own, facades)?.into())),
        ("envFrom", env_from(inputs)),
        ("volumeMounts", non_empty(&volumes.runtime)),
        // Ten minutes, for a container that loads a model.
        ("startupProbe", probe(2, 300)),
        ("readinessProbe", probe(5, 3)),
        ("livenessProbe", probe(20, 6)),
        ("lifecycle", Some(sleep_before_stop(ENDPOINT_REMOVAL_SECONDS))),
        ("resources", resources(inputs)),
        ("securityContext", Some(security_context())),
    ]))
}

/// The annotations with which Prometheus and Serin find the metrics.
pub(super) fn annotations(own: &Standalone<'_>, facades: &Facades<'_>) -> Map<String, Value> {
    let mut annotations = Map::new();
    if let Some((port, path)) = own.metrics(facades.port()) {
        annotations.insert("prometheus.io/scrape".into(), "true".into());
        annotations.insert(METRICS_PORT_ANNOTATION.into(), port.to_string().into());
        annotations.insert(METRICS_PATH_ANNOTATION.into(), path.into());
    }
    if let Some(port) = separate_metrics_port(own, facades) {
        annotations.insert(PORTS_OUTSIDE_MESH.into(), port.to_string().into());
    }
    annotations
}

fn separate_metrics_port(own: &Standalone<'_>, facades: &Facades<'_>) -> Option<u16> {
    own.metrics(facades.port()).map(|(port, _)| port).filter(|port| *port != facades.port())
}

/// The variables of the user are last, so that they can refer to the others with `$(NAME)`.
fn environment(inputs: &Inputs<'_>, own: &Standalone<'_>, facades: &Facades<'_>) -> Result<Vec<Value>, RenderError> {
    let mut env = EnvVars::default();
    env.identity();
    env.value(VARIANT, inputs.side.omnia_variant());
    env.value("PORT", facades.port());
    env.value("OMNIA_FACADE_PORT", facades.port());
    if let Some((port, _)) = own.metrics(facades.port()) {
        env.value("OMNIA_METRICS_PORT", port);
    }
    env.value("OMNIA_PROMPTPACK_PATH", PACK_MOUNT);
    add_text(&mut env, "OMNIA_PROMPTPACK_NAME", inputs.pack.text("/spec/packName"));
    add_text(&mut env, "OMNIA_PROMPTPACK_VERSION", inputs.pack.text("/spec/version"));
    if inputs.tool_registry.is_some() {
        env.value("OMNIA_TOOLS_CONFIG_PATH", format!("{TOOLS_MOUNT}/{TOOLS_FILE}"));
    }
    // Another order of the references must not replace the pods.
    let mut providers = inputs.providers.to_vec();
    providers.sort_by_key(|provider| provider.name);
    for provider in &providers {
        add_provider(&mut env, inputs.agent, provider)?;
    }
    env.user(list(facades.primary(), "/extraEnv"));
    env.user(list(inputs.spec(), "/runtime/extraEnv"));
    env.user(list(inputs.spec(), "/podOverrides/extraEnv"));
    Ok(env.finish_tagged(inputs.side))
}

fn add_provider(env: &mut EnvVars, agent: &Object, reference: &ResolvedProvider<'_>) -> Result<(), RenderError> {
    let provider = reference.object.ok_or_else(|| RenderError::ProviderUnknown { name: reference.name.to_owned() })?;
    let variable = |suffix: &str| Standalone::provider_prefix(reference.name) + suffix;
    for (suffix, field) in [("TYPE", "/spec/type"), ("MODEL", "/spec/model"), ("BASE_URL", "/spec/baseURL")] {
        add_text(env, &variable(suffix), provider.text(field));
    }
    let Some(secret) = credential_secret(provider) else { return Ok(()) };
    // A Secret with this name in the namespace of the agent would be another credential.
    if secret.namespace != agent.namespace() {
        return Err(RenderError::CredentialCrossNamespace {
            name: provider.name().to_owned(),
            namespace: secret.namespace,
        });
    }
    env.secret(&variable("API_KEY"), &secret.name, secret_key(provider));
    Ok(())
}

/// Adds a variable in which the kubelet replaces no `$(NAME)`. Otherwise, the address of one
/// Provider could contain the key of another.
fn add_text(env: &mut EnvVars, name: &str, text: Option<&str>) {
    env.optional(name, text.map(|text| text.replace('$', "$$")).as_deref());
}
