//! Tests the version that stable runs. This file describes stable and its rollout to `schedule`.
//!
//! | File | Contents |
//! |---|---|
//! | `schedule` | decides when a test runs |
//! | `first_test` | runs all test conversations with a first version |
//! | `message` | sends one message, to find out whether stable still answers |

mod first_test;
mod message;
mod schedule;

use crate::api::duration::elapsed;
use crate::api::{Pause, Step};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::pod::{Pod, PodState};
use crate::rollout::rules::transition::Transition;
use crate::rollout::rules::waiting::WaitReason;
use crate::rollout::state::active::{ActiveRollout, Phase};
use crate::rollout::state::first_test::FirstTestResult;
use crate::workload::AgentSide;
use schedule::{NextVersion, RunningTest, TestTime, TestedPods, schedule};

/// Requests the tests that are due, or records their results.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let record = &mut next.state.pods.running;
    if agent.state.stable.is_none() && next.state.stable.is_some() {
        record.first_test = Some(Box::new(first_test::untested(agent)));
    }
    record.first_test.take_if(|test| !agent.safeguards.maintains_stable || test.version != agent.stable.digest);
    let running = agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref());
    record.stable_check.take_if(|check| Some(&check.version) != running);

    match time_of_message(agent, next) {
        TestTime::NotNeeded => next.state.pods.running.stable_check = None,
        time => run_at(time, message::run, agent, next),
    }
    run_at(time_of_first_test(agent, next), first_test::run, agent, next);
}

/// Whether the test message after a restart of stable is due, or a missed answer is unconfirmed.
pub(crate) fn is_pending_after_restart(agent: &AgentContext<'_>, next: &Transition) -> bool {
    agent.last_restart(AgentSide::Stable).is_some()
        && matches!(time_of_message(agent, next), TestTime::Due(_))
        && message::first_conversation_metric(agent).is_some()
}

fn run_at(
    time: TestTime,
    run: fn(&AgentContext<'_>, &mut Transition),
    agent: &AgentContext<'_>,
    next: &mut Transition,
) {
    match time {
        TestTime::Due(at) | TestTime::Repeats(at) if at > agent.now => next.wake_by(at),
        TestTime::Due(_) | TestTime::Repeats(_) => run(agent, next),
        TestTime::NotNeeded | TestTime::Deferred | TestTime::Done => {}
    }
}

fn time_of_message(agent: &AgentContext<'_>, next: &Transition) -> TestTime {
    if !agent.safeguards.maintains_stable || agent.total_replicas() == 0 {
        return TestTime::NotNeeded;
    }
    let rollout = next.state.active.as_ref();
    let test = RunningTest::Message {
        last: next.state.pods.running.stable_check.as_deref(),
        occasion: &agent.occasion(rollout),
        next_version: next_version(agent, rollout),
    };
    schedule(test, stable_pods(agent, next), agent.now)
}

fn time_of_first_test(agent: &AgentContext<'_>, next: &Transition) -> TestTime {
    let Some(last) = next.state.pods.running.first_test.as_deref() else { return TestTime::NotNeeded };
    // Most agents have passed, and need not parse their templates in each pass.
    let inputs = if last.result == FirstTestResult::Passed { None } else { first_test::current_inputs(agent) };
    schedule(RunningTest::First { last, inputs: inputs.as_deref() }, stable_pods(agent, next), agent.now)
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

fn stable_pods(agent: &AgentContext<'_>, next: &Transition) -> TestedPods {
    let is_at_rest = agent.is_synced() && next.state.active.is_none();
    let is_reached = agent.cut_off(AgentSide::Stable).is_none();
    TestedPods {
        are_complete: is_at_rest && agent.is_stable_complete() && agent.total_replicas() > 0,
        are_settled: is_reached && !is_in_transition(agent, next) && has_settled_pods(agent),
        were_restarted: agent.last_restart(AgentSide::Stable).is_some(),
    }
}

/// Whether a version is arriving or leaving.
fn is_in_transition(agent: &AgentContext<'_>, next: &Transition) -> bool {
    match next.state.active.as_ref().map(|rollout| &rollout.phase) {
        _ if agent.is_settling() => true,
        Some(Phase::Stepping(_) | Phase::AwaitingPromotion { .. }) => {
            agent.current_pods(AgentSide::Candidate).all(|pod| pod.state != PodState::Ready)
        }
        Some(Phase::Promoting | Phase::RollingBack { .. }) => true,
        None => {
            next.state.stable.is_none()
                || agent.state.active.is_some()
                || next.waiting == Some(WaitReason::EarlierCandidate)
        }
    }
}

/// Whether stable has the pods that it can get. After an eviction or a restart, it is only late.
fn has_settled_pods(agent: &AgentContext<'_>) -> bool {
    let Some(stable) = &agent.stable_deployment else { return false };
    if stable.desired == 0 || stable.digest.as_ref() != Some(&agent.stable.digest) {
        return false;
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
