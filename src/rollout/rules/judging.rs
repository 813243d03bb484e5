//! What the result of a measurement counts as, and how a failure is worded.

use crate::api::verdict::Samples;
use crate::api::{Evidence, Metric, SuccessCondition, VerdictRule};
use crate::rollout::input::measurement::{MeasuredValue, Measurement};
use crate::rollout::state::measurements::TakenMeasurement;
use crate::rollout::state::side_records::{MetricRecords, SideRecord};

/// The warning of a failed measurement of a metric with `dryRun`.
const DRY_RUN: &str = "failed, and ignored because of dryRun";

/// The condition of [`SideRecord::RequiredCases`].
const ALL_PASS: &str = "result[0] >= 1";

/// One value of a measurement, and the record that it belongs to.
pub(super) struct JudgedValue {
    /// `None`: the record of the metric itself.
    pub(super) side: Option<SideRecord>,
    pub(super) condition: SuccessCondition,
    pub(super) taken: TakenMeasurement,
}

/// What a result counts as. `before` has the measurements until then. The value of the metric itself
/// comes first.
pub(super) fn judge(
    metric: &Metric,
    result: &Measurement,
    before: MetricRecords<'_>,
) -> Result<Vec<JudgedValue>, String> {
    let MeasuredValue { value, warnings } = result.result.clone()?;
    let (at, cases) = (result.at, result.details.cases.clone());
    let mut own =
        TakenMeasurement { at, value, passed: metric.condition.is_met_by(value), warnings, evidence: None, cases };
    if let Some(rule) = &metric.verdict {
        let evidence = weigh(metric, rule, result, before.own.evidence())?;
        (own.value, own.passed, own.evidence) = (evidence.mean, !rule.fails(evidence.standing), Some(evidence));
    }
    let mut values = vec![JudgedValue { side: None, condition: metric.condition.clone(), taken: own }];
    values.extend(of_required_cases(result));
    for JudgedValue { taken, .. } in values.iter_mut().filter(|it| metric.is_dry_run && !it.taken.passed) {
        taken.warnings.push(DRY_RUN.to_owned());
    }
    Ok(values)
}

fn weigh(
    metric: &Metric,
    rule: &VerdictRule,
    result: &Measurement,
    before: Option<Evidence>,
) -> Result<Evidence, String> {
    let samples = result.details.samples.clone().ok_or("a verdict needs scores from 0 to 1")?;
    let earlier = before.filter(|_| metric.query.conversation().is_some());
    let earlier = earlier.and_then(|it| Samples::of_share(it.mean.get(), it.samples as f64));
    let evidence = rule.weigh(&samples.and(&earlier.unwrap_or_default()), before.map(|it| it.standing));
    Ok(evidence.ok_or("there are no samples yet")?)
}

fn of_required_cases(result: &Measurement) -> Option<JudgedValue> {
    let (cases, condition) = (result.details.required.clone()?, SuccessCondition::parse(ALL_PASS).ok()?);
    let (at, value) = (result.at, cases.share()?);
    let passed = condition.is_met_by(value);
    let taken = TakenMeasurement { at, value, passed, warnings: Vec::new(), evidence: None, cases: Some(cases) };
    Some(JudgedValue { side: Some(SideRecord::RequiredCases), condition, taken })
}

/// The name of a metric with a verdict, and what its samples show. `None` without samples.
pub(super) fn progress(metric: &Metric, records: MetricRecords<'_>) -> Option<String> {
    let (rule, evidence) = (metric.verdict.as_ref()?, records.own.evidence()?);
    let limit =
        if evidence.standing.is_open() { format!("; at most {} samples", rule.max_samples) } else { String::new() };
    Some(format!("{}: {evidence} ({}{limit})", metric.name, metric.condition))
}

/// How a metric has failed. It has no value, so that equal failures have equal messages. `how_often`
/// is about the measurements that have not met the condition.
pub(super) fn failure(metric: &Metric, records: MetricRecords<'_>, how_often: &str) -> String {
    let Metric { name, condition, .. } = metric;
    if records.has_failed_required_case() {
        return format!("{name} fails a required case");
    }
    format!("{name} does not meet {condition}{how_often}")
}

/// The message of a failure, with the samples or the cases that have led to it.
pub(super) fn with_findings(message: &str, records: MetricRecords<'_>) -> String {
    records.findings().map_or_else(|| message.to_owned(), |found| format!("{message}: {found}"))
}
