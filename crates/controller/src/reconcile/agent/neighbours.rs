//! Reads the objects around the Deployment and the routes of an agent, for its status.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::reconcile::Controller;
use crate::reconcile::follow::live::of_others;
use crate::reconcile::memory::index_cache::ObjectIndex;
use crate::reconcile::memory::reference_index::Referent;
use crate::reconcile::sources::Source;
use serin_api::ConversationQuery;
use serin_api::neighbours::{
    NeighbourFindings, NeighbourIndex, Neighbours, PodLabels, TestTraffic, watched_neighbours,
};
use serin_api::workload::{AUTOSCALER_KINDS, RolloutMode, SCALED_NAME, has_workload_ref, stable_name};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterError;
use serin_engine::input::world::World;
use serin_engine::routing::{RelatedLookup, RouterKind, router_of};
use serin_manifest::workload::followed::ignores_readiness;

type Listed = Vec<Arc<Object>>;

impl ObjectIndex for NeighbourIndex {
    fn insert(&mut self, object: Arc<Object>) {
        self.insert(object);
    }

    fn remove(&mut self, key: &ObjectKey) {
        self.remove(key);
    }
}

/// Adds the result of a list. Only warnings depend on it, so no error is passed on.
pub fn add_listed(neighbours: &mut Neighbours, kind: Kind, listed: Result<Listed, ClusterError>) {
    match listed {
        Ok(objects) => neighbours.objects.extend(objects),
        Err(ClusterError::NotServed { .. }) => {}
        Err(_) => drop(neighbours.unread.insert(kind)),
    }
}

impl Controller {
    /// See [`NeighbourIndex::around`].
    async fn list_neighbours(&self, kind: &Kind, namespace: &str, pods: &PodLabels) -> Result<Listed, ClusterError> {
        let cluster = &*self.cluster;
        let reader = if RouterKind::includes(kind) { cluster } else { of_others(cluster) };
        self.agents.neighbours.read(reader, kind, namespace, |index| index.around(pods)).await
    }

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
                    let listed = self.list_neighbours(&kind, &namespace, &pods).await;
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
        if !has_workload_ref(agent) || !RolloutMode::of(agent).runs_pods() {
            return NeighbourFindings::default();
        }
        let namespace = agent.namespace();
        self.reference_index.add(&agent.agent_key(), [Referent::Neighbours(namespace.to_owned())].into_iter());
        let mut neighbours = Neighbours::default();
        let pods = PodLabels::of(agent);
        for kind in watched_neighbours() {
            let listed = self.list_neighbours(&kind, namespace, &pods).await;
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
