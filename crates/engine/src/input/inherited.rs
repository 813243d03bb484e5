//! Tells the pods that a rollout has inherited from those of its own candidate.

use super::context::AgentContext;
use super::pod::{Pod, PodState};
use serin_api::names::VERSION_ANNOTATION;
use serin_api::pods::created;
use serin_workload::AgentSide;

impl AgentContext<'_> {
    /// The inherited pods that a Service reaches while the candidate is behind its gate.
    pub(crate) fn serving_inherited_pods(&self) -> u32 {
        if self.keeps_inherited_pods { self.ready_inherited_pods() } else { 0 }
    }

    pub(crate) fn ready_inherited_pods(&self) -> u32 {
        let ready = self.inherited_pods.iter().filter(|pod| pod.state == PodState::Ready && !pod.is_gated());
        ready.fold(0, |count, _| count + 1)
    }

    /// Whether the canary Deployment still has the version of a rollout that was just replaced.
    pub(super) fn has_inherited_template(&self) -> bool {
        let Some((rollout, live)) = self.state.active.as_ref().zip(self.candidate_deployment.as_ref()) else {
            return false;
        };
        self.state.pods.inherited.is_some() && live.digest.as_ref() != Some(&rollout.candidate.digest)
    }

    /// The inherited pods serve on, so they are no pods of a candidate that must be hidden.
    pub(super) fn keep_inherited_pods(&mut self) {
        self.keeps_inherited_pods = true;
        if let Some(deployment) = &mut self.candidate_deployment {
            deployment.pods = self.inherited_pods.iter().fold(deployment.pods, |left, _| left.saturating_sub(1));
        }
    }

    /// Sets them apart, so that no rule closes their gates, or counts their failures.
    pub(super) fn with_inherited_pods(mut self) -> Self {
        let rollout = self.state.active.as_ref().filter(|_| self.state.pods.inherited.is_some());
        let (Some(rollout), Some(pods)) = (rollout, &mut self.pods) else { return self };
        let is_earlier = |pod: &Pod<'_>| match pod.object.annotation(VERSION_ANNOTATION) {
            Some(version) => version != rollout.candidate.digest.as_str(),
            // Only pods with a gate have that annotation.
            None => created(pod.object).as_second() < rollout.started_at.as_second(),
        };
        let is_inherited = |pod: &mut Pod<'_>| {
            pod.side == AgentSide::Candidate && pod.state != PodState::Terminating && is_earlier(pod)
        };
        self.inherited_pods = pods.extract_if(.., is_inherited).collect();
        self
    }
}
