//! Tests the version that stable runs. This file describes stable and its rollout to `schedule`.
//!
//! | File | Contents |
//! |---|---|
//! | `schedule` | decides when a test runs |
//! | `first_test` | runs all test conversations with a first version, and after a rollback |
//! | `message` | sends one message, to find out whether stable still answers |
//! | `health` | says whether stable could take the traffic now |

pub(super) mod first_test;
pub(super) mod health;
mod message;
mod schedule;

use crate::api::duration::elapsed;
use crate::api::{Pause, Step};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::pod::{Pod, PodState};
use crate::rollout::rules::outcome::Transition;
use crate::rollout::rules::waiting::WaitReason;
use crate::rollout::state::active::{ActiveRollout, Phase};
use crate::rollout::state::first_test::FirstTest;
use crate::rollout::state::recorded::RolloutState;
use crate::workload::AgentSide;
use first_test::TestCause;
use schedule::{NextVersion, RunningTest, TestTime, TestedPods, schedule};

/// Requests the tests that are due, or records their results.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let record = &mut next.state.pods.running;
    if !agent.safeguards.maintains_stable {
        record.first_test = None;
        record.retest = None;
        record.stable_check = None;
        return;
    }
    if agent.state.stable.is_none() && next.state.stable.is_some() {
        record.first_test = Some(Box::new(first_test::untested(agent)));
    }
    record.first_test.take_if(|test| test.version != agent.stable.digest);
    let running = agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref());
    record.stable_check.take_if(|check| Some(&check.version) != running);

    first_test::update_retest(agent, &mut next.state);

    let pods = stable_pods(agent, &next.state, next.waiting.as_ref());
    let time = time_of_message(agent, &next.state, pods);
    if time == TestTime::NotNeeded {
        next.state.pods.running.stable_check = None;
    } else if has_come(time, agent, next) {
        message::run(agent, next);
    }
    for cause in [TestCause::FirstVersion, TestCause::Rollback] {
        let Some(mut test) = cause.record(&mut next.state).take() else { continue };
        // Most agents have passed, and need not parse their templates in each pass.
        let inputs = if test.result.is_final() { None } else { cause.current_inputs(agent) };
        let time = schedule(RunningTest::First { last: &test, inputs: inputs.as_deref() }, pods, agent.now);
        if has_come(time, agent, next) {
            cause.run(agent, &mut test, next);
        }
        *cause.record(&mut next.state) = Some(test);
    }
}

/// Whether a test message is due after a restart, or after stable has missed an answer.
pub(crate) fn is_message_pending(agent: &AgentContext<'_>, next: &Transition) -> bool {
    let has_missed = next.state.pods.running.stable_check.as_ref().is_some_and(|check| check.has_missed());
    let pods = stable_pods(agent, &next.state, next.waiting.as_ref());
    let is_pending = match time_of_message(agent, &next.state, pods) {
        TestTime::Due(_) => has_missed || pods.were_restarted,
        // New pods may end the finding.
        TestTime::Deferred => has_missed && agent.cut_off(AgentSide::Stable).is_none(),
        TestTime::NotNeeded | TestTime::Repeats(_) | TestTime::Done => false,
    };
    is_pending && message::first_conversation_metric(agent).is_some()
}

/// Whether a `test` of ready pods runs now. If it runs later, this schedules the evaluation.
pub(super) fn is_attempt_due(agent: &AgentContext<'_>, test: &FirstTest, next: &mut Transition) -> bool {
    let pods = TestedPods { are_complete: true, are_settled: true, were_restarted: false };
    has_come(schedule(RunningTest::First { last: test, inputs: Some(&test.inputs) }, pods, agent.now), agent, next)
}

/// Whether a test runs now. If it runs later, this schedules the evaluation.
fn has_come(time: TestTime, agent: &AgentContext<'_>, next: &mut Transition) -> bool {
    let (TestTime::Due(at) | TestTime::Repeats(at)) = time else { return false };
    if at > agent.now {
        next.wake_by(at);
    }
    at <= agent.now
}

fn time_of_message(agent: &AgentContext<'_>, state: &RolloutState, pods: TestedPods) -> TestTime {
    if !agent.safeguards.maintains_stable || agent.total_replicas() == 0 {
        return TestTime::NotNeeded;
    }
    let rollout = state.active.as_ref();
    let test = RunningTest::Message {
        last: state.pods.running.stable_check.as_deref(),
        occasion: &agent.occasion(rollout),
        next_version: next_version(agent, rollout),
    };
    match schedule(test, pods, agent.now) {
        time @ TestTime::Repeats(_) => health::outdated_since(agent, state).map_or(time, TestTime::Due),
        time => time,
    }
}

fn next_version(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> NextVersion {
    if rollout.is_none() && agent.candidate.is_none() {
        return NextVersion::None;
    }
    match rollout.and_then(|rollout| agent.steps().get(rollout.steps_done()?)) {
        _ if agent.freeze().is_some() => NextVersion::Held,
        Some(Step::Pause(Pause::Indefinite)) => NextVersion::Held,
        Some(Step::Analysis(_)) if agent.is_candidate_hidden => NextVersion::InTests,
        Some(Step::Analysis(_) | Step::Pause(Pause::For(_))) => NextVersion::Observed,
        Some(Step::SetWeight(_)) | None => NextVersion::Waiting,
    }
}

fn stable_pods(agent: &AgentContext<'_>, state: &RolloutState, waiting: Option<&WaitReason>) -> TestedPods {
    let is_at_rest = agent.is_synced() && state.active.is_none();
    let is_reached = agent.cut_off(AgentSide::Stable).is_none();
    TestedPods {
        are_complete: is_at_rest && agent.is_stable_complete() && agent.total_replicas() > 0,
        are_settled: is_reached && !is_in_transition(agent, state, waiting) && has_settled_pods(agent),
        were_restarted: agent.last_restart(AgentSide::Stable).is_some(),
    }
}

/// Whether a version is arriving or leaving.
fn is_in_transition(agent: &AgentContext<'_>, state: &RolloutState, waiting: Option<&WaitReason>) -> bool {
    match state.active.as_ref().map(|rollout| &rollout.phase) {
        _ if agent.is_settling() => true,
        Some(Phase::Stepping(_) | Phase::AwaitingPromotion { .. }) => {
            agent.current_pods(AgentSide::Candidate).all(|pod| pod.state != PodState::Ready)
        }
        Some(Phase::Promoting | Phase::RollingBack { .. }) => true,
        None => {
            state.stable.is_none() || agent.state.active.is_some() || waiting == Some(&WaitReason::EarlierCandidate)
        }
    }
}

/// Whether stable has the pods that it can get. After an eviction or a restart, it is only late.
fn has_settled_pods(agent: &AgentContext<'_>) -> bool {
    let Some(stable) = &agent.stable_deployment else { return false };
    if stable.desired == 0 || stable.digest.as_ref() != Some(&agent.stable.digest) {
        return false;
    }
    if stable.available == 0 && agent.cannot_start_stable_pods() {
        return true;
    }
    let is_failing = |pod: &Pod<'_>| match pod.state {
        PodState::Down => true,
        PodState::Starting => {
            pod.broken_since().is_some() || elapsed(pod.since, agent.now) >= agent.progress_deadline()
        }
        PodState::Ready
        | PodState::Unschedulable
        | PodState::Unreachable
        | PodState::Terminating
        | PodState::OverLimit => false,
    };
    stable.available > 0 && !agent.has_old_stable_pods() || agent.current_pods(AgentSide::Stable).any(is_failing)
}
