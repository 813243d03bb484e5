//! Reads the pods of agents that have lacked some for a minute. Pods are not watched, so agents
//! that run, and pods that start in time, cost no request.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::api::ConditionType;
use crate::api::duration::{after, elapsed};
use crate::api::names::AGENT_LABEL;
use crate::cluster::ClusterReader;
use crate::ids::AgentKey;
use crate::object::{Kind, Object};
use crate::rollout::input::World;
use crate::rollout::{Deployment, PATIENCE, is_unready, own_deployments};

/// The shortest time between two reads for one agent. A rolling update causes many passes.
const MIN_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// The agents that lack pods.
#[derive(Default)]
pub(super) struct UnreadyPods(Mutex<BTreeMap<AgentKey, Lack>>);

#[derive(Clone)]
struct Lack {
    /// When the pods were read. Before the first read, since when some are missing.
    at: Timestamp,
    unready: Option<Vec<Arc<Object>>>,
}

impl UnreadyPods {
    /// See [`World::unready_pods`].
    pub(super) async fn read(
        &self,
        cluster: &dyn ClusterReader,
        world: &World,
        now: Timestamp,
    ) -> Option<Vec<Arc<Object>>> {
        let agent = world.agent.agent_key();
        if !own_deployments(&world.agent, &world.live).iter().flatten().any(Deployment::lacks_pods) {
            self.forget(&agent);
            return None;
        }
        let Lack { at, unready } =
            self.0.lock().entry(agent.clone()).or_insert(Lack { at: now, unready: None }).clone();
        // After a restart, the condition stays.
        let is_shown = world.agent.condition(&ConditionType::PodsReady.to_string()).is_some();
        let is_due = match unready {
            Some(_) => elapsed(at, now) >= MIN_INTERVAL,
            None => is_shown || elapsed(at, now) >= PATIENCE,
        };
        if !is_due && at <= now {
            return unready;
        }
        // In a cluster that is too busy to start pods, all agents ask at once.
        let label = (AGENT_LABEL, agent.name.as_str());
        let pods = cluster.list_labelled_from_cache(&Kind::POD, Some(&agent.namespace), label).await;
        // Without the right to read pods, the Deployment still tells something.
        let read = pods.ok().map(|pods| pods.into_iter().filter(|pod| is_unready(pod)).collect());
        let unready = Some(read.or(unready).unwrap_or_default());
        self.0.lock().insert(agent, Lack { at: now, unready: unready.clone() });
        unready
    }

    /// When the pods of an agent have to be read next.
    pub(super) fn next_read(&self, agent: &AgentKey) -> Option<Timestamp> {
        self.0.lock().get(agent).map(|lack| after(lack.at, PATIENCE))
    }

    pub(super) fn forget(&self, agent: &AgentKey) {
        self.0.lock().remove(agent);
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}
