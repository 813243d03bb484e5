//! The `serin_analysis_*` metrics: the last value of each metric of an analysis, the threshold in
//! its condition, and errors.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::agent_family::AgentFamily;
use serin_base::ids::{AgentKey, MetricValue};

type FloatGauge = Gauge<f64, AtomicU64>;

/// The metric families. A clone shares its values with the original.
#[derive(Clone, Default)]
pub(crate) struct AnalysisMetrics {
    value: AgentFamily<4, FloatGauge>,
    threshold: AgentFamily<4, FloatGauge>,
    errors: AgentFamily<3, Counter>,
}

impl AnalysisMetrics {
    /// Registers the families in a registry with the prefix `serin_analysis`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register("value", "Last value of a metric", metrics.value.family());
        registry.register("threshold", "Threshold in the condition of a metric", metrics.threshold.family());
        // The library appends `_total` to the names of counters.
        registry.register("errors", "Measurements without a value", metrics.errors.family());
        metrics
    }

    pub(super) fn measured(
        &self,
        agent: &AgentKey,
        template: &str,
        metric: &str,
        value: MetricValue,
        threshold: MetricValue,
    ) {
        let labels = [("template", template), ("metric", metric)];
        self.value.of(agent, labels).set(value.get());
        self.threshold.of(agent, labels).set(threshold.get());
    }

    pub(super) fn failed(&self, agent: &AgentKey, metric: &str) {
        self.errors.of(agent, [("metric", metric)]).inc();
    }

    /// Removes all series of an agent.
    pub(super) fn forget(&self, agent: &AgentKey) {
        self.value.forget(agent);
        self.threshold.forget(agent);
        self.errors.forget(agent);
    }
}
