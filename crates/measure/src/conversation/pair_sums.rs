//! `pairwise`: sums up the compared cases. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::JudgedPair;
use serin_api::analysis::pairwise::findings::{PairFindings, TieReason, VersionSizes};
use serin_api::analysis::pairwise::sequential::SequentialTest;
use serin_api::analysis::pairwise::{PairOutcome, PairTally};
use serin_measurement::pairwise::{ComparedCase, PairwiseResult};

/// Fewer questions can well have the same right answer.
const MIN_REPEATS: usize = 5;

/// Counts the pairs, and lists the losses and wins, the worst first.
pub fn sum_up_pairs(all: &[JudgedPair], verdict: Option<SequentialTest>) -> PairwiseResult {
    // An error of stable only offsets an error of the candidate. It must not hide a worse answer.
    let offset = all.iter().filter(|pair| pair.lacks_candidate()).count();
    let mut pairs = Vec::from_iter(all.iter().filter(|pair| !pair.lacks_stable() && !pair.is_left_out()));
    pairs.extend(all.iter().filter(|pair| pair.lacks_stable()).take(offset));
    pairs.sort_by_key(|pair| (pair.outcome, pair.basis));
    let repeated = repeated_answer(&pairs);
    let mut tally = PairTally::default();
    let mut findings = findings(all);
    findings.left_out = Some((all.len() - pairs.len()) as u32).filter(|count| *count > 0);
    let mut cases = Vec::new();
    for pair in pairs {
        let is_repeated = repeated.is_some() && pair.shared_answer.as_ref() == repeated;
        if let Some(reason) = is_repeated.then_some(TieReason::Repeated).or(pair.tie) {
            tally.ties += 1;
            *findings.tie_reasons.entry(reason).or_default() += 1;
            continue;
        }
        if pair.outcome == PairOutcome::Win {
            tally.wins += 1;
        } else {
            tally.losses += 1;
            if let Some(kind) = &pair.kind {
                *findings.losses_by_kind.entry(kind.clone()).or_default() += 1;
            }
        }
        let answers = Some(pair.quoted.clone());
        cases.push(ComparedCase { name: pair.case.clone(), outcome: pair.outcome, answers });
    }
    findings.losses_by_kind = findings.main_kinds().collect();
    let mut result = PairwiseResult { tally, standing: None, findings: Box::new(findings), cases };
    result.standing = verdict.map(|test| test.standing(result.informative()));
    result
}

/// The findings that do not depend on the outcomes.
fn findings(pairs: &[JudgedPair]) -> PairFindings {
    PairFindings {
        mean_length: VersionSizes::mean(&Vec::from_iter(pairs.iter().filter_map(|pair| pair.length))),
        mean_tokens: VersionSizes::mean(&Vec::from_iter(pairs.iter().filter_map(|pair| pair.tokens))),
        ..PairFindings::default()
    }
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
