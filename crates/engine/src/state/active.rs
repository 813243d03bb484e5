//! The rollout in progress: its candidate, its phase, and the progress of its current step.

use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::state::candidates::CandidateVersion;
use crate::state::routing::Routing;
use serin_api::duration::after;
use serin_api::{Step, Version};
use serin_base::ids::{CommitSha, Digest, RolloutId, Weight};
use serin_manifest::decision::RollbackReason;
use serin_measurement::records::{MetricRecord, TakenMeasurement, TemplateVersion};
use serin_measurement::summary::{AnalysisPlace, MetricSummary};

/// The maximum number of metrics whose measurements a rollout remembers for the commit message.
const MAX_SUMMARIES: usize = 100;

/// A rollout in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ActiveRollout {
    pub id: RolloutId,
    pub started_at: Timestamp,
    pub candidate: CandidateVersion,
    /// The version of stable. A revert of the promotion returns to it.
    pub(crate) stable: Digest,
    /// The versions at the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Baseline>,
    /// A copy of `spec.rollout.steps`, to notice changes.
    pub steps: Vec<Value>,
    /// When each completed step ended. A promotion by a person skips the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub completed_at: Vec<Timestamp>,
    /// How it splits the traffic.
    pub routing: Routing,
    /// The measurements of completed steps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) metrics: Vec<MetricSummary>,
    #[serde(flatten)]
    pub phase: Phase,
}

/// The versions that a rollout has started with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// The references of stable, to notice edits of the spec. An edit of a field that the candidate
    /// sets makes the rollout wait for a person. Any other edit replaces the candidate.
    #[serde(flatten)]
    pub stable: Version,
    /// `None`: Serin 0.1.0 has started the rollout.
    #[serde(flatten)]
    pub(crate) on_trial: Option<OnTrial>,
}

/// The version on trial, by its origin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OnTrial {
    Candidate(Version),
    Edit(Version),
}

impl ActiveRollout {
    /// The version on trial. `None`: Serin 0.1.0 has started the rollout.
    pub fn version(&self) -> Option<Version> {
        let (OnTrial::Candidate(version) | OnTrial::Edit(version)) = self.baseline.as_ref()?.on_trial.clone()?;
        Some(version)
    }

    /// The version on trial, if it was the `spec.rollout.candidate` of the manifest.
    pub(crate) fn version_of_candidate(&self) -> Option<Version> {
        let OnTrial::Candidate(version) = self.baseline.as_ref()?.on_trial.clone()? else { return None };
        Some(version)
    }

    /// Whether neither its promotion nor its rollback has begun.
    pub(crate) fn is_on_trial(&self) -> bool {
        match self.phase {
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } => true,
            Phase::Promoting | Phase::RollingBack { .. } => false,
        }
    }

    /// How many steps are done: the index of the current step. `None` during a rollback.
    pub fn steps_done(&self) -> Option<usize> {
        match &self.phase {
            Phase::Stepping(progress) => Some(progress.steps_done),
            Phase::AwaitingPromotion { .. } | Phase::Promoting => Some(self.steps.len()),
            Phase::RollingBack { .. } => None,
        }
    }

    /// When the step with this `index` began. For a later step, when the current one did.
    pub(crate) fn start_of_step(&self, index: usize) -> Timestamp {
        self.completed_at.iter().take(index).next_back().copied().unwrap_or(self.started_at)
    }

    /// [`Self::steps_done`], with a step whose measurements have passed.
    pub(crate) fn passed_steps(&self) -> usize {
        match &self.phase {
            Phase::Stepping(StepProgress { steps_done, analysis: Some(analysis), .. }) if analysis.has_passed => {
                steps_done + 1
            }
            _ => self.steps_done().unwrap_or(0),
        }
    }

    /// All measurements, with those of the current step.
    pub fn all_metrics(&self) -> Vec<MetricSummary> {
        let mut all = self.metrics.clone();
        if let Phase::Stepping(StepProgress { steps_done, analysis: Some(analysis), .. }) = &self.phase {
            let place = AnalysisPlace::Step(steps_done.saturating_add(1));
            let current = analysis.metrics.iter().filter_map(|metric| metric.summary(place));
            analysis.earlier.iter().cloned().chain(current).for_each(|metric| metric.add_to(&mut all));
        }
        all.drain(..all.len().saturating_sub(MAX_SUMMARIES));
        all
    }

    /// The current step, or the last one if all are done. `None` during a rollback.
    pub(crate) fn step(&self) -> Option<StepPosition> {
        self.steps_done().map(|done| StepPosition::new(done, self.steps.len()))
    }

    /// The weight of the last `setWeight` up to the current step. `None` before the first one and
    /// during a rollback.
    ///
    /// If the last weight rounds to no pod, the candidate gets all `total` pods before its
    /// promotion.
    pub(crate) fn desired_weight(&self, total: u32) -> Option<Weight> {
        let passed = self.steps.iter().take(self.steps_done()?.saturating_add(1)).rev();
        let weight = passed.filter_map(Step::read).find_map(|step| match step {
            Step::SetWeight(weight) => Some(weight),
            Step::Pause(_) | Step::Analysis(_) => None,
        });
        let has_pods = self.routing.replicas(total, weight).candidate > 0;
        match &self.phase {
            Phase::Promoting => Some(Weight::FULL),
            Phase::AwaitingPromotion { .. } if !has_pods => Some(Weight::FULL),
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } | Phase::RollingBack { .. } => weight,
        }
    }
}

/// The position of a step as people count: from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepPosition {
    /// The number of the step, from 1.
    pub number: usize,
    /// How many steps there are.
    pub of: usize,
}

impl StepPosition {
    /// The step after `done` steps, or the last one if all are done.
    pub(crate) fn new(done: usize, of: usize) -> Self {
        Self { number: done.saturating_add(1).min(of), of }
    }
}

/// The phase of a rollout. `rules/transition.rs` has the rules of each phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all_fields = "camelCase")]
pub enum Phase {
    /// A step is in progress. Ends after the last step, or with a rollback.
    Stepping(StepProgress),
    /// All steps are done, and the promotion is due. Ends when the spec has the candidate's
    /// version, when a person adds steps, or with a rollback.
    AwaitingPromotion {
        /// When the last step was done.
        since: Timestamp,
        /// A commit that has the candidate. Only a later commit can have promoted it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        commit: Option<CommitSha>,
        /// The availability of the candidate's pods.
        #[serde(default, skip_serializing_if = "PodProgress::is_starting")]
        pods: PodProgress,
    },
    /// The spec has the candidate's version. The candidate serves while stable rolls to it. Ends
    /// when stable is complete and the candidate is deleted, or with a rollback if the spec
    /// changes.
    Promoting,
    /// Traffic and pods go back to stable. Ends when the candidate is deleted.
    RollingBack { reason: RollbackReason },
}

/// The progress of the current step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepProgress {
    /// How many steps are done: the index of the current step.
    pub steps_done: usize,
    /// When the current step started. For a pause, plus the time in which its weight was not
    /// delivered.
    pub step_started_at: Timestamp,
    /// The availability of the candidate's pods.
    #[serde(default, skip_serializing_if = "PodProgress::is_starting")]
    pub pods: PodProgress,
    /// The measurements of an `analysis`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis: Option<AnalysisProgress>,
    /// Why an `analysis` cannot measure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<AnalysisProblem>,
}

impl StepProgress {
    /// A step that starts now.
    pub(crate) fn start(steps_done: usize, step_started_at: Timestamp, pods: PodProgress) -> Self {
        Self { steps_done, step_started_at, pods, analysis: None, problem: None }
    }

    /// Whether the step is an analysis with an undecided verdict, which a person can resume.
    pub fn is_held(&self) -> bool {
        let mut metrics = self.analysis.iter().flat_map(|analysis| &analysis.metrics);
        metrics.any(|metric| metric.last.last().is_some_and(TakenMeasurement::is_held))
    }

    /// The number of the step in progress, from 1.
    pub fn number(&self) -> usize {
        self.steps_done.saturating_add(1)
    }
}

/// The measurements of an `analysis` step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisProgress {
    /// The template. After a change of its spec, the measurements start again.
    pub(crate) template: TemplateVersion,
    /// How many runs have failed.
    #[serde(default)]
    pub(crate) failed_runs: u32,
    /// When the current run started, or starts.
    pub(crate) started_at: Timestamp,
    /// The metrics that the current run has measured.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricRecord>,
    /// The measurements of earlier runs, and the number of series in all runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier: Vec<MetricSummary>,
    /// Why earlier runs have failed, without repetitions. The last run is at the end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) failures: Vec<String>,
    /// Set if no run follows until the spec changes: `metadata.generation` of the AgentRuntime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stopped_generation: Option<i64>,
    /// Whether all measurements have passed. The step can still wait, for example for git.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_passed: bool,
}

/// Why an `analysis` cannot measure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AnalysisProblem {
    /// When the first measurement had no result.
    pub(crate) since: Timestamp,
    /// The latest reason.
    pub(crate) message: String,
}

impl AnalysisProgress {
    pub(crate) fn new(template: TemplateVersion, started_at: Timestamp) -> Self {
        Self {
            template,
            failed_runs: 0,
            started_at,
            metrics: Vec::new(),
            earlier: Vec::new(),
            failures: Vec::new(),
            stopped_generation: None,
            has_passed: false,
        }
    }

    /// The measurements of a metric in the current run.
    pub(crate) fn metric(&self, name: &str) -> Option<&MetricRecord> {
        self.metrics.iter().find(|metric| metric.name == name)
    }
}

/// The availability of the candidate's pods in a step. The progress deadline depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all_fields = "camelCase")]
pub enum PodProgress {
    /// The step needs new pods. The deadline counts from the start of the step.
    #[default]
    Starting,
    /// All pods were available. If one fails, the deadline counts from then.
    Available,
    /// Some pods are missing. The deadline counts from `since`.
    Missing {
        /// The largest number of available pods so far.
        available: u32,
        /// When this number was reached.
        since: Timestamp,
    },
}

impl PodProgress {
    /// The candidate's pods at the start of a step. The first step and each `setWeight` need new
    /// pods.
    pub(crate) fn initial(steps: &[Step], index: usize) -> Self {
        match steps.get(index) {
            Some(Step::SetWeight(_)) => Self::Starting,
            Some(Step::Pause(_) | Step::Analysis(_)) if index == 0 => Self::Starting,
            Some(Step::Pause(_) | Step::Analysis(_)) | None => Self::Available,
        }
    }

    /// When missing pods are overdue. `allowed` is the progress deadline of the agent.
    pub fn deadline(self, step_started_at: Timestamp, allowed: SignedDuration) -> Timestamp {
        match self {
            Self::Missing { since, .. } => after(since, allowed),
            Self::Starting | Self::Available => after(step_started_at, allowed),
        }
    }

    pub(crate) fn is_starting(&self) -> bool {
        *self == Self::Starting
    }
}

/// The name of a phase. The status branch has it in words, such as `rolling back`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PhaseName {
    /// No rollout is in progress.
    #[default]
    Idle,
    /// See [`Phase::Stepping`].
    Stepping,
    /// See [`Phase::AwaitingPromotion`].
    #[serde(rename = "awaiting promotion")]
    AwaitingPromotion,
    /// See [`Phase::Promoting`].
    Promoting,
    /// See [`Phase::RollingBack`].
    #[serde(rename = "rolling back")]
    RollingBack,
}

impl fmt::Display for PhaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
