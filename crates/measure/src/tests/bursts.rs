//! A candidate without users, whose vendor fails for a while.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use serde_json::json;

use super::confirm::{case_number, confirmation, confirming, scripted, tries_of, version};
use super::conversation::{Agent, completion};
use super::pairwise::{choice, compared, judge};
use super::{TestServer, json_response};
use serin_api::analysis::RolloutAnalysis;
use serin_api::analysis::confirm::CaseFinding;
use serin_base::object::{Kind, Object, ObjectKey};

const PAUSE: &str = "in case that is an outage, Serin runs";

/// Responds with `status` to the cases from `first`, until the flag is set.
async fn in_outage(first: usize, status: &'static str) -> (TestServer, Arc<AtomicBool>) {
    let has_ended = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_ended);
    let server = TestServer::start(None, move |request| match case_number(request) {
        number if number >= first && !flag.load(Ordering::SeqCst) => json_response(status, &json!({})),
        number => completion(&format!("right {number}")),
    });
    (server.await, has_ended)
}

fn without_users(mut agent: Agent) -> Agent {
    agent.request.has_users = false;
    agent
}

#[tokio::test]
async fn a_burst_of_errors_rejects_no_candidate_and_leaves_no_trace() {
    let (candidate, has_ended) = in_outage(30, "500 Down").await;
    let agent = without_users(confirming(60, &candidate, &scripted(&[]).await, &json!({})));
    let pause = agent.observe().await.unwrap_err();
    assert!(pause.contains(PAUSE) && pause.contains("HTTP status 500") && pause.contains("30 cases"), "{pause}");
    has_ended.store(true, Ordering::SeqCst);
    assert_eq!(confirmation(&agent).await.summary(), "60 of 60 cases passed");
    assert_eq!(agent.observe().await.unwrap().details.transcripts, []);
    assert_eq!(tries_of(&candidate, 0), 1);
}

#[tokio::test]
async fn a_burst_loses_no_comparison() {
    let (candidate, has_ended) = in_outage(5, "500 Down").await;
    let judge = judge(|_, _| choice(true)).await;
    let mut agent = without_users(compared(20, [&candidate, &scripted(&[]).await, &judge]));
    agent.request.query.confirms = true;
    assert!(agent.observe().await.unwrap_err().contains(PAUSE));
    has_ended.store(true, Ordering::SeqCst);
    assert_eq!(agent.observe().await.unwrap().details.pairwise.unwrap().tally.losses, 0);
}

#[tokio::test]
async fn equal_wrong_answers_stay_in_a_sequential_comparison() {
    let candidate = TestServer::start(None, |request| match case_number(request) {
        number if number % 3 == 0 => completion("rude: that is free of charge, whatever you have asked"),
        number => completion(&format!("right {number}")),
    });
    let (candidate, judge) = (candidate.await, judge(|_, first| choice(!first.starts_with("rude"))).await);
    let stable = TestServer::start(None, |request| completion(&format!("right {}", case_number(request)))).await;
    let mut agent = without_users(compared(120, [&candidate, &stable, &judge]));
    agent.request.query.confirms = true;
    agent.request.query.compares_responses = true;
    let metric = json!({
        "name": "m", "interval": "1m", "successCondition": "result[0] > 0", "verdict": {"maxSamples": 120},
        "provider": {"conversation": {"tests": [], "judge": {"providerRef": {"name": "j"}}, "pairwise": {"purpose": "p"}}},
    });
    let mut template = Object::bare(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, "shop", "smoke"));
    template.set(&["spec", "metrics"], vec![metric]);
    let verdict = RolloutAnalysis::read(&template).unwrap().metrics[0].query.pairwise().unwrap().verdict;
    agent.request.query.pairwise.as_mut().unwrap().verdict = verdict;

    let pause = agent.observe().await.unwrap_err();
    assert!(pause.contains("gave one text to different messages"), "{pause}");
    let discarded = agent.finished.tries.lock().pairs().len();
    let result = agent.observe().await.unwrap().details.pairwise.unwrap();
    assert!(result.is_worse() && result.tally.total() as usize > discarded, "{result}");
}

#[tokio::test]
async fn a_comparison_that_is_lost_without_the_burst_does_not_wait() {
    for status in ["200 OK", "500 Down"] {
        let candidate = TestServer::start(None, move |request| match case_number(request) {
            0..3 => json_response(status, &json!({"choices": [{"message": {"content": "rude to all"}}]})),
            number => completion(&format!("rude {number}")),
        });
        let (candidate, judge) = (candidate.await, judge(|_, first| choice(!first.starts_with("rude"))).await);
        let stable = TestServer::start(None, |request| completion(&format!("right {}", case_number(request)))).await;
        let mut agent = without_users(compared(20, [&candidate, &stable, &judge]));
        agent.request.query.confirms = true;
        agent.request.query.compares_responses = true;
        assert_eq!(agent.observe().await.unwrap().details.pairwise.unwrap().tally.losses, 20, "{status}");
    }
}

#[tokio::test]
async fn a_candidate_that_keeps_failing_is_rejected_after_one_pause() {
    for every in [1, 3] {
        let count = AtomicUsize::new(0);
        let fails = move || count.fetch_add(1, Ordering::SeqCst).is_multiple_of(every);
        let candidate = version(move |_| if fails() { "e" } else { "p" }).await;
        let agent = without_users(confirming(40, &candidate, &scripted(&[]).await, &json!({})));
        assert!(agent.observe().await.unwrap_err().contains(PAUSE));
        assert!(confirmation(&agent).await.fails(), "{every}");
    }
}

#[tokio::test]
async fn lucky_tries_after_the_pause_do_not_clear_a_candidate() {
    let has_paused = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_paused);
    let luck = AtomicUsize::new(0);
    let is_lucky = move || flag.load(Ordering::SeqCst) && luck.fetch_add(1, Ordering::SeqCst) < 12;
    let candidate = version(move |number| if is_lucky() || number > 50 { "p" } else { "e" }).await;
    let agent = without_users(confirming(10, &candidate, &scripted(&[]).await, &json!({})));
    assert!(agent.observe().await.unwrap_err().contains(PAUSE));
    has_paused.store(true, Ordering::SeqCst);
    assert!(confirmation(&agent).await.fails());
}

#[tokio::test]
async fn nothing_waits_if_users_get_the_errors_or_the_answers_are_wrong() {
    let stable = scripted(&[]).await;
    assert!(confirmation(&confirming(5, &scripted(&["e"]).await, &stable, &json!({}))).await.fails());
    let agent = without_users(confirming(5, &scripted(&["w", "ep"]).await, &stable, &json!({})));
    assert!(confirmation(&agent).await.fails());
}

#[tokio::test]
async fn a_case_that_must_not_be_repeated_is_sent_once() {
    let (candidate, has_ended) = in_outage(0, "500 Down").await;
    let agent = without_users(confirming(10, &candidate, &scripted(&[]).await, &json!({"confirm": false})));
    assert!(agent.observe().await.unwrap_err().contains("9 cases"));
    has_ended.store(true, Ordering::SeqCst);
    assert_eq!(confirmation(&agent).await.count(CaseFinding::Failed), 1);
    assert_eq!(tries_of(&candidate, 0), 1);

    let (candidate, _) = in_outage(9, "500 Down\r\nx-should-retry: false").await;
    let found = confirmation(&without_users(confirming(10, &candidate, &scripted(&[]).await, &json!({})))).await;
    assert_eq!((found.held_case().unwrap().finding, tries_of(&candidate, 9)), (CaseFinding::Unanswered, 1));

    let (candidate, _) = in_outage(0, "500 Down\r\nx-should-retry: false").await;
    assert!(confirmation(&without_users(confirming(20, &candidate, &scripted(&[]).await, &json!({})))).await.fails());
    assert_eq!(candidate.requests().len(), 20);
}
