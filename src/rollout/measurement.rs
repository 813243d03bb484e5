//! Measurements: the engine asks for those that are due, and finds their results in the next
//! [`World`](crate::rollout::World).

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::names::CREDENTIALS_ANNOTATION;
use crate::api::verdict::Samples;
use crate::api::{Evidence, MetricQuery};
use crate::decision::{BACKGROUND_STEP, MetricSummary};
use crate::ids::{MetricValue, RolloutId, Uid};
use crate::object::{Object, short_hash};
use crate::rollout::conversations::{ConversationRequest, FailedCase, TestedCases, name_cases};
use crate::text::{inert, shorten};
use crate::workload::AgentSide;

/// How many characters of a query are recorded. The template has all of it.
const MAX_QUERY: usize = 300;

/// How many failed cases the history has of one metric.
pub(crate) const MAX_FAILED_CASES: usize = 10;

/// Identifies a measurement. The engine ignores results for other targets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasurementTarget {
    /// The rollout.
    pub rollout: RolloutId,
    /// The name of the metric.
    pub metric: String,
    /// The place in an `analysis`. `None` if the measurement belongs to no step.
    pub run: Option<AnalysisRun>,
}

impl MeasurementTarget {
    /// Whether a request for `other` replaces one for this target. The analyses in the background
    /// run beside each other and beside the steps, and their metrics can have the same names.
    pub(crate) fn is_replaced_by(&self, other: &Self) -> bool {
        fn in_background(target: &MeasurementTarget) -> Option<&TemplateVersion> {
            target.run.as_ref().filter(|run| run.step == BACKGROUND_STEP).map(|run| &run.template)
        }
        self.metric == other.metric && in_background(self) == in_background(other)
    }
}

/// A place in an `analysis` step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnalysisRun {
    /// The number of the step, from 1. The background analysis has 0.
    pub step: usize,
    /// The template.
    pub template: TemplateVersion,
    /// How many runs of the analysis have failed before.
    pub failed_runs: u32,
    /// How many measurements of the metric this run has already.
    pub taken: u32,
}

/// A version of a RolloutAnalysis. Each change of what it measures makes a new one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemplateVersion {
    /// `metadata.uid`.
    pub uid: Uid,
    /// The digest of the spec and of the name of the credentials.
    #[serde(default)]
    pub digest: String,
}

impl TemplateVersion {
    pub(crate) fn of(template: &Object) -> Self {
        let content = json!([template.at("/spec"), template.annotation(CREDENTIALS_ANNOTATION)]);
        let uid = template.uid().unwrap_or_else(|| Uid::new(""));
        Self { uid, digest: short_hash(content.to_string().as_bytes()) }
    }

    /// A version that also changes with `content`.
    pub(crate) fn with(self, content: impl Serialize) -> Self {
        Self { digest: short_hash(json!([self.digest, content]).to_string().as_bytes()), ..self }
    }
}

/// A measurement that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasurementRequest {
    /// Identifies the measurement.
    pub target: MeasurementTarget,
    /// The time of the attempt without a value that it repeats.
    pub repeats: Option<Timestamp>,
    /// What to measure.
    pub quantity: MeasuredQuantity,
}

/// What a measurement is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MeasuredQuantity {
    /// A metric of a template.
    Metric {
        /// Where the value comes from, with all arguments replaced.
        query: MetricQuery,
        /// The name of the Secret with credentials for the query, in the agent's namespace.
        credentials: Option<String>,
    },
    /// The open connections of the pods of one version.
    Connections(AgentSide),
    /// A metric with the provider `conversation`.
    Conversations(Box<ConversationRequest>),
}

/// A result of a [`MeasurementRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measurement {
    /// What was measured.
    pub target: MeasurementTarget,
    /// When the measurement was requested.
    pub at: Timestamp,
    /// The value, or why there is none.
    pub result: Result<MeasuredValue, String>,
    /// What is behind the value.
    pub details: MeasuredDetails,
}

/// What some providers know besides the value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeasuredDetails {
    /// For a `verdict`: all samples so far, or of conversations only the new ones.
    pub(crate) samples: Option<Samples>,
    pub(crate) cases: Option<TestedCases>,
}

/// The value of a metric at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasuredValue {
    /// The value.
    pub value: MetricValue,
    /// What the server says about a doubtful result.
    pub warnings: Vec<String>,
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
        let (name, condition) = (name.to_owned(), condition.to_owned());
        Self { name, query: shorten(query, MAX_QUERY), condition, passed: 0, failed: 0, last: Vec::new() }
    }

    /// Adds a measurement. Keeps only the last `max`, but counts all. A failed case stays only with
    /// the last measurement that has it.
    pub fn add(&mut self, measurement: TakenMeasurement, max: usize) {
        let count = if measurement.passed { &mut self.passed } else { &mut self.failed };
        *count = count.saturating_add(1);
        self.last.push(measurement);
        let surplus = self.last.len().saturating_sub(max);
        self.last.drain(..surplus);
        let mut kept = BTreeSet::new();
        for cases in self.last.iter_mut().rev().filter_map(|taken| taken.cases.as_mut()) {
            cases.failed.retain(|failed| kept.len() < max.min(MAX_FAILED_CASES) && kept.insert(failed.case.clone()));
        }
    }

    /// What all samples so far show, if the metric has a `verdict`.
    pub(crate) fn evidence(&self) -> Option<Evidence> {
        self.last.last()?.evidence
    }

    /// The failed cases behind the last value. That of a verdict comes from all measurements.
    pub(crate) fn failed_cases(&self) -> impl Iterator<Item = &FailedCase> {
        let measurements = self.last.iter().rev().take(if self.evidence().is_some() { usize::MAX } else { 1 });
        measurements.flat_map(|taken| &taken.cases).flat_map(|cases| &cases.failed)
    }

    /// The samples or the cases behind the last value, for a status or a commit message.
    pub(crate) fn findings(&self) -> Option<String> {
        let last = self.last.last()?;
        let summary = last.evidence.map(|it| it.to_string()).or_else(|| Some(last.cases.as_ref()?.to_string()))?;
        let parts: Vec<String> = [summary].into_iter().chain(name_cases(self.failed_cases())).collect();
        Some(inert(&parts.join("; ")))
    }

    /// The measurements in numbers. `None` if there are none. `step` counts from 1.
    pub(crate) fn summary(&self, step: usize) -> Option<MetricSummary> {
        let Self { name, condition, passed, failed, last, .. } = self;
        let (name, condition) = (name.clone(), condition.clone());
        let last = last.last()?.value;
        Some(MetricSummary { step, name, condition, passed: *passed, failed: *failed, last, series: None })
    }

    /// How many measurements were taken.
    pub fn taken(&self) -> u32 {
        self.passed.saturating_add(self.failed)
    }
}
