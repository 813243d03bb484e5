//! The result of a pairwise comparison, and its form as a measurement.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cases::{MAX_NAMED, QuotedAnswers};
use crate::records::{MAX_FAILED_CASES, MetricRecord, TakenMeasurement};
use serin_api::analysis::conversation::MAX_ALL_TURNS;
use serin_api::analysis::pairwise::findings::{PairFindings, TieReason};
use serin_api::analysis::pairwise::sequential::SequentialTest;
use serin_api::analysis::pairwise::{PairOutcome, PairTally};
use serin_api::{Evidence, Standing};
use serin_base::ids::MetricValue;

/// The condition of the record. No template can have it.
pub const NOT_WORSE: &str = "not worse than stable";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairwiseResult {
    #[serde(flatten)]
    pub tally: PairTally,
    /// `None` without a `verdict`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<Standing>,
    #[serde(flatten)]
    pub findings: Box<PairFindings>,
    /// Some of the losses and wins, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cases: Vec<ComparedCase>,
}

/// A case that the candidate has lost or won.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedCase {
    pub name: String,
    pub outcome: PairOutcome,
    /// The state never has them, and git only with `quoteAnswers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers: Option<QuotedAnswers>,
}

impl fmt::Display for PairwiseResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = vec![self.tally.to_string()];
        match self.standing {
            _ if self.is_worse() => parts.extend(self.findings.about_losses()),
            Some(Standing::Passed) => parts.push("not shown to be worse".to_owned()),
            Some(_) => {
                parts.push("undecided, and the candidate may be worse".to_owned());
                parts.extend(self.findings.about_losses());
            }
            None => parts.push(match self.detectable_percent() {
                Some(percent) => {
                    format!("not shown to be worse, but a regression in under {percent}% of cases could be missed")
                }
                None => "too few to show any regression".to_owned(),
            }),
        }
        parts.extend(self.findings.remarks());
        f.write_str(&parts.join("; "))
    }
}

impl PairwiseResult {
    pub fn is_worse(&self) -> bool {
        self.standing.map_or_else(|| self.tally.is_worse(), |standing| standing == Standing::Failed)
    }

    /// Whether it fails a metric with this `verdict`.
    pub fn fails(&self, verdict: Option<SequentialTest>) -> bool {
        verdict
            .zip(self.standing)
            .map_or_else(|| self.is_worse(), |(test, standing)| test.0.on_undecided.fails(standing))
    }

    /// The cases without those that got one and the same answer.
    pub fn informative(&self) -> PairTally {
        self.tally.without_ties(self.findings.ties(TieReason::Repeated))
    }

    /// What the sign test could have found.
    pub fn detectable_percent(&self) -> Option<u32> {
        self.informative().detectable_percent()
    }

    pub fn token_ratio(&self) -> Option<MetricValue> {
        self.findings.mean_tokens?.ratio()
    }

    pub fn to_measurement(&self, at: Timestamp, verdict: Option<SequentialTest>) -> TakenMeasurement {
        let mut stored = self.clone();
        stored.cases.truncate(MAX_FAILED_CASES);
        TakenMeasurement {
            at,
            value: self.mean_score(),
            passed: !self.fails(verdict),
            warnings: Vec::new(),
            evidence: self.standing.map(|standing| Evidence {
                samples: self.tally.total().into(),
                mean: self.mean_score(),
                standing,
            }),
            cases: None,
            pairwise: Some(stored),
            transcripts: Vec::new(),
        }
    }

    /// The last result in a record. `None`: it is of another kind, or its counts are invalid.
    pub fn of(record: &MetricRecord) -> Option<Self> {
        let result = record.last.last()?.pairwise.as_ref()?;
        (result.tally.total() as usize <= MAX_ALL_TURNS).then(|| result.clone())
    }

    /// A win scores 1, a tie 0.5, and a loss 0.
    fn mean_score(&self) -> MetricValue {
        let lead = f64::from(self.tally.wins) - f64::from(self.tally.losses);
        let score = 0.5 + lead / f64::from(2 * self.tally.total().max(1));
        MetricValue::new((score * 1e4).round() / 1e4).unwrap_or(MetricValue::ZERO)
    }

    pub(crate) fn without_answers(mut self) -> Self {
        for case in &mut self.cases {
            case.answers = None;
        }
        self
    }

    /// The losses that a message has room for.
    pub fn into_worst(self) -> impl Iterator<Item = ComparedCase> {
        self.cases.into_iter().filter(ComparedCase::is_lost).take(MAX_NAMED)
    }
}

impl ComparedCase {
    pub fn is_lost(&self) -> bool {
        self.outcome == PairOutcome::Loss
    }

    /// The message, the answers of stable and of the candidate, and the reason, if they are quoted.
    pub fn texts(&self) -> Option<[&str; 4]> {
        let QuotedAnswers { message, candidate, stable, judge } = self.answers.as_ref()?;
        let [stable, candidate] = [stable, candidate].map(|it| it.as_deref().unwrap_or("(no answer)"));
        Some([message, stable, candidate, judge.as_deref().unwrap_or_default()])
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn record_with(condition: &str, pairwise: &Value) -> MetricRecord {
        let taken = json!({
            "at": Timestamp::UNIX_EPOCH, "value": 0.5, "passed": true, "cases": {"total": 9, "passed": 9},
            "pairwise": pairwise,
        });
        let mut record = MetricRecord::new("m", "q", condition);
        record.add(serde_json::from_value(taken).unwrap(), 5);
        record
    }

    #[test]
    fn impossible_counts_are_no_result() {
        let stored = json!({"losses": u32::MAX, "wins": 2, "ties": 0});
        assert_eq!(PairwiseResult::of(&record_with(NOT_WORSE, &stored)), None);
    }
}
