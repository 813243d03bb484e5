//! Notices a wait that makes no progress. [`WaitEnd`] says which waits can be one.
//!
//! A standstill has two effects, and neither passes, promotes or rejects a version:
//!
//! * After its deadline, the agent is degraded, and the status names the way out.
//! * A newer release replaces a promotion or a rollback that is stuck.

use jiff::{SignedDuration, Timestamp};

use crate::input::context::AgentContext;
use crate::input::deployment::Deployment;
use crate::input::pod::{Pod, PodState};
use crate::rules::outcome::Transition;
use crate::rules::pods::missing;
use crate::rules::pods::missing::PATIENCE;
use crate::rules::pods::{registration, room};
use crate::rules::start;
use crate::rules::wait_end::WaitEnd;
use crate::state::active::Phase;
use crate::state::pods::Standstill;
use crate::state::recorded::RolloutState;
use serin_api::duration::{after, elapsed, render_duration};
use serin_workload::AgentSide;

/// A progress deadline is about pods, and can be too short for a load balancer or a git server.
const SHORTEST_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// Progress is recorded at most this often, so that a healthy promotion needs few writes.
const PROGRESS_INTERVAL: SignedDuration = SignedDuration::from_secs(30);

/// Whether a newer release is ready to take the place of a stuck promotion or rollback.
pub(super) fn gives_way(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    is_stuck(agent) && start::can_replace(agent, state)
}

/// Whether a promotion or a rollback has lacked pods for a minute, or is past its deadline.
pub(super) fn is_stuck(agent: &AgentContext<'_>) -> bool {
    let Some(standstill) = agent.state.pods.standstill else { return false };
    if !agent.world.deployments_are_current || has_progressed(agent, &standstill) {
        return false;
    }
    let mut deployments = agent.stable_deployment.iter().chain(&agent.candidate_deployment);
    // In a full quota, Serin asks for fewer pods than the agent needs.
    let lacks_pods = deployments.any(Deployment::lacks_pods) || agent.state.pods.room.is_some();
    let is_failing = lacks_pods && !expects_pods(agent);
    elapsed(standstill.since, agent.now) >= if is_failing { PATIENCE } else { deadline(agent) }
}

/// Whether missing pods are on their way, as in a slow promotion or one in a tight quota.
fn expects_pods(agent: &AgentContext<'_>) -> bool {
    // The candidate's pods have shown how long this version needs.
    let usual_start = agent.pods_of(AgentSide::Candidate).filter_map(Pod::start_duration).min().unwrap_or_default();
    let patience = PATIENCE.max(usual_start.saturating_mul(2));
    let is_unready =
        |pod: &&Pod<'_>| !matches!(pod.state, PodState::Ready | PodState::Terminating | PodState::OverLimit);
    let unready = Vec::from_iter(agent.all_pods().filter(is_unready));
    if !unready.is_empty() && !room::is_any_terminating(agent) {
        return unready.iter().all(|pod| pod.broken_since().is_none() && elapsed(pod.since, agent.now) < patience);
    }
    let is_registering = |side| registration::unregistered(agent, &agent.state.pods, side) > 0;
    room::is_being_freed(agent) || is_registering(AgentSide::Stable) || is_registering(AgentSide::Candidate)
}

/// Records the standstill, and says what to do about one that is past its deadline.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let way_out = next.waiting.as_ref().and_then(|reason| match reason.end() {
        WaitEnd::Deadline { way_out } => Some(way_out),
        WaitEnd::NewerRelease | WaitEnd::OwnDeadline | WaitEnd::Requested => None,
    });
    next.state.pods.standstill = record(agent, next, way_out.is_some());
    let Some(standstill) = next.state.pods.standstill else { return };
    let due = after(standstill.since, deadline(agent));
    let times = [after(standstill.since, PROGRESS_INTERVAL), after(standstill.since, PATIENCE), due];
    if let Some(at) = times.into_iter().find(|at| *at > agent.now) {
        next.wake_by(at);
    }
    // No event says that a starting pod has taken too long.
    if agent.candidate.is_some() && next.state.active.as_ref().is_some_and(|rollout| !rollout.is_on_trial()) {
        next.wake_by(after(agent.now, PROGRESS_INTERVAL));
    }
    // Missing pods have degraded the agent already, with the words of Kubernetes.
    if agent.now >= due && missing::to_report(agent, &next.state.pods).is_none() {
        let time = render_duration(deadline(agent));
        next.overdue = way_out.map(|way_out| format!("no progress for {time}; {way_out}"));
    }
}

fn record(agent: &AgentContext<'_>, next: &mut Transition, has_deadline: bool) -> Option<Standstill> {
    let new = Standstill {
        since: agent.now,
        stable_pods: agent.new_stable_pods(),
        candidate_pods: agent.candidate_available(),
    };
    if place(&agent.state) != place(&next.state) {
        // The state is written now anyway.
        let is_ending = next.state.active.as_ref().is_some_and(|rollout| !rollout.is_on_trial());
        return is_ending.then_some(new);
    }
    if !has_deadline {
        return None;
    }
    match agent.state.pods.standstill {
        // The clock was set back.
        Some(known) if known.since > agent.now => Some(new),
        Some(known) if has_progressed(agent, &known) && elapsed(known.since, agent.now) >= PROGRESS_INTERVAL => {
            Some(new)
        }
        Some(known) => Some(known),
        // Most waits end within seconds, and need no write.
        None => match step_started_at(&next.state).map(|at| after(at, PATIENCE)).filter(|at| *at > agent.now) {
            Some(at) => {
                next.wake_by(at);
                None
            }
            None => Some(new),
        },
    }
}

/// In a promotion, the candidate gets its pods first, and gives them up as stable gets its own.
fn has_progressed(agent: &AgentContext<'_>, standstill: &Standstill) -> bool {
    (agent.new_stable_pods(), agent.candidate_available()) > (standstill.stable_pods, standstill.candidate_pods)
}

/// Changes with each step and each phase.
fn place(state: &RolloutState) -> impl PartialEq {
    (state.rollout().cloned(), state.phase_name(), state.active.as_ref().and_then(|rollout| rollout.steps_done()))
}

fn step_started_at(state: &RolloutState) -> Option<Timestamp> {
    match &state.active.as_ref()?.phase {
        Phase::Stepping(progress) => Some(progress.step_started_at),
        Phase::AwaitingPromotion { since, .. } => Some(*since),
        Phase::Promoting | Phase::RollingBack { .. } => None,
    }
}

fn deadline(agent: &AgentContext<'_>) -> SignedDuration {
    agent.progress_deadline().max(SHORTEST_DEADLINE).max(registration::delay(agent).saturating_mul(2))
}
