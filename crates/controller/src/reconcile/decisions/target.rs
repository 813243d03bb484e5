//! Reads the pods of the version that a revert leads to. `serin_engine::revert_target` decides.

use super::commit::Made;
use super::edits::EditedFiles;
use crate::reconcile::PassError;
use crate::reconcile::agent::pods::pods_of;
use crate::reconcile::sources::outbox::QueueState;
use serin_api::preset::Preset;
use serin_api::workload::deployment_keys;
use serin_base::object::ObjectKey;
use serin_cluster::ClusterError;
use serin_engine::revert_target::{RevertTarget, TargetHealth};
use serin_manifest::decision::{Decision, Outcome, RollbackReason};

const TARGET_FAILS: &str = "the version that the revert leads to has no ready pod, and its pods fail; \
    repair the stable pods, or push a fix";

impl EditedFiles<'_> {
    /// Keeps a `decision` that returns git to the stable version in the outbox, if that version may
    /// not work. `None`: it can be committed.
    pub(super) async fn wait_for_stable(&self, decision: &Decision) -> Result<Option<Made>, PassError> {
        let outbox = &self.source.outbox;
        Ok(match self.health_of_stable(decision).await? {
            TargetHealth::Usable => None,
            TargetHealth::Starting => {
                outbox.set_state(std::slice::from_ref(decision), &QueueState::Pending(String::new()));
                Some(Made::Held)
            }
            TargetHealth::Failing => {
                outbox.postpone(decision, TARGET_FAILS);
                Some(Made::Postponed)
            }
        })
    }

    async fn health_of_stable(&self, decision: &Decision) -> Result<TargetHealth, PassError> {
        // Every other reason is the decision of a person.
        let (Outcome::RolledBack(reason) | Outcome::Reverted(reason)) = decision.outcome else {
            return Ok(TargetHealth::Usable);
        };
        if !matches!(reason, RollbackReason::PodUnhealthy | RollbackReason::AnalysisFailed) {
            return Ok(TargetHealth::Usable);
        }
        let controller = self.controller;
        let agent = controller.get(&ObjectKey::agent(&decision.agent)).await?;
        let Some(agent) = agent.filter(|agent| Preset::of(agent).safeguards().checks_revert_target) else {
            return Ok(TargetHealth::Usable);
        };
        let state = self.state_of(&decision.agent).await?.unwrap_or_default();
        let rejected = decision.rollout.as_ref().and_then(|rollout| state.rejection_by(rollout));
        let [stable, _] = deployment_keys(&agent);
        // In place, there is no stable Deployment, and a person merges the revert.
        let (Some(rejected), Some(deployment)) = (rejected, controller.get(&stable).await?) else {
            return Ok(TargetHealth::Usable);
        };
        let pods = match pods_of(&*controller.cluster, &agent).await {
            Err(ClusterError::Forbidden { .. }) => Vec::new(),
            pods => pods?,
        };
        let now = controller.clock.now();
        Ok(RevertTarget { state: &state, rejected, deployment: &deployment, pods: &pods, now }.health())
    }
}
