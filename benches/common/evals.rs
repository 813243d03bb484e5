//! `serin eval` with many cases, and with long answers.

use axum::Router;
use axum::routing::post;
use serde_json::{Value, json};
use serin_test_support::http_server::HttpServer;

use crate::common::Goal;
use crate::timed::{Place, Rows, Usage};

/// As long as a token of English text.
const PIECE_BYTES: usize = 4;

const LONG_ANSWERS: usize = 40;

pub(crate) fn measure(rows: &mut Rows<'_>) {
    let directory = tempfile::tempdir().expect("a directory");
    let place = Place::without_cluster(directory.path().to_owned());
    let cases = 50 * rows.scale;
    let short = serving("application/json", completion("A refund takes 5 days."));
    rows.add("eval of 50 cases", eval(&place, &short, cases, json!({}), ""), None, Goal::None);
    rows.add(
        "eval of 50 cases, --report",
        eval(&place, &short, cases, json!({}), " --report=report.html"),
        None,
        Goal::None,
    );

    let text = String::from_iter((0..).map(|day| format!("A refund takes {day:04} days. ")).take(240 * rows.scale));
    let whole = eval(&place, &serving("application/json", completion(&text)), LONG_ANSWERS, json!({}), "").seconds;
    let body = json!({"message": "{{message}}"});
    let of_chat: fn(&str) -> Value = |piece| json!({"id": "c1", "object": "chat.completion.chunk", "choices": [{"index": 0, "delta": {"content": piece}}]});
    let of_sdk: fn(&str) -> Value = |piece| json!({"type": "text-delta", "id": "t1", "delta": piece});
    let with_path = json!({"body": body, "answerPath": "{[?(@.type=='text-delta')].delta}"});
    for (what, event, fields) in [
        ("openai", of_chat, json!({})),
        ("answerPath", of_sdk, json!({"protocol": "http", "http": with_path})),
        ("no path", of_sdk, json!({"protocol": "http", "http": {"body": body}})),
    ] {
        let pieces = text.as_bytes().chunks(PIECE_BYTES).map(|piece| event(&String::from_utf8_lossy(piece)));
        let stream = String::from_iter(pieces.map(|event| format!("data: {event}\n\n"))) + "data: [DONE]\n\n";
        let usage = eval(&place, &serving("text/event-stream", stream), LONG_ANSWERS, fields, "");
        rows.add(&format!("eval of 40 streams of 6 KB, {what}"), usage, Some(whole), Goal::AtMost(1.5));
    }
}

/// Most of its time goes into the search for the template.
pub(crate) fn one_case(place: &Place) -> Usage {
    eval(place, &serving("application/json", completion("A refund takes 5 days.")), 1, json!({}), "")
}

fn completion(text: &str) -> String {
    json!({"choices": [{"message": {"content": text}}]}).to_string()
}

/// Repeats the message in each answer, because equal answers look like an outage.
fn serving(kind: &'static str, response: String) -> HttpServer {
    let respond = move |request: String| async move {
        let letters = request.split_once("question ").map_or("", |(_, rest)| &rest[..3]);
        ([("content-type", kind)], response.replacen("A re", &format!("{letters} A re"), 1))
    };
    HttpServer::start(0, None, Router::new().fallback(post(respond)))
}

fn eval(place: &Place, agent: &HttpServer, cases: usize, mut conversation: Value, flags: &str) -> Usage {
    let word =
        |number: usize| String::from_iter([1, 26, 676].map(|unit| char::from(b'a' + (number / unit % 26) as u8)));
    let assertions = json!([{"type": "icontains", "value": "days"}]);
    let case = |number| json!({"turns": [{"message": format!("question {}", word(number)), "assert": assertions}]});
    conversation["tests"] = (0..cases).map(case).collect();
    let metric = json!({
        "name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
        "provider": {"conversation": conversation},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis",
        "metadata": {"name": "smoke"}, "spec": {"metrics": [metric]},
    });
    std::fs::write(place.directory.join("smoke.json"), template.to_string()).expect("a file");
    place
        .serin(&format!("eval smoke --url=http://127.0.0.1:{}/chat{flags}", agent.port), &format!("{cases} of {cases}"))
}
