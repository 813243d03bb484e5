//! The PodDisruptionBudget of an agent.

use serde_json::json;

use super::RenderError;
use super::pod::{agent_labels, owned_labels};
use super::render::owned;
use serin_api::Autoscaling;
use serin_base::object::{Kind, Object};

/// A budget that keeps pods of either version while nodes are drained, by default half of them.
/// Only for agents with several pods: otherwise it would block the drain.
///
/// # Errors
/// [`RenderError::NotInCluster`].
pub fn render_disruption_budget(agent: &Object) -> Result<Object, RenderError> {
    let name = agent.name();
    let mut budget = owned(agent, Kind::POD_DISRUPTION_BUDGET, name.to_owned(), owned_labels(name))?;
    let kept = agent.integer("/spec/runtime/minAvailable").unwrap_or_else(|| half_of_pods(agent));
    budget.set(&["spec"], json!({"minAvailable": kept, "selector": {"matchLabels": agent_labels(name)}}));
    // By default, pods that are not ready would block a drain for as long as no pod is ready.
    budget.set(&["spec", "unhealthyPodEvictionPolicy"], "AlwaysAllow");
    Ok(budget)
}

/// Half of the fewest pods that the agent can have, and at least one. A percentage would count the
/// pods of the candidate too, and be rounded up.
fn half_of_pods(agent: &Object) -> i64 {
    let scaled = agent.at("/spec").and_then(Autoscaling::read).map(|autoscaling| autoscaling.min_replicas.into());
    (scaled.or_else(|| agent.integer("/spec/runtime/replicas")).unwrap_or(1) / 2).max(1)
}
