//! Decides whether a release is held. The other rules say what it waits for.
//!
//! | It waits for | The hold ends with |
//! |---|---|
//! | pods that Kubernetes does not run | the fault |
//! | a value of a metric | the fault |
//! | a control that fails too | the fault |
//! | a control that cannot run | a person, or the fault |
//! | a person, because its tests have not decided | `serin resume` |
//!
//! A revert and a newer release end each of them. A candidate that has traffic is not held for a
//! fault: its pods have passed the steps so far, and stable may be unable to replace them.

use jiff::{SignedDuration, Timestamp};

use super::before_rollback::hash_of_tests;
use super::control::restart;
use super::outcome::{PhaseOutcome, Transition, routing_of_candidate};
use super::pods::room;
use super::step_selection::is_skipped;
use super::steps::pause;
use super::waiting::{OtherFault, WaitReason};
use crate::input::context::AgentContext;
use crate::input::serving::Serving;
use crate::state::active::ActiveRollout;
use crate::state::control::{ControlProblem, ProblemKind};
use crate::state::hold::{Hold, HoldKind, ReviewedTests};
use crate::state::recorded::RolloutState;
use serin_api::duration::{after, render_duration};
use serin_api::names::resume_value;
use serin_base::ids::Weight;
use serin_workload::AgentSide;

/// Most pods that Kubernetes cannot start at once run after its next attempt.
const POD_PATIENCE: SignedDuration = SignedDuration::from_secs(20);

/// A pod shows no error while it waits for a volume, and looks like one that pulls a large image.
const PULL_PATIENCE: SignedDuration = SignedDuration::from_mins(4);

/// Tests wait a minute after a burst of errors, and the candidate may then fail.
const MEASUREMENT_PATIENCE: SignedDuration = SignedDuration::from_mins(2);

const ENDS_BY_ITSELF: &str = "the release goes on by itself when that ends";

impl AgentContext<'_> {
    /// The hold of this `rollout`, while its test results wait for a person. In an outage of
    /// stable, the candidate may be the fix.
    pub(crate) fn review(&self, rollout: &ActiveRollout) -> Option<&Hold> {
        let step = self.reviewed(rollout)?.step;
        let is_approved = pause::resumed(self) == Some(&resume_value(&rollout.id, step + 1));
        let is_open = !is_approved
            && self.serving(Some(rollout)) == Serving::AsPlanned
            && self.pending_failure(rollout).is_none();
        self.state.hold().filter(|hold| hold.kind == HoldKind::Review && is_open)
    }

    fn reviewed(&self, rollout: &ActiveRollout) -> Option<&ReviewedTests> {
        let reviewed = self.state.pods.timers.reviewed.as_ref()?;
        let is_current = self.state.rollout() == Some(&rollout.id) && rollout.is_on_trial();
        (is_current && rollout.steps_done() == Some(reviewed.step)).then_some(reviewed)
    }
}

/// Takes the place of the steps during a review. `None`: the steps run.
pub(super) fn outcome_of(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<PhaseOutcome> {
    let reviewed = agent.reviewed(rollout).filter(|_| !is_skipped(agent, rollout))?;
    if let Err(outcome) = routing_of_candidate(agent, rollout) {
        return Some(outcome);
    }
    if reviewed_tests(agent).is_some_and(|hash| hash != reviewed.hash) {
        return Some(PhaseOutcome::Restart);
    }
    let reason = WaitReason::Review(agent.review(rollout)?.message.clone());
    Some(PhaseOutcome::Stay(reason.into()))
}

/// A restart of the candidate runs its tests again, as an edit of them does.
fn reviewed_tests(agent: &AgentContext<'_>) -> Option<String> {
    let restart = agent.last_restart(AgentSide::Candidate).map(|restart| restart.to_string());
    Some(hash_of_tests(agent)? + &restart.unwrap_or_default())
}

/// Records the hold, and says when one for a fault is past the progress deadline.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let found = if agent.safeguards.needs_proof { find(agent, next) } else { None };
    let before = agent.state.hold().filter(|_| agent.state.rollout() == next.state.rollout());
    next.state.pods.hold = found.map(|hold| {
        let since = before.filter(|before| before.kind == hold.kind).map_or(hold.since, |before| before.since);
        Box::new(Hold { since: since.min(agent.now), ..hold })
    });
    // The pods and the routes follow the recorded state.
    if next.state.hold().map(|hold| hold.kind) != agent.state.hold().map(|hold| hold.kind) {
        next.wake_by(agent.now);
    }
    let Some(due) = deadline(agent, &next.state) else { return };
    if agent.now < due {
        next.overdue = None;
        next.wake_by(due);
    } else {
        next.overdue = Some(format!("the fault has lasted for {}", render_duration(agent.progress_deadline())));
    }
}

/// When a hold for a fault degrades the agent.
pub(crate) fn deadline(agent: &AgentContext<'_>, state: &RolloutState) -> Option<Timestamp> {
    let hold = state.hold().filter(|hold| hold.kind == HoldKind::Fault)?;
    Some(after(hold.since, agent.progress_deadline()))
}

fn find(agent: &AgentContext<'_>, next: &mut Transition) -> Option<Hold> {
    let Some(rollout) = next.state.active.clone() else {
        let problem = restart::open_check(&next.state)?.problem.as_ref()?;
        return Some(of_control(problem, restart::message(agent, &next.state)?));
    };
    let waiting = next.waiting.clone();
    let (since, patience) = match &waiting {
        Some(reason @ WaitReason::ControlProblem { problem, .. }) => {
            return Some(of_control(problem, reason.to_string()));
        }
        Some(reason @ WaitReason::Undecided { .. }) => {
            let reviewed = rollout.steps_done().zip(reviewed_tests(agent));
            next.state.pods.timers.reviewed = reviewed.map(|(step, hash)| ReviewedTests { step, hash });
            let message = reason.to_string();
            return Some(Hold { kind: HoldKind::Review, message, since: agent.now });
        }
        Some(WaitReason::OtherFault(OtherFault::Outside { is_error, .. })) if !room::is_being_freed(agent) => {
            (next.state.pods.timers.deadline_stopped.since()?, if *is_error { POD_PATIENCE } else { PULL_PATIENCE })
        }
        Some(WaitReason::CannotMeasure { since, .. }) => (*since, MEASUREMENT_PATIENCE),
        // A review outlasts other waits, such as that for git.
        _ => return agent.review(&rollout).filter(|_| !is_skipped(agent, &rollout)).cloned(),
    };
    if agent.delivered_weight(&rollout) > Weight::ZERO {
        return None;
    }
    if agent.now < after(since, patience) {
        next.wake_by(after(since, patience));
        return None;
    }
    let message = match waiting? {
        WaitReason::OtherFault(OtherFault::Outside { why, .. }) => format!("{why}; {ENDS_BY_ITSELF}"),
        reason => format!("{reason}; {ENDS_BY_ITSELF}"),
    };
    Some(Hold { kind: HoldKind::Fault, message, since })
}

fn of_control(problem: &ControlProblem, message: String) -> Hold {
    let kind = match problem.kind {
        ProblemKind::Fails => HoldKind::Fault,
        ProblemKind::Inconclusive => HoldKind::Review,
    };
    Hold { kind, message, since: problem.since }
}
