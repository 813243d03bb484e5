//! The field `pairwise` of `provider.conversation`.

use serde_json::Value;

use super::sequential::SequentialTest;
use crate::analysis::conversation::ChatProtocol;
use crate::analysis::success_condition::SuccessCondition;
use crate::reader::SpecReader;
use serin_base::ids::MetricValue;
use serin_base::object::non_null;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PairwiseSettings {
    pub purpose: String,
    /// Whether the judge gets the prompt of stable.
    pub includes_prompt: bool,
    pub max_token_ratio: Option<MetricValue>,
    /// `verdict` of the metric. `None`: all cases run, and the sign test decides.
    pub verdict: Option<SequentialTest>,
}

impl PairwiseSettings {
    /// What the candidate's tokens, divided by those of stable, have to meet.
    pub fn token_condition(&self) -> Option<SuccessCondition> {
        SuccessCondition::parse(&format!("result[0] <= {}", self.max_token_ratio?.get())).ok()
    }
}

impl SpecReader {
    /// `pairwise` of the `conversation` at `path`.
    pub(in crate::analysis) fn pairwise(
        &mut self,
        path: &str,
        conversation: &Value,
        protocol: Option<&ChatProtocol>,
    ) -> Option<PairwiseSettings> {
        let value = non_null(conversation, "/pairwise")?;
        let purpose = self.name(path, conversation, "/pairwise/purpose");
        if conversation["judge"].is_null() {
            self.error(format!("{path}.pairwise"), "needs a judge; add `judge: {providerRef: {name: NAME}}`");
        }
        let ratio = &value["maxTokenRatio"];
        let max_token_ratio = ratio.as_f64().filter(|ratio| *ratio > 0.0).and_then(MetricValue::new);
        let field = format!("{path}.pairwise.maxTokenRatio");
        if !ratio.is_null() && max_token_ratio.is_none() {
            self.error(field, "must be a number greater than 0, such as 1.5");
        } else if !ratio.is_null() && protocol.is_some_and(|protocol| !protocol.shows_tokens()) {
            let why = "needs token counts; use `protocol: http` with `inputTokensPath` and `outputTokensPath`";
            self.error(field, why);
        }
        let includes_prompt = value["includePrompt"] == true;
        Some(PairwiseSettings { purpose, includes_prompt, max_token_ratio, verdict: None })
    }
}
