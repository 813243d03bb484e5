//! Finds metrics that measure the candidate of another agent, as after a copy of a manifest.

use std::collections::{BTreeMap, BTreeSet};

use serin_api::analysis::promql::{SeriesSelector, selectors};
use serin_api::analysis::provider_text::parse_url;
use serin_api::analysis::{Metric, MetricQuery};
use serin_api::names::{CANARY, candidate_deployment};
use serin_base::object::ObjectKey;

/// Parts of the names of labels whose values begin with the name of a Deployment.
const WORKLOAD_LABELS: [&str; 4] = ["pod", "deployment", "workload", "replicaset"];

/// The namespaces of the agents in the manifests, by name.
pub(super) type AgentNamespaces<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Says how a metric, with its arguments, measures another candidate than that of `agent`.
pub(super) fn find(metric: &Metric, agent: &ObjectKey, known: &AgentNamespaces<'_>) -> Option<String> {
    let other = match &metric.query {
        MetricQuery::Prometheus { query, .. } | MetricQuery::PrometheusShare { events: query, .. } => {
            selectors(query).iter().find_map(|selector| in_selector(selector, agent, known))
        }
        MetricQuery::Web(web) => {
            let url = parse_url(&web.url).ok()?;
            let other = other_canary(url.as_str(), &agent.name).filter(|other| known.contains_key(other));
            other.map(|other| format!("the candidate of agent {other:?}"))
        }
        MetricQuery::ArenaEval { .. } | MetricQuery::Conversation(_) => None,
    };
    Some(format!("metric {:?} measures {}", metric.name, other?))
}

fn in_selector(selector: &SeriesSelector<'_>, agent: &ObjectKey, known: &AgentNamespaces<'_>) -> Option<String> {
    let by_workload = selector.wanted().find_map(|(label, value)| {
        let is_workload = WORKLOAD_LABELS.iter().any(|part| label.contains(part));
        other_canary(value, &agent.name).filter(|other| is_workload || known.contains_key(other))
    });
    let own = candidate_deployment(&agent.name);
    let is_of_candidate = selector.wanted().any(|(label, value)| {
        value.contains(&own)
            || (label.ends_with("track") || label == "variant") && [CANARY, "candidate"].contains(&value)
    });
    let by_label = selector.value_of(&["agent", "agentruntime"]).filter(|name| is_of_candidate && *name != agent.name);
    if let Some(other) = by_workload.or(by_label) {
        return Some(format!("the candidate of agent {other:?}"));
    }
    if !is_of_candidate {
        return None;
    }
    if let Some(other) = selector.value_of(&["namespace"]) {
        return (other != agent.namespace).then(|| format!("a candidate in namespace {other:?}"));
    }
    let has_namespace = selector.matchers.iter().any(|matcher| matcher.label.contains("namespace"));
    let mut namespaces = known.get(agent.name.as_str()).filter(|_| !has_namespace)?.iter();
    let other = namespaces.find(|namespace| **namespace != agent.namespace)?;
    Some(format!("the candidate of agent {:?} in namespace {other:?} too", agent.name))
}

/// The agent of the first `NAME-canary` in a text that does not name the candidate of `own`.
fn other_canary<'a>(text: &'a str, own: &str) -> Option<&'a str> {
    let suffix = candidate_deployment("");
    let names = text.match_indices(&suffix).filter_map(|(end, _)| {
        let before = text[..end].trim_end_matches(|c: char| c.is_ascii_alphanumeric() || c == '-');
        // The end of a pattern, such as `.*agent-canary`, is no name.
        let is_whole = before.len() < end && !before.ends_with(['*', '+', '.', ')', ']', '}']);
        is_whole.then(|| &text[before.len()..end])
    });
    let names: Vec<&str> = names.collect();
    names.first().copied().filter(|_| !names.contains(&own))
}
