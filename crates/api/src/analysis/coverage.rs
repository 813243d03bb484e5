//! What a set of metrics does not check.

use super::conversation::ChatProtocol;
use super::{Metric, MetricQuery};

/// One line for people. `None`: the metrics cover both the answers and the live traffic.
pub fn not_checked(metrics: &[Metric]) -> Option<String> {
    let any = |test: fn(&Metric) -> bool| metrics.iter().filter(|metric| !metric.is_dry_run).any(test);
    let answers = if any(|it| matches!(it.query, MetricQuery::ArenaEval { .. }) || it.query.is_pairwise()) {
        None
    } else if any(|it| it.query.conversation().is_some_and(|query| query.compares_responses)) {
        Some("no judge compares the answers with stable, so a wrong answer passes unless an assertion catches it")
    } else if any(|it| it.query.conversation().is_some()) {
        Some("no judge compares the answers with stable, so any answer that meets the assertions passes")
    } else {
        Some("no test conversation reads the answers")
    };
    let traffic = if !any(|metric| metric.query.conversation().is_none()) {
        Some("no analysis measures live traffic")
    } else if any(hides_failures)
        && any(counts_statuses)
        && !any(|metric| metric.query.promql().is_some() && !counts_statuses(metric))
    {
        Some("the error rate cannot see failed answers over A2A, WebSocket or a stream, which get no 5xx status")
    } else {
        None
    };
    let gaps = Vec::from_iter(answers.into_iter().chain(traffic));
    (!gaps.is_empty()).then(|| format!("not checked: {}", gaps.join("; ")))
}

fn hides_failures(metric: &Metric) -> bool {
    metric.query.conversation().and_then(|query| query.protocol.as_ref()).is_some_and(ChatProtocol::hides_failures)
}

/// Whether a query finds errors by their HTTP status. Omnia's counter has the result of an answer.
fn counts_statuses(metric: &Metric) -> bool {
    metric.query.promql().is_some_and(|query| query.contains("\"5..") && !query.contains("omnia_agent_requests_total"))
}
