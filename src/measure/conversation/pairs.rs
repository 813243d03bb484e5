//! `pairwise`: compares what both versions have answered to a case, and sums up the cases.

use super::runner::quote;
use super::{CaseAttempt, CaseResult, FailedAnswers, Judge};
use crate::api::analysis::conversation::{Answer, TestCase};
use crate::api::analysis::pairwise::{PairOutcome, PairTally};
use crate::rollout::state::cases::QuotedAnswers;
use crate::rollout::state::pairwise::{ComparedCase, PairwiseResult};
use crate::text::without_controls;

/// Why a case has its outcome, from the strongest reason to the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PairBasis {
    /// The loser has no answer.
    Forfeit,
    /// The candidate also fails an assertion.
    Assertion,
    Answers,
}

/// The comparison of one case.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct JudgedPair {
    pub(crate) outcome: PairOutcome,
    basis: PairBasis,
    case: String,
    is_required: bool,
    /// The first turn in which the answers differ.
    pub(crate) quoted: QuotedAnswers,
}

impl JudgedPair {
    pub(super) async fn of(
        judge: Option<&Judge<'_>>,
        purpose: &str,
        case: &TestCase,
        result: &CaseResult,
    ) -> Result<Self, String> {
        let of_stable = result.stable.as_ref().ok_or("`pairwise` needs the answers of stable")?;
        let [candidate, stable] = [Some(&result.candidate), of_stable.as_ref().ok()].map(complete_answers);
        let differs = candidate.iter().zip(stable).position(|(one, other)| one.text.trim() != other.text.trim());
        let failure = result.candidate.failure.as_ref();
        let basis = if failure.is_some() { PairBasis::Assertion } else { PairBasis::Answers };
        let ((outcome, reason), basis) = match (candidate, stable) {
            ([], [_, ..]) => {
                ((PairOutcome::Loss, failure.map(|it| it.what.clone()).unwrap_or_default()), PairBasis::Forfeit)
            }
            (_, []) => {
                let why = of_stable.as_ref().err().map_or("empty answer", String::as_str);
                let outcome = if candidate.is_empty() { PairOutcome::Tie } else { PairOutcome::Win };
                ((outcome, format!("stable: {why}")), PairBasis::Forfeit)
            }
            _ if differs.is_none() => ((PairOutcome::Tie, "identical answers".to_owned()), basis),
            _ => {
                let messages = Vec::from_iter(case.turns.iter().map(|turn| turn.message.as_str()));
                (
                    judge.ok_or("`pairwise` needs a judge")?.compare(purpose, &messages, [candidate, stable]).await?,
                    basis,
                )
            }
        };
        let turn = differs.unwrap_or(0);
        let [candidate, stable] = [candidate, stable].map(|answers| answers.get(turn).map(|it| quote(&it.text)));
        let quoted =
            QuotedAnswers { message: quote(&case.turns[turn].message), candidate, stable, judge: Some(quote(&reason)) };
        Ok(Self { outcome, basis, case: without_controls(&case.name), is_required: case.is_required, quoted })
    }

    fn lacks_candidate(&self) -> bool {
        (self.outcome, self.basis) == (PairOutcome::Loss, PairBasis::Forfeit)
    }

    /// Whether the candidate has answered, and stable has not.
    pub(super) fn lacks_stable(&self) -> bool {
        (self.outcome, self.basis) == (PairOutcome::Win, PairBasis::Forfeit)
    }
}

/// Empty unless each turn has an answer.
fn complete_answers(attempt: Option<&CaseAttempt>) -> &[Answer] {
    attempt
        .map(|it| it.answers.as_slice())
        .filter(|all| all.iter().all(|it| !it.text.trim().is_empty()))
        .unwrap_or_default()
}

/// Checks that stable has answered at least half of the cases.
pub(crate) fn check_stable(pairs: &[JudgedPair]) -> Result<(), String> {
    let missing = Vec::from_iter(pairs.iter().filter(|pair| pair.lacks_stable()));
    if missing.len() * 2 <= pairs.len() {
        return Ok(());
    }
    let why = missing[0].quoted.judge.as_deref().unwrap_or_default();
    Err(format!("cannot compare {} of {} cases ({why})", missing.len(), pairs.len()))
}

/// The `cases` that count for the share that passes. Each error of stable excuses one of the
/// candidate, so that an unreliable vendor fails no release.
pub(crate) fn without_shared_errors<T>(mut cases: Vec<&T>, pair: fn(&T) -> Option<&JudgedPair>) -> Vec<&T> {
    let excused = cases.iter().filter(|case| pair(case).is_some_and(JudgedPair::lacks_stable)).count();
    let errors = cases.extract_if(.., |case| pair(case).is_some_and(|it| it.lacks_candidate() && !it.is_required));
    errors.take(excused).for_each(drop);
    cases
}

/// Counts the pairs, and lists the losses and wins, the worst first.
pub(crate) fn sum_up_pairs(pairs: Vec<JudgedPair>, answers: FailedAnswers) -> PairwiseResult {
    // An error of stable only offsets an error of the candidate. It must not hide a worse answer.
    let offset = pairs.iter().filter(|pair| pair.lacks_candidate()).count();
    let (of_stable, mut pairs): (Vec<_>, Vec<_>) = pairs.into_iter().partition(JudgedPair::lacks_stable);
    pairs.extend(of_stable.into_iter().take(offset));
    pairs.sort_by_key(|pair| (pair.outcome, pair.basis));
    let count = |outcome| pairs.iter().filter(|pair| pair.outcome == outcome).count() as u32;
    let tally =
        PairTally { losses: count(PairOutcome::Loss), wins: count(PairOutcome::Win), ties: count(PairOutcome::Tie) };
    let listed = pairs.into_iter().filter(|pair| pair.outcome != PairOutcome::Tie).map(|pair| ComparedCase {
        name: pair.case,
        outcome: pair.outcome,
        answers: (answers == FailedAnswers::Quoted).then_some(pair.quoted),
    });
    PairwiseResult { tally, cases: listed.collect() }
}
