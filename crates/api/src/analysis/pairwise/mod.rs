//! `pairwise`: whether the wins and losses of a candidate show that it is worse than stable.
//!
//! Without a `verdict`, this is a one-sided sign test. Each case counts once, because a repeated
//! case tends to repeat its result.

pub mod findings;
pub mod sequential;
pub mod settings;

use std::fmt;

use serde::{Deserialize, Serialize};

use serin_base::text::counted;

/// The chance of failing a candidate that is as good as stable.
const RISK: f64 = 0.01;

/// A regression counts as detectable if the test fails it with this chance.
const POWER: f64 = 0.8;

/// Fewer losses in a row are more likely than [`RISK`].
pub const MIN_CASES: usize = 7;

/// The result of one case for the candidate, in the order in which people want to read them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PairOutcome {
    Loss,
    Win,
    Tie,
}

/// The results of all compared cases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairTally {
    pub losses: u32,
    pub wins: u32,
    pub ties: u32,
}

impl PairTally {
    pub fn total(self) -> u32 {
        self.losses.saturating_add(self.wins).saturating_add(self.ties)
    }

    pub fn without_ties(self, count: u32) -> Self {
        Self { ties: self.ties.saturating_sub(count), ..self }
    }

    pub fn is_worse(self) -> bool {
        self.losses >= losses_needed(self.losses + self.wins)
    }

    /// The chance that an equal candidate wins no more of the decided cases than this one.
    pub(crate) fn chance_if_equal(self) -> f64 {
        binomial(self.losses + self.wins, 0.5).take(self.wins as usize + 1).sum()
    }

    /// The smallest percentage of worse answers that as many cases would detect. It assumes that
    /// the other cases are decided by chance as often as these were. `None`: they are too few.
    pub fn detectable_percent(self) -> Option<u32> {
        let noise = f64::from(self.wins.min(self.losses)) / f64::from(self.total().max(1));
        (5..=100).step_by(5).find(|percent| {
            let worse = f64::from(*percent) / 100.0;
            let win = (1.0 - worse) * noise;
            let (loss, decided) = (worse + win, worse + 2.0 * win);
            let fails = |cases: u32| binomial(cases, loss / decided).skip(losses_needed(cases) as usize).sum::<f64>();
            binomial(self.total(), decided).zip(0..).map(|(chance, cases)| chance * fails(cases)).sum::<f64>() >= POWER
        })
    }
}

impl fmt::Display for PairTally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { losses, wins, ties } = self;
        write!(f, "lost {losses}, won {wins} and tied {ties} of {}", counted(self.total(), "case"))
    }
}

/// How many of the `decided` cases the candidate must lose to fail.
fn losses_needed(decided: u32) -> u32 {
    // The distribution is symmetric, so this counts the numbers of wins that are too small.
    let mut sum = 0.0;
    let rare = binomial(decided, 0.5).take_while(|chance| {
        sum += chance;
        sum <= RISK
    });
    decided + 1 - rare.count() as u32
}

/// The chances of 0 to `trials` events.
fn binomial(trials: u32, chance: f64) -> impl Iterator<Item = f64> {
    let chance = chance.min(1.0 - f64::EPSILON);
    // Logarithms, because the first terms can underflow.
    (0..=trials).scan(f64::from(trials) * (1.0 - chance).ln(), move |term, events| {
        let current = term.exp();
        *term += (f64::from(trials - events) / f64::from(events + 1) * chance / (1.0 - chance)).ln();
        Some(current)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_are_those_of_the_sign_test_at_one_percent() {
        assert_eq!([0, 6, 7, 10, 20, 60, 500].map(losses_needed), [1, 7, 7, 10, 16, 40, 277]);
        assert_eq!((1..).find(|cases| losses_needed(*cases) <= *cases), Some(MIN_CASES as u32));
    }

    #[test]
    fn more_cases_and_less_noise_detect_smaller_regressions() {
        let percent =
            |total: u32, noise| PairTally { losses: noise, wins: noise, ties: total - 2 * noise }.detectable_percent();
        assert_eq!([0, 6, 7].map(|total| percent(total, 0)), [None, None, Some(100)]);
        assert_eq!([20, 60, 300].map(|total| percent(total, 0).unwrap()), [45, 15, 5]);
        assert_eq!([20, 60, 300].map(|total| percent(total, total / 10).unwrap()), [55, 30, 10]);
        assert_eq!([20, 60, 300].map(|total| percent(total, total * 9 / 20).unwrap()), [70, 45, 20]);
    }
}
