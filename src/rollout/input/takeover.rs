//! A stable version that cannot serve, while the candidate can.
//!
//! Another tool applies Services and Secrets at once, which can break the version that Serin holds.
//!
//! | Stable | The candidate gets the traffic |
//! |---|---|
//! | is cut off from its Service | as soon as its containers are ready, and keeps it if it fails |
//! | gives no answer (`rules/stable_check.rs`) | when it has passed its tests |
//!
//! It never gets more than the weight of the next approval. `rules/hotfix.rs` skips the other
//! steps.

use jiff::Timestamp;

use super::context::AgentContext;
use super::deployed::ToolObjects;
use crate::api::workload::{CutOff, pod_source};
use crate::api::{Pause, Step};
use crate::ids::Weight;
use crate::rollout::state::active::{ActiveRollout, Phase};
use crate::workload::AgentSide;

/// Why the candidate takes over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TakeoverCause {
    CutOff(CutOff),
    NoAnswer { since: Timestamp },
}

impl TakeoverCause {
    /// Whether the Service still sends requests to the stable pods.
    pub(crate) fn reaches_stable(&self) -> bool {
        match self {
            Self::CutOff(CutOff::Selector | CutOff::PortName(_)) => false,
            Self::CutOff(CutOff::PortNumber(_)) | Self::NoAnswer { .. } => true,
        }
    }
}

impl AgentContext<'_> {
    /// Why the Service cannot reach the pods of a version.
    pub(crate) fn cut_off(&self, side: AgentSide) -> Option<CutOff> {
        pod_source(&self.world.agent).template()?.cuts_off(self.live_template(side))
    }

    pub(crate) fn is_stable_cut_off(&self) -> bool {
        matches!(self.takeover, Some(TakeoverCause::CutOff(_)))
    }

    /// Whether a person has ended the outage of a cut-off stable by scaling up the tool's
    /// Deployment.
    pub(crate) fn is_served_by_original(&self) -> bool {
        self.is_stable_cut_off()
            && self.candidate.is_some()
            && self.world.other_tool.as_ref().is_some_and(ToolObjects::has_pods)
    }

    /// The value of `StableCheck::occasion` with this rollout in progress.
    pub(crate) fn occasion(&self, rollout: Option<&ActiveRollout>) -> String {
        let version = &self.candidate.as_ref().unwrap_or(&self.stable).digest;
        let cause = rollout.map_or(version.as_str(), |rollout| rollout.id.as_str());
        format!("{cause}/{}", self.last_restart(AgentSide::Stable).unwrap_or_default())
    }

    /// The weight that replaces that of the step while stable is cut off.
    pub(crate) fn takeover_weight(&self, rollout: &ActiveRollout) -> Option<Weight> {
        if !self.is_stable_cut_off() || !matches!(rollout.phase, Phase::Stepping(_) | Phase::AwaitingPromotion { .. }) {
            return None;
        }
        let has_traffic = self.candidate_deployment.as_ref().is_some_and(|candidate| candidate.ready > 0);
        if self.freeze().is_some() && !has_traffic {
            return None;
        }
        let Some(approval) = self.next_approval(rollout) else { return Some(Weight::FULL) };
        let weight = self.steps()[..approval].iter().rev().find_map(|step| match step {
            Step::SetWeight(weight) => Some(*weight),
            Step::Pause(_) | Step::Analysis(_) => None,
        });
        weight.filter(|weight| *weight > Weight::ZERO)
    }

    /// The index of the first pause without a duration, from the current step on.
    pub(crate) fn next_approval(&self, rollout: &ActiveRollout) -> Option<usize> {
        (rollout.steps_done()?..self.steps().len()).find(|index| self.steps()[*index] == Step::Pause(Pause::Indefinite))
    }

    pub(super) fn with_takeover(mut self) -> Self {
        if self.safeguards.maintains_stable && self.cut_off(AgentSide::Candidate).is_none() {
            self.takeover =
                self.cut_off(AgentSide::Stable).map(TakeoverCause::CutOff).or_else(|| self.lack_of_answers());
        }
        self
    }

    /// Only a finding of this rollout counts, because its candidate has answered in between.
    fn lack_of_answers(&self) -> Option<TakeoverCause> {
        let check = self.state.pods.stable_check.as_ref()?;
        let rollout = self.state.active.as_ref()?;
        let running = self.stable_deployment.as_ref()?.digest.as_ref()?;
        let since = check.down_since(&self.occasion(Some(rollout)))?;
        (check.version == *running).then_some(TakeoverCause::NoAnswer { since })
    }
}
