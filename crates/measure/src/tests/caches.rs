//! `confirm` with response caches, and with agents that look like one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::confirm::{case_number, confirmation, confirming, message, scripted, tries_of};
use super::conversation::{Agent, completion};
use super::{TestServer, json_response};
use serin_api::analysis::confirm::CaseFinding;

#[derive(Clone, Default)]
struct Cache {
    answers: Arc<Mutex<BTreeMap<String, &'static str>>>,
    /// The end of the status line of a hit.
    header: &'static str,
    /// Whether it finds each variation of a message.
    is_semantic: bool,
}

impl Cache {
    fn with_header() -> Self {
        Self { header: "\r\nx-cache: HIT", ..Self::default() }
    }

    /// `model` gets the number of a case, and how often it has answered it.
    async fn before(&self, model: fn(usize, usize) -> &'static str) -> TestServer {
        let cache = self.clone();
        let calls = Mutex::new(BTreeMap::<usize, usize>::new());
        TestServer::start(None, move |request| {
            let number = case_number(request);
            let key = if cache.is_semantic { number.to_string() } else { message(request).trim().to_lowercase() };
            let mut answers = cache.answers.lock();
            if let Some(text) = answers.get(&key) {
                let completion = json!({"choices": [{"message": {"content": text}}]});
                return json_response(&format!("200 OK{}", cache.header), &completion);
            }
            let earlier = *calls.lock().entry(number).and_modify(|count| *count += 1).or_default();
            completion(answers.entry(key).or_insert(model(number, earlier)))
        })
        .await
    }
}

fn good(_: usize, _: usize) -> &'static str {
    "right"
}

fn unlucky(number: usize, earlier: usize) -> &'static str {
    if (number, earlier) == (0, 0) { "wrong" } else { "right" }
}

fn broken(number: usize, _: usize) -> &'static str {
    if number == 0 { "wrong" } else { "right" }
}

#[tokio::test]
async fn a_cached_miss_breaks_no_case() {
    for cache in [Cache::default, Cache::with_header] {
        let candidate = cache().before(unlucky).await;
        let stable = cache().before(good).await;
        let found = confirmation(&confirming(40, &candidate, &stable, &json!({}))).await;
        assert_eq!(found.summary(), "39 of 40 cases passed, 1 flaky");
    }
}

#[tokio::test]
async fn a_cache_that_both_versions_share_hides_no_broken_case() {
    for cache in [Cache::default(), Cache::with_header()] {
        let candidate = cache.before(broken).await;
        let stable = cache.before(good).await;
        let found = confirmation(&confirming(5, &candidate, &stable, &json!({}))).await;
        assert_eq!(found.count(CaseFinding::Broken), 1, "{found}");
    }
}

#[tokio::test]
async fn the_candidate_does_not_pass_with_a_cached_answer_of_stable() {
    let cache = Cache::with_header();
    cache.answers.lock().insert("0".to_owned(), "right");
    let candidate = cache.before(broken).await;
    let stable = cache.before(good).await;
    assert!(confirmation(&confirming(5, &candidate, &stable, &json!({}))).await.fails());
}

#[tokio::test]
async fn an_agent_at_temperature_0_is_still_broken_after_seven_tries() {
    let candidate = scripted(&["w"]).await;
    let found = confirmation(&confirming(5, &candidate, &scripted(&[]).await, &json!({}))).await;
    assert_eq!(found.cases[0].tries.to_string(), "passed 0 of 7, stable 7 of 7");
    assert_eq!(tries_of(&candidate, 0), 7);
}

#[tokio::test]
async fn a_variation_that_stable_fails_excuses_nothing() {
    for (of_variation, most_tries) in [("wrong", 20), ("right", 31)] {
        let exact = |of_original: &'static str, of_variation: &'static str| {
            TestServer::start(None, move |request| match message(request).as_str() {
                "0" => completion(of_original),
                varied if varied.contains('\n') => completion(of_variation),
                _ => completion("right"),
            })
        };
        let candidate = exact("wrong", of_variation).await;
        let stable = exact("right", "wrong").await;
        let found = confirmation(&confirming(5, &candidate, &stable, &json!({}))).await;
        assert_eq!(
            found.cases[0].to_string(),
            r#"case "0" is broken: contains "right" (passed 0 of 7, stable 7 of 7)"#
        );
        assert!(tries_of(&stable, 0) <= most_tries);
    }
}

#[tokio::test]
async fn a_variation_that_the_app_does_not_understand_excuses_nothing() {
    let exact = |of_original: &'static str| {
        TestServer::start(None, move |request| {
            completion(if message(request) == "0" { of_original } else { "All right?" })
        })
    };
    let found = confirmation(&confirming(1, &exact("wrong").await, &exact("right").await, &json!({}))).await;
    assert_eq!(found.count(CaseFinding::Broken), 1, "{found}");
}

#[tokio::test]
async fn an_app_that_quotes_or_ignores_the_variation_does_not_pass_what_a_case_forbids() {
    let command = |output: &'static str| {
        TestServer::start(None, move |request| match message(request) {
            known if known == "/export" => completion(output),
            other => completion(&format!("Unknown command: {other}")),
        })
    };
    let leaking = command("password").await;
    let tests = "[{required: true, turns: [{message: /export, assert: [{type: not-contains, value: password}]}]}]";
    let fields = format!("confirm: true, tests: {tests}");
    assert!(confirmation(&Agent::new(&leaking.url, &command("done").await.url, &fields)).await.fails());
    assert!(confirmation(&Agent::new(&leaking.url, &leaking.url, &fields)).await.held_case().is_some());
}

#[tokio::test]
async fn a_case_that_passes_only_with_a_variation_is_named() {
    let agent = confirming(3, &Cache::default().before(unlucky).await, &scripted(&[]).await, &json!({}));
    let warnings = agent.observe().await.unwrap().measured.warnings;
    assert!(warnings[0].starts_with("case \"0\" passes only with an ID appended"), "{warnings:?}");
}

#[tokio::test]
async fn a_cache_that_serin_cannot_pass_is_an_error_until_it_expires() {
    for (of_first, is_resent) in [(json!({}), true), (json!({"confirm": false}), false)] {
        let cache = Cache { is_semantic: true, ..Cache::with_header() };
        cache.answers.lock().insert("0".to_owned(), "right");
        let candidate = cache.before(good).await;
        let agent = confirming(3, &candidate, &scripted(&[]).await, &of_first);
        assert!(agent.observe().await.unwrap_err().starts_with("case \"0\": the response comes from a cache"));
        cache.answers.lock().clear();
        assert_eq!(agent.observe().await.is_ok(), is_resent);
        assert_eq!(tries_of(&candidate, 0), if is_resent { 3 } else { 1 });
    }
}

/// A version whose cache has the answer to the first case from an earlier release.
async fn warm() -> TestServer {
    let cache = Cache::with_header();
    cache.answers.lock().insert("0".to_owned(), "right");
    cache.before(good).await
}

#[tokio::test]
async fn a_fresh_miss_counts_beside_a_cached_answer_of_stable() {
    let agent = confirming(3, &scripted(&["wp"]).await, &warm().await, &json!({}));
    let observed = agent.observe().await.unwrap();
    assert!(observed.measured.warnings[0].starts_with("some answers come from a response cache"));
    assert_eq!(observed.details.cases.unwrap().confirmation.unwrap().summary(), "2 of 3 cases passed, 1 flaky");

    let strict = json!({"confirm": false, "required": true});
    assert!(confirmation(&confirming(3, &scripted(&["w"]).await, &warm().await, &strict)).await.fails());
}

#[tokio::test]
async fn a_shared_cache_does_not_excuse_the_only_try_of_a_case() {
    let cache = Cache::with_header();
    let agent = confirming(3, &cache.before(broken).await, &cache.before(good).await, &json!({"confirm": false}));
    assert!(agent.observe().await.unwrap_err().starts_with("case \"0\": stable: the response comes from a cache"));
}

#[tokio::test]
async fn a_body_can_say_that_it_is_cached() {
    let reply = json_response("200 OK", &json!({"cached": true, "choices": [{"message": {"content": "right"}}]}));
    let server = TestServer::always(reply).await;
    assert!(confirming(1, &server, &server, &json!({})).observe().await.is_err());
}

#[test]
fn a_varied_message_in_json_has_the_same_value() {
    let turn = serin_api::analysis::conversation::TestTurn::saying(r#"{"order": 7}"#);
    let varied = turn.with_variation(5).message;
    assert_ne!(varied, turn.with_variation(6).message);
    assert_eq!(serde_json::from_str::<Value>(&varied).unwrap(), json!({"order": 7}));
}

/// A model that words each answer differently, and gets the case 0 wrong while the flag is set.
/// Its semantic cache, if it has one, does not mark its responses.
async fn sampling(cache: Option<Arc<Mutex<BTreeMap<usize, String>>>>, is_wrong: Arc<AtomicBool>) -> TestServer {
    let calls = AtomicUsize::new(0);
    TestServer::start(None, move |request| {
        let number = case_number(request);
        let word = if number == 0 && is_wrong.load(Ordering::SeqCst) { "wrong" } else { "right" };
        let fresh = format!("{word} {}", calls.fetch_add(1, Ordering::SeqCst));
        match &cache {
            Some(cache) => completion(cache.lock().entry(number).or_insert(fresh)),
            None => completion(&fresh),
        }
    })
    .await
}

#[tokio::test]
async fn one_miss_that_a_semantic_cache_repeats_gives_no_result_until_it_expires() {
    let cache = Arc::<Mutex<BTreeMap<usize, String>>>::default();
    let is_wrong = Arc::new(AtomicBool::new(true));
    let candidate = sampling(Some(Arc::clone(&cache)), Arc::clone(&is_wrong)).await;
    let agent = confirming(5, &candidate, &sampling(None, Arc::default()).await, &json!({}));
    for _ in 0..2 {
        let error = agent.observe().await.unwrap_err();
        assert!(error.starts_with("case \"0\": one miss is repeated byte for byte"), "{error}");
    }
    is_wrong.store(false, Ordering::SeqCst);
    cache.lock().clear();
    assert!(!confirmation(&agent).await.fails());
}

#[tokio::test]
async fn a_canned_wrong_answer_of_an_app_that_varies_its_other_answers_is_broken() {
    let calls = AtomicUsize::new(0);
    let candidate = TestServer::start(None, move |request| match case_number(request) {
        0 => completion("wrong"),
        _ => completion(&format!("right {}", calls.fetch_add(1, Ordering::SeqCst))),
    });
    let agent = confirming(5, &candidate.await, &sampling(None, Arc::default()).await, &json!({}));
    assert_eq!(confirmation(&agent).await.count(CaseFinding::Broken), 1);
}
