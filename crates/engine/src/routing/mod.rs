//! The routers, which write the routes that split the traffic of an agent. `rules/routes.rs`
//! decides on the split, and on the pods that stay until the proxies follow.
//!
//! To add a router:
//!
//! 1. Implement `Router` in a new file or directory here. It parses its own part of the spec.
//! 2. Add it to `ROUTERS`. Reads, watches, `serin status` and `serin doctor` follow from that.
//! 3. Add its field below `trafficRouting` to the CRD of AgentRuntimes.
//! 4. Add its permissions to `rbac.yaml` of the chart, and render `deploy/kustomize` again.

pub(crate) mod gateway;
pub mod istio;
pub mod owned_fields;
mod router;

use serde_json::Value;

use crate::input::context::AgentContext;
use crate::input::routes::RoutingFindings;
use crate::input::world::World;
use crate::state::ObservedRoutes;
use crate::state::recorded::RolloutState;
use crate::state::routing::Routing;
use serin_api::AgentRuntime;
use serin_base::ids::AgentKey;
use serin_base::object::{Object, ObjectKey, short_hash};
use serin_workload::{AgentSide, version_keys};

pub(crate) use router::RouteChanges;
pub use router::RoutedAgent;
pub use router::SeenRoutes;
pub use router::{RelatedLookup, Router, RouterKind, RouterLookup};

/// All routers. After a change of its mode, an agent can have the routes of several routers. Serin
/// then reads its weight from the first of them in this list.
pub static ROUTERS: &[&dyn Router] = &[&istio::Istio, &gateway::GatewayApi];

/// The router that the spec of an agent asks for.
pub fn router_of(agent: &Object) -> &'static dyn Router {
    let named = ROUTERS.iter().find(|router| router.is_named_by(agent));
    *named.or_else(|| ROUTERS.iter().find(|router| router.field().is_none())).expect("Istio has no field")
}

/// Whether the Service of an agent has to select only stable, because its router has other ways to
/// the candidate.
pub(crate) fn bypasses_service(agent: &Object, state: &RolloutState) -> bool {
    state.routing().map_or_else(|| router_of(agent).bypasses_service(), |routing| routing.bypasses_service())
}

/// The keys of all objects that Serin may create for an agent.
pub fn own_keys(agent: &AgentKey) -> impl Iterator<Item = ObjectKey> {
    let of_versions = [AgentSide::Stable, AgentSide::Candidate].into_iter().flat_map(|side| version_keys(agent, side));
    of_versions.chain(ROUTERS.iter().flat_map(|router| router.own_keys(agent)))
}

/// Adds what the routers know about an agent.
pub(crate) fn observe(mut agent: AgentContext<'_>) -> AgentContext<'_> {
    let (world, state) = (agent.world, &agent.state);
    let seen = SeenRoutes::read(RoutedAgent { object: &world.agent, state, spec: Some(&agent.spec) }, world.objects());
    agent.routes = seen.routes;
    agent.observed_routes = observed_routes(&agent, seen);
    agent.routing = choose(world, &agent.spec);
    agent.routers_know_pods = ROUTERS.iter().all(|router| router.knows_pods(&agent));
    agent.route_record = ROUTERS.iter().find_map(|router| router.record(&agent)).unwrap_or_default();
    agent.routing_findings = match &agent.routing {
        Ok(routing) => router_of(&world.agent).findings(&agent, routing),
        Err(why) => RoutingFindings { problem: Some(why.clone()), ..RoutingFindings::default() },
    };
    agent
}

/// The routing for `spec.rollout.trafficRouting`, or why the traffic cannot be split like that.
fn choose(world: &World, spec: &AgentRuntime) -> Result<Routing, String> {
    if spec.rollout.as_ref().is_none_or(|rollout| rollout.traffic_routing.is_none()) {
        return Ok(Routing::Unrouted);
    }
    let router = router_of(&world.agent);
    let mut routing = router.choose(world, spec)?;
    if let Routing::Routes(routes) = &mut routing {
        routes.bypasses_service = router.bypasses_service();
    }
    Ok(routing)
}

/// The hash of the routes of an agent, and when Serin first saw it. `None`: the agent has no
/// routes.
fn observed_routes(agent: &AgentContext<'_>, seen: SeenRoutes) -> Option<ObservedRoutes> {
    let (recorded, now) = (agent.state.routes.as_ref(), agent.now);
    let mut routes = seen.content;
    if routes.is_empty() {
        return None;
    }
    // Proxies also need time to learn which pods the Service selects.
    routes.extend(agent.is_candidate_hidden.then_some(Value::Null));
    routes.extend(seen.routes.filter(|routes| routes.added.has_preview).map(|_| Value::from(true)));
    let revision = short_hash(&serde_json::to_vec(&routes).expect("maps with string keys"));
    // If the clock was set back, the recorded time says nothing.
    let recorded = recorded.filter(|recorded| recorded.revision == revision && recorded.since <= now);
    Some(recorded.cloned().unwrap_or(ObservedRoutes { revision, since: now }))
}
