//! The tasks to run after an event: an object changed, a pass failed, or Serin has started.
//!
//! An unnecessary task costs one pass. A missing one can stop a rollout.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::reconcile::agent::observe::WORKSPACE_NAMESPACE;
use crate::reconcile::fetch::agents_of;
use crate::reconcile::follow::live::foreign;
use crate::reconcile::follow::orphan::agent_of_stable;
use crate::reconcile::memory::reference_index::Referent;
use crate::reconcile::sources::Source;
use crate::reconcile::{Controller, PassError, Task, sync};
use serin_api::neighbours::{INGRESS, SIDECAR, is_network_policy};
use serin_api::prompt_pack::PACK_NAME;
use serin_api::workload::{AUTOSCALER_KINDS, agent_of_pod, scaled_deployment};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, ObjectKey};
use serin_engine::routing::{ROUTERS, RouterKind, own_keys};
use serin_manifest::apply::is_of_source;
use serin_manifest::workload::followed::ignores_readiness;

impl Controller {
    /// The tasks after a change of a live object.
    ///
    /// # Errors
    /// If the object cannot be read.
    pub(crate) async fn tasks_after_change(&self, changed: &ObjectKey) -> Result<Vec<Task>, PassError> {
        self.agents.neighbours.invalidate(changed);
        self.agents.workloads.invalidate(changed);
        let mut agents = match &changed.kind {
            kind if is_network_policy(kind) || *kind == INGRESS => {
                self.reference_index.to(&Referent::Neighbours(changed.namespace.clone()))
            }
            kind if *kind == SIDECAR => self.reference_index.to(&Referent::Neighbours(String::new())),
            kind if *kind == Kind::PROMPT_PACK => self.agents_with_pack(changed).await?,
            kind if *kind == Kind::WORKSPACE => self.agents_in_workspace(changed).await?,
            kind if *kind == Kind::POD => {
                let pod = self.get(changed).await?;
                let referent = match pod.as_deref().and_then(agent_of_pod) {
                    Some(agent) => Referent::Pods(AgentKey::new(&changed.namespace, agent)),
                    None => Referent::DeletedPods(changed.namespace.clone()),
                };
                return Ok(self.reference_index.to(&referent).into_iter().map(Task::Agent).collect());
            }
            _ => self.reference_index.to_object(changed),
        };
        agents.extend(self.agents_beside(changed).await);
        if RouterKind::includes(&changed.kind) {
            let live = self.get(changed).await?;
            let found = ROUTERS.iter().flat_map(|router| router.affected_agents(changed, live.as_deref()));
            agents.extend(found.flat_map(|service| self.agents_behind(service)));
            if live.is_some_and(|live| ROUTERS.iter().any(|router| router.affects_all_agents(&live))) {
                agents.extend(self.reference_index.agents());
            }
        }
        // A Service that ignores readiness can make any followed agent in its namespace invalid.
        // Check `has_list` first, because `foreign` starts watches that only some agents need.
        if changed.kind == Kind::SERVICE
            && self.agents.neighbours.has(&changed.kind, &changed.namespace)
            && let Ok(Some(service)) = foreign(&*self.cluster, changed).await
            && ignores_readiness(&service)
        {
            agents.extend(self.reference_index.to(&Referent::Neighbours(changed.namespace.clone())));
        }
        if AUTOSCALER_KINDS.contains(&changed.kind)
            && let Ok(Some(autoscaler)) = self.get(changed).await
        {
            let scaled = scaled_deployment(&autoscaler).map(|name| AgentKey::new(&changed.namespace, name));
            agents.extend(scaled.filter(|agent| self.reference_index.has(agent)));
        }
        let shared = [
            Kind::PROMPT_PACK,
            Kind::PROVIDER,
            Kind::TOOL_REGISTRY,
            Kind::ROLLOUT_ANALYSIS,
            Kind::SECRET,
            Kind::WORKSPACE,
        ];
        if !shared.contains(&changed.kind) {
            for owner in owners_by_name(changed) {
                if changed.kind == Kind::SERVICE {
                    agents.extend(self.agents_behind(owner.clone()));
                }
                agents.extend([owner]);
            }
        }
        if let Some(expected) = self.agents.own_writes.take(changed)
            && self.get(changed).await.is_ok_and(|live| live.is_some_and(|live| expected.explains(&live)))
        {
            agents.remove(&AgentKey::new(&changed.namespace, &changed.name));
        }
        let mut tasks: Vec<Task> = agents.into_iter().map(Task::Agent).collect();
        let is_in =
            |source: &Arc<Source>| source.loaded().is_some_and(|loaded| loaded.desired.objects.contains_key(changed));
        if changed.kind != Kind::AGENT_RUNTIME && self.sources.iter().any(is_in) {
            tasks.push(Task::Object(changed.clone()));
        }
        tasks.extend(self.prune_again(changed).await?);
        Ok(tasks)
    }

    /// The agents with this Service. Without a `workloadRef`, it has the name of its agent.
    fn agents_behind(&self, service: AgentKey) -> impl Iterator<Item = AgentKey> {
        let referring =
            self.reference_index.to_object(&ObjectKey::new(Kind::SERVICE, &service.namespace, &service.name));
        referring.into_iter().chain(self.reference_index.has(&service).then_some(service))
    }

    /// The sync that prunes a live object again, if its manifest was deleted in git. A person or an
    /// earlier pass may have recreated the object, and the sync of a new commit looks only at
    /// changed manifests.
    async fn prune_again(&self, changed: &ObjectKey) -> Result<Option<Task>, PassError> {
        if !sync::SYNCED_KINDS.contains(&changed.kind) || !self.sources.iter().any(|source| source.prunes(changed)) {
            return Ok(None);
        }
        let live = self.get(changed).await?;
        let Some(live) = live.filter(|live| !live.is_terminating()) else { return Ok(None) };
        let is_owner =
            |source: &&Arc<Source>| source.prunes(changed) && is_of_source(&live, changed, &source.options.name);
        Ok(self.sources.iter().find(is_owner).map(|source| {
            source.sync_state.compare_all_next();
            Task::Sync(source.options.name.clone())
        }))
    }

    /// All tasks, for the start and for the regular resync. Rollouts come before idle agents.
    ///
    /// # Errors
    /// If the agents cannot be listed.
    pub async fn all_tasks(&self) -> Result<Vec<Task>, PassError> {
        self.agents.neighbours.clear();
        self.agents.workloads.clear();
        let mut tasks: Vec<Task> = self.sources.iter().map(|source| Task::Fetch(source.options.name.clone())).collect();
        let live = self.keys(&Kind::AGENT_RUNTIME).await?;
        let live = live.iter().map(|agent| AgentKey::new(&agent.namespace, &agent.name));
        // The event that an agent was deleted may have been lost.
        let mut agents: BTreeSet<AgentKey> = live.chain(self.status.cache.keys()).collect();
        agents.extend(self.keys(&Kind::DEPLOYMENT).await?.iter().filter_map(agent_of_stable));
        // An error is ignored, because it only affects the order. All agents are still queued.
        let urgent = self.urgent_agents().await.unwrap_or_default();
        self.status.cache.set_recorded_rollouts(&urgent);
        for agent in &urgent {
            agents.remove(agent);
        }
        tasks.extend(urgent.into_iter().chain(agents).map(Task::Agent));
        for source in self.sources.iter() {
            let name = &source.options.name;
            if source.outbox.has_decisions() {
                tasks.push(Task::Publish(name.clone()));
            }
            if source.loaded().is_some() {
                source.sync_state.compare_all_next();
                tasks.push(Task::Sync(name.clone()));
            }
        }
        // Somebody may have changed or deleted a status branch.
        tasks.extend(self.status.branches.writers().into_iter().map(Task::Status));
        Ok(tasks)
    }

    /// The tasks after a failed pass. Agents with decisions show the error in their status, and
    /// the status branch shows a failure that lasts.
    pub(crate) fn tasks_after_failure(&self, failed: &Task) -> Vec<Task> {
        let mut tasks = self.tasks_that_go_on(failed);
        // A commit that cannot be loaded ends its fetch with an error.
        let sources = self.sources.iter().filter(|source| self.is_task_of(source, failed));
        tasks.extend(sources.filter_map(|source| self.update_record(source)).map(|(task, _)| task));
        if self.failures.of(failed).is_some() && !matches!(failed, Task::Fetch(_) | Task::Status(_)) {
            let sources = self.sources.iter().filter(|source| self.is_task_of(source, failed));
            let writes = sources.filter_map(|source| self.status.branches.next_write(source, self.clock.now()));
            tasks.extend(writes.map(|(writer, _)| Task::Status(writer)));
        }
        tasks
    }

    fn tasks_that_go_on(&self, failed: &Task) -> Vec<Task> {
        match failed {
            Task::Fetch(name) | Task::Publish(name) => {
                let Some(source) = self.sources.get(name) else { return Vec::new() };
                let sync = source.awaits_sync().then(|| Task::Sync(name.clone()));
                sync.into_iter()
                    .chain(self.agents_with_load_error(source))
                    .chain(self.sources.affected_by(name).map(Task::Sync))
                    .chain(source.outbox.agents().into_iter().chain(source.remote.waiting_agents()).map(Task::Agent))
                    .collect()
            }
            // The agents do not wait for a first sync that fails.
            Task::Sync(name) => {
                let source = self.sources.get(name).filter(|source| !source.has_synced());
                let loaded = source.and_then(|source| source.loaded());
                loaded.iter().flat_map(|loaded| agents_of(loaded)).collect()
            }
            Task::Requests(name) => {
                self.sources.get(name).iter().flat_map(|source| source.outbox.agents()).map(Task::Agent).collect()
            }
            Task::Object(_) | Task::Agent(_) | Task::Status(_) | Task::Announce(_) | Task::Notify(_) => Vec::new(),
        }
    }

    /// The agents in the namespace of a Workspace. None after its deletion: the regular resync
    /// finds them.
    async fn agents_in_workspace(&self, changed: &ObjectKey) -> Result<BTreeSet<AgentKey>, PassError> {
        let workspace = self.get(changed).await?;
        let Some(namespace) = workspace.as_ref().and_then(|workspace| workspace.text(WORKSPACE_NAMESPACE)) else {
            return Ok(BTreeSet::new());
        };
        let agents = self.keys(&Kind::AGENT_RUNTIME).await?.into_iter().filter(|agent| agent.namespace == namespace);
        Ok(agents.map(|agent| AgentKey::new(&agent.namespace, &agent.name)).collect())
    }

    /// The agents that refer to a PromptPack by its `packName`, or have used this version.
    pub async fn agents_with_pack(&self, changed: &ObjectKey) -> Result<BTreeSet<AgentKey>, PassError> {
        let pack = self.get(changed).await?;
        let mut agents = self.reference_index.to_object(changed);
        if let Some(name) = pack.as_ref().and_then(|pack| pack.text(PACK_NAME)) {
            agents.extend(self.reference_index.to_pack(&changed.namespace, name));
        }
        Ok(agents)
    }
}

/// The agents that may own `changed`, by its name: the object may be deleted. Each object of an
/// agent has the agent's name and a known suffix.
fn owners_by_name(changed: &ObjectKey) -> Vec<AgentKey> {
    // With an empty agent name, `own_keys` returns only the suffixes.
    let nameless = AgentKey::new(&changed.namespace, "");
    let agents = own_keys(&nameless).filter_map(|object| changed.name.strip_suffix(&object.name));
    agents.map(|name| AgentKey::new(&changed.namespace, name)).collect()
}
