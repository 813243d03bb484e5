//! A candidate whose vendor stays overloaded, while stable answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use serde_json::json;

use super::confirm::{case_number, confirmation, confirming, scripted, tests, tries_of};
use super::conversation::{Agent, completion};
use super::server::response;
use super::{Reply, TestServer, json_response};
use serin_api::analysis::confirm::CaseFinding;

fn in_stream() -> Reply {
    let event = json!({"type": "error", "error": {"type": "overloaded_error"}});
    Reply::Response(response("200 OK", "text/event-stream", format!("data: {event}\n\n")))
}

fn refusal(status: &str) -> Reply {
    json_response(&format!("{status} Busy\r\nretry-after: 0"), &json!({}))
}

/// Gives this `reply` until the flag is set.
async fn overloaded(reply: Reply) -> (TestServer, Arc<AtomicBool>) {
    let has_ended = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_ended);
    let server = TestServer::start(None, move |request| {
        if flag.load(Ordering::SeqCst) { completion(&"right ".repeat(case_number(request) + 1)) } else { reply.clone() }
    });
    (server.await, has_ended)
}

#[tokio::test]
async fn an_overload_gives_no_result_until_it_ends() {
    let passed_on = json_response("500 Error", &json!({"detail": "Error code: 529 - overloaded_error"}));
    for reply in [refusal("429"), refusal("503"), refusal("529"), in_stream(), passed_on] {
        for confirms in [true, false] {
            let (candidate, has_ended) = overloaded(reply.clone()).await;
            let mut agent = confirming(10, &candidate, &scripted(&[]).await, &json!({}));
            agent.request.query.confirms = confirms;
            for _ in 0..3 {
                let error = agent.observe().await.unwrap_err();
                assert!(error.contains("the app is overloaded"), "{error}");
            }
            has_ended.store(true, Ordering::SeqCst);
            assert_eq!(confirmation(&agent).await.summary(), "10 of 10 cases passed");
        }
    }
}

#[tokio::test]
async fn an_overload_that_the_app_returns_as_its_answer_gives_no_result() {
    let (candidate, has_ended) = overloaded(completion("The model is overloaded.")).await;
    let stable = TestServer::start(None, |request| completion(&"right ".repeat(case_number(request) + 1))).await;
    let agent = Agent::new(&candidate.url, &stable.url, &format!("compareResponses: true, {}", tests(10, &json!({}))));
    assert!(agent.observe().await.unwrap_err().contains("the app is overloaded"));
    has_ended.store(true, Ordering::SeqCst);
    assert!(!confirmation(&agent).await.fails());
}

#[tokio::test]
async fn a_try_that_meets_an_overload_does_not_count() {
    let count = AtomicUsize::new(0);
    let candidate = TestServer::start(None, move |_| {
        if count.fetch_add(1, Ordering::SeqCst).is_multiple_of(2) { in_stream() } else { completion("right") }
    });
    let mut agent = confirming(10, &candidate.await, &scripted(&[]).await, &json!({}));
    agent.request.query.concurrency = 1;
    assert_eq!(confirmation(&agent).await.summary(), "10 of 10 cases passed");
}

#[tokio::test]
async fn an_overload_leaves_a_case_that_may_have_acted_to_a_person() {
    let (candidate, _) = overloaded(in_stream()).await;
    let agent = confirming(1, &candidate, &scripted(&[]).await, &json!({"confirm": false, "required": true}));
    let found = confirmation(&agent).await;
    assert_eq!(found.held_case().map(|case| case.finding), Some(CaseFinding::Unanswered));
    assert_eq!(tries_of(&candidate, 0), 1);
}
