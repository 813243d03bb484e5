//! The routes of Istio: those of Serin in the mode `mesh`, and those of the user in `external`.

pub(crate) mod external;
mod injection;
pub(crate) mod mesh;
mod rivals;
mod user_objects;

use std::sync::Arc;

use crate::api::istio::{HOSTS, added_rules};
use crate::api::split::Split;
use crate::api::{HeaderRouting, IstioRouting};
use crate::object::{Kind, Object, ObjectKey};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::routes::LiveRoutes;
use crate::rollout::input::world::World;
use crate::rollout::plan::Stage;
use crate::rollout::routing::{RouteChanges, RoutedAgent, Router, RouterKind, SeenRoutes};
use crate::rollout::state::RolloutState;
use crate::rollout::state::routing::RoutingMode;

pub(crate) use user_objects::replaced_load_balancer;

pub(super) struct Istio;

impl Router for Istio {
    fn kinds(&self) -> Vec<RouterKind> {
        vec![
            RouterKind { index: Some(HOSTS), ..RouterKind::all(Kind::VIRTUAL_SERVICE) },
            RouterKind::all(Kind::DESTINATION_RULE),
        ]
    }

    fn references(&self, agent: &Object, state: &RolloutState) -> Vec<ObjectKey> {
        let of_spec = agent.at("/spec/rollout/trafficRouting/istio").map(IstioRouting::read);
        let routings = of_spec.into_iter().chain(external::in_use(state, None).into_iter().cloned());
        let named = routings.flat_map(|it| {
            [(Kind::VIRTUAL_SERVICE, it.virtual_service), (Kind::DESTINATION_RULE, it.destination_rule)]
        });
        let hashed = state.load_balancer.iter().map(|it| (Kind::DESTINATION_RULE, it.destination_rule.clone()));
        named.chain(hashed).map(|(kind, name)| ObjectKey::new(kind, agent.namespace(), name)).collect()
    }

    /// Other routes in a VirtualService of the user are no part of the content.
    fn read(&self, agent: RoutedAgent<'_>, objects: &[&Arc<Object>]) -> SeenRoutes {
        let (key, routings) = (agent.object.agent_key(), external::in_use(agent.state, agent.spec));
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
        mode: Option<&RoutingMode>,
        split: Option<&Split>,
    ) -> RouteChanges {
        let external = split.filter(|_| matches!(mode, Some(RoutingMode::External(_))));
        let own = own_routes(agent, split.filter(|_| mode == Some(&RoutingMode::Mesh)));
        RouteChanges { edited: user_objects::edited(agent, state, external), ..own }
    }

    fn edits_user_objects(&self, state: &RolloutState) -> bool {
        state.load_balancer.is_some() || !external::in_use(state, None).is_empty()
    }

    fn release(&self, world: &World, agent: RoutedAgent<'_>) -> Vec<Object> {
        user_objects::released(world, agent)
    }

    fn why_uncertain(&self, agent: &AgentContext<'_>, mode: &RoutingMode) -> Option<String> {
        let (world, spec) = (agent.world, &agent.spec);
        match mode {
            RoutingMode::Mesh => mesh::why_uncertain(world, spec),
            RoutingMode::External(routing) => external::why_uncertain(world, routing),
            RoutingMode::ReplicaWeighted => {
                let has_headers = spec.rollout.as_ref().is_some_and(|it| it.headers != HeaderRouting::default());
                if has_headers && let Some(why) = mesh::why_unavailable(world, spec) {
                    return Some(format!("pinVersion and previewHeader need Istio or trafficRouting.gateway: {why}"));
                }
                let why = mesh::why_not_used(world, spec)?;
                Some(format!("mode mesh is not available, using replicaWeighted: {why}"))
            }
            RoutingMode::Gateway(_) | RoutingMode::Unrouted => None,
        }
    }
}

/// The VirtualService and the DestinationRule that Serin creates.
fn own_routes(agent: &AgentContext<'_>, split: Option<&Split>) -> RouteChanges {
    let world = agent.world;
    let mut routes = world.live.iter().filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE));
    let live = routes.find_map(|object| mesh::live_routes(&world.agent, object));
    let is_needed = world.serves_istio && (split.is_some() || live.is_some());
    let objects = is_needed.then(|| mesh::render(agent, split)).flatten().into_iter().flatten();
    if split.is_none() && live.is_some_and(|live| live.weight.is_none()) && agent.routes_effective_at().is_none() {
        // No proxy uses the subsets any more.
        return RouteChanges { obsolete: objects.map(|object| object.key()).collect(), ..RouteChanges::default() };
    }
    let is_more = live.is_some_and(|live| split.map(|split| split.weight) > live.weight);
    let stage = if is_more { Stage::GiveWeight } else { Stage::TakeWeight };
    RouteChanges { own: objects.map(|object| (stage, object)).collect(), ..RouteChanges::default() }
}
