//! Agents and judges that answer with 429 or 503.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;

use super::confirm::confirmation;
use super::conversation::{Agent, body, completion, saying};
use super::{Reply, TestServer, json_response};
use serin_api::analysis::confirm::CaseFinding::{Failed, Unanswered};

const ONE_CASE: &str = "tests: [{turns: [{message: a}]}]";

fn refusal(status: u16, seconds: u32) -> Reply {
    json_response(&format!("{status} Busy\r\nretry-after: {seconds}"), &json!({}))
}

/// Refuses every `nth` request.
async fn busy(nth: usize, refusal: Reply) -> TestServer {
    let count = AtomicUsize::new(1);
    let is_refused = move || count.fetch_add(1, Ordering::SeqCst).is_multiple_of(nth);
    TestServer::start(None, move |_| if is_refused() { refusal.clone() } else { completion(r#"{"pass": true}"#) }).await
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the server waits in real time")]
async fn only_the_refused_turn_is_repeated_after_the_wait_that_the_agent_asks_for() {
    let (pod, start) = (busy(2, refusal(429, 1)).await, Instant::now());
    let agent = Agent::new(&pod.url, &pod.url, "tests: [{turns: [{message: a}, {message: b}]}]");
    assert_eq!(agent.measure().await.unwrap().passed, 1);
    assert!(start.elapsed() >= Duration::from_secs(1));
    assert_eq!(
        Vec::from_iter(pod.requests().iter().map(|it| body(it)["messages"].as_array().unwrap().len())),
        [1, 3, 3]
    );
}

#[tokio::test]
async fn a_turn_that_may_have_run_a_tool_is_sent_once() {
    let fields =
        format!("protocol: http, http: {{body: ['{{{{message}}}}'], toolCallsPath: '{{.calls}}'}}, {ONE_CASE}");
    for (reply, finding) in [
        (refusal(500, 0), Failed),
        (Reply::Close, Failed),
        (json_response("429 Busy", &json!({"calls": ["refund"]})), Unanswered),
        (json_response("429 Busy\r\nx-should-retry: false", &json!({})), Unanswered),
    ] {
        let (pod, stable) = (TestServer::always(reply).await, saying("a").await);
        assert_eq!(confirmation(&Agent::new(&pod.url, &stable.url, &fields)).await.count(finding), 1);
        assert_eq!(pod.requests().len(), 1);
    }
}

#[tokio::test]
async fn a_wait_beyond_the_timeout_never_fails_a_case() {
    let (pod, stable) = (busy(1, refusal(429, 600)).await, saying("a").await);
    let agent = Agent::new(&pod.url, &stable.url, ONE_CASE);
    for _ in 0..6 {
        assert!(agent.measure().await.unwrap_err().contains("exceeds `timeout`"));
    }
    assert_eq!(pod.requests().len(), 6);
}

#[tokio::test]
async fn refusals_prevent_a_result_only_if_stable_clearly_has_fewer() {
    let fields = format!("concurrency: 1, tests: [{}]", ["{turns: [{message: a}]}"; 40].join(", "));
    for ([own, other], is_overloaded) in [([10, 99], false), ([3, 3], false), ([3, 99], true)] {
        let (pod, stable) = (busy(own, refusal(503, 0)).await, busy(other, refusal(503, 0)).await);
        match Agent::new(&pod.url, &stable.url, &fields).measure().await {
            Ok(cases) => assert!(!is_overloaded && cases.passed == 40, "{cases}"),
            Err(why) => assert!(is_overloaded && why.contains("HTTP status 429, 503 or 529 for"), "{why}"),
        }
    }
}

#[tokio::test]
async fn the_judge_is_asked_again_too() {
    let (pod, judge) = (saying("a").await, busy(2, refusal(429, 0)).await);
    for _ in 0..2 {
        assert_eq!(Agent::judged(&pod, &judge, "openai", "").measure().await.unwrap().passed, 1);
    }
    assert_eq!(judge.requests().len(), 3);
}

#[tokio::test]
async fn a_refusal_that_shows_a_call_is_not_repeated_even_without_tool_calls_path() {
    let pod = TestServer::always(json_response("503 Busy", &json!({"tool_calls": [{"name": "refund"}]}))).await;
    let stable = saying("a").await;
    assert_eq!(confirmation(&Agent::new(&pod.url, &stable.url, ONE_CASE)).await.count(Unanswered), 1);
    assert_eq!(pod.requests().len(), 1);
}

#[tokio::test]
async fn a_retry_after_503_has_a_warning_unless_the_agent_has_asked_for_it() {
    for (reply, warnings) in [(json_response("503 Busy", &json!({})), 1), (refusal(503, 0), 0)] {
        let pod = busy(2, reply).await;
        let agent = Agent::new(&pod.url, &pod.url, "tests: [{turns: [{message: a}, {message: b}]}]");
        let observed = agent.observe().await.unwrap();
        assert_eq!(observed.details.cases.unwrap().passed, 1);
        assert_eq!(observed.measured.warnings.len(), warnings);
    }
}
