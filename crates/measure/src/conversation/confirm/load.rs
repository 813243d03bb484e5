//! How many cases run at the same time. Stable serves users, so the number starts low, and rises
//! towards `concurrency` only while both versions keep up. Pure.

use std::time::Duration;

use serin_api::analysis::conversation::DEFAULT_CONCURRENCY;

/// The number at the start, and the least to which it falls.
const FLOOR: usize = DEFAULT_CONCURRENCY as usize;

/// An app at its capacity takes twice as long for twice the load.
const SLOWDOWN: f64 = 1.4;

/// The latency of a model varies widely, so a slowdown must exceed so many standard errors.
const MARGIN: f64 = 1.5;

/// Added to each latency, because the jitter of instant answers says nothing about load.
const JITTER: Duration = Duration::from_millis(20);

/// Vendors fail some requests under any load. More than one try in so many is overload.
const TRIES_PER_ERROR: usize = 8;

/// What one try has cost.
pub(super) struct LoadSample {
    /// The limit when it started.
    pub(super) width: usize,
    /// The mean latency of the answers of the candidate, and of stable.
    pub(super) latencies: [Option<Duration>; 2],
    /// Whether a version has refused a request or given no answer.
    pub(super) has_error: bool,
}

pub(crate) struct LoadLimit {
    width: usize,
    /// Whether the app has been overloaded, so that the limit no longer doubles.
    is_cautious: bool,
    /// All tries at [`FLOOR`].
    baseline: Wave,
    /// The tries since the last change.
    wave: Wave,
}

#[derive(Default)]
struct Wave {
    tries: usize,
    errors: usize,
    /// The logarithms of the latencies of each version.
    latencies: [Vec<f64>; 2],
}

impl Default for LoadLimit {
    fn default() -> Self {
        Self { width: FLOOR, is_cautious: false, baseline: Wave::default(), wave: Wave::default() }
    }
}

impl LoadLimit {
    pub(super) fn width(&self, concurrency: usize) -> usize {
        self.width.min(concurrency)
    }

    pub(super) fn add(&mut self, sample: &LoadSample, concurrency: usize) {
        if sample.width == FLOOR {
            self.baseline.add(sample);
        }
        if sample.width != self.width {
            return;
        }
        self.wave.add(sample);
        let has_errors = self.wave.errors > (self.width / TRIES_PER_ERROR).max(1);
        if !has_errors && self.wave.tries < self.width {
            return;
        }
        let is_slower = |side: usize| is_slower(&self.wave.latencies[side], &self.baseline.latencies[side]);
        let next = if has_errors || self.width > FLOOR && (is_slower(0) || is_slower(1)) {
            self.is_cautious = true;
            self.width / 2
        } else if self.is_cautious {
            self.width + 1
        } else {
            self.width * 2
        };
        self.width = next.min(concurrency).max(FLOOR);
        self.wave = Wave::default();
    }
}

impl Wave {
    fn add(&mut self, sample: &LoadSample) {
        self.tries += 1;
        self.errors += usize::from(sample.has_error);
        for (all, latency) in self.latencies.iter_mut().zip(sample.latencies) {
            all.extend(latency.map(|latency| (latency + JITTER).as_secs_f64().ln()));
        }
    }
}

fn is_slower(now: &[f64], before: &[f64]) -> bool {
    if now.is_empty() || before.is_empty() {
        return false;
    }
    let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len() as f64;
    let variance_of_mean = |values: &[f64]| {
        let middle = mean(values);
        values.iter().map(|value| (value - middle).powi(2)).sum::<f64>() / (values.len() as f64).powi(2)
    };
    let error = (variance_of_mean(now) + variance_of_mean(before)).sqrt();
    mean(now) - mean(before) > SLOWDOWN.ln() + MARGIN * error
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit after each wave, if stable needs `seconds` at a width. `None`: it fails.
    fn widths(concurrency: usize, seconds: impl Fn(usize) -> Option<u64>) -> Vec<usize> {
        let mut limit = LoadLimit::default();
        let mut wave = || {
            let width = limit.width(concurrency);
            let latencies = [Some(8), seconds(width)].map(|seconds| seconds.map(Duration::from_secs));
            for _ in 0..width {
                limit.add(&LoadSample { width, latencies, has_error: latencies[1].is_none() }, concurrency);
            }
            width
        };
        Vec::from_iter((0..7).map(|_| wave()))
    }

    #[test]
    fn the_limit_rises_only_while_both_versions_keep_up() {
        assert_eq!(widths(16, |_| Some(8)), [4, 8, 16, 16, 16, 16, 16]);
        assert_eq!(widths(2, |_| Some(8)), [2; 7]);
        assert_eq!(widths(16, |width| Some(8 * width as u64)), [4, 8, 4, 5, 6, 4, 5]);
        assert_eq!(widths(16, |width| (width <= 9).then_some(8)), [4, 8, 16, 8, 9, 10, 5]);
    }
}
