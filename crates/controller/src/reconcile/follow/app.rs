//! Reads the workloads of an app and their pods, for the release check.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::live::{foreign, of_others, reader_of, versioned_config_maps};
use crate::reconcile::Controller;
use crate::reconcile::memory::index_cache::ObjectIndex;
use crate::reconcile::memory::reference_index::Referent;
use crate::reconcile::sources::{LoadedCommit, Source};
use serin_api::names::{AGENT_LABEL, PORT_ANNOTATION, WORKLOAD_LABEL};
use serin_api::pods::owns_pod;
use serin_api::siblings::{SharedPart, has_opted_out, workload_name};
use serin_api::version::Edit;
use serin_api::workload::{
    RolloutMode, STATEFUL_SET, TESTED_KINDS, Workload, checks_release, followed_deployment, pod_source,
};
use serin_base::chain::Chain;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, LabelSelector, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader};
use serin_engine::Deployment;
use serin_engine::input::app::{AppWorkload, AppWorkloads};
use serin_engine::input::world::World;

/// The parts of each workload, by its name.
#[derive(Default)]
pub(crate) struct WorkloadIndex(BTreeMap<String, BTreeSet<SharedPart>>);

impl ObjectIndex for WorkloadIndex {
    fn insert(&mut self, workload: Arc<Object>) {
        if has_opted_out(&workload) {
            self.0.remove(workload.name());
        } else if workload.label(WORKLOAD_LABEL).is_none() && !workload.is_terminating() {
            self.0.insert(workload.name().to_owned(), SharedPart::all_of(&workload));
        }
    }

    fn remove(&mut self, key: &ObjectKey) {
        self.0.remove(&key.name);
    }
}

impl WorkloadIndex {
    /// The names of the workloads that have one of the `parts`.
    fn sharing(&self, parts: &BTreeSet<SharedPart>) -> Vec<String> {
        self.0.iter().filter(|(_, own)| !own.is_disjoint(parts)).map(|(name, _)| name.clone()).collect()
    }
}

impl Controller {
    /// Adds the workloads to the world of an agent that checks its releases.
    pub(crate) async fn observe_app(&self, world: &mut World, managing: Option<&(Arc<Source>, Arc<LoadedCommit>)>) {
        let workload = world.other_tool.as_ref().and_then(|objects| objects.deployment.clone());
        let Some(workload) = workload.filter(|_| checks_release(&world.agent)) else { return };
        match self.read_app(world, Arc::clone(&workload)).await {
            Ok(app) => {
                let members = self.members_of_release(world, &workload, &app.siblings, managing).await;
                world.app = Some(AppWorkloads { members, ..app });
            }
            Err(error) => world.app_error = Some(Chain(&error).to_string()),
        }
    }

    /// The agents of which a `changed` workload may be a sibling.
    pub(crate) async fn agents_beside(&self, changed: &ObjectKey) -> Vec<AgentKey> {
        if !self.agents.workloads.has(&changed.kind, &changed.namespace)
            || self.reference_index.has(&AgentKey::new(&changed.namespace, &changed.name))
            || self.has_agent_in_git(changed)
        {
            return Vec::new();
        }
        let Ok(Some(workload)) = foreign(&*self.cluster, changed).await else { return Vec::new() };
        let parts = SharedPart::all_of(&workload).into_iter();
        parts.flat_map(|part| self.reference_index.to(&Referent::Siblings(changed.namespace.clone(), part))).collect()
    }

    /// Serin creates new agents one by one. Meanwhile, their workloads must not become siblings of
    /// all the others.
    fn has_agent_in_git(&self, workload: &ObjectKey) -> bool {
        let agent = AgentKey::new(&workload.namespace, &workload.name);
        self.sources.iter().filter_map(|source| source.loaded()).any(|loaded| loaded.has_manifest(&agent))
    }

    /// Listing pods costs a request, so a release that has passed needs none.
    async fn read_app(&self, world: &World, workload: Arc<Object>) -> Result<AppWorkloads, ClusterError> {
        let cluster = &*self.cluster;
        let agent = world.agent.agent_key();
        let state = world.state.clone();
        let open_check = state.release_check().filter(|check| !check.test.result.is_final());
        let parts = SharedPart::all_of(&workload);
        let referents = parts.iter().map(|part| Referent::Siblings(agent.namespace.clone(), part.clone()));
        self.reference_index.add(&agent, referents);

        let mut app = AppWorkloads::default();
        let mut keys = BTreeSet::new();
        for kind in TESTED_KINDS {
            let reader = reader_of(cluster, &kind);
            match self.agents.workloads.read(reader, &kind, &agent.namespace, |index| index.sharing(&parts)).await {
                Err(ClusterError::Forbidden { .. }) if kind == STATEFUL_SET => app.lacks_stateful_sets = true,
                names => keys.extend(names?.iter().map(|name| ObjectKey::new(kind.clone(), &agent.namespace, name))),
            }
        }
        keys.remove(&workload.key());
        keys.retain(|key| !self.has_agent_in_git(key));
        if !keys.is_empty() {
            let agents = cluster.keys(&Kind::AGENT_RUNTIME, Some(&agent.namespace)).await?;
            let others = BTreeSet::from_iter(agents.iter().map(|key| &key.name).filter(|name| **name != agent.name));
            keys.retain(|key| !others.contains(&key.name));
        }
        self.reference_index.add(&agent, keys.iter().cloned().map(Referent::Object));
        let changed = open_check.map(|check| check.changed_siblings()).unwrap_or_default();
        for key in &keys {
            let Some(object) = foreign(cluster, key).await? else { continue };
            let is_changed = changed.contains(&workload_name(&object).as_str());
            let pods = if is_changed { Some(pods_of_workload(cluster, &object).await?) } else { None };
            app.siblings.push(AppWorkload { object, pods });
        }
        if !RolloutMode::of(&world.agent).runs_pods() {
            let needs_pods = open_check.is_some() || state.active.is_some() || Deployment::read(&workload).lacks_pods();
            let pods = if needs_pods { Some(pods_of_workload(cluster, &workload).await?) } else { None };
            app.config_maps = versioned_config_maps(cluster, &workload).await?;
            app.own = Some(AppWorkload { object: workload, pods });
        }
        Ok(app)
    }
}

pub(super) async fn pods_of_workload(
    cluster: &dyn ClusterReader,
    workload: &Object,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let labels = LabelSelector::read(&workload.spec()["selector"]).unwrap_or_default().match_labels;
    let namespace = Some(workload.namespace());
    // All pods of a Helm release have the same instance label, so any other one selects fewer.
    let mut pods = match labels.iter().min_by_key(|(name, _)| *name == AGENT_LABEL) {
        Some((name, value)) => of_others(cluster).list_labelled(&Kind::POD, namespace, (name, value)).await?,
        None => of_others(cluster).list(&Kind::POD, namespace).await?,
    };
    pods.retain(|pod| owns_pod(&workload.key(), pod));
    Ok(pods)
}

/// The pods of an `agent` in place, each with the annotation from which tests take their port.
pub(crate) async fn tested_pods(cluster: &dyn ClusterReader, agent: &Object) -> Result<Vec<Arc<Object>>, ClusterError> {
    let Some(key) = followed_deployment(agent) else { return Ok(Vec::new()) };
    let Some(workload) = foreign(cluster, &key).await? else { return Ok(Vec::new()) };
    let port = pod_source(&Edit::with_edited_pods(agent)).template().and_then(Workload::target_port);
    let mut pods = pods_of_workload(cluster, &workload).await?;
    for pod in &mut pods {
        Arc::make_mut(pod).set(&["metadata", "annotations", PORT_ANNOTATION], port.map(|port| port.to_string()));
    }
    Ok(pods)
}
