//! The readiness gate that keeps a candidate out of all Services.

use super::context::AgentContext;
use super::pod::{Pod, PodState};
use crate::state::active::{ActiveRollout, Phase};
use serin_api::names::TRAFFIC_GATE;
use serin_api::workload::{Isolation, deployment_keys, has_traffic_gate};
use serin_base::ids::Weight;
use serin_base::object::Kind;
use serin_workload::AgentSide;

impl Pod<'_> {
    /// Whether Serin's gate keeps it from becoming ready.
    pub(crate) fn is_gated(&self) -> bool {
        has_traffic_gate(self.object.spec())
            && self.object.condition(TRAFFIC_GATE).is_none_or(|gate| gate["status"] != "True")
    }
}

impl AgentContext<'_> {
    /// Whether the template of the candidate has the gate, or will have it.
    pub(crate) fn has_gate(&self) -> bool {
        if self.isolation != Isolation::ReadinessGate {
            return false;
        }
        let [_, candidate] = deployment_keys(&self.world.agent);
        self.has_inherited_template()
            || self.world.live_at(&candidate).is_none_or(|live| has_traffic_gate(&live.spec()["template"]["spec"]))
    }

    /// Whether the steps give the candidate no traffic now.
    pub(crate) fn lacks_weight(&self, rollout: &ActiveRollout) -> bool {
        self.withholds_traffic(rollout)
            || self.is_barred(rollout)
            || matches!(rollout.phase, Phase::Stepping(_))
                && self.granted_weight(rollout).unwrap_or_default() == Weight::ZERO
    }

    /// Finds out whether the gate hides the candidate. Its Deployment then counts no pod as ready.
    pub(super) fn with_gate(mut self) -> Self {
        if !self.has_gate() {
            return self;
        }
        let is_wanted = self.state.active.as_ref().map_or(self.candidate_deployment.is_some(), |rollout| {
            self.lacks_weight(rollout) || matches!(rollout.phase, Phase::RollingBack { .. })
        });
        if is_wanted && self.state.pods.inherited.is_some() {
            self.keep_inherited_pods();
        }
        let cannot_open = self.world.server.refused_applies.keys().any(|key| key.kind == Kind::POD);
        let pods = || self.pods_of(AgentSide::Candidate).filter(|pod| pod.state != PodState::Terminating);
        let is_closed = match self.pods {
            Some(_) => pods().all(Pod::is_gated),
            None => self.candidate_deployment.as_ref().is_none_or(|deployment| deployment.ready == 0),
        };
        let ready = self
            .current_pods(AgentSide::Candidate)
            .filter(|pod| pod.state == PodState::Ready)
            .fold(0, |count, _| count + 1);
        self.is_candidate_hidden = (is_wanted || cannot_open) && is_closed;
        if self.is_candidate_hidden
            && let Some(deployment) = &mut self.candidate_deployment
        {
            deployment.available = ready;
        }
        self
    }
}
