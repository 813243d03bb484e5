//! Tests the mean of scores from 0 to 1 by betting (Waudby-Smith and Ramdas, arXiv 2010.09686).
//!
//! A player bets a share of their capital on each score being above the threshold. If the true mean
//! is not above it, the chance that the capital ever grows by `1 / a` is at most `a`. That holds
//! however often Serin looks, and in any order of the scores.

/// Each bet wins most if the odds of a good score are this many times those at the threshold. Small
/// factors find small differences in many samples, and large ones find large differences early.
const ODDS_FACTORS: [f64; 5] = [1.1, 1.5, 2.25, 4.0, 16.0];

/// Scores from 0 to 1, each with how often it occurs. Prometheus counts in fractions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Samples(Vec<(f64, f64)>);

/// The constructors refuse NaN.
impl Eq for Samples {}

impl Samples {
    /// `total` samples, of which the share `mean` has the score 1 and the others have 0.
    pub(crate) fn of_share(mean: f64, total: f64) -> Option<Self> {
        let is_valid = (0.0..=1.0).contains(&mean) && total.is_finite() && total >= 0.0;
        is_valid.then(|| Self(vec![(1.0, mean * total), (0.0, (1.0 - mean) * total)]))
    }

    /// One sample for each score. `None` if a score is not from 0 to 1.
    pub(crate) fn of_scores(scores: impl IntoIterator<Item = f64>) -> Option<Self> {
        let once = |score: f64| (0.0..=1.0).contains(&score).then_some((score, 1.0));
        scores.into_iter().map(once).collect::<Option<_>>().map(Self)
    }

    /// These samples and those of `other`.
    pub(crate) fn and(mut self, other: &Self) -> Self {
        self.0.extend(&other.0);
        self
    }

    pub(crate) fn count(&self) -> f64 {
        self.0.iter().map(|(_, count)| count).sum()
    }

    /// NaN without samples.
    pub(crate) fn mean(&self) -> f64 {
        self.0.iter().map(|(score, count)| score * count).sum::<f64>() / self.count()
    }

    /// Whether the true mean is above `threshold`, with at most `risk` of an error.
    pub(super) fn show_above(&self, threshold: f64, risk: f64) -> bool {
        wins(self.0.iter().copied(), threshold, risk)
    }

    /// Whether the true mean is below `threshold`, with at most `risk` of an error.
    pub(super) fn show_below(&self, threshold: f64, risk: f64) -> bool {
        wins(self.0.iter().map(|(score, count)| (1.0 - score, *count)), 1.0 - threshold, risk)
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
