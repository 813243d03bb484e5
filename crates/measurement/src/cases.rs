//! The results of test conversations.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::confirmation::Confirmation;
use serin_base::ids::MetricValue;
use serin_base::text::counted;

/// How many failed cases a message names.
pub(crate) const MAX_NAMED: usize = 3;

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
    /// With `confirm`, what the repeats show. Flaky and fixed cases then count as `passed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<Box<Confirmation>>,
    /// The cases with a wrong answer that a person may accept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waivable: Vec<String>,
    /// Whether a case has failed for lack of an answer, which nobody may accept.
    #[serde(rename = "hasUnansweredFailure", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unanswered_failure: bool,
}

/// A case that the candidate has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCase {
    /// The name of the case.
    pub case: String,
    /// The assertion that has failed, or why there was no answer.
    pub assertion: String,
    /// What stable did with the same case.
    pub stable: StableResult,
    /// The quoted answers. The state never has them, and git only with `quoteAnswers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers: Option<QuotedAnswers>,
}

/// What stable did with a case that the candidate has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StableResult {
    /// The candidate is worse.
    Passed,
    /// Stable or the judge did not answer.
    Unknown,
    /// The case may be wrong.
    Failed,
}

/// The turn that has failed, shortened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotedAnswers {
    /// The message of the test.
    pub message: String,
    /// The answer of the candidate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub candidate: Option<String>,
    /// The answer of stable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable: Option<String>,
    /// What the judge says about the answer of the candidate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judge: Option<String>,
}

/// A case in which stable has given only server errors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspectCase {
    pub metric: String,
    pub name: String,
    /// A case that stable has answered, which tells a partial outage from a total one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<String>,
}

impl TestedCases {
    /// The share that has passed. `None` without a case.
    pub fn share(&self) -> Option<MetricValue> {
        MetricValue::new(f64::from(self.passed) / f64::from(self.total))
    }

    pub(crate) fn without_answers(mut self) -> Self {
        self.failed.iter_mut().for_each(|case| case.answers = None);
        self
    }
}

impl fmt::Display for TestedCases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} passed", self.passed, counted(self.total, "case"))
    }
}

impl fmt::Display for FailedCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stable = match self.stable {
            StableResult::Passed => " (stable passes)",
            StableResult::Failed => " (stable fails too)",
            StableResult::Unknown => "",
        };
        write!(f, "case \"{}\" failed: {}{stable}", self.case, self.assertion)
    }
}

/// Names the first few cases.
pub(crate) fn name_cases<'a>(cases: impl Iterator<Item = &'a FailedCase>) -> impl Iterator<Item = String> {
    let mut cases: Vec<&FailedCase> = cases.collect();
    cases.sort_by_key(|case| case.stable);
    cases.into_iter().take(MAX_NAMED).map(ToString::to_string)
}
