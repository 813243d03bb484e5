//! A metric in the timeline of a preview.

use jiff::SignedDuration;
use serde::Serialize;

use serin_api::VerdictRule;
use serin_api::analysis::Metric;
use serin_api::analysis::verdict::{OnUndecided, rounded};
use serin_api::duration::render_duration;
use serin_base::ids::MetricValue;
use serin_base::text::{counted, one_line};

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
    #[serde(skip_serializing_if = "Option::is_none")]
    verdict: Option<PreviewedVerdict>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_conversations: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pairwise: bool,
}

/// How long a verdict takes.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct PreviewedVerdict {
    confidence: MetricValue,
    max_samples: u32,
    on_undecided: OnUndecided,
    /// In a comparison, the mean that the estimates assume for stable.
    #[serde(skip_serializing_if = "Option::is_none")]
    stable_mean: Option<f64>,
    good: SampleEstimate,
    bad: SampleEstimate,
}

/// About how many samples decide about a candidate with this true mean.
#[derive(Clone, Debug, PartialEq, Serialize)]
struct SampleEstimate {
    mean: f64,
    samples: u32,
}

impl PreviewedVerdict {
    fn of(rule: &VerdictRule) -> Self {
        let [good, bad] = [rule.good_mean(), rule.bad_mean()]
            .map(|mean| SampleEstimate { mean: rounded(mean), samples: rule.samples_needed(mean) });
        let stable_mean = rule.comparison.as_ref().map(|_| good.mean);
        Self {
            stable_mean,
            confidence: rule.confidence,
            max_samples: rule.max_samples,
            on_undecided: rule.on_undecided,
            good,
            bad,
        }
    }

    fn describe(&self, condition: &str) -> String {
        let Self { max_samples, good, bad, .. } = self;
        let then = match self.on_undecided {
            OnUndecided::Hold => "waits for a person",
            OnUndecided::Pass => "passes",
            OnUndecided::Fail => "fails",
        };
        let beside =
            self.stable_mean.map(|mean| format!("if stable has {mean} and as many samples, ")).unwrap_or_default();
        format!(
            "the samples decide on {condition}: {beside}a mean of {} passes after about {}, and one of {} fails after about {}; \
             undecided after {max_samples}, it {then}",
            good.mean,
            counted(good.samples, "sample"),
            bad.mean,
            bad.samples
        )
    }
}

impl PreviewedMetric {
    pub(super) fn of(metric: &Metric) -> Self {
        Self {
            metric: one_line(&metric.name),
            count: metric.count,
            interval: metric.interval.as_secs(),
            condition: one_line(&metric.requirement().to_string()),
            failure_limit: metric.failure_limit,
            initial_delay: Some(metric.initial_delay.as_secs()).filter(|delay| *delay > 0),
            dry_run: metric.is_dry_run,
            has_conversations: metric.query.conversation().is_some(),
            pairwise: metric.query.is_pairwise(),
            verdict: metric.verdict.as_ref().map(PreviewedVerdict::of),
        }
    }

    /// The longest time without a measurement.
    pub(super) fn longest_wait(&self) -> SignedDuration {
        SignedDuration::from_secs(self.interval.max(self.initial_delay.unwrap_or(0)))
    }

    /// What an `analysis` step does with it.
    pub(super) fn in_step(&self) -> String {
        match self.count {
            _ if self.verdict.is_some() => self.describe(&format!("every {}", seconds(self.interval)), ""),
            1 => self.describe("once", ""),
            count => self.describe(&format!("{count} times, every {}", seconds(self.interval)), ""),
        }
    }

    /// What the background analysis does with it.
    pub(super) fn in_background(&self) -> String {
        if self.pairwise {
            return self.in_step();
        }
        let when = format!("every {} until the promotion", seconds(self.interval));
        self.describe(&when, &format!(" of the last {}", self.count))
    }

    fn describe(&self, when: &str, window: &str) -> String {
        let condition = &self.condition;
        let metric =
            if self.has_conversations { format!("{} by test conversations", self.metric) } else { self.metric.clone() };
        let delay = self.initial_delay.map(|delay| format!(", starting in {}", seconds(delay))).unwrap_or_default();
        if let Some(verdict) = self.verdict.as_ref().filter(|_| !self.dry_run) {
            return format!("measures {metric} {when}{delay}; {}", verdict.describe(condition));
        }
        let values = match self.failure_limit {
            _ if self.dry_run => "dry run: no value has".to_owned(),
            0 => "each value has".to_owned(),
            limit => format!("all but {}{window} have", counted(limit, "value")),
        };
        let judge = if self.pairwise && !self.dry_run { ", and the judge must not prefer stable" } else { "" };
        format!("measures {metric} {when}{delay}; {values} to meet {condition}{judge}")
    }
}

fn seconds(seconds: i64) -> String {
    render_duration(SignedDuration::from_secs(seconds))
}
