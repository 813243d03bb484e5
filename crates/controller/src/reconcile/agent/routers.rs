//! Reads what the routers ask for. An agent gets a status also if Serin may not read these objects.

use std::collections::BTreeSet;
use std::sync::Arc;

use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader};
use serin_engine::routing::{ROUTERS, Router, RouterLookup};
use serin_engine::state::recorded::RolloutState;
use serin_workload::WorkloadSettings;

/// The routers that an agent may use.
#[derive(Default)]
pub(super) struct UsedRouters {
    /// The routers whose kinds can all be read.
    served: Vec<&'static dyn Router>,
    /// One missing kind for each of the other routers.
    pub(super) missing_kinds: BTreeSet<Kind>,
}

impl UsedRouters {
    pub(super) async fn find(
        cluster: &dyn ClusterReader,
        agent: &Object,
        state: &RolloutState,
    ) -> Result<Self, ClusterError> {
        let mut found = Self::default();
        'routers: for router in ROUTERS.iter().filter(|router| router.may_be_used(agent, state)) {
            for kind in router.kinds().into_iter().map(|it| it.kind) {
                if !cluster.serves(&kind).await? || !may_read(cluster, &kind, agent.namespace()).await? {
                    found.missing_kinds.insert(kind);
                    continue 'routers;
                }
            }
            found.served.push(*router);
        }
        Ok(found)
    }

    /// The results of their lookups.
    pub(super) async fn look_up(
        &self,
        cluster: &dyn ClusterReader,
        agent: &Object,
        settings: &WorkloadSettings,
    ) -> Result<Vec<Arc<Object>>, ClusterError> {
        let lookups: Vec<RouterLookup> =
            self.served.iter().flat_map(|router| router.lookups(agent, settings)).collect();
        let mut found = Vec::new();
        for lookup in lookups {
            let objects = match lookup {
                RouterLookup::Object(key) => cluster.get(&key).await.map(Vec::from_iter),
                RouterLookup::Indexed { kind, namespace, field, value } => {
                    cluster.list_where(&kind, &namespace, field, &value).await
                }
            };
            match objects {
                Err(ClusterError::Forbidden { .. } | ClusterError::NotServed { .. }) => {}
                objects => found.extend(objects?),
            }
        }
        Ok(found)
    }
}

async fn may_read(cluster: &dyn ClusterReader, kind: &Kind, namespace: &str) -> Result<bool, ClusterError> {
    match cluster.get(&ObjectKey::new(kind.clone(), namespace, "any")).await {
        Err(ClusterError::Forbidden { .. }) => Ok(false),
        found => found.map(|_| true),
    }
}
