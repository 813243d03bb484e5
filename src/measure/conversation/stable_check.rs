//! Finds out whether stable answers at all. No answer is graded.

use futures::future::join_all;

use super::Respondent;
use super::batch::cases_of;
use super::runner::failure_name;
use super::throttling::{LastResponse, RequestCounts, names_rate_limit};
use crate::api::analysis::conversation::TestCase;
use crate::ids::MetricValue;
use crate::measure::Observation;
use crate::rollout::input::measurement::{
    ConversationPurpose, ConversationRequest, MeasuredDetails, MeasuredValue, MeasurementTarget, StableReply,
};

struct MissingAnswer {
    why: String,
    response: LastResponse,
    /// Whether port forwarding has failed.
    is_undelivered: bool,
}

impl MissingAnswer {
    fn is_rate_limit(&self) -> bool {
        self.response == LastResponse::RateLimit || names_rate_limit(&self.why)
    }
}

/// Sends the first message of some cases to stable. If it answers none, the candidate gets them
/// too.
pub(super) async fn ask(
    stable: &dyn Respondent,
    candidate: Option<&dyn Respondent>,
    messages: usize,
    target: &MeasurementTarget,
    request: &ConversationRequest,
) -> Result<Observation, String> {
    let cases = cases_of(request)?;
    let cases = Vec::from_iter(cases.iter().cycle().take(messages));
    Ok(observation(reply(stable, candidate, &cases, request.purpose, target.rollout.as_str()).await))
}

pub(in crate::measure) fn observation(reply: StableReply) -> Observation {
    Observation {
        measured: MeasuredValue { value: MetricValue::ZERO, warnings: Vec::new() },
        details: MeasuredDetails { stable_reply: Some(reply), ..MeasuredDetails::default() },
    }
}

async fn reply(
    stable: &dyn Respondent,
    candidate: Option<&dyn Respondent>,
    cases: &[&TestCase],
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
    if let Some(candidate) = candidate {
        for (number, case) in cases.iter().enumerate() {
            if missing_answer(candidate, format!("{id}-{number}-candidate"), case).await.is_some() {
                return StableReply::Unclear;
            }
        }
    } else if !was_tested && misses.iter().any(|miss| miss.response != LastResponse::ServerError) {
        // The path or the credential of the test may be wrong.
        return StableReply::Unclear;
    }
    misses.first().map_or(StableReply::Unclear, |miss| StableReply::Missed(failure_name(&miss.why)))
}

async fn missing_answer(agent: &dyn Respondent, id: String, case: &TestCase) -> Option<MissingAnswer> {
    let mut counts = RequestCounts::default();
    match agent.converse(&id, case.turns.get(..1)?, &mut counts).await {
        Ok(answers) if answers.iter().any(|answer| !answer.text.trim().is_empty()) => None,
        Ok(_) => Some(MissingAnswer {
            why: "empty answer".to_owned(),
            response: LastResponse::ServerError,
            is_undelivered: false,
        }),
        Err(why) => Some(MissingAnswer { why, response: counts.last_response, is_undelivered: counts.is_undelivered }),
    }
}
