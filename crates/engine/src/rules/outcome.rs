//! What the rules return. `transition` and `in_place` turn these values into the next state.

use jiff::Timestamp;

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::PodProgress;
use crate::state::active::{ActiveRollout, Phase, StepProgress};
use crate::state::failure::FailureEvidence;
use crate::state::pods::InheritedPods;
use crate::state::recorded::RolloutState;
use crate::state::routing::Routing;
use serin_manifest::decision::RollbackReason;
use serin_measurement::request::{MeasurementRequest, UpcomingMeasurement};

/// The next state, and what the caller has to know about it.
pub(crate) struct Transition {
    /// The state to record.
    pub(crate) state: RolloutState,
    /// What the agent waits for. `None` if it only waits for time, or for nothing.
    pub(crate) waiting: Option<WaitReason>,
    /// The way out, if that wait is past its deadline.
    pub(crate) overdue: Option<String>,
    /// When to evaluate again, if no object changes before.
    pub(crate) wake_at: Option<Timestamp>,
    /// Whether the promotion of the candidate has to be committed now.
    pub(crate) is_promotion_due: bool,
    /// Measurements to take.
    pub(crate) measurements: Vec<MeasurementRequest>,
    /// Measurements to take later.
    pub(crate) upcoming: Vec<UpcomingMeasurement>,
    /// What happened, once `state` is recorded.
    pub(crate) facts: Vec<Fact>,
}

impl Transition {
    pub(crate) fn to(state: RolloutState, waiting: Option<WaitReason>) -> Self {
        Self {
            state,
            waiting,
            overdue: None,
            wake_at: None,
            is_promotion_due: false,
            measurements: Vec::new(),
            upcoming: Vec::new(),
            facts: Vec::new(),
        }
    }

    /// Evaluates again at this time at the latest.
    pub(super) fn wake_by(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |known| known.min(at)));
    }
}

/// What follows from the rules of a phase.
pub(crate) enum PhaseOutcome {
    /// The rollout stays in its phase.
    Stay(Wait),
    /// The step with this index starts. After the last step, the rollout awaits its promotion.
    StartStep(usize),
    /// A new rollout of the same candidate starts at the first step.
    Restart,
    /// All steps are done. Serin commits the promotion.
    CommitPromotion,
    /// All steps are done. The candidate is an edit in git, so no commit is needed: its versions
    /// count as proven.
    ProveEdit,
    /// The spec has the candidate's version: the promotion starts.
    Promote,
    /// The rollback starts, because the candidate or the routing is another one now.
    RollBack(RollbackReason),
    /// The rollback starts, because the candidate failed.
    Fail(CandidateFailure),
    /// The rollback starts, because a person has asked for it. The text says where.
    Vetoed(RollbackReason, String),
    /// A newer release starts at once, because the promotion or the rollback is stuck.
    HandOver(InheritedPods),
    /// The promotion or the rollback is complete.
    Finish,
}

/// The result of a step.
pub(crate) enum StepOutcome {
    /// The step is done.
    Done,
    /// The step is not done yet.
    Waiting(Wait),
    /// The candidate failed. If `rollback.mode` is `automatic`, the rollback starts. Otherwise the
    /// rollout stays at this step.
    Failed(CandidateFailure),
}

/// How the candidate failed.
pub(crate) struct CandidateFailure {
    /// The reason of the rollback.
    pub(crate) reason: RollbackReason,
    /// What was expected, and what was observed: a sentence for the commit message.
    pub(crate) detail: String,
    pub(crate) evidence: FailureEvidence,
    /// What the status says if there is no rollback.
    pub(crate) waiting: WaitReason,
}

/// The routing mode of the spec, if the spec still has the candidate. Otherwise the error says what
/// follows.
pub(super) fn routing_of_candidate(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Result<Routing, PhaseOutcome> {
    let (stable, rolled_out) = (&agent.stable.digest, &rollout.candidate.digest);
    match agent.candidate.as_ref().map(|candidate| &candidate.digest) {
        // Usually, the commit of the promotion was synced.
        _ if stable == rolled_out => Err(PhaseOutcome::Promote),
        Some(candidate) if candidate == rolled_out => {
            agent.routing.clone().map_err(|why| PhaseOutcome::Stay(WaitReason::Unsupported(why).into()))
        }
        Some(candidate) if candidate != stable => Err(PhaseOutcome::RollBack(RollbackReason::Superseded)),
        Some(_) | None => {
            let mut vetoes = agent.world.blockers.vetoes.iter().filter(|veto| veto.rollout == rollout.id);
            let is_aborted = vetoes.any(|veto| veto.reason == RollbackReason::Aborted);
            Err(PhaseOutcome::RollBack(if is_aborted { RollbackReason::Aborted } else { RollbackReason::Withdrawn }))
        }
    }
}

/// The phase in which the step with this index starts.
pub(crate) fn at_step(agent: &AgentContext<'_>, index: usize) -> Phase {
    let pods = PodProgress::initial(agent.steps(), index);
    if index < agent.steps().len() {
        Phase::Stepping(StepProgress::start(index, agent.now, pods))
    } else {
        Phase::AwaitingPromotion { since: agent.now, commit: agent.world.origin.synced().cloned(), pods }
    }
}
