//! Asks stable a test message, to find out whether the rest of a release has broken it.
//!
//! `input/serving.rs` says what a finding means for the rollout.

use jiff::Timestamp;

use crate::api::analysis::Metric;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::measurement::{ConversationPurpose, StableReply};
use crate::rollout::rules::conversations::{StableQuestion, is_test};
use crate::rollout::rules::measuring::find_template;
use crate::rollout::rules::outcome::Transition;
use crate::rollout::state::active::ActiveRollout;
use crate::rollout::state::first_test::FirstTestResult;
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::state::stable_check::{StableCheck, StableFinding, SuspectCase};

/// If a vendor fails the requests of both versions at random, one check in 256 is wrong at worst.
const CONFIRMING_MESSAGES: usize = 3;

/// Requests the test message, or records its result.
pub(super) fn run(agent: &AgentContext<'_>, next: &mut Transition) {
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
    let confirms = metric_of(agent, suspect)?.query.conversation()?.confirms();
    (!is_known && (confirms || state.pods.timers.failure.is_some())).then_some(suspect)
}

fn was_tested(agent: &AgentContext<'_>) -> bool {
    let has_passed =
        agent.state.pods.running.first_test.as_ref().is_some_and(|test| test.result == FirstTestResult::Passed);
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
