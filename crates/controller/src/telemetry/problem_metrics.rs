//! The metrics that say whether agents run as git says, and whether people are told.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::agent_family::AgentFamily;
use super::metrics::Labels;
use serin_base::ids::{AgentKey, SourceName};

/// The metric families. A clone shares its values with the original.
#[derive(Clone, Default)]
pub(crate) struct ProblemMetrics {
    of_agents: AgentFamily<3, Gauge>,
    suspended: AgentFamily<2, Gauge>,
    of_sources: Family<Labels<1>, Gauge>,
    notifications: Family<Labels<2>, Counter>,
}

impl ProblemMetrics {
    /// Registers the families in a registry with the prefix `serin`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "1 while an agent does not run as git says, by the reason of its condition";
        registry.register("agent_problem", help, metrics.of_agents.family());
        registry.register("agent_suspended", "1 while an agent is suspended", metrics.suspended.family());
        let help = "Manifests that are not applied, and tasks that have been failing for a minute";
        registry.register("source_problems", help, metrics.of_sources.clone());
        let help = "Notifications that were delivered, that failed, or that were dropped from a full queue";
        registry.register("notifications", help, metrics.notifications.clone());
        metrics
    }

    pub(super) fn notified(&self, recipient: &str, result: &'static str) {
        self.notifications.get_or_create(&[("recipient", recipient.to_owned()), ("result", result.into())]).inc();
    }

    /// Replaces the series of an agent. It has none without a problem.
    pub(crate) fn set_of_agent(&self, agent: &AgentKey, reason: Option<&str>) {
        self.of_agents.forget(agent);
        if let Some(reason) = reason {
            self.of_agents.of(agent, [("reason", reason)]).set(1);
        }
    }

    pub(crate) fn set_suspended(&self, agent: &AgentKey, is_suspended: bool) {
        if is_suspended {
            self.suspended.of(agent, []).set(1);
        } else {
            self.suspended.forget(agent);
        }
    }

    pub(crate) fn set_of_source(&self, source: &SourceName, count: usize) {
        self.of_sources.get_or_create(&[("source", source.to_string())]).set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// Removes the series of all sources.
    pub(crate) fn forget_sources(&self) {
        self.of_sources.clear();
    }
}
