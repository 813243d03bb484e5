//! The result of test conversations with `confirm`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::cases::MAX_NAMED;
use crate::response_changes::ResponseChanges;
use crate::review::{FigureChange, large_changes};
use serin_api::analysis::confirm::{CaseFinding, CaseTries, ExcessMisses};
use serin_api::analysis::responses::ConfirmedLoss;
use serin_base::text::counted;

/// How many cases with the same finding a measurement names.
const MAX_OF_FINDING: u32 = 5;

const SAW_NOTHING: &str = "the test saw nothing, because different messages get the same text";

const ONE_TEXT_ADVICE: &str =
    "if that is an error message, repair the app, and otherwise add real questions or assertions to the tests";

const CORRECT: &str = "correct the tests or the agent";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    /// The number of cases with each finding.
    pub counts: BTreeMap<CaseFinding, u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excess: Option<ExcessMisses>,
    /// With `compareResponses`, what the candidate has lost. The cases that show it are broken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<ConfirmedLoss>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<ResponseChanges>,
    /// The figures that have changed, the largest change first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub review: Vec<FigureChange>,
    /// Set if the candidate has not failed, but the test could hardly have shown a failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blind: Option<Blindness>,
    /// Some of the cases with a miss, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cases: Vec<ConfirmedCase>,
}

/// Why a test has not seen the app work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Blindness {
    /// The candidate gives one text to the messages, and no assertion expects that text.
    OneText,
    /// Most cases fail on both versions.
    SharedFailures,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmedCase {
    pub name: String,
    pub finding: CaseFinding,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
    /// Whether both versions fail it, and it is new or edited since the last good release.
    #[serde(rename = "new", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
    #[serde(flatten)]
    pub tries: CaseTries,
    /// The assertion that the candidate has missed, or why it gave no answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

impl Confirmation {
    pub fn new(mut cases: Vec<ConfirmedCase>, excess: Option<ExcessMisses>) -> Self {
        let mut counts = BTreeMap::new();
        cases.sort_by_key(|case| (case.finding, !case.required, !case.is_new));
        cases.retain(|case| {
            let count = counts.entry(case.finding).or_default();
            *count += 1;
            case.finding != CaseFinding::Passed && *count <= MAX_OF_FINDING
        });
        Self { counts, excess, cases, ..Self::default() }
    }

    pub fn count(&self, finding: CaseFinding) -> u32 {
        self.counts.get(&finding).copied().unwrap_or(0)
    }

    /// The number of broken cases. Misses that are spread over all cases count as one.
    pub fn regressions(&self) -> u32 {
        self.count(CaseFinding::Broken).max(self.excess.is_some().into())
    }

    /// Whether it fails the metric, whatever the share of passing cases.
    pub fn fails(&self) -> bool {
        self.regressions() > 0 || self.required_case(CaseFinding::Failed).is_some()
    }

    /// A case about which a person must decide.
    pub fn held_case(&self) -> Option<&ConfirmedCase> {
        if self.fails() {
            return None;
        }
        let unanswered = self.cases.iter().find(|case| case.finding == CaseFinding::Unanswered);
        let new = self.cases.iter().find(|case| case.is_new);
        self.required_case(CaseFinding::FailingOnBoth).or(unanswered).or(new)
    }

    /// Why a person must review the release, and how to correct the tests.
    pub fn hold(&self) -> Option<String> {
        match self.blind {
            Some(Blindness::OneText) => return Some(format!("{SAW_NOTHING}; {ONE_TEXT_ADVICE}")),
            Some(Blindness::SharedFailures) => {
                let example = self.cases.iter().find(|case| case.finding == CaseFinding::FailingOnBoth)?;
                return Some(format!(
                    "too few cases can tell the versions apart, because both fail {} of {}; {CORRECT}; {example}",
                    self.count(CaseFinding::FailingOnBoth),
                    counted(self.total(), "case")
                ));
            }
            None => {}
        }
        let Some(case) = self.held_case() else { return large_changes(&self.review).filter(|_| !self.fails()) };
        let required = if case.required { "required " } else { "" };
        Some(if case.finding == CaseFinding::Unanswered {
            format!("{required}{case}; it is untested, and an edit of the tests runs it again")
        } else if case.required {
            format!("required {case}")
        } else {
            format!("new or edited {case}; {CORRECT}")
        })
    }

    fn total(&self) -> u64 {
        self.counts.values().copied().map(u64::from).sum()
    }

    fn required_case(&self, finding: CaseFinding) -> Option<&ConfirmedCase> {
        self.cases.iter().find(|case| case.required && case.finding == finding)
    }

    /// The loss, or else the counts without the names of cases.
    pub fn summary(&self) -> String {
        if let Some(loss) = &self.loss {
            return loss.to_string();
        }
        if self.blind == Some(Blindness::OneText) && self.count(CaseFinding::Failed) == 0 {
            return SAW_NOTHING.to_owned();
        }
        let total = self.total();
        let mut parts = vec![format!("{} of {} passed", self.count(CaseFinding::Passed), counted(total, "case"))];
        let others = self.counts.iter().filter(|(finding, _)| **finding != CaseFinding::Passed);
        parts.extend(others.map(|(finding, count)| format!("{count} {}", finding.words())));
        match self.excess {
            Some(excess) => format!("{excess}; {}", parts.join(", ")),
            None => parts.join(", "),
        }
    }
}

impl fmt::Display for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary())?;
        // Other cases would distract from the cause of a rejection.
        if self.loss.is_some() {
            return Ok(());
        }
        let has_failure = self.cases.iter().any(|case| case.finding.is_failure());
        let named = self.cases.iter().filter(|case| case.finding.is_failure() || !has_failure);
        named.take(MAX_NAMED).try_for_each(|case| write!(f, "; {case}"))?;
        // A change of all answers can be why a case fails.
        large_changes(&self.review).iter().try_for_each(|changes| write!(f, "; {changes}"))
    }
}

impl fmt::Display for ConfirmedCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.finding == CaseFinding::Failed { "" } else { "is " };
        write!(f, "case \"{}\" {verb}{}", self.name, self.finding.words())?;
        if let Some(failure) = &self.failure {
            write!(f, ": {failure}")?;
        }
        write!(f, " ({})", self.tries)
    }
}
