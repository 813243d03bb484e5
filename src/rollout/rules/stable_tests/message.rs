//! Asks stable a test message, to find out whether the rest of a release has broken it.
//!
//! `input/serving.rs` says what a finding means for the rollout.

use jiff::Timestamp;

use crate::api::analysis::Metric;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::measurement::{ConversationPurpose, StableReply};
use crate::rollout::rules::conversations::{StableQuestion, is_test};
use crate::rollout::rules::measuring::find_template;
use crate::rollout::rules::transition::Transition;
use crate::rollout::state::active::ActiveRollout;
use crate::rollout::state::first_test::FirstTestResult;
use crate::rollout::state::stable_check::{StableCheck, StableFinding};

/// If a vendor fails the requests of both versions at random, one check in 256 is wrong at worst.
const CONFIRMING_MESSAGES: usize = 3;

/// Requests the test message, or records its result.
pub(super) fn run(agent: &AgentContext<'_>, next: &mut Transition) {
    let Some(metric) = first_conversation_metric(agent) else {
        // Nothing could end the finding.
        next.state.pods.running.stable_check.take_if(|_| agent.is_synced());
        return;
    };
    let before = next.state.pods.running.stable_check.as_deref();
    let rollout = next.state.active.as_ref();
    let occasion = agent.occasion(rollout);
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

fn was_tested(agent: &AgentContext<'_>) -> bool {
    let has_passed =
        agent.state.pods.running.first_test.as_ref().is_some_and(|test| test.result == FirstTestResult::Passed);
    has_passed || agent.state.promotions.iter().any(|promotion| promotion.candidate.digest == agent.stable.digest)
}

pub(super) fn first_conversation_metric(agent: &AgentContext<'_>) -> Option<Metric> {
    let templates = agent.rollout_spec()?.analyses().filter_map(|(_, step)| find_template(agent, step).ok());
    templates.flat_map(|template| template.metrics).find(is_test)
}
