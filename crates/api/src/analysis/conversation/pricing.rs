//! What the tokens of an answer cost.

use super::TokenCounts;
use crate::reader::SpecReader;
use serin_base::ids::MetricValue;
use serin_base::object::{Kind, Object, ObjectKey};

/// The name of the Provider that answers, among those of an agent.
const DEFAULT_PROVIDER: &str = "default";

/// `pricing` of a Provider: the prices of 1000 tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pricing {
    input: MetricValue,
    output: MetricValue,
}

impl Pricing {
    /// The Provider whose prices count, among `providers` with their names in an agent.
    ///
    /// # Errors
    /// If there is none, or if the tokens could be of several.
    pub fn provider_among<T>(providers: impl IntoIterator<Item = (String, T)>) -> Result<T, String> {
        let providers = Vec::from_iter(providers);
        let is_only = providers.len() == 1;
        let found = providers.into_iter().find(|(name, _)| is_only || name == DEFAULT_PROVIDER);
        let why = || format!("`cost` needs an agent with one Provider, or with one named {DEFAULT_PROVIDER:?}");
        found.map(|(_, provider)| provider).ok_or_else(why)
    }

    /// The Provider whose prices count for the spec of an AgentRuntime.
    ///
    /// # Errors
    /// As [`Self::provider_among`].
    pub fn provider_of(agent: &Object) -> Result<ObjectKey, String> {
        let references = SpecReader::default().provider_refs("", agent.at("/spec/providers")).into_iter();
        Self::provider_among(references.map(|it| {
            (it.name, ObjectKey::new(Kind::PROVIDER, it.namespace.as_deref().unwrap_or(agent.namespace()), it.provider))
        }))
    }

    /// Reads a Provider.
    ///
    /// # Errors
    /// If a price is missing.
    pub fn read(provider: &Object) -> Result<Self, String> {
        let price = |field: &str| {
            let price = provider.spec()["pricing"][field].as_str().and_then(|text| text.trim().parse().ok());
            let price = price.and_then(MetricValue::new).filter(|price| price.get() >= 0.0);
            price.ok_or_else(|| {
                format!("`cost` needs a number in spec.pricing.{field} of Provider {:?}", provider.name())
            })
        };
        Ok(Self { input: price("inputCostPer1K")?, output: price("outputCostPer1K")? })
    }

    /// `None` if a count is missing. A server that does not count reports 0 for both.
    pub fn cost(self, tokens: TokenCounts) -> Option<f64> {
        let (input, output) = tokens.input.zip(tokens.output).filter(|counts| *counts != (0, 0))?;
        Some((input as f64 * self.input.get() + output as f64 * self.output.get()) / 1000.0)
    }
}
