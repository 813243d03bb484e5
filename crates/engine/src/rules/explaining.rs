//! Says in one sentence why a metric has failed, with the failed case first.

use super::{judging, waivers};
use crate::state::failure::{Explanation, FailureEvidence};
use crate::state::side_records::MetricRecords;
use serin_api::analysis::Metric;
use serin_base::text::{counted, inert};
use serin_measurement::confirmation::ConfirmedCase;
use serin_measurement::pairwise::PairwiseResult;

/// The evidence of a failed `metric` of the template `analysis`.
pub(super) fn evidence(analysis: &str, metric: &Metric, records: MetricRecords<'_>) -> FailureEvidence {
    let last_cases = records.own.last.last().and_then(|taken| taken.cases.as_ref());
    let explanation = Explanation {
        cause: failed_case(records).unwrap_or_else(|| failed_metric(metric, records)),
        waivable: Vec::from_iter(waivers::offer(analysis, records)),
        has_cases: last_cases.is_some_and(|cases| !cases.has_unanswered_failure),
        ..Explanation::default()
    };
    FailureEvidence { explanation: Some(Box::new(explanation)), ..records.failure_evidence() }
}

fn failed_case(records: MetricRecords<'_>) -> Option<String> {
    if let Some(loss) = records.own.confirmation().and_then(|confirmation| confirmation.loss.as_ref()) {
        return Some(inert(&loss.to_string()));
    }
    let only_comparison_fails =
        records.own.failed == 0 && !records.has_regression() && !records.has_failed_required_case();
    if only_comparison_fails {
        return None;
    }
    let has_required = records.has_failed_required_case();
    let (first, count) = if let Some(confirmation) = records.own.confirmation() {
        let failures = confirmation.counts.iter().filter(|(finding, _)| finding.is_failure());
        let deciding = |case: &&ConfirmedCase| case.finding.is_failure() && (case.required || !has_required);
        (confirmation.cases.iter().find(deciding)?.to_string(), failures.map(|(_, count)| count).sum())
    } else {
        let deciding = if has_required { records.failed_side()? } else { records.own };
        let cases = deciding.last.last()?.cases.as_ref().filter(|_| deciding.evidence().is_none())?;
        (deciding.failed_cases().next()?.to_string(), cases.total.saturating_sub(cases.passed))
    };
    let required = if has_required { "required " } else { "" };
    let others = if count > 1 { format!(", and {} too", counted(count - 1, "other case")) } else { String::new() };
    Some(inert(&format!("{required}{first}{others}")))
}

fn failed_metric(metric: &Metric, records: MetricRecords<'_>) -> String {
    if let Some(result) = records.pairwise().filter(PairwiseResult::is_worse) {
        let tally = result.tally.to_string();
        let example = result.into_worst().next().map(|case| format!("; one loss is case \"{}\"", case.name));
        return inert(&format!("its answers are worse than those of stable: {tally}{}", example.unwrap_or_default()));
    }
    match records.own.last.iter().rfind(|taken| !taken.passed) {
        Some(taken) if taken.evidence.is_none() && taken.cases.is_none() => {
            format!("metric {} was {}, and must meet {}", metric.name, taken.value, metric.condition)
        }
        Some(_) | None => judging::with_findings(&judging::failure(metric, records, ""), records),
    }
}
