//! Reads everything that the engine needs to know about one agent: the [`World`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::reconcile::agent::origin::{Origin, note_unapplied_reference};
use crate::reconcile::agent::refused_writes::WriteKind;
use crate::reconcile::agent::routers::UsedRouters;
use crate::reconcile::follow::live::{tool_objects, watched_keys};
use crate::reconcile::memory::reference_index::{AgentReferences, Referent, workload_keys};
use crate::reconcile::sources::Source;
use crate::reconcile::{Controller, PassError, Task, all_of, get_if_served, list_if_readable};
use serin_api::neighbours::NeighbourFindings;
use serin_api::prompt_pack::PACK_NAME;
use serin_api::workload::{AGENT_OF_PART, SCALING_KINDS, deployment_keys, has_workload_ref, service_key};
use serin_api::{names, preset};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader, if_served};
use serin_engine::input::world::{AnalysisInputs, Blockers, ForPeople, References, RouterInputs, ServerLimits, World};
use serin_engine::routing::{ROUTERS, RouterKind, own_keys, router_of};
use serin_engine::rules::compared_values::compared_copies;
use serin_engine::rules::conversations::needed_inputs;
use serin_engine::rules::known_template::as_recorded;
use serin_engine::state::recorded::RolloutState;
use serin_engine::stored::recorded_state;
use serin_engine::{AgentOrigin, needed_pack_contents};
use serin_manifest::Namespaces;
use serin_workload::{AgentSide, WorkloadSettings};

impl Controller {
    /// Reads the objects around an agent, which is `live` and managed by `source`, and adds what
    /// only the daemon knows.
    pub(super) async fn observe(
        &self,
        agent: &AgentKey,
        live: Arc<Object>,
        origin: Origin,
        source: Option<&Arc<Source>>,
        remembered: RolloutState,
    ) -> Result<World, PassError> {
        let Origin { origin, history_gap } = origin;
        let managing = source.map(|source| &source.options.name);
        let settings = match self.sources.current_views().source_views().trusted_accounts(&live, managing) {
            Some(accounts) => Arc::new(self.options.workload.with_accounts(accounts)),
            None => Arc::clone(&self.options.workload),
        };
        let note_references = |referents| self.reference_index.replace(agent, referents);
        let mut world = observe(&*self.cluster, live, origin, settings, remembered, note_references).await?;
        let signing_keys = self.signing_keys_of(&world.agent).await;
        if signing_keys.is_some() {
            let secret = ObjectKey::new(Kind::SECRET, &agent.namespace, names::signing_keys(&agent.name));
            world.live.extend(self.cluster.get_unfiltered(&secret).await?);
        }
        if let Some(source) = source {
            note_unapplied_reference(source, &mut world);
        }
        let is_loading = self.sources.iter().any(|source| !source.was_tried());
        let mut templates = world.analysis.templates.take();
        for template in templates.iter_mut().flat_map(BTreeMap::values_mut) {
            *template = template.clone().and_then(|live| self.trusted_template(&world, &live));
        }
        world.analysis.templates = templates;
        // Find the test inputs after the templates. The templates in git name these inputs, and the
        // live templates may lack that field.
        let inputs = &needed_inputs(&world) | &compared_copies(&world);
        self.reference_index.add(agent, inputs.iter().cloned().map(Referent::Object));
        for live in all_of(&*self.cluster, &inputs).await? {
            world.analysis.test_inputs.insert(live.key(), self.sources.current_views().source_views().trusted(live));
        }
        let AnalysisInputs { templates, test_inputs, awaits_source, .. } = &mut world.analysis;
        *awaits_source =
            is_loading && templates.iter().flat_map(BTreeMap::values).chain(test_inputs.values()).any(Result::is_err);
        let (providers, now) = (world.references.providers.as_deref().unwrap_or_default(), self.clock.now());
        let name_if_deleted =
            |pack: &Arc<Object>| Some(self.sources.is_deleted_in_git(pack)?.then(|| pack.name().to_owned()));
        let deleted_packs: Option<Vec<Option<String>>> = world.references.packs.iter().map(name_if_deleted).collect();
        world.references.credentials =
            self.agents.credential_digests.of_providers(providers, &*self.cluster, now).await?;
        world.references.deleted_packs = deleted_packs.map(|names| names.into_iter().flatten().collect());
        world.references.signing_keys = signing_keys;
        world.analysis.measurements = self.agents.measurements.results(agent);
        world.routers.related = self.around_routes(&world).await;
        world.routers.misses_namespaces = self.options.namespaces != Namespaces::Any;
        let (source, refused) = (source.map(AsRef::as_ref), &self.agents.refused_writes);
        // The owner is known before its source is loaded, so the warnings outlast a restart.
        let neighbours = match source.or_else(|| self.sources.owner_of(&world.agent).map(AsRef::as_ref)) {
            Some(source) => self.check_neighbours(&world, source).await,
            None => NeighbourFindings::default(),
        };
        Ok(World {
            blockers: Blockers {
                freezes: self.freezes(source),
                vetoes: source.and_then(|it| it.host.as_ref()).map(|host| host.book.vetoes(agent)).unwrap_or_default(),
                history_gap,
                left_revert: source.and_then(|source| source.outbox.left_revert(agent)),
                ..world.blockers
            },
            server: ServerLimits {
                refused_applies: refused.of_agent(agent, WriteKind::Apply, now),
                refused_deletes: refused.of_agent(agent, WriteKind::Delete, now),
                unknown_fields: refused.unknown_fields(),
                ..world.server
            },
            telling: ForPeople {
                spared: Vec::new(),
                commit: None,
                neighbours,
                drift: self.status.drift.of(&ObjectKey::agent(agent), now),
                is_unwritable: source.is_some_and(|source| source.outbox.is_unwritable(agent)),
                failure_source: source.map(|source| source.outbox.failure_source(agent)).unwrap_or_default(),
                audience: self.audience(&world.agent, source),
                step_log: self.status.cache.history(agent).map(|history| history.completed_steps()).unwrap_or_default(),
                failure: self.failures.of(&Task::Agent(agent.clone())),
            },
            ..world
        })
    }

    /// A RolloutAnalysis as it is in git, or why that is not known.
    fn trusted_template(&self, world: &World, live: &Arc<Object>) -> Result<Arc<Object>, String> {
        self.sources.current_views().source_views().trusted(Arc::clone(live)).or_else(|why| {
            let unloaded = self.sources.owner_of(live).filter(|owner| owner.loaded().is_none());
            unloaded.and_then(|_| as_recorded(world, live)).map(Arc::new).ok_or(why)
        })
    }
}

/// Reads what the cluster says about the agent `live`. The daemon and `serin diff` both do it here.
///
/// `remembered` is its state if its AgentRollout has none.
///
/// `note_references` gets what the agent refers to, and returns whether any of it is new. If so,
/// the references are read again, because a change in between would not have woken the agent.
pub async fn observe(
    cluster: &dyn ClusterReader,
    live: Arc<Object>,
    origin: AgentOrigin,
    mut settings: Arc<WorkloadSettings>,
    remembered: RolloutState,
    note_references: impl Fn(BTreeSet<Referent>) -> bool,
) -> Result<World, PassError> {
    let live = preset::resolved(live);
    let (agent, namespace) = (live.agent_key(), live.namespace());
    // Checked before the Deployments are read. A watch that recovers in between may still have old
    // objects.
    let deployments_are_current = cluster.is_current(&Kind::DEPLOYMENT, namespace);
    let own = own_objects(cluster, &live).await?;
    let recorded = own.iter().find(|object| object.is_named_by(&ObjectKey::agent_rollout(&agent)));
    let recorded = recorded_state(&live, recorded.map(AsRef::as_ref))?;
    let state = recorded.clone().unwrap_or_default();
    let references = AgentReferences::of(&live, &state);
    let routers = UsedRouters::find(cluster, &live, &state).await?;
    let other_tool = tool_objects(cluster, &live).await?;
    let (found, pack_contents, looked_up) = loop {
        let found = referenced_objects(cluster, &references, namespace).await?;
        let secrets = found.providers.iter().flatten().filter_map(|provider| serin_workload::secret_in_use(provider));
        let config_maps = needed_pack_contents(&live, &state, &found.packs);
        let pack_contents = all_of(cluster, &config_maps).await?;
        let looked_up = routers.look_up(cluster, &live, &settings).await?;
        let read = found
            .packs
            .iter()
            .chain(&looked_up)
            .map(|object| object.key())
            .chain(secrets)
            .chain(config_maps)
            .chain(other_tool.iter().flat_map(|objects| watched_keys(&live, objects)));
        if !note_references(references.referents(namespace).into_iter().chain(read.map(Referent::Object)).collect()) {
            break (found, pack_contents, looked_up);
        }
    };
    let ReferencedObjects { packs, providers, tool_registries, analyses, peers, routes } = found;
    let mut eval_worker = None;
    if let Some(workspace) = workspace_of(cluster, namespace).await? {
        settings = Arc::new(settings.with_workspace(namespace, &workspace));
        eval_worker = missing_eval_worker(cluster, &live, &workspace, &settings).await?;
    }
    let mut missing_kinds = routers.missing_kinds;
    for kind in [Kind::SCALED_OBJECT, Kind::AGENT_ROLLOUT] {
        missing_kinds.extend((!cluster.serves(&kind).await?).then_some(kind));
    }
    let world = World::new(live, origin, settings);
    let templates = analyses.map(|all| all.into_iter().map(|it| (it.name().to_owned(), Ok(it))).collect());
    Ok(World {
        live: own,
        state: recorded.unwrap_or(remembered),
        other_tool,
        deployments_are_current,
        references: References {
            packs,
            pack_contents,
            providers,
            peers,
            tool_registries,
            missing_eval_worker: eval_worker,
            ..world.references
        },
        analysis: AnalysisInputs { templates, ..world.analysis },
        server: ServerLimits { missing_kinds, ..world.server },
        routers: RouterInputs { user_objects: routes, found: looked_up, ..world.routers },
        ..world
    })
}

/// The eval worker that the service group of an agent needs, or why none can run. `None` also
/// if it exists: the Omnia operator updates it for its own agents.
async fn missing_eval_worker(
    cluster: &dyn ClusterReader,
    agent: &Object,
    workspace: &Object,
    settings: &WorkloadSettings,
) -> Result<Option<Result<Object, String>>, ClusterError> {
    let group = serin_workload::service_group(agent);
    let deployment = |name| ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), name);
    if !serin_workload::needs_eval_worker(agent, workspace)
        || cluster.get_unfiltered(&deployment(names::eval_worker(group))).await?.is_some()
    {
        return Ok(None);
    }
    let session_api = deployment(names::session_api(workspace.name(), group));
    Ok(Some(match get_if_served(cluster, &session_api).await? {
        Some(server) => serin_workload::render_eval_worker(agent, &server, settings).map_err(str::to_owned),
        None => Err(format!("{session_api} not found")),
    }))
}

/// The namespace that a Workspace owns. The watch indexes it.
pub const WORKSPACE_NAMESPACE: &str = "/spec/namespace/name";

/// The Workspace that owns a namespace. `None` also if Serin may not read Workspaces.
pub(crate) async fn workspace_of(
    cluster: &dyn ClusterReader,
    namespace: &str,
) -> Result<Option<Arc<Object>>, ClusterError> {
    let owners = list_if_readable(cluster, &Kind::WORKSPACE, "", (WORKSPACE_NAMESPACE, namespace)).await?;
    // The oldest Workspace counts, so that nobody gets tokens for its sessions by adding another.
    let age = |workspace: &Arc<Object>| workspace.text("/metadata/creationTimestamp").map(str::to_owned);
    Ok(owners.into_iter().min_by_key(age))
}

/// The objects that an agent refers to.
pub(crate) struct ReferencedObjects {
    /// All versions of its packs, sorted by name.
    pub(crate) packs: Vec<Arc<Object>>,
    /// `None` if the CRD is not installed.
    pub(crate) providers: Option<Vec<Arc<Object>>>,
    /// `None` if the CRD is not installed.
    pub(crate) tool_registries: Option<Vec<Arc<Object>>>,
    /// `None` if the CRD is not installed.
    pub(crate) analyses: Option<Vec<Arc<Object>>>,
    /// The agents that it calls.
    pub(crate) peers: Vec<Arc<Object>>,
    /// Routes of the user, and the objects that belong to them.
    pub(crate) routes: Vec<Arc<Object>>,
}

/// Reads the objects that an agent in `namespace` refers to.
pub(crate) async fn referenced_objects(
    cluster: &dyn ClusterReader,
    references: &AgentReferences,
    namespace: &str,
) -> Result<ReferencedObjects, ClusterError> {
    let mut packs = Vec::new();
    for name in &references.packs {
        // A missing CRD is an error here: without packs, the agent's pack would seem deleted.
        packs.extend(cluster.list_where(&Kind::PROMPT_PACK, namespace, PACK_NAME, name).await?);
    }
    packs.sort_by(|a, b| a.name().cmp(b.name()));
    let providers = cluster.serves(&Kind::PROVIDER).await?;
    let tool_registries = cluster.serves(&Kind::TOOL_REGISTRY).await?;
    let analyses = cluster.serves(&Kind::ROLLOUT_ANALYSIS).await?;
    let mut routes = Vec::new();
    for key in &references.routes {
        match get_if_served(cluster, key).await {
            // `World::serves` reports the kind as missing.
            Err(ClusterError::Forbidden { .. }) => {}
            found => routes.extend(found?),
        }
    }
    Ok(ReferencedObjects {
        packs,
        providers: if providers {
            Some(readable_providers(cluster, &references.providers, namespace).await?)
        } else {
            None
        },
        tool_registries: if tool_registries { Some(all_of(cluster, &references.tool_registries).await?) } else { None },
        analyses: if analyses { Some(all_of(cluster, &references.analyses).await?) } else { None },
        peers: all_of(cluster, &references.peers).await?,
        routes,
    })
}

/// The Providers that exist. A Provider in another namespace counts as missing if Serin may not
/// read it, so that the agent still gets a status.
async fn readable_providers(
    cluster: &dyn ClusterReader,
    keys: &BTreeSet<ObjectKey>,
    namespace: &str,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let mut found = Vec::new();
    for key in keys {
        match get_if_served(cluster, key).await {
            Err(ClusterError::Forbidden { .. }) if key.namespace != namespace => {}
            provider => found.extend(provider?),
        }
    }
    Ok(found)
}

/// Reads the objects that Serin creates for the agent `live`, and others that have their names.
pub(crate) async fn own_objects(cluster: &dyn ClusterReader, live: &Object) -> Result<Vec<Arc<Object>>, ClusterError> {
    let agent = live.agent_key();
    // Another agent can have the name of this agent's candidate.
    let namesake = ObjectKey::agent(&AgentKey::new(&agent.namespace, names::candidate_deployment(&agent.name)));
    let mut own = Vec::new();
    let from_git = workload_keys(live);
    let mut keys = Vec::from_iter(own_keys(&agent).chain([namesake, ObjectKey::agent_rollout(&agent)]));
    if has_workload_ref(live) {
        let unused = serin_workload::version_keys(&agent, AgentSide::Stable);
        keys.retain(|key| !unused.contains(key));
        let of_routers = ROUTERS.iter().flat_map(|router| router.own_keys(&service_key(live)));
        let is_new = |key: &ObjectKey| key.kind == Kind::SERVICE && !keys.contains(key);
        keys.extend(Vec::from_iter(of_routers.filter(is_new)).into_iter().chain(from_git.iter().cloned()));
        keys.extend(deployment_keys(live).into_iter().take(1).filter(|stable| !from_git.contains(stable)));
        // Git may no longer have them, so their names are unknown.
        for kind in SCALING_KINDS {
            let listed = list_if_readable(cluster, &kind, &agent.namespace, (AGENT_OF_PART, &agent.name)).await?;
            own.extend(
                listed
                    .into_iter()
                    .filter(|it| it.text(AGENT_OF_PART) == Some(&agent.name) && !from_git.contains(&it.key())),
            );
        }
    }
    for key in keys {
        own.extend(match get_if_served(cluster, &key).await {
            Ok(None) if from_git.contains(&key) || is_needed(&key, &agent, live) => {
                if_served(cluster.get_unfiltered(&key).await)?
            }
            // An agent can run without autoscalers and routes.
            Err(ClusterError::Forbidden { .. })
                if SCALING_KINDS.contains(&key.kind) || RouterKind::includes(&key.kind) =>
            {
                None
            }
            found => found?,
        });
    }
    Ok(own)
}

/// Whether the agent needs this name now. Watches show only objects with our label, so any other
/// object with this name has to be read from the server.
fn is_needed(key: &ObjectKey, agent: &AgentKey, live: &Object) -> bool {
    let unfiltered = [Kind::CONFIG_MAP, Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT];
    if unfiltered.contains(&key.kind) || RouterKind::includes(&key.kind) || SCALING_KINDS.contains(&key.kind) {
        // The watches of these kinds show all objects.
        return false;
    }
    let has_candidate = live.at("/spec/rollout/candidate").is_some();
    if key.kind == Kind::SERVICE && key.name != agent.name {
        return has_candidate && router_of(live).own_keys(&service_key(live)).contains(key);
    }
    let is_candidates = key.kind == Kind::DEPLOYMENT && key.name == names::candidate_deployment(&agent.name);
    !is_candidates || has_candidate
}
