//! The result of a pairwise comparison, and its form as a measurement.
//!
//! A measurement has the result in `pairwise`. Its `value` and `cases` encode the result too, for
//! readers that do not know that field, and for a CRD that prunes it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::cases::{FailedCase, MAX_NAMED, QuotedAnswers, StableResult, TestedCases};
use super::measurements::{MAX_FAILED_CASES, MetricRecord, TakenMeasurement};
use crate::api::analysis::conversation::MAX_ALL_TURNS;
use crate::api::analysis::pairwise::{PairOutcome, PairTally};
use crate::ids::MetricValue;

/// The condition of the record. No template can have it.
pub(crate) const NOT_WORSE: &str = "not worse than stable";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PairwiseResult {
    #[serde(flatten)]
    pub(crate) tally: PairTally,
    /// Some of the losses and wins, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) cases: Vec<ComparedCase>,
}

/// A case that the candidate has lost or won.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ComparedCase {
    pub(crate) name: String,
    pub(crate) outcome: PairOutcome,
    /// Only the history stores them, and a setting can turn that off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) answers: Option<QuotedAnswers>,
}

impl PairwiseResult {
    pub(crate) fn to_measurement(&self, at: Timestamp) -> TakenMeasurement {
        let mut stored = self.clone();
        stored.cases.truncate(MAX_FAILED_CASES);
        TakenMeasurement {
            at,
            value: self.mean_score(),
            passed: !self.tally.is_worse(),
            warnings: Vec::new(),
            evidence: None,
            cases: Some(stored.encode_cases()),
            pairwise: Some(stored),
        }
    }

    /// The last result in a record. `None`: it is of another kind, or its counts are invalid.
    ///
    /// A decoded result never enters the record. Serin would otherwise write it again and again to
    /// an object whose CRD prunes it.
    pub(crate) fn of(record: &MetricRecord) -> Option<Self> {
        let taken = record.last.last()?;
        let result = match &taken.pairwise {
            Some(result) => result.clone(),
            None if record.is_pairwise() => Self::decode(taken.value, taken.cases.as_ref()?)?,
            None => return None,
        };
        if result.tally.total() as usize > MAX_ALL_TURNS {
            return None;
        }
        Some(result)
    }

    /// A win scores 1, a tie 0.5, and a loss 0.
    fn mean_score(&self) -> MetricValue {
        let lead = f64::from(self.tally.wins) - f64::from(self.tally.losses);
        let score = 0.5 + lead / f64::from(2 * self.tally.total().max(1));
        // Four digits tell the wins of the largest number of cases apart.
        MetricValue::new((score * 1e4).round() / 1e4).unwrap_or(MetricValue::ZERO)
    }

    /// `passed` counts the wins and ties. `failed` lists losses and wins, and `stable` says which.
    fn encode_cases(&self) -> TestedCases {
        let failed = self.cases.iter().map(|case| FailedCase {
            case: case.name.clone(),
            assertion: case.winner().to_owned(),
            stable: if case.is_lost() { StableResult::Passed } else { StableResult::Failed },
            answers: case.answers.clone(),
        });
        TestedCases { total: self.tally.total(), passed: self.tally.wins + self.tally.ties, failed: failed.collect() }
    }

    /// The inverse of [`Self::mean_score`] and [`Self::encode_cases`].
    fn decode(mean_score: MetricValue, encoded: &TestedCases) -> Option<Self> {
        let half_points = (mean_score.get() * 2.0 * f64::from(encoded.total)).round() as u32;
        let wins = half_points.checked_sub(encoded.passed)?;
        let losses = encoded.total.checked_sub(encoded.passed)?;
        let ties = encoded.passed.checked_sub(wins)?;
        let cases = encoded.failed.iter().map(|failed| ComparedCase {
            name: failed.case.clone(),
            outcome: if failed.stable == StableResult::Passed { PairOutcome::Loss } else { PairOutcome::Win },
            answers: failed.answers.clone(),
        });
        Some(Self { tally: PairTally { losses, wins, ties }, cases: cases.collect() })
    }

    pub(super) fn without_answers(mut self) -> Self {
        for case in &mut self.cases {
            case.answers = None;
        }
        self
    }

    /// The losses that a message has room for.
    pub(crate) fn into_worst(self) -> impl Iterator<Item = ComparedCase> {
        self.cases.into_iter().filter(ComparedCase::is_lost).take(MAX_NAMED)
    }
}

impl ComparedCase {
    pub(crate) fn is_lost(&self) -> bool {
        self.outcome == PairOutcome::Loss
    }

    pub(crate) fn winner(&self) -> &'static str {
        if self.is_lost() { "stable is better" } else { "the candidate is better" }
    }

    /// The message, the answers of stable and of the candidate, and the reason, if they are quoted.
    pub(crate) fn texts(&self) -> Option<[&str; 4]> {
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
    fn the_field_pairwise_takes_precedence_over_the_value_and_the_condition() {
        let stored = json!({"losses": 1, "wins": 2, "ties": 3, "cases": [{"name": "a", "outcome": "loss"}]});
        for condition in [NOT_WORSE, "other words"] {
            assert_eq!(json!(PairwiseResult::of(&record_with(condition, &stored))), stored);
        }
    }

    #[test]
    fn a_record_without_the_field_is_decoded_and_stays_unchanged() {
        let record = record_with(NOT_WORSE, &Value::Null);
        assert_eq!(json!(PairwiseResult::of(&record)), json!({"losses": 0, "wins": 0, "ties": 9}));
        assert_eq!(json!(record)["last"][0].get("pairwise"), None);
    }

    #[test]
    fn impossible_counts_are_no_result() {
        let stored = json!({"losses": u32::MAX, "wins": 2, "ties": 0});
        assert_eq!(PairwiseResult::of(&record_with(NOT_WORSE, &stored)), None);
    }

    #[test]
    fn each_tally_is_read_as_it_was_recorded() {
        let cases = [PairOutcome::Loss, PairOutcome::Win].map(|outcome| ComparedCase {
            name: format!("{outcome:?}"),
            outcome,
            answers: None,
        });
        for total in [0, 1, 7, 60, 499] {
            for wins in 0..=total {
                let losses = (total - wins) / 3;
                let result = PairwiseResult {
                    tally: PairTally { losses, wins, ties: total - wins - losses },
                    cases: cases.to_vec(),
                };
                let mut record = MetricRecord::new("m", "q", NOT_WORSE);
                record.add(result.to_measurement(Timestamp::UNIX_EPOCH), 5);
                assert_eq!(PairwiseResult::of(&record).as_ref(), Some(&result));
                record.last[0].pairwise = None;
                assert_eq!(PairwiseResult::of(&record), Some(result));
            }
        }
    }
}
