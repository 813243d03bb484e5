//! The pod templates that the live Deployments have now.

use serde_json::Value;

use super::context::AgentContext;
use super::deployed::{DeployUpdate, VersionOrigin};
use super::pod::{Pod, PodState};
use crate::state::restart::RestartId;
use serin_api::names::{RESTART_ANNOTATION, VERSION_ANNOTATION};
use serin_api::workload::deployment_keys;
use serin_workload::AgentSide;

impl<'a> AgentContext<'a> {
    /// Null if this version has no Deployment.
    pub(crate) fn live_template(&self, side: AgentSide) -> &'a Value {
        let [stable, candidate] = deployment_keys(&self.world.agent);
        let key = if side == AgentSide::Stable { stable } else { candidate };
        let live = self.deployment(side).and(self.world.live_at(&key));
        live.map_or(&Value::Null, |live| &live.spec()["template"])
    }

    /// The template of the other tool's Deployment. Null without one.
    pub(crate) fn deployed_template(&self) -> &'a Value {
        let deployment = self.world.other_tool.as_ref().and_then(|objects| objects.deployment.as_ref());
        deployment.map_or(&Value::Null, |live| &live.spec()["template"])
    }

    /// Whether the other tool has just applied a version that the spec does not have yet.
    pub(crate) fn is_settling(&self) -> bool {
        matches!(self.world.version_origin, VersionOrigin::Cluster(DeployUpdate::Settling { .. }))
    }

    /// Whether the other tool has just deployed a version that needs a rollout.
    pub(crate) fn is_unproven_settling(&self) -> bool {
        matches!(self.world.version_origin, VersionOrigin::Cluster(DeployUpdate::Settling { is_unproven: true }))
    }

    /// Whether both the other tool's Deployment and stable were deleted, as with their Application.
    pub(crate) fn is_app_deleted(&self) -> bool {
        self.state.followed.is_some()
            && self.world.other_tool.as_ref().is_some_and(|objects| !objects.has_deployment())
            && self.stable_deployment.as_ref().is_none_or(|stable| stable.is_terminating)
    }

    /// Identifies the last restart that Serin has passed on to a version.
    pub(crate) fn last_restart(&self, side: AgentSide) -> Option<RestartId> {
        RestartId::read(self.live_template(side)["metadata"]["annotations"][RESTART_ANNOTATION].as_str()?)
    }

    /// The pods of a version, without those that a restart or another candidate replaces.
    pub(crate) fn current_pods(&self, side: AgentSide) -> impl Iterator<Item = &Pod<'a>> {
        let annotations = &self.live_template(side)["metadata"]["annotations"];
        self.pods_of(side).filter(move |pod| {
            let is_same = |name: &str| pod.object.annotation(name) == annotations[name].as_str();
            pod.state != PodState::Terminating && is_same(RESTART_ANNOTATION) && is_same(VERSION_ANNOTATION)
        })
    }
}
