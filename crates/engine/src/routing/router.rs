//! What Serin needs to know about a kind of routes.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use crate::input::context::AgentContext;
use crate::input::routes::{LiveRoutes, RoutingFindings};
use crate::input::world::World;
use crate::plan::Stage;
use crate::routing::ROUTERS;
use crate::state::recorded::RolloutState;
use crate::state::routing::{RouteRecord, Routing};
use serin_api::routing::split::Split;
use serin_api::{AgentRuntime, HeaderRouting};
use serin_base::ids::{AgentKey, RolloutId};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_workload::WorkloadSettings;

/// A kind of objects that a router reads. A cluster need not have it.
pub struct RouterKind {
    pub kind: Kind,
    /// The label of the objects that matter. `None`: all do.
    pub label: Option<(&'static str, &'static str)>,
    /// The fields by which they are found.
    pub indexes: &'static [&'static str],
}

/// What a router needs to find the routes of an agent. Commands have it too, without a `World`.
#[derive(Clone, Copy)]
pub struct RoutedAgent<'a> {
    pub object: &'a Object,
    pub state: &'a RolloutState,
    /// `None`: only the routes of the rollout in progress and Serin's own routes count.
    pub spec: Option<&'a AgentRuntime>,
}

/// The live routes, and the parts of their objects that they depend on.
#[derive(Default)]
pub struct SeenRoutes {
    pub routes: Option<LiveRoutes>,
    pub(crate) content: Vec<Value>,
}

/// The desired objects of a router. An object that is already live is not written again.
#[derive(Default)]
pub struct RouteChanges {
    /// The objects of the agent, in the order in which to apply them.
    pub(crate) own: Vec<(Stage, Object)>,
    /// Objects of the agent that are deleted.
    pub(crate) obsolete: Vec<ObjectKey>,
    /// Objects of the user, with the changes of Serin.
    pub(crate) edited: Vec<(Stage, Object)>,
    /// Why the proxies do not follow the live routes.
    pub(crate) problem: Option<String>,
}

/// Objects that a router reads for an agent, besides its own and those of the user.
pub enum RouterLookup {
    Object(ObjectKey),
    /// The objects with this value in one of the [`RouterKind::indexes`] of their kind. An empty
    /// namespace means all namespaces.
    Indexed {
        kind: Kind,
        namespace: String,
        field: &'static str,
        value: String,
    },
}

/// Objects around the routes. Only the status depends on them, so they may be unreadable.
pub enum RelatedLookup {
    Object(ObjectKey),
    /// An empty namespace means all namespaces.
    List {
        kind: Kind,
        namespace: String,
    },
}

/// A kind of routes. All methods are pure.
pub trait Router: Sync {
    /// The field with which an agent asks for this router. Its last part is the name of the mode.
    /// `None` for the default router.
    fn field(&self) -> Option<&'static str>;

    /// The routing of an agent that has asked for this router, or why that is not possible.
    fn choose(&self, world: &World, spec: &AgentRuntime) -> Result<Routing, String>;

    /// Whether its traffic reaches the candidate without the Service of the agent.
    fn bypasses_service(&self) -> bool;

    /// The kinds to watch. The first is that of the routes.
    fn kinds(&self) -> Vec<RouterKind>;

    /// The objects that it may create for an agent. Each name is the agent's name with a suffix.
    fn own_keys(&self, agent: &AgentKey) -> Vec<ObjectKey>;

    /// The objects of the user that an agent names, or that its rollouts have changed.
    fn references(&self, _agent: &Object, _state: &RolloutState) -> Vec<ObjectKey> {
        Vec::new()
    }

    /// What else to read. [`World::found`] has the results.
    fn lookups(&self, _agent: &Object, _settings: &WorkloadSettings) -> Vec<RouterLookup> {
        Vec::new()
    }

    /// The agents whose lookups may find a changed object. `live` is `None` after its deletion.
    fn affected_agents(&self, _changed: &ObjectKey, _live: Option<&Object>) -> Vec<AgentKey> {
        Vec::new()
    }

    /// Whether the lookups of any agent may find an object.
    fn affects_all_agents(&self, _live: &Object) -> bool {
        false
    }

    /// What [`Self::findings`] needs besides the results of [`Self::lookups`].
    fn related(&self, _world: &World) -> Vec<RelatedLookup> {
        Vec::new()
    }

    /// When to evaluate again, if it depends on objects that are not watched.
    fn wake_at(&self, _agent: &AgentContext<'_>, _state: &RolloutState) -> Option<Timestamp> {
        None
    }

    /// Finds the routes of an agent among `objects`.
    fn read(&self, agent: RoutedAgent<'_>, objects: &[&Arc<Object>]) -> SeenRoutes;

    /// Whether its proxies can reach all available pods. The weight does not grow before that.
    fn knows_pods(&self, _agent: &AgentContext<'_>) -> bool {
        true
    }

    /// What its proxies have said against the split, if the rollout uses this router.
    fn record(&self, _agent: &AgentContext<'_>) -> Option<RouteRecord> {
        None
    }

    /// Why the traffic may not be split as the spec says, although it has chosen this routing.
    fn findings(&self, _agent: &AgentContext<'_>, _routing: &Routing) -> RoutingFindings {
        RoutingFindings::default()
    }

    /// The objects for the next `state`. Each router is asked, so that it can remove its routes if
    /// `routing` and `split` are those of another router.
    fn plan(
        &self,
        agent: &AgentContext<'_>,
        state: &RolloutState,
        routing: Option<&Routing>,
        split: Option<&Split>,
    ) -> RouteChanges;

    /// Whether it may change objects of the user in this state.
    fn edits_user_objects(&self, _state: &RolloutState) -> bool {
        false
    }

    /// Copies the fields that it owns from a `live` object of the user to its `manifest`, so that
    /// a sync does not undo a step.
    fn keep_owned_fields(&self, _agent: RoutedAgent<'_>, _manifest: &mut Object, _live: &Object) {}

    /// Its objects and those of the user without a split, for an agent that is being deleted.
    fn release(&self, _world: &World, _agent: RoutedAgent<'_>) -> Vec<Object> {
        Vec::new()
    }
}

impl dyn Router {
    /// Whether the spec of an agent has the field of this router.
    pub(crate) fn is_named_by(&self, agent: &Object) -> bool {
        self.field().and_then(|field| agent.at(field)).is_some_and(|value| !value.is_null())
    }

    /// Whether the spec or the rollout in progress may use this router.
    pub fn may_be_used(&self, agent: &Object, state: &RolloutState) -> bool {
        let Some(field) = self.field() else { return true };
        self.is_named_by(agent) || state.routing().is_some_and(|routing| routing.mode() == field.rsplit('/').next())
    }

    /// Whether the cluster has all its kinds, and Serin may read them.
    pub(super) fn is_served(&self, world: &World) -> bool {
        world.server.missing_kinds.is_empty() || self.kinds().iter().all(|it| world.serves(&it.kind))
    }
}

impl RoutedAgent<'_> {
    /// The rollout in progress, and the headers by which it routes.
    pub(super) fn headers(&self) -> Option<(&RolloutId, &HeaderRouting)> {
        Some((self.state.rollout()?, &self.spec?.rollout.as_ref()?.headers))
    }
}

impl RouterKind {
    pub(super) fn all(kind: Kind) -> Self {
        Self { kind, label: None, indexes: &[] }
    }

    /// Whether a router reads this kind.
    pub fn includes(kind: &Kind) -> bool {
        ROUTERS.iter().flat_map(|router| router.kinds()).any(|it| it.kind == *kind)
    }

    /// The kinds of all routes.
    pub fn of_routes() -> impl Iterator<Item = Kind> {
        ROUTERS.iter().filter_map(|router| Some(router.kinds().into_iter().next()?.kind))
    }
}

impl SeenRoutes {
    /// Finds the routes of an agent among `objects`.
    pub fn read<'a>(agent: RoutedAgent<'_>, objects: impl Iterator<Item = &'a Arc<Object>>) -> Self {
        let objects: Vec<&Arc<Object>> = objects.filter(|it| it.namespace() == agent.object.namespace()).collect();
        let mut seen = ROUTERS.iter().map(|router| router.read(agent, &objects));
        seen.find(|seen| seen.routes.is_some() || !seen.content.is_empty()).unwrap_or_default()
    }
}
