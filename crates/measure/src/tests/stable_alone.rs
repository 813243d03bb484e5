//! Conversations that are about stable: whether it answers, and whether a first version passes.

use serde_json::json;

use super::conversation::{Agent, completion};
use super::{Reply, TestServer, json_response};
use crate::Observation;
use serin_measurement::request::{ConversationPurpose, StableReply};

const CASES: &str = "tests: [{turns: [{message: a, assert: [{type: contains, value: hello}]}]}]";

fn error(status: &str) -> Reply {
    json_response(status, &json!({}))
}

async fn observe(purpose: ConversationPurpose, stable: Reply, candidate: Reply) -> Result<Observation, String> {
    let stable = TestServer::always(stable).await;
    let candidate = TestServer::always(candidate).await;
    let mut agent = Agent::new(&candidate.url, &stable.url, CASES);
    agent.request.purpose = purpose;
    agent.observe().await
}

#[tokio::test]
async fn stable_misses_an_answer_only_if_the_fault_is_its_own() {
    let beside = ConversationPurpose::StableBesideCandidate { messages: 3 };
    let alone = ConversationPurpose::StableAlone { messages: 1, was_tested: false };
    let tested = ConversationPurpose::StableAlone { messages: 1, was_tested: true };
    let good = || completion("hello");
    let limit_in_body = json_response("200 OK", &json!({"__error__": {"message": "Rate limit reached"}}));
    for (row, (purpose, stable, candidate, expected)) in [
        (beside, completion("a wrong answer"), good(), "answered"),
        (beside, error("500 Error"), good(), "missed"),
        (beside, error("401 Unauthorized"), good(), "refused"),
        (beside, Reply::Close, good(), "missed"),
        (beside, error("500 Error"), error("500 Error"), "unclear"),
        (beside, error("429 Busy\r\nretry-after: 0"), good(), "unclear"),
        (beside, error("503 Busy\r\nretry-after: 0"), good(), "unclear"),
        (beside, limit_in_body, good(), "unclear"),
        (alone, error("500 Error"), good(), "missed"),
        (tested, error("401 Unauthorized"), good(), "refused"),
        (alone, error("404 Not Found"), good(), "unclear"),
    ]
    .into_iter()
    .enumerate()
    {
        let found = match observe(purpose, stable, candidate).await.unwrap().details.stable_reply.unwrap() {
            StableReply::Answered => "answered",
            StableReply::Missed(_) => "missed",
            StableReply::Refused(_) => "refused",
            StableReply::FailsCase(_) => "fails a case",
            StableReply::Unclear => "unclear",
        };
        assert_eq!(found, expected, "row {row}");
    }
}

#[tokio::test]
async fn a_first_version_fails_with_a_server_error_but_not_with_a_request_that_does_not_fit() {
    for (stable, passed) in [
        (completion("hello"), Some(1)),
        (completion("go away"), Some(0)),
        (error("500 Error"), Some(0)),
        (error("404 Not Found"), None),
        (error("401 Unauthorized"), None),
        (error("429 Busy\r\nretry-after: 0"), None),
    ] {
        let observed = observe(ConversationPurpose::FirstVersion, stable, Reply::Close).await;
        assert_eq!(observed.ok().map(|observed| observed.details.cases.unwrap().passed), passed);
    }
}
