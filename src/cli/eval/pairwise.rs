//! The result of `pairwise` in the output of `serin eval`.

use serde::Serialize;

use serin_api::Standing;
use serin_base::ids::MetricValue;
use serin_base::text::render_columns;
use serin_measure::conversation::{JudgedPair, PairwiseTask, sum_up_pairs};
use serin_measurement::pairwise::{ComparedCase, PairwiseResult};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PairwiseReport {
    /// Without its cases.
    #[serde(flatten)]
    result: PairwiseResult,
    worse: bool,
    detectable_percent: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    exceeds_token_ratio: bool,
    /// Whether a rollout would not go on.
    #[serde(skip)]
    pub(super) fails: bool,
    #[serde(skip)]
    worst: Vec<ComparedCase>,
}

impl PairwiseReport {
    pub(super) fn new(task: PairwiseTask<'_>, pairs: &[JudgedPair]) -> Self {
        let verdict = task.settings.verdict;
        let result = sum_up_pairs(pairs, verdict);
        let tokens = task.settings.token_condition().zip(result.token_ratio());
        let exceeds_token_ratio = tokens.is_some_and(|(condition, ratio)| !condition.is_met_by(ratio));
        let stops = result.fails(verdict) || result.standing == Some(Standing::Held) || exceeds_token_ratio;
        Self {
            worse: result.is_worse(),
            detectable_percent: if verdict.is_none() { result.detectable_percent() } else { None },
            exceeds_token_ratio,
            fails: stops,
            worst: result.clone().into_worst().collect(),
            result: PairwiseResult { cases: Vec::new(), ..result },
        }
    }

    pub(super) fn summary(&self) -> String {
        if self.worse {
            format!("worse than the baseline: {}", self.result)
        } else if self.exceeds_token_ratio {
            let ratio = self.result.token_ratio().unwrap_or(MetricValue::ZERO);
            format!("the token ratio {ratio} exceeds maxTokenRatio: {}", self.result)
        } else {
            self.result.to_string()
        }
    }

    /// The worst cases, with both answers.
    pub(super) fn details(&self) -> String {
        let describe = |case: &ComparedCase| {
            let rows = ["message", "baseline says", "agent says", "reason"].into_iter().zip(case.texts()?);
            let rows = Vec::from_iter(rows.map(|(label, text)| [format!("  {label}"), text.to_owned()]));
            Some(format!("\nlost: {}\n{}", case.name, render_columns(&rows)))
        };
        self.worst.iter().filter_map(describe).collect()
    }
}
