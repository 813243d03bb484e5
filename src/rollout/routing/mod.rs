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
mod router;

use jiff::Timestamp;
use serde_json::Value;

use crate::api::{AgentRuntime, TrafficMode};
use crate::object::short_hash;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::routes::hides_candidate;
use crate::rollout::input::world::World;
use crate::rollout::routing::gateway::GatewayRecord;
use crate::rollout::routing::istio::{external, mesh};
use crate::rollout::state::ObservedRoutes;

pub use crate::rollout::state::routing::{Replicas, RoutingMode};
pub(crate) use router::{ROUTERS, RouteChanges, RoutedAgent, Router, RouterKind, SeenRoutes};

/// Adds what the routers know about an agent.
pub(crate) fn observe(mut agent: AgentContext<'_>) -> AgentContext<'_> {
    let (world, state) = (agent.world, &agent.state);
    let seen = SeenRoutes::read(RoutedAgent { object: &world.agent, state, spec: Some(&agent.spec) }, world.objects());
    agent.routes = seen.routes;
    agent.observed_routes = observed_routes(world, seen, agent.state.routes.as_ref(), agent.now);
    agent.routing = choose(world, &agent.spec);
    agent.routers_know_pods = ROUTERS.iter().all(|router| router.knows_pods(&agent));
    agent.route_record = GatewayRecord::observe(&agent).into();
    agent
}

/// The mode for `spec.rollout.trafficRouting`.
///
/// # Errors
/// Why the traffic cannot be split as the spec says.
fn choose(world: &World, spec: &AgentRuntime) -> Result<RoutingMode, String> {
    let Some(routing) = spec.rollout.as_ref().and_then(|rollout| rollout.traffic_routing.as_ref()) else {
        return Ok(RoutingMode::Unrouted);
    };
    if let Some(spec_of_gateway) = &routing.gateway {
        let routing = &spec_of_gateway.routing;
        return gateway::problem(world, spec, routing).map_or_else(|| Ok(RoutingMode::Gateway(routing.clone())), Err);
    }
    if let Some(istio) = routing.external() {
        return external::problem(world, istio).map_or_else(|| Ok(RoutingMode::External(istio.clone())), Err);
    }
    match routing.mode {
        Some(TrafficMode::External) => Err("mode external requires trafficRouting.istio".to_owned()),
        Some(TrafficMode::Mesh) | None if mesh::why_unavailable(world, spec).is_none() => Ok(RoutingMode::Mesh),
        Some(TrafficMode::Mesh | TrafficMode::ReplicaWeighted) | None => Ok(RoutingMode::ReplicaWeighted),
    }
}

/// Finds out since when the routes of an agent are as they are. `None`: it has none.
fn observed_routes(
    world: &World,
    seen: SeenRoutes,
    recorded: Option<&ObservedRoutes>,
    now: Timestamp,
) -> Option<ObservedRoutes> {
    let mut routes = seen.content;
    if routes.is_empty() {
        return None;
    }
    // Proxies also need time to learn which pods the Service selects.
    routes.extend(hides_candidate(&world.agent, &world.live).then_some(Value::Null));
    routes.extend(seen.routes.filter(|routes| routes.added.has_preview).map(|_| Value::from(true)));
    let revision = short_hash(&serde_json::to_vec(&routes).expect("maps with string keys"));
    // If the clock was set back, the recorded time says nothing.
    let recorded = recorded.filter(|recorded| recorded.revision == revision && recorded.since <= now);
    Some(recorded.cloned().unwrap_or(ObservedRoutes { revision, since: now }))
}
