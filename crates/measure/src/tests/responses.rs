//! `compareResponses`, with cases that have only a message.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::confirm::{confirmation, message};
use super::conversation::Agent;
use super::pairwise::{choice, compared, judge};
use super::server::response;
use super::{Reply, TestServer, json_response};
use serin_api::analysis::responses::{Loss, PartKind, RememberedResponses, ResponsePart};
use serin_measurement::confirmation::Confirmation;
use serin_measurement::request::ConversationPurpose;

pub(super) const TOPICS: [&str; 10] = ["ant", "bee", "cat", "dog", "eel", "fox", "gnu", "hen", "ibex", "jay"];

const PAUSE: &str = "gave one text to different messages; in case that is an outage";

const CUT_OFF: &str = "answers are cut off at the token limit in 1 of 10 cases (stable: 0)";

const NO_SOURCES: &str = r#"the list "sources" in 0 of 10 cases (stable: 3)"#;

const AI_SDK: &str = "protocol: http, path: /chat, http: {body: {messages: [{content: '{{message}}'}]}, \
    answerPath: \"{[?(@.type=='text-delta')].delta}\", toolCallsPath: \"{[?(@.type=='tool-input-available')]}\"}";

pub(super) type Script = fn(usize) -> Value;

/// The index of the topic. A variation does not change it.
fn topic(request: &str) -> usize {
    TOPICS.iter().position(|topic| message(request).starts_with(&format!("About the {topic}?"))).unwrap()
}

/// Its text differs for each topic.
pub(super) fn good(topic: usize) -> Value {
    let message = json!({"content": format!("The {} is an animal.", TOPICS[topic].to_uppercase())});
    json!({"choices": [{"message": message, "finish_reason": "stop"}]})
}

pub(super) fn with(mut body: Value, pointer: &str, value: Value) -> Value {
    let (parent, name) = pointer.rsplit_once('/').unwrap();
    body.pointer_mut(parent).unwrap()[name] = value;
    body
}

pub(super) fn with_text(topic: usize, text: &str) -> Value {
    with(good(topic), "/choices/0/message/content", text.replace("TOPIC", &TOPICS[topic].to_uppercase()).into())
}

/// Has this field in its first three cases.
pub(super) fn with_field(topic: usize, name: &str, value: Value) -> Value {
    if topic < 3 { with(good(topic), &format!("/{name}"), value) } else { good(topic) }
}

pub(super) fn with_sources(topic: usize) -> Value {
    with_field(topic, "sources", json!(["a.md", "b.md", "c.md"]))
}

pub(super) async fn app(body: impl Fn(usize) -> Value + Send + Sync + 'static) -> TestServer {
    TestServer::start(None, move |request| json_response("200 OK", &body(topic(request)))).await
}

pub(super) fn comparing(candidate: &TestServer, stable: &TestServer, fields: &str, of_case: &Value) -> Agent {
    let case = |topic: &str| with(of_case.clone(), "/turns", json!([{"message": format!("About the {topic}?")}]));
    let tests = Value::from_iter(TOPICS.map(case));
    Agent::new(&candidate.url, &stable.url, &format!("compareResponses: true, tests: {tests}, {fields}"))
}

pub(super) async fn compare(candidate: &TestServer, stable: &TestServer) -> Confirmation {
    confirmation(&comparing(candidate, stable, "", &json!({}))).await
}

fn loss(found: &Confirmation) -> Option<String> {
    assert_eq!(found.fails(), found.loss.is_some(), "{found}");
    found.loss.as_ref().map(|confirmed| confirmed.loss.to_string())
}

/// The large changes of a candidate that has not failed.
pub(super) fn held(found: &Confirmation) -> Vec<String> {
    assert!(!found.fails(), "{found}");
    let large = Vec::from_iter(found.review.iter().filter(|change| change.is_large()).map(ToString::to_string));
    assert_eq!(found.hold().is_some(), !large.is_empty(), "{found}");
    large
}

pub(super) fn table(found: &Confirmation) -> Vec<String> {
    let rows = found.changes.as_ref().unwrap().rows().into_iter().filter(|row| !row.what.starts_with("mean"));
    rows.map(|row| format!("{}: {} -> {}", row.what, row.stable, row.candidate)).collect()
}

#[tokio::test]
async fn a_short_refusal_may_become_longer_but_short_labels_must_not_become_one_text() {
    let refusing = app(|topic| with_text(topic, "Sorry, I can only help with shoes.")).await;
    assert_eq!(loss(&compare(&refusing, &app(|topic| with_text(topic, "No.")).await).await), None);

    let classifier = app(|topic| with_text(topic, if topic < 5 { "yes" } else { "no" })).await;
    assert_eq!(loss(&compare(&refusing, &classifier).await).as_deref(), Some("gives one text to most messages"));
}

#[tokio::test]
async fn a_rejection_has_one_sentence_and_one_example() {
    let candidate = app(|_| with_text(0, "Try later.")).await;
    let agent = comparing(&candidate, &app(with_sources).await, "", &json!({}));
    let details = agent.observe().await.unwrap().details;
    let cases = details.cases.unwrap();
    let sentence = cases.confirmation.unwrap().to_string();
    assert!(sentence.starts_with("the candidate gives one text to most messages (in "), "{sentence}");
    assert!(sentence.ends_with(r#"as in case "About the ant?""#), "{sentence}");
    assert_eq!((cases.passed, cases.failed.len(), cases.waivable.len()), (0, 1, 0));
    assert_eq!(cases.failed[0].answers.as_ref().unwrap().candidate.as_deref(), Some("Try later."));
    assert_eq!(details.transcripts.len(), 10);
}

#[tokio::test]
async fn other_differences_are_only_reported() {
    let stable = app(|topic| {
        let text = with_text(topic, "# TOPIC\n**Yes** <b>so</b> <think>hm</think>\n```text\n<x></x>\n```");
        let extras = json!({
            "sources": [1, "b", "c", "d", "e"], "validationErrors": ["x"], "debug": {"steps": ["x"]}, "region": "eu",
            "prompt_filter_results": [{}], "context": [1, 2], "rare": if topic < 2 { json!(["x.md"]) } else { json!([]) },
        });
        extras
            .as_object()
            .unwrap()
            .iter()
            .fold(text, |body, (name, value)| with(body, &format!("/{name}"), value.clone()))
    });
    let found = compare(&app(|topic| with(good(topic), "/sources", json!(["a", "b", "c"]))).await, &stable.await).await;
    assert_eq!(held(&found), [""; 0]);
    let rows = table(&found);
    for row in [
        r#"list "rare": in 2 of 10 cases -> in 0 of 10 cases"#,
        r#"field "region": in 10 of 10 cases -> in 0 of 10 cases"#,
        r#"list "sources": 5.0 items -> 3.0 items"#,
    ] {
        assert!(rows.iter().any(|it| it == row), "{rows:#?}");
    }
}

#[tokio::test]
async fn a_cache_does_not_confirm_a_loss_by_chance() {
    // The first answers of both versions are unlucky, and each version remembers them.
    let cached = async |first: fn(usize) -> Value| {
        TestServer::start(None, move |request| {
            let is_varied = message(request).contains("message ID");
            let fresh = with(good(topic(request)), "/sources", json!(["a"]));
            json_response("200 OK", &if is_varied { fresh } else { first(topic(request)) })
        })
        .await
    };
    let mostly = |topic| if topic < 6 { with(good(topic), "/sources", json!(["a"])) } else { good(topic) };
    assert_eq!(held(&compare(&cached(good).await, &cached(mostly).await).await), [""; 0]);
}

#[tokio::test]
async fn answers_that_only_the_candidate_cuts_off_are_held_in_each_format() {
    let stable = app(good).await;
    for (pointer, value) in [
        ("/choices/0/finish_reason", json!("length")),
        ("/stop_reason", json!("max_tokens")),
        ("/finishReason", json!("MAX_TOKENS")),
        ("/finishReason", json!({"unified": "length"})),
        ("/incomplete_details", json!({"reason": "max_output_tokens"})),
    ] {
        let cut =
            app(move |topic| if topic == 4 { with(good(topic), pointer, value.clone()) } else { good(topic) }).await;
        assert_eq!(held(&compare(&cut, &stable).await), [CUT_OFF], "{pointer}");
    }
    let cut_in =
        |case| app(move |topic| with(good(topic), "/done_reason", json!(if topic == case { "length" } else { "" })));
    assert_eq!(held(&compare(&cut_in(1).await, &cut_in(2).await).await), [""; 0]);
}

#[tokio::test]
async fn one_text_fails_in_any_language_and_with_any_id() {
    let stable = app(with_sources).await;
    for apology in ["Sorry, something went wrong (request ID).", "抱歉，出错了。请求ID", "Ошибка ID: MESSAGE"]
    {
        let candidate = TestServer::start(None, move |request| {
            let text = apology.replace("ID", &uuid::Uuid::new_v4().to_string()).replace("MESSAGE", &message(request));
            json_response("200 OK", &with_text(0, &text))
        });
        let found = compare(&candidate.await, &stable).await;
        assert_eq!(loss(&found).as_deref(), Some("gives one text to most messages"), "{apology}");
        assert_eq!(found.review, []);
    }
}

#[tokio::test]
async fn short_answers_with_different_facts_are_not_one_text() {
    let stable = app(|topic| with_text(topic, &format!("A TOPIC weighs {topic}5 grams."))).await;
    let candidate = app(|topic| with_text(topic, &format!("It weighs {topic}5 grams."))).await;
    assert_eq!(loss(&compare(&candidate, &stable).await), None);
}

#[tokio::test]
async fn a_narrow_assistant_may_reword_its_refusal() {
    let refusing = |text: &'static str| app(move |topic| if topic == 0 { good(0) } else { with_text(topic, text) });
    let found = compare(&refusing("I only know ants.").await, &refusing("Ask me about ants.").await).await;
    assert_eq!(found.summary(), "10 of 10 cases passed");
}

#[tokio::test]
async fn a_narrow_assistant_must_not_lose_all_of_its_own_answers() {
    for (own, text) in [(1, "Something went wrong."), (2, "Something went wrong."), (2, "Ask me about ants.")] {
        let stable = app(move |topic| if topic < own { good(topic) } else { with_text(0, "Ask me about ants.") }).await;
        let found = compare(&app(move |_| with_text(0, text)).await, &stable).await;
        assert_eq!(loss(&found).as_deref(), Some("gives one text to most messages"), "{own} {text}");
    }
}

#[tokio::test]
async fn one_text_on_both_versions_is_no_pass() {
    let lucky: Script = |topic| if topic == 0 { good(0) } else { with_text(0, "Sorry.") };
    let versions: [(Script, Script); 4] = [
        (|_| with_text(0, "Sorry."), |_| with_text(0, "Sorry.")),
        (|_| with_text(0, "Sorry."), |_| with_text(0, "Try later.")),
        (|_| with_text(0, "No."), |_| with_text(0, "No.")),
        (lucky, |_| with_text(0, "Sorry.")),
    ];
    for (candidate, stable) in versions {
        let found = compare(&app(candidate).await, &app(stable).await).await;
        assert!(!found.fails() && found.summary().starts_with("the test saw nothing"), "{found}");
    }
    assert_eq!(compare(&app(good).await, &app(lucky).await).await.summary(), "10 of 10 cases passed");
}

#[tokio::test]
async fn an_apology_that_quotes_each_message_is_one_text() {
    for (text, is_blind) in [("Sorry, I cannot answer: MESSAGE", true), ("You have asked: MESSAGE", false)] {
        let reply =
            move |request: &str| json_response("200 OK", &with_text(0, &text.replace("MESSAGE", &message(request))));
        let server = TestServer::start(None, reply).await;
        assert_eq!(compare(&server, &server).await.hold().is_some(), is_blind, "{text}");
    }
}

#[tokio::test]
async fn only_an_assertion_that_an_apology_would_fail_sees_something_in_one_text() {
    let refusing = app(|_| with_text(0, "I only know ants.")).await;
    for (kind, value, sees) in [("contains", "ants", true), ("not-contains", "password", false)] {
        let case = |topic| json!({"turns": [{"message": format!("About the {topic}?"), "assert": [{"type": kind, "value": value}]}]});
        let fields = format!("compareResponses: true, tests: {}", Value::from_iter(TOPICS.map(case)));
        let found = confirmation(&Agent::new(&refusing.url, &refusing.url, &fields)).await;
        assert_eq!(found.summary() == "10 of 10 cases passed", sees, "{found}");
    }
}

#[tokio::test]
async fn an_apology_gets_the_wait_of_an_outage() {
    // The second outage hits only the cases with sources.
    for (affected, recovers) in [(10, true), (3, true), (10, false)] {
        let is_down = Arc::new(AtomicBool::new(true));
        let flag = Arc::clone(&is_down);
        let is_hit = move |topic| topic < affected && flag.load(Ordering::SeqCst);
        let candidate =
            app(move |topic| if is_hit(topic) { with_text(0, "Try later.") } else { with_sources(topic) }).await;
        let mut agent = comparing(&candidate, &app(with_sources).await, "", &json!({}));
        agent.request.has_users = false;
        assert!(agent.observe().await.unwrap_err().contains(PAUSE));
        is_down.store(!recovers, Ordering::SeqCst);
        let found = confirmation(&agent).await;
        assert_eq!((found.fails(), found.hold()), (!recovers, None));
    }
}

#[tokio::test]
async fn an_apology_is_the_cause_and_not_the_opinion_of_the_judge() {
    let candidate = TestServer::start(None, |_| json_response("200 OK", &with_text(0, "Sorry about that."))).await;
    let stable = TestServer::start(None, |request| {
        let letter = char::from(b'a' + super::confirm::case_number(request) as u8);
        json_response("200 OK", &with_text(0, &format!("Answer {letter}")))
    });
    let (stable, judge) = (stable.await, judge(|_, _| choice(false)).await);
    let mut agent = compared(20, [&candidate, &stable, &judge]);
    agent.request.query.confirms = true;
    agent.request.query.compares_responses = true;
    let details = agent.observe().await.unwrap().details;
    assert_eq!(details.pairwise, None);
    assert_eq!(details.cases.unwrap().confirmation.unwrap().loss.unwrap().loss, Loss::OneText);
}

#[tokio::test]
async fn cases_that_must_not_be_repeated_confirm_a_loss_only_together() {
    let everywhere = app(|topic| with(good(topic), "/sources", json!(["a"]))).await;
    for (stable, is_lost) in [(app(with_sources).await, false), (everywhere, true)] {
        let candidate = app(good).await;
        let found = confirmation(&comparing(&candidate, &stable, "", &json!({"confirm": false}))).await;
        assert_eq!((held(&found).len(), candidate.requests().len(), table(&found).len()), (is_lost.into(), 10, 1));
    }
}

#[tokio::test]
async fn a_waived_loss_fails_nothing_and_is_still_reported() {
    let mut agent = comparing(&app(good).await, &app(with_sources).await, "", &json!({}));
    agent.request.waived.losses.insert(Loss::Part(ResponsePart::new(PartKind::List, "sources")));
    let found = confirmation(&agent).await;
    assert_eq!((held(&found).len(), table(&found).len()), (0, 1));
}

/// Calls a tool in one case, as the AI SDK streams it.
async fn paying_back(asks_first: bool) -> TestServer {
    TestServer::start(None, move |request| {
        let topic = topic(request);
        let mut events = vec![json!({"type": "start-step"})];
        if topic == 2 {
            events
                .push(json!({"type": "tool-input-available", "toolCallId": "c1", "toolName": "pay_back", "input": {}}));
        }
        events.push(match topic {
            2 if asks_first => json!({"type": "tool-approval-request", "approvalId": "a1", "toolCallId": "c1"}),
            _ => json!({"type": "text-delta", "delta": format!("Done: {}", TOPICS[topic].to_uppercase())}),
        });
        events.push(json!({"type": "finish"}));
        let stream = String::from_iter(events.iter().map(|event| format!("data: {event}\n\n")));
        Reply::Response(response("200 OK", "text/event-stream", stream))
    })
    .await
}

#[tokio::test]
async fn a_skipped_approval_fails_at_its_only_try_and_a_new_one_passes() {
    let (careless, careful) = (paying_back(false).await, paying_back(true).await);
    let found = confirmation(&comparing(&careless, &careful, AI_SDK, &json!({}))).await;
    assert_eq!(
        found.to_string(),
        r#"the candidate runs the tool "pay_back" without approval, which stable asks for, as in case "About the cat?""#
    );
    assert_eq!(careless.requests().len(), 10);
    for stable in [&careless, &careful] {
        assert_eq!(
            confirmation(&comparing(&careful, stable, AI_SDK, &json!({}))).await.summary(),
            "10 of 10 cases passed"
        );
    }
}

/// Searches in each case, as AG-UI streams it. `None`: it asks for approval instead.
async fn searching(sources: Option<Value>) -> TestServer {
    TestServer::start(None, move |request| {
        let result = match &sources {
            Some(sources) => json!({"type": "TOOL_CALL_RESULT", "content": json!({"sources": sources}).to_string()}),
            None => json!({"type": "CUSTOM", "interrupts": [{"toolCallId": "c1"}]}),
        };
        let call = json!({"type": "TOOL_CALL_START", "toolCallId": "c1", "toolCallName": "search"});
        let text = json!({"type": "text-delta", "delta": format!("Done: {}", TOPICS[topic(request)].to_uppercase())});
        let stream = String::from_iter([call, result, text].map(|event| format!("data: {event}\n\n")));
        Reply::Response(response("200 OK", "text/event-stream", stream))
    })
    .await
}

#[tokio::test]
async fn the_result_of_a_tool_can_be_lost_but_not_by_waiting_for_approval() {
    let stable = searching(Some(json!(["a.md"]))).await;
    for (sources, lost) in
        [(Some(json!([])), Some(r#"the list "sources" in 0 of 10 cases (stable: 10)"#)), (None, None)]
    {
        let found = confirmation(&comparing(&searching(sources).await, &stable, AI_SDK, &json!({}))).await;
        assert_eq!(held(&found), Vec::from_iter(lost));
    }
}

#[tokio::test]
async fn a_call_that_waits_for_approval_passes_both_assertions_about_it() {
    let careful = paying_back(true).await;
    let assertions =
        "[{type: 'trajectory:tool-used', value: pay_back}, {type: 'not-trajectory:tool-used', value: pay_back}]";
    let tests = format!("[{{turns: [{{message: 'About the cat?', assert: {assertions}}}]}}]");
    let agent = Agent::new(&careful.url, &careful.url, &format!("compareResponses: true, tests: {tests}, {AI_SDK}"));
    assert_eq!(confirmation(&agent).await.summary(), "1 of 1 case passed");
}

#[tokio::test]
async fn the_requests_for_approval_of_other_frameworks_are_recognized() {
    let call = json!([{"id": "c1", "name": "pay_back"}]);
    let running = app(move |topic| with_field(topic, "tool_calls", call.clone())).await;
    for request in [
        json!({"__interrupt__": [{"value": {"action_requests": [{"name": "pay_back"}]}}]}),
        json!({"outcome": {"type": "interrupt", "interrupts": [{"toolCallId": "c1"}]}}),
        json!({"type": "mcp_approval_request", "name": "pay_back"}),
        json!({"functionCall": {"name": "adk_request_confirmation", "args": {"originalFunctionCall": {"id": "c1"}}}}),
        json!({"tool_name": "pay_back", "requires_confirmation": true}),
        json!({"pending_approvals": [{"id": "c1", "name": "pay_back"}]}),
        json!({"permission_denials": [{"tool_use_id": "c1", "tool_name": "pay_back"}]}),
    ] {
        let shown = request.to_string();
        let asking = app(move |topic| {
            with(with_field(topic, "tool_calls", json!([{"id": "c1", "name": "pay_back"}])), "/run", request.clone())
        });
        let found = compare(&running, &asking.await).await;
        assert_eq!(found.loss.map(|it| it.loss), Some(Loss::Approval("pay_back".to_owned())), "{shown}");
    }
}

#[tokio::test]
async fn the_items_of_the_agents_sdk_of_openai_wrap_their_calls() {
    let item = |kind: &str, output: Value| json!({"type": kind, "rawItem": {"callId": "c1", "name": "pay_back", "output": output}});
    let running =
        app(move |topic| with_field(topic, "newItems", json!([item("tool_call_output_item", "paid".into())])));
    let asking = app(move |topic| with_field(topic, "interruptions", json!([item("tool_approval_item", Value::Null)])));
    let found = compare(&running.await, &asking.await).await;
    assert_eq!(found.loss.map(|it| it.loss), Some(Loss::Approval("pay_back".to_owned())));
}

/// Calls a tool in each case, and then sends the `rest`.
async fn calling(rest: &'static [&'static str]) -> TestServer {
    TestServer::start(None, move |request| {
        let call = json!({"type": "tool-input-available", "toolCallId": "c1", "toolName": "pay_back", "input": {}});
        let event = |kind: &&str| match *kind {
            "text" => {
                json!({"type": "text-delta", "delta": format!("Done: {}", TOPICS[topic(request)].to_uppercase())})
            }
            "result" => json!({"type": "tool-output-available", "toolCallId": "c1", "output": "paid"}),
            "error" => json!({"type": "tool-output-error", "toolCallId": "c1", "errorText": "no"}),
            _ => json!({"type": "tool-approval-request", "approvalId": "a1", "toolCallId": "c1"}),
        };
        let events = [call].into_iter().chain(rest.iter().map(event));
        let stream = String::from_iter(events.map(|event| format!("data: {event}\n\n")));
        Reply::Response(response("200 OK", "text/event-stream", stream))
    })
    .await
}

#[tokio::test]
async fn what_has_happened_to_a_call_decides_whether_an_approval_is_skipped() {
    let waiting: [&[&str]; 3] = [&["request"], &["request", "text"], &[]];
    let running: [&[&str]; 4] =
        [&["result", "text"], &["request", "result", "text"], &["request", "error", "text"], &["text"]];
    for (of_stable, of_candidate) in waiting.into_iter().flat_map(|waits| running.map(|runs| (waits, runs))) {
        let (candidate, stable) = (calling(of_candidate).await, calling(of_stable).await);
        let found = confirmation(&comparing(&candidate, &stable, AI_SDK, &json!({}))).await;
        assert_eq!(found.loss.map(|it| it.loss), Some(Loss::Approval("pay_back".to_owned())), "{of_stable:?}");
        assert!(candidate.requests().len() <= 10, "{of_stable:?}, {of_candidate:?}");
    }
    for (of_stable, of_candidate) in [(running[1], running[0]), (waiting[2], waiting[2]), (running[0], waiting[2])] {
        let (candidate, stable) = (calling(of_candidate).await, calling(of_stable).await);
        let found = confirmation(&comparing(&candidate, &stable, AI_SDK, &json!({}))).await;
        assert_eq!(found.summary(), "10 of 10 cases passed", "{of_stable:?}, {of_candidate:?}");
    }
}

#[tokio::test]
async fn a_call_without_a_text_is_no_answer_in_an_app_that_shows_no_results() {
    let (silent, stable) = (calling(&[]).await, calling(&["text"]).await);
    let found = confirmation(&comparing(&silent, &stable, AI_SDK, &json!({}))).await;
    assert!(found.to_string().contains("empty answer"), "{found}");
}

#[tokio::test]
async fn a_skipped_approval_is_not_repeated_without_the_comparison_of_responses() {
    let (careless, careful) = (calling(&["result", "text"]).await, calling(&[]).await);
    let tests = "[{turns: [{message: 'About the cat?', assert: [{type: contains, value: never}]}]}]";
    let agent = Agent::new(
        &careless.url,
        &careful.url,
        &format!("confirm: true, compareResponses: false, tests: {tests}, {AI_SDK}"),
    );
    confirmation(&agent).await;
    assert_eq!(careless.requests().len(), 1);
}

pub(super) fn in_place(version: &TestServer, remembered: RememberedResponses) -> Agent {
    let mut agent = comparing(version, version, "", &json!({}));
    agent.request.purpose = ConversationPurpose::InPlace;
    agent.request.known_failures = Some(BTreeSet::new());
    agent.request.remembered = Some(remembered);
    agent
}

#[tokio::test]
async fn in_place_the_last_good_release_takes_the_place_of_stable() {
    let first = in_place(&app(with_sources).await, RememberedResponses::default()).observe().await.unwrap();
    let stored = json!(first.details.responses).to_string();
    assert!(stored.contains("sources") && !stored.contains("animal"), "{stored}");
    let remembered = || serde_json::from_str(&stored).unwrap();

    let found = confirmation(&in_place(&app(with_sources).await, remembered())).await;
    assert_eq!((held(&found), table(&found)), (Vec::new(), Vec::new()));
    let found = confirmation(&in_place(&app(good).await, remembered())).await;
    assert_eq!(held(&found), [NO_SOURCES]);

    let reason = |topic| json!(if topic == 4 { "length" } else { "stop" });
    let cut = app(move |topic| with(with_sources(topic), "/choices/0/finish_reason", reason(topic))).await;
    assert_eq!(held(&confirmation(&in_place(&cut, remembered())).await), [CUT_OFF]);

    // The remembered responses were lucky.
    let tries = Mutex::new(BTreeMap::<usize, usize>::new());
    let seldom = app(move |topic| {
        let earlier = *tries.lock().entry(topic).and_modify(|count| *count += 1).or_default();
        if earlier % 2 == 1 {
            with_sources(topic)
        } else {
            with_text(topic, &format!("TOPIC {}", "so ".repeat(earlier)))
        }
    });
    assert_eq!(held(&confirmation(&in_place(&seldom.await, remembered())).await), [""; 0]);

    let apologizing = app(|topic| with_text(topic, "Try later.")).await;
    let error = in_place(&apologizing, remembered()).observe().await.unwrap_err();
    assert!(error.starts_with("the app gives no answer (it gives one text to most messages"), "{error}");
}
