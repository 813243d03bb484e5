//! What happens next to an agent, and when.

use jiff::Timestamp;
use serde::Serialize;

use serin_api::conditions::{ConditionType, Reason};
use serin_api::duration::after;
use serin_api::names::TRACKING_ANNOTATION;
use serin_api::switches::emergency_abort;
use serin_api::workload::Isolation;
use serin_api::workload::progress_deadline;
use serin_api::{AgentRuntime, Pause, RollbackMode, Step};
use serin_base::object::Object;
use serin_engine::Deployment;
use serin_engine::rules::waiting::WaitCause;
use serin_engine::state::PodProgress;
use serin_engine::state::active::{Phase, StepProgress};
use serin_engine::state::hold::HoldKind;
use serin_engine::state::recorded::RolloutState;
use serin_engine::status::details::StatusDetails;
use serin_engine::status::waits_for::WaitsFor;
use serin_workload::AgentSide;

/// What happens next to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NextEvent {
    /// When. `None`: as soon as the agent has what it waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
    /// What happens, such as `step 4: setWeight 100`.
    pub what: String,
}

fn has_failing_pods(agent: &Object) -> bool {
    let condition = agent.condition(&ConditionType::PodsReady.to_string());
    let lasting = [Reason::PodsFailing, Reason::ProgressDeadlineExceeded];
    condition.is_some_and(|condition| lasting.iter().any(|reason| condition["reason"] == *reason.to_string()))
}

/// What happens next. `None`: there is no rollout, or its deadline has passed.
pub(super) fn next_event(
    agent: &Object,
    state: &RolloutState,
    candidate: Option<&Deployment>,
    waits_for: Option<&WaitsFor>,
    now: Timestamp,
) -> Option<NextEvent> {
    let event = |at: Option<Timestamp>, what: &str| Some(NextEvent { at, what: what.to_owned() });
    let rollout =
        state.active.as_ref().filter(|_| !agent.is_terminating() && !state.pods.timers.suspended.is_stopped())?;
    if let Some(what) = state.mode().words().next_event {
        return event(None, what);
    }
    let (started_at, pods) = match &rollout.phase {
        Phase::Stepping(StepProgress { step_started_at, pods, .. }) => (*step_started_at, pods),
        Phase::AwaitingPromotion { since, pods, .. } => (*since, pods),
        Phase::Promoting if has_failing_pods(agent) => {
            return event(None, "the promotion goes on when it gets its pods; remove the cause, or deploy a fix");
        }
        Phase::Promoting => {
            return event(None, "traffic moves to stable, and the candidate's pods are deleted");
        }
        Phase::RollingBack { .. } if StatusDetails::read(agent).is_rollback_blocked => {
            return event(None, "the rollback ends when stable gets its pods; remove the cause, or deploy a fix");
        }
        Phase::RollingBack { .. } => return event(None, "the candidate's pods are deleted"),
    };
    if emergency_abort(agent, &rollout.id).is_some() {
        return event(None, "rollback, when Serin processes the abort annotation, unless the promotion has begun");
    }
    match (state.hold().map(|hold| hold.kind), &state.pods.timers.failure) {
        (Some(HoldKind::Fault), _) => {
            let what = "the release goes on by itself, when the fault has ended; \
                        if the release is the cause, as with a mistyped name, push a fix";
            return event(None, what);
        }
        (Some(HoldKind::Review), None) if agent.annotation(TRACKING_ANNOTATION).is_some() => {
            return event(None, "to approve the held release, run `serin resume`; to reject it, run `serin abort`");
        }
        (Some(HoldKind::Review), _) => return event(None, "a person decides, or a newer release replaces this one"),
        (None, Some(failure)) if failure.has_control() => {
            return event(None, "rollback, once a new pod of stable has passed");
        }
        (None, Some(_)) => return event(None, "rollback, once stable is known to work"),
        (None, None) => {}
    }
    if candidate.is_none() && rollout.routing.bypasses_service() && *pods == PodProgress::Starting {
        return event(None, "the candidate starts, after the gateway has accepted the route");
    }
    // A Deployment counts no pod behind a closed gate.
    let is_gated = Isolation::of(agent) == Isolation::ReadinessGate
        && waits_for.is_some_and(|wait| wait.reason != WaitCause::Pods);
    let are_pods_missing = match pods {
        PodProgress::Missing { .. } => true,
        PodProgress::Starting => !is_gated && candidate.is_none_or(|it| it.available < it.desired),
        PodProgress::Available => false,
    };
    let allowed = progress_deadline(agent);
    let at_deadline = |deadline: Timestamp, unless: &str| {
        let deadline = state.pods.timers.fails_at.map_or(deadline, |earlier| earlier.min(deadline));
        let mode = AgentRuntime::read(agent).ok().and_then(|spec| spec.rollout).map(|rollout| rollout.rollback.mode);
        let unless = format!("unless the candidate's pods {unless}");
        let what = match mode {
            Some(RollbackMode::Automatic) if state.pods.running.stand_in.is_some() => {
                format!("rollback, {unless} or stable still fails")
            }
            Some(RollbackMode::Automatic) => format!("rollback, {unless}"),
            Some(RollbackMode::Manual) | None => format!("status Degraded, {unless}"),
        };
        event(Some(deadline), &what).filter(|_| deadline > now)
    };
    let goes_on = |at| event(at, "the rollout goes on, if the candidate's pods stay ready");
    let is_timed = !state.pods.timers.deadline_stopped.is_stopped();
    if let Some(failures) = state.pods.repeated_failures() {
        let rollback = at_deadline(after(failures.since, allowed), "stay ready").filter(|_| is_timed);
        return rollback.or_else(|| goes_on(failures.end(AgentSide::Candidate, allowed)));
    }
    if are_pods_missing {
        if !is_timed {
            return event(None, "the rollout goes on, once the candidate's pods are available");
        }
        return at_deadline(pods.deadline(started_at, allowed), "are available");
    }
    if let Some(failure) = &state.pods.failures.candidate.instability {
        return goes_on(failure.end(AgentSide::Candidate, allowed));
    }
    if let Some(correction) = state.delivery().and_then(|it| it.correction.as_ref()).filter(|it| now < it.until) {
        return event(
            None,
            &format!("commit {} replaces this release, once it is deployed", correction.commit.short()),
        );
    }
    let Phase::Stepping(StepProgress { steps_done, .. }) = rollout.phase else {
        return Some(after_holds(None, "rolling update of stable", waits_for));
    };
    let skipped = StatusDetails::read(agent).skipped_steps;
    let mut next = steps_done + 1;
    while skipped.contains(&next) {
        next += 1;
    }
    let what = match rollout.steps.get(next).and_then(Step::read) {
        Some(step) => format!("step {}: {step}", next + 1),
        None => "promotion".to_owned(),
    };
    Some(after_holds(end_of_pause(state, now), &what, waits_for))
}

/// The event that is due `at`, delayed by a freeze or by a metric without a value.
fn after_holds(at: Option<Timestamp>, what: &str, waits_for: Option<&WaitsFor>) -> NextEvent {
    let freeze = waits_for.filter(|it| it.reason == WaitCause::Freeze);
    let (at, condition) = match (freeze, waits_for.and_then(|it| it.problem.as_ref())) {
        (None, None) => (at, ""),
        (Some(freeze), None) => (freeze.until, ", after the freeze"),
        (None, Some(_)) => (None, ", once all metrics have a value"),
        (Some(_), Some(_)) => (None, ", after the freeze and once all metrics have a value"),
    };
    NextEvent { at, what: format!("{what}{condition}") }
}

/// When the current step ends, if it is a pause whose time is running.
pub(super) fn end_of_pause(state: &RolloutState, now: Timestamp) -> Option<Timestamp> {
    let rollout = state.active.as_ref()?;
    let Phase::Stepping(progress) = &rollout.phase else { return None };
    let Step::Pause(Pause::For(duration)) = Step::read(rollout.steps.get(progress.steps_done)?)? else { return None };
    Some(after(progress.step_started_at, duration)).filter(|end| {
        *end > now && !state.pods.timers.pause_stopped.is_stopped() && !state.pods.timers.suspended.is_stopped()
    })
}
