//! Reads the pods of an agent. They are watched, so that costs no request.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::Controller;
use crate::reconcile::memory::reference_index::Referent;
use serin_api::duration::after;
use serin_api::workload::{agent_of_pod, workload_kind};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object};
use serin_cluster::{ClusterError, ClusterReader};
use serin_engine::input::deployment::{Deployment, own_canary};
use serin_engine::input::world::World;
use serin_engine::rules::pods;

/// The field of a pod with the name of its agent.
pub(crate) const AGENT_OF_POD: &str = "/metadata/labels/app.kubernetes.io~1instance";

/// How often the pods are listed while their watch does not work.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// The pods of an agent. Without a working watch, they come from the cache of the API server.
pub(crate) async fn pods_of(cluster: &dyn ClusterReader, agent: &Object) -> Result<Vec<Arc<Object>>, ClusterError> {
    let (namespace, label) = (agent.namespace(), (workload_kind(agent).pod_label(), agent.name()));
    let mut pods = if cluster.is_current(&Kind::POD, namespace) {
        cluster.list_labelled(&Kind::POD, Some(namespace), label).await?
    } else {
        cluster.list_labelled_from_cache(&Kind::POD, Some(namespace), label).await?
    };
    pods.retain(|pod| agent_of_pod(pod) == Some(agent.name()));
    Ok(pods)
}

/// The same from the API server itself.
pub(super) async fn pods_from_server(
    cluster: &dyn ClusterReader,
    agent: &Object,
) -> Result<Vec<Arc<Object>>, ClusterError> {
    let label = (workload_kind(agent).pod_label(), agent.name());
    let mut pods = cluster.list_labelled_from_server(&Kind::POD, Some(agent.namespace()), label).await?;
    pods.retain(|pod| agent_of_pod(pod) == Some(agent.name()));
    Ok(pods)
}

impl Controller {
    /// Adds the pods to the world of an agent, if the engine needs them.
    pub(super) async fn observe_pods(&self, agent: &AgentKey, world: &mut World) {
        if !pods::are_needed(world) {
            return;
        }
        let lacks_room = world.state.pods.room.is_some();
        // A retired canary Deployment stays until the objects of its pods are gone.
        let is_retired = own_canary(&world.agent, &world.live).is_some_and(|live| Deployment::read(live).is_retired);
        let deleted = (lacks_room || is_retired).then(|| Referent::DeletedPods(agent.namespace.clone()));
        self.reference_index.add(agent, deleted.into_iter().chain([Referent::Pods(agent.clone())]));
        match pods_of(&*self.cluster, &world.agent).await {
            Ok(pods) => world.pods = Some(pods),
            // The Deployments still tell how many pods are available.
            Err(ClusterError::Forbidden { .. }) => {}
            Err(_) => world.deployments_are_current = false,
        }
    }

    /// When to read the pods again, because no watch reports their changes.
    pub(super) fn next_pod_poll(&self, world: &World, now: Timestamp) -> Option<Timestamp> {
        let is_watched = self.cluster.is_current(&Kind::POD, world.agent.namespace());
        (world.pods.is_some() && !is_watched).then(|| after(now, POLL_INTERVAL))
    }
}
