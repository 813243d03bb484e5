//! All metrics of the process.

use std::sync::Arc;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::analysis_metrics::AnalysisMetrics;
use super::problem_metrics::ProblemMetrics;
use super::progress_metrics::ProgressMetrics;
use super::rollout_metrics::RolloutMetrics;
use super::sync_metrics::SyncMetrics;
use serin_base::ids::AgentKey;

/// The content type of [`Metrics::render`].
pub(crate) const OPENMETRICS_CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The labels of a series. Values must come from small sets: never messages, commits or pods.
pub(super) type Labels<const N: usize> = [(&'static str, String); N];

/// All metrics of the process. A clone shares its values with the original.
#[derive(Clone)]
pub struct Metrics {
    /// The metrics of the Omnia operator.
    pub(crate) rollout: RolloutMetrics,
    /// Where rollouts stand.
    pub(crate) progress: ProgressMetrics,
    /// The measurements of analyses.
    pub(crate) analysis: AnalysisMetrics,
    /// Serin's own metrics.
    pub sync: SyncMetrics,
    pub(crate) problems: ProblemMetrics,
    registry: Arc<Registry>,
}

impl Metrics {
    /// New metrics without any series.
    pub fn new() -> Self {
        let mut registry = Registry::default();
        let rollout = RolloutMetrics::register(registry.sub_registry_with_prefix("omnia_rollout"));
        let progress = ProgressMetrics::register(registry.sub_registry_with_prefix("serin_rollout"));
        let analysis = AnalysisMetrics::register(registry.sub_registry_with_prefix("serin_analysis"));
        let own = registry.sub_registry_with_prefix("serin");
        let sync = SyncMetrics::register(own);
        let problems = ProblemMetrics::register(own);
        let build = Family::<Labels<1>, Gauge>::default();
        build.get_or_create(&[("version", env!("CARGO_PKG_VERSION").to_owned())]).set(1);
        own.register("build_info", "The version of Serin, always 1", build);
        Self { rollout, progress, analysis, sync, problems, registry: Arc::new(registry) }
    }

    /// Removes all series of an agent.
    pub(crate) fn forget(&self, agent: &AgentKey) {
        self.rollout.forget(agent);
        self.progress.forget(agent);
        self.analysis.forget(agent);
        self.problems.set_of_agent(agent, None);
        self.problems.set_suspended(agent, false);
    }

    /// All metrics in the OpenMetrics text format.
    pub fn render(&self) -> String {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry)
            .expect("writing to a String does not fail");
        text
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}
