//! How often a version has passed, and whether that is less often than another.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassCount {
    pub passed: u32,
    pub tries: u32,
}

impl PassCount {
    pub fn add(&mut self, has_passed: bool) {
        self.passed += u32::from(has_passed);
        self.tries += 1;
    }

    pub fn missed(self) -> u32 {
        self.tries.saturating_sub(self.passed)
    }

    /// The chance of at least this share of all misses, if the `other` version is equal. This is
    /// Fisher's exact test.
    pub fn chance_beside(self, other: Self) -> f64 {
        let missed = self.missed() + other.missed();
        let all = ln_choices(self.tries + other.tries, missed);
        let chance = |own: u32| (ln_choices(self.tries, own) + ln_choices(other.tries, missed - own) - all).exp();
        (self.missed()..=missed.min(self.tries)).map(chance).sum()
    }
}

fn ln_choices(all: u32, some: u32) -> f64 {
    (0..some).map(|taken| (f64::from(all - taken) / f64::from(taken + 1)).ln()).sum()
}

impl fmt::Display for PassCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.passed, self.tries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chance_is_that_of_the_tea_tasting_experiment() {
        let count = |passed| PassCount { passed, tries: 4 };
        let in_seventy = |passed| (70.0 * count(passed).chance_beside(count(4 - passed))).round() as u32;
        assert_eq!([0, 1, 4].map(in_seventy), [1, 17, 70]);
    }
}
