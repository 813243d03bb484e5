//! The routes of Istio: those of Serin in the mode `mesh`, and those of the user in `external`.

pub(crate) mod external;
mod injection;
pub(crate) mod mesh;
mod rivals;
mod user_objects;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::api::duration::after;
use crate::api::istio::{HOSTS, added_rules};
use crate::api::routing::split::Split;
use crate::api::workload::service_key;
use crate::api::{AgentRuntime, HeaderRouting, IstioRouting, Rollout, TrafficMode, names};
use crate::ids::AgentKey;
use crate::object::{Kind, Object, ObjectKey};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::routes::LiveRoutes;
use crate::rollout::input::world::World;
use crate::rollout::plan::Stage;
use crate::rollout::routing::istio::mesh::is_mesh;
use crate::rollout::routing::owned_fields::LiveSplit;
use crate::rollout::routing::{RouteChanges, RoutedAgent, Router, RouterKind, RouterLookup, SeenRoutes};
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::state::routing::Routing;
use crate::workload::WorkloadSettings;

pub(crate) use user_objects::{keep_owned_fields, replaced_load_balancer};

/// How often the labels of a namespace are read while a rollout depends on them.
const NAMESPACE_RETRY: SignedDuration = SignedDuration::from_mins(1);

pub(super) struct Istio;

fn is_installed(world: &World) -> bool {
    <dyn Router>::is_served(&Istio, world)
}

impl Router for Istio {
    fn field(&self) -> Option<&'static str> {
        None
    }

    fn choose(&self, world: &World, spec: &AgentRuntime) -> Result<Routing, String> {
        if let Some(istio) = spec.rollout.as_ref().and_then(Rollout::external_routing) {
            return external::problem(world, istio).map_or_else(|| Ok(Routing::routes(external::MODE, istio)), Err);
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
        vec![
            RouterKind { index: Some(HOSTS), ..RouterKind::all(Kind::VIRTUAL_SERVICE) },
            RouterKind::all(Kind::DESTINATION_RULE),
        ]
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
        mesh::lookups(agent, settings)
    }

    fn affected_agents(&self, changed: &ObjectKey, live: Option<&Object>) -> Vec<AgentKey> {
        let hosts = live.iter().filter(|live| live.is_of(&Kind::VIRTUAL_SERVICE)).flat_map(|live| live.texts(HOSTS));
        hosts.filter_map(|host| names::service_of_host(&changed.namespace, host)).collect()
    }

    /// The labels of the namespace matter if a rollout uses the mesh, or if the spec asks for it
    /// and the pods are not in one.
    fn wake_at(&self, agent: &AgentContext<'_>, state: &RolloutState) -> Option<Timestamp> {
        let lacks_mesh = mode_of(&agent.spec) == Some(TrafficMode::Mesh) && !agent.routing.as_ref().is_ok_and(is_mesh);
        let matters = is_installed(agent.world) && (lacks_mesh || state.routing().is_some_and(is_mesh));
        matters.then(|| after(agent.now, NAMESPACE_RETRY))
    }

    /// The content leaves out the unrelated routes in a VirtualService of the user.
    fn read(&self, agent: RoutedAgent<'_>, objects: &[&Arc<Object>]) -> SeenRoutes {
        let (key, routings) = (service_key(agent.object), external::in_use(agent.state, agent.spec));
        let all = || objects.iter().copied().filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE));
        let routes = match routings.is_empty() {
            true => all().find_map(|object| mesh::live_routes(agent.object, object)),
            false => user_objects::weight(&key, &routings, all()).map(|weight| LiveRoutes {
                added: added_rules(&key, all().map(Arc::as_ref)),
                ..LiveRoutes::with(Some(weight))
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
        let external = split.filter(|_| routing.and_then(Routing::mode) == Some(external::MODE));
        let own = own_routes(agent, split.filter(|_| routing.is_some_and(is_mesh)));
        RouteChanges { edited: user_objects::edited(agent, state, external), ..own }
    }

    fn edits_user_objects(&self, state: &RolloutState) -> bool {
        state.load_balancer.is_some() || !external::in_use(state, None).is_empty()
    }

    fn keep_owned_fields(&self, agent: RoutedAgent<'_>, manifest: &mut Object, live: &Object) {
        let of = LiveSplit { agent: &service_key(agent.object), headers: agent.headers() };
        let sticky_session = agent.state.load_balancer.as_ref().map(|it| (&*it.destination_rule, &*it.hash_on));
        keep_owned_fields(of, &external::in_use(agent.state, agent.spec), sticky_session, manifest, live);
    }

    fn release(&self, world: &World, agent: RoutedAgent<'_>) -> Vec<Object> {
        user_objects::released(world, agent).into_iter().chain(mesh::released(world, agent.spec)).collect()
    }

    fn why_uncertain(&self, agent: &AgentContext<'_>, routing: &Routing) -> Option<String> {
        let (world, spec) = (agent.world, &agent.spec);
        match routing {
            Routing::Routes(_) if is_mesh(routing) => mesh::why_uncertain(world, spec),
            Routing::Routes(_) => external::why_uncertain(world, &routing.settings(external::MODE)?),
            Routing::ReplicaWeighted => why_not_used(world, spec),
            Routing::Unrouted => None,
        }
    }
}

fn mode_of(spec: &AgentRuntime) -> Option<TrafficMode> {
    spec.rollout.as_ref()?.traffic_routing.as_ref()?.mode
}

/// Why an agent does without Istio, although its spec needs it or asks for it.
fn why_not_used(world: &World, spec: &AgentRuntime) -> Option<String> {
    let has_headers = spec.rollout.as_ref().is_some_and(|it| it.headers != HeaderRouting::default());
    if has_headers && let Some(why) = mesh::why_unavailable(world, spec) {
        return Some(format!("pinVersion and previewHeader need Istio or trafficRouting.gateway: {why}"));
    }
    mesh::why_not_used(world, spec).map(|why| format!("mode mesh is not available, using replicaWeighted: {why}"))
}

/// The VirtualService and the DestinationRule that Serin creates.
fn own_routes(agent: &AgentContext<'_>, split: Option<&Split>) -> RouteChanges {
    let world = agent.world;
    let mut routes = world.live.iter().filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE));
    let live = routes.find_map(|object| mesh::live_routes(&world.agent, object));
    let is_needed = is_installed(world) && (split.is_some() || live.is_some());
    let objects = is_needed.then(|| mesh::render(agent, split)).flatten().into_iter().flatten();
    if split.is_none() && live.is_some_and(|live| live.weight.is_none()) && agent.routes_effective_at().is_none() {
        // No proxy uses the subsets any more.
        return RouteChanges { obsolete: objects.map(|object| object.key()).collect(), ..RouteChanges::default() };
    }
    let is_more = live.is_some_and(|live| split.map(|split| split.weight) > live.weight);
    let stage = if is_more { Stage::GiveWeight } else { Stage::TakeWeight };
    RouteChanges { own: objects.map(|object| (stage, object)).collect(), ..RouteChanges::default() }
}
