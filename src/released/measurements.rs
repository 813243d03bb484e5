//! A measurement without `pairwise` and `confirmation`, and the parts of the state that contain it.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::api::Evidence;
use crate::decision::{MetricSummary, RollbackReason};
use crate::ids::{CommitSha, MetricValue};
use crate::rollout::state::cases::{self, FailedCase};
use crate::rollout::state::measurements::{self, TemplateVersion};
use crate::rollout::state::{AnalysisProblem, PodProgress, active};

/// The results of the conversations of one measurement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestedCases {
    /// How many were held.
    pub total: u32,
    /// How many have passed.
    pub passed: u32,
    /// Some of the failed cases. The cases that stable passes come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<FailedCase>,
}

impl TestedCases {
    fn of(successor: &cases::TestedCases) -> Self {
        convert!(successor into Self { total, passed, failed })
    }

    fn to_successor(&self) -> cases::TestedCases {
        convert!(self into cases::TestedCases { total, passed, failed; ..cases::TestedCases::default() })
    }
}

impl fmt::Display for TestedCases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_successor().fmt(f)
    }
}

/// A measurement with a value, and whether it met the condition of its metric.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenMeasurement {
    /// When it was requested.
    pub at: Timestamp,
    /// The value.
    pub value: MetricValue,
    /// Whether the value met the condition. With a `verdict`, whether the metric has not failed.
    pub passed: bool,
    /// What the server said about a doubtful result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// With a `verdict`, what all samples so far show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
    /// The results of test conversations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cases: Option<TestedCases>,
}

impl TakenMeasurement {
    pub(super) fn of(taken: &measurements::TakenMeasurement) -> Self {
        convert!(taken into Self { at, value, passed, warnings, evidence; cases: taken.cases.as_ref().map(TestedCases::of) })
    }

    pub(super) fn to_successor(&self) -> measurements::TakenMeasurement {
        convert!(self into measurements::TakenMeasurement {
            at, value, passed, warnings, evidence;
            cases: self.cases.as_ref().map(TestedCases::to_successor), pairwise: None, transcripts: Vec::new()
        })
    }
}

/// The measurements of one metric.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetricRecord {
    /// The name of the metric.
    pub name: String,
    /// The query or the URL.
    pub query: String,
    /// `successCondition`.
    pub condition: String,
    /// How many measurements have passed.
    pub passed: u32,
    /// How many measurements have failed.
    pub failed: u32,
    /// The last measurements, oldest first.
    pub last: Vec<TakenMeasurement>,
}

impl MetricRecord {
    /// A metric without measurements. A long query is cut.
    pub fn new(name: &str, query: &str, condition: &str) -> Self {
        Self::of(&measurements::MetricRecord::new(name, query, condition))
    }

    /// Adds a measurement. Keeps only the last `max`, but counts all. A failed case stays only with
    /// the last measurement that has it.
    pub fn add(&mut self, measurement: TakenMeasurement, max: usize) {
        let mut record = self.to_successor();
        record.add(measurement.to_successor(), max);
        *self = Self::of(&record);
    }

    /// How many measurements were taken.
    pub fn taken(&self) -> u32 {
        self.to_successor().taken()
    }

    pub(super) fn of(record: &measurements::MetricRecord) -> Self {
        convert!(record into Self {
            name, query, condition, passed, failed;
            last: record.last.iter().map(TakenMeasurement::of).collect()
        })
    }

    pub(super) fn to_successor(&self) -> measurements::MetricRecord {
        convert!(self into measurements::MetricRecord {
            name, query, condition, passed, failed;
            last: self.last.iter().map(TakenMeasurement::to_successor).collect()
        })
    }
}

/// The measurements of an `analysis` step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisProgress {
    /// The template. After a change of its spec, the measurements start again.
    pub template: TemplateVersion,
    /// How many runs have failed.
    #[serde(default)]
    pub failed_runs: u32,
    /// When the current run started, or starts.
    pub started_at: Timestamp,
    /// The metrics that the current run has measured.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricRecord>,
    /// The measurements of earlier runs, and the number of series in all runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<MetricSummary>,
    /// Why earlier runs have failed, without repetitions. The last run is at the end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<String>,
    /// Set if no run follows until the spec changes: `metadata.generation` of the AgentRuntime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_generation: Option<i64>,
}

impl AnalysisProgress {
    /// The measurements of a metric in the current run.
    pub fn metric(&self, name: &str) -> Option<&MetricRecord> {
        self.metrics.iter().find(|metric| metric.name == name)
    }

    fn of(analysis: &active::AnalysisProgress) -> Self {
        convert!(analysis into Self {
            template, failed_runs, started_at, earlier, failures, stopped_generation;
            metrics: analysis.metrics.iter().map(MetricRecord::of).collect()
        })
    }

    fn to_successor(&self) -> active::AnalysisProgress {
        convert!(self into active::AnalysisProgress {
            template, failed_runs, started_at, earlier, failures, stopped_generation;
            metrics: self.metrics.iter().map(MetricRecord::to_successor).collect(), has_passed: false
        })
    }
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
    pub problem: Option<AnalysisProblem>,
}

impl StepProgress {
    /// The number of the step in progress, from 1.
    pub fn number(&self) -> usize {
        self.to_successor().number()
    }

    fn of(progress: &active::StepProgress) -> Self {
        convert!(progress into Self {
            steps_done, step_started_at, pods, problem;
            analysis: progress.analysis.as_ref().map(AnalysisProgress::of)
        })
    }

    fn to_successor(&self) -> active::StepProgress {
        convert!(self into active::StepProgress {
            steps_done, step_started_at, pods, problem;
            analysis: self.analysis.as_ref().map(AnalysisProgress::to_successor)
        })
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
    RollingBack {
        /// The reason.
        reason: RollbackReason,
    },
}

impl Phase {
    pub(super) fn of(phase: &active::Phase) -> Self {
        match phase.clone() {
            active::Phase::Stepping(progress) => Self::Stepping(StepProgress::of(&progress)),
            active::Phase::AwaitingPromotion { since, commit, pods } => Self::AwaitingPromotion { since, commit, pods },
            active::Phase::Promoting => Self::Promoting,
            active::Phase::RollingBack { reason } => Self::RollingBack { reason },
        }
    }

    pub(super) fn to_successor(&self) -> active::Phase {
        match self.clone() {
            Self::Stepping(progress) => active::Phase::Stepping(progress.to_successor()),
            Self::AwaitingPromotion { since, commit, pods } => active::Phase::AwaitingPromotion { since, commit, pods },
            Self::Promoting => active::Phase::Promoting,
            Self::RollingBack { reason } => active::Phase::RollingBack { reason },
        }
    }
}
