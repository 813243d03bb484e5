//! A stable Deployment that has outlived its agent, for example because Serin was not running when
//! the agent was deleted. It serves until the app no longer needs it.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use super::live;
use crate::reconcile::leader::Leading;
use crate::reconcile::{Controller, PassError, Task};
use crate::telemetry::event;
use serin_api::names::{WORKLOAD_LABEL, candidate_deployment};
use serin_api::workload::STABLE_SUFFIX;
use serin_base::ids::AgentKey;
use serin_base::object::{CONTROLLER_ANNOTATION, Kind, Object, ObjectKey};
use serin_engine::Deployment;
use serin_engine::writes::adoption::is_left_canary;
use serin_manifest::workload::followed::serves_pods_of;

/// The deletion of a Service with another name wakes no task.
const ORPHAN_POLL: SignedDuration = SignedDuration::from_mins(1);

/// The agent whose stable Deployment would have this key.
pub(crate) fn agent_of_stable(key: &ObjectKey) -> Option<AgentKey> {
    key.name.strip_suffix(STABLE_SUFFIX).map(|name| AgentKey::new(&key.namespace, name))
}

impl Controller {
    /// Deletes the Deployments of an `agent` that neither git nor the cluster has. Returns
    /// the next try if stable is still needed.
    pub(crate) async fn delete_orphan(
        &self,
        leading: &Leading,
        agent: &AgentKey,
    ) -> Result<Option<(Task, Timestamp)>, PassError> {
        let canary = ObjectKey::new(Kind::DEPLOYMENT, &agent.namespace, candidate_deployment(&agent.name));
        if let Some(live) = self.get(&canary).await?.filter(|live| is_left_canary(agent, live)) {
            self.cluster.as_leader(leading)?.delete(&canary, &Deployment::read(&live).uid).await?;
        }
        let key = ObjectKey::new(Kind::DEPLOYMENT, &agent.namespace, format!("{}{STABLE_SUFFIX}", agent.name));
        let is_of_agent = |live: &Arc<Object>| {
            live.label(WORKLOAD_LABEL) == Some(&agent.name)
                && live.annotation(CONTROLLER_ANNOTATION).is_some()
                && !live.is_terminating()
        };
        let Some(stable) = self.get(&key).await?.filter(is_of_agent) else { return Ok(None) };
        let again = Some(self.later(Task::Agent(agent.clone()), ORPHAN_POLL));
        if self.sources.iter().any(|source| !source.was_tried()) {
            return Ok(again);
        }
        let original =
            live::foreign(&*self.cluster, &ObjectKey::new(Kind::DEPLOYMENT, &agent.namespace, &agent.name)).await?;
        let is_needed = match original {
            Some(original) => !Deployment::read(&original).has_all_pods(),
            None => {
                let services = live::of_others(&*self.cluster).list(&Kind::SERVICE, Some(&agent.namespace)).await?;
                services.iter().any(|service| serves_pods_of(service, &stable))
            }
        };
        if is_needed {
            event::rollout::stable_without_agent(agent);
            return Ok(again);
        }
        self.cluster.as_leader(leading)?.delete(&key, &Deployment::read(&stable).uid).await?;
        Ok(None)
    }
}
