//! The file with the provider references that the runtime uses instead of those in the live spec.

use serde_json::{Value, json};

use super::json::{list, object, text};
use super::pod::owned_labels;
use super::render::owned;
use super::volumes::OVERRIDE_FILE;
use super::{Inputs, RenderError};
use serin_api::names::candidate_config;
use serin_base::object::{Kind, Object};

/// The ConfigMap `<agent>-canary-config` with the provider references of the candidate.
///
/// # Errors
/// [`RenderError::NotInCluster`].
pub(super) fn render_candidate_config(inputs: &Inputs<'_>) -> Result<Object, RenderError> {
    let agent = inputs.agent;
    let mut labels = owned_labels(agent.name());
    labels.insert("omnia.altairalabs.ai/component".into(), "canary-override".into());
    let mut config = owned(agent, Kind::CONFIG_MAP, candidate_config(agent.name()), labels)?;
    config.set(&["data"], json!({OVERRIDE_FILE: provider_override(inputs)}));
    Ok(config)
}

/// The contents of [`OVERRIDE_FILE`]. Sorted, because another order must not replace pods.
pub(super) fn provider_override(inputs: &Inputs<'_>) -> String {
    let mut references: Vec<Value> = inputs.version().providers().iter().map(reference).collect();
    references.sort_by(|a, b| text(a, "/name").cmp(&text(b, "/name")));
    json!({"providerRefs": references}).to_string()
}

/// The fields that the runtime reads.
fn reference(reference: &Value) -> Value {
    let field = |pointer| text(reference, pointer).map(Value::from);
    let capabilities = list(reference, "/requiredCapabilities");
    object([
        ("name", field("/name")),
        (
            "providerRef",
            Some(object([("name", field("/providerRef/name")), ("namespace", field("/providerRef/namespace"))])),
        ),
        ("role", field("/role")),
        ("requiredCapabilities", (!capabilities.is_empty()).then(|| capabilities.to_vec().into())),
    ])
}
