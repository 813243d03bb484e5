//! What the result of a measurement counts as, and how a failure is worded.

use jiff::{SignedDuration, Timestamp};

use crate::state::side_records::{MetricRecords, SideRecord};
use serin_api::analysis::Metric;
use serin_api::analysis::verdict::Samples;
use serin_api::analysis::verdict::comparison::ComparedSamples;
use serin_api::{Evidence, Standing, SuccessCondition, VerdictRule};
use serin_base::ids::MetricValue;
use serin_base::text::inert;
use serin_measurement::cases::TestedCases;
use serin_measurement::confirmation::Confirmation;
use serin_measurement::error::MeasurementError;
use serin_measurement::pairwise::NOT_WORSE;
use serin_measurement::records::{MetricRecord, TakenMeasurement};
use serin_measurement::request::{MeasuredDetails, MeasuredValue, Measurement};
use serin_workload::AgentSide;

/// The warning of a failed measurement of a metric with `dryRun`.
const DRY_RUN: &str = "failed, and ignored because of dryRun";

const NO_SCORES: &str = "`verdict` needs scores from 0 to 1";

/// The condition of [`SideRecord::RequiredCases`].
const ALL_PASS: &str = "result[0] >= 1";

/// The condition of [`SideRecord::Regressions`].
const NONE_FOUND: &str = "result[0] <= 0";

/// The threshold that dashboards show for [`SideRecord::Pairwise`].
const PARITY: &str = "result[0] >= 0.5";

/// One value of a measurement, and the record that it belongs to.
pub(super) struct JudgedValue {
    /// `None`: the record of the metric itself.
    pub(super) side: Option<SideRecord>,
    pub(super) condition: SuccessCondition,
    pub(super) taken: TakenMeasurement,
}

/// The results of one measurement.
#[derive(Clone, Copy)]
pub(super) struct MeasuredVersions<'a> {
    pub(super) candidate: &'a Measurement,
    /// In a comparison of live traffic, stable has a request of its own.
    pub(super) stable: Option<&'a Measurement>,
    /// When the samples begin to count.
    pub(super) since: Timestamp,
}

impl MeasuredVersions<'_> {
    /// Why the results cannot be judged. If each has a value, a verdict lacks its samples.
    pub(super) fn error(self) -> MeasurementError {
        let errors = self.stable.into_iter().chain([self.candidate]).filter_map(Measurement::error);
        errors.max().unwrap_or(MeasurementError::NoData)
    }

    /// How long a server has asked Serin to wait.
    pub(super) fn retry_after(self) -> SignedDuration {
        let waits = self.stable.into_iter().chain([self.candidate]).filter_map(|result| result.details.retry_after);
        waits.max().unwrap_or_default().try_into().unwrap_or(SignedDuration::MAX)
    }

    fn compared(self, before: MetricRecords<'_>) -> Result<ComparedSamples, String> {
        let Some(stable) = self.stable else {
            let pairs = self.candidate.details.pairs.ok_or("the cases have not gone to stable")?;
            return Ok(ComparedSamples::Paired(pairs.and(before.pairs().unwrap_or_default())));
        };
        stable.result.as_ref().map_err(|why| format!("stable: {why}"))?;
        let samples = |result: &Measurement, side: AgentSide| {
            let MeasuredDetails { samples, sessions, .. } = &result.details;
            let counted = sessions.iter().filter(|session| session.side == side && session.at >= self.since);
            let samples = if sessions.is_empty() {
                samples.clone()
            } else {
                Samples::of_scores(counted.map(|it| it.score.get()))
            };
            samples.ok_or(NO_SCORES)
        };
        Ok(ComparedSamples::Live {
            candidate: samples(self.candidate, AgentSide::Candidate)?,
            stable: samples(stable, AgentSide::Stable)?,
        })
    }
}

/// What a measurement counts as. `before` has the measurements until then. The value of the metric
/// itself comes first.
pub(super) fn judge(
    metric: &Metric,
    measured: MeasuredVersions<'_>,
    before: MetricRecords<'_>,
) -> Result<Vec<JudgedValue>, String> {
    let result = measured.candidate;
    let MeasuredValue { value, warnings } = result.result.clone()?;
    let mut own =
        TakenMeasurement { warnings, ..plain(&metric.condition, result.at, value, result.details.cases.clone()) };
    let mut stable = None;
    if let Some(rule) = &metric.verdict {
        let evidence = if rule.comparison.is_some() {
            let samples = measured.compared(before)?;
            stable = of_stable(metric, result.at, &samples);
            let standing = before.own.evidence().map(|it| it.standing);
            rule.compare(&samples, standing).ok_or("one of the versions has no samples yet")?
        } else {
            weigh(metric, rule, result, before.own.evidence())?
        };
        (own.value, own.passed, own.evidence) = (evidence.mean, !rule.fails(evidence.standing), Some(evidence));
    }
    let mut values = vec![JudgedValue { side: None, condition: metric.requirement(), taken: own }];
    values.extend(of_regressions(result));
    values.extend(of_required_cases(result));
    values.extend(of_pairwise(metric, result));
    values.extend(of_token_ratio(metric, result));
    if values.iter().any(|value| !value.taken.passed || value.taken.is_held()) {
        values[0].taken.transcripts.clone_from(&result.details.transcripts);
    } else if let Some(cases) = values[0].taken.cases.as_mut().filter(|_| metric.verdict.is_none()) {
        // The misses of a passed measurement lead to no rejection.
        cases.waivable.clear();
    }
    for JudgedValue { taken, .. } in values.iter_mut().filter(|it| metric.is_dry_run && !it.taken.passed) {
        taken.warnings.push(DRY_RUN.to_owned());
    }
    values.extend(stable);
    Ok(values)
}

/// A value that `condition` decides about.
fn plain(
    condition: &SuccessCondition,
    at: Timestamp,
    value: MetricValue,
    cases: Option<TestedCases>,
) -> TakenMeasurement {
    TakenMeasurement {
        at,
        value,
        passed: condition.is_met_by(value),
        warnings: Vec::new(),
        evidence: None,
        cases,
        pairwise: None,
        transcripts: Vec::new(),
    }
}

fn of_stable(metric: &Metric, at: Timestamp, samples: &ComparedSamples) -> Option<JudgedValue> {
    let cases = match samples {
        ComparedSamples::Live { .. } => None,
        ComparedSamples::Paired(pairs) => Some(TestedCases {
            total: pairs.total.saturating_sub(pairs.candidate),
            passed: pairs.only_stable,
            ..TestedCases::default()
        }),
    };
    let taken = plain(&metric.condition, at, samples.means()?[1], cases);
    Some(JudgedValue { side: Some(SideRecord::Stable), condition: metric.condition.clone(), taken })
}

fn weigh(
    metric: &Metric,
    rule: &VerdictRule,
    result: &Measurement,
    before: Option<Evidence>,
) -> Result<Evidence, String> {
    let samples = result.details.samples.clone().ok_or(NO_SCORES)?;
    let earlier = before.filter(|_| metric.query.conversation().is_some());
    let earlier = earlier.and_then(|it| Samples::of_share(it.mean.get(), it.samples as f64));
    let evidence = rule.weigh(&samples.and(&earlier.unwrap_or_default()), before.map(|it| it.standing));
    Ok(evidence.ok_or("there are no samples yet")?)
}

fn of_regressions(result: &Measurement) -> Option<JudgedValue> {
    let count = result.details.cases.as_ref()?.confirmation.as_ref()?.regressions();
    let condition = SuccessCondition::parse(NONE_FOUND).ok()?;
    let taken = plain(&condition, result.at, MetricValue::new(count.into())?, None);
    (count > 0).then_some(JudgedValue { side: Some(SideRecord::Regressions), condition, taken })
}

fn of_required_cases(result: &Measurement) -> Option<JudgedValue> {
    let (cases, condition) = (result.details.required.clone()?, SuccessCondition::parse(ALL_PASS).ok()?);
    let taken = plain(&condition, result.at, cases.share()?, Some(cases));
    Some(JudgedValue { side: Some(SideRecord::RequiredCases), condition, taken })
}

fn of_pairwise(metric: &Metric, result: &Measurement) -> Option<JudgedValue> {
    let taken = result.details.pairwise.as_ref()?.to_measurement(result.at, metric.query.pairwise()?.verdict);
    let condition = SuccessCondition::parse(PARITY).ok()?.written_as(NOT_WORSE.to_owned());
    Some(JudgedValue { side: Some(SideRecord::Pairwise), condition, taken })
}

fn of_token_ratio(metric: &Metric, result: &Measurement) -> Option<JudgedValue> {
    let condition = metric.query.pairwise()?.token_condition()?;
    let taken = plain(&condition, result.at, result.details.pairwise.as_ref()?.token_ratio()?, None);
    Some(JudgedValue { side: Some(SideRecord::TokenRatio), condition, taken })
}

/// The name and the result of a metric whose verdict waits for a person.
pub(super) fn held(metric: &Metric, records: MetricRecords<'_>) -> Option<String> {
    if let Some(why) = records.own.confirmation().and_then(Confirmation::hold) {
        return Some(format!("{}: {}", metric.name, inert(&why)));
    }
    match records.pairwise() {
        Some(result) if result.standing == Some(Standing::Held) => Some(format!("{}: {result}", metric.name)),
        _ if records.own.evidence()?.standing == Standing::Held => progress(metric, records),
        _ => None,
    }
}

/// The same for a verdict that needs more samples.
pub(super) fn open(metric: &Metric, records: MetricRecords<'_>) -> Option<String> {
    if records.own.evidence()?.standing.is_open() { progress(metric, records) } else { None }
}

/// The name of a metric with a verdict, and what its samples show. `None` without samples.
fn progress(metric: &Metric, records: MetricRecords<'_>) -> Option<String> {
    let (rule, evidence) = (metric.verdict.as_ref()?, records.own.evidence()?);
    let limit =
        if evidence.standing.is_open() { format!("; at most {} samples", rule.max_samples) } else { String::new() };
    let (name, stable) = (&metric.name, records.stable_mean());
    if !is_outage(metric, records) {
        return Some(format!("{name}: {} ({}{limit})", evidence.describe(stable), metric.requirement()));
    }
    // The means say nothing about the candidate, so the metric leans to neither side.
    let standing = if evidence.standing.is_open() { Standing::Undecided } else { evidence.standing };
    let shown = Evidence { standing, ..evidence }.describe(stable);
    Some(format!("{name}: {shown} (neither mean meets {}{limit})", metric.condition))
}

/// Whether the means of both versions miss the condition of a comparison.
pub(super) fn is_outage(metric: &Metric, records: MetricRecords<'_>) -> bool {
    let means = records.own.evidence().map(|it| it.mean).zip(records.stable_mean());
    let rule = metric.verdict.as_ref().filter(|rule| rule.comparison.is_some());
    rule.zip(means).is_some_and(|(rule, means)| rule.is_missed_by_both(means.into()))
}

/// How a metric has failed. It has no value, so that equal failures have equal messages.
/// `how_often` is about the measurements that have not met the condition.
pub(super) fn failure(metric: &Metric, records: MetricRecords<'_>, how_often: &str) -> String {
    let (name, is_shown) = (&metric.name, records.own.evidence().is_some_and(|it| it.standing == Standing::Failed));
    match metric.comparison() {
        _ if records.has_regression() => format!("{name} is worse than stable"),
        _ if records.has_failed_required_case() => format!("{name} fails a required case"),
        _ if records.pairwise().is_some_and(|result| result.is_worse()) => format!("{name} is worse than stable"),
        _ if records.has_lost_pairwise() => format!("{name} is not shown to be as good as stable"),
        _ if records.exceeds_token_ratio() => {
            let limit = metric.query.pairwise().and_then(|pairwise| pairwise.max_token_ratio);
            format!("{name} exceeds maxTokenRatio {}", limit.unwrap_or(MetricValue::ZERO))
        }
        Some(_) if is_shown => format!("{name} is worse than stable{how_often}"),
        Some(_) => format!("{name} is not shown to meet {}{how_often}", metric.requirement()),
        None => format!("{name} does not meet {}{how_often}", metric.condition),
    }
}

/// The message of a failure, with the samples or the cases that have led to it.
pub(super) fn with_findings(message: &str, records: MetricRecords<'_>) -> String {
    records.findings().map_or_else(|| message.to_owned(), |found| format!("{message}: {found}"))
}

/// What a rollout does after the only measurement of a metric, with its message.
pub enum MetricConclusion {
    Passed(String),
    /// It waits for a person.
    Held(String),
    Failed(String),
}

/// Judges one measurement outside a rollout, as `serin eval` does.
pub fn conclude(metric: &Metric, result: &Measurement) -> Result<MetricConclusion, String> {
    let measured = MeasuredVersions { candidate: result, stable: None, since: result.at };
    let empty = MetricRecord::new(&metric.name, "", "");
    let mut all = Vec::new();
    for JudgedValue { side, taken, .. } in judge(metric, measured, MetricRecords::of(&empty, []))? {
        let mut record = side.map_or_else(|| empty.clone(), |side| MetricRecord::new(&side.name(&metric.name), "", ""));
        record.add(taken, 1);
        all.push(record);
    }
    let records = MetricRecords::of(&all[0], &all);
    if records.own.failed > 0 || records.failed_side().is_some() {
        return Ok(MetricConclusion::Failed(with_findings(&failure(metric, records, ""), records)));
    }
    let passed = || MetricConclusion::Passed(with_findings(&format!("{} passes", metric.name), records));
    Ok(held(metric, records).map_or_else(passed, MetricConclusion::Held))
}
