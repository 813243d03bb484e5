//! Streams without a clear text, in a rollout. `tests/answers` has how each shape is read.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::TestServer;
use super::conversation::Agent;
use super::shown_answers::{settings, stream};
use crate::Observation;
use serin_measurement::request::{ConversationPurpose, StableReply};

const TEXT: &str = "{type: progress, content: Searching}, {answer: 5 days}";
const REMARK: &str = "{type: progress, content: Searching}";
const DATA: &str = "{type: refund, days: 5}";
const EMPTY: &str = "{answer: ''}";
const ERROR: &str = "{type: error}";
const WORKFLOW: &str = "{event: workflow_started}, {event: workflow_finished, data: {outputs: {frist: 5 days}}}";

fn agent(candidate: &TestServer, stable: &TestServer, answer_path: &str) -> Agent {
    Agent::new(&candidate.url, &stable.url, &format!("{}, tests: [{{turns: [{{message: a}}]}}]", settings(answer_path)))
}

async fn observe(purpose: ConversationPurpose, candidate: &str, stable: &str) -> Result<Observation, String> {
    let candidate = TestServer::always(stream(candidate)).await;
    let stable = TestServer::always(stream(stable)).await;
    let mut agent = agent(&candidate, &stable, "");
    agent.request.purpose = purpose;
    agent.observe().await
}

#[tokio::test]
async fn data_without_text_in_either_version_is_an_error_that_names_the_answer_path() {
    for (candidate, stable) in [(DATA, DATA), (DATA, EMPTY), (EMPTY, DATA), (DATA, ERROR)] {
        let error = observe(ConversationPurpose::Candidate, candidate, stable).await.unwrap_err();
        assert!(error.contains("answerPath"), "{candidate} and {stable}: {error}");
    }
    let error = observe(ConversationPurpose::FirstVersion, ERROR, DATA).await.unwrap_err();
    assert!(error.contains("answerPath"), "{error}");
}

#[tokio::test]
async fn a_wrong_path_in_a_known_format_is_neither_a_failure_nor_an_outage() {
    let server = TestServer::always(stream(WORKFLOW)).await;
    let mut agent = agent(&server, &server, "{.answer}");
    assert!(agent.measure().await.unwrap_err().contains("answerPath"));
    agent.request.purpose = ConversationPurpose::StableAlone { messages: 1, was_tested: false };
    assert_eq!(agent.observe().await.unwrap().details.stable_reply, Some(StableReply::Unclear));
}

#[tokio::test]
async fn a_candidate_without_text_fails_if_stable_has_text() {
    for (candidate, stable) in [(EMPTY, TEXT), (DATA, TEXT), (REMARK, TEXT), (DATA, REMARK)] {
        let cases = observe(ConversationPurpose::Candidate, candidate, stable).await.unwrap().details.cases.unwrap();
        assert_eq!(cases.failed[0].assertion, "empty answer", "{candidate} and {stable}");
    }
}

#[tokio::test]
async fn a_remark_of_both_versions_is_graded_with_a_warning() {
    let observed = observe(ConversationPurpose::Candidate, REMARK, REMARK).await.unwrap();
    assert_eq!(observed.details.cases.unwrap().passed, 1);
    assert!(observed.measured.warnings[0].contains("answerPath"));
}

#[tokio::test]
async fn a_retry_asks_again_after_no_text_was_found() {
    let requests = AtomicUsize::new(0);
    let reply = move |_: &str| stream(if requests.fetch_add(1, Ordering::SeqCst) < 2 { DATA } else { TEXT });
    let server = TestServer::start(None, reply).await;
    let agent = agent(&server, &server, "");
    agent.measure().await.unwrap_err();
    assert_eq!(agent.measure().await.unwrap().passed, 1);
}

#[tokio::test]
async fn text_that_serin_cannot_find_is_no_outage_of_stable() {
    let beside = ConversationPurpose::StableBesideCandidate { messages: 2 };
    let untested = ConversationPurpose::StableAlone { messages: 1, was_tested: false };
    let tested = ConversationPurpose::StableAlone { messages: 1, was_tested: true };
    let missed = |why: &str| StableReply::Missed(why.to_owned());
    for (purpose, candidate, stable, expected) in [
        (untested, ERROR, DATA, StableReply::Unclear),
        (tested, ERROR, DATA, StableReply::Unclear),
        (beside, DATA, DATA, StableReply::Unclear),
        (tested, ERROR, REMARK, StableReply::Answered),
        (beside, REMARK, REMARK, StableReply::Answered),
        (untested, ERROR, EMPTY, missed("empty answer")),
        (beside, TEXT, DATA, StableReply::Refused("empty answer".to_owned())),
        (beside, TEXT, REMARK, StableReply::Refused("empty answer".to_owned())),
        (beside, REMARK, ERROR, missed("the stream reports an error")),
    ] {
        let found = observe(purpose, candidate, stable).await.unwrap().details.stable_reply;
        assert_eq!(found, Some(expected), "{purpose:?}: {candidate} and {stable}");
    }
}

#[tokio::test]
async fn an_expected_text_in_another_field_fails_the_case_if_stable_has_it_in_its_answer() {
    let candidate = TestServer::always(stream("{answer: Sorry, note: 5 days}")).await;
    let stable = TestServer::always(stream("{answer: 5 days, note: 5 days}")).await;
    let tests = "tests: [{turns: [{message: a, assert: [{type: contains, value: 5 days}]}]}]";
    let agent = Agent::new(&candidate.url, &stable.url, &format!("{}, {tests}", settings("")));
    assert_eq!(agent.observe().await.unwrap().details.cases.unwrap().passed, 0);
}

#[tokio::test]
async fn a_text_that_is_joined_from_different_events_is_graded_with_a_warning() {
    let piece = |event: &str, text: &str| format!("{{event: {event}, data: {{chunk: {{content: {text}}}}}}}");
    let of_model = [piece("on_llm_stream", "five"), piece("on_llm_stream", "days")];
    let of_chain = [piece("on_chain_stream", "FIVE"), piece("on_chain_stream", "DAYS")];
    let both = [&of_model[0], &of_chain[0], &of_model[1], &of_chain[1]].map(String::as_str);
    for (events, warns) in [(of_model.join(", "), false), (both.join(", "), true)] {
        let warnings = observe(ConversationPurpose::Candidate, &events, &events).await.unwrap().measured.warnings;
        assert_eq!(warnings.concat().contains("answerPath"), warns, "{events}");
    }
}
