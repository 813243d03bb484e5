//! The `omnia_rollout_*` metrics, with the names, labels and buckets of the Omnia operator: its
//! dashboards and alerts keep working.
//!
//! Intended differences: step durations are recorded, a promotion counts once when it is complete,
//! promotions and rollbacks count from 0, and the series of a deleted agent are removed.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::agent_family::AgentFamily;
use super::metrics::Labels;
use serin_api::{Step, names};
use serin_base::ids::{AgentKey, Weight};
use serin_manifest::decision::RollbackReason;

/// Upper bounds in seconds, from a step that waits for a pod to a pause of an hour.
const STEP_DURATION_BUCKETS: [f64; 8] = [10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0];

/// The values of the label `variant`.
const VARIANTS: [&str; 2] = ["stable", names::CANARY];

/// The metric families. A clone shares its values with the original.
#[derive(Clone)]
pub(crate) struct RolloutMetrics {
    active: Family<Labels<2>, Gauge>,
    step_transitions: Family<Labels<3>, Counter>,
    promotions: Family<Labels<2>, Counter>,
    rollbacks: AgentFamily<3, Counter>,
    analysis_runs: AgentFamily<4, Counter>,
    step_duration: Family<Labels<3>, Histogram>,
    traffic_weight: Family<Labels<3>, Gauge>,
}

impl RolloutMetrics {
    /// Registers the families in a registry with the prefix `omnia_rollout`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            active: Family::default(),
            step_transitions: Family::default(),
            promotions: Family::default(),
            rollbacks: AgentFamily::default(),
            analysis_runs: AgentFamily::default(),
            step_duration: Family::new_with_constructor(|| Histogram::new(STEP_DURATION_BUCKETS)),
            traffic_weight: Family::default(),
        };
        // The library appends `_total` to the names of counters.
        registry.register("active", "1 while a rollout is active, else 0", metrics.active.clone());
        registry.register("step_transitions", "Completed steps", metrics.step_transitions.clone());
        registry.register("promotions", "Completed promotions", metrics.promotions.clone());
        registry.register("rollbacks", "Rollbacks by reason", metrics.rollbacks.family());
        registry.register("analysis_runs", "Completed runs of analyses", metrics.analysis_runs.family());
        registry.register("step_duration_seconds", "Duration of completed steps", metrics.step_duration.clone());
        registry.register("traffic_weight", "Delivered share of traffic in percent", metrics.traffic_weight.clone());
        metrics
    }

    pub(super) fn set_active(&self, agent: &AgentKey, is_active: bool) {
        self.active.get_or_create(&labels(agent)).set(i64::from(is_active));
        if is_active {
            // Prometheus sees the first promotion or rollback only if the counter was 0 before.
            drop(self.promotions.get_or_create(&labels(agent)));
            for reason in RollbackReason::ALL {
                self.rollbacks.of(agent, [("reason", reason.as_str())]);
            }
        }
    }

    pub(super) fn step_completed(&self, agent: &AgentKey, step: &Step, took: Duration) {
        if let Step::Analysis(analysis) = step {
            self.analysis_completed(agent, &analysis.template, "pass");
        }
        let labels = labels_with(agent, "step_type", step.kind());
        self.step_transitions.get_or_create(&labels).inc();
        self.step_duration.get_or_create(&labels).observe(took.as_secs_f64());
    }

    /// Sets the candidate's share of traffic; stable has the rest.
    pub(super) fn set_weight(&self, agent: &AgentKey, candidate: Weight) {
        let candidate = i64::from(candidate.percent());
        for (variant, percent) in VARIANTS.into_iter().zip([100 - candidate, candidate]) {
            self.traffic_weight.get_or_create(&labels_with(agent, "variant", variant)).set(percent);
        }
    }

    pub(super) fn promoted(&self, agent: &AgentKey) {
        self.promotions.get_or_create(&labels(agent)).inc();
    }

    pub(super) fn rolled_back(&self, agent: &AgentKey, reason: &'static str) {
        self.rollbacks.of(agent, [("reason", reason)]).inc();
    }

    /// `result` is `pass` or `fail`.
    pub(super) fn analysis_completed(&self, agent: &AgentKey, template: &str, result: &'static str) {
        self.analysis_runs.of(agent, [("template", template), ("result", result)]).inc();
    }

    /// Removes all series of an agent.
    pub(super) fn forget(&self, agent: &AgentKey) {
        let own = labels(agent);
        self.active.remove(&own);
        self.promotions.remove(&own);
        for step_type in Step::KINDS {
            let labels = labels_with(agent, "step_type", step_type);
            self.step_transitions.remove(&labels);
            self.step_duration.remove(&labels);
        }
        for variant in VARIANTS {
            self.traffic_weight.remove(&labels_with(agent, "variant", variant));
        }
        self.rollbacks.forget(agent);
        self.analysis_runs.forget(agent);
    }
}

fn labels(agent: &AgentKey) -> Labels<2> {
    [("namespace", agent.namespace.clone()), ("agentruntime", agent.name.clone())]
}

fn labels_with(agent: &AgentKey, name: &'static str, value: &str) -> Labels<3> {
    let [namespace, agentruntime] = labels(agent);
    [namespace, agentruntime, (name, value.to_owned())]
}
