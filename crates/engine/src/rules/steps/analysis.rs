//! `analysis`: done when all metrics of a RolloutAnalysis have passed.
//!
//! A metric fails when a required case or more than `failureLimit` of its measurements fail, and
//! then the whole run fails. With `rollback.mode: automatic`, that rolls back. Otherwise the next
//! run begins from zero. A metric with `dryRun` fails no run, and its errors hold none.
//!
//! A metric with a `verdict` is measured until its samples decide. No run follows its failure, or
//! that of `confirm` or `pairwise`: repeating a test until it passes would let any candidate
//! through.

use jiff::{SignedDuration, Timestamp};

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::measuring::{
    FoundTemplate, MIN_INTERVAL, Measuring, NextMeasurement, RETRY, Reading, find_template, new_record,
};
use crate::rules::outcome::{CandidateFailure, StepOutcome};
use crate::rules::step_selection::StepSelection;
use crate::rules::steps::pause;
use crate::rules::waiting::{Wait, WaitReason};
use crate::rules::{explaining, judging};
use crate::state::active::{ActiveRollout, AnalysisProgress, StepProgress};
use crate::state::failure::FailureEvidence;
use crate::state::side_records::MetricRecords;
use serin_api::AnalysisStep;
use serin_api::analysis::Metric;
use serin_api::analysis::several_series::SeveralSeries;
use serin_api::duration::after;
use serin_api::names::resume_value;
use serin_base::object::Object;
use serin_manifest::decision::RollbackReason;
use serin_measurement::records::{MetricRecord, TemplateVersion};
use serin_measurement::request::AnalysisRun;
use serin_measurement::summary::{AnalysisPlace, MetricSummary};
use serin_workload::AgentSide;

/// How many metrics with a verdict the status names.
const MAX_NAMED: usize = 3;

pub(in crate::rules) fn run(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    step: &AnalysisStep,
    progress: &mut StepProgress,
    facts: &mut Vec<Fact>,
) -> StepOutcome {
    let mut measuring = Measuring::new(agent, &rollout.id, progress.problem.as_ref(), facts);
    let FoundTemplate { object: template, version, metrics } = match find_template(agent, step) {
        Ok(found) => found,
        Err(why) => {
            measuring.note_problem(why);
            measuring.wake_at(after(agent.now, RETRY));
            return StepOutcome::Waiting(measuring.finish(&mut progress.problem));
        }
    };
    // A restart ends the conversations in progress, which is no failure of the candidate.
    let has_conversations = metrics.iter().any(|metric| metric.query.conversation().is_some());
    let version = match agent.last_restart(AgentSide::Candidate) {
        Some(restart) if has_conversations && agent.rolls_back_automatically() => version.with(restart),
        Some(_) | None => version,
    };
    let analysis = continue_run(agent, version, &metrics, progress.analysis.take());
    let mut pass = Pass { agent, rollout, template, number: progress.number(), analysis };
    let outcome = if pass.analysis.stopped_generation.is_some() {
        StepOutcome::Waiting(pass.analysis.last_failure(agent).into())
    } else {
        pass.evaluate(measuring, &metrics, progress)
    };
    pass.analysis.has_passed = matches!(outcome, StepOutcome::Done);
    progress.analysis = Some(pass.analysis);
    outcome
}

/// Continues the recorded run. After a change of the template, starts again from zero.
fn continue_run(
    agent: &AgentContext<'_>,
    version: TemplateVersion,
    metrics: &[Metric],
    recorded: Option<AnalysisProgress>,
) -> AnalysisProgress {
    let recorded = recorded.filter(|recorded| recorded.template == version);
    let mut analysis = recorded.unwrap_or_else(|| AnalysisProgress::new(version, agent.now));
    analysis.adjust_to_clock(agent.now, metrics);
    let generation = agent.world.agent.generation();
    if analysis.stopped_generation.is_some_and(|stopped| stopped != generation) {
        (analysis.stopped_generation, analysis.started_at) = (None, agent.now);
    }
    analysis
}

/// How often a metric with this `failureLimit` has failed when the analysis fails, for a message.
pub(crate) fn beyond_limit(limit: u32) -> String {
    match limit {
        0 => String::new(),
        limit => format!(" in {} measurements (failureLimit is {limit})", limit.saturating_add(1)),
    }
}

/// Whether a metric has all its measurements.
fn is_complete(metric: &Metric, record: &MetricRecord) -> bool {
    match metric.verdict {
        Some(_) => record.evidence().is_some_and(|evidence| !evidence.standing.is_open()),
        None => record.taken() >= metric.count,
    }
}

/// One evaluation of the metrics.
struct Pass<'a> {
    agent: &'a AgentContext<'a>,
    rollout: &'a ActiveRollout,
    template: &'a Object,
    /// The number of the step, from 1.
    number: usize,
    analysis: AnalysisProgress,
}

impl Pass<'_> {
    fn evaluate(
        &mut self,
        mut measuring: Measuring<'_>,
        metrics: &[Metric],
        progress: &mut StepProgress,
    ) -> StepOutcome {
        let had_failed = self.first_failed(metrics).is_some();
        let open = metrics.iter().filter(|metric| !self.measure(&mut measuring, metric)).count();
        if let Some((metric, records)) = self.first_failed(metrics) {
            let failure = judging::failure(metric, records, &beyond_limit(metric.failure_limit));
            let message = judging::with_findings(&failure, records);
            return self.fail(metric, &failure, message, (!had_failed).then_some(measuring.facts));
        }
        let wait = measuring.finish(&mut progress.problem);
        if open == 0 {
            return self.undecided(metrics).map_or(StepOutcome::Done, |reason| StepOutcome::Waiting(reason.into()));
        }
        let limits = metrics.iter().filter_map(|it| Some((it.name.clone(), it.verdict.as_ref()?.max_samples)));
        let samples = self.verdicts(metrics, judging::open);
        let samples = samples.map(|message| WaitReason::Samples { message, max_samples: limits.collect() });
        let failure = || (!self.analysis.failures.is_empty()).then(|| self.analysis.last_failure(self.agent));
        StepOutcome::Waiting(Wait { reason: wait.reason.or_else(failure).or(samples), ..wait })
    }

    /// What the samples of some metrics show.
    fn verdicts(&self, metrics: &[Metric], words: fn(&Metric, MetricRecords<'_>) -> Option<String>) -> Option<String> {
        let describe = |metric: &Metric| words(metric, self.analysis.records(metric)?);
        let found: Vec<String> =
            metrics.iter().filter(|it| !it.is_dry_run).filter_map(describe).take(MAX_NAMED).collect();
        (!found.is_empty()).then(|| found.join("; "))
    }

    /// Why the step waits for a person after all measurements.
    fn undecided(&self, metrics: &[Metric]) -> Option<WaitReason> {
        let message = self.verdicts(metrics, judging::held)?;
        // Users get no answers from stable, so only a required case is worth the wait.
        let is_required = |records: MetricRecords<'_>| {
            records.own.confirmation().and_then(|found| found.held_case()).is_some_and(|case| case.required)
        };
        let has_required_case = metrics.iter().filter_map(|metric| self.analysis.records(metric)).any(is_required);
        if StepSelection::of(self.agent, self.rollout) == StepSelection::Takeover && !has_required_case {
            return None;
        }
        let resume = resume_value(&self.rollout.id, self.number);
        let is_resumed = pause::resumed(self.agent) == Some(&resume);
        (!is_resumed).then(|| WaitReason::Undecided {
            message,
            resume: Some(resume),
            is_in_git: self.agent.is_in_git(),
        })
    }

    /// Counts or requests the next measurement of `metric`. Returns whether the step can end
    /// without more of them.
    fn measure(&mut self, measuring: &mut Measuring<'_>, metric: &Metric) -> bool {
        let analysis = &mut self.analysis;
        let index = analysis.metrics.iter().position(|known| known.name == metric.name);
        let mut record = index.map_or_else(|| new_record(metric), |index| analysis.metrics[index].clone());
        if is_complete(metric, &record) {
            return true;
        }
        let (step, failed_runs) = (self.number, analysis.failed_runs);
        let run = AnalysisRun { step, template: analysis.template.clone(), failed_runs, taken: record.taken() };
        // `initialDelay` applies only to the first run. A later run directly follows earlier
        // measurements.
        let delay = if failed_runs == 0 { metric.initial_delay } else { SignedDuration::ZERO };
        let since = analysis.started_at;
        let next = NextMeasurement { template: self.template, metric, run, since, delay, retry: RETRY, is_complete };
        let end = analysis.metrics.len();
        let reading = measuring.read(next, &mut record, &mut analysis.metrics);
        // The state keeps no warnings and only the last measurements, so the summary records the
        // warning about several series.
        if let Reading::Taken(taken) = &reading
            && let Some(SeveralSeries(series)) = taken.warnings.iter().find_map(|text| SeveralSeries::read(text))
            && let Some(summary) = record.summary(AnalysisPlace::Step(step))
        {
            MetricSummary { passed: 0, failed: 0, series: Some(series), ..summary }.add_to(&mut analysis.earlier);
        }
        let is_done = is_complete(metric, &record) || metric.is_dry_run && matches!(reading, Reading::Error);
        match index {
            Some(index) => analysis.metrics[index] = record,
            None if record.taken() > 0 => analysis.metrics.insert(end, record),
            None => {}
        }
        is_done
    }

    /// The first metric that has failed too often.
    fn first_failed<'m>(&self, metrics: &'m [Metric]) -> Option<(&'m Metric, MetricRecords<'_>)> {
        let deciding = metrics.iter().filter(|metric| !metric.is_dry_run);
        let mut measured = deciding.filter_map(|metric| Some((metric, self.analysis.records(metric)?)));
        measured.find(|(metric, records)| records.own.failed > metric.failure_limit || records.failed_side().is_some())
    }

    /// Ends a run in which `metric` has failed. `message` is `failure` with its findings. Adds it
    /// to `facts`, which the caller passes only if the failure is new.
    ///
    /// If the run fails at its first measurements, and for the same reason as the run before, no
    /// run follows until the spec changes. Conversations cost money, so they stop whenever the same
    /// metric fails again.
    fn fail(&mut self, metric: &Metric, failure: &str, message: String, facts: Option<&mut Vec<Fact>>) -> StepOutcome {
        let earlier =
            self.analysis.failures.iter().position(|it| it == failure || it.starts_with(&format!("{failure}: ")));
        let is_automatic = self.agent.rolls_back_automatically();
        if let Some(facts) = facts {
            facts.push(Fact::AnalysisFailed {
                rollout: self.rollout.id.clone(),
                template: self.template.name().to_owned(),
                message: message.clone(),
                // A rollback has an Event of its own.
                is_event: !is_automatic && earlier.is_none(),
            });
        }
        if is_automatic {
            let is_in_git = self.agent.is_in_git();
            let waiting = WaitReason::AnalysisFailed { message: message.clone(), is_stopped: false, is_in_git };
            let reason = RollbackReason::AnalysisFailed;
            let explain = |records| explaining::evidence(self.template.name(), metric, records);
            let evidence = self.analysis.records(metric).map_or(FailureEvidence::NONE, explain);
            return StepOutcome::Failed(CandidateFailure { reason, detail: message, evidence, waiting });
        }
        let start = after(self.agent.now, metric.interval.max(MIN_INTERVAL));
        let is_repeated = earlier.is_some_and(|index| index + 1 == self.analysis.failures.len());
        let is_first_pass = self.analysis.metrics.iter().all(|metric| metric.taken() <= 1);
        let is_shown = metric.verdict.is_some()
            || metric.query.conversation().is_some_and(|query| query.confirms)
            || self.analysis.records(metric).is_some_and(MetricRecords::has_lost_pairwise);
        let is_last = is_shown || is_repeated && (is_first_pass || metric.query.conversation().is_some());
        self.analysis.stopped_generation = is_last.then(|| self.agent.world.agent.generation());
        self.analysis.end_failed_run(earlier, message, start, self.number);
        let until = self.analysis.stopped_generation.is_none().then_some(start);
        StepOutcome::Waiting(Wait { until, ..self.analysis.last_failure(self.agent).into() })
    }
}

impl AnalysisProgress {
    fn records(&self, metric: &Metric) -> Option<MetricRecords<'_>> {
        Some(MetricRecords::of(self.metric(&metric.name)?, &self.metrics))
    }

    /// If the clock was set back, the next run starts within one interval.
    fn adjust_to_clock(&mut self, now: Timestamp, metrics: &[Metric]) {
        let longest = metrics.iter().map(|metric| metric.interval).fold(MIN_INTERVAL, SignedDuration::max);
        self.started_at = self.started_at.min(after(now, longest));
    }

    /// Ends a failed run. `earlier` is the index of the same failure. `step` counts from 1.
    fn end_failed_run(&mut self, earlier: Option<usize>, message: String, start: Timestamp, step: usize) {
        if let Some(index) = earlier {
            self.failures.remove(index);
        }
        self.failures.push(message);
        let summaries = self.metrics.drain(..).filter_map(|metric| metric.summary(AnalysisPlace::Step(step)));
        summaries.for_each(|it| it.add_to(&mut self.earlier));
        self.failed_runs = self.failed_runs.saturating_add(1);
        self.started_at = start;
    }

    fn last_failure(&self, agent: &AgentContext<'_>) -> WaitReason {
        let message = self.failures.last().cloned().unwrap_or_default();
        let is_stopped = self.stopped_generation.is_some();
        WaitReason::AnalysisFailed { message, is_stopped, is_in_git: agent.is_in_git() }
    }
}
