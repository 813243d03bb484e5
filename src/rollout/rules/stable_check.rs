//! Asks stable a test message, to find out whether the rest of a release has broken it.
//!
//! | When | Serin asks |
//! |---|---|
//! | a candidate has a ready pod, or cannot start | once |
//! | stable has been restarted | once |
//! | in a timed pause, and in an analysis with traffic | once a minute |
//! | stable has missed an answer | three messages, after 5 seconds |
//! | stable is down, or the result during a test was unclear | once a minute |
//! | an approval or a freeze holds the candidate | once a minute, for an hour |
//! | in any other wait | every 10 minutes |
//!
//! `input/serving.rs` says what a finding means for the rollout.

use jiff::{SignedDuration, Timestamp};

use crate::api::analysis::Metric;
use crate::api::duration::{after, elapsed};
use crate::api::{Pause, Step};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::measurement::{ConversationPurpose, StableReply};
use crate::rollout::input::pod::{Pod, PodState};
use crate::rollout::rules::conversations::{StableQuestion, is_test};
use crate::rollout::rules::measuring::find_template;
use crate::rollout::rules::transition::Transition;
use crate::rollout::rules::waiting::WaitReason;
use crate::rollout::state::active::{ActiveRollout, Phase};
use crate::rollout::state::first_test::FirstTestResult;
use crate::rollout::state::stable_check::{StableCheck, StableFinding};
use crate::workload::AgentSide;

const INTERVAL: SignedDuration = SignedDuration::from_mins(1);

/// People revoke an old key some time after its rotation. A wait can last for weeks, though, and
/// each message costs money.
const INTERVAL_IN_WAIT: SignedDuration = SignedDuration::from_mins(10);
const START_OF_WAIT: SignedDuration = SignedDuration::from_hours(1);

/// Longer than a dropped connection, and short enough to end an outage within 30 seconds.
const CONFIRMATION_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// If a vendor fails the requests of both versions at random, one check in 256 is wrong at worst.
const CONFIRMING_MESSAGES: usize = 3;

/// Requests the question that is due, or records its result.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    if !is_maintained(agent) {
        next.state.pods.running.stable_check = None;
        return;
    }
    let running = agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref());
    let is_held_back = agent.candidate.is_some() || next.state.active.is_some();
    let has_occasion = is_held_back || agent.last_restart(AgentSide::Stable).is_some();
    let before = agent
        .state
        .pods
        .running
        .stable_check
        .as_deref()
        .filter(|check| Some(&check.version) == running && (has_occasion || check.has_missed()));
    next.state.pods.running.stable_check = before.cloned().map(Box::new);
    if !has_occasion && before.is_none() || !can_ask(agent, next) {
        return;
    }
    let rollout = next.state.active.as_ref();
    let occasion = agent.occasion(rollout);
    let due = match before {
        Some(check) if check.occasion == occasion && !is_held_back && !check.has_missed() => return,
        Some(check) if check.occasion == occasion => next_question(agent, rollout, check),
        Some(_) | None => agent.now,
    };
    if due > agent.now {
        return next.wake_by(due);
    }
    let Some(metric) = first_conversation_metric(agent) else {
        // Nothing could end the finding.
        next.state.pods.running.stable_check.take_if(|_| agent.is_synced());
        return;
    };
    let needs_confirmation = before.is_some_and(|check| check.has_missed() && check.down_since(&occasion).is_none());
    let messages = if needs_confirmation { CONFIRMING_MESSAGES } else { 1 };
    let purpose = match rollout {
        Some(_) => ConversationPurpose::StableBesideCandidate { messages },
        None => ConversationPurpose::StableAlone { messages, was_tested: was_tested(agent) },
    };
    let attempt = format!("{occasion}/{:?}", before.map(|check| check.at));
    let question = StableQuestion { metric: &metric, purpose, name: "stable-check".to_owned(), attempt };
    let Some(result) = question.ask(agent, &mut next.measurements) else { return };

    let finding = finding(result.details.stable_reply.as_ref(), before, &occasion, rollout, agent.now);
    let since = before.filter(|check| check.occasion == occasion).map_or(result.at, |check| check.since);
    let check = StableCheck { version: agent.stable.digest.clone(), occasion, since, at: result.at, finding };
    next.state.pods.running.stable_check = Some(Box::new(check));
    next.wake_by(agent.now);
}

/// Whether the test message after a restart of stable is due, or a missed answer is unconfirmed.
pub(crate) fn is_pending_after_restart(agent: &AgentContext<'_>, next: &Transition) -> bool {
    if !is_maintained(agent) || agent.last_restart(AgentSide::Stable).is_none() {
        return false;
    }
    let occasion = agent.occasion(next.state.active.as_ref());
    let check = next.state.pods.running.stable_check.as_deref();
    let has_result = check.is_some_and(|check| check.occasion == occasion && check.finding != StableFinding::Missed);
    !has_result && can_ask(agent, next) && first_conversation_metric(agent).is_some()
}

fn is_maintained(agent: &AgentContext<'_>) -> bool {
    agent.safeguards.maintains_stable && agent.total_replicas() > 0
}

fn finding(
    reply: Option<&StableReply>,
    before: Option<&StableCheck>,
    occasion: &str,
    rollout: Option<&ActiveRollout>,
    now: Timestamp,
) -> StableFinding {
    let is_confirmed = before.is_some_and(|check| check.down_since(occasion).is_some());
    match (reply, before.map(|check| &check.finding)) {
        (Some(StableReply::Answered), _) => StableFinding::Answers,
        (Some(StableReply::Missed(_)), Some(down @ StableFinding::Down { .. })) if is_confirmed => down.clone(),
        (Some(StableReply::Missed(why)), Some(StableFinding::Missed | StableFinding::Down { .. })) => {
            StableFinding::Down { since: now, why: why.clone() }
        }
        (Some(StableReply::Missed(_)), _) => StableFinding::Missed,
        // A new candidate takes over only with answers of its own.
        (_, Some(down @ StableFinding::Down { .. })) if is_confirmed || rollout.is_none() => down.clone(),
        (Some(StableReply::Unclear) | None, _) => StableFinding::Unclear,
    }
}

/// When the question after `check` is due.
fn next_question(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>, check: &StableCheck) -> Timestamp {
    let step = rollout.and_then(|rollout| agent.steps().get(rollout.steps_done()?));
    let is_recent = elapsed(check.since, check.at) < START_OF_WAIT;
    let is_routine = match step {
        _ if agent.freeze().is_some() => is_recent,
        Some(Step::Pause(Pause::For(_))) => true,
        Some(Step::Analysis(_)) => !agent.is_candidate_hidden || check.finding == StableFinding::Unclear,
        Some(Step::Pause(Pause::Indefinite)) => is_recent,
        Some(Step::SetWeight(_)) | None => false,
    };
    let wait = match check.finding {
        StableFinding::Missed => CONFIRMATION_DELAY,
        StableFinding::Down { .. } => INTERVAL,
        StableFinding::Answers | StableFinding::Unclear if is_routine => INTERVAL,
        StableFinding::Answers | StableFinding::Unclear => INTERVAL_IN_WAIT,
    };
    // If the clock was set back, the question is due.
    if check.at > agent.now { agent.now } else { after(check.at, wait) }
}

/// Whether an answer would say something about the stable version.
fn can_ask(agent: &AgentContext<'_>, next: &Transition) -> bool {
    let is_right_time = match next.state.active.as_ref().map(|rollout| &rollout.phase) {
        Some(Phase::Stepping(_) | Phase::AwaitingPromotion { .. }) => {
            agent.current_pods(AgentSide::Candidate).any(|pod| pod.state == PodState::Ready)
        }
        Some(Phase::Promoting | Phase::RollingBack { .. }) => false,
        None => {
            next.state.stable.is_some()
                && agent.state.active.is_none()
                && next.waiting != Some(WaitReason::EarlierCandidate)
        }
    };
    is_right_time && !agent.is_settling() && agent.cut_off(AgentSide::Stable).is_none() && has_settled_pods(agent)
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

fn was_tested(agent: &AgentContext<'_>) -> bool {
    let has_passed =
        agent.state.pods.running.first_test.as_ref().is_some_and(|test| test.result == FirstTestResult::Passed);
    has_passed || agent.state.promotions.iter().any(|promotion| promotion.candidate.digest == agent.stable.digest)
}

fn first_conversation_metric(agent: &AgentContext<'_>) -> Option<Metric> {
    let templates = agent.rollout_spec()?.analyses().filter_map(|(_, step)| find_template(agent, step).ok());
    templates.flat_map(|template| template.metrics).find(is_test)
}
