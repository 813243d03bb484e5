//! A stream whose events have the whole text so far is read once.

use std::fs;

use axum::Router;
use serde_json::{Value, json};

use super::gate::{expect, saying};
use super::init::repository;
use super::program::serin_in;
use serin_test_support::http_server::HttpServer;

fn serve(events: &[Value]) -> HttpServer {
    let body = Vec::from_iter(events.iter().map(|event| format!("data: {event}\n\n"))).concat();
    HttpServer::start(0, None, Router::new().route("/chat", saying("text/event-stream", &body, "Refunds")))
}

/// The text that `serin eval` grades with these settings of a `conversation`.
fn graded(mut conversation: Value, events: &[Value]) -> Value {
    conversation["path"] = "/chat".into();
    conversation["tests"] = json!([{"turns": [{"message": "How long?"}]}]);
    let metric = json!({
        "name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
        "provider": {"conversation": conversation},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "metadata": {"name": "smoke"},
        "spec": {"metrics": [metric]},
    });
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("smoke.yaml"), template.to_string()).unwrap();
    let server = serve(events);
    let url = format!("--url=http://127.0.0.1:{}", server.port);
    let output = serin_in(directory.path(), &["eval", "smoke.yaml", "-ojson", &url]);
    let report: Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
    report["metrics"][0]["cases"][0]["answers"][0].clone()
}

fn http(answer_path: Option<&str>) -> Value {
    let mut conversation = json!({"protocol": "http", "http": {"body": {"q": "{{message}}"}}});
    if let Some(path) = answer_path {
        conversation["http"]["answerPath"] = path.into();
    }
    conversation
}

/// Checks the reading with and without `answerPath`, and that of chat completions.
#[track_caller]
fn assert_reads(pieces: &[&str], expected: &str) {
    let events = Vec::from_iter(pieces.iter().map(|piece| json!({"data": {"answer": piece}})));
    assert_eq!(graded(http(None), &events), expected, "{pieces:?}");
    assert_eq!(graded(http(Some("{.data.answer}")), &events), expected, "{pieces:?}");
    let mut chunks = Vec::from_iter(pieces.iter().map(|piece| json!({"choices": [{"delta": {"content": piece}}]})));
    chunks.push(json!({"choices": [{"delta": {}, "finish_reason": "stop"}]}));
    assert_eq!(graded(json!({"protocol": "openai", "model": "a"}), &chunks), expected, "{pieces:?}");
}

#[test]
fn the_text_so_far_is_read_once() {
    assert_reads(
        &["Refunds", "Refunds take", "", "Refunds take", "Refunds take five days."],
        "Refunds take five days.",
    );
    assert_reads(&["Five days.", "Five days."], "Five days.");
    assert_reads(&["退款", "退款需要", "退款需要五天。"], "退款需要五天。");
    assert_reads(&["Five", "Five days.", "Five days. Sorry.", "Five days [1]. Sorry."], "Five days [1]. Sorry.");
}

#[test]
fn a_long_answer_stays_within_the_limit() {
    let text = "refunds ".repeat(170) + "end";
    let mut pieces = Vec::from_iter(text.match_indices(' ').map(|(end, _)| &text[..end]));
    pieces.push(&text);
    assert_reads(&pieces, &text);
    pieces.extend(["\nAnything", "\nAnything else?"]);
    assert_reads(&pieces, &format!("{text}\nAnything else?"));
}

#[test]
fn new_pieces_that_start_alike_are_joined() {
    for pieces in [
        &["ha", "ha"][..],
        &["a", "ab"],
        &["ha", "ha", "ha", "ha", "ha", "ha!"],
        &["1", "10", "100"],
        &["10", "100", "1000", "10000"],
        &["very ", "very good"],
        &["I am sorry. ", "I am sorry. ", "No."],
        &["Refunds", "Refunds take", " five days."],
        &["Well: ", "refunds", "refunds take time"],
    ] {
        assert_reads(pieces, &pieces.concat());
    }
}

#[test]
fn each_message_of_a_stream_is_read_once() {
    let text = |text: &str| json!({"type": "text", "text": text});
    let tool = json!({"type": "tool_call", "name": "search"});
    let last = json!({"type": "done", "text": "Five days."});
    for (events, expected) in [
        (
            vec![text("Looking"), text("Looking it up. "), tool.clone(), text("Five"), text("Five days."), last],
            "Looking it up. Five days.",
        ),
        (
            vec![text("Looking"), text("Looking it up."), tool.clone(), text("Looking it up. Done.")],
            "Looking it up. Done.",
        ),
        (vec![text("One moment."), tool, text("One moment.")], "One moment.One moment."),
    ] {
        assert_eq!(graded(http(None), &events), expected);
    }
}

#[test]
fn init_shows_the_text_once() {
    let mut events = Vec::from(
        ["Refunds", "Refunds take", "Refunds take days."].map(|text| json!({"code": 0, "data": {"answer": text}})),
    );
    events.push(json!({"code": 0, "data": true}));
    let server = serve(&events);
    let init = format!("init --url=http://127.0.0.1:{}/chat", server.port);
    expect(&repository(&[]), &init, 0, &["answers \"Refunds take days.\""]);
}
