//! Whether stable could take the traffic now, by its pods and its last test message.

use super::probe::{self, stable_pods, time_of_message};
use super::schedule::TestTime;
use crate::input::context::AgentContext;
use crate::input::serving::StableHealth;
use crate::rules::pods::room;
use crate::state::recorded::RolloutState;
use crate::state::stable_check::{StableCheck, StableFinding};
use serin_measurement::cases::StableResult;
use serin_workload::AgentSide;

/// The health during the rollout in this `state`.
pub(in crate::rules) fn of_stable(agent: &AgentContext<'_>, state: &RolloutState) -> StableHealth {
    let Some(stable) = &agent.stable_deployment else { return StableHealth::Unclear };
    // They answer in place of stable, so a failed candidate need not.
    if agent.serving_inherited_pods() > 0 {
        return StableHealth::Works;
    }
    let check = state.pods.running.stable_check.as_deref();
    let has_missed = check.is_some_and(StableCheck::has_missed);
    let found = match check.map(|check| &check.finding) {
        Some(StableFinding::Answers | StableFinding::Down { is_refusal: true, .. }) => StableHealth::Works,
        Some(StableFinding::Down { .. }) => StableHealth::NoAnswer,
        Some(StableFinding::FailsCase { .. }) => StableHealth::FailsCase,
        Some(StableFinding::Missed | StableFinding::Unclear) | None => StableHealth::Unclear,
    };
    // Serin has taken its pods, so the last finding stands.
    if stable.desired == 0 {
        return if state.pods.running.stand_in.is_some() { StableHealth::Unclear } else { found };
    }
    if stable.ready == 0 {
        // Only a rollback frees the capacity that the candidate uses.
        let lacks_room = room::is_lacking(agent, &state.pods, AgentSide::Stable);
        return if lacks_room && !has_missed { StableHealth::Unclear } else { StableHealth::NoReadyPod };
    }
    let has_just_passed = state
        .pods
        .timers
        .failure
        .as_ref()
        .is_some_and(|failure| failure.since == agent.now && failure.evidence.stable == StableResult::Passed);
    if has_just_passed && !has_missed && probe::new_suspect(agent, state).is_none() {
        return StableHealth::Works;
    }
    if probe::first_conversation_metric(agent).is_none() {
        // After a start of Serin, the tests cannot be read for a moment.
        return if has_missed { StableHealth::Pending } else { StableHealth::Works };
    }
    match time_of_message(agent, state, stable_pods(agent, state, None)) {
        TestTime::Due(_) => StableHealth::Pending,
        TestTime::Deferred if has_missed => StableHealth::Pending,
        TestTime::Deferred | TestTime::NotNeeded => StableHealth::Unclear,
        TestTime::Repeats(_) | TestTime::Done => found,
    }
}
