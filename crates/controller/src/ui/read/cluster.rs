//! The agents in the watches of a cluster. Reading them sends no request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _};
use jiff::Timestamp;
use tokio::sync::Mutex;

use crate::status_reader::read_transcripts;
use crate::ui::page::ListedAgent;
use serin_api::names::candidate_of;
use serin_api::workload::{deployment_keys, service_name};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader};
use serin_engine::RouterKind;
use serin_engine::state::recorded::RolloutState;
use serin_report::RolloutStart;
use serin_report::change::pack_contents;
use serin_report::transcripts::AgentTranscripts;
use serin_report::view::AgentView;

pub(super) struct ClusterAgents {
    cluster: Arc<dyn ClusterReader>,
    /// `None` until the first page is opened.
    known: Mutex<Option<Known>>,
}

struct Known {
    agents: BTreeMap<AgentKey, Arc<ListedAgent>>,
    changes: BoxStream<'static, ObjectKey>,
}

impl ClusterAgents {
    pub(super) fn new(cluster: Arc<dyn ClusterReader>) -> Self {
        Self { cluster, known: Mutex::default() }
    }

    /// All agents. They are unpacked one at a time, and only after a change or during a rollout:
    /// all objects together would need many times the memory of the daemon.
    pub(super) async fn read(&self, now: Timestamp) -> Result<BTreeMap<AgentKey, Arc<ListedAgent>>, ClusterError> {
        let mut known = self.known.lock().await;
        let Known { agents, changes } =
            known.get_or_insert_with(|| Known { agents: BTreeMap::new(), changes: self.cluster.changes() });
        while let Some(Some(changed)) = tokio::task::unconstrained(changes.next()).now_or_never() {
            for name in [changed.name.as_str()].into_iter().chain(candidate_of(&changed.name)) {
                agents.remove(&AgentKey::new(&changed.namespace, name));
            }
        }
        let keys = self.cluster.keys(&Kind::AGENT_RUNTIME, None).await?;
        let keys: BTreeSet<AgentKey> = keys.iter().filter_map(ObjectKey::as_agent).collect();
        agents.retain(|key, agent| keys.contains(key) && agent.view.status.rollout.is_none());
        let mut routes = BTreeMap::new();
        for key in keys {
            if !agents.contains_key(&key)
                && let Some(agent) = self.agent(&key, &mut routes, now).await?
            {
                agents.insert(key, Arc::new(agent));
            }
        }
        Ok(agents.clone())
    }

    /// Reads one agent. `routes` caches the routes of the last namespace with a rollout.
    async fn agent(
        &self,
        key: &AgentKey,
        routes: &mut BTreeMap<String, Vec<Arc<Object>>>,
        now: Timestamp,
    ) -> Result<Option<ListedAgent>, ClusterError> {
        let Some(agent) = self.cluster.get(&ObjectKey::agent(key)).await? else { return Ok(None) };
        let recorded = if_readable(self.cluster.get(&ObjectKey::agent_rollout(key)).await)?;
        // The view shows why a state cannot be read.
        let state = RolloutState::read(&agent, recorded.as_deref()).ok();
        let mut objects = Vec::from_iter(recorded);
        for deployment in deployment_keys(&agent) {
            objects.extend(self.cluster.get(&deployment).await?);
        }
        if state.as_ref().is_some_and(|state| state.active.is_some()) {
            let service = ObjectKey::new(Kind::SERVICE, &key.namespace, service_name(&agent));
            objects.extend(if_readable(self.cluster.get(&service).await)?);
            if !routes.contains_key(&key.namespace) {
                let listed = self.list(&Vec::from_iter(RouterKind::of_routes()), Some(&key.namespace)).await?;
                *routes = BTreeMap::from([(key.namespace.clone(), listed)]);
            }
            objects.extend(routes.values().flatten().cloned());
        }
        let view = AgentView::of_cluster(&agent, &objects, now);
        Ok(Some(ListedAgent::new(view, state.and_then(|state| RolloutStart::of(&agent, &state)))))
    }

    pub(super) async fn transcripts(&self, agent: &AgentKey) -> Result<AgentTranscripts, String> {
        read_transcripts(&*self.cluster, agent).await
    }

    /// Whether the watches of these namespaces deliver changes.
    pub(super) fn is_current<'a>(&self, namespaces: impl Iterator<Item = &'a str>) -> bool {
        let kinds = [Kind::AGENT_RUNTIME, Kind::DEPLOYMENT];
        let namespaces: BTreeSet<&str> = namespaces.chain([""]).collect();
        namespaces.iter().all(|namespace| kinds.iter().all(|kind| self.cluster.is_current(kind, namespace)))
    }

    /// The objects that the versions of a rollout may refer to. `namespace` must be watched.
    pub(super) async fn references(
        &self,
        start: &RolloutStart,
        namespace: &str,
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        let mut objects = self.list(&[Kind::TOOL_REGISTRY], Some(namespace)).await?;
        // A Provider can be in another namespace, in which a `get` would be a request.
        objects.extend(self.list(&[Kind::PROVIDER], None).await?);
        for name in BTreeSet::from(start.versions().map(|(version, _)| version.pack_ref().name)) {
            let packs = self.cluster.list_where(&Kind::PROMPT_PACK, namespace, "/spec/packName", &name).await;
            objects.extend(if_readable(packs)?);
        }
        for content in pack_contents(start, namespace, &objects) {
            objects.extend(if_readable(self.cluster.get(&content).await)?);
        }
        Ok(objects)
    }

    async fn list(&self, kinds: &[Kind], namespace: Option<&str>) -> Result<Vec<Arc<Object>>, ClusterError> {
        let mut objects = Vec::new();
        for kind in kinds {
            objects.extend(if_readable(self.cluster.list(kind, namespace).await)?);
        }
        Ok(objects)
    }
}

/// Nothing, if the kind has no CRD or must not be read.
fn if_readable<T: Default>(read: Result<T, ClusterError>) -> Result<T, ClusterError> {
    match read {
        Err(ClusterError::NotServed { .. } | ClusterError::Forbidden { .. }) => Ok(T::default()),
        read => read,
    }
}
