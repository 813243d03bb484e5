//! Agents and judges that answer with 429 or 503.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;

use super::conversation::{Agent, body, completion, saying};
use super::{Reply, TestServer, json_response};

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
    for (reply, requests) in [
        (refusal(500, 0), 1),
        (Reply::Close, 1),
        (json_response("429 Busy", &json!({"calls": ["refund"]})), 1),
        (json_response("429 Busy\r\nx-should-retry: false", &json!({})), 1),
        (refusal(503, 0), 5),
    ] {
        let (pod, stable) = (TestServer::always(reply).await, saying("a").await);
        assert_eq!(Agent::new(&pod.url, &stable.url, &fields).measure().await.unwrap().passed, 0);
        assert_eq!(pod.requests().len(), requests);
    }
}

#[tokio::test]
async fn a_wait_beyond_the_timeout_fails_a_case_only_at_the_fifth_attempt() {
    let (pod, stable) = (busy(1, refusal(429, 600)).await, saying("a").await);
    let agent = Agent::new(&pod.url, &stable.url, ONE_CASE);
    for _ in 1..5 {
        assert!(agent.measure().await.unwrap_err().ends_with("exceeds `timeout`"));
    }
    assert_eq!((agent.measure().await.unwrap().passed, pod.requests().len()), (0, 5));
}

#[tokio::test]
async fn refusals_fail_the_candidate_only_if_stable_clearly_has_fewer() {
    let fields = format!("concurrency: 1, tests: [{}]", ["{turns: [{message: a}]}"; 40].join(", "));
    for ([own, other], fails) in [([10, 99], false), ([3, 3], false), ([3, 99], true)] {
        let (pod, stable) = (busy(own, refusal(503, 0)).await, busy(other, refusal(503, 0)).await);
        let cases = Agent::new(&pod.url, &stable.url, &fields).measure().await.unwrap();
        let found = cases.confirmation.unwrap();
        assert_eq!([found.fails(), found.to_string().contains("HTTP status 429 or 503 for")], [fails; 2], "{found}");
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
    assert_eq!(Agent::new(&pod.url, &stable.url, ONE_CASE).measure().await.unwrap().passed, 0);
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
