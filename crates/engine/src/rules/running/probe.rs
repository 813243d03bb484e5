//! Asks stable a test message, to find out whether the rest of a release has broken it.
//!
//! `input/serving.rs` says what a finding means for the rollout.

use jiff::Timestamp;

use super::schedule::{MessageOccasion, NextVersion, TestTime, TestedPods, has_come, message_time};
use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::rules::control::restart;
use crate::rules::conversations::{StableQuestion, is_test};
use crate::rules::measuring::find_template;
use crate::rules::outcome::Transition;
use crate::rules::waiting::WaitReason;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::check::CheckOutcome;
use crate::state::recorded::RolloutState;
use crate::state::stable_check::{StableCheck, StableFinding};
use serin_api::analysis::Metric;
use serin_api::duration::elapsed;
use serin_api::{Pause, Step};
use serin_measurement::cases::SuspectCase;
use serin_measurement::request::{ConversationPurpose, StableReply};
use serin_workload::AgentSide;

/// If a vendor fails the requests of both versions at random, one check in 256 is wrong at worst.
const CONFIRMING_MESSAGES: usize = 3;

/// Sends the test message once it is due.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let running = agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref());
    next.state.pods.running.stable_check.take_if(|check| Some(&check.version) != running);
    let pods = stable_pods(agent, &next.state, next.waiting.as_ref());
    match time_of_message(agent, &next.state, pods) {
        TestTime::NotNeeded => next.state.pods.running.stable_check = None,
        TestTime::Due(at) | TestTime::Repeats(at) => {
            if has_come(at, agent.now, next) {
                run(agent, next);
            }
        }
        TestTime::Deferred | TestTime::Done => {}
    }
}

/// Requests the test message, or records its result.
fn run(agent: &AgentContext<'_>, next: &mut Transition) {
    let suspect = open_suspect(agent, &next.state);
    let of_suspect = suspect.as_ref().and_then(|suspect| metric_of(agent, suspect));
    let Some(metric) = of_suspect.or_else(|| first_conversation_metric(agent)) else {
        // Nothing could end the finding.
        next.state.pods.running.stable_check.take_if(|_| agent.is_synced());
        return;
    };
    let before = next.state.pods.running.stable_check.as_deref();
    let rollout = next.state.active.as_ref();
    let occasion = agent.occasion(rollout);
    let needs_confirmation =
        before.is_some_and(|check| check.has_missed() && !check.fails_case() && check.down_since(&occasion).is_none());
    let messages = if needs_confirmation { CONFIRMING_MESSAGES } else { 1 };
    let purpose = match rollout {
        Some(_) => ConversationPurpose::StableBesideCandidate { messages },
        None => ConversationPurpose::StableAlone { messages, was_tested: was_tested(agent) },
    };
    let attempt = format!("{occasion}/{before:?}/{suspect:?}");
    let question = StableQuestion {
        known_failures: None,
        metric: &metric,
        purpose,
        suspect: suspect.clone(),
        control_cases: None,
        name: "stable-check".to_owned(),
        attempt,
    };
    let Some(result) = question.ask(agent, &mut next.measurements) else { return };

    let finding = finding(result.details.stable_reply.as_ref(), before, &occasion, rollout, agent.now);
    let since = before.filter(|check| check.occasion == occasion).map_or(result.at, |check| check.since);
    let suspect = suspect.or_else(|| before.filter(|check| check.occasion == occasion)?.suspect.clone());
    let check = StableCheck { version: agent.stable.digest.clone(), occasion, since, at: result.at, finding, suspect };
    next.state.pods.running.stable_check = Some(Box::new(check));
    next.wake_by(agent.now);
}

fn finding(
    reply: Option<&StableReply>,
    before: Option<&StableCheck>,
    occasion: &str,
    rollout: Option<&ActiveRollout>,
    now: Timestamp,
) -> StableFinding {
    let is_same_occasion = before.is_some_and(|check| check.occasion == occasion);
    let is_refusal = matches!(reply, Some(StableReply::Refused(_)));
    let before = before.map(|check| &check.finding);
    match reply {
        Some(StableReply::Answered) => StableFinding::Answers,
        Some(StableReply::FailsCase(why)) => StableFinding::FailsCase { why: why.clone() },
        Some(StableReply::Missed(why) | StableReply::Refused(why)) => match before {
            // One message is too little to change what the confirmation has found.
            Some(down @ StableFinding::Down { .. }) if is_same_occasion => down.clone(),
            Some(StableFinding::Missed | StableFinding::Down { .. }) => {
                StableFinding::Down { since: now, why: why.clone(), is_refusal }
            }
            _ => StableFinding::Missed,
        },
        Some(StableReply::Unclear) | None => match before {
            // A new candidate takes over only with answers of its own.
            Some(broken @ (StableFinding::Down { .. } | StableFinding::FailsCase { .. }))
                if is_same_occasion || rollout.is_none() =>
            {
                broken.clone()
            }
            _ => StableFinding::Unclear,
        },
    }
}

/// The case that the next message is about: one that stable has not answered since its errors.
fn open_suspect(agent: &AgentContext<'_>, state: &RolloutState) -> Option<SuspectCase> {
    let unanswered = state.pods.running.stable_check.as_ref().filter(|check| check.has_missed());
    new_suspect(agent, state).or_else(|| unanswered?.suspect.as_ref()).cloned()
}

/// A suspect from the tests of this rollout, unless stable was asked about it since.
pub(super) fn new_suspect<'a>(agent: &AgentContext<'a>, state: &RolloutState) -> Option<&'a SuspectCase> {
    let check = state.pods.running.stable_check.as_deref();
    if check.is_some_and(StableCheck::fails_case) {
        return None;
    }
    let results =
        agent.world.analysis.measurements.iter().filter(|result| state.rollout() == Some(&result.target.rollout));
    let result = results.filter(|result| result.details.suspect.is_some()).max_by_key(|result| result.at)?;
    let suspect = result.details.suspect.as_ref()?;
    let is_known = check.is_some_and(|check| check.suspect.as_ref() == Some(suspect) && check.at >= result.at);
    // Without `confirm`, only a rollback justifies repeats.
    let confirms = metric_of(agent, suspect)?.query.conversation()?.confirms;
    (!is_known && (confirms || state.pods.timers.failure.is_some())).then_some(suspect)
}

fn was_tested(agent: &AgentContext<'_>) -> bool {
    let has_passed =
        agent.state.pods.running.first_test.as_ref().is_some_and(|test| test.result == CheckOutcome::Passed);
    has_passed || agent.state.promotions.iter().any(|promotion| promotion.candidate.digest == agent.stable.digest)
}

pub(super) fn first_conversation_metric(agent: &AgentContext<'_>) -> Option<Metric> {
    find_test(agent, |_| true)
}

fn metric_of(agent: &AgentContext<'_>, suspect: &SuspectCase) -> Option<Metric> {
    find_test(agent, |metric| metric.name == suspect.metric)
}

fn find_test(agent: &AgentContext<'_>, is_wanted: impl Fn(&Metric) -> bool) -> Option<Metric> {
    let templates = agent.rollout_spec()?.analyses().filter_map(|(_, step)| find_template(agent, step).ok());
    templates.flat_map(|template| template.metrics).filter(is_test).find(is_wanted)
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
    is_pending && first_conversation_metric(agent).is_some()
}

pub(super) fn time_of_message(agent: &AgentContext<'_>, state: &RolloutState, pods: TestedPods) -> TestTime {
    if !agent.safeguards.maintains_stable || agent.total_replicas() == 0 {
        return TestTime::NotNeeded;
    }
    let rollout = state.active.as_ref();
    let test = MessageOccasion {
        last: state.pods.running.stable_check.as_deref(),
        occasion: &agent.occasion(rollout),
        next_version: next_version(agent, rollout),
    };
    match message_time(test, pods, agent.now) {
        // The restart is about to end this outage.
        TestTime::Due(_) if restart::withheld(agent).is_some() => TestTime::Due(agent.now),
        time @ TestTime::Repeats(_) => outdated_since(agent, state).map_or(time, TestTime::Due),
        time => time,
    }
}

fn next_version(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> NextVersion {
    // People revoke the previous key, and the restart must then not wait.
    if restart::withheld(agent).is_some() {
        return NextVersion::Observed;
    }
    if rollout.is_none() && agent.candidate.is_none() {
        return NextVersion::None;
    }
    match rollout.and_then(|rollout| agent.steps().get(rollout.steps_done()?)) {
        _ if agent.freeze().is_some() || agent.state.hold().is_some() => NextVersion::Held,
        Some(Step::Pause(Pause::Indefinite)) => NextVersion::Held,
        Some(Step::Analysis(_)) if agent.is_candidate_hidden => NextVersion::InTests,
        Some(Step::Analysis(_) | Step::Pause(Pause::For(_))) => NextVersion::Observed,
        Some(Step::SetWeight(_)) | None => NextVersion::Waiting,
    }
}

pub(super) fn stable_pods(agent: &AgentContext<'_>, state: &RolloutState, waiting: Option<&WaitReason>) -> TestedPods {
    let is_reached = agent.cut_off(AgentSide::Stable).is_none();
    TestedPods {
        are_settled: is_reached && !is_in_transition(agent, state, waiting) && has_settled_pods(agent),
        were_restarted: agent.last_restart(AgentSide::Stable).is_some() || restart::withheld(agent).is_some(),
    }
}

/// Whether all stable pods are available and have its version, outside a rollout.
pub(super) fn has_complete_pods(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    agent.is_synced() && state.active.is_none() && agent.is_stable_complete() && agent.total_replicas() > 0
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

/// Since when the last test message no longer counts. `None`: it does.
fn outdated_since(agent: &AgentContext<'_>, state: &RolloutState) -> Option<Timestamp> {
    if new_suspect(agent, state).is_some() {
        return Some(agent.now);
    }
    let check = state.pods.running.stable_check.as_ref()?;
    let failed_at = state.pods.timers.failure.as_ref().map(|failure| failure.since);
    // An earlier message has reached none of the pods that are ready now.
    let ready = agent.current_pods(AgentSide::Stable).filter(|pod| pod.state == PodState::Ready);
    let ready_at = if state.pods.running.stand_in.is_some() { ready.map(|pod| pod.since).min() } else { None };
    let restarted_at = restart::open_check(state).map(|control| control.pod.requested_at);
    failed_at.max(ready_at).max(restarted_at).filter(|at| *at > check.at)
}
