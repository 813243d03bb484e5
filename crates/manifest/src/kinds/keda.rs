//! Finds triggers of KEDA that cannot scale an agent.

use crate::workload::rules::variables_in_triggers;
use serin_api::analysis::promql::{SeriesSelector, selectors};
use serin_api::analysis::provider_text::parse_url;
use serin_api::{AgentRuntime, AutoscalerKind};

use crate::syntax::{CheckRule, Diagnostic, Node};

/// The starts of the names of series that the pods of agents export.
const SERIES_OF_PODS: [&str; 6] =
    ["omnia_agent_", "omnia_facade_", "omnia_pipeline_", "omnia_provider_", "omnia_runtime_", "omnia_tool_"];

/// Checks the autoscaling of `agent`, which has this name and the document `root`.
pub(super) fn check(agent: &AgentRuntime, name: &str, root: &Node) -> Vec<Diagnostic> {
    let settings = root.get("spec").and_then(|spec| spec.get("runtime")?.get("autoscaling"));
    let autoscaling = agent.autoscaling.filter(|autoscaling| autoscaling.kind == AutoscalerKind::Keda);
    let (Some(settings), Some(autoscaling)) = (settings, autoscaling) else { return Vec::new() };
    let triggers = settings.get("keda").map(|keda| keda.items("triggers")).unwrap_or_default();
    let mut found = Vec::new();
    // The default of the CRD is 1. The default trigger counts the connections of the pods.
    let may_have_no_pods = autoscaling.min_replicas == 0 && settings.is_set("minReplicas");
    if may_have_no_pods && triggers.iter().all(|trigger| needs_pods(trigger, name)) {
        let message = "the agent never starts again after it has scaled to zero: KEDA measures only its own pods";
        let warning = root.diagnostic(CheckRule::NeverWakesUp, "spec.runtime.autoscaling.minReplicas", message);
        found.push(warning.hint("use 1, or add a trigger that works without pods, such as a queue or `cron`"));
    }
    found.extend(variables_in_triggers(
        root,
        ("spec.runtime.autoscaling.keda.triggers", triggers),
        CheckRule::Suspicious,
    ));
    found
}

/// Whether a trigger measures nothing but the pods of the agent.
fn needs_pods(trigger: &Node, agent: &str) -> bool {
    let metadata = |field: &str| trigger.get("metadata").and_then(|metadata| metadata.text(field)).unwrap_or_default();
    match trigger.text("type") {
        Some("cpu" | "memory") => true,
        Some("prometheus") => {
            let selectors = selectors(metadata("query"));
            !selectors.is_empty() && selectors.iter().all(|selector| is_of_pods(selector, agent))
        }
        Some("metrics-api") => parse_url(metadata("url")).is_ok_and(|url| {
            let mut labels = url.host_str().unwrap_or_default().split('.');
            labels.next() == Some(agent) && labels.nth(1).is_none_or(|label| label == "svc")
        }),
        _ => false,
    }
}

fn is_of_pods(selector: &SeriesSelector<'_>, agent: &str) -> bool {
    let is_own_pod = |pod: &str| pod.strip_prefix(agent).is_some_and(|rest| rest.starts_with(['.', '-']));
    let is_of_agents = SERIES_OF_PODS.iter().any(|start| selector.series.starts_with(start));
    is_of_agents && selector.value_of(&["agent", "agentruntime"]).is_none_or(|named| named == agent)
        || selector.wanted().any(|(label, value)| label == "pod" && is_own_pod(value))
}
