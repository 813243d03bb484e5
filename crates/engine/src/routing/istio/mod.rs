//! The routes of Istio: those of Serin in the mode `mesh`, and those of the user in `external`.
//!
//! | File | Contents |
//! |---|---|
//! | `mesh`; `external`, `user_objects`, `plain_destination` | the objects of each mode |
//! | `injection`, `waypoint`, `service` | whether Istio can split the requests |
//! | `lookups`, `rivals`, `subsets` | other VirtualServices and DestinationRules for the Service |
//! | `bypasses`, `findings` | who does not get the weight, and what the status says |

mod bypasses;
pub(crate) mod external;
mod findings;
mod injection;
mod lookups;
pub mod mesh;
mod plain_destination;
mod rivals;
mod service;
mod subsets;
mod user_objects;
mod waypoint;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::input::context::{AgentContext, PROPAGATION_TIME};
use crate::input::routes::{LiveRoutes, RoutingFindings};
use crate::input::world::World;
use crate::plan::Stage;
use crate::routing::istio::mesh::is_mesh;
use crate::routing::istio::plain_destination::PlainDestinations;
use crate::routing::owned_fields::LiveSplit;
use crate::routing::{RelatedLookup, RouteChanges, RoutedAgent, Router, RouterKind, RouterLookup, SeenRoutes};
use crate::state::recorded::RolloutState;
use crate::state::routing::Routing;
use serin_api::duration::after;
use serin_api::istio::added_rules;
use serin_api::routing::split::Split;
use serin_api::workload::service_key;
use serin_api::{AgentRuntime, IstioRouting, Rollout, TrafficMode, names};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_workload::WorkloadSettings;

pub use subsets::{hidden_policy, version_subsets};
pub(crate) use user_objects::{keep_owned_fields, replaced_load_balancer};

/// How often the namespace and the objects around the routes are read while they matter.
const NAMESPACE_RETRY: SignedDuration = SignedDuration::from_mins(1);

pub(super) struct Istio;

/// Where the routes of a mode send requests.
#[derive(Clone, Copy)]
enum RouteTarget<'a> {
    Subsets(&'a Split),
    /// To all pods. A route without a plain destination sends them to stable instead.
    Service,
    /// The agent does not use these routes.
    None,
}

impl<'a> RouteTarget<'a> {
    fn split(self) -> Option<&'a Split> {
        match self {
            Self::Subsets(split) => Some(split),
            Self::Service | Self::None => None,
        }
    }
}

fn is_installed(world: &World) -> bool {
    <dyn Router>::is_served(&Istio, world)
}

impl Router for Istio {
    fn field(&self) -> Option<&'static str> {
        None
    }

    fn choose(&self, world: &World, spec: &AgentRuntime) -> Result<Routing, String> {
        if let Some(istio) = spec.rollout.as_ref().and_then(Rollout::external_routing) {
            if let Some(problem) = external::problem(world, istio) {
                return Err(problem);
            }
            let falls_back = external::can_fall_back(world, istio) && subsets::conflict(world, istio).is_some();
            return Ok(if falls_back { Routing::ReplicaWeighted } else { Routing::routes(external::MODE, istio) });
        }
        match mode_of(spec) {
            Some(TrafficMode::External) => Err("mode external requires trafficRouting.istio".to_owned()),
            Some(TrafficMode::Mesh) | None if mesh::why_unavailable(world, spec).is_none() => {
                Ok(Routing::routes(mesh::MODE, ()))
            }
            Some(TrafficMode::Mesh | TrafficMode::ReplicaWeighted) | None => Ok(Routing::ReplicaWeighted),
        }
    }

    fn bypasses_service(&self) -> bool {
        false
    }

    fn kinds(&self) -> Vec<RouterKind> {
        lookups::kinds()
    }

    fn own_keys(&self, agent: &AgentKey) -> Vec<ObjectKey> {
        let key = |kind| ObjectKey::new(kind, &agent.namespace, names::routes(&agent.name));
        vec![key(Kind::VIRTUAL_SERVICE), key(Kind::DESTINATION_RULE)]
    }

    fn references(&self, agent: &Object, state: &RolloutState) -> Vec<ObjectKey> {
        let of_spec = agent.at("/spec/rollout/trafficRouting/istio").map(IstioRouting::read);
        let routings = of_spec.into_iter().chain(external::in_use(state, None));
        let named = routings.flat_map(|it| {
            [(Kind::VIRTUAL_SERVICE, it.virtual_service), (Kind::DESTINATION_RULE, it.destination_rule)]
        });
        let hashed = state.load_balancer.iter().map(|it| (Kind::DESTINATION_RULE, it.destination_rule.clone()));
        named.chain(hashed).map(|(kind, name)| ObjectKey::new(kind, agent.namespace(), name)).collect()
    }

    fn lookups(&self, agent: &Object, settings: &WorkloadSettings) -> Vec<RouterLookup> {
        lookups::of_agent(agent, settings)
    }

    fn affected_agents(&self, _changed: &ObjectKey, live: Option<&Object>) -> Vec<AgentKey> {
        live.map(lookups::named_services).unwrap_or_default()
    }

    fn affects_all_agents(&self, live: &Object) -> bool {
        lookups::is_wildcard_rule(live)
    }

    fn related(&self, world: &World) -> Vec<RelatedLookup> {
        let has_routes = world.objects().any(|object| object.is_of(&Kind::VIRTUAL_SERVICE));
        if has_routes { bypasses::lookups(world) } else { Vec::new() }
    }

    /// Polls the namespace and the related objects while a rollout uses Istio, or while the spec
    /// asks for a mesh that is unavailable.
    fn wake_at(&self, agent: &AgentContext<'_>, state: &RolloutState) -> Option<Timestamp> {
        let lacks_mesh = mode_of(&agent.spec) == Some(TrafficMode::Mesh) && !agent.routing.as_ref().is_ok_and(is_mesh);
        let is_used = matches!(state.routing().and_then(Routing::mode), Some(mesh::MODE | external::MODE));
        let retry = (is_installed(agent.world) && (lacks_mesh || is_used)).then(|| after(agent.now, NAMESPACE_RETRY));
        keeps_subsets_until(agent, state).or(retry)
    }

    /// The content leaves out the unrelated routes in a VirtualService of the user.
    fn read(&self, agent: RoutedAgent<'_>, objects: &[&Arc<Object>]) -> SeenRoutes {
        let (key, routings) = (service_key(agent.object), external::in_use(agent.state, agent.spec));
        let all = || objects.iter().copied().filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE));
        let mut plain = routings.iter().filter_map(|routing| PlainDestinations::of(agent.object, routing));
        let is_unsplit = plain.any(|plain| all().any(|object| plain.are_used(object)));
        let routes = match routings.is_empty() {
            true => all().find_map(|object| mesh::live_routes(agent.object, object)),
            false => user_objects::weight(&key, &routings, all()).map(|weight| LiveRoutes {
                added: added_rules(&key, all().map(Arc::as_ref)),
                ..LiveRoutes::with(if is_unsplit { None } else { Some(weight) })
            }),
        };
        let mut content = Vec::new();
        for object in all() {
            content.extend(mesh::live_routes(agent.object, object).map(|_| object.spec().clone()));
            for routing in &routings {
                content.extend(routing.in_service_of(&key, object).listed_routes(object).cloned());
            }
        }
        SeenRoutes { routes, content }
    }

    fn plan(
        &self,
        agent: &AgentContext<'_>,
        state: &RolloutState,
        routing: Option<&Routing>,
        split: Option<&Split>,
    ) -> RouteChanges {
        let target_of = |mode| match (routing, split) {
            (Some(routing), Some(split)) if routing.mode() == Some(mode) => target(agent, state, routing, split),
            _ => RouteTarget::None,
        };
        let own = own_routes(agent, target_of(mesh::MODE));
        RouteChanges { edited: user_objects::edited(agent, state, target_of(external::MODE)), ..own }
    }

    fn edits_user_objects(&self, state: &RolloutState) -> bool {
        state.load_balancer.is_some() || !external::in_use(state, None).is_empty()
    }

    fn keep_owned_fields(&self, agent: RoutedAgent<'_>, manifest: &mut Object, live: &Object) {
        let of = LiveSplit { agent: &service_key(agent.object), headers: agent.headers() };
        let sticky_session = agent.state.load_balancer.as_ref().map(|it| (&*it.destination_rule, &*it.hash_on));
        let routings = external::in_use(agent.state, agent.spec);
        let plain = Vec::from_iter(routings.iter().filter_map(|routing| PlainDestinations::of(agent.object, routing)));
        for destinations in &plain {
            destinations.disable(manifest);
        }
        keep_owned_fields(of, &routings, sticky_session, manifest, live);
        for destinations in plain.iter().filter(|destinations| !destinations.are_disabled(live)) {
            destinations.enable(manifest);
        }
    }

    fn release(&self, world: &World, agent: RoutedAgent<'_>) -> Vec<Object> {
        user_objects::released(world, agent).into_iter().chain(mesh::released(world, agent.spec)).collect()
    }

    fn findings(&self, agent: &AgentContext<'_>, routing: &Routing) -> RoutingFindings {
        findings::of_routing(agent, routing)
    }
}

fn mode_of(spec: &AgentRuntime) -> Option<TrafficMode> {
    spec.rollout.as_ref()?.traffic_routing.as_ref()?.mode
}

/// The objects that split the traffic in either mode.
fn objects_of(agent: &AgentContext<'_>, routing: &Routing) -> Option<IstioRouting> {
    if is_mesh(routing) {
        Some(mesh::own_routing(&agent.world.agent, &agent.spec))
    } else {
        routing.settings(external::MODE)
    }
}

/// In any phase, routes stop using the subsets as soon as requests to them would fail.
fn target<'a>(agent: &AgentContext<'_>, state: &RolloutState, routing: &Routing, split: &'a Split) -> RouteTarget<'a> {
    let world = agent.world;
    let Some(objects) = objects_of(agent, routing) else { return RouteTarget::None };
    let has_conflict = subsets::conflict(world, &objects).is_some();
    let must_leave = if is_mesh(routing) {
        has_conflict
    } else {
        external::can_fall_back(world, &objects) && (has_conflict || external::check_subsets(world, &objects).is_err())
    };
    let has_candidate = state.active.is_some()
        || !agent.is_candidate_gone() && !agent.is_candidate_hidden
        || keeps_subsets_until(agent, state).is_some();
    if must_leave || agent.safeguards.avoids_subsets && !has_candidate {
        RouteTarget::Service
    } else {
        RouteTarget::Subsets(split)
    }
}

/// The pods of the last candidate outlive its Deployment, and the proxies learn of their end late.
fn keeps_subsets_until(agent: &AgentContext<'_>, state: &RolloutState) -> Option<Timestamp> {
    let ended = state.last_result.as_ref()?.at;
    let until = after(ended, PROPAGATION_TIME);
    let is_split = agent.routes.is_some_and(|routes| routes.weight.is_some());
    (agent.safeguards.avoids_subsets && is_split && (ended..until).contains(&agent.now)).then_some(until)
}

/// The VirtualService and the DestinationRule that Serin creates.
fn own_routes(agent: &AgentContext<'_>, target: RouteTarget<'_>) -> RouteChanges {
    let world = agent.world;
    let split = target.split();
    let is_used = !matches!(target, RouteTarget::None);
    let mut routes = world.live.iter().filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE));
    let live = routes.find_map(|object| mesh::live_routes(&world.agent, object));
    let serves_hosts = mesh::has_other_hosts(agent) && mesh::is_in_use(agent);
    let is_needed = is_installed(world) && (is_used || serves_hosts || live.is_some());
    let mut objects = Vec::from_iter(is_needed.then(|| mesh::render(agent, split)).flatten().into_iter().flatten());
    let mut obsolete = Vec::new();
    let has_rule = world.live.iter().any(|object| object.is_of(&Kind::DESTINATION_RULE));
    let is_split = live.is_some_and(|live| live.weight.is_some());
    let proxies_may_use_subsets = is_split || has_rule && agent.routes_effective_at().is_some();
    if !is_used && !proxies_may_use_subsets {
        let is_obsolete = |object: &mut Object| !serves_hosts || object.is_of(&Kind::DESTINATION_RULE);
        obsolete.extend(objects.extract_if(.., is_obsolete).map(|object| object.key()));
    }
    let is_more = live.is_some_and(|live| split.map(|split| split.weight) > live.weight);
    let stage = if is_more { Stage::GiveWeight } else { Stage::TakeWeight };
    RouteChanges {
        own: objects.into_iter().map(|object| (stage, object)).collect(),
        obsolete,
        ..RouteChanges::default()
    }
}
