//! Pods that each accept so many requests in a window.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::json;

use super::confirm::{confirmation, confirming, scripted};
use super::conversation::{Agent, completion};
use super::{TestServer, json_response};

/// The time of all pods, which passes only while requests are refused.
#[derive(Clone, Default)]
struct Windows(Arc<Mutex<usize>>);

/// More than the five attempts that a request gets after other refusals.
const REFUSALS_IN_WINDOW: usize = 7;

impl Windows {
    async fn pod(&self, quota: usize) -> TestServer {
        let refusals = Arc::clone(&self.0);
        let used = Mutex::new((0, 0));
        TestServer::start(None, move |_| {
            let mut refusals = refusals.lock();
            let (window, count) = &mut *used.lock();
            if *window != *refusals / REFUSALS_IN_WINDOW {
                (*window, *count) = (*refusals / REFUSALS_IN_WINDOW, 0);
            }
            if *count == quota {
                *refusals += 1;
                return json_response("429 Too Many Requests", &json!({}));
            }
            *count += 1;
            completion("right")
        })
        .await
    }
}

#[tokio::test]
async fn an_equal_candidate_outlasts_the_windows_of_a_limit_in_each_pod() {
    for concurrency in [1, 4] {
        let windows = Windows::default();
        let other = windows.pod(3).await;
        let mut agent = confirming(30, &windows.pod(3).await, &windows.pod(3).await, &json!({}));
        agent.more_stable_urls.push(other.url.clone());
        agent.request.query.concurrency = concurrency;
        assert_eq!(confirmation(&agent).await.summary(), "30 of 30 cases passed");
        assert_eq!(other.requests().len(), 0, "each version gets as many pods");
    }
}

#[tokio::test]
async fn a_candidate_with_a_lower_limit_gets_no_result() {
    let windows = Windows::default();
    let mut agent = confirming(30, &windows.pod(2).await, &scripted(&[]).await, &json!({}));
    agent.request.has_users = false;
    for _ in 0..3 {
        assert!(agent.observe().await.unwrap_err().contains("overloaded (HTTP status 429, 503 or 529 for"));
    }
}

#[tokio::test]
async fn the_wait_for_a_limit_is_not_part_of_the_timeout() {
    let is_first = Mutex::new(true);
    let pod = TestServer::start(None, move |_| match std::mem::take(&mut *is_first.lock()) {
        true => json_response("429 Too Many Requests\r\nretry-after: 3", &json!({})),
        false => completion("right"),
    })
    .await;
    let agent = Agent::new(&pod.url, &pod.url, "timeout: 3s, tests: [{turns: [{message: a}]}]");
    assert_eq!(agent.measure().await.unwrap().passed, 1);
}

#[tokio::test]
async fn a_candidate_that_accepts_nothing_gets_no_result_within_the_limit() {
    let pod = TestServer::always(json_response("429 Too Many Requests\r\nretry-after: 0", &json!({}))).await;
    let mut agent = confirming(3, &pod, &scripted(&[]).await, &json!({}));
    agent.request.query.concurrency = 1;
    assert!(agent.observe().await.unwrap_err().contains("overloaded (HTTP status 429"));
    assert_eq!(pod.requests().len(), 9, "the first request waits for two minutes, and ends the attempt");
}
