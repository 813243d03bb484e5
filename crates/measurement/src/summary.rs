//! The measurements of a metric in numbers, as commit messages show them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use serin_api::analysis::several_series::SeveralSeries;
use serin_base::ids::MetricValue;

/// Where in a rollout an analysis runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnalysisPlace {
    /// The step with this number, from 1.
    Step(usize),
    Background,
}

/// Stored data has a field `step`, in which 0 is the background analysis.
impl AnalysisPlace {
    pub fn from_stored(step: usize) -> Self {
        if step == 0 { Self::Background } else { Self::Step(step) }
    }

    pub fn to_stored(self) -> usize {
        match self {
            Self::Step(number) => number,
            Self::Background => 0,
        }
    }
}

impl fmt::Display for AnalysisPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Step(number) => number.fmt(f),
            Self::Background => f.write_str("background"),
        }
    }
}

/// The measurements of one metric in an `analysis` step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetricSummary {
    /// The number of the step, from 1. The background analysis has 0.
    pub step: usize,
    /// The name of the metric.
    pub name: String,
    /// `successCondition`.
    pub condition: String,
    /// How many measurements have passed.
    pub passed: u32,
    /// How many measurements have failed.
    pub failed: u32,
    /// The last value.
    pub last: MetricValue,
    /// The greatest number of series that the query has returned, if more than one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<u32>,
}

impl MetricSummary {
    /// Adds this to the summary of the same metric in `all`.
    pub fn add_to(self, all: &mut Vec<Self>) {
        let is_same =
            |other: &&mut Self| (other.step, &other.name, &other.condition) == (self.step, &self.name, &self.condition);
        match all.iter_mut().find(is_same) {
            Some(known) => {
                known.passed = known.passed.saturating_add(self.passed);
                known.failed = known.failed.saturating_add(self.failed);
                known.last = self.last;
                known.series = known.series.max(self.series);
            }
            None => all.push(self),
        }
    }

    /// Says which metrics have left out series. Steps with the same metric share one warning.
    pub fn warnings(all: &[Self]) -> Vec<String> {
        let mut most = BTreeMap::new();
        for Self { name, series, .. } in all {
            let known = most.entry(name).or_default();
            *known = (*series).max(*known);
        }
        most.into_iter().filter_map(|(name, series)| Some(format!("{name}: {}", SeveralSeries(series?)))).collect()
    }
}
