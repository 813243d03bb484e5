//! The `serin_rollout_*` metrics: where each rollout stands, and what it waits for.

use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::agent_family::AgentFamily;
use serin_base::ids::AgentKey;
use serin_engine::{Awaited, StepPosition};

/// The metric families. A clone shares its values with the original.
#[derive(Clone, Default)]
pub(crate) struct ProgressMetrics {
    step: AgentFamily<2, Gauge>,
    steps: AgentFamily<2, Gauge>,
    waiting: AgentFamily<3, Gauge>,
}

impl ProgressMetrics {
    /// Registers the families in a registry with the prefix `serin_rollout`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register("step", "Number of the current step, from 1", metrics.step.family());
        registry.register("steps", "Number of steps", metrics.steps.family());
        registry.register(
            "waiting",
            "1 while an agent waits for a person, metrics or a push",
            metrics.waiting.family(),
        );
        metrics
    }

    /// Replaces the series of an agent. There are none without a rollout.
    pub(super) fn set(&self, agent: &AgentKey, step: Option<StepPosition>, awaited: Option<Awaited>) {
        self.forget(agent);
        if let Some(StepPosition { number, of }) = step {
            self.step.of(agent, []).set(i64::try_from(number).unwrap_or(i64::MAX));
            self.steps.of(agent, []).set(i64::try_from(of).unwrap_or(i64::MAX));
        }
        if let Some(awaited) = awaited {
            self.waiting.of(agent, [("for", awaited.as_str())]).set(1);
        }
    }

    /// Removes all series of an agent.
    pub(super) fn forget(&self, agent: &AgentKey) {
        self.step.forget(agent);
        self.steps.forget(agent);
        self.waiting.forget(agent);
    }
}
