//! What Serin needs to know about a kind of routes.

use std::sync::Arc;

use serde_json::Value;

use crate::api::AgentRuntime;
use crate::api::split::Split;
use crate::object::{Kind, Object, ObjectKey};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::routes::LiveRoutes;
use crate::rollout::input::world::World;
use crate::rollout::plan::Stage;
use crate::rollout::routing::{gateway, istio};
use crate::rollout::state::RolloutState;
use crate::rollout::state::routing::RoutingMode;

/// All kinds of routes. If an agent has several, as after a change of its mode, the first counts.
pub(crate) static ROUTERS: [&dyn Router; 2] = [&istio::Istio, &gateway::GatewayApi];

/// A kind of objects that a router reads. A cluster need not have it.
pub(crate) struct RouterKind {
    pub(crate) kind: Kind,
    /// The label of the objects that matter. `None`: all do.
    pub(crate) label: Option<(&'static str, &'static str)>,
    /// The field by which they are found.
    pub(crate) index: Option<&'static str>,
}

/// An agent, as far as people and the engine both know it.
#[derive(Clone, Copy)]
pub(crate) struct RoutedAgent<'a> {
    pub(crate) object: &'a Object,
    pub(crate) state: &'a RolloutState,
    /// `None`: only the routes of the rollout in progress count, and those of Serin.
    pub(crate) spec: Option<&'a AgentRuntime>,
}

/// The live routes, and the parts of their objects that they depend on.
#[derive(Default)]
pub(crate) struct SeenRoutes {
    pub(crate) routes: Option<LiveRoutes>,
    pub(crate) content: Vec<Value>,
}

/// The desired objects of a router. Those that are live already are not written.
#[derive(Default)]
pub(crate) struct RouteChanges {
    /// The objects of the agent, in the order in which to apply them.
    pub(crate) own: Vec<(Stage, Object)>,
    /// Objects of the agent that are deleted.
    pub(crate) obsolete: Vec<ObjectKey>,
    /// Objects of the user, with the changes of Serin.
    pub(crate) edited: Vec<(Stage, Object)>,
    /// Why the proxies do not follow the live routes.
    pub(crate) problem: Option<String>,
}

/// A kind of routes. All methods are pure.
pub(crate) trait Router: Sync {
    /// What has to be watched. The first kind is that of the routes.
    fn kinds(&self) -> Vec<RouterKind>;

    /// The field with which an agent asks for this router. `None`: any agent may get it.
    fn field(&self) -> Option<&'static str> {
        None
    }

    /// The objects of the user that an agent names, or that its rollouts have changed.
    fn references(&self, agent: &Object, state: &RolloutState) -> Vec<ObjectKey>;

    /// Finds the routes of an agent among `objects`.
    fn read(&self, agent: RoutedAgent<'_>, objects: &[&Arc<Object>]) -> SeenRoutes;

    /// Whether its proxies can reach all pods that are available. Until then, no weight grows.
    fn knows_pods(&self, _agent: &AgentContext<'_>) -> bool {
        true
    }

    /// The objects for the next `state`. `split` is for the routes of its `mode`, which may be
    /// those of another router.
    fn plan(
        &self,
        agent: &AgentContext<'_>,
        state: &RolloutState,
        mode: Option<&RoutingMode>,
        split: Option<&Split>,
    ) -> RouteChanges;

    /// Whether objects of the user may be changed in this state.
    fn edits_user_objects(&self, state: &RolloutState) -> bool;

    /// These objects without the changes, for an agent that is being deleted.
    fn release(&self, world: &World, agent: RoutedAgent<'_>) -> Vec<Object>;

    /// Why the traffic may not be split as the spec says, although it has this `mode`.
    fn why_uncertain(&self, _agent: &AgentContext<'_>, _mode: &RoutingMode) -> Option<String> {
        None
    }
}

impl RouterKind {
    pub(super) fn all(kind: Kind) -> Self {
        Self { kind, label: None, index: None }
    }

    /// The kinds of all routes.
    pub(crate) fn of_routes() -> impl Iterator<Item = Kind> {
        ROUTERS.iter().filter_map(|router| Some(router.kinds().into_iter().next()?.kind))
    }
}

impl SeenRoutes {
    /// Finds the routes of an agent among `objects`.
    pub(crate) fn read<'a>(agent: RoutedAgent<'_>, objects: impl Iterator<Item = &'a Arc<Object>>) -> Self {
        let objects: Vec<&Arc<Object>> = objects.filter(|it| it.namespace() == agent.object.namespace()).collect();
        let mut seen = ROUTERS.iter().map(|router| router.read(agent, &objects));
        seen.find(|seen| seen.routes.is_some() || !seen.content.is_empty()).unwrap_or_default()
    }
}
