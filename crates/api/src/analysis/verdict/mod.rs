//! `verdict` of a metric: measures until the samples show on which side of the threshold their true
//! mean is.

mod betting;
pub mod comparison;
#[cfg(test)]
mod tests;

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::analysis::metric_providers::MetricQuery;
use crate::analysis::pairwise::sequential::SequentialTest;
use crate::analysis::success_condition::SuccessCondition;
use crate::reader::SpecReader;
use serin_base::ids::MetricValue;
use serin_base::object::non_null;
use serin_base::text::counted;

pub use betting::Samples;
use comparison::{ComparedSamples, StableComparison};

const DEFAULT_CONFIDENCE: f64 = 0.95;

const DEFAULT_MAX_SAMPLES: u32 = 300;

/// Each sample of a `conversation` costs money.
const MAX_CONVERSATIONS: u32 = 2000;

/// How many cases Serin draws between two looks at the samples. More would go on long after the
/// verdict is clear, and fewer would need many intervals.
pub const DRAWS: u32 = 20;

/// session-api lists no more sessions.
const MAX_SESSIONS: u32 = 10_000;

/// `verdict` of a metric, with the threshold of its `successCondition`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerdictRule {
    pub confidence: MetricValue,
    pub max_samples: u32,
    pub on_undecided: OnUndecided,
    pub comparison: Option<StableComparison>,
    threshold: MetricValue,
    /// Whether a good candidate has a mean above the threshold.
    is_lower_limit: bool,
}

/// The fields that each kind of `verdict` has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerdictLimits {
    pub confidence: MetricValue,
    pub max_samples: u32,
    pub on_undecided: OnUndecided,
}

/// What follows if `maxSamples` have not decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum OnUndecided {
    /// The rollout waits for a person.
    Hold,
    Pass,
    Fail,
}

impl OnUndecided {
    /// Whether a metric fails with this standing.
    pub fn fails(self, standing: Standing) -> bool {
        standing == Standing::Failed || standing == Standing::Undecided && self == Self::Fail
    }
}

/// What all samples of a metric so far show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The number of samples.
    pub samples: u64,
    pub mean: MetricValue,
    /// What follows from them.
    pub standing: Standing,
}

/// Where a metric with a `verdict` stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Standing {
    /// The mean meets the condition, which may be chance.
    LeansToPass,
    /// The mean does not meet the condition, which may be chance.
    LeansToFail,
    /// The true mean meets the condition.
    Passed,
    /// The true mean does not meet the condition.
    Failed,
    /// `maxSamples` have shown neither, and `onUndecided` passes or fails the metric.
    Undecided,
    /// `maxSamples` have shown neither, and the rollout waits for a person.
    Held,
}

impl Standing {
    /// For people.
    pub fn words(self) -> &'static str {
        match self {
            Self::LeansToPass => "leans towards passing",
            Self::LeansToFail => "leans towards failing",
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Undecided | Self::Held => "undecided",
        }
    }

    /// Whether more samples are needed.
    pub fn is_open(self) -> bool {
        matches!(self, Self::LeansToPass | Self::LeansToFail)
    }
}

impl VerdictRule {
    /// What `samples` show. `before` is the standing after the last measurement. `None` without
    /// samples.
    pub fn weigh(&self, samples: &Samples, before: Option<Standing>) -> Option<Evidence> {
        let (mean, count) = (MetricValue::new(samples.mean())?, samples.count().round());
        let looks_good = self.upright(mean.get()) >= self.upright(self.threshold.get());
        Some(Evidence {
            samples: count as u64,
            mean,
            standing: self.standing(self.decide(samples), before, count, looks_good),
        })
    }

    /// The standing after `count` samples, which may have `shown` a verdict.
    fn standing(&self, shown: Option<Standing>, before: Option<Standing>, count: f64, looks_good: bool) -> Standing {
        match shown {
            Some(standing) => standing,
            // A verdict holds from the first moment at which the samples show it.
            None if before == Some(Standing::Passed) => Standing::Passed,
            None if count >= f64::from(self.max_samples) => match self.on_undecided {
                OnUndecided::Hold => Standing::Held,
                OnUndecided::Pass | OnUndecided::Fail => Standing::Undecided,
            },
            None if looks_good => Standing::LeansToPass,
            None => Standing::LeansToFail,
        }
    }

    /// A mean on a scale on which more is better.
    fn upright(&self, mean: f64) -> f64 {
        if self.is_lower_limit { mean } else { -mean }
    }

    fn decide(&self, samples: &Samples) -> Option<Standing> {
        let (threshold, risk) = (self.threshold.get(), 1.0 - self.confidence.get());
        let is_above = samples.show_above(threshold, risk);
        let standing = if is_above == self.is_lower_limit { Standing::Passed } else { Standing::Failed };
        (is_above || samples.show_below(threshold, risk)).then_some(standing)
    }

    /// Whether the metric fails with this standing.
    pub fn fails(&self, standing: Standing) -> bool {
        self.on_undecided.fails(standing)
    }

    /// The mean of a candidate that goes wrong `factor` times as often as the threshold allows. It
    /// is at most halfway to always.
    fn example(&self, factor: f64) -> f64 {
        let mirrored = |share: f64| if self.is_lower_limit { 1.0 - share } else { share };
        let allowed = mirrored(self.threshold.get());
        mirrored((allowed * factor).min(allowed.midpoint(1.0)))
    }

    /// The mean of a candidate that never goes wrong.
    pub fn perfect_mean(&self) -> f64 {
        self.example(0.0)
    }

    /// The mean of a candidate that goes wrong half as often as it may.
    pub fn good_mean(&self) -> f64 {
        self.example(0.5)
    }

    /// The mean of a candidate that goes wrong twice as often as it may. In a comparison, it is
    /// worse than [`Self::good_mean`] by twice the margin.
    pub fn bad_mean(&self) -> f64 {
        let worse = |it: &StableComparison| (self.good_mean() - self.upright(2.0 * it.margin.get())).clamp(0.0, 1.0);
        self.comparison.as_ref().map_or_else(|| self.example(2.0), worse)
    }

    /// About how many scores of 0 or 1 decide about a candidate with this true mean. In a
    /// comparison, stable has [`Self::good_mean`] and as many samples.
    pub fn samples_needed(&self, mean: f64) -> u32 {
        let decides = |count: u32| match &self.comparison {
            None => Samples::of_share(mean, count.into()).is_some_and(|it| self.decide(&it).is_some()),
            Some(comparison) => ComparedSamples::example(comparison, [mean, self.good_mean()], count)
                .is_some_and(|it| self.decide_between(&it, comparison.margin.get()).is_some()),
        };
        let (mut too_few, mut enough) = (0, u32::MAX);
        while enough - too_few > 1 {
            let middle = too_few.midpoint(enough);
            *(if decides(middle) { &mut enough } else { &mut too_few }) = middle;
        }
        enough
    }
}

impl Evidence {
    /// For people. `of_stable` is the mean that the candidate is compared with.
    pub fn describe(&self, of_stable: Option<MetricValue>) -> String {
        let standing = self.standing.words();
        let stable = of_stable.map(|mean| format!(" (stable {})", rounded(mean.get()))).unwrap_or_default();
        format!("{}, mean {}{stable}, {standing}", counted(self.samples, "sample"), rounded(self.mean.get()))
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(None))
    }
}

/// A share with three significant digits.
pub fn rounded(share: f64) -> f64 {
    format!("{share:.2e}").parse().unwrap_or(share)
}

impl SpecReader {
    /// `verdict` of the `metric` at `path`. With `pairwise`, it becomes a part of the `query`,
    /// because one measurement then runs all cases that it needs.
    pub(super) fn verdict(
        &mut self,
        path: &str,
        metric: &Value,
        condition: &SuccessCondition,
        query: &mut MetricQuery,
    ) -> Option<VerdictRule> {
        let value = non_null(metric, "/verdict")?;
        if let MetricQuery::Conversation(conversation) = query
            && let Some(pairwise) = &mut conversation.pairwise
        {
            pairwise.verdict = self.sequential_test(path, metric);
            return None;
        }
        let most = match query {
            MetricQuery::Conversation(_) => MAX_CONVERSATIONS,
            MetricQuery::ArenaEval { .. } => MAX_SESSIONS,
            MetricQuery::PrometheusShare { .. } => u32::MAX,
            MetricQuery::Prometheus { .. } => {
                self.error(format!("{path}.provider.prometheus"), "`verdict` needs samples; set `totalQuery`");
                return None;
            }
            MetricQuery::Web(web) if web.total.is_some() => u32::MAX,
            MetricQuery::Web(_) => {
                let why = "`verdict` needs samples, and the provider `web` has none without `totalPath`";
                self.error(format!("{path}.verdict"), why);
                return None;
            }
        };
        let (threshold, is_lower_limit) = (condition.threshold(), condition.is_lower_limit());
        if is_lower_limit.is_none() || threshold.get() <= 0.0 || threshold.get() >= 1.0 {
            let why = "`verdict` needs one of < <= > >=, and a number that is greater than 0 and less than 1";
            self.error(format!("{path}.successCondition"), why);
        }
        let comparison = self.comparison(path, value, condition, query);
        let VerdictLimits { confidence, max_samples, on_undecided } = self.verdict_limits(path, metric, most)?;
        Some(VerdictRule {
            confidence,
            max_samples,
            on_undecided,
            comparison,
            threshold,
            is_lower_limit: is_lower_limit?,
        })
    }

    /// The `verdict` of a `metric` with `pairwise`.
    fn sequential_test(&mut self, path: &str, metric: &Value) -> Option<SequentialTest> {
        if !metric["verdict"]["compareWithStable"].is_null() {
            self.error(
                format!("{path}.verdict.compareWithStable"),
                "`pairwise` already compares with stable; remove this",
            );
        }
        let test = SequentialTest(self.verdict_limits(path, metric, MAX_CONVERSATIONS)?);
        if test.0.max_samples < test.min_losses() {
            let why = format!("must be at least {}, because fewer losses fail no candidate", test.min_losses());
            self.error(format!("{path}.verdict.maxSamples"), why);
        }
        Some(test)
    }

    fn verdict_limits(&mut self, path: &str, metric: &Value, most: u32) -> Option<VerdictLimits> {
        let value = &metric["verdict"];
        let confidence = non_null(value, "/confidence").map_or(Some(DEFAULT_CONFIDENCE), Value::as_f64);
        let confidence = confidence.filter(|it| (0.5..1.0).contains(it)).and_then(MetricValue::new);
        if confidence.is_none() {
            self.error(format!("{path}.verdict.confidence"), "must be at least 0.5 and less than 1, such as 0.95");
        }
        let path = |field: &str| format!("{path}.verdict.{field}");
        let max_samples = self.bounded(path("maxSamples"), non_null(value, "/maxSamples"), DEFAULT_MAX_SAMPLES, most);
        let choices = [("hold", OnUndecided::Hold), ("pass", OnUndecided::Pass), ("fail", OnUndecided::Fail)];
        let on_undecided = self.choice(path("onUndecided"), value.get("onUndecided"), &choices);
        Some(VerdictLimits {
            confidence: confidence?,
            max_samples: max_samples?,
            on_undecided: match on_undecided {
                // A dry run holds nothing.
                None | Some(OnUndecided::Hold) if metric["dryRun"] == true => OnUndecided::Pass,
                chosen => chosen.unwrap_or(OnUndecided::Hold),
            },
        })
    }
}
