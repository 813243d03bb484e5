//! Whether git may return to the stable version. A revert to a version whose pods fail would take
//! the only possible fix out of git.
//!
//! The controller asks right before it commits, because stable can fail after the rejection.

use std::sync::Arc;

use jiff::Timestamp;

use crate::input::app::AppWorkload;
use crate::input::deployment::Deployment;
use crate::input::pod::{Pod, PodState};
use crate::rules::pods::missing::PATIENCE;
use crate::state::candidates::RejectedCandidate;
use crate::state::recorded::RolloutState;
use serin_api::duration::elapsed;
use serin_api::names::VERSION_ANNOTATION;
use serin_api::pods::{created, owns_pod};
use serin_base::object::Object;
use serin_workload::AgentSide;

/// The stable version of an agent that has rejected another one.
pub struct RevertTarget<'a> {
    pub state: &'a RolloutState,
    pub rejected: &'a RejectedCandidate,
    /// The stable Deployment.
    pub deployment: &'a Arc<Object>,
    /// The pods of both versions. Empty if Serin may not list them.
    pub pods: &'a [Arc<Object>],
    pub now: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetHealth {
    /// It has a ready pod, or none of its pods has failed.
    Usable,
    /// Its pods are new. Ends when one is ready or fails, or after [`PATIENCE`].
    Starting,
    /// It has no ready pod, and its pods fail. Ends with a ready pod.
    Failing,
}

impl RevertTarget<'_> {
    pub fn health(&self) -> TargetHealth {
        let stable = Deployment::read(self.deployment);
        if !stable.is_observed {
            return TargetHealth::Starting;
        }
        // During a stuck promotion, the ready pods of the Deployment run an earlier version.
        let own = self.pods.iter().filter(|pod| owns_pod(&self.deployment.key(), pod)).cloned();
        let workload = AppWorkload { object: Arc::clone(self.deployment), pods: Some(own.collect()) };
        let pods = workload.updated_pods(self.now);
        let has_ready_pod = stable.ready > stable.old_pods() || pods.iter().any(|pod| pod.state == PodState::Ready);
        if has_ready_pod || stable.desired == 0 || self.has_ready_inherited_pod(&stable) {
            return TargetHealth::Usable;
        }
        // A full quota says nothing about a version, and the rollback frees it.
        let has_no_pods = pods.is_empty() && (stable.refusal.is_some() || stable.has_exceeded_deadline);
        if pods.iter().any(|pod| self.has_failed(pod)) || has_no_pods && !stable.is_over_quota() {
            return TargetHealth::Failing;
        }
        let is_new = |pod: &Pod<'_>| pod.state == PodState::Starting && elapsed(pod.since, self.now) < PATIENCE;
        let awaits_pods = pods.is_empty() && elapsed(self.rejected.at, self.now) < PATIENCE;
        if awaits_pods || pods.iter().any(is_new) { TargetHealth::Starting } else { TargetHealth::Usable }
    }

    fn has_failed(&self, pod: &Pod<'_>) -> bool {
        let stays_unready = pod.runs_unready() && (pod.exit().is_some() || elapsed(pod.since, self.now) >= PATIENCE);
        pod.state == PodState::Down || pod.broken_since().is_some() || stays_unready
    }

    /// After a promotion that a release has replaced, the canary Deployment can still run stable.
    fn has_ready_inherited_pod(&self, stable: &Deployment) -> bool {
        let has_inherited = self.state.pods.inherited.is_some_and(|inherited| !inherited.is_rejected);
        let runs_stable = |pod: &Pod<'_>| match pod.object.annotation(VERSION_ANNOTATION) {
            Some(version) => stable.digest.as_ref().is_some_and(|digest| digest.as_str() == version),
            // Only pods with a gate have that annotation.
            None => has_inherited && Some(created(pod.object)) < self.rejected.rollout.started_at(),
        };
        let mut pods = self.pods.iter().filter_map(|pod| Pod::read(pod, self.now));
        pods.any(|pod| pod.side == AgentSide::Candidate && pod.state == PodState::Ready && runs_stable(&pod))
    }
}
