//! The result of a pairwise comparison, and its form as a measurement.
//!
//! A measurement has the result in `pairwise`. Its `value` and `cases` encode the result too, for
//! readers that do not know that field, and for a CRD that prunes it.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::cases::{FailedCase, MAX_NAMED, QuotedAnswers, StableResult, TestedCases};
use super::measurements::{MAX_FAILED_CASES, MetricRecord, TakenMeasurement};
use crate::api::analysis::conversation::MAX_ALL_TURNS;
use crate::api::analysis::pairwise::findings::{PairFindings, TieReason};
use crate::api::analysis::pairwise::sequential::SequentialTest;
use crate::api::analysis::pairwise::{PairOutcome, PairTally};
use crate::api::{Evidence, Standing};
use crate::ids::MetricValue;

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
    /// Only the history stores them, and a setting can turn that off.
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
            cases: Some(stored.encode_cases()),
            pairwise: Some(stored),
            transcripts: Vec::new(),
        }
    }

    /// The last result in a record. `None`: it is of another kind, or its counts are invalid.
    ///
    /// A decoded result never enters the record. Serin would otherwise write it again and again to
    /// an object whose CRD prunes it.
    pub fn of(record: &MetricRecord) -> Option<Self> {
        let taken = record.last.last()?;
        let result = match &taken.pairwise {
            Some(result) => result.clone(),
            None if record.is_pairwise() => Self {
                standing: taken.evidence.map(|evidence| evidence.standing),
                ..Self::decode(taken.value, taken.cases.as_ref()?)?
            },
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
        TestedCases {
            total: self.tally.total(),
            passed: self.tally.wins + self.tally.ties,
            failed: failed.collect(),
            ..TestedCases::default()
        }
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
        Some(Self { tally: PairTally { losses, wins, ties }, cases: cases.collect(), ..Self::default() })
    }

    pub(super) fn without_answers(mut self) -> Self {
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

    pub fn winner(&self) -> &'static str {
        if self.is_lost() { "stable is better" } else { "the candidate is better" }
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
                    standing: (wins == 1).then_some(Standing::Held),
                    findings: Box::default(),
                };
                let mut record = MetricRecord::new("m", "q", NOT_WORSE);
                record.add(result.to_measurement(Timestamp::UNIX_EPOCH, None), 5);
                assert_eq!(PairwiseResult::of(&record).as_ref(), Some(&result));
                record.last[0].pairwise = None;
                assert_eq!(PairwiseResult::of(&record), Some(result));
            }
        }
    }
}
