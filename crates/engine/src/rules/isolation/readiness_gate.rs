//! Isolates a candidate with a readiness gate, where Serin must not change the Service.
//!
//! The gate is closed at each weight of 0, and also behind a gateway. `input/readiness_gate.rs`
//! reads it, and `writes/readiness_gate.rs` sets it.

use super::IsolationRules;
use crate::input::context::AgentContext;
use crate::state::active::ActiveRollout;
use crate::state::routing::{Replicas, Routing};
use serin_base::ids::Weight;

pub(super) struct ByReadinessGate;

impl IsolationRules for ByReadinessGate {
    fn is_due(&self, agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
        agent.has_gate() && agent.lacks_weight(rollout)
    }

    fn always_narrows_service(&self, _routing: &Routing) -> bool {
        false
    }

    fn hides_single_pods(&self) -> bool {
        true
    }

    /// A replaced candidate pod serves only after Serin opens its gate. So stable keeps a pod.
    fn replicas(&self, routing: &Routing, total: u32, weight: Option<Weight>) -> Replicas {
        let by_weight = routing.replicas(total, weight);
        if *routing != Routing::ReplicaWeighted {
            return by_weight;
        }
        let candidate = by_weight.candidate.min(total.saturating_sub(1)).max(1);
        let stable = total.saturating_sub(candidate).max(total.min(1));
        Replicas { candidate, stable }
    }

    /// Kubernetes would scale up the old pod that stable has kept, before it replaces that pod.
    fn delays_scale_up(&self, agent: &AgentContext<'_>) -> bool {
        let total = agent.total_replicas();
        let is_scaled_down = agent.stable_deployment.as_ref().is_some_and(|stable| stable.desired < total);
        is_scaled_down && agent.has_old_stable_pods()
    }

    /// The Service has selected the pod since its creation.
    fn needs_restart(&self, _agent: &AgentContext<'_>) -> bool {
        false
    }
}
