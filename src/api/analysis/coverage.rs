//! What a set of metrics does not check.

use super::{Metric, MetricQuery};

/// One line for people. `None`: the metrics cover both the answers and the live traffic.
pub(crate) fn not_checked(metrics: &[Metric]) -> Option<String> {
    let any = |test: fn(&Metric) -> bool| metrics.iter().filter(|metric| !metric.is_dry_run).any(test);
    let answers = if any(|it| matches!(it.query, MetricQuery::ArenaEval { .. }) || it.query.is_pairwise()) {
        None
    } else if any(|it| it.query.conversation().is_some()) {
        Some("no judge compares the answers with stable, so any answer that meets the assertions passes")
    } else {
        Some("no test conversation reads the answers")
    };
    let traffic = (!any(|it| it.query.conversation().is_none())).then_some("no analysis measures live traffic");
    let gaps = Vec::from_iter(answers.into_iter().chain(traffic));
    (!gaps.is_empty()).then(|| format!("not checked: {}", gaps.join("; ")))
}
