//! `confirm`, with servers whose answers depend on the case and on the try.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::conversation::{Agent, body, completion};
use super::pairwise::{choice, compared, judge};
use super::{Reply, TestServer, json_response};
use serin_api::analysis::confirm::{CaseFinding, ExcessKind};
use serin_measurement::confirmation::Confirmation;
use serin_measurement::request::ConversationPurpose;

pub(super) fn case_number(request: &str) -> usize {
    message(request).lines().next().unwrap().parse().unwrap()
}

pub(super) fn message(request: &str) -> String {
    body(request)["messages"][0]["content"].as_str().unwrap().to_owned()
}

/// `script` gets the number of a case. Its letters are the replies to the tries, and the last one
/// repeats: a pass, a wrong answer, a server error, a rate limit, or a closed connection.
pub(super) async fn version(script: impl Fn(usize) -> &'static str + Send + Sync + 'static) -> TestServer {
    let tries = Mutex::new(BTreeMap::<usize, usize>::new());
    TestServer::start(None, move |request| {
        let number = case_number(request);
        let earlier = *tries.lock().entry(number).and_modify(|count| *count += 1).or_default();
        match script(number).chars().take(earlier + 1).last().unwrap() {
            'p' => completion(&format!("right {number}")),
            'w' => completion("wrong"),
            'e' => json_response("500 Internal Server Error", &json!({})),
            'r' => json_response("429 Too Many Requests\r\nretry-after: 600", &json!({})),
            _ => Reply::Close,
        }
    })
    .await
}

/// A version with these `scripts` for its first cases, which passes all others.
pub(super) async fn scripted(scripts: &[&'static str]) -> TestServer {
    let scripts = scripts.to_vec();
    version(move |number| scripts.get(number).unwrap_or(&"p")).await
}

/// The field `tests`. The first case also has the fields `of_first`.
pub(super) fn tests(count: usize, of_first: &Value) -> String {
    let case = |number: usize| json!({"turns": [{"message": number.to_string(), "assert": [{"type": "contains", "value": "right"}]}]});
    let mut tests = Value::from_iter((0..count).map(case));
    json_patch::merge(&mut tests[0], of_first);
    format!("tests: {tests}")
}

pub(super) fn confirming(count: usize, candidate: &TestServer, stable: &TestServer, of_first: &Value) -> Agent {
    Agent::new(&candidate.url, &stable.url, &format!("confirm: true, {}", tests(count, of_first)))
}

pub(super) async fn confirmation(agent: &Agent) -> Confirmation {
    *agent.observe().await.unwrap().details.cases.unwrap().confirmation.unwrap()
}

pub(super) fn tries_of(server: &TestServer, number: usize) -> usize {
    server.requests().iter().filter(|request| case_number(request) == number).count()
}

#[tokio::test]
async fn each_finding_is_named_with_its_counts() {
    let candidate = scripted(&["w", "ep", "w", "p"]).await;
    let stable = scripted(&["p", "p", "w", "e"]).await;
    let found = confirmation(&confirming(20, &candidate, &stable, &json!({}))).await;
    assert_eq!(
        Vec::from_iter(found.cases.iter().map(ToString::to_string)),
        [
            r#"case "0" is broken: contains "right" (passed 0 of 7, stable 7 of 7)"#,
            r#"case "2" is failing on both: contains "right" (passed 0 of 7, stable 0 of 7)"#,
            r#"case "1" is flaky: no answer: HTTP status 500 Internal Server Error (passed 2 of 3, stable 3 of 3)"#,
            r#"case "3" is fixed (passed 7 of 7, stable 0 of 7)"#,
        ]
    );
    assert_eq!(found.summary(), "16 of 20 cases passed, 1 broken, 1 failing on both, 1 flaky, 1 fixed");
    assert!(found.fails());
    assert_eq!([tries_of(&candidate, 4), tries_of(&stable, 4)], [1, 1]);
    let requests = [candidate.requests(), stable.requests()].concat();
    let ids = requests.iter().flat_map(|request| request.lines()).filter(|line| line.starts_with("x-serin-test"));
    assert_eq!(BTreeSet::from_iter(ids).len(), requests.len());
}

#[tokio::test]
async fn flaky_cases_and_shared_failures_do_not_lower_the_value() {
    let candidate = scripted(&["wwp", "w", "e"]).await;
    let stable = scripted(&["p", "w", "e"]).await;
    let observed = confirming(4, &candidate, &stable, &json!({"required": true})).observe().await.unwrap();
    assert_eq!((observed.measured.value.get(), observed.details.required.unwrap().passed), (1.0, 1));
}

#[tokio::test]
async fn the_required_cases_do_not_pass_while_one_fails_on_both() {
    let server = scripted(&["w"]).await;
    let cases = tests(3, &json!({})).replace(r#"{"turns""#, r#"{"required":true,"turns""#);
    let details =
        Agent::new(&server.url, &server.url, &format!("confirm: true, {cases}")).observe().await.unwrap().details;
    assert!(details.cases.unwrap().confirmation.unwrap().held_case().is_some());
    assert_eq!(details.required, None);
}

#[tokio::test]
async fn the_repeats_stop_at_the_first_broken_case() {
    let candidate = version(|_| "w").await;
    let stable = scripted(&[]).await;
    let mut agent = confirming(30, &candidate, &stable, &json!({}));
    agent.request.query.concurrency = 1;
    assert_eq!(confirmation(&agent).await.summary(), "0 of 30 cases passed, 1 broken, 29 undecided");
    assert_eq!(candidate.requests().len(), 30 + 6);
}

#[tokio::test]
async fn repeats_do_not_hide_a_candidate_that_fails_a_little_everywhere() {
    for (script, cases, kind) in [
        ("wp", 10, Some(ExcessKind::FirstTries)),
        ("eep", 7, Some(ExcessKind::Answers)),
        ("wwp", 7, Some(ExcessKind::AllTries)),
        ("wp", 4, None),
    ] {
        let candidate = scripted(&vec![script; cases]).await;
        let found = confirmation(&confirming(30, &candidate, &scripted(&[]).await, &json!({}))).await;
        assert_eq!((found.excess.map(|excess| excess.kind), found.fails()), (kind, kind.is_some()), "{found}");
    }
}

#[tokio::test]
async fn a_small_suite_gets_more_tries_while_the_candidate_is_behind() {
    for (cases, first, others, fails, most_tries) in [
        (5, "eppeppeppeppeppeppep", "ppeppeppeppeppeppepp", true, 50),
        (5, "wppwppwppwppwppwppwp", "ppwppwppwppwppwppwpp", true, 50),
        (5, "ep", "p", false, 35),
        (1, "ep", "p", false, 20),
        (40, "ep", "p", false, 42),
    ] {
        let candidate = version(move |number| if number == 0 { first } else { others }).await;
        let found = confirmation(&confirming(cases, &candidate, &scripted(&[]).await, &json!({}))).await;
        assert!(found.fails() == fails && candidate.requests().len() <= most_tries, "{first}: {found}");
    }
}

#[tokio::test]
async fn a_case_without_confirm_runs_once_and_one_miss_of_a_required_one_fails() {
    for (required, of_candidate, of_stable, finding, fails) in [
        (true, "wp", "p", CaseFinding::Failed, true),
        (true, "wp", "w", CaseFinding::Failed, true),
        (true, "ep", "e", CaseFinding::Unanswered, false),
        (false, "ep", "e", CaseFinding::Unanswered, false),
        (false, "wp", "p", CaseFinding::Failed, false),
        (false, "wp", "w", CaseFinding::FailingOnBoth, false),
    ] {
        let candidate = scripted(&[of_candidate]).await;
        let stable = scripted(&[of_stable]).await;
        let mut agent = confirming(3, &candidate, &stable, &json!({"required": required, "confirm": false}));
        let found = confirmation(&agent).await;
        assert_eq!((found.cases[0].finding, found.fails()), (finding, fails), "{found}");
        assert_eq!(found.held_case().is_some(), finding == CaseFinding::Unanswered);
        agent.request.purpose = ConversationPurpose::StableBesideCandidate { messages: 3 };
        agent.observe().await.unwrap();
        assert_eq!([tries_of(&candidate, 0), tries_of(&stable, 0)], [1, 1]);
    }
}

/// Versions that reply with `outage` to the cases from `first`, until the flag is set. The
/// candidate breaks the case 9.
async fn in_outage(first: usize, outage: &'static str) -> (Agent, TestServer, Arc<AtomicBool>) {
    let has_ended = Arc::new(AtomicBool::new(false));
    let start = |of_last| {
        let has_ended = Arc::clone(&has_ended);
        version(move |number| match number {
            _ if number >= first && !has_ended.load(Ordering::SeqCst) => outage,
            9 => of_last,
            _ => "p",
        })
    };
    let candidate = start("w").await;
    let stable = start("p").await;
    (confirming(10, &candidate, &stable, &json!({"confirm": false})), candidate, has_ended)
}

#[tokio::test]
async fn an_outage_is_an_error_that_costs_little_and_hides_no_broken_case() {
    for (first, outage, error) in [
        (0, "e", "neither version answers: HTTP status 500"),
        (6, "e", "neither version answers: HTTP status 500"),
        (9, "r", "HTTP status 429"),
    ] {
        let (agent, candidate, has_ended) = in_outage(first, outage).await;
        assert!(agent.observe().await.unwrap_err().contains(error), "{outage}");
        let before = candidate.requests().len();
        assert!(agent.observe().await.unwrap_err().contains(error), "{outage}");
        assert!(candidate.requests().len() < before + 10, "{outage}");
        has_ended.store(true, Ordering::SeqCst);
        assert_eq!(confirmation(&agent).await.count(CaseFinding::Broken), 1, "{outage}");
        assert_eq!(tries_of(&candidate, 0), 1);
    }
}

#[tokio::test]
async fn most_cases_that_fail_on_both_give_a_result_and_hide_no_broken_case() {
    let stable = scripted(&["w"; 8]).await;
    let found = confirmation(&confirming(10, &scripted(&["w"; 8]).await, &stable, &json!({}))).await;
    assert_eq!((found.fails(), found.count(CaseFinding::FailingOnBoth)), (false, 8));
    let stable = scripted(&["w"; 8]).await;
    assert!(confirmation(&confirming(10, &scripted(&["w"; 9]).await, &stable, &json!({}))).await.fails());
}

#[tokio::test]
async fn an_outage_during_the_repeats_only_interrupts_them() {
    let agent = confirming(5, &scripted(&["wweeeew"]).await, &scripted(&["ppeeeep"]).await, &json!({}));
    assert!(agent.observe().await.unwrap_err().contains("neither version answers"));
    assert_eq!(confirmation(&agent).await.cases[0].tries.to_string(), "passed 0 of 7, stable 7 of 7");
}

#[tokio::test]
async fn no_network_policy_is_suspected_once_stable_has_responded() {
    let agent = confirming(5, &scripted(&["wc"]).await, &scripted(&["pc"]).await, &json!({}));
    let error = agent.observe().await.unwrap_err();
    assert!(error.contains("neither version answers") && !error.contains("portForward"), "{error}");
}

#[tokio::test]
async fn a_rate_limit_of_stable_stops_the_repeats() {
    let stable = scripted(&["r"]).await;
    let agent = confirming(5, &scripted(&["w"]).await, &stable, &json!({}));
    assert!(agent.observe().await.unwrap_err().contains("stable: HTTP status 429"));
    assert_eq!(tries_of(&stable, 0), 1);
}

#[tokio::test]
async fn a_case_that_may_crash_stable_is_not_repeated_for_a_candidate_that_passes_it() {
    let stable = scripted(&["c"]).await;
    assert!(!confirmation(&confirming(3, &scripted(&[]).await, &stable, &json!({}))).await.fails());
    assert_eq!(tries_of(&stable, 0), 1);
}

#[tokio::test]
async fn a_stable_version_that_is_down_blocks_no_fix_and_excuses_no_failure() {
    for (cases, script) in [(3, "c"), (3, "e"), (30, "e")] {
        let stable = version(move |_| script).await;
        let observed = confirming(cases, &scripted(&[]).await, &stable, &json!({})).observe().await.unwrap();
        assert!(observed.measured.warnings[0].starts_with("stable has answered no case"));
        assert!(stable.requests().len() <= 16);

        let mut agent = confirming(cases, &scripted(&["w"]).await, &stable, &json!({"required": true}));
        assert!(agent.observe().await.unwrap_err().contains("serin promote --after-tests"));
        agent.request.is_stable_optional = true;
        assert!(confirmation(&agent).await.fails());
    }
}

#[tokio::test]
async fn without_stable_a_case_fails_if_it_keeps_failing() {
    let first = scripted(&["w", "ep", "cp", "e"]).await;
    let mut agent = confirming(4, &first, &first, &json!({}));
    agent.request.purpose = ConversationPurpose::FirstVersion;
    assert_eq!(agent.observe().await.unwrap().measured.value.get(), 0.5);
    let found = confirmation(&agent).await;
    assert_eq!(found.cases[0].to_string(), r#"case "0" failed: contains "right" (passed 0 of 7)"#);
}

#[tokio::test]
async fn beside_pairwise_one_question_without_an_answer_fails_and_lost_pairs_are_not_repeated() {
    let candidate = scripted(&["e", "w", "ep"]).await;
    let stable = scripted(&["p", "p", "ep"]).await;
    let mut agent = compared(20, [&candidate, &stable, &judge(|_, first| choice(first != "wrong")).await]);
    agent.request.query.confirms = true;
    assert_eq!(confirmation(&agent).await.summary(), "18 of 20 cases passed, 1 broken, 1 flaky");
    assert_eq!(agent.observe().await.unwrap().details.pairwise.unwrap().tally.losses, 2);
    assert_eq!(tries_of(&candidate, 1), 1);
}
