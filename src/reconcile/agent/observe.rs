//! Reads everything that the engine needs to know about one agent: the [`World`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::api::gateway::FIELD as GATEWAY_FIELD;
use crate::api::istio::HOSTS;
use crate::api::names;
use crate::cluster::{ClusterError, ClusterReader};
use crate::ids::AgentKey;
use crate::object::{Kind, Object, ObjectKey};
use crate::reconcile::agent::origin::{Origin, note_unapplied_reference};
use crate::reconcile::agent::reference_index::{AgentReferences, Referent};
use crate::reconcile::agent::refused_writes::WriteKind;
use crate::reconcile::source::Source;
use crate::reconcile::{Controller, PassError, Task};
use crate::rollout::input::world::World;
use crate::rollout::routing::gateway;
use crate::rollout::rules::conversations::needed_inputs;
use crate::rollout::{AgentOrigin, ROUTERS, RolloutState, needed_pack_contents};
use crate::workload::{self, AgentSide, MeshUse, WorkloadSettings};

/// The field of a PromptPack with the name that all versions of the pack share.
pub(crate) const PACK_NAME: &str = "/spec/packName";

/// The autoscalers and the PodDisruptionBudget of an agent.
pub(crate) const SCALING_KINDS: [Kind; 3] =
    [Kind::HORIZONTAL_POD_AUTOSCALER, Kind::SCALED_OBJECT, Kind::POD_DISRUPTION_BUDGET];

/// The kinds that split the traffic in a mesh.
const ISTIO_KINDS: [Kind; 2] = [Kind::VIRTUAL_SERVICE, Kind::DESTINATION_RULE];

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
        let note_references = |referents| self.agents.reference_index.replace(agent, referents);
        let mut world = observe(&*self.cluster, live, origin, settings, note_references).await?;
        let signing_keys = self.signing_keys_of(&world.agent).await;
        if signing_keys.is_some() {
            let secret = ObjectKey::new(Kind::SECRET, &agent.namespace, names::signing_keys(&agent.name));
            world.live.extend(self.cluster.get_unfiltered(&secret).await?);
        }
        if let Some(source) = source {
            note_unapplied_reference(source, &mut world);
        }
        for template in world.analyses.iter_mut().flat_map(BTreeMap::values_mut) {
            *template = template.clone().and_then(|live| self.sources.current_views().source_views().trusted(live));
        }
        // The templates in git name them, and the live ones may lack that field.
        let inputs = needed_inputs(&world);
        self.agents.reference_index.add(agent, inputs.iter().cloned().map(Referent::Object));
        for live in all_of(&*self.cluster, &inputs).await? {
            world.test_inputs.insert(live.key(), self.sources.current_views().source_views().trusted(live));
        }
        let (providers, now) = (world.providers.as_deref().unwrap_or_default(), self.clock.now());
        let name_if_deleted =
            |pack: &Arc<Object>| Some(self.sources.is_deleted_in_git(pack)?.then(|| pack.name().to_owned()));
        let deleted_packs: Option<Vec<Option<String>>> = world.packs.iter().map(name_if_deleted).collect();
        Ok(World {
            deleted_packs: deleted_packs.map(|names| names.into_iter().flatten().collect()),
            credentials: self.agents.credential_digests.of_providers(providers, &*self.cluster, now).await?,
            freezes: self.freezes(source.map(AsRef::as_ref)),
            vetoes: source.and_then(|it| it.host.as_ref()).map(|host| host.book.vetoes(agent)).unwrap_or_default(),
            audience: self.audience(&world.agent, source.map(AsRef::as_ref)),
            measurements: self.agents.measurements.results(agent),
            remembered,
            refused_applies: self.agents.refused_writes.of_agent(agent, WriteKind::Apply, now),
            refused_deletes: self.agents.refused_writes.of_agent(agent, WriteKind::Delete, now),
            unknown_fields: self.agents.refused_writes.unknown_fields(),
            step_log: self.status.cache.history(agent).map(|history| history.completed_steps()).unwrap_or_default(),
            signing_keys,
            failure: self.failures.of(&Task::Agent(agent.clone())),
            history_gap,
            ..world
        })
    }

    /// A live object. `None` also if its CRD is not installed.
    pub(crate) async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, PassError> {
        Ok(get(&*self.cluster, key).await?)
    }
}

/// Reads what the cluster says about the agent `live`. The daemon and `serin diff` both do it here.
///
/// `note_references` gets what the agent refers to, and returns whether any of it is new. It is
/// then read again, because a change in between would not have woken the agent.
pub(crate) async fn observe(
    cluster: &dyn ClusterReader,
    live: Arc<Object>,
    origin: AgentOrigin,
    mut settings: Arc<WorkloadSettings>,
    note_references: impl Fn(BTreeSet<Referent>) -> bool,
) -> Result<World, ClusterError> {
    let (agent, namespace) = (live.agent_key(), live.namespace());
    // Checked before the Deployments are read. A watch that recovers in between may still have old
    // objects.
    let deployments_are_current = cluster.is_current(&Kind::DEPLOYMENT, namespace);
    let own = own_objects(cluster, &live).await?;
    let recorded = own.iter().find(|object| object.is_named_by(&ObjectKey::agent_rollout(&agent)));
    let state = RolloutState::read(&live, recorded.map(AsRef::as_ref));
    let references = AgentReferences::of(&live, &state);
    let mut serves_istio = true;
    for kind in ISTIO_KINDS {
        serves_istio &= cluster.serves(&kind).await? && may_read(cluster, &kind, namespace).await?;
    }
    let (found, pack_contents, host_routes) = loop {
        let found = referenced_objects(cluster, &references, namespace).await?;
        let secrets = found.providers.iter().flatten().filter_map(|provider| workload::secret_in_use(provider));
        let config_maps = needed_pack_contents(&live, &state, &found.packs);
        let pack_contents = all_of(cluster, &config_maps).await?;
        let host_routes = if serves_istio { host_routes(cluster, &live).await? } else { Vec::new() };
        let read = found.packs.iter().chain(&host_routes).map(|object| object.key()).chain(secrets).chain(config_maps);
        if !note_references(references.referents(namespace).into_iter().chain(read.map(Referent::Object)).collect()) {
            break (found, pack_contents, host_routes);
        }
    };
    let ReferencedObjects { packs, providers, tool_registries, analyses, peers, routes } = found;
    let uses_gateway = live.at(GATEWAY_FIELD).is_some() || gateway::in_use(&state, None).is_some();
    let endpoints = if uses_gateway { track_endpoints(cluster, &agent).await? } else { None };
    let mut eval_worker = None;
    if let Some(workspace) = workspace_of(cluster, namespace).await? {
        settings = Arc::new(settings.with_workspace(namespace, &workspace));
        eval_worker = missing_eval_worker(cluster, &live, &workspace, &settings).await?;
    }
    Ok(World {
        packs,
        pack_contents,
        providers,
        peers,
        tool_registries,
        analyses: analyses.map(|all| all.into_iter().map(|it| (it.name().to_owned(), Ok(it))).collect()),
        live: own,
        serves_istio,
        serves_keda: cluster.serves(&Kind::SCALED_OBJECT).await?,
        serves_agent_rollouts: cluster.serves(&Kind::AGENT_ROLLOUT).await?,
        namespace: if serves_istio { namespace_in_mesh(cluster, &live, &settings).await? } else { None },
        user_objects: routes,
        serves_gateway: endpoints.is_some(),
        endpoints: endpoints.unwrap_or_default(),
        host_routes,
        deployments_are_current,
        missing_eval_worker: eval_worker,
        ..World::new(live, origin, settings)
    })
}

/// See [`World::endpoints`]. `None`: Serin cannot read them, or HTTPRoutes.
async fn track_endpoints(
    cluster: &dyn ClusterReader,
    agent: &AgentKey,
) -> Result<Option<Vec<Arc<Object>>>, ClusterError> {
    if !cluster.serves(&Kind::HTTP_ROUTE).await? || !may_read(cluster, &Kind::HTTP_ROUTE, &agent.namespace).await? {
        return Ok(None);
    }
    let mut found = Vec::new();
    for (_, service) in gateway::track_services(&agent.name) {
        match cluster.list_where(&Kind::ENDPOINT_SLICE, &agent.namespace, gateway::SERVICE_OF_SLICE, &service).await {
            Err(ClusterError::Forbidden { .. }) => return Ok(None),
            listed => found.extend(listed?),
        }
    }
    Ok(Some(found))
}

/// See [`World::host_routes`].
async fn host_routes(cluster: &dyn ClusterReader, live: &Object) -> Result<Vec<Arc<Object>>, ClusterError> {
    let routing = live.at("/spec/rollout/trafficRouting").filter(|routing| !routing.is_null());
    if routing.is_none_or(|routing| routing["mode"] == "replicaWeighted") {
        return Ok(Vec::new());
    }
    let in_any_domain = format!("{}.{}.svc.", live.name(), live.namespace());
    let others = live.texts("/spec/rollout/trafficRouting/mesh/hosts").filter(|host| host.contains('.'));
    let full_names = others.chain([in_any_domain.as_str()]).map(|host| ("", host));
    let hosts: Vec<(&str, &str)> = full_names.chain([(live.namespace(), live.name())]).collect();
    let mut found = Vec::new();
    for (namespace, host) in hosts {
        match cluster.list_where(&Kind::VIRTUAL_SERVICE, namespace, HOSTS, host).await {
            Err(ClusterError::Forbidden { .. } | ClusterError::NotServed { .. }) => {}
            listed => found.extend(listed?),
        }
    }
    Ok(found)
}

/// The eval worker that the service group of an agent needs, or why none can run. `None` also
/// if it exists: the Omnia operator updates it for its own agents.
async fn missing_eval_worker(
    cluster: &dyn ClusterReader,
    agent: &Object,
    workspace: &Object,
    settings: &WorkloadSettings,
) -> Result<Option<Result<Object, String>>, ClusterError> {
    let group = workload::service_group(agent);
    let deployment = |name| ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), name);
    if !workload::needs_eval_worker(agent, workspace)
        || cluster.get_unfiltered(&deployment(names::eval_worker(group))).await?.is_some()
    {
        return Ok(None);
    }
    let session_api = deployment(names::session_api(workspace.name(), group));
    Ok(Some(match get(cluster, &session_api).await? {
        Some(server) => workload::render_eval_worker(agent, &server, settings).map_err(str::to_owned),
        None => Err(format!("{session_api} not found")),
    }))
}

/// Whether Serin has the right to read a kind whose objects it can do without.
async fn may_read(cluster: &dyn ClusterReader, kind: &Kind, namespace: &str) -> Result<bool, ClusterError> {
    match cluster.get(&ObjectKey::new(kind.clone(), namespace, "any")).await {
        Err(ClusterError::Forbidden { .. }) => Ok(false),
        found => found.map(|_| true),
    }
}

/// The namespace of an agent whose traffic Istio may split.
async fn namespace_in_mesh(
    cluster: &dyn ClusterReader,
    live: &Object,
    settings: &WorkloadSettings,
) -> Result<Option<Arc<Object>>, ClusterError> {
    let may_use_mesh = live.at("/spec/rollout/trafficRouting").is_some_and(|routing| !routing.is_null())
        && live.text("/spec/rollout/trafficRouting/mode").is_none_or(|mode| mode == "mesh");
    if !may_use_mesh || settings.mesh != MeshUse::Detect {
        return Ok(None);
    }
    match cluster.get(&ObjectKey::new(Kind::NAMESPACE, "", live.namespace())).await {
        Err(ClusterError::Forbidden { .. }) => Ok(None),
        found => found,
    }
}

/// The Workspace that owns a namespace. `None` also if Serin may not read Workspaces.
pub(crate) async fn workspace_of(
    cluster: &dyn ClusterReader,
    namespace: &str,
) -> Result<Option<Arc<Object>>, ClusterError> {
    let all = match cluster.list(&Kind::WORKSPACE, None).await {
        Err(ClusterError::NotServed { .. } | ClusterError::Forbidden { .. }) => return Ok(None),
        all => all?,
    };
    let of_namespace = all.into_iter().filter(|workspace| workspace.text("/spec/namespace/name") == Some(namespace));
    // A later one gets no tokens for the sessions of the first.
    let age = |workspace: &Arc<Object>| workspace.text("/metadata/creationTimestamp").map(str::to_owned);
    Ok(of_namespace.min_by_key(age))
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
        match get(cluster, key).await {
            // `World::serves_istio` or `World::serves_gateway` says so.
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

/// The Providers that exist. Those in another namespace count as missing if Serin may not read it,
/// so that the agent still gets a status.
async fn readable_providers(
    cluster: &dyn ClusterReader,
    keys: &BTreeSet<ObjectKey>,
    namespace: &str,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let mut found = Vec::new();
    for key in keys {
        match get(cluster, key).await {
            Err(ClusterError::Forbidden { .. }) if key.namespace != namespace => {}
            provider => found.extend(provider?),
        }
    }
    Ok(found)
}

/// Reads the objects that Serin creates for the agent `live`, and others that have their names.
pub(crate) async fn own_objects(cluster: &dyn ClusterReader, live: &Object) -> Result<Vec<Arc<Object>>, ClusterError> {
    let agent = live.agent_key();
    let names = [AgentSide::Stable, AgentSide::Candidate].into_iter().flat_map(|side| workload::keys(&agent, side));
    // Another agent can have the name of this agent's candidate.
    let namesake = ObjectKey::agent(&AgentKey::new(&agent.namespace, names::candidate_deployment(&agent.name)));
    let mut own = Vec::new();
    for key in names.chain([namesake, ObjectKey::agent_rollout(&agent)]) {
        own.extend(match get(cluster, &key).await {
            Ok(None) if is_needed(&key, &agent, live) => cluster.get_unfiltered(&key).await?,
            // Agents also run without them.
            Err(ClusterError::Forbidden { .. }) if SCALING_KINDS.contains(&key.kind) || is_of_router(&key.kind) => None,
            found => found?,
        });
    }
    Ok(own)
}

/// A live object. `None` also if its CRD is not installed.
async fn get(cluster: &dyn ClusterReader, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
    match cluster.get(key).await {
        Err(ClusterError::NotServed { .. }) => Ok(None),
        other => other,
    }
}

/// Those of the objects that exist.
pub(crate) async fn all_of(
    cluster: &dyn ClusterReader,
    keys: &BTreeSet<ObjectKey>,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let mut found = Vec::new();
    for key in keys {
        found.extend(get(cluster, key).await?);
    }
    Ok(found)
}

fn is_of_router(kind: &Kind) -> bool {
    ROUTERS.iter().flat_map(|router| router.kinds()).any(|it| it.kind == *kind)
}

/// Whether the agent needs this name now. Watches show only objects with our label, so any other
/// object with this name has to be read from the server.
fn is_needed(key: &ObjectKey, agent: &AgentKey, live: &Object) -> bool {
    let unfiltered = [Kind::CONFIG_MAP, Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT];
    if unfiltered.contains(&key.kind) || is_of_router(&key.kind) || SCALING_KINDS.contains(&key.kind) {
        // The watches of these kinds show all objects.
        return false;
    }
    let has_candidate = live.at("/spec/rollout/candidate").is_some();
    if key.kind == Kind::SERVICE && key.name != agent.name {
        return has_candidate && live.at(GATEWAY_FIELD).is_some();
    }
    let is_candidates = key.kind == Kind::DEPLOYMENT && key.name == names::candidate_deployment(&agent.name);
    !is_candidates || has_candidate
}
