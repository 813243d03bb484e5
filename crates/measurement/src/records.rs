//! The measurements that a rollout has taken.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::cases::{FailedCase, TestedCases, name_cases};
use crate::confirmation::Confirmation;
use crate::pairwise::PairwiseResult;
use crate::profile::ComparedProfiles;
use crate::response_changes::ResponseChanges;
use crate::summary::{AnalysisPlace, MetricSummary};
use crate::transcript::CaseTranscript;
use serin_api::analysis::verdict::comparison::STABLE_SUFFIX;
use serin_api::names::CREDENTIALS_ANNOTATION;
use serin_api::{Evidence, Standing};
use serin_base::ids::{MetricValue, Uid};
use serin_base::object::{Object, short_hash};
use serin_base::text::{inert, shorten};

/// How many characters of a query are recorded. The template has all of it.
const MAX_QUERY: usize = 300;

/// How many failed cases the history has of one metric.
pub const MAX_FAILED_CASES: usize = 10;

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
    pub fn of(template: &Object) -> Self {
        let content = json!([template.at("/spec"), template.annotation(CREDENTIALS_ANNOTATION)]);
        let uid = template.uid().unwrap_or_else(|| Uid::new(""));
        Self { uid, digest: short_hash(content.to_string().as_bytes()) }
    }

    /// A version that also changes with `content`.
    pub fn with(self, content: impl Serialize) -> Self {
        Self { digest: short_hash(json!([self.digest, content]).to_string().as_bytes()), ..self }
    }
}

/// A measurement with a value, and whether it met the condition of its metric.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenMeasurement {
    /// When it was requested.
    pub at: Timestamp,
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
    /// The result of `pairwise`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pairwise: Option<PairwiseResult>,
    /// The cases with a miss, if the measurement has failed or waits for a person.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transcripts: Vec<CaseTranscript>,
}

impl TakenMeasurement {
    /// Whether it leaves the decision to a person.
    pub fn is_held(&self) -> bool {
        self.evidence.is_some_and(|evidence| evidence.standing == Standing::Held)
            || self.confirmation().and_then(Confirmation::hold).is_some()
    }

    pub fn confirmation(&self) -> Option<&Confirmation> {
        self.cases.as_ref()?.confirmation.as_deref()
    }

    /// The part that the state stores.
    pub fn for_cluster(&self) -> Self {
        Self { warnings: Vec::new(), ..self.without_answers() }
    }

    /// The outcome and the numbers, without any message, answer or reason of a judge.
    pub fn without_answers(&self) -> Self {
        Self {
            warnings: self.warnings.clone(),
            transcripts: Vec::new(),
            cases: self.cases.clone().map(TestedCases::without_answers),
            pairwise: self.pairwise.clone().map(PairwiseResult::without_answers),
            ..*self
        }
    }

    pub fn profiles(&self) -> Option<&ComparedProfiles> {
        self.cases.as_ref()?.confirmation.as_ref()?.changes.as_ref()?.profiles.as_ref()
    }

    pub fn has_answers(&self) -> bool {
        *self != self.without_answers()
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
        let (name, condition) = (name.to_owned(), condition.to_owned());
        Self { name, query: shorten(query, MAX_QUERY), condition, passed: 0, failed: 0, last: Vec::new() }
    }

    /// Adds a measurement. Keeps only the last `max`, but counts all. A failed case stays only with
    /// the last measurement that has it.
    pub fn add(&mut self, measurement: TakenMeasurement, max: usize) {
        let count = if measurement.passed { &mut self.passed } else { &mut self.failed };
        *count = count.saturating_add(1);
        let earlier = self.last.iter_mut().filter_map(|taken| taken.cases.as_mut()?.confirmation.as_mut());
        for confirmation in earlier {
            confirmation.cases.clear();
            confirmation.changes = None;
            confirmation.review.clear();
        }
        if !measurement.transcripts.is_empty() {
            self.last.iter_mut().for_each(|taken| taken.transcripts.clear());
        }
        self.last.push(measurement);
        let surplus = self.last.len().saturating_sub(max);
        self.last.drain(..surplus);
        let max_cases = max.min(MAX_FAILED_CASES);
        let mut failed = BTreeSet::new();
        let mut compared = BTreeSet::new();
        for taken in self.last.iter_mut().rev() {
            if let Some(cases) = &mut taken.cases {
                cases.failed.retain(|case| failed.len() < max_cases && failed.insert(case.case.clone()));
            }
            if let Some(result) = &mut taken.pairwise {
                result.cases.retain(|case| compared.len() < max_cases && compared.insert(case.name.clone()));
            }
        }
    }

    /// Whether it has results of `pairwise`.
    pub fn is_pairwise(&self) -> bool {
        self.last.iter().any(|taken| taken.pairwise.is_some())
    }

    /// What all samples so far show, if the metric has a `verdict`.
    pub fn evidence(&self) -> Option<Evidence> {
        self.last.last()?.evidence
    }

    /// The last result of `confirm`.
    pub fn confirmation(&self) -> Option<&Confirmation> {
        self.last.last()?.confirmation()
    }

    /// The last result of `compareResponses`.
    pub fn response_changes(&self) -> Option<&ResponseChanges> {
        self.confirmation()?.changes.as_ref()
    }

    /// The failed cases behind the last value. With a verdict, these are the cases of all
    /// measurements. The cases of a [`PairwiseResult`] are not among them.
    pub fn failed_cases(&self) -> impl Iterator<Item = &FailedCase> {
        let count = if self.evidence().is_some() { self.last.len() } else { 1 };
        self.last.iter().rev().take(count).flat_map(|taken| &taken.cases).flat_map(|cases| &cases.failed)
    }

    /// The samples or the cases behind the last value, for a status or a commit message.
    /// `of_stable` is the mean that they are compared with.
    pub fn findings(&self, of_stable: Option<MetricValue>) -> Option<String> {
        if let Some(result) = PairwiseResult::of(self) {
            return Some(result.to_string());
        }
        let last = self.last.last()?;
        if let Some(confirmation) = self.confirmation() {
            return Some(inert(&match last.evidence {
                Some(evidence) if !confirmation.fails() => format!("{}; {confirmation}", evidence.describe(of_stable)),
                Some(_) | None => confirmation.to_string(),
            }));
        }
        // The cases of stable are only a part of its samples.
        let cases = last.cases.as_ref().filter(|_| !self.name.ends_with(STABLE_SUFFIX));
        let summary = last.evidence.map(|it| it.describe(of_stable)).or_else(|| cases.map(ToString::to_string))?;
        let parts: Vec<String> = [summary].into_iter().chain(name_cases(self.failed_cases())).collect();
        Some(inert(&parts.join("; ")))
    }

    /// The measurements in numbers. `None` if there are none.
    pub fn summary(&self, place: AnalysisPlace) -> Option<MetricSummary> {
        let Self { name, condition, passed, failed, last, .. } = self;
        let (name, condition) = (name.clone(), condition.clone());
        let (step, last) = (place.to_stored(), last.last()?.value);
        Some(MetricSummary { step, name, condition, passed: *passed, failed: *failed, last, series: None })
    }

    /// How many measurements were taken.
    pub fn taken(&self) -> u32 {
        self.passed.saturating_add(self.failed)
    }
}
