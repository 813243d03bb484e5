//! Looks at stable before a rollback, because a migration of the release may have broken it.
//!
//! | Stable | The failed candidate |
//! |---|---|
//! | works, or nothing shows otherwise | gets a control (`control/proof.rs`) |
//! | is being asked | loses its traffic |
//! | keeps giving server errors in a case | is kept, without traffic |
//! | has no ready pod, or gives no answer | is kept, and stands in |
//!
//! `input/serving.rs` decides whether it may stand in.
//! A kept candidate is neither proven nor rejected, so nothing is committed. Its control follows
//! as soon as stable works.

use serde_json::json;

use crate::input::context::AgentContext;
use crate::input::pod::PodState;
use crate::input::serving::{Serving, StableHealth};
use crate::rules::control::proof;
use crate::rules::measuring::find_template;
use crate::rules::outcome::{CandidateFailure, PhaseOutcome, routing_of_candidate};
use crate::rules::running::health;
use crate::rules::waiting::WaitReason;
use crate::state::active::ActiveRollout;
use crate::state::control::ControlStage;
use crate::state::failure::PendingFailure;
use crate::state::recorded::RolloutState;
use serin_api::pods::created;
use serin_base::object::short_hash;
use serin_manifest::decision::RollbackReason;
use serin_workload::AgentSide;

/// Takes the place of the steps while a failure is not proven.
pub(super) fn outcome_of(agent: &AgentContext<'_>, rollout: &ActiveRollout, pending: &PendingFailure) -> PhaseOutcome {
    if let Err(outcome) = routing_of_candidate(agent, rollout) {
        return outcome;
    }
    let has_new_tests = hash_of_tests(agent).is_some_and(|tests| tests != pending.tests);
    if pending.is_kept && has_new_tests && agent.is_synced() && agent.freeze().is_none() {
        return PhaseOutcome::Restart;
    }
    let PendingFailure { reason, detail, evidence, .. } = pending.clone();
    PhaseOutcome::Fail(CandidateFailure { reason, detail, evidence, waiting: WaitReason::StableAnswer })
}

/// Turns a failure into a wait, until it is proven. `state` lacks the `rollout`.
pub(super) fn review(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: PhaseOutcome,
    state: &mut RolloutState,
) -> PhaseOutcome {
    // Only the revert restores a Service that cuts stable off.
    if !agent.safeguards.needs_proof || matches!(agent.serving(Some(rollout)), Serving::StableCutOff { .. }) {
        state.pods.running.stand_in = None;
        return outcome;
    }
    let outcome = if agent.safeguards.maintains_stable && state.control().is_none() {
        ask_running_pods(agent, rollout, outcome, state)
    } else {
        state.pods.running.stand_in = None;
        outcome
    };
    let PhaseOutcome::Fail(failure) = outcome else { return outcome };
    let pending = state.pods.timers.failure.get_or_insert_with(|| Box::new(pending_failure(agent, &failure)));
    // Edited tests can pass both the control and the candidate.
    if let Some(control) = pending.control.as_mut().filter(|control| control.problem.is_some())
        && agent.is_synced()
        && hash_of_tests(agent).is_some_and(|tests| tests != pending.tests)
    {
        control.stage = ControlStage::Cleared;
    }
    pending.is_kept = false;
    proof::outcome(agent, rollout, failure, &mut state.pods)
}

/// Turns a failure into a wait, unless the running pods of stable work.
fn ask_running_pods(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: PhaseOutcome,
    state: &mut RolloutState,
) -> PhaseOutcome {
    if let PhaseOutcome::Fail(failure) = &outcome
        && could_serve(agent, failure)
    {
        let pending = state.pods.timers.failure.get_or_insert_with(|| Box::new(pending_failure(agent, failure)));
        // If the clock was set back, the failure counts as new.
        pending.since = pending.since.min(agent.now);
    }
    if state.pods.timers.failure.is_none() && state.pods.running.stand_in.is_none() {
        return outcome;
    }
    let health = health::of_stable(agent, &RolloutState { active: Some(rollout.clone()), ..state.clone() });
    state.pods.running.stand_in = agent.stand_in(rollout, health, state);
    let has_missed = state.pods.running.stable_check.as_ref().is_some_and(|check| check.has_missed());
    let (PhaseOutcome::Fail(_), Some(pending)) = (&outcome, &mut state.pods.timers.failure) else { return outcome };
    pending.is_kept |= agent.state.pods.running.stand_in.is_some();
    match health {
        StableHealth::Works => return outcome,
        StableHealth::Unclear if !pending.is_kept => return outcome,
        StableHealth::Pending if !pending.is_kept => pending.is_barred = !has_missed,
        StableHealth::Pending | StableHealth::Unclear => {}
        StableHealth::FailsCase | StableHealth::NoReadyPod | StableHealth::NoAnswer => {
            pending.is_kept = true;
            pending.is_barred = health == StableHealth::FailsCase;
        }
    }
    pending.is_barred |= pending.evidence.has_required_case;
    let reason =
        if pending.is_kept { WaitReason::FailureKept(pending.detail.clone()) } else { WaitReason::StableAnswer };
    PhaseOutcome::Stay(reason.into())
}

/// A candidate whose pods do not start is no better than any stable version.
fn could_serve(agent: &AgentContext<'_>, failure: &CandidateFailure) -> bool {
    failure.reason != RollbackReason::PodUnhealthy
        || agent.pods_of(AgentSide::Candidate).any(|pod| pod.state == PodState::Ready)
}

fn pending_failure(agent: &AgentContext<'_>, failure: &CandidateFailure) -> PendingFailure {
    PendingFailure {
        reason: failure.reason,
        detail: failure.detail.clone(),
        evidence: failure.evidence.clone(),
        since: agent.now,
        tests: hash_of_tests(agent).unwrap_or_default(),
        is_kept: false,
        is_barred: false,
        pods_created_at: agent.current_pods(AgentSide::Candidate).map(|pod| created(pod.object)).min(),
        control: None,
    }
}

/// `None`: a template cannot be read.
pub(super) fn hash_of_tests(agent: &AgentContext<'_>) -> Option<String> {
    let mut versions = Vec::new();
    for (_, analysis) in agent.rollout_spec()?.analyses() {
        versions.push(find_template(agent, analysis).ok()?.version.digest);
    }
    Some(short_hash(json!([versions, agent.steps_as_written()]).to_string().as_bytes()))
}
