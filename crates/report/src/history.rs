//! The history of a rollout.

use std::cmp::Reverse;
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{FormatVersion, RolloutStart, StepState, StepView};
use serin_api::analysis::several_series::SeveralSeries;
use serin_api::duration::render_duration;
use serin_base::ids::{AgentKey, CommitSha, RolloutId, Weight};
use serin_base::text::inert;
use serin_engine::facts::Fact;
use serin_engine::state::candidates::CandidateVersion;
use serin_engine::state::recorded::RolloutState;
use serin_engine::state::side_records::MetricRecords;
use serin_engine::status::report::RolloutReport;
use serin_manifest::decision::RollbackReason;
use serin_measurement::confirmation::Confirmation;
use serin_measurement::pairwise::{ComparedCase, PairwiseResult};
use serin_measurement::records::MetricRecord;
use serin_measurement::summary::AnalysisPlace;
use serin_measurement::transcript::{TranscriptUsage, keep_within_limit};

/// How many measurements of a metric the history has. It is a file in git, and each measurement
/// changes it.
const MAX_MEASUREMENTS: usize = 500;

/// How a rollout ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RolloutOutcome {
    /// The candidate was promoted.
    Promoted,
    /// The candidate was rolled back.
    RolledBack,
    /// The steps have changed, so another rollout of the candidate started at the first step.
    Restarted,
    /// The agent was deleted.
    AgentDeleted,
}

impl RolloutOutcome {
    /// Whether a later commit has ended the rollout, without a verdict on its version. `reason` is
    /// that of a rollback, as the status branch has it.
    pub fn is_replacement(self, reason: Option<&str>) -> bool {
        let mut replacing = RollbackReason::ALL.into_iter().filter(|it| it.is_replacement());
        match self {
            Self::Promoted => false,
            Self::RolledBack => replacing.any(|it| reason == Some(&it.to_string())),
            Self::Restarted | Self::AgentDeleted => true,
        }
    }
}

impl fmt::Display for RolloutOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Promoted => "promoted",
            Self::RolledBack => "rolled-back",
            Self::Restarted => "restarted",
            Self::AgentDeleted => "agent-deleted",
        })
    }
}

/// The history of a rollout: `<namespace>/<agent>/history/<rollout>.yaml` on the status branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutHistory {
    /// The version of this format.
    pub version: FormatVersion,
    pub agent: AgentKey,
    pub rollout: RolloutId,
    /// Pack and version of the candidate.
    pub candidate: String,
    /// What its author calls it, if that is not `candidate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The commit of the config branch that started the rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_commit: Option<CommitSha>,
    /// The pack version that stable ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable_version: Option<String>,
    /// The version of the candidate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate_version: Option<String>,
    /// Its two versions and its steps. `None`: Serin 0.1.0 has started it, or Serin has ended
    /// before it wrote them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<RolloutStart>,
    /// When the rollout started.
    pub started_at: Timestamp,
    /// When it was promoted, or when its rollback started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// `None` while the rollout is in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<RolloutOutcome>,
    /// Why it was rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// More about a failure, such as the metric. For a promotion, what was not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Why it has failed, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// Whether the version was rejected in place, so that the outcome has moved no traffic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_place: bool,
    /// The commit of the decision. For a promoted edit, the commit that started the rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision_commit: Option<CommitSha>,
    /// The revert of the promotion, if a person reverted it later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revert: Option<PromotionRevert>,
    /// The completed steps, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<StepHistory>,
    /// The metrics that `analysis` steps have measured.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricHistory>,
    /// Everything else that happened, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<HistoryEvent>,
}

/// The revert of a promotion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PromotionRevert {
    /// When Serin noticed it.
    pub at: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitSha>,
}

/// A completed step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepHistory {
    /// Its number, from 1.
    pub step: usize,
    /// How many steps there were.
    pub of: usize,
    /// The step in words, such as `setWeight 20` or `pause 5m`.
    pub what: String,
    /// When it started.
    pub entered_at: Timestamp,
    /// When it was completed.
    pub completed_at: Timestamp,
    /// The desired weight during the step.
    pub desired_weight: Weight,
    /// The delivered weight at its end.
    pub delivered_weight: Weight,
}

impl From<&StepHistory> for StepView {
    fn from(step: &StepHistory) -> Self {
        let (entered_at, completed_at) = (Some(step.entered_at), Some(step.completed_at));
        Self { step: step.step, what: step.what.clone(), state: StepState::Done, entered_at, completed_at }
    }
}

/// The measurements of one metric in an `analysis` step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetricHistory {
    /// The number of the step, from 1. The background analysis has 0.
    pub step: usize,
    /// The metric and its measurements.
    #[serde(flatten)]
    pub record: MetricRecord,
}

/// Adds the measurements of `newer` that `known` does not have.
pub fn add_measurements(known: &mut Vec<MetricHistory>, newer: &[MetricHistory]) {
    for new in newer {
        let MetricRecord { name, query, condition, last, .. } = &new.record;
        let is_same = |metric: &MetricHistory| {
            let MetricRecord { name: n, query: q, condition: c, .. } = &metric.record;
            (metric.step, n, q, c) == (new.step, name, query, condition)
        };
        let index = known.iter().position(is_same).unwrap_or_else(|| {
            known.push(MetricHistory { step: new.step, record: MetricRecord::new(name, query, condition) });
            known.len() - 1
        });
        let record = &mut known[index].record;
        for measurement in last {
            if !record.last.iter().any(|known| known.at == measurement.at) {
                record.add(measurement.clone(), MAX_MEASUREMENTS);
            }
        }
    }
    // The last failure has ended the rollout, so its cases stay.
    let mut measurements = Vec::from_iter(known.iter_mut().flat_map(|metric| &mut metric.record.last));
    measurements.retain(|taken| !taken.transcripts.is_empty());
    measurements.sort_by_key(|taken| Reverse(taken.at));
    let mut used = TranscriptUsage::default();
    for taken in measurements {
        keep_within_limit(&mut taken.transcripts, &mut used);
    }
}

/// An event in the history of a rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryEvent {
    /// When it happened.
    pub at: Timestamp,
    /// Its name in one word, such as `RolloutStep`.
    pub reason: String,
    /// A sentence.
    pub message: String,
}

impl MetricHistory {
    /// `None`: the fact is no measurement.
    pub fn of_fact(fact: &Fact) -> Option<Self> {
        let Fact::Measured { step, metric, query, condition, measurement, .. } = fact else { return None };
        let mut record = MetricRecord::new(metric, query, &condition.to_string());
        record.add(measurement.clone(), MAX_MEASUREMENTS);
        Some(Self { step: *step, record })
    }

    pub fn place(&self) -> AnalysisPlace {
        AnalysisPlace::from_stored(self.step)
    }
}

impl RolloutHistory {
    /// An empty history. `candidate` is its pack and version.
    pub fn new(
        agent: &AgentKey,
        rollout: &RolloutId,
        candidate: &str,
        config_commit: Option<&CommitSha>,
        now: Timestamp,
    ) -> Self {
        Self {
            version: FormatVersion,
            agent: agent.clone(),
            rollout: rollout.clone(),
            candidate: candidate.to_owned(),
            name: None,
            config_commit: config_commit.cloned(),
            stable_version: None,
            candidate_version: None,
            start: None,
            started_at: now,
            ended_at: None,
            outcome: None,
            reason: None,
            detail: None,
            cause: None,
            in_place: false,
            decision_commit: None,
            revert: None,
            steps: Vec::new(),
            metrics: Vec::new(),
            events: Vec::new(),
        }
    }

    pub fn name(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.candidate)
    }

    /// Returns whether the name has changed. A commit can be found after the verdict.
    pub fn update_name(&mut self, state: &RolloutState) -> bool {
        let name = state.candidate_of(&self.rollout).map(CandidateVersion::name).filter(|name| name != self.name());
        let has_changed = name.is_some();
        self.name = name.or(self.name.take());
        has_changed
    }

    /// Why it was rolled back, beyond the `reason`. Can be empty.
    pub fn cause(&self) -> &str {
        self.cause.as_ref().or(self.detail.as_ref()).map_or("", String::as_str)
    }

    /// Adds a fact. `config_commit` is the commit that Serin has applied.
    pub fn add_fact(&mut self, fact: &Fact, config_commit: Option<&CommitSha>, report: &RolloutReport, now: Timestamp) {
        self.update_name(&report.state);
        if let Fact::AnalysisFailed { is_event: false, .. } = fact {
            // It repeats an earlier failure, or its rollback follows.
            return;
        }
        if let Some(measured) = MetricHistory::of_fact(fact) {
            return add_measurements(&mut self.metrics, &[measured]);
        }
        self.events.push(HistoryEvent {
            at: now,
            reason: fact.reason().to_owned(),
            message: fact.message_in(&report.state),
        });
        match fact {
            Fact::Measured { .. } | Fact::AnalysisFailed { .. } => {}
            Fact::Started { .. } => {
                self.stable_version = report.state.stable_version().map(str::to_owned);
                self.candidate_version = report.state.candidate_version().map(str::to_owned);
            }
            Fact::StepCompleted { position, step, took, weight, .. } => self.steps.push(StepHistory {
                step: position.number,
                of: position.of,
                what: step.to_string(),
                entered_at: now.saturating_sub(*took).unwrap_or(now),
                completed_at: now,
                desired_weight: *weight,
                delivered_weight: report.delivered_weight,
            }),
            // Without a commit of Serin, a person has promoted the candidate.
            Fact::PromotionStarted { .. } => {
                self.detail.clone_from(&report.gaps);
                self.decision_commit = self.decision_commit.take().or_else(|| config_commit.cloned());
            }
            Fact::Promoted { .. } => self.end(RolloutOutcome::Promoted, now),
            Fact::RolledBack { .. } if self.outcome == Some(RolloutOutcome::Promoted) => {
                self.revert = Some(PromotionRevert { at: now, commit: config_commit.cloned() });
            }
            Fact::RolledBack { reason, .. } => {
                self.end(RolloutOutcome::RolledBack, now);
                self.reason = Some(reason.to_string());
                self.in_place = report.state.mode_of_rejection(&self.rollout).to_stored();
                let rejected = report.state.rejection_by(&self.rollout);
                self.detail = rejected.map(|rejected| rejected.detail.clone());
                self.cause = rejected.and_then(|rejected| Some(rejected.explanation.as_ref()?.cause.clone()));
                // After a failure, Serin commits the rollback later. Otherwise, a person did.
                self.decision_commit = config_commit.cloned().filter(|_| !reason.is_failure() || self.detail.is_none());
            }
        }
        // The commit behind a followed Deployment can become known after the start.
        if self.config_commit.is_none()
            && let Some(record) = &report.state.followed
            && let Some(deployed) = &record.version
            && !self.rollout.is_of_other_than(&deployed.digest)
        {
            self.config_commit = deployed.commit.clone();
        }
        self.credit_edit();
    }

    /// An edit is promoted without a commit, so its decision is the commit that started it.
    fn credit_edit(&mut self) {
        let is_edit = self.start.as_ref().is_some_and(|start| start.is_edit);
        if is_edit && self.decision_commit.is_some() && self.outcome != Some(RolloutOutcome::RolledBack) {
            self.decision_commit.clone_from(&self.config_commit);
        }
    }

    /// Ends the rollout, if it is in progress.
    pub fn end(&mut self, outcome: RolloutOutcome, now: Timestamp) {
        if self.outcome.is_none() {
            (self.outcome, self.ended_at) = (Some(outcome), Some(now));
        }
    }

    /// Adds the commit of a decision of Serin.
    pub fn add_commit(&mut self, commit: &CommitSha) {
        match &mut self.revert {
            Some(revert) => revert.commit = Some(commit.clone()),
            None => self.decision_commit = Some(commit.clone()),
        }
    }

    /// The commit that led to this outcome.
    pub fn commit_of(&self, outcome: RolloutOutcome) -> Option<&CommitSha> {
        match &self.revert {
            Some(revert) if outcome == RolloutOutcome::RolledBack => revert.commit.as_ref(),
            _ => self.decision_commit.as_ref(),
        }
    }

    /// Adds what the status branch has from before a restart.
    pub fn continue_from(&mut self, mut before: Self) {
        let id = |entry: &StepHistory| (entry.step, entry.entered_at);
        before.steps.retain(|old| !self.steps.iter().any(|new| id(new) == id(old)));
        before.events.retain(|old| !self.events.contains(old));
        before.steps.append(&mut self.steps);
        before.events.append(&mut self.events);
        add_measurements(&mut before.metrics, &self.metrics);
        before.name = self.name.take().or(before.name);
        match self.ended_at.filter(|_| self.outcome == Some(RolloutOutcome::RolledBack)) {
            Some(at) if before.outcome == Some(RolloutOutcome::Promoted) => {
                before.revert = Some(PromotionRevert { at, commit: self.decision_commit.take() });
            }
            _ => {
                if let Some(commit) = &self.decision_commit {
                    before.add_commit(commit);
                }
                if before.outcome.is_none() {
                    let gaps = before.detail.take().filter(|_| self.reason.is_none());
                    (before.outcome, before.ended_at) = (self.outcome.take(), self.ended_at);
                    (before.reason, before.detail) = (self.reason.take(), self.detail.take().or(gaps));
                    before.cause = self.cause.take();
                    before.in_place = self.in_place;
                }
            }
        }
        *self = before;
        self.credit_edit();
    }

    /// All steps of a rollout that has ended.
    pub fn step_views(&self) -> Vec<StepView> {
        let mut steps: Vec<StepView> = self.steps.iter().map(StepView::from).collect();
        let planned = (1..).zip(self.start.iter().flat_map(|start| &start.steps));
        let others = planned.filter(|(step, _)| self.steps.iter().all(|done| done.step != *step));
        let state = if self.outcome.is_some() { StepState::Skipped } else { StepState::Pending };
        let other = |(step, what): (usize, &String)| StepView {
            step,
            what: what.clone(),
            state,
            entered_at: None,
            completed_at: None,
        };
        steps.extend(others.map(other));
        steps.sort_by_key(|step| step.step);
        steps
    }

    /// The completed steps, and what the servers said about the last values, one line each. For the
    /// message of a decision commit.
    pub fn completed_steps(&self) -> Vec<String> {
        let line = |entry: &StepHistory| {
            let StepHistory { step, of, what, delivered_weight, .. } = entry;
            let took = render_duration(entry.completed_at.duration_since(entry.entered_at));
            format!("Step {step} of {of}: {what}, completed after {took} with {delivered_weight}% delivered.")
        };
        let remarks = self.metrics.iter().filter_map(|metric| {
            // The decision has its own warning about several series, from all measurements.
            let last = metric.record.last.last()?;
            let mut warnings = last.warnings.clone();
            warnings.retain(|warning| SeveralSeries::read(warning).is_none());
            // The reason of a rollback has the findings of its metric.
            let beside = self.metrics.iter().filter(|other| other.step == metric.step).map(|other| &other.record);
            let of_stable = MetricRecords::of(&metric.record, beside).stable_mean();
            let has_failed = !last.passed || metric.record.confirmation().is_some_and(Confirmation::fails);
            let findings = if has_failed && warnings.is_empty() { None } else { metric.record.findings(of_stable) };
            warnings.splice(..0, findings);
            let remark = format!("{}: {}.", metric.record.name, warnings.join("; ").trim_end_matches('.'));
            (!warnings.is_empty()).then_some(remark)
        });
        let losses = self.comparisons().filter(|it| it.is_worse()).take(1).flat_map(PairwiseResult::into_worst);
        self.steps.iter().map(line).chain(remarks).chain(losses.map(|case| loss_line(&case))).collect()
    }

    /// The results of `pairwise`.
    pub fn comparisons(&self) -> impl Iterator<Item = PairwiseResult> {
        self.metrics.iter().filter_map(|metric| PairwiseResult::of(&metric.record))
    }
}

/// A lost case for a commit message.
fn loss_line(case: &ComparedCase) -> String {
    let line = match case.texts() {
        Some([message, stable, candidate, reason]) => {
            format!("Lost \"{message}\". Stable: \"{stable}\" Candidate: \"{candidate}\" Reason: {reason}")
        }
        None => format!("Lost \"{}\".", case.name),
    };
    inert(&line)
}
