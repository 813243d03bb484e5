//! `pairwise`: sums up the compared cases. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::{FailedAnswers, JudgedPair};
use crate::api::analysis::pairwise::PairOutcome;
use crate::api::analysis::pairwise::findings::{PairFindings, TieReason, VersionSizes};
use crate::api::analysis::pairwise::sequential::SequentialTest;
use crate::rollout::state::pairwise::{ComparedCase, PairwiseResult};

/// Fewer questions can well have the same right answer.
const MIN_REPEATS: usize = 5;

/// The `cases` that count for the share that passes. Each error of stable excuses one of the
/// candidate, so that an unreliable vendor fails no release.
pub(crate) fn without_shared_errors<T>(mut cases: Vec<&T>, pair: fn(&T) -> Option<&JudgedPair>) -> Vec<&T> {
    cases.retain(|case| !pair(case).is_some_and(JudgedPair::is_ungraded));
    let excused = cases.iter().filter(|case| pair(case).is_some_and(JudgedPair::lacks_stable)).count();
    let errors = cases.extract_if(.., |case| pair(case).is_some_and(|it| it.lacks_candidate() && !it.is_required));
    errors.take(excused).for_each(drop);
    cases
}

/// Counts the pairs, and lists the losses and wins, the worst first.
pub(crate) fn sum_up_pairs(
    all: &[JudgedPair],
    verdict: Option<SequentialTest>,
    answers: FailedAnswers,
) -> PairwiseResult {
    // An error of stable only offsets an error of the candidate. It must not hide a worse answer.
    let offset = all.iter().filter(|pair| pair.lacks_candidate()).count();
    let mut pairs = Vec::from_iter(all.iter().filter(|pair| !pair.lacks_stable() && !pair.is_left_out()));
    pairs.extend(all.iter().filter(|pair| pair.lacks_stable()).take(offset));
    pairs.sort_by_key(|pair| (pair.outcome, pair.basis));
    let mut result =
        PairwiseResult { findings: findings(all, repeated_answer(&pairs)).into(), ..PairwiseResult::default() };
    for pair in pairs {
        match pair.outcome {
            PairOutcome::Loss => result.tally.losses += 1,
            PairOutcome::Win => result.tally.wins += 1,
            PairOutcome::Tie => {
                result.tally.ties += 1;
                continue;
            }
        }
        let answers = (answers == FailedAnswers::Quoted).then(|| pair.quoted.clone());
        result.cases.push(ComparedCase { name: pair.case.clone(), outcome: pair.outcome, answers });
    }
    result.standing = verdict.map(|test| test.standing(result.informative()));
    result
}

fn findings(pairs: &[JudgedPair], repeated: Option<&String>) -> PairFindings {
    let mut findings = PairFindings {
        mean_length: VersionSizes::mean(&Vec::from_iter(pairs.iter().filter_map(|pair| pair.length))),
        mean_tokens: VersionSizes::mean(&Vec::from_iter(pairs.iter().filter_map(|pair| pair.tokens))),
        ..PairFindings::default()
    };
    for pair in pairs {
        if let Some(reason) = pair.tie {
            let is_repeated = repeated.is_some() && pair.shared_answer.as_ref() == repeated;
            *findings.tie_reasons.entry(if is_repeated { TieReason::Repeated } else { reason }).or_default() += 1;
        }
        if let (PairOutcome::Loss, Some(kind)) = (pair.outcome, &pair.kind) {
            *findings.losses_by_kind.entry(kind.clone()).or_default() += 1;
        }
        if pair.is_left_out() {
            *findings.left_out.get_or_insert(0) += 1;
        }
    }
    findings.losses_by_kind = findings.main_kinds().collect();
    findings
}

/// The digest of the answer that both versions give in most cases, if their questions differ.
fn repeated_answer<'a>(pairs: &[&'a JudgedPair]) -> Option<&'a String> {
    let mut questions = BTreeMap::<_, Vec<_>>::new();
    for pair in pairs {
        if let Some(answer) = &pair.shared_answer {
            questions.entry(answer).or_default().push(&pair.quoted.message);
        }
    }
    let (answer, questions) = questions.into_iter().find(|(_, questions)| 2 * questions.len() > pairs.len())?;
    (BTreeSet::from_iter(questions).len() >= MIN_REPEATS).then_some(answer)
}
