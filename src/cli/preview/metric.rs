//! A metric in the timeline of a preview.

use jiff::SignedDuration;
use serde::Serialize;

use crate::api::Metric;
use crate::api::duration::render_duration;
use crate::text::{counted, one_line};

/// What an analysis measures. Times are in seconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PreviewedMetric {
    pub(super) metric: String,
    pub(super) count: u32,
    pub(super) interval: i64,
    pub(super) condition: String,
    failure_limit: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    initial_delay: Option<i64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    dry_run: bool,
}

impl PreviewedMetric {
    pub(super) fn of(metric: &Metric) -> Self {
        Self {
            metric: one_line(&metric.name),
            count: metric.count,
            interval: metric.interval.as_secs(),
            condition: one_line(&metric.condition.to_string()),
            failure_limit: metric.failure_limit,
            initial_delay: Some(metric.initial_delay.as_secs()).filter(|delay| *delay > 0),
            dry_run: metric.is_dry_run,
        }
    }

    /// The longest time without a measurement.
    pub(super) fn longest_wait(&self) -> SignedDuration {
        SignedDuration::from_secs(self.interval.max(self.initial_delay.unwrap_or(0)))
    }

    /// What an `analysis` step does with it.
    pub(super) fn in_step(&self) -> String {
        match self.count {
            1 => self.describe("once", ""),
            count => self.describe(&format!("{count} times, every {}", seconds(self.interval)), ""),
        }
    }

    /// What the background analysis does with it.
    pub(super) fn in_background(&self) -> String {
        let when = format!("every {} until the promotion", seconds(self.interval));
        self.describe(&when, &format!(" of the last {}", self.count))
    }

    fn describe(&self, when: &str, window: &str) -> String {
        let Self { metric, condition, .. } = self;
        let delay = self.initial_delay.map(|delay| format!(", starting in {}", seconds(delay))).unwrap_or_default();
        let values = match self.failure_limit {
            _ if self.dry_run => "dry run: no value has".to_owned(),
            0 => "each value has".to_owned(),
            limit => format!("all but {}{window} have", counted(limit, "value")),
        };
        format!("measures {metric} {when}{delay}; {values} to meet {condition}")
    }
}

fn seconds(seconds: i64) -> String {
    render_duration(SignedDuration::from_secs(seconds))
}
