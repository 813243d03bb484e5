//! `spec.rollout.backgroundAnalysis`: measures from the candidate's first traffic until its
//! promotion is in git, whatever the steps wait for.
//!
//! | The metrics | The rollout |
//! |---|---|
//! | more than `failureLimit` of the last `count` measurements of one have failed | is rolled back; without `rollback.mode: automatic`, it waits until that is over |
//! | one has an error | does not go on to the next step while the candidate has traffic |
//! | one has no measurement or no verdict yet, or its last measurement has failed | is not promoted |
//! | one compares with stable, and has no verdict yet | does not go on to `setWeight: 100` |

use std::mem;

use jiff::Timestamp;

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::measuring::{
    FoundTemplate, MIN_INTERVAL, Measuring, NextMeasurement, RETRY, Reading, find_template, new_record,
};
use crate::rules::outcome::{CandidateFailure, PhaseOutcome, Transition};
use crate::rules::step_selection::StepSelection;
use crate::rules::waiting::{Wait, WaitReason};
use crate::rules::{explaining, judging};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::background::{BackgroundProgress, WatchedMetric, WeightPeriod};
use crate::state::recorded::RolloutState;
use serin_api::analysis::Metric;
use serin_api::analysis::rollout_analysis::check_background;
use serin_api::duration::after;
use serin_api::{AnalysisStep, Evidence, Standing, Step};
use serin_base::ids::Weight;
use serin_base::object::Object;
use serin_manifest::decision::RollbackReason;
use serin_measurement::records::TemplateVersion;
use serin_measurement::request::AnalysisRun;
use serin_measurement::summary::AnalysisPlace;

impl WatchedMetric {
    fn new(template: TemplateVersion, metric: &Metric) -> Self {
        Self { template, record: new_record(metric), side_records: Vec::new(), failures: Vec::new(), period: None }
    }

    /// Starts the counts of a comparison of live traffic again if the delivered `weight` is new, or
    /// if an outage has used up its samples. A failure stays, and so do the counts while the
    /// candidate's traffic is withheld.
    fn note_weight(&mut self, metric: &Metric, weight: Weight, now: Timestamp) {
        let is_held = self.record.evidence().is_some_and(|it| it.standing == Standing::Held);
        let next = match self.period {
            None => Some((0, 0)),
            Some(_) if weight == Weight::ZERO || self.is_failing(metric) => None,
            Some(period) if period.weight != weight => Some((period.number.saturating_add(1), 0)),
            Some(period) => (is_held && period.outages < MAX_OUTAGES && judging::is_outage(metric, self.records()))
                .then(|| (period.number.saturating_add(1), period.outages + 1)),
        };
        if let Some((number, outages)) = next {
            let period = Some(WeightPeriod { weight, since: now, number, outages });
            *self = Self { period, ..Self::new(self.template.clone(), metric) };
        }
        // The clock may have been set back.
        self.period.iter_mut().for_each(|period| period.since = period.since.min(now));
    }

    fn count(&mut self, metric: &Metric, has_passed: bool) {
        let number = self.record.taken();
        self.failures.extend((!has_passed).then_some(number));
        self.failures.retain(|failed| number.saturating_sub(*failed) < metric.count);
        if self.failures.len() > metric.failure_limit as usize + 1 {
            self.failures.remove(0);
        }
    }

    fn is_failing(&self, metric: &Metric) -> bool {
        !metric.is_dry_run
            && (self.failures.len() > metric.failure_limit as usize || self.records().failed_side().is_some())
    }

    /// Whether the last measurement has failed. With a verdict, all samples together count instead.
    fn has_just_failed(&self, metric: &Metric) -> bool {
        !metric.is_dry_run && metric.verdict.is_none() && self.failures.last() == Some(&self.record.taken())
    }

    /// Whether the metric gets no more measurements. Only conversations end with their verdict.
    /// Other samples cost nothing, so they are measured until the promotion.
    fn has_ended(&self, metric: &Metric) -> bool {
        let is_decided = |it: Evidence| !it.standing.is_open() || self.is_failing(metric);
        // Each further comparison would add to the risk of a wrong result.
        let is_compared = metric.query.is_pairwise() && self.record.taken() > 0;
        let is_confirmed = self.record.confirmation().is_some() && self.is_failing(metric);
        is_compared
            || is_confirmed
            || metric.query.conversation().is_some() && self.record.evidence().is_some_and(is_decided)
    }

    /// Why the metric does not allow a promotion yet.
    fn open_question(&self, agent: &AgentContext<'_>, metric: &Metric) -> Option<WaitReason> {
        if self.record.taken() == 0 {
            return Some(WaitReason::FirstMeasurement(metric.name.clone()));
        }
        if let Some(message) = judging::held(metric, self.records()) {
            return Some(WaitReason::Undecided { message, resume: None, is_in_git: agent.is_in_git() });
        }
        let max_samples = [(metric.name.clone(), metric.verdict.as_ref()?.max_samples)].into();
        Some(WaitReason::Samples { message: judging::open(metric, self.records())?, max_samples })
    }
}

/// Whether the measurements of the state `before` still count in the state `next`.
pub(super) fn goes_on(before: &RolloutState, next: &RolloutState) -> bool {
    before.rollout() == next.rollout() && next.active.as_ref().is_some_and(ActiveRollout::is_on_trial)
}

/// Requests the measurements that are due. Returns the `outcome` of the phase, changed if a metric
/// holds or fails the rollout, and what the measurements wait for.
pub(super) fn watch(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: PhaseOutcome,
    next: &mut Transition,
) -> (PhaseOutcome, Wait) {
    // Without traffic, live metrics say nothing about the candidate.
    if agent.pending_failure(rollout).is_some() || agent.review(rollout).is_some() {
        return (outcome, Wait::default());
    }
    let is_promotion = match outcome {
        PhaseOutcome::Stay(_) | PhaseOutcome::StartStep(_) | PhaseOutcome::Restart => false,
        PhaseOutcome::CommitPromotion | PhaseOutcome::ProveEdit => true,
        PhaseOutcome::Promote
        | PhaseOutcome::RollBack(_)
        | PhaseOutcome::Fail(_)
        | PhaseOutcome::HandOver(_)
        | PhaseOutcome::Finish
        | PhaseOutcome::Vetoed(..) => {
            return (outcome, Wait::default());
        }
    };
    let analyses = agent.rollout_spec().map(|spec| spec.background_analysis.as_slice()).unwrap_or_default();
    // Traffic that was withheld counts, also on its way back. Otherwise the rollout would go on
    // without measurements.
    let was_withheld = agent.state.pods.timers.unmeasured.is_some()
        && rollout.desired_weight(agent.total_replicas()) != Some(Weight::ZERO);
    let has_traffic = agent.delivered_weight(rollout) > Weight::ZERO || was_withheld;
    let recorded = &mut next.state.background;
    if analyses.is_empty() && agent.is_synced() {
        *recorded = None;
    }
    // Requests that a gateway has failed say nothing about the candidate.
    if analyses.is_empty() || !rollout.is_on_trial() || agent.is_split_refused() || recorded.is_none() && !has_traffic {
        return (outcome, Wait::default());
    }
    let progress = recorded.get_or_insert(BackgroundProgress { since: agent.now, metrics: Vec::new(), problem: None });
    progress.since = progress.since.min(agent.now);
    let (findings, wait) = progress.measure(agent, rollout, analyses, &mut next.facts);

    let is_final = matches!(rollout.phase, Phase::AwaitingPromotion { .. }) && agent.may_be_promoted(rollout);
    let hold = match findings.failure {
        Some(failure) if agent.rolls_back_automatically() && !is_final => {
            return (PhaseOutcome::Fail(failure), Wait::default());
        }
        Some(failure) => Some(failure.waiting),
        // A hotfix or a takeover waits for no further measurement.
        None if StepSelection::of(agent, rollout).is_urgent() => None,
        None => {
            let ends_stable = matches!(outcome, PhaseOutcome::StartStep(index)
                if rollout.steps.get(index).and_then(Step::read) == Some(Step::SetWeight(Weight::FULL)));
            let open = findings.open.filter(|_| is_promotion).or(findings.open_comparison.filter(|_| ends_stable));
            let without_evidence = wait.reason.clone().or(open);
            without_evidence.filter(|_| has_traffic).or(findings.last_failure.filter(|_| is_promotion))
        }
    };
    let outcome = match (outcome, hold) {
        (outcome @ PhaseOutcome::Restart, _) | (outcome, None) => outcome,
        // The status shows the reason of the step, unless the background analysis has a problem
        // that degrades the agent.
        (PhaseOutcome::Stay(step), Some(hold)) => {
            let reason = if hold.problem().is_some() { Some(hold) } else { step.reason.or(Some(hold)) };
            PhaseOutcome::Stay(Wait { reason, ..step })
        }
        (_, Some(hold)) => PhaseOutcome::Stay(hold.into()),
    };
    (outcome, wait)
}

/// What the metrics say about the candidate.
#[derive(Default)]
struct Findings {
    /// The first failing metric.
    failure: Option<CandidateFailure>,
    /// Why the first open metric does not allow a promotion yet. Ignores metrics with `dryRun`.
    open: Option<WaitReason>,
    /// The same for the metrics that compare with stable.
    open_comparison: Option<WaitReason>,
    /// The first metric whose last measurement has failed, within its `failureLimit`.
    last_failure: Option<WaitReason>,
}

impl Findings {
    /// Adds what one metric says. Returns the message of its failure.
    fn add(
        &mut self,
        agent: &AgentContext<'_>,
        template: &str,
        metric: &Metric,
        watched: &WatchedMetric,
    ) -> Option<String> {
        if watched.has_just_failed(metric) {
            self.last_failure.get_or_insert_with(|| WaitReason::PassingMeasurement(metric.name.clone()));
        }
        if let Some(open) = watched.open_question(agent, metric).filter(|_| !metric.is_dry_run) {
            if metric.comparison().is_some() {
                self.open_comparison.get_or_insert_with(|| open.clone());
            }
            self.open.get_or_insert(open);
        }
        let records = watched.is_failing(metric).then(|| watched.records())?;
        let message = judging::with_findings(&judging::failure(metric, records, &how_often(metric)), records);
        self.failure.get_or_insert_with(|| CandidateFailure {
            reason: RollbackReason::AnalysisFailed,
            detail: message.clone(),
            evidence: explaining::evidence(template, metric, records),
            waiting: WaitReason::AnalysisFailed {
                message: message.clone(),
                is_stopped: watched.has_ended(metric),
                is_in_git: agent.is_in_git(),
            },
        });
        Some(message)
    }
}

impl BackgroundProgress {
    fn measure(
        &mut self,
        agent: &AgentContext<'_>,
        rollout: &ActiveRollout,
        analyses: &[AnalysisStep],
        facts: &mut Vec<Fact>,
    ) -> (Findings, Wait) {
        let mut measuring = Measuring::new(agent, &rollout.id, self.problem.as_ref(), facts);
        let (mut findings, mut known, mut are_all_found) = (Findings::default(), mem::take(&mut self.metrics), true);
        for analysis in analyses {
            let found =
                find_template(agent, analysis).and_then(|found| check_background(&found.metrics).map(|()| found));
            let Ok(FoundTemplate { object: template, version, metrics }) =
                found.map_err(|why| measuring.note_problem(why))
            else {
                measuring.wake_at(after(agent.now, RETRY));
                are_all_found = false;
                continue;
            };
            // Two analyses can use one template with other arguments.
            let version = version.with(&analysis.arguments);
            for metric in &metrics {
                let index = known.iter().position(|it| it.template == version && it.record.name == metric.name);
                let mut watched = index
                    .map(|index| known.remove(index))
                    .unwrap_or_else(|| WatchedMetric::new(version.clone(), metric));
                let was_failing = watched.is_failing(metric);
                self.read(&mut measuring, (agent, rollout), template, metric, &mut watched);
                if let Some(message) = findings.add(agent, template.name(), metric, &watched).filter(|_| !was_failing) {
                    let (rollout, template) = (rollout.id.clone(), analysis.template.clone());
                    // A rollback has an Event of its own.
                    let is_event = !agent.rolls_back_automatically();
                    measuring.facts.push(Fact::AnalysisFailed { rollout, template, message, is_event });
                }
                self.metrics
                    .extend(Some(watched).filter(|watched| watched.record.taken() > 0 || watched.period.is_some()));
            }
        }
        // A template that is missing for a moment does not lose its failures.
        self.metrics.extend(known.into_iter().filter(|_| !are_all_found).take(MAX_KEPT));
        (findings, measuring.finish(&mut self.problem))
    }

    fn read(
        &self,
        measuring: &mut Measuring<'_>,
        (agent, rollout): (&AgentContext<'_>, &ActiveRollout),
        template: &Object,
        metric: &Metric,
        watched: &mut WatchedMetric,
    ) {
        // Without stable, the verdict of the last weight stays.
        if metric.comparison().is_some() && rollout.desired_weight(agent.total_replicas()) == Some(Weight::FULL) {
            if !metric.is_dry_run && watched.record.evidence().is_none_or(|it| it.standing.is_open()) {
                measuring.note_problem(format!("{}: {NO_STABLE_TRAFFIC}", metric.name));
            }
            return;
        }
        if metric.query_of_stable().is_some() {
            watched.note_weight(metric, agent.delivered_weight(rollout), agent.now);
        }
        if watched.has_ended(metric) {
            return;
        }
        let taken = watched.record.taken();
        let step = AnalysisPlace::Background.to_stored();
        // A result of an earlier period has another target.
        let (failed_runs, since) = watched.period.map_or((0, self.since), |period| (period.number, period.since));
        let run = AnalysisRun { step, template: watched.template.clone(), failed_runs, taken };
        let (delay, retry) = (metric.initial_delay, metric.interval.clamp(MIN_INTERVAL, RETRY));
        let next = NextMeasurement { template, metric, run, since, delay, retry, is_complete: |_, _| false };
        if let Reading::Taken(taken) = measuring.read(next, &mut watched.record, &mut watched.side_records) {
            watched.count(metric, taken.passed);
        }
    }
}

const NO_STABLE_TRAFFIC: &str = "stable has no traffic to compare with; add a step with a weight below 100";

/// How often the counts of one weight start again after an outage. Then a person decides.
const MAX_OUTAGES: u32 = 3;

/// How many metrics of missing templates stay in the state.
const MAX_KEPT: usize = 100;

/// The end of the message for a metric that does not meet its condition.
fn how_often(Metric { count, failure_limit, .. }: &Metric) -> String {
    match failure_limit {
        0 => " in the background".to_owned(),
        limit => format!(" in the background, in {} of its last {count} measurements", limit.saturating_add(1)),
    }
}
