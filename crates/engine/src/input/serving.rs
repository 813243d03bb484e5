//! Who serves the users of an agent, and why. Only this file decides a takeover or a stand-in.
//!
//! Another tool applies Services and Secrets at once, which can break the version that Serin holds.
//!
//! | Stable | The candidate gets the traffic |
//! |---|---|
//! | is cut off from its Service | as soon as its containers are ready, and keeps it if it fails |
//! | gives no answer (`rules/running`) | when it has passed its tests |
//! | answers nothing when the candidate fails (`rules/before_rollback.rs`) | at once, and so do its successors |
//! | has a [`StableDefect`] | by its steps, without the timed pauses |
//!
//! It never gets more than the weight of the next approval. `rules/step_selection.rs` skips the
//! other steps.

use jiff::{SignedDuration, Timestamp};

use super::context::AgentContext;
use super::deployed::ToolObjects;
use super::pod::{Pod, PodState};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::failure::{PendingFailure, StandIn};
use crate::state::recorded::RolloutState;
use serin_api::duration::elapsed;
use serin_api::switches::emergency_abort;
use serin_api::workload::{CutOff, pod_source};
use serin_api::{Pause, Step};
use serin_base::ids::Weight;
use serin_manifest::decision::RollbackReason;
use serin_workload::AgentSide;

/// How long new pods must fail to start. Registries and webhooks often recover sooner.
const START_PATIENCE: SignedDuration = SignedDuration::from_mins(1);

/// Who serves, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Serving<'a> {
    /// Stable serves, and the candidate gets the weight of its step.
    AsPlanned,
    /// Stable has given no answer `since` then, so the candidate takes all traffic after its tests.
    /// Ends with an answer, or with the rollout.
    StableSilent { since: Timestamp },
    /// The Service does not fit the stable pods. Ends with another Service or stable version.
    StableCutOff { cause: &'a CutOff, substitute: Substitute },
    /// A candidate has failed while stable could answer nothing. Ends with an answer of stable, a
    /// promotion, an abort, or when the tool deploys stable's version.
    StableDown { cause: &'a StandIn, substitute: Substitute },
}

/// A fault of a stable version that still serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StableDefect {
    /// It keeps giving server errors in a case that the candidate answers.
    FailsCase,
    CannotStartPods,
}

/// Whether stable could take the traffic now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StableHealth {
    Works,
    /// A test message is about to tell.
    Pending,
    /// No test message can tell, as when both versions fail.
    Unclear,
    /// It answers, but keeps giving server errors in a case that the candidate answers.
    FailsCase,
    NoReadyPod,
    NoAnswer,
}

/// Who serves in place of a stable version that is cut off or down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Substitute {
    /// The candidate gets this weight instead of that of its step, even before its tests end.
    Candidate(Weight),
    /// The candidate serves until stable has its version.
    PromotedCandidate,
    /// The candidate serves until the next rollout starts.
    RolledBackCandidate,
    /// A person has scaled up the tool's Deployment.
    Original,
    /// No candidate runs, or a freeze, an approval or an abort holds it back.
    Nobody,
}

impl Serving<'_> {
    /// `None`: no candidate serves before its tests.
    pub(crate) fn substitute(self) -> Option<Substitute> {
        match self {
            Self::StableCutOff { substitute, .. } | Self::StableDown { substitute, .. } => Some(substitute),
            Self::AsPlanned | Self::StableSilent { .. } => None,
        }
    }

    /// The weight that replaces that of the step.
    pub(crate) fn weight(self) -> Option<Weight> {
        let Substitute::Candidate(weight) = self.substitute()? else { return None };
        Some(weight)
    }

    /// Whether the Service still sends requests to the stable pods.
    pub(crate) fn reaches_stable(self) -> bool {
        match self {
            Self::StableCutOff { cause: CutOff::Selector | CutOff::PortName(_), .. } => false,
            Self::StableCutOff { cause: CutOff::PortNumber(_), .. }
            | Self::StableSilent { .. }
            | Self::StableDown { .. }
            | Self::AsPlanned => true,
        }
    }
}

/// Why stable cannot serve although the candidate could. It is read once for each evaluation.
pub(super) enum StableFault {
    CutOff(CutOff),
    Down(StandIn),
    Silent { since: Timestamp },
}

impl AgentContext<'_> {
    /// Who serves during this `rollout`, or without one.
    pub(crate) fn serving(&self, rollout: Option<&ActiveRollout>) -> Serving<'_> {
        match &self.stable_fault {
            None => Serving::AsPlanned,
            Some(StableFault::Silent { since }) => Serving::StableSilent { since: *since },
            Some(StableFault::CutOff(cause)) => Serving::StableCutOff { cause, substitute: self.substitute(rollout) },
            Some(StableFault::Down(cause)) => Serving::StableDown { cause, substitute: self.substitute(rollout) },
        }
    }

    /// Ends the stand-in, unless the next `state` has a candidate that a person still wants.
    pub(crate) fn expire_stand_in(&self, state: &mut RolloutState) {
        let goes_on = state.active.as_ref().is_some_and(|rollout| match rollout.phase {
            _ if !self.runs_baseline_of(rollout) => false,
            Phase::RollingBack { reason } => reason.is_replacement() && self.candidate.is_some(),
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } | Phase::Promoting => true,
        });
        if !goes_on {
            state.pods.running.stand_in = None;
        }
    }

    /// Why a failed candidate serves in place of a stable version with this `health`. It does not
    /// after a failed required case, during a freeze, or before an approval.
    pub(crate) fn stand_in(
        &self,
        rollout: &ActiveRollout,
        health: StableHealth,
        state: &RolloutState,
    ) -> Option<StandIn> {
        if state.pods.timers.failure.as_ref().is_some_and(|failure| failure.evidence.has_required_case) {
            return None;
        }
        let restart = self.last_restart(AgentSide::Stable);
        let before = match state.pods.running.stand_in.clone() {
            None if self.freeze().is_some() || self.next_approval(rollout).is_some() => return None,
            Some(StandIn::NoAnswer { restart: known }) if known != restart => Some(StandIn::NoReadyPod),
            before => before,
        };
        match health {
            StableHealth::Works | StableHealth::FailsCase => None,
            StableHealth::Pending | StableHealth::Unclear => before,
            StableHealth::NoReadyPod => before.or(Some(StandIn::NoReadyPod)),
            StableHealth::NoAnswer => Some(StandIn::NoAnswer { restart }),
        }
    }

    pub(crate) fn stable_defect(&self, rollout: &ActiveRollout) -> Option<StableDefect> {
        if !self.runs_baseline_of(rollout) {
            return None;
        }
        if self.cannot_start_stable_pods() {
            return Some(StableDefect::CannotStartPods);
        }
        let check = self.state.pods.running.stable_check.as_ref()?;
        (check.fails_case() && check.occasion == self.occasion(Some(rollout))).then_some(StableDefect::FailsCase)
    }

    /// Whether new stable pods fail, for another reason than a lack of capacity.
    pub(crate) fn cannot_start_stable_pods(&self) -> bool {
        let Some((objects, stable)) = self.world.other_tool.as_ref().zip(self.stable_deployment.as_ref()) else {
            return false;
        };
        let refusal = if stable.is_over_quota() { None } else { stable.refusal.as_ref() };
        let starting = self.current_pods(AgentSide::Stable).filter(|pod| pod.state == PodState::Starting);
        let since = starting.filter_map(Pod::broken_since).chain(refusal.map(|refusal| refusal.since)).min();
        let is_lasting = since.is_some_and(|since| elapsed(since, self.now) >= START_PATIENCE);
        // During a promotion, the lost objects are those of the new version.
        let has_lost = !objects.lost.is_empty() && stable.digest.as_ref() == Some(&self.stable.digest);
        self.safeguards.maintains_stable && (has_lost || is_lasting)
    }

    /// The failure of this `rollout`, while its rollback waits.
    pub(crate) fn pending_failure(&self, rollout: &ActiveRollout) -> Option<&PendingFailure> {
        let is_current = self.state.rollout() == Some(&rollout.id) && rollout.is_on_trial();
        if is_current { self.state.pods.timers.failure.as_deref() } else { None }
    }

    /// Whether the candidate has failed, and keeps a pod without traffic.
    pub(crate) fn is_barred(&self, rollout: &ActiveRollout) -> bool {
        self.pending_failure(rollout).is_some_and(|failure| failure.is_barred)
    }

    /// Whether stable still has the template from before the promotion of this `rollout`.
    pub(crate) fn runs_baseline_of(&self, rollout: &ActiveRollout) -> bool {
        self.stable_deployment.as_ref().is_some_and(|stable| stable.digest.as_ref() == Some(&rollout.stable))
    }

    /// Why the Service cannot reach the pods of a version.
    pub(crate) fn cut_off(&self, side: AgentSide) -> Option<CutOff> {
        pod_source(&self.world.agent).template()?.cuts_off(self.live_template(side))
    }

    /// The value of `StableCheck::occasion` with this rollout in progress.
    pub(crate) fn occasion(&self, rollout: Option<&ActiveRollout>) -> String {
        let version = &self.candidate.as_ref().unwrap_or(&self.stable).digest;
        let cause = rollout.map_or(version.as_str(), |rollout| rollout.id.as_str());
        match self.last_restart(AgentSide::Stable) {
            Some(restart) => format!("{cause}/{restart}"),
            None => format!("{cause}/"),
        }
    }

    /// The index of the first pause without a duration, from the current step on.
    pub(crate) fn next_approval(&self, rollout: &ActiveRollout) -> Option<usize> {
        (rollout.steps_done()?..self.steps().len()).find(|index| self.steps()[*index] == Step::Pause(Pause::Indefinite))
    }

    pub(super) fn with_stable_fault(mut self) -> Self {
        if self.safeguards.maintains_stable && self.cut_off(AgentSide::Candidate).is_none() {
            self.stable_fault =
                self.cut_off(AgentSide::Stable).map(StableFault::CutOff).or_else(|| self.lack_of_answers());
        }
        self
    }

    fn substitute(&self, rollout: Option<&ActiveRollout>) -> Substitute {
        let Some(rollout) = rollout else {
            let has_pods = self.world.other_tool.as_ref().is_some_and(ToolObjects::has_pods);
            // Without a candidate, the original has the template that the Service cuts off.
            return if has_pods && self.candidate.is_some() { Substitute::Original } else { Substitute::Nobody };
        };
        match rollout.phase {
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } => {
                self.approved_weight(rollout).map_or(Substitute::Nobody, Substitute::Candidate)
            }
            Phase::Promoting => Substitute::PromotedCandidate,
            Phase::RollingBack { reason } => {
                let is_aborted =
                    reason == RollbackReason::Aborted || emergency_abort(&self.world.agent, &rollout.id).is_some();
                if is_aborted || self.candidate_available() == 0 {
                    Substitute::Nobody
                } else {
                    Substitute::RolledBackCandidate
                }
            }
        }
    }

    /// The weight that the candidate may get without a person.
    fn approved_weight(&self, rollout: &ActiveRollout) -> Option<Weight> {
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

    /// Only a finding of this rollout counts, because its candidate has answered in between.
    fn lack_of_answers(&self) -> Option<StableFault> {
        let rollout = self.state.active.as_ref()?;
        if let Some(cause) = &self.state.pods.running.stand_in
            && self.runs_baseline_of(rollout)
        {
            return Some(StableFault::Down(cause.clone()));
        }
        let check = self.state.pods.running.stable_check.as_ref()?;
        let running = self.stable_deployment.as_ref()?.digest.as_ref()?;
        let since = check.down_since(&self.occasion(Some(rollout)))?;
        (check.version == *running).then_some(StableFault::Silent { since })
    }
}
