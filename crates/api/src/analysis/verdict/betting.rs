//! Tests the mean of scores from 0 to 1 by betting (Waudby-Smith and Ramdas, arXiv 2010.09686).
//!
//! A player bets a share of their capital on each score being above the threshold. If the true mean
//! is not above it, the chance that the capital ever grows by `1 / a` is at most `a`. That holds
//! however often Serin looks, and in any order of the scores.
//!
//! To compare two versions, the player bets on high scores of one and on low scores of the other
//! (after Spertus, Sridhar and Stark, arXiv 2409.06680). The true means are unknown, so the least
//! capital for any pair of means counts.

/// Each bet wins most if the odds of a good score are this many times those at the threshold. Small
/// factors find small differences in many samples, and large ones find large differences early.
const ODDS_FACTORS: [f64; 5] = [1.1, 1.5, 2.25, 4.0, 16.0];

/// Scores from 0 to 1, each with how often it occurs. Prometheus counts in fractions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Samples(Vec<(f64, f64)>);

/// The constructors refuse NaN.
impl Eq for Samples {}

impl Samples {
    /// `total` samples, of which the share `mean` has the score 1 and the others have 0.
    pub fn of_share(mean: f64, total: f64) -> Option<Self> {
        let is_valid = (0.0..=1.0).contains(&mean) && total.is_finite() && total >= 0.0;
        is_valid.then(|| Self(vec![(1.0, mean * total), (0.0, (1.0 - mean) * total)]))
    }

    /// Each score with how often it occurs.
    pub(super) fn of_counts(counts: impl Into<Vec<(f64, f64)>>) -> Self {
        Self(counts.into())
    }

    /// One sample for each score. `None` if a score is not from 0 to 1.
    pub fn of_scores(scores: impl IntoIterator<Item = f64>) -> Option<Self> {
        let once = |score: f64| (0.0..=1.0).contains(&score).then_some((score, 1.0));
        scores.into_iter().map(once).collect::<Option<_>>().map(Self)
    }

    /// These samples and those of `other`.
    pub fn and(mut self, other: &Self) -> Self {
        self.0.extend(&other.0);
        self
    }

    pub fn count(&self) -> f64 {
        self.0.iter().map(|(_, count)| count).sum()
    }

    /// NaN without samples.
    pub fn mean(&self) -> f64 {
        self.0.iter().map(|(score, count)| score * count).sum::<f64>() / self.count()
    }

    /// Whether the true mean is above `threshold`, with at most `risk` of an error.
    pub(super) fn show_above(&self, threshold: f64, risk: f64) -> bool {
        wins(self.0.iter().copied(), threshold, risk)
    }

    /// Whether the true mean is below `threshold`, with at most `risk` of an error.
    pub(crate) fn show_below(&self, threshold: f64, risk: f64) -> bool {
        self.mirrored().show_above(1.0 - threshold, risk)
    }

    /// These samples with `1 - score` for each score.
    pub(super) fn mirrored(&self) -> Self {
        Self(self.0.iter().map(|(score, count)| (1.0 - score, *count)).collect())
    }

    /// Whether the true mean is greater than that of `other` plus `lead`, with at most `risk` of an
    /// error.
    pub(super) fn show_ahead(&self, other: &Self, lead: f64, risk: f64) -> bool {
        let (capital, goal) = (joint_capital(self, other, lead), -risk.ln());
        let (least, most) = ((-lead).max(0.0), (1.0 - lead).min(1.0));
        // Most looks end at this guess of the minimum.
        let guess =
            (self.count() * (self.mean() - lead) + other.count() * other.mean()) / (self.count() + other.count());
        capital(guess.clamp(least, most)) >= goal && minimum(&capital, least, most) >= goal
    }
}

/// Whether the capital, split evenly between the bets, has grown by `1 / risk`.
fn wins(scores: impl Iterator<Item = (f64, f64)> + Clone, threshold: f64, risk: f64) -> bool {
    let capital = |factor: &f64| {
        let edge = threshold * (factor - 1.0);
        let bet = edge / (1.0 + edge);
        let gain = |(score, count): (f64, f64)| count * (bet * (score - threshold) / threshold).ln_1p();
        // A sum of logarithms may end as infinity or 0, which both compare correctly.
        scores.clone().map(gain).sum::<f64>().exp()
    };
    ODDS_FACTORS.iter().map(capital).sum::<f64>() * risk >= ODDS_FACTORS.len() as f64
}

/// The logarithm of the capital from bets on `high` and against `low`, as a function of the true
/// mean of `low`. That of `high` is greater by `lead`.
pub(super) fn joint_capital(high: &Samples, low: &Samples, lead: f64) -> impl Fn(f64) -> f64 + use<> {
    let (of_high, of_low) = (log_capital(high), log_capital(&low.mirrored()));
    move |mean| of_high(mean + lead) + of_low(1.0 - mean)
}

/// The logarithm of the capital from bets on high scores, as a function of their true mean. One
/// share is not bet, so that many samples of one version cannot ruin the bets on the other.
fn log_capital(samples: &Samples) -> impl Fn(f64) -> f64 + use<> {
    let payout = |factor: f64, score: f64| ((factor - 1.0) * score).ln_1p();
    let sum = |factor: f64| samples.0.iter().map(|(score, count)| count * payout(factor, *score)).sum::<f64>();
    let (bets, count) = (ODDS_FACTORS.map(|factor| (factor, sum(factor))), samples.count());
    move |mean| {
        let gains = bets.map(|(factor, sum)| sum - count * payout(factor, mean));
        let greatest = gains.into_iter().fold(0.0, f64::max);
        let shares = gains.into_iter().chain([0.0]).map(|gain| (gain - greatest).exp());
        greatest + (shares.sum::<f64>() / (gains.len() + 1) as f64).ln()
    }
}

/// The minimum of a convex function, by ternary search.
pub(super) fn minimum(function: impl Fn(f64) -> f64, mut least: f64, mut most: f64) -> f64 {
    while most - least > 1e-10 {
        let third = (most - least) / 3.0;
        if function(least + third) < function(most - third) { most -= third } else { least += third }
    }
    function(least)
}
