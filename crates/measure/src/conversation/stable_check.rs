//! Finds out whether stable answers at all, and in a suspect case. No answer is graded.

use std::slice;

use futures::future::join_all;

use super::batch::cases_of;
use super::runner::failure_name;
use super::throttling::{LastResponse, RequestCounts, names_rate_limit};
use super::unclear_text::EMPTY_ANSWER;
use super::{CaseScript, Respondent};
use crate::Observation;
use serin_api::analysis::conversation::{TestCase, TestTurn, TextReading};
use serin_base::ids::MetricValue;
use serin_base::text::without_controls;
use serin_measurement::request::{
    ConversationPurpose, ConversationRequest, MeasuredDetails, MeasuredValue, MeasurementTarget, StableReply,
};

/// How often a suspect is repeated.
const SUSPECT_TRIES: usize = 3;

struct MissingAnswer {
    why: String,
    response: LastResponse,
    /// Whether the cluster has lost it.
    is_undelivered: bool,
    /// `None` after an error.
    reading: Option<TextReading>,
}

impl MissingAnswer {
    fn is_rate_limit(&self) -> bool {
        self.response == LastResponse::RateLimit || names_rate_limit(&self.why)
    }

    /// A release may have changed the path, the credential or the format together with the tests.
    fn is_refusal(&self) -> bool {
        self.response == LastResponse::ClientError || self.reading.is_some_and(|reading| reading != TextReading::Clear)
    }
}

/// Sends `checkMessage`, or the first message of some cases, to stable. If it answers none, the
/// candidate gets them too.
pub(super) async fn ask(
    stable: &dyn Respondent,
    candidate: Option<&dyn Respondent>,
    messages: usize,
    target: &MeasurementTarget,
    request: &ConversationRequest,
) -> Result<Observation, String> {
    let id = target.rollout.as_str();
    let suspect = request.suspect.as_ref();
    let has_name = |case: &TestCase, name: Option<&String>| name == Some(&without_controls(&case.name));
    let mut cases = cases_of(request)?;
    cases.retain(TestCase::may_check_stable);
    cases.sort_by_key(|case| !has_name(case, suspect.and_then(|suspect| suspect.control.as_ref())));
    let own = request.query.check_message.as_deref().map(TestTurn::saying);
    let questions = match &own {
        Some(turn) => vec![slice::from_ref(turn); messages],
        None => cases.iter().map(first_turn).cycle().take(messages).collect(),
    };
    let general = reply(stable, candidate, &questions, request.purpose, id).await;

    let suspect = cases.iter().find(|case| has_name(case, suspect.map(|suspect| &suspect.name)));
    let (StableReply::Answered, Some(case)) = (&general, suspect) else { return Ok(observation(general)) };
    // Later turns can call tools, and only `confirm` allows repeating them.
    let turns = if request.query.confirms { &case.turns } else { first_turn(case) };
    let id = format!("{id}-suspect");
    Ok(observation(match reply(stable, candidate, &[turns; SUSPECT_TRIES], request.purpose, &id).await {
        StableReply::Missed(why) => StableReply::FailsCase(why),
        StableReply::Refused(_) => StableReply::Answered,
        other => other,
    }))
}

fn first_turn(case: &TestCase) -> &[TestTurn] {
    case.turns.get(..1).unwrap_or_default()
}

pub(crate) fn observation(reply: StableReply) -> Observation {
    Observation {
        measured: MeasuredValue { value: MetricValue::ZERO, warnings: Vec::new() },
        details: MeasuredDetails { stable_reply: Some(reply), ..MeasuredDetails::default() },
    }
}

async fn reply(
    stable: &dyn Respondent,
    candidate: Option<&dyn Respondent>,
    cases: &[&[TestTurn]],
    purpose: ConversationPurpose,
    id: &str,
) -> StableReply {
    // At the same time, because each may wait for the timeout.
    let mut questions = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        questions.push(missing_answer(stable, format!("{id}-{number}"), case));
    }
    let Some(misses) = join_all(questions).await.into_iter().collect::<Option<Vec<_>>>() else {
        return StableReply::Answered;
    };
    if misses.iter().any(|miss| miss.is_rate_limit() || miss.is_undelivered) {
        return StableReply::Unclear;
    }
    let was_tested = matches!(purpose, ConversationPurpose::StableAlone { was_tested: true, .. });
    let has_reading = |reading| misses.iter().any(|miss| miss.reading == Some(reading));
    if let Some(candidate) = candidate {
        for (number, case) in cases.iter().enumerate() {
            let Some(miss) = missing_answer(candidate, format!("{id}-{number}-candidate"), case).await else {
                continue;
            };
            // A remark is an answer, unless the candidate shows that this agent has clear ones.
            if has_reading(TextReading::Remark) {
                return StableReply::Answered;
            }
            if miss.reading != Some(TextReading::Remark) {
                return StableReply::Unclear;
            }
        }
    } else if has_reading(TextReading::Remark) {
        return StableReply::Answered;
    } else if has_reading(TextReading::NotFound) {
        // Passed tests do not show that Serin can find the text.
        return StableReply::Unclear;
    } else if !was_tested && misses.iter().any(|miss| miss.response != LastResponse::ServerError) {
        // The path or the credential of the test may be wrong.
        return StableReply::Unclear;
    }
    match misses.first().map(|miss| failure_name(&miss.why)) {
        Some(why) if misses.iter().any(MissingAnswer::is_refusal) => StableReply::Refused(why),
        Some(why) => StableReply::Missed(why),
        None => StableReply::Unclear,
    }
}

async fn missing_answer(agent: &dyn Respondent, id: String, turns: &[TestTurn]) -> Option<MissingAnswer> {
    let mut counts = RequestCounts::default();
    let answer = match agent.converse(&id, CaseScript::Turns(turns), &mut counts).await {
        Ok(mut answers) => answers.pop().unwrap_or_default(),
        Err(why) => {
            let is_undelivered = counts.is_undelivered;
            return Some(MissingAnswer { why, response: counts.last_response, is_undelivered, reading: None });
        }
    };
    let response = match answer.reading {
        TextReading::Clear if !answer.text.trim().is_empty() => return None,
        TextReading::Clear => LastResponse::ServerError,
        TextReading::Remark | TextReading::NotSelected | TextReading::NotFound => LastResponse::Other,
    };
    Some(MissingAnswer { why: EMPTY_ANSWER.to_owned(), response, is_undelivered: false, reading: Some(answer.reading) })
}
