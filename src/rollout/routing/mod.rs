//! Routing modes: how the candidate's share of traffic reaches its pods.
//!
//! In a mode without routes, the Service spreads traffic evenly over all pods, so the ratio of pods
//! is the weight. In a mode with routes (`has_routes`), stable keeps all its pods, and `routes.rs`
//! decides on the split and on the pods that stay until the proxies follow.
//!
//! To add a kind of routes:
//!
//! 1. Add its fields to the spec and the CRD, and its permissions to the chart.
//! 2. Add a variant of [`RoutingMode`], and choose it in `RoutingMode::of`.
//! 3. Add a directory with its `Router` to `ROUTERS`. Watches, reads and `serin status` follow.

pub(crate) mod gateway;
pub(crate) mod istio;
mod replica_weighted;
mod router;
mod unrouted;

use serde::{Deserialize, Serialize};

use crate::api::{AgentRuntime, GatewayRouting, IstioRouting, TrafficMode};
use crate::ids::Weight;
use crate::rollout::input::World;

use istio::{external, mesh};
pub(crate) use router::{LiveRoutes, ROUTERS, RouteChanges, RoutedAgent, Router, RouterKind, SeenRoutes};

/// The routing mode of a rollout. If the mode changes, the rollout is rolled back and starts again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RoutingMode {
    /// Istio objects of Serin split the traffic.
    Mesh,
    /// These Istio objects of the user split the traffic.
    External(IstioRouting),
    /// This HTTPRoute of Gateway API splits the traffic.
    Gateway(GatewayRouting),
    /// The ratio of pods is the weight.
    ReplicaWeighted,
    /// The spec has no `trafficRouting`, so weights have no effect.
    Unrouted,
}

/// How many pods each version needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replicas {
    /// Pods of the candidate.
    pub candidate: u32,
    /// Pods of stable.
    pub stable: u32,
}

/// What the engine needs to know about a routing mode.
pub(crate) trait Routing {
    /// How many pods each version needs for `weight`, if the agent has `total` pods. `weight` is
    /// `None` before the first `setWeight`.
    fn replicas(&self, total: u32, weight: Option<Weight>) -> Replicas;

    /// The value of `status.rollout.trafficRoutingMode`.
    fn name(&self) -> Option<&'static str>;

    /// Whether routes split the traffic.
    fn has_routes(&self) -> bool;
}

impl RoutingMode {
    /// The mode for `spec.rollout.trafficRouting`.
    ///
    /// # Errors
    /// Why the traffic cannot be split as the spec says.
    pub(crate) fn of(world: &World, spec: &AgentRuntime) -> Result<Self, String> {
        let Some(routing) = spec.rollout.as_ref().and_then(|rollout| rollout.traffic_routing.as_ref()) else {
            return Ok(Self::Unrouted);
        };
        if let Some(spec_of_gateway) = &routing.gateway {
            let routing = &spec_of_gateway.routing;
            return gateway::problem(world, spec, routing).map_or_else(|| Ok(Self::Gateway(routing.clone())), Err);
        }
        if let Some(istio) = routing.external() {
            return external::problem(world, istio).map_or_else(|| Ok(Self::External(istio.clone())), Err);
        }
        match routing.mode {
            Some(TrafficMode::External) => Err("mode external requires trafficRouting.istio".to_owned()),
            Some(TrafficMode::Mesh) | None if mesh::why_unavailable(world, spec).is_none() => Ok(Self::Mesh),
            Some(TrafficMode::Mesh | TrafficMode::ReplicaWeighted) | None => Ok(Self::ReplicaWeighted),
        }
    }

    /// Whether traffic reaches the candidate without the Service of the agent. That Service then
    /// selects only stable.
    pub(crate) fn bypasses_service(&self) -> bool {
        matches!(self, Self::Gateway(_))
    }

    /// The candidate's share while the routes are missing. `None`: the Service reaches all pods.
    pub(crate) fn weight_without_routes(&self) -> Option<Weight> {
        self.bypasses_service().then_some(Weight::ZERO)
    }

    /// The implementation of the mode.
    pub(crate) fn implementation(&self) -> &'static dyn Routing {
        match self {
            Self::Mesh => &Routed("mesh"),
            Self::External(_) => &Routed("external"),
            Self::Gateway(_) => &Routed("gateway"),
            Self::ReplicaWeighted => &replica_weighted::ReplicaWeighted,
            Self::Unrouted => &unrouted::Unrouted,
        }
    }
}

/// A mode with routes, and its name.
struct Routed(&'static str);

impl Routing for Routed {
    /// Stable keeps all its pods.
    fn replicas(&self, total: u32, weight: Option<Weight>) -> Replicas {
        // At weight 0, an analysis can test the candidate without traffic.
        let candidate = weight.unwrap_or(Weight::ZERO).pods_at_least(total).max(1);
        Replicas { candidate, stable: total }
    }

    fn name(&self) -> Option<&'static str> {
        Some(self.0)
    }

    fn has_routes(&self) -> bool {
        true
    }
}
