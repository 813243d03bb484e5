//! `arenaEval`, with a session-api that answers as that of Omnia.

use serde_json::{Value, json};

use super::{TestServer, json_response, source};
use crate::{Explanations, HttpMetricSource, SessionApi};

/// A session-api with these sessions and results. Only newer versions filter by variant, so no
/// request may depend on it.
async fn session_api(sessions: Vec<Value>, results: Vec<Value>) -> TestServer {
    TestServer::start(None, move |request| {
        if !request.contains("authorization: Bearer secret\r\n") {
            return json_response("401 Unauthorized", &json!({"error": "unauthorized"}));
        }
        let target = request.split(' ').nth(1).unwrap();
        let parameter = |name: &str| {
            let pairs = target.split(['?', '&']).filter_map(|pair| pair.split_once('='));
            pairs.filter(|(key, _)| *key == name).map(|(_, value)| value.to_owned()).next()
        };
        assert_eq!((parameter("namespace").as_deref(), parameter("variant")), (Some("prod"), None));
        let (field, items) = if target.starts_with("/api/v1/sessions?") {
            assert_eq!(parameter("agent").as_deref(), Some("support"));
            assert_eq!(parameter("from").as_deref(), Some("2026-01-01T12%3A00%3A00Z"));
            ("sessions", &sessions)
        } else {
            assert_eq!(parameter("agentName").as_deref(), Some("support"));
            assert_eq!(parameter("evalId").as_deref(), Some("quality"));
            ("results", &results)
        };
        let number = |name| parameter(name).unwrap().parse::<usize>().unwrap();
        let (limit, offset) = (number("limit"), number("offset"));
        let page: Vec<&Value> = items.iter().skip(offset).take(limit).collect();
        let has_more = offset + page.len() < items.len();
        let page = if page.is_empty() { Value::Null } else { json!(page) };
        json_response("200 OK", &json!({field: page, "total": items.len(), "hasMore": has_more}))
    })
    .await
}

async fn score(server: &TestServer, token: &str) -> Result<(f64, Vec<String>), String> {
    score_of(source(), server, token).await
}

async fn score_of(source: HttpMetricSource, server: &TestServer, token: &str) -> Result<(f64, Vec<String>), String> {
    let observed = source.scores("quality", &api(server, token)).await;
    let measured = observed.map(|observed| observed.measured).map_err(String::from);
    measured.map(|measured| (measured.value.get(), measured.warnings)).map_err(|why| why.replace(&server.url, "URL"))
}

fn api(server: &TestServer, token: &str) -> SessionApi {
    SessionApi {
        url: format!("{}/", server.url),
        token: token.to_owned(),
        namespace: "prod".to_owned(),
        agent: "support".to_owned(),
        since: "2026-01-01T12:00:00Z".parse().unwrap(),
    }
}

fn session(id: &str, variant: &str) -> Value {
    json!({"id": id, "variant": variant})
}

fn result(session: &str, score: Value, passed: bool) -> Value {
    json!({"sessionId": session, "score": score, "passed": passed, "createdAt": "2026-01-01T12:30:00.5Z"})
}

#[tokio::test]
async fn only_sessions_of_the_candidate_count() {
    let sessions = vec![session("a", "candidate"), session("b", "candidate"), session("c", "stable")];
    let results = vec![
        result("a", json!(1), true),
        result("b", json!(0.5), false),
        result("b", Value::Null, true),
        result("c", json!(0), false),
        result("of-another-rollout", json!(0), false),
    ];
    let server = session_api(sessions, results).await;
    assert_eq!(score(&server, "secret").await, Ok((0.75, vec!["1 session failed: b".to_owned()])));
    let denied = "session-api at URL/: HTTP status 401 Unauthorized".to_owned();
    assert_eq!(score(&server, "another").await, Err(denied));
}

#[tokio::test]
async fn explanations_are_quoted_only_on_request() {
    let mut failed = result("a", json!(0), false);
    failed["details"] = json!({"explanation": "Quotes the\naddress of the user."});
    let server = session_api(vec![session("a", "candidate")], vec![failed]).await;
    let ids = "1 session failed: a".to_owned();
    assert_eq!(score(&server, "secret").await, Ok((0.0, vec![ids.clone()])));
    let quoting = source().with_explanations(Explanations::Quoted);
    let why = "a: Quotes the address of the user.".to_owned();
    assert_eq!(score_of(quoting, &server, "secret").await, Ok((0.0, vec![ids, why])));
}

#[tokio::test]
async fn the_error_for_a_wrong_address_has_the_address() {
    let other = TestServer::always(json_response("200 OK", &json!({"status": "success"}))).await;
    let why = "URL/ is not a session-api: the response has no sessions".to_owned();
    assert_eq!(score(&other, "secret").await, Err(why));
}

#[tokio::test]
async fn a_missing_score_is_an_error_and_a_score_of_zero_is_not() {
    let missing = Err("evaluation \"quality\" has no score for the candidate yet".to_owned());
    let sessions = || vec![session("a", "candidate"), session("b", "stable")];
    for results in [vec![], vec![result("b", json!(1), true)], vec![result("a", Value::Null, false)]] {
        assert_eq!(score(&session_api(sessions(), results).await, "secret").await, missing);
    }
    let zero = session_api(sessions(), vec![result("a", json!(0), true)]).await;
    assert_eq!(score(&zero, "secret").await, Ok((0.0, Vec::new())));
}

#[tokio::test]
async fn a_failed_judge_gives_no_score() {
    let sessions = || vec![session("a", "candidate"), session("b", "candidate")];
    for (given, details) in [
        (json!(0), json!({"explanation": "judge error: 429 Too Many Requests"})),
        (json!(0), json!({"explanation": "judge_provider not found in metadata"})),
        (json!(0.5), json!({"explanation": "Could not parse judge response"})),
        (json!(0), json!({"error": "invalid parameter"})),
        (Value::Null, json!({"error": "timeout"})),
    ] {
        let mut unjudged = result("b", given, false);
        unjudged["details"] = details;
        let server = session_api(sessions(), vec![result("a", json!(1), true), unjudged.clone()]).await;
        let warning = "the evaluation failed to score 1 result; check its judge";
        assert_eq!(score(&server, "secret").await, Ok((1.0, vec![warning.to_owned()])));
        let error = score(&session_api(sessions(), vec![unjudged]).await, "secret").await.unwrap_err();
        assert!(error.contains("has no score") && error.ends_with(warning), "{error}");
    }
}

#[tokio::test]
async fn all_pages_are_read_until_the_results_are_too_old() {
    let sessions = (0..250).map(|i| session(&format!("s{i:03}"), "candidate")).collect();
    let mut results: Vec<Value> = (0..250).map(|i| result(&format!("s{i:03}"), json!(1), i % 10 > 0)).collect();
    results.push(json!({"sessionId": "s000", "score": 0, "createdAt": "2025-12-31T00:00:00Z"}));
    results.extend((0..500).map(|_| result("s000", json!(0), false)));
    let server = session_api(sessions, results).await;
    let failed = "25 sessions failed: s000, s010, s020, s030, s040 and 20 more".to_owned();
    assert_eq!(score(&server, "secret").await, Ok((1.0, vec![failed])));
    assert_eq!(server.requests().len(), 6);
}

#[tokio::test]
async fn each_session_is_one_sample_and_test_conversations_are_none() {
    let sessions = vec![session("a", "candidate"), session("b", "candidate"), session("t", "test")];
    let results = [("a", 1.0), ("a", 1.0), ("a", 0.25), ("b", 0.25), ("t", 0.0)];
    let server = session_api(sessions, results.map(|(id, score)| result(id, json!(score), true)).into()).await;
    let (namespace, agent, since) = ("prod".to_owned(), "support".to_owned(), "2026-01-01T12:00:00Z".parse().unwrap());
    let api = SessionApi { url: server.url.clone(), token: "secret".to_owned(), namespace, agent, since };
    let observed = source().scores("quality", &api).await.unwrap();
    let samples = observed.details.samples.unwrap();
    assert_eq!((observed.measured.value.get(), samples.count(), samples.mean()), (0.625, 2.0, 0.5));
}

#[tokio::test]
async fn the_sessions_of_both_versions_are_known_with_their_times() {
    let sessions = vec![session("a", "candidate"), session("b", "stable"), session("c", "test")];
    let mut results =
        Vec::from_iter([("a", 1), ("b", 1), ("c", 0), ("b", 0)].map(|(id, score)| result(id, json!(score), true)));
    results[3]["createdAt"] = "2026-01-01T12:10:00Z".into();
    let server = session_api(sessions, results).await;
    let found = source().scores("quality", &api(&server, "secret")).await.unwrap().details.sessions;
    let found = Vec::from_iter(found.iter().map(|it| format!("{:?} {} {}", it.side, it.at.strftime("%R"), it.score)));
    assert_eq!(found, ["Candidate 12:30 1", "Stable 12:10 0.5"]);
}
