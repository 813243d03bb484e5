//! Looks at stable before a rollback, because a migration of the release may have broken it.
//!
//! | Stable | The failed candidate |
//! |---|---|
//! | works, or nothing shows otherwise | is rolled back |
//! | is being asked | loses its traffic |
//! | keeps giving server errors in a case | is kept, without traffic |
//! | has no ready pod, or gives no answer | is kept, and stands in |
//!
//! `input/serving.rs` decides whether it may stand in.
//! A kept candidate is neither proven nor rejected, so nothing is committed. Its rollback follows
//! as soon as stable works.

use serde_json::json;

use crate::input::context::AgentContext;
use crate::input::pod::PodState;
use crate::input::serving::{Serving, StableHealth};
use crate::rules::measuring::find_template;
use crate::rules::outcome::{CandidateFailure, PhaseOutcome, routing_of_candidate};
use crate::rules::running::health;
use crate::rules::waiting::WaitReason;
use crate::state::active::ActiveRollout;
use crate::state::failure::HeldFailure;
use crate::state::recorded::RolloutState;
use serin_base::object::short_hash;
use serin_manifest::decision::RollbackReason;
use serin_workload::AgentSide;

/// Takes the place of the steps while a failure is held.
pub(super) fn outcome_of(agent: &AgentContext<'_>, rollout: &ActiveRollout, held: &HeldFailure) -> PhaseOutcome {
    if let Err(outcome) = routing_of_candidate(agent, rollout) {
        return outcome;
    }
    let has_new_tests = hash_of_tests(agent).is_some_and(|tests| tests != held.tests);
    if held.is_kept && has_new_tests && agent.is_synced() && agent.freeze().is_none() {
        return PhaseOutcome::Restart;
    }
    let HeldFailure { reason, detail, evidence, .. } = held.clone();
    PhaseOutcome::Fail(CandidateFailure { reason, detail, evidence, waiting: WaitReason::StableAnswer })
}

/// Turns a failure into a wait, unless stable works. `state` lacks the `rollout`.
pub(super) fn review(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: PhaseOutcome,
    state: &mut RolloutState,
) -> PhaseOutcome {
    // Only the revert restores a Service that cuts stable off.
    if !agent.safeguards.maintains_stable || matches!(agent.serving(Some(rollout)), Serving::StableCutOff { .. }) {
        state.pods.running.stand_in = None;
        return outcome;
    }
    if let PhaseOutcome::Fail(failure) = &outcome
        && could_serve(agent, failure)
    {
        let held = state.pods.timers.failure.get_or_insert_with(|| Box::new(hold(agent, failure)));
        // If the clock was set back, the failure counts as new.
        held.since = held.since.min(agent.now);
    }
    if state.pods.timers.failure.is_none() && state.pods.running.stand_in.is_none() {
        return outcome;
    }
    let health = health::of_stable(agent, &RolloutState { active: Some(rollout.clone()), ..state.clone() });
    state.pods.running.stand_in = agent.stand_in(rollout, health, state);
    let has_missed = state.pods.running.stable_check.as_ref().is_some_and(|check| check.has_missed());
    let (PhaseOutcome::Fail(_), Some(held)) = (&outcome, &mut state.pods.timers.failure) else { return outcome };
    held.is_kept |= agent.state.pods.running.stand_in.is_some();
    match health {
        StableHealth::Works => return outcome,
        StableHealth::Unclear if !held.is_kept => return outcome,
        StableHealth::Pending if !held.is_kept => held.is_barred = !has_missed,
        StableHealth::Pending | StableHealth::Unclear => {}
        StableHealth::FailsCase | StableHealth::NoReadyPod | StableHealth::NoAnswer => {
            held.is_kept = true;
            held.is_barred = health == StableHealth::FailsCase;
        }
    }
    held.is_barred |= held.evidence.has_required_case;
    let reason = if held.is_kept { WaitReason::FailureKept(held.detail.clone()) } else { WaitReason::StableAnswer };
    PhaseOutcome::Stay(reason.into())
}

/// A candidate whose pods do not start is no better than any stable version.
fn could_serve(agent: &AgentContext<'_>, failure: &CandidateFailure) -> bool {
    failure.reason != RollbackReason::PodUnhealthy
        || agent.pods_of(AgentSide::Candidate).any(|pod| pod.state == PodState::Ready)
}

fn hold(agent: &AgentContext<'_>, failure: &CandidateFailure) -> HeldFailure {
    HeldFailure {
        reason: failure.reason,
        detail: failure.detail.clone(),
        evidence: failure.evidence.clone(),
        since: agent.now,
        tests: hash_of_tests(agent).unwrap_or_default(),
        is_kept: false,
        is_barred: false,
    }
}

/// `None`: a template cannot be read.
fn hash_of_tests(agent: &AgentContext<'_>) -> Option<String> {
    let mut versions = Vec::new();
    for (_, analysis) in agent.rollout_spec()?.analyses() {
        versions.push(find_template(agent, analysis).ok()?.version.digest);
    }
    Some(short_hash(json!([versions, agent.steps_as_written()]).to_string().as_bytes()))
}
