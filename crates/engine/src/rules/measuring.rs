//! What `analysis` steps and the background analysis share: they ask for the measurements that are
//! due, and read the results in a later evaluation.
//!
//! A measurement without a value is an error. It is repeated, and never counts as failed: the fault
//! may be that of the server that measures.

use jiff::{SignedDuration, Timestamp};

use super::review;
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::serving::Serving;
use crate::input::version::AgentVersion;
use crate::rules::conversations::conversation_request;
use crate::rules::judging::{JudgedValue, MeasuredVersions, judge};
use crate::rules::step_selection::StepSelection;
use crate::rules::waiting::{Wait, WaitReason};
use crate::rules::waivers;
use crate::state::AnalysisProblem;
use crate::state::side_records::{MetricRecords, SideRecord};
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_api::analysis::{Metric, MetricQuery, RolloutAnalysis};
use serin_api::duration::after;
use serin_api::names::CREDENTIALS_ANNOTATION;
use serin_api::{AnalysisStep, FieldError};
use serin_base::ids::{AgentKey, RolloutId};
use serin_base::object::Object;
use serin_base::text::has_same_words;
use serin_measurement::error::MeasurementError;
use serin_measurement::records::{MetricRecord, TakenMeasurement, TemplateVersion};
use serin_measurement::request::{
    AnalysisRun, ConversationRequest, MeasuredQuantity, MeasurementRequest, MeasurementTarget, UpcomingMeasurement,
};

/// The wait after an error.
pub(super) const RETRY: SignedDuration = SignedDuration::from_secs(30);

/// The longest wait after an error of test conversations. It doubles until then, because each
/// attempt costs money.
const MAX_RETRY: SignedDuration = SignedDuration::from_mins(10);

/// The longest `Retry-After` that Serin honours. Some stores have daily limits.
const MAX_RETRY_AFTER: SignedDuration = SignedDuration::from_hours(24);

/// The shortest time between two measurements of a metric.
pub(super) const MIN_INTERVAL: SignedDuration = SignedDuration::from_secs(1);

/// How many measurements of a metric the state shows. The history has more.
const MAX_SHOWN: usize = 5;

/// How long measurements may have no result until the agent counts as degraded.
const PROBLEM_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// One evaluation of some metrics.
pub(super) struct Measuring<'a> {
    agent: &'a AgentContext<'a>,
    rollout: &'a RolloutId,
    pub(super) facts: &'a mut Vec<Fact>,
    /// Why a metric without `dryRun` has no value.
    problem: Option<String>,
    /// Since when the recorded problem exists.
    problem_since: Option<Timestamp>,
    /// Whether a metric without `dryRun` waits for its answer.
    awaits_answer: bool,
    wait: Wait,
}

/// The next measurement of a metric.
pub(super) struct NextMeasurement<'a> {
    pub(super) template: &'a Object,
    pub(super) metric: &'a Metric,
    pub(super) run: AnalysisRun,
    /// When the analysis began.
    pub(super) since: Timestamp,
    /// The time before the first measurement.
    pub(super) delay: SignedDuration,
    /// How long to wait after an error.
    pub(super) retry: SignedDuration,
    /// Whether a record has all measurements of its metric.
    pub(super) is_complete: fn(&Metric, &MetricRecord) -> bool,
}

impl NextMeasurement<'_> {
    fn target(&self, rollout: &RolloutId) -> MeasurementTarget {
        MeasurementTarget { rollout: rollout.clone(), metric: self.metric.name.clone(), run: Some(self.run.clone()) }
    }

    /// What a query asks for at a time.
    fn quantity(&self, query: &MetricQuery, at: Timestamp) -> MeasuredQuantity {
        let credentials = self.template.annotation(CREDENTIALS_ANNOTATION).map(str::to_owned);
        MeasuredQuantity::Metric { query: query.at(self.since, at), credentials }
    }
}

/// What has become of the next measurement.
pub(super) enum Reading {
    Taken(Box<TakenMeasurement>),
    /// Its last attempt had no value.
    Error,
    /// It is not due, or has no answer yet.
    Open,
}

impl<'a> Measuring<'a> {
    pub(super) fn new(
        agent: &'a AgentContext<'a>,
        rollout: &'a RolloutId,
        recorded: Option<&AnalysisProblem>,
        facts: &'a mut Vec<Fact>,
    ) -> Self {
        let problem_since = recorded.map(|problem| problem.since);
        Self { agent, rollout, facts, problem: None, problem_since, awaits_answer: false, wait: Wait::default() }
    }

    /// Adds the result of the next measurement to `record`, and to its side records among `others`.
    /// Without a result, requests it once it is due.
    pub(super) fn read(
        &mut self,
        next: NextMeasurement<'_>,
        record: &mut MetricRecord,
        others: &mut Vec<MetricRecord>,
    ) -> Reading {
        let NextMeasurement { template, metric, since, delay, retry, .. } = next;
        let (now, step, interval) = (self.agent.now, next.run.step, metric.interval.max(MIN_INTERVAL));
        // If the clock was set back, the last measurement counts as taken now.
        record.last.last_mut().into_iter().for_each(|last| last.at = last.at.min(now));
        let target = next.target(self.rollout);
        let find =
            |target: &MeasurementTarget| self.agent.world.analysis.measurements.iter().find(|it| it.target == *target);
        let (candidate, stable) = (find(&target), metric.query_of_stable().map(|_| find(&target.of_stable())));
        let is_complete = stable.is_none_or(|result| result.is_some());
        let measured = candidate.filter(|_| is_complete).map(|candidate| MeasuredVersions {
            candidate,
            stable: stable.flatten(),
            since,
        });
        let before = record.evidence();
        let judged = measured.map(|it| (it.candidate.at, judge(metric, it, MetricRecords::of(record, &*others))));
        let due = match judged {
            Some((at, Ok(mut values))) => {
                values[0].taken.warnings.extend(waivers::warning(self.agent, template.name(), metric));
                let own = values[0].taken.clone();
                for value in values {
                    self.add(template, metric, step, value, (record, others));
                }
                if !(next.is_complete)(metric, record) {
                    let run = AnalysisRun { taken: record.taken(), ..next.run };
                    self.plan(&NextMeasurement { run, ..next }, after(at.min(now), interval));
                }
                return Reading::Taken(Box::new(own));
            }
            Some((at, Err(why))) => {
                if !metric.is_dry_run {
                    let error = measured.map_or(MeasurementError::Unavailable, MeasuredVersions::error);
                    self.note(format!("{}: {why}", metric.name), error);
                }
                let retry = measured.map_or(retry, |measured| self.wait_after_error(&next, measured));
                // A comparison with stable can succeed now, because a takeover does not need it.
                let serving = self.agent.serving(self.agent.state.active.as_ref());
                let precedes_takeover = matches!(serving, Serving::StableSilent { since } if at < since);
                // If the clock was set back, the retry is due.
                if at > now || precedes_takeover { now } else { after(at, retry) }
            }
            None => {
                // A share has no samples at the start.
                let is_share =
                    matches!(metric.query, MetricQuery::PrometheusShare { .. }) || metric.query.reads_scores();
                let first_at = after(since, if is_share { delay.max(interval) } else { delay });
                record.last.last().map_or(first_at, |last| after(last.at, interval))
            }
        };
        if due > now && measured.is_none() {
            self.plan(&next, due);
        } else if due > now {
            self.wake_at(due);
        } else {
            let ask = |query: &MetricQuery| next.quantity(query, now);
            let of_candidate = match metric.query.conversation() {
                // If the request cannot be built, `find_template` has already reported the error.
                Some(query) => conversation_request(self.agent, metric, query, before)
                    .ok()
                    .map(|request| ConversationRequest {
                        overdue_before: self.overdue_before(),
                        logs: review::logs::of_tests(self.agent).filter(|_| query.compares_responses && step > 0),
                        waived: waivers::of_metric(self.agent, template.name(), metric).unwrap_or_default(),
                        ..request
                    })
                    .map(|request| MeasuredQuantity::Conversations(Box::new(request))),
                None => Some(ask(&metric.query)),
            };
            // An error of one version repeats both requests, so that they cover the same time.
            let of_stable = metric.query_of_stable().map(|query| {
                let repeats = measured.and_then(|it| Some(it.stable?.at));
                MeasurementRequest { target: target.of_stable(), repeats, quantity: ask(query) }
            });
            let repeats = measured.map(|it| it.candidate.at);
            let of_candidate = of_candidate.map(|quantity| MeasurementRequest { target, repeats, quantity });
            self.wait.measurements.extend(of_candidate.into_iter().chain(of_stable));
            self.awaits_answer |= !metric.is_dry_run;
        }
        if measured.is_some() { Reading::Error } else { Reading::Open }
    }

    /// See [`ConversationRequest::overdue_before`].
    fn overdue_before(&self) -> Option<Timestamp> {
        let start = self.agent.now.checked_sub(self.agent.progress_deadline()).ok()?;
        (self.problem_since? <= start).then_some(start)
    }

    fn wait_after_error(&self, next: &NextMeasurement<'_>, measured: MeasuredVersions<'_>) -> SignedDuration {
        let Metric { query, interval, .. } = next.metric;
        if query.reads_scores() {
            // Stores have rate limits, for which users choose the interval.
            return measured.retry_after().clamp(MIN_INTERVAL, MAX_RETRY_AFTER).max(*interval);
        }
        if query.conversation().is_some() && measured.candidate.details.retry_after.is_some() {
            return measured.retry_after().clamp(MIN_INTERVAL, MAX_RETRY_AFTER);
        }
        let backs_off = query.conversation().is_some() && !StepSelection::of_recorded(self.agent).is_urgent();
        match self.problem_since {
            Some(since) if backs_off => measured.candidate.at.duration_since(since).min(MAX_RETRY).max(next.retry),
            _ => next.retry,
        }
    }

    /// Plans the first attempt at a measurement. Conversations cost money, so the engine looks at
    /// the agent again before it asks for them.
    fn plan(&mut self, next: &NextMeasurement<'_>, due: Timestamp) {
        if next.metric.query.conversation().is_some() {
            return self.wake_at(due);
        }
        let target = next.target(self.rollout);
        let of_stable = next.metric.query_of_stable().map(|query| (target.of_stable(), query));
        for (target, query) in [(target, &next.metric.query)].into_iter().chain(of_stable) {
            let request = MeasurementRequest { target, repeats: None, quantity: next.quantity(query, due) };
            self.wait.upcoming.push(UpcomingMeasurement { due, request });
        }
    }

    /// Reports a value, and adds it to its record.
    fn add(
        &mut self,
        template: &Object,
        metric: &Metric,
        step: usize,
        JudgedValue { side, condition, taken }: JudgedValue,
        (own, others): (&mut MetricRecord, &mut Vec<MetricRecord>),
    ) {
        let taken = TakenMeasurement { at: taken.at.min(self.agent.now), ..taken };
        let of_stable = if side == Some(SideRecord::Stable) { metric.query_of_stable() } else { None };
        let query = of_stable.unwrap_or(&metric.query).describe();
        let record = side.map(|side| side.name(&metric.name)).map_or(own, |name| {
            let index = others.iter().position(|record| record.name == name).unwrap_or(others.len());
            others.extend((index == others.len()).then(|| MetricRecord::new(&name, &query, &condition.to_string())));
            &mut others[index]
        });
        record.add(taken.for_cluster(), MAX_SHOWN);
        let rollout = self.rollout.clone();
        let template = template.name().to_owned();
        let metric = record.name.clone();
        self.facts.push(Fact::Measured { rollout, template, step, metric, query, condition, measurement: taken });
    }

    pub(super) fn note_problem(&mut self, why: String) {
        self.note(why, MeasurementError::Unavailable);
    }

    fn note(&mut self, why: String, error: MeasurementError) {
        self.problem.get_or_insert(why);
        self.wait.error = self.wait.error.max(Some(error));
    }

    pub(super) fn wake_at(&mut self, at: Timestamp) {
        self.wait.wake_by(at);
    }

    /// Updates the recorded problem, and returns the requests and the time of the next one.
    pub(super) fn finish(self, recorded: &mut Option<AnalysisProblem>) -> Wait {
        if self.problem.is_some() && self.agent.world.analysis.awaits_source {
            // A start of Serin is no problem of a metric, and must not replace the recorded one.
            let reason = recorded.as_ref().map_or(WaitReason::NotSynced, |it| it.to_wait_reason(self.agent));
            return Wait { reason: Some(reason), ..self.wait };
        }
        *recorded = match self.problem {
            Some(why) => Some(update_problem(self.agent, recorded, why)),
            // Without an answer, the problem may still exist.
            None => recorded.take().filter(|_| self.awaits_answer),
        };
        Wait { reason: recorded.as_ref().map(|problem| problem.to_wait_reason(self.agent)), ..self.wait }
    }
}

/// The record of a metric before its first measurement.
pub(super) fn new_record(metric: &Metric) -> MetricRecord {
    MetricRecord::new(&metric.name, &metric.query.describe(), &metric.requirement().to_string())
}

/// The template of an analysis.
pub(super) struct FoundTemplate<'a> {
    pub(super) object: &'a Object,
    /// It also changes with the tests in ConfigMaps.
    pub(super) version: TemplateVersion,
    /// With the arguments.
    pub(super) metrics: Vec<Metric>,
}

/// Finds the template of an analysis, and all that its conversations need.
pub(super) fn find_template<'a>(agent: &'a AgentContext<'_>, step: &AnalysisStep) -> Result<FoundTemplate<'a>, String> {
    let templates = agent.world.analysis.templates.as_ref().ok_or("RolloutAnalysis CRD not installed (EE feature)")?;
    let name = &step.template;
    let template = templates.get(name).ok_or_else(|| format!("RolloutAnalysis {name:?} not found"))?;
    let template = template.as_ref().map_err(String::clone)?;
    let analysis = RolloutAnalysis::read(template).map_err(|errors| {
        let errors = errors.iter().map(FieldError::to_string).collect::<Vec<_>>().join("; ");
        format!("invalid RolloutAnalysis {name:?}: {errors}")
    })?;
    let built_in = built_in_arguments(&agent.key, &agent.stable, agent.candidate.as_ref());
    let metrics = analysis.resolved_metrics(&step.arguments, built_in);
    let mut metrics = metrics.map_err(|why| format!("invalid arguments for RolloutAnalysis {name:?}: {why}"))?;
    for metric in &mut metrics {
        waivers::remove_comparison(agent, name, metric);
        metric.adapt_to(agent.mode).map_err(|why| format!("{}: {why}", metric.name))?;
    }
    let mut version = TemplateVersion::of(template);
    for (metric, query) in metrics.iter().filter_map(|metric| Some((metric, metric.query.conversation()?))) {
        let request = conversation_request(agent, metric, query, None);
        if let Some(tests) = request.map_err(|why| format!("{}: {why}", metric.name))?.config_map {
            version = version.with(tests.at("/data"));
            // Only a ConfigMap that has this field may get another digest than in earlier releases.
            if let Some(files) = tests.at("/binaryData").filter(|files| files.is_object()) {
                version = version.with(files);
            }
        }
    }
    Ok(FoundTemplate { object: template, version, metrics })
}

pub(super) fn built_in_arguments<'a>(
    agent: &'a AgentKey,
    stable: &'a AgentVersion,
    candidate: Option<&'a AgentVersion>,
) -> BuiltInArguments<'a> {
    // Without a candidate, the tests are for stable.
    let tested = candidate.unwrap_or(stable);
    BuiltInArguments {
        agent: Some(agent),
        candidate_version: tested.release.as_deref(),
        stable_version: stable.release.as_deref(),
    }
}

/// Updates the recorded problem. Keeps its start time. Also keeps the old message if only numbers
/// and ids have changed, because each change costs writes.
fn update_problem(agent: &AgentContext<'_>, before: &Option<AnalysisProblem>, message: String) -> AnalysisProblem {
    let Some(before) = before else { return AnalysisProblem { since: agent.now, message } };
    let message = if has_same_words(&before.message, &message) { before.message.clone() } else { message };
    AnalysisProblem { since: before.since.min(agent.now), message }
}

impl AnalysisProblem {
    fn to_wait_reason(&self, agent: &AgentContext<'_>) -> WaitReason {
        let (record, lasted) = (&agent.state.pods, agent.now.duration_since(self.since));
        let (is_overdue, unmeasured) =
            (lasted >= PROBLEM_DEADLINE || record.withholds_traffic(), record.timers.unmeasured);
        WaitReason::CannotMeasure { message: self.message.clone(), since: self.since, is_overdue, unmeasured }
    }
}
