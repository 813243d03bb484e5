//! `pairwise` with a `verdict`: a test that may look at the results as often as it likes.
//!
//! A player bets a share of their capital on each case being lost. Against an equal candidate, the
//! chance that the capital ever grows by `1 / a` is at most `a`. Passing early adds nothing to that
//! risk. It only costs power, so the limits for it are tuned on `benches/pairs.rs`.
//!
//! A finite number of cases leaves a part of that risk unused. After the last case, a sign test
//! spends it.

use super::PairTally;
use crate::analysis::verdict::comparison::RISK_OF_FAILING_PAIRS;
use crate::analysis::verdict::{OnUndecided, Standing, VerdictLimits};

/// A share of the capital, and how much of it is bet. The first finds moderate regressions, and the
/// second ends blatant ones early.
const BETS: [(f64, f64); 2] = [(0.9, 0.3), (0.1, 0.8)];

/// With fewer cases, a whole kind of questions could be missing.
pub const MIN_TO_PASS: u32 = 30;

/// From so many cases, a candidate passes at this capital or less.
const PASSES: [(u32, f64); 2] = [(MIN_TO_PASS, 0.125), (70, 1.0)];

/// After the last case, one surplus loss in so many cases leaves no doubt worth a person's time.
const CASES_PER_SURPLUS_LOSS: u32 = 20;

/// The share of the risk for the sign test. A test below computes the risk of both together.
const LAST_LOOK: f64 = 0.5;

/// A result that is this unlikely for an equal candidate is no pass, whatever the `confidence`.
const UNLIKELY: f64 = 0.005;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequentialTest(pub VerdictLimits);

impl SequentialTest {
    /// Whether the test needs no more cases.
    pub fn is_clear(self, tally: PairTally) -> bool {
        let passes = PASSES.iter().any(|(cases, limit)| tally.total() >= *cases && capital(tally) <= *limit);
        passes || self.is_worse(tally)
    }

    /// The result when no more cases run.
    pub fn standing(self, tally: PairTally) -> Standing {
        let surplus = tally.losses.saturating_sub(tally.wins);
        let chance = tally.chance_if_equal();
        let is_close = surplus * CASES_PER_SURPLUS_LOSS <= tally.total() && chance > UNLIKELY;
        if self.is_worse(tally) || chance <= self.risk() * LAST_LOOK {
            Standing::Failed
        } else if capital(tally) <= 1.0 || is_close {
            Standing::Passed
        } else if self.0.on_undecided == OnUndecided::Hold {
            Standing::Held
        } else {
            Standing::Undecided
        }
    }

    /// How many losses in a row fail a candidate.
    pub(crate) fn min_losses(self) -> u32 {
        let mut tally = PairTally::default();
        while self.standing(tally) != Standing::Failed {
            tally.losses += 1;
        }
        tally.losses
    }

    fn is_worse(self, tally: PairTally) -> bool {
        capital(tally) * self.risk() >= 1.0
    }

    fn risk(self) -> f64 {
        (1.0 - self.0.confidence.get()) * RISK_OF_FAILING_PAIRS
    }
}

fn capital(tally: PairTally) -> f64 {
    let growth = |bet: f64| f64::from(tally.losses) * bet.ln_1p() + f64::from(tally.wins) * (-bet).ln_1p();
    BETS.iter().map(|(share, bet)| share * growth(*bet).exp()).sum()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use serin_base::ids::MetricValue;

    fn test() -> SequentialTest {
        let confidence = MetricValue::new(0.95).unwrap();
        SequentialTest(VerdictLimits { confidence, max_samples: 180, on_undecided: OnUndecided::Hold })
    }

    /// The exact chance of failing and the mean number of cases, with a look after each ten of 180.
    fn rates(loss: f64, win: f64) -> (f64, f64) {
        let mut open = BTreeMap::from([((0, 0), 1.0)]);
        let mut failed = 0.0;
        let mut cases = 0.0;
        for total in 1..=180 {
            for ((losses, wins), chance) in std::mem::take(&mut open) {
                cases += chance;
                for (losses, wins, step) in
                    [(losses + 1, wins, loss), (losses, wins + 1, win), (losses, wins, 1.0 - loss - win)]
                {
                    let tally = PairTally { losses, wins, ties: total - losses - wins };
                    if total < 180 && (total % 10 > 0 || !test().is_clear(tally)) {
                        *open.entry((losses, wins)).or_default() += chance * step;
                    } else if test().standing(tally) == Standing::Failed {
                        failed += chance * step;
                    }
                }
            }
        }
        (failed, cases)
    }

    #[test]
    fn a_moderate_regression_fails_and_an_equal_version_passes_early() {
        assert!(rates(0.6, 0.275).0 > 0.9);
        let (failed, cases) = rates(0.444, 0.444);
        assert!(failed < 0.01 && cases < 60.0, "{failed} {cases}");
        assert!(rates(0.1, 0.1).0 < 0.01);
    }

    #[test]
    fn only_a_clear_surplus_of_losses_is_undecided_after_the_last_case() {
        let standing = |losses| test().standing(PairTally { losses, wins: 0, ties: 60 - losses });
        assert_eq!([3, 4, 7, 8].map(standing), [Standing::Passed, Standing::Held, Standing::Held, Standing::Failed]);
        assert_eq!(test().min_losses(), 8);
    }

    #[test]
    fn nine_losses_without_a_win_never_pass_when_the_cases_run_out() {
        let tally = PairTally { losses: 9, wins: 0, ties: 173 };
        assert_eq!(test().standing(tally), Standing::Failed);
        assert_eq!(test().standing(PairTally { losses: 108, wins: 72, ties: 2 }), Standing::Failed);
        let confidence = MetricValue::new(0.999).unwrap();
        assert_eq!(SequentialTest(VerdictLimits { confidence, ..test().0 }).standing(tally), Standing::Held);
    }
}
