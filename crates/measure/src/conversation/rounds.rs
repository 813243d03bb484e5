//! Chooses the cases that run next. Pure.
//!
//! `pairwise` with a `verdict` runs shuffled cases in rounds. It looks only between rounds, because
//! the cases that finish first are not typical. Any other metric has one round.

use sha2::{Digest as _, Sha256};

use super::pair_evidence::{check_answers, check_refusals};
use super::{JudgedPair, sum_up_pairs};
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::pairwise::sequential::{MIN_TO_PASS, SequentialTest};

/// Larger rounds go on after the result is clear, and smaller ones wait more for slow cases.
const ROUND: usize = 10;

pub struct CaseRounds {
    verdict: Option<SequentialTest>,
    /// The numbers of the cases that may run, in order.
    order: Vec<usize>,
    /// Those that run in any event.
    mandatory: Vec<usize>,
}

impl CaseRounds {
    /// The same `seed` gives the same order.
    pub fn new(cases: &[&TestCase], verdict: Option<SequentialTest>, seed: &str) -> Self {
        let mut order = Vec::from_iter(0..cases.len());
        let mut mandatory = order.clone();
        if let Some(test) = verdict {
            order.sort_by_cached_key(|number| <[u8; 32]>::from(Sha256::digest(format!("{seed} {number}"))));
            mandatory.retain(|number| cases[*number].always_runs());
            let surplus = order.split_off(order.len().min(test.0.max_samples as usize));
            order.extend(surplus.into_iter().filter(|number| mandatory.contains(number)));
        }
        Self { verdict, order, mandatory }
    }

    /// How many cases run at most.
    pub fn planned(&self) -> usize {
        self.order.len()
    }

    /// The numbers of the next cases. `pairs` are those of the finished cases.
    pub fn next(&self, is_finished: impl Fn(usize) -> bool, pairs: &[JudgedPair]) -> Vec<usize> {
        let (numbers, count) =
            if self.needs_more(pairs) { (&self.order, ROUND) } else { (&self.mandatory, usize::MAX) };
        numbers.iter().copied().filter(|number| !is_finished(*number)).take(count).collect()
    }

    fn needs_more(&self, pairs: &[JudgedPair]) -> bool {
        let Some(test) = self.verdict else { return false };
        let result = sum_up_pairs(pairs, self.verdict);
        let is_outage = pairs.len() >= MIN_TO_PASS as usize
            && result.informative().total() == 0
            && check_answers(pairs, &result).is_err();
        !test.is_clear(result.informative()) && !is_outage && check_refusals(pairs, self.planned()).is_ok()
    }
}
