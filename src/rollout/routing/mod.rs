//! Routing modes: how the candidate's share of traffic reaches its pods. One file for each.
//!
//! To add a mode:
//!
//! 1. Add a value of [`TrafficMode`], a variant of [`RoutingMode`], and a file with its `Routing`.
//!    Choose the mode in `RoutingMode::of`.
//! 2. If it has routes, render them in `rollout/workloads.rs` or `rollout/user_objects.rs`, and
//!    read the live weight in `LiveRoutes::read`.
//! 3. In `reconcile`, `agent/observe.rs` reads the new objects, `agent/reference_index.rs` wakes
//!    the agent when they change, and `daemon/serve.rs` watches their kinds.
//! 4. To find the other places, search for `Kind::VIRTUAL_SERVICE`.
//!
//! In a mode without routes, the Service spreads traffic evenly over all pods, so the ratio of pods
//! is the weight. In a mode with routes (`has_routes`), stable keeps all its pods, and `routes.rs`
//! decides on the weight and on the pods that stay until the proxies follow.

pub(crate) mod external;
mod injection;
pub(crate) mod mesh;
mod replica_weighted;
mod rivals;
mod unrouted;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::{AgentRuntime, IstioRouting, TrafficMode};
use crate::ids::Weight;
use crate::object::{Kind, Object};
use crate::rollout::world::World;

/// The routing mode of a rollout. If the mode changes, the rollout is rolled back and starts again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RoutingMode {
    /// Istio objects of Serin split the traffic.
    Mesh,
    /// These Istio objects of the user split the traffic.
    External(IstioRouting),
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
        if let Some(istio) = routing.external() {
            return external::problem(world, istio).map_or_else(|| Ok(Self::External(istio.clone())), Err);
        }
        match routing.mode {
            Some(TrafficMode::External) => Err("mode external requires trafficRouting.istio".to_owned()),
            Some(TrafficMode::Mesh) | None if mesh::why_unavailable(world, spec).is_none() => Ok(Self::Mesh),
            Some(TrafficMode::Mesh | TrafficMode::ReplicaWeighted) | None => Ok(Self::ReplicaWeighted),
        }
    }

    /// The implementation of the mode.
    pub(crate) fn implementation(&self) -> &'static dyn Routing {
        match self {
            Self::Mesh => &mesh::Mesh,
            Self::External(_) => &external::External,
            Self::ReplicaWeighted => &replica_weighted::ReplicaWeighted,
            Self::Unrouted => &unrouted::Unrouted,
        }
    }
}

/// The pods in a mode with routes. Stable keeps all of its own.
fn routed_replicas(total: u32, weight: Option<Weight>) -> Replicas {
    // At weight 0, an analysis can test the candidate without traffic.
    let candidate = weight.unwrap_or(Weight::ZERO).pods_at_least(total).max(1);
    Replicas { candidate, stable: total }
}

/// The live routes of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LiveRoutes {
    /// The candidate's share. `None`: the traffic is spread evenly over all pods.
    pub(crate) weight: Option<Weight>,
}

impl LiveRoutes {
    /// Finds the routes of `agent` in `objects`. `routings` are those of the user, if the mode is
    /// `external`. `None`: the agent has no routes.
    pub(crate) fn read<'a>(
        agent: &Object,
        routings: &[&IstioRouting],
        objects: impl Iterator<Item = &'a Arc<Object>>,
    ) -> Option<Self> {
        let mut routes =
            objects.filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE) && object.namespace() == agent.namespace());
        if routings.is_empty() {
            return routes.find_map(|object| mesh::live_routes(agent, object));
        }
        let weight = |object: &Arc<Object>| {
            routings.iter().filter_map(|routing| routing.in_service_of(&agent.agent_key(), object).weight(object)).max()
        };
        routes.filter_map(weight).max().map(|weight| Self { weight: Some(weight) })
    }

    /// The parts of these objects that [`Self::read`] depends on. Other routes in a VirtualService
    /// of the user are not among them.
    pub(crate) fn content<'a>(
        agent: &Object,
        routings: &[&IstioRouting],
        objects: impl Iterator<Item = &'a Arc<Object>>,
    ) -> impl Iterator<Item = &'a Value> {
        let routes = objects.filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE));
        routes.flat_map(|object| {
            let is_own = mesh::live_routes(agent, object).is_some();
            let own = object.at("/spec").filter(|_| is_own).into_iter();
            let routings = routings.iter().map(|routing| routing.in_service_of(&agent.agent_key(), object));
            own.chain(routings.flat_map(|routing| routing.listed_routes(object).collect::<Vec<_>>()))
        })
    }
}
