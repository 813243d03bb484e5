//! The history of a rollout, whose measurements lack `pairwise`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::ids::{AgentKey, CommitSha, RolloutId};
use crate::released::measurements::MetricRecord;
use crate::report::{FormatVersion, HistoryEvent, PromotionRevert, RolloutOutcome, RolloutStart, StepHistory, history};
use crate::rollout::{Fact, RolloutReport};

/// The history of a rollout: `<namespace>/<agent>/history/<rollout>.yaml` on the status branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutHistory {
    /// The version of this format.
    pub version: FormatVersion,
    /// The agent.
    pub agent: AgentKey,
    /// The rollout.
    pub rollout: RolloutId,
    /// Pack and version of the candidate.
    pub candidate: String,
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

impl RolloutHistory {
    /// An empty history. `candidate` is its pack and version.
    pub fn new(
        agent: &AgentKey,
        rollout: &RolloutId,
        candidate: &str,
        config_commit: Option<&CommitSha>,
        now: Timestamp,
    ) -> Self {
        Self::of(&history::RolloutHistory::new(agent, rollout, candidate, config_commit, now))
    }

    /// Adds a fact. `config_commit` is the commit that Serin has applied.
    pub fn add(&mut self, fact: &Fact, config_commit: Option<&CommitSha>, report: &RolloutReport, now: Timestamp) {
        self.change(|history| history.add_fact(&fact.to_successor(), config_commit, &report.to_successor(), now));
    }

    /// Ends the rollout, if it is in progress.
    pub fn end(&mut self, outcome: RolloutOutcome, now: Timestamp) {
        self.change(|history| history.end(outcome, now));
    }

    /// Adds the commit of a decision of Serin.
    pub fn add_commit(&mut self, commit: &CommitSha) {
        self.change(|history| history.add_commit(commit));
    }

    /// The commit that led to this outcome.
    pub fn commit_of(&self, outcome: RolloutOutcome) -> Option<&CommitSha> {
        let history = self.to_successor();
        let found = history.commit_of(outcome)?;
        // The result has to borrow from `self`.
        let of_revert = self.revert.as_ref().and_then(|revert| revert.commit.as_ref());
        self.decision_commit.iter().chain(of_revert).find(|commit| *commit == found)
    }

    /// Adds what the status branch has from before a restart.
    pub fn continue_from(&mut self, before: Self) {
        self.change(|history| history.continue_from(before.to_successor()));
    }

    /// The completed steps, and what the servers said about the last values, one line each. For the
    /// message of a decision commit.
    pub fn completed_steps(&self) -> Vec<String> {
        self.to_successor().completed_steps()
    }

    fn change(&mut self, change: impl FnOnce(&mut history::RolloutHistory)) {
        let mut history = self.to_successor();
        change(&mut history);
        *self = Self::of(&history);
    }

    pub(super) fn of(history: &history::RolloutHistory) -> Self {
        convert!(history into Self {
            version, agent, rollout, candidate, config_commit, stable_version, candidate_version, start, started_at,
            ended_at, outcome, reason, detail, decision_commit, revert, steps, events;
            metrics: history.metrics.iter().map(MetricHistory::of).collect()
        })
    }

    pub(super) fn to_successor(&self) -> history::RolloutHistory {
        convert!(self into history::RolloutHistory {
            version, agent, rollout, candidate, config_commit, stable_version, candidate_version, start, started_at,
            ended_at, outcome, reason, detail, decision_commit, revert, steps, events;
            metrics: self.metrics.iter().map(MetricHistory::to_successor).collect(), name: None, cause: None,
            in_place: false
        })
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

impl MetricHistory {
    pub(super) fn of(metric: &history::MetricHistory) -> Self {
        Self { step: metric.step, record: MetricRecord::of(&metric.record) }
    }

    pub(super) fn to_successor(&self) -> history::MetricHistory {
        history::MetricHistory { step: self.step, record: self.record.to_successor() }
    }
}

/// Adds the measurements of `newer` that `known` does not have.
pub fn add_measurements(known: &mut Vec<MetricHistory>, newer: &[MetricHistory]) {
    let mut all = Vec::from_iter(known.iter().map(MetricHistory::to_successor));
    let newer = Vec::from_iter(newer.iter().map(MetricHistory::to_successor));
    history::add_measurements(&mut all, &newer);
    *known = all.iter().map(MetricHistory::of).collect();
}
