//! Reads the objects around the Deployment and the routes of an agent, for its status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::api::ConversationQuery;
use crate::api::neighbours::{
    NeighbourFindings, NeighbourIndex, Neighbours, PodLabels, TestTraffic, watched_neighbours,
};
use crate::api::workload::{AUTOSCALER_KINDS, SCALED_NAME, has_workload_ref, is_in_place, stable_name};
use crate::cluster::{ClusterError, ClusterReader, one_or_all};
use crate::manifest::workload::followed::ignores_readiness;
use crate::object::{Kind, Object, ObjectKey};
use crate::reconcile::follow::live::of_others;
use crate::reconcile::memory::reference_index::Referent;
use crate::reconcile::sources::Source;
use crate::reconcile::{Controller, all_of};
use crate::rollout::input::world::World;
use crate::rollout::routing::{RelatedLookup, RouterKind, router_of};

type Listed = Vec<Arc<Object>>;

/// The objects of each kind and namespace. The watches store them packed, and cannot find a
/// selector, so each pass would otherwise unpack all Services of its namespace.
#[derive(Default)]
pub(crate) struct NeighbourLists(Mutex<BTreeMap<(Kind, String), Arc<CachedList>>>);

#[derive(Default)]
struct CachedList {
    /// `None`: the last read has failed, or there was none.
    index: futures::lock::Mutex<Option<NeighbourIndex>>,
    /// The objects that have changed since the last read began.
    changed: Mutex<BTreeSet<ObjectKey>>,
}

impl NeighbourLists {
    /// See [`NeighbourIndex::around`].
    async fn list(
        &self,
        cluster: &dyn ClusterReader,
        kind: &Kind,
        namespace: &str,
        pods: &PodLabels,
    ) -> Result<Listed, ClusterError> {
        let reader = if RouterKind::includes(kind) { cluster } else { of_others(cluster) };
        let cached = Arc::clone(self.0.lock().entry((kind.clone(), namespace.to_owned())).or_default());
        let mut stored = cached.index.lock().await;
        let changed = std::mem::take(&mut *cached.changed.lock());
        let (mut index, current) = match stored.take() {
            Some(index) => (index, all_of(reader, &changed).await?),
            None => (NeighbourIndex::default(), reader.list(kind, one_or_all(namespace)).await?),
        };
        for key in &changed {
            index.remove(key);
        }
        for object in current {
            index.insert(object);
        }
        Ok(stored.insert(index).around(pods))
    }

    /// Whether a pass has listed this kind in a namespace.
    pub(crate) fn has_list(&self, kind: &Kind, namespace: &str) -> bool {
        self.0.lock().contains_key(&(kind.clone(), namespace.to_owned()))
    }

    pub(crate) fn invalidate(&self, changed: &ObjectKey) {
        let lists = self.0.lock();
        for namespace in [changed.namespace.clone(), String::new()] {
            if let Some(cached) = lists.get(&(changed.kind.clone(), namespace)) {
                cached.changed.lock().insert(changed.clone());
            }
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

/// Adds the result of a list. Only warnings depend on it, so no error is passed on.
pub(crate) fn add_listed(neighbours: &mut Neighbours, kind: Kind, listed: Result<Listed, ClusterError>) {
    match listed {
        Ok(objects) => neighbours.objects.extend(objects),
        Err(ClusterError::NotServed { .. }) => {}
        Err(_) => drop(neighbours.unread.insert(kind)),
    }
}

impl Controller {
    pub(super) async fn around_routes(&self, world: &World) -> Neighbours {
        let agent = world.agent.agent_key();
        let mut related = Neighbours::default();
        for lookup in router_of(&world.agent).related(world) {
            match lookup {
                RelatedLookup::Object(key) => {
                    let found = self.cluster.get(&key).await.map(Vec::from_iter);
                    add_listed(&mut related, key.kind, found);
                }
                RelatedLookup::List { kind, namespace } => {
                    self.reference_index.add(&agent, [Referent::Neighbours(namespace.clone())].into_iter());
                    let pods = PodLabels::of(&world.agent);
                    let listed = self.agents.neighbours.list(&*self.cluster, &kind, &namespace, &pods).await;
                    add_listed(&mut related, kind, listed);
                }
            }
        }
        related
    }

    /// Sends no request, because all these kinds are watched.
    pub(super) async fn check_neighbours(&self, world: &World, source: &Source) -> NeighbourFindings {
        let agent = &world.agent;
        // These warnings are about the pods that Serin creates.
        if !has_workload_ref(agent) || is_in_place(agent) {
            return NeighbourFindings::default();
        }
        let namespace = agent.namespace();
        self.reference_index.add(&agent.agent_key(), [Referent::Neighbours(namespace.to_owned())].into_iter());
        let mut neighbours = Neighbours::default();
        let pods = PodLabels::of(agent);
        for kind in watched_neighbours() {
            let listed = self.agents.neighbours.list(&*self.cluster, &kind, namespace, &pods).await;
            add_listed(&mut neighbours, kind, listed);
        }
        if let Some(of_tool) = &world.other_tool {
            neighbours.objects.extend_from_slice(&of_tool.claims);
            for kind in AUTOSCALER_KINDS {
                let listed = self.cluster.list_where(&kind, namespace, SCALED_NAME, &stable_name(agent)).await;
                add_listed(&mut neighbours, kind, listed);
            }
        }
        let mut templates = world.analysis.templates.iter().flat_map(BTreeMap::values).flatten();
        let has_tests = templates.any(|template| ConversationQuery::is_in(template));
        let tests = if has_tests { source.options.rules.test_traffic() } else { TestTraffic::None };
        let findings = neighbours.check(agent, tests);
        let refused = neighbours.objects.iter().filter(|object| ignores_readiness(object)).map(|service| service.key());
        let causes = findings.causes.iter().cloned().chain(refused);
        self.reference_index.add(&agent.agent_key(), causes.map(Referent::Object));
        findings
    }
}
