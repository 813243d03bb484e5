//! Whether stable could take the traffic now, by its pods and its last test message.

use jiff::Timestamp;

use super::schedule::TestTime;
use super::{message, stable_pods, time_of_message};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::pod::PodState;
use crate::rollout::rules::pods::room;
use crate::rollout::state::cases::StableResult;
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::state::stable_check::{StableCheck, StableFinding};
use crate::workload::AgentSide;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::rollout::rules) enum StableHealth {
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

impl StableHealth {
    /// The health during the rollout in this `state`.
    pub(in crate::rollout::rules) fn of(agent: &AgentContext<'_>, state: &RolloutState) -> Self {
        let Some(stable) = &agent.stable_deployment else { return Self::Unclear };
        let check = state.pods.running.stable_check.as_deref();
        let has_missed = check.is_some_and(StableCheck::has_missed);
        let found = match check.map(|check| &check.finding) {
            Some(StableFinding::Answers | StableFinding::Down { is_refusal: true, .. }) => Self::Works,
            Some(StableFinding::Down { .. }) => Self::NoAnswer,
            Some(StableFinding::FailsCase { .. }) => Self::FailsCase,
            Some(StableFinding::Missed | StableFinding::Unclear) | None => Self::Unclear,
        };
        // Serin has taken its pods, so the last finding stands.
        if stable.desired == 0 {
            return if state.pods.running.stand_in.is_some() { Self::Unclear } else { found };
        }
        if stable.ready == 0 {
            // Only a rollback frees the capacity that the candidate uses.
            let lacks_room = room::is_lacking(agent, &state.pods, AgentSide::Stable);
            return if lacks_room && !has_missed { Self::Unclear } else { Self::NoReadyPod };
        }
        let has_just_passed = state
            .pods
            .timers
            .failure
            .as_ref()
            .is_some_and(|failure| failure.since == agent.now && failure.evidence.stable == StableResult::Passed);
        if has_just_passed && !has_missed && message::new_suspect(agent, state).is_none() {
            return Self::Works;
        }
        if message::first_conversation_metric(agent).is_none() {
            // After a start of Serin, the tests cannot be read for a moment.
            return if has_missed { Self::Pending } else { Self::Works };
        }
        match time_of_message(agent, state, stable_pods(agent, state, None)) {
            TestTime::Due(_) => Self::Pending,
            TestTime::Deferred if has_missed => Self::Pending,
            TestTime::Deferred | TestTime::NotNeeded => Self::Unclear,
            TestTime::Repeats(_) | TestTime::Done => found,
        }
    }
}

/// Since when the last test message no longer counts. `None`: it does.
pub(super) fn outdated_since(agent: &AgentContext<'_>, state: &RolloutState) -> Option<Timestamp> {
    if message::new_suspect(agent, state).is_some() {
        return Some(agent.now);
    }
    let check = state.pods.running.stable_check.as_ref()?;
    let failed_at = state.pods.timers.failure.as_ref().map(|failure| failure.since);
    // An earlier message has reached none of the pods that are ready now.
    let ready = agent.current_pods(AgentSide::Stable).filter(|pod| pod.state == PodState::Ready);
    let ready_at = if state.pods.running.stand_in.is_some() { ready.map(|pod| pod.since).min() } else { None };
    failed_at.max(ready_at).filter(|at| *at > check.at)
}
