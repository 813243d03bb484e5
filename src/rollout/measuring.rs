//! What `analysis` steps and the background analysis share: they ask for the measurements that are
//! due, and read the results in a later evaluation.
//!
//! A measurement without a value is an error. It is repeated, and never counts as failed: the fault
//! may be that of the server that measures.

use jiff::{SignedDuration, Timestamp};

use crate::api::duration::after;
use crate::api::names::CREDENTIALS_ANNOTATION;
use crate::api::placeholders::BuiltInArguments;
use crate::api::{AnalysisStep, FieldError, Metric, RolloutAnalysis};
use crate::ids::RolloutId;
use crate::object::Object;
use crate::rollout::context::AgentContext;
use crate::rollout::fact::Fact;
use crate::rollout::measurement::{
    AnalysisRun, MeasuredQuantity, MeasuredValue, MeasurementRequest, MeasurementTarget, MetricRecord, TakenMeasurement,
};
use crate::rollout::state::AnalysisProblem;
use crate::rollout::waiting::{Wait, WaitReason};
use crate::text::has_same_words;

/// The wait after an error.
pub(super) const RETRY: SignedDuration = SignedDuration::from_secs(30);

/// The shortest time between two measurements of a metric.
pub(super) const MIN_INTERVAL: SignedDuration = SignedDuration::from_secs(1);

/// How many measurements of a metric the state shows. The history has more.
const MAX_SHOWN: usize = 5;

/// How long measurements may have no result until the agent counts as degraded.
const PROBLEM_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// The warning of a failed measurement of a metric with `dryRun`.
const DRY_RUN: &str = "failed, and ignored because of dryRun";

/// One evaluation of some metrics.
pub(super) struct Measuring<'a> {
    agent: &'a AgentContext<'a>,
    rollout: &'a RolloutId,
    pub(super) facts: &'a mut Vec<Fact>,
    /// Why a metric that decides has no value.
    problem: Option<String>,
    /// Whether such a metric waits for its answer.
    awaits_answer: bool,
    wait: Wait,
}

/// The next measurement of a metric.
pub(super) struct NextMeasurement<'a> {
    pub(super) template: &'a Object,
    pub(super) metric: &'a Metric,
    pub(super) run: AnalysisRun,
    /// When it is due, if it is the first one.
    pub(super) first_at: Timestamp,
    /// How long to wait after an error.
    pub(super) retry: SignedDuration,
}

/// What has become of the next measurement.
pub(super) enum Reading {
    Taken(TakenMeasurement),
    /// Its last attempt had no value.
    Error,
    /// It is not due, or has no answer yet.
    Open,
}

impl<'a> Measuring<'a> {
    pub(super) fn new(agent: &'a AgentContext<'a>, rollout: &'a RolloutId, facts: &'a mut Vec<Fact>) -> Self {
        Self { agent, rollout, facts, problem: None, awaits_answer: false, wait: Wait::default() }
    }

    /// Adds the result of the next measurement to `record`. Without a result, requests it once it
    /// is due.
    pub(super) fn read(&mut self, next: NextMeasurement<'_>, record: &mut MetricRecord) -> Reading {
        let NextMeasurement { template, metric, run, first_at, retry } = next;
        let (now, step, interval) = (self.agent.now, run.step, metric.interval.max(MIN_INTERVAL));
        // If the clock was set back, the last measurement counts as taken now.
        record.last.last_mut().into_iter().for_each(|last| last.at = last.at.min(now));
        let target = MeasurementTarget { rollout: self.rollout.clone(), metric: metric.name.clone(), run: Some(run) };
        let result = self.agent.world.measurements.iter().find(|result| result.target == target);
        let (due, repeats) = match result.map(|result| (result.at, &result.result)) {
            Some((at, Ok(measured))) => {
                let taken = self.count(template, metric, step, at.min(now), measured);
                record.add(TakenMeasurement { warnings: Vec::new(), ..taken.clone() }, MAX_SHOWN);
                self.wake_at(after(taken.at, interval));
                return Reading::Taken(taken);
            }
            Some((at, Err(why))) => {
                if !metric.is_dry_run {
                    self.note_problem(format!("{}: {why}", metric.name));
                }
                // If the clock was set back, the retry is due.
                (if at > now { now } else { after(at, retry) }, Some(at))
            }
            None => (record.last.last().map_or(first_at, |last| after(last.at, interval)), None),
        };
        if due > now {
            self.wake_at(due);
        } else {
            let credentials = template.annotation(CREDENTIALS_ANNOTATION).map(str::to_owned);
            let quantity = MeasuredQuantity::Metric { query: metric.query.clone(), credentials };
            self.wait.measurements.push(MeasurementRequest { target, repeats, quantity });
            self.awaits_answer |= !metric.is_dry_run;
        }
        if repeats.is_some() { Reading::Error } else { Reading::Open }
    }

    fn count(
        &mut self,
        template: &Object,
        metric: &Metric,
        step: usize,
        at: Timestamp,
        measured: &MeasuredValue,
    ) -> TakenMeasurement {
        let MeasuredValue { value, mut warnings } = measured.clone();
        let passed = metric.condition.is_met_by(value);
        warnings.extend((metric.is_dry_run && !passed).then(|| DRY_RUN.to_owned()));
        let measurement = TakenMeasurement { at, value, passed, warnings };
        self.facts.push(Fact::Measured {
            rollout: self.rollout.clone(),
            template: template.name().to_owned(),
            step,
            metric: metric.name.clone(),
            query: metric.query.describe(),
            condition: metric.condition.clone(),
            measurement: measurement.clone(),
        });
        measurement
    }

    pub(super) fn note_problem(&mut self, why: String) {
        self.problem.get_or_insert(why);
    }

    pub(super) fn wake_at(&mut self, at: Timestamp) {
        self.wait.until = Some(self.wait.until.map_or(at, |known| known.min(at)));
    }

    /// Updates the recorded problem, and returns the requests and the time of the next one.
    pub(super) fn finish(self, recorded: &mut Option<AnalysisProblem>) -> Wait {
        *recorded = match self.problem {
            Some(why) => Some(update_problem(self.agent, recorded, why)),
            // Without an answer, the problem may still exist.
            None => recorded.take().filter(|_| self.awaits_answer),
        };
        Wait { reason: recorded.as_ref().map(|problem| problem.to_wait_reason(self.agent.now)), ..self.wait }
    }
}

/// The record of a metric before its first measurement.
pub(super) fn new_record(metric: &Metric) -> MetricRecord {
    MetricRecord::new(&metric.name, &metric.query.describe(), &metric.condition.to_string())
}

/// The template of an analysis, and its metrics with the arguments.
pub(super) fn find_template<'a>(
    agent: &'a AgentContext<'_>,
    step: &AnalysisStep,
) -> Result<(&'a Object, Vec<Metric>), String> {
    let templates = agent.world.analyses.as_ref().ok_or("RolloutAnalysis CRD not installed (EE feature)")?;
    let name = &step.template;
    let template = templates.get(name).ok_or_else(|| format!("RolloutAnalysis {name:?} not found"))?;
    let template = template.as_ref().map_err(String::clone)?;
    let analysis = RolloutAnalysis::read(template).map_err(|errors| {
        let errors = errors.iter().map(FieldError::to_string).collect::<Vec<_>>().join("; ");
        format!("invalid RolloutAnalysis {name:?}: {errors}")
    })?;
    let built_in = BuiltInArguments {
        agent: Some(&agent.key),
        candidate_version: agent.candidate.as_ref().and_then(|candidate| candidate.pack_version.as_deref()),
        stable_version: agent.stable.pack_version.as_deref(),
    };
    let metrics = analysis.resolve_with(&step.arguments, built_in);
    Ok((template, metrics.map_err(|why| format!("invalid arguments for RolloutAnalysis {name:?}: {why}"))?))
}

/// The problem with this message. It keeps its start, and also its old message if only numbers and
/// ids have changed, because each change costs writes.
fn update_problem(agent: &AgentContext<'_>, before: &Option<AnalysisProblem>, message: String) -> AnalysisProblem {
    let Some(before) = before else { return AnalysisProblem { since: agent.now, message } };
    let message = if has_same_words(&before.message, &message) { before.message.clone() } else { message };
    AnalysisProblem { since: before.since.min(agent.now), message }
}

impl AnalysisProblem {
    fn to_wait_reason(&self, now: Timestamp) -> WaitReason {
        let is_overdue = now.duration_since(self.since) >= PROBLEM_DEADLINE;
        WaitReason::CannotMeasure { message: self.message.clone(), since: self.since, is_overdue }
    }
}
