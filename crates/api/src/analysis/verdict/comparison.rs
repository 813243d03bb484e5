//! `verdict.compareWithStable`: the candidate is measured against stable instead of a threshold.

use serde_json::Value;

use super::{Evidence, Samples, Standing, VerdictRule, rounded};
use crate::analysis::MetricQuery;
use crate::analysis::placeholders::fill_known;
use crate::analysis::success_condition::SuccessCondition;
use crate::reader::SpecReader;
use serin_base::ids::MetricValue;
use serin_base::object::non_null;

/// The default margin is the share of failures that the condition allows, up to this.
const MAX_DEFAULT_MARGIN: f64 = 0.1;

/// The share of the risk with which pairs may fail an equal candidate. With all of it, almost 2 %
/// of them would be rolled back. Live samples stay below 1 % by themselves.
pub(crate) const RISK_OF_FAILING_PAIRS: f64 = 0.2;

/// The arguments with which a query selects a version, with their values for the candidate and for
/// stable. They are those of the pods' label `track`, of `OMNIA_VARIANT`, and of the pods' names.
pub const VERSION_ARGUMENTS: [(&str, [&str; 2]); 3] =
    [("track", ["canary", "stable"]), ("variant", ["candidate", "stable"]), ("trackPodSuffix", POD_SUFFIXES)];

/// Patterns for what follows the agent's name in the name of a pod. The hash of a ReplicaSet has no
/// vowels, which tells it from the names of other workloads.
pub const POD_SUFFIXES: [&str; 2] = ["-canary-[^-aeiou]+(-[^-]+)?", "(-stable)?-[^-aeiou]+(-[^-]+)?"];

/// What the name of a metric ends with where it stands for the measurements of stable.
pub const STABLE_SUFFIX: &str = " (stable)";

/// `compareWithStable`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StableComparison {
    pub(crate) margin: MetricValue,
    /// What measures the live traffic of stable. `None`: each drawn case goes to both versions.
    pub(crate) live_query: Option<MetricQuery>,
}

/// The samples of both versions.
pub enum ComparedSamples {
    Live { candidate: Samples, stable: Samples },
    Paired(PairCounts),
}

/// How many cases each version has passed, of those that both have got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PairCounts {
    pub total: u32,
    pub candidate: u32,
    pub stable: u32,
    /// The cases that stable has passed and the candidate has failed.
    pub only_stable: u32,
}

impl PairCounts {
    /// One case, and whether each version has passed it.
    pub fn of_case([candidate, stable]: [bool; 2]) -> Self {
        Self {
            total: 1,
            candidate: candidate.into(),
            stable: stable.into(),
            only_stable: (stable && !candidate).into(),
        }
    }

    /// These cases and those of `other`.
    pub fn and(self, other: Self) -> Self {
        Self {
            total: self.total.saturating_add(other.total),
            candidate: self.candidate.saturating_add(other.candidate),
            stable: self.stable.saturating_add(other.stable),
            only_stable: self.only_stable.saturating_add(other.only_stable),
        }
    }
}

impl ComparedSamples {
    /// The means of the candidate and of stable. `None` if one has no samples.
    pub fn means(&self) -> Option<[MetricValue; 2]> {
        let [candidate, stable] = match self {
            Self::Live { candidate, stable } => [candidate.mean(), stable.mean()],
            Self::Paired(pairs) => [pairs.candidate, pairs.stable].map(|it| f64::from(it) / f64::from(pairs.total)),
        };
        Some([MetricValue::new(candidate)?, MetricValue::new(stable)?])
    }

    /// `count` samples of each version with these means, where the results of a case are
    /// independent.
    pub(super) fn example(comparison: &StableComparison, [candidate, stable]: [f64; 2], count: u32) -> Option<Self> {
        let live = |mean| Samples::of_share(mean, count.into());
        if comparison.live_query.is_some() {
            return Some(Self::Live { candidate: live(candidate)?, stable: live(stable)? });
        }
        let [candidate, stable, only_stable] =
            [candidate, stable, stable * (1.0 - candidate)].map(|share| (share * f64::from(count)).round() as u32);
        Some(Self::Paired(PairCounts { total: count, candidate, stable, only_stable }))
    }
}

impl VerdictRule {
    /// What the samples of both versions show. `before` is the standing after the last measurement.
    /// `None` without samples or without a comparison.
    pub fn compare(&self, samples: &ComparedSamples, before: Option<Standing>) -> Option<Evidence> {
        let (margin, [mean, of_stable]) = (self.comparison.as_ref()?.margin.get(), samples.means()?);
        let count = match samples {
            ComparedSamples::Live { candidate, .. } => candidate.count().round(),
            ComparedSamples::Paired(pairs) => pairs.total.into(),
        };
        let shown = self.decide_between(samples, margin);
        let is_outage = self.is_missed_by_both([mean, of_stable]);
        let is_within_margin = self.upright(mean.get()) >= self.upright(of_stable.get()) - margin;
        // While neither version works, their samples are equal whatever the candidate is like.
        let shown = shown.filter(|standing| !is_outage || *standing == Standing::Failed);
        let standing = match self.standing(shown, before, count, is_within_margin && !is_outage) {
            Standing::Undecided if is_outage => Standing::Held,
            standing => standing,
        };
        Some(Evidence { samples: count as u64, mean, standing })
    }

    /// Whether both means are on the wrong side of the threshold.
    pub fn is_missed_by_both(&self, means: [MetricValue; 2]) -> bool {
        means.iter().all(|mean| self.upright(mean.get()) < self.upright(self.threshold.get()))
    }

    pub(super) fn decide_between(&self, samples: &ComparedSamples, margin: f64) -> Option<Standing> {
        let risk = 1.0 - self.confidence.get();
        let upright = |samples: &Samples| if self.is_lower_limit { samples.clone() } else { samples.mirrored() };
        let (passes, fails) = match samples {
            ComparedSamples::Live { candidate, stable } => {
                let (candidate, stable) = (upright(candidate), upright(stable));
                (candidate.show_ahead(&stable, -margin, risk), stable.show_ahead(&candidate, 0.0, risk))
            }
            ComparedSamples::Paired(pairs) => {
                // The score of a pair is (1 + candidate - stable) / 2.
                let [total, candidate, stable, lost] =
                    [pairs.total, pairs.candidate, pairs.stable, pairs.only_stable].map(f64::from);
                let won = (candidate - stable + lost).max(0.0);
                let scores = upright(&Samples::of_counts([(0.0, lost), (0.5, total - lost - won), (1.0, won)]));
                (scores.show_above((1.0 - margin) / 2.0, risk), scores.show_below(0.5, risk * RISK_OF_FAILING_PAIRS))
            }
        };
        passes.then_some(Standing::Passed).or(fails.then_some(Standing::Failed))
    }

    /// What the candidate has to meet, for people: `condition`, or the margin to stable.
    pub(crate) fn requirement(&self, condition: &SuccessCondition) -> SuccessCondition {
        let Some(StableComparison { margin, .. }) = &self.comparison else { return condition.clone() };
        let (operator, sign) = if self.is_lower_limit { (">=", '-') } else { ("<=", '+') };
        condition.written_as(format!("result[0] {operator} stable {sign} {margin}"))
    }
}

impl SpecReader {
    /// `compareWithStable` of the `verdict` of the metric at `path`. Selects the candidate in
    /// `query`.
    pub(super) fn comparison(
        &mut self,
        path: &str,
        verdict: &Value,
        condition: &SuccessCondition,
        query: &mut MetricQuery,
    ) -> Option<StableComparison> {
        let threshold = condition.threshold().get();
        let allowed = rounded(if condition.is_lower_limit() == Some(true) { 1.0 - threshold } else { threshold });
        // The caller reports a condition that allows no failure.
        let default = if allowed > 0.0 { allowed.min(MAX_DEFAULT_MARGIN) } else { MAX_DEFAULT_MARGIN };
        let margin = non_null(non_null(verdict, "/compareWithStable")?, "/margin").map_or(Some(default), Value::as_f64);
        let margin = margin.filter(|margin| *margin > 0.0 && *margin < 1.0).and_then(MetricValue::new);
        if margin.is_none() {
            self.error(
                format!("{path}.verdict.compareWithStable.margin"),
                "must be greater than 0 and less than 1, such as 0.1",
            );
        }
        let mut live_query = query.conversation().is_none().then(|| query.clone());
        for field in query.fields_without(&VERSION_ARGUMENTS.map(|(name, _)| name)) {
            let why = "must select the version to compare, as in track=\"{{args.track}}\"";
            self.error(format!("{path}.provider.{field}"), why);
        }
        if matches!(query, MetricQuery::PrometheusShare { .. } | MetricQuery::Web(_)) {
            for (side, query) in [query].into_iter().chain(&mut live_query).enumerate() {
                let value_of = |name: &str| Some(VERSION_ARGUMENTS.iter().find(|it| it.0 == name)?.1[side]);
                query.texts_mut().into_iter().for_each(|(_, text)| *text = fill_known(text, value_of));
            }
        }
        Some(StableComparison { margin: margin?, live_query })
    }
}
