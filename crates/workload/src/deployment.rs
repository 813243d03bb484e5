//! The Deployment of one side: stable or candidate.

use serde_json::Value;

use super::json::object;
use super::pod::{pod_labels, render_template, selector_labels};
use super::render::owned;
use super::{AgentSide, Inputs, RenderError};
use serin_api::names;
use serin_base::object::{Kind, Object};

/// The Deployment of one side.
///
/// # Errors
/// If the agent cannot run.
pub(super) fn render_deployment(inputs: &Inputs<'_>) -> Result<Object, RenderError> {
    let agent = inputs.agent;
    let name = match inputs.side {
        AgentSide::Stable => agent.name().to_owned(),
        AgentSide::Candidate => names::candidate_deployment(agent.name()),
    };
    let labels = pod_labels(inputs);
    let mut deployment = owned(agent, Kind::DEPLOYMENT, name, labels.clone())?;
    deployment.set(&["metadata", "annotations", names::VERSION_ANNOTATION], inputs.version_digest.as_str());
    let spec = object([
        ("replicas", Some(inputs.replicas.into())),
        ("progressDeadlineSeconds", inputs.progress_deadline_seconds.map(Value::from)),
        ("minReadySeconds", inputs.min_ready_seconds.map(Value::from)),
        ("template", Some(render_template(inputs, labels)?)),
    ]);
    deployment.set(&["spec"], spec);
    deployment.set(&["spec", "selector", "matchLabels"], selector_labels(agent.name(), inputs.side));
    Ok(deployment)
}
