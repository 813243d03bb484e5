//! Reads the objects around an adopted or a followed Deployment, for the warnings in its status.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::api::ConversationQuery;
use crate::api::neighbours::{NeighbourFindings, Neighbours, TestTraffic, watched_neighbours};
use crate::api::workload::{AUTOSCALER_KINDS, SCALED_NAME, has_workload_ref, stable_name};
use crate::cluster::{ClusterError, ClusterReader};
use crate::object::{Kind, Object, ObjectKey};
use crate::reconcile::Controller;
use crate::reconcile::follow::live::of_others;
use crate::reconcile::memory::reference_index::Referent;
use crate::reconcile::sources::Source;
use crate::rollout::input::world::World;

type Listed = Vec<Arc<Object>>;

/// The objects of each kind and namespace. The watches store them packed, and no index can find a
/// selector, so each pass would otherwise unpack all Services of its namespace.
#[derive(Default)]
pub(crate) struct NeighbourLists(Mutex<BTreeMap<(Kind, String), Listed>>);

impl NeighbourLists {
    async fn list(&self, cluster: &dyn ClusterReader, kind: &Kind, namespace: &str) -> Result<Listed, ClusterError> {
        let key = (kind.clone(), namespace.to_owned());
        if let Some(known) = self.0.lock().get(&key) {
            return Ok(known.clone());
        }
        let listed = of_others(cluster).list(kind, Some(namespace)).await?;
        self.0.lock().insert(key, listed.clone());
        Ok(listed)
    }

    pub(crate) fn invalidate(&self, changed: &ObjectKey) {
        self.0.lock().remove(&(changed.kind.clone(), changed.namespace.clone()));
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
    /// Sends no request, because all these kinds are watched.
    pub(super) async fn check_neighbours(&self, world: &World, source: &Source) -> NeighbourFindings {
        let agent = &world.agent;
        if !has_workload_ref(agent) {
            return NeighbourFindings::default();
        }
        let namespace = agent.namespace();
        self.reference_index.add(&agent.agent_key(), [Referent::NetworkPolicies(namespace.to_owned())].into_iter());
        let mut neighbours = Neighbours::default();
        for kind in watched_neighbours() {
            let listed = self.agents.neighbours.list(&*self.cluster, &kind, namespace).await;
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
        let tests = if has_tests { TestTraffic::From(&source.options.rules.own_namespace) } else { TestTraffic::None };
        let findings = neighbours.check(agent, tests);
        self.reference_index.add(&agent.agent_key(), findings.causes.iter().cloned().map(Referent::Object));
        findings
    }
}
