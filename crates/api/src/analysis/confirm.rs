//! `conversation.confirm`: what the repeated tries of both versions show.
//!
//! [`CaseTries`] decides about one case, and [`PairedTries`] about all cases together.
//! `benches/confirm.rs` measures the error rates of both.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::pairwise::PairTally;
use super::pass_count::PassCount;
use super::verdict::Samples;

/// How often a case runs on each version at most.
pub const MAX_TRIES: u32 = 20;

/// A version keeps failing after so many misses. Fewer can come from one short outage.
const MIN_LEAD: u32 = 7;

/// A version with fewer passes in [`MAX_TRIES`] keeps failing.
const MIN_PASSES: u32 = 3;

/// The chance of calling any case of an unchanged agent broken. The cases share it, so the lead
/// that stable needs grows with their number.
const RISK_OF_CASES: f64 = 0.01;

/// The level of each test of [`PairedTries`]. They overlap, and use only a part of it.
const RISK_OF_EXCESS: f64 = 0.005;

/// A candidate that fails a third of all requests falls behind by one pass in three. Serin drops
/// that suspicion once stable leads by less than one pass in so many.
const PASSES_PER_MISS: u32 = 8;

/// With this allowance for luck, the suspicion is dropped wrongly in under 1 % of releases.
const LUCKY_PASSES: u32 = 3;

/// What the tries of a case show, in the order in which people want to read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CaseFinding {
    /// The candidate keeps failing, and stable passes.
    Broken,
    /// The candidate has missed its only try, or keeps failing without a stable version.
    Failed,
    /// An error has left it untested, and it must not be repeated. A person decides.
    Unanswered,
    FailingOnBoth,
    /// It needs more tries.
    Undecided,
    /// It has passed, and shows a change that needs a review.
    Changed,
    Flaky,
    /// Stable keeps failing, and the candidate passes.
    Fixed,
    Passed,
}

impl CaseFinding {
    pub fn words(self) -> &'static str {
        match self {
            Self::Broken => "broken",
            Self::Failed => "failed",
            Self::Unanswered => "unanswered",
            Self::FailingOnBoth => "failing on both",
            Self::Undecided => "undecided",
            Self::Changed => "changed",
            Self::Flaky => "flaky",
            Self::Fixed => "fixed",
            Self::Passed => "passed",
        }
    }

    /// Whether the case counts against the candidate.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Broken | Self::Failed)
    }

    /// Whether the candidate has shown that it can pass the case.
    pub fn is_pass(self) -> bool {
        matches!(self, Self::Changed | Self::Flaky | Self::Fixed | Self::Passed)
    }
}

/// The tries of one case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseTries {
    pub candidate: PassCount,
    pub stable: PassCount,
}

impl CaseTries {
    /// What they show in a metric with so many `cases`.
    pub fn finding(self, cases: usize) -> CaseFinding {
        let Self { candidate, stable } = self;
        let most = candidate.passed.max(stable.passed);
        if candidate.missed() + stable.missed() == 0 {
            CaseFinding::Passed
        } else if is_behind(candidate, stable, cases) {
            CaseFinding::Broken
        } else if is_behind(stable, candidate, cases) {
            CaseFinding::Fixed
        } else if 2 * candidate.passed.min(stable.passed) > most {
            CaseFinding::Flaky
        } else if candidate.tries < if most == 0 { MIN_LEAD } else { MAX_TRIES } {
            CaseFinding::Undecided
        } else if candidate.passed < MIN_PASSES {
            CaseFinding::FailingOnBoth
        } else {
            CaseFinding::Flaky
        }
    }

    /// Whether stable leads by more than chance explains in any of so many `comparisons`.
    pub fn is_candidate_behind(self, comparisons: usize) -> bool {
        is_behind(self.candidate, self.stable, comparisons)
    }

    /// What the candidate's tries show without a stable version.
    pub fn finding_alone(self, cases: usize) -> CaseFinding {
        let PassCount { passed, tries } = self.candidate;
        if passed == tries {
            CaseFinding::Passed
        } else if passed >= MIN_PASSES || 2 * passed > tries {
            CaseFinding::Flaky
        } else if is_behind(self.candidate, PassCount { passed: tries, tries }, cases) {
            CaseFinding::Failed
        } else {
            CaseFinding::Undecided
        }
    }
}

fn is_behind(version: PassCount, other: PassCount, cases: usize) -> bool {
    other.passed >= version.passed + MIN_LEAD && version.chance_beside(other) * cases as f64 <= RISK_OF_CASES
}

impl fmt::Display for CaseTries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "passed {}", self.candidate)?;
        if self.stable.tries > 0 {
            write!(f, ", stable {}", self.stable)?;
        }
        Ok(())
    }
}

/// What a candidate misses more often than stable, over all cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ExcessKind {
    Answers,
    FirstTries,
    AllTries,
    /// It leaves a measurement without a value. Before 0.8.0, it failed the candidate.
    Throttling,
}

/// A candidate that fails a little everywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExcessMisses {
    pub kind: ExcessKind,
    pub candidate: PassCount,
    pub stable: PassCount,
}

impl fmt::Display for ExcessMisses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let own = format!("{} of {}", self.candidate.missed(), self.candidate.tries);
        let other = format!("{} of {}", self.stable.missed(), self.stable.tries);
        match self.kind {
            ExcessKind::Answers => write!(f, "the candidate gave no answer in {own} tries, stable in {other}"),
            ExcessKind::FirstTries => write!(f, "the candidate failed {own} first tries, stable {other}"),
            ExcessKind::AllTries => write!(f, "the candidate failed {own} tries, stable {other}"),
            ExcessKind::Throttling => {
                write!(f, "HTTP status 429, 503 or 529 for {own} requests, and for {other} of stable")
            }
        }
    }
}

/// Tries of any cases that have gone to both versions.
#[derive(Default)]
pub struct PairedTries {
    counts: CaseTries,
    differences: PairTally,
}

impl PairedTries {
    pub fn add(&mut self, candidate_passes: bool, stable_passes: bool) {
        self.counts.candidate.add(candidate_passes);
        self.counts.stable.add(stable_passes);
        self.differences.losses += u32::from(stable_passes && !candidate_passes);
        self.differences.wins += u32::from(candidate_passes && !stable_passes);
    }

    /// Whether the candidate is behind, and these tries are too few to call that chance.
    pub fn needs_more(&self) -> bool {
        let lead = self.differences.losses.saturating_sub(self.differences.wins);
        lead > 0 && self.counts.stable.passed < (lead + LUCKY_PASSES) * PASSES_PER_MISS
    }

    /// Whether these tries are too few to clear a candidate, even if it has missed none.
    pub fn are_few(&self) -> bool {
        self.counts.stable.tries < LUCKY_PASSES * PASSES_PER_MISS
    }

    /// The counts, if the candidate misses significantly more of these tries.
    pub fn excess(&self, kind: ExcessKind) -> Option<ExcessMisses> {
        let is_significant = if kind == ExcessKind::FirstTries {
            self.differences.chance_if_equal() <= RISK_OF_EXCESS
        } else {
            // The results decide which cases are repeated. Betting stays valid, because each
            // difference between equal versions is still a coin toss.
            let total = f64::from(self.differences.total());
            Samples::of_share(f64::from(self.differences.wins) / total, total)?.show_below(0.5, RISK_OF_EXCESS)
        };
        is_significant.then_some(ExcessMisses { kind, candidate: self.counts.candidate, stable: self.counts.stable })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn tries(candidate: u32, stable: u32, tries: u32) -> CaseTries {
        CaseTries { candidate: PassCount { passed: candidate, tries }, stable: PassCount { passed: stable, tries } }
    }

    /// The exact chance that a case with these pass rates is called broken.
    fn chance_of_broken(candidate: f64, stable: f64, cases: usize) -> f64 {
        let mut open = BTreeMap::from([((0, 0), 1.0)]);
        let mut broken = 0.0;
        for count in 1..=MAX_TRIES {
            for ((own, other), chance) in std::mem::take(&mut open) {
                for (own, chance) in [(own + 1, chance * candidate), (own, chance * (1.0 - candidate))] {
                    for (other, chance) in [(other + 1, chance * stable), (other, chance * (1.0 - stable))] {
                        match tries(own, other, count).finding(cases) {
                            CaseFinding::Undecided => *open.entry((own, other)).or_default() += chance,
                            CaseFinding::Broken => broken += chance,
                            _ => {}
                        }
                    }
                }
            }
        }
        assert!(open.is_empty(), "the repeats have a bound");
        broken
    }

    #[test]
    fn false_alarms_do_not_grow_with_the_number_of_cases_at_any_pass_rate() {
        for cases in [1, 10, 40, 200, 500] {
            for rate in [0.1, 0.25, 0.4, 0.5, 0.75, 0.9] {
                assert!(chance_of_broken(rate, rate, cases) * (cases as f64) < 0.012, "{cases} cases at {rate}");
            }
        }
    }

    #[test]
    fn a_case_is_found_more_often_the_more_reliably_it_breaks() {
        let percent = |(candidate, stable)| (100.0 * chance_of_broken(candidate, stable, 40)).round() as u32;
        assert_eq!([(0.0, 1.0), (0.0, 0.75), (0.1, 1.0), (0.25, 1.0), (0.5, 1.0)].map(percent), [100, 100, 89, 67, 18]);
    }

    #[test]
    fn the_lead_grows_with_the_number_of_cases() {
        let lead = |cases| (1..).find(|count| tries(0, *count, *count).finding(cases) == CaseFinding::Broken).unwrap();
        assert_eq!([1, 34, 35, 128, 129, 486, 487].map(lead), [7, 7, 8, 8, 9, 9, 10]);
    }

    #[test]
    fn without_stable_each_case_is_decided_within_the_bound() {
        assert_eq!(tries(0, 0, 7).finding_alone(1), CaseFinding::Failed);
        assert_eq!(tries(2, 0, 3).finding_alone(1), CaseFinding::Flaky);
        assert!((0..=MAX_TRIES).all(|passed| tries(passed, 0, MAX_TRIES).finding_alone(500) != CaseFinding::Undecided));
    }
}
