//! The review of a release: collects what has changed, and lets a large change wait for a person.
//!
//! | File | Contents |
//! |---|---|
//! | `texts` | variables and keys of ConfigMaps that have become empty |
//! | `logs` | new kinds of errors under traffic, and after the promotion |
//!
//! An `analysis` waits for the changes that its tests find. This file adds the others.

pub(crate) mod logs;
pub(crate) mod texts;

use super::outcome::{PhaseOutcome, Transition, at_step};
use super::step_selection::StepSelection;
use super::steps::pause;
use super::waiting::{Wait, WaitReason};
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::review::ReleaseReview;
use serin_api::names::resume_value;
use serin_base::ids::Weight;
use serin_measurement::review::{ChangeSize, FigureChange, in_order, large_changes};

/// Updates the review of a `rollout`. Returns the `outcome` of its phase, unless that has to wait.
pub(super) fn apply(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: PhaseOutcome,
    next: &mut Transition,
) -> PhaseOutcome {
    let empty = ReleaseReview::new(rollout.id.clone(), rollout.candidate.digest.clone());
    let recorded = next.state.pods.running.review.take().filter(|review| review.rollout == rollout.id);
    let mut review = recorded.map_or_else(|| empty.clone(), |review| *review);
    for fact in &next.facts {
        if let Fact::Measured { measurement, .. } = fact {
            review.add(measurement.confirmation().map(|found| found.review.clone()).unwrap_or_default());
        }
    }
    logs::note_results(agent, rollout, &next.facts, &mut review);
    let outcome = with_open_changes(agent, rollout, outcome, &mut review);
    next.state.pods.running.review = (review != empty).then(|| Box::new(review));
    outcome
}

/// Watches the logs, and removes a review without findings once the rollout and the watch are over.
/// While an agent has `status.pods`, the controller keeps reading its pods.
pub(super) fn follow_up(agent: &AgentContext<'_>, next: &mut Transition) {
    logs::watch(agent, next);
    if next.state.active.is_none() && logs::watched_promotion(agent, &next.state).is_none() {
        next.state.pods.running.review.take_if(|review| !review.has_findings());
    }
}

fn with_open_changes(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: PhaseOutcome,
    review: &mut ReleaseReview,
) -> PhaseOutcome {
    let Phase::Stepping(progress) = &rollout.phase else { return outcome };
    let resume = resume_value(&rollout.id, progress.number());
    // An approval must not cover what its author has not seen, so that waits for the next step.
    if pause::resumed(agent) == Some(&resume) {
        review.approve();
        return outcome;
    }
    let can_wait = agent.safeguards.needs_proof
        && agent.mode.runs_pods()
        && agent.pending_failure(rollout).is_none()
        && !StepSelection::of(agent, rollout).is_urgent();
    if !can_wait {
        review.open = None;
        return outcome;
    }
    let has_weight = |rollout: &ActiveRollout| rollout.desired_weight(agent.total_replicas()) > Some(Weight::ZERO);
    // The tests come first. They can reject the release, and one approval then covers everything.
    let (is_due, of_tests) = match &outcome {
        PhaseOutcome::Stay(Wait { reason: Some(WaitReason::Review(_)), .. }) => return outcome,
        PhaseOutcome::Stay(Wait { reason: Some(WaitReason::Undecided { message, .. }), .. }) => (true, Some(message)),
        PhaseOutcome::Stay(_) => (has_weight(rollout), None),
        PhaseOutcome::StartStep(index) => {
            (has_weight(&ActiveRollout { phase: at_step(agent, *index), ..rollout.clone() }), None)
        }
        _ => return outcome,
    };
    if review.open.is_none() && is_due {
        let mut found = logs::under_traffic(agent, rollout, review);
        if let Some(emptied) = texts::emptied(agent, rollout).filter(|_| !review.has_texts) {
            found.extend(emptied);
            review.has_texts = true;
        }
        review.open = large_changes(&in_order(found.clone()));
        review.add(found);
    }
    let Some(open) = &review.open else { return outcome };
    let message = of_tests.map_or_else(|| open.clone(), |tests| format!("{tests}; {open}"));
    PhaseOutcome::Stay(WaitReason::Undecided { message, resume: Some(resume), is_in_git: agent.is_in_git() }.into())
}

impl ReleaseReview {
    /// A later value of a figure replaces an earlier one, unless only the earlier one is large.
    fn add(&mut self, changes: Vec<FigureChange>) {
        let mut all = std::mem::take(&mut self.changes);
        for change in changes {
            self.logs.note_reported(&change);
            all.retain(|known| known.figure != change.figure || known.size < change.size);
            if all.iter().all(|known| known.figure != change.figure) {
                all.push(change);
            }
        }
        self.changes = in_order(all);
    }

    fn approve(&mut self) {
        self.open = None;
        for change in self.changes.iter_mut().filter(|change| change.is_large()) {
            change.size = ChangeSize::Approved;
        }
    }
}
