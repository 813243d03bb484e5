//! Tests one new pod before a restart replaces the pods of stable, if a Secret has changed since
//! they started. So a mistyped key replaces no working pod.
//!
//! During a rollout, the restarted candidate takes the place of that pod, once it has passed its
//! own tests.

use super::lone_pod;
use super::pod::PodResult;
use crate::input::canary::CanaryPurpose;
use crate::input::context::AgentContext;
use crate::input::pod::PodState;
use crate::rules::outcome::Transition;
use crate::rules::waiting::Wait;
use crate::rules::{restarts, start};
use crate::state::control::{Control, ControlStage, ControlTest, ProblemKind, RestartCheck};
use crate::state::recorded::RolloutState;
use crate::state::restart::RestartId;
use crate::state::stable_check::StableFinding;
use serin_api::pods::created;
use serin_base::object::ObjectKey;
use serin_workload::AgentSide;

/// The restart that stable lacks, unless its pods are replaced anyway or serve nobody.
fn requested(agent: &AgentContext<'_>) -> Option<RestartId> {
    let stable = agent.stable_deployment.as_ref().filter(|_| agent.safeguards.maintains_stable)?;
    let finding = agent.state.pods.running.stable_check.as_ref().map(|check| &check.finding);
    // The running pods can recover, and a new pod that has failed is known to be no better.
    let has_failed_control = open_check(&agent.state).is_some_and(Control::has_failed);
    let is_down = stable.ready == 0 || matches!(finding, Some(StableFinding::Down { .. })) && !has_failed_control;
    if is_down || stable.digest.as_ref() != Some(&agent.stable.digest) {
        return None;
    }
    restarts::requested(agent, AgentSide::Stable)
        .filter(|restart| Some(restart) != agent.last_restart(AgentSide::Stable).as_ref())
}

pub(super) fn may_need_check(agent: &AgentContext<'_>) -> bool {
    requested(agent).is_some()
}

/// A Secret that has changed since a ready pod of stable was created.
pub(super) fn unread_secret<'a>(agent: &AgentContext<'a>) -> Option<&'a ObjectKey> {
    let ready = agent.pods_of(AgentSide::Stable).filter(|pod| pod.state == PodState::Ready);
    agent.changed_secret(ready.map(|pod| created(pod.object)).min()?)
}

/// The restart that stable does not get yet.
pub(crate) fn withheld(agent: &AgentContext<'_>) -> Option<RestartId> {
    unread_secret(agent)?;
    let restart = requested(agent)?;
    let check = agent.state.pods.running.restart_check.as_ref();
    let has_passed =
        check.is_some_and(|check| check.restart == restart && check.control.stage == ControlStage::Cleared);
    (!has_passed).then_some(restart)
}

/// The control of a restart, until it has passed.
pub(crate) fn open_check(state: &RolloutState) -> Option<&Control> {
    let check = state.pods.running.restart_check.as_ref()?;
    Some(&check.control).filter(|control| control.stage != ControlStage::Cleared)
}

/// What the status says about a restart that waits for its control.
pub(crate) fn message(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    let control = open_check(state)?;
    let secret = &unread_secret(agent)?.name;
    let Some(problem) = &control.problem else {
        return Some(format!("Secret {secret} has changed, so Serin tests a new pod before it restarts stable"));
    };
    let stable = format!("deployment/{} -n {}", agent.stable_name(), agent.key.namespace);
    Some(match problem.kind {
        ProblemKind::Fails => format!(
            "a new pod fails since Secret {secret} has changed ({}), so stable cannot start working pods; \
             correct the Secret, and the restart goes on by itself",
            problem.why
        ),
        ProblemKind::Inconclusive => format!(
            "Serin cannot test a new pod with the changed Secret {secret} ({}); \
             to restart without that test, run `kubectl rollout restart {stable}`",
            problem.why
        ),
    })
}

/// Starts, runs and ends the control of a restart.
pub(in crate::rules) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let before = next.state.pods.running.restart_check.take();
    let Some(restart) = requested(agent).filter(|_| unread_secret(agent).is_some()) else { return };
    let mut check = before
        .filter(|check| check.restart == restart)
        .unwrap_or_else(|| Box::new(RestartCheck { restart, control: Control::start(agent) }));
    next.state.pods.running.restart_check = Some(check.clone());
    if check.control.stage == ControlStage::Cleared {
        return;
    }
    let has_restarted_candidate = has_restarted_candidate(agent, &next.state, &check.restart);
    if !has_restarted_candidate && (next.state.active.is_some() || lone_pod(agent, &next.state).is_none()) {
        // The timers start when the canary Deployment is free.
        next.state.pods.running.restart_check.take_if(|_| !check.control.has_failed());
        return;
    }
    let is_deployed = has_restarted_candidate || check.control.is_deployed(agent);
    let had_failed = check.control.has_failed();
    let mut wait = Wait::default();
    match check.control.run(agent, &ControlTest::default(), is_deployed, &mut wait) {
        PodResult::Pending => {}
        PodResult::Passed => check.control.stage = ControlStage::Cleared,
        PodResult::Problem(kind, why) => check.control.note_problem(agent, kind, why),
    }
    // The candidate has passed its tests with the previous Secret, and now fails its users.
    if has_restarted_candidate && !had_failed && check.control.has_failed() {
        let rollout = next.state.active.clone();
        start::start_unchecked(agent, next, rollout.as_ref());
    }
    if agent.state.pods.running.restart_check.as_ref() != Some(&check) {
        next.wake_by(agent.now);
    }
    wait.until.into_iter().for_each(|until| next.wake_by(until));
    next.measurements.extend(wait.measurements);
    next.state.pods.running.restart_check = Some(check);
}

/// Whether a candidate with traffic has this `restart`.
fn has_restarted_candidate(agent: &AgentContext<'_>, state: &RolloutState, restart: &RestartId) -> bool {
    let is_on_trial = state.active.as_ref().is_some_and(|rollout| rollout.is_on_trial());
    is_on_trial
        && state.rollout() == agent.state.rollout()
        && state.pods.timers.failure.is_none()
        && agent.canary_purpose() == Some(CanaryPurpose::Rollout)
        && agent.candidate_available() > 0
        && agent.last_restart(AgentSide::Candidate).as_ref() == Some(restart)
}
