//! Reads the evidence that costs requests, but only for an evaluation that depends on it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::pods::pods_from_server;
use crate::reconcile::{Controller, PassError};
use serin_api::pods::{created, last_write};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::ClusterError;
use serin_engine::engine::{Evaluation, evaluate};
use serin_engine::input::world::World;

impl Controller {
    /// Evaluates the `world`, and again after each read that the result has asked for.
    pub(super) async fn evaluate_with_evidence(
        &self,
        world: &mut World,
        now: Timestamp,
    ) -> Result<Evaluation, PassError> {
        let mut evaluation = evaluate(world, now);
        if evaluation.blames_pods {
            self.reread_pods(world).await?;
            evaluation = evaluate(world, now);
        }
        if !evaluation.secrets_to_read.is_empty() {
            world.secret_writes = Some(self.secret_writes(&evaluation.secrets_to_read).await?);
            evaluation = evaluate(world, now);
        }
        Ok(evaluation)
    }

    /// Replaces the pods and the Deployments of the watches with those of the API server.
    async fn reread_pods(&self, world: &mut World) -> Result<(), ClusterError> {
        if world.pods.is_some() {
            world.pods = Some(pods_from_server(&*self.cluster, &world.agent).await?);
        }
        for live in world.live.iter_mut().filter(|live| live.is_of(&Kind::DEPLOYMENT)) {
            if let Some(current) = self.cluster.get_from_server(&live.key()).await? {
                *live = current;
            }
        }
        Ok(())
    }

    /// A Secret that does not exist, or that Serin may not read, has no time.
    async fn secret_writes(
        &self,
        secrets: &BTreeSet<ObjectKey>,
    ) -> Result<BTreeMap<ObjectKey, Timestamp>, ClusterError> {
        let mut writes = BTreeMap::new();
        for key in secrets {
            match self.cluster.get_from_server(key).await {
                Ok(Some(secret)) => {
                    writes.insert(key.clone(), last_write(&secret).unwrap_or_else(|| created(&secret)));
                }
                Ok(None) | Err(ClusterError::Forbidden { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(writes)
    }
}
