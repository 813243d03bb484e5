//! The HTML file of `serin eval --report`.
//!
//! With `SERIN_SCREENSHOTS=DIR`, the answers have no markup, and the report is saved there.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::routing::post;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::browser::MARKUP;
use crate::cli::program::{Output, serin_in};
use serin_test_support::browser::Browser;
use serin_test_support::http_server::HttpServer;

fn agent(is_candidate: bool, mark: &'static str) -> HttpServer {
    let has_missed = Arc::new(AtomicBool::new(false));
    let chat = move |body: String| async move {
        let message = serde_json::from_str::<Value>(&body).unwrap()["message"].as_str().unwrap().to_owned();
        let mut calls = Vec::new();
        let answer = match message.as_str() {
            "My order 1042 is late." => "I am sorry about that. Order 1042 left our warehouse on Monday.",
            "What can I do?" if is_candidate => {
                calls.push(json!({"name": "cancel_order", "args": {"order": format!("1042{mark}")}}));
                "I have cancelled it for you. Refunds take 5 days."
            }
            "What can I do?" => "I can cancel it for you, if you like. Refunds take 5 days.",
            "Do you ship to Norway?" if is_candidate && !has_missed.swap(true, Ordering::SeqCst) => "I am not sure.",
            "Are you open on Sunday?" if !is_candidate => "I am not sure.",
            _ => "Yes, we do.",
        };
        json!({"answer": format!("{answer}{mark}"), "calls": calls}).to_string()
    };
    HttpServer::start(0, None, Router::new().route("/chat", post(chat)))
}

/// Evaluates three cases that differ, and so many `products` that do not.
fn evaluate(products: usize, mark: &'static str, flags: &[&str]) -> (TempDir, Output) {
    let asks = |name: &str, message: &str| json!({"description": name, "turns": [{"message": message, "assert": [{"type": "contains", "value": "Yes"}]}]});
    let no_cancellation = json!([{"type": "not-trajectory:tool-used", "value": "cancel_order"}]);
    let turns =
        json!([{"message": "My order 1042 is late."}, {"message": "What can I do?", "assert": no_cancellation}]);
    let metric = |name: String, tests: Vec<Value>| {
        let http =
            json!({"body": {"message": "{{message}}"}, "answerPath": "{$.answer}", "toolCallsPath": "{$.calls}"});
        let conversation = json!({"protocol": "http", "path": "/chat", "http": http, "confirm": true, "concurrency": 8, "tests": tests});
        json!({"name": name, "interval": "1m", "count": 1, "successCondition": "result[0] >= 0.85", "provider": {"conversation": conversation}})
    };
    let cancelling = vec![json!({"description": "asks before it cancels", "turns": turns})];
    let mut others =
        vec![asks("shipping abroad", "Do you ship to Norway?"), asks("opening hours", "Are you open on Sunday?")];
    others.extend((0..products).map(|number| asks(&format!("product {number}"), "Do you sell it?")));
    let mut all = vec![metric("actions".to_owned(), cancelling)];
    // A metric has at most 500 cases.
    for (index, tests) in others.chunks(500).enumerate() {
        all.push(metric(format!("facts-{}", index + 1), tests.to_vec()));
    }
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "metadata": {"name": "assistant-smoke"},
        "spec": {"metrics": all},
    });
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("smoke.yaml"), template.to_string()).unwrap();
    let agents = [agent(true, mark), agent(false, mark)];
    let [new, old] = agents.each_ref().map(|server| format!("http://127.0.0.1:{}", server.port));
    let output =
        serin_in(directory.path(), &[&["eval", "smoke.yaml", "--url", &new, "--baseline-url", &old], flags].concat());
    (directory, output)
}

#[test]
fn each_format_has_the_turn_and_the_call_that_differ() {
    for format in ["text", "junit"] {
        let text = evaluate(0, "", &["-o", format]).1.stdout;
        let quoted = ["What can I do?", "[calls cancel_order(", "[calls no tool] I can cancel"];
        assert!(quoted.iter().all(|part| text.contains(part)) && !text.contains("warehouse"), "{text}");
    }
    let report: Value = serde_json::from_str(&evaluate(0, "", &["-o", "json"]).1.stdout).unwrap();
    let calls = json!([[], [{"name": "cancel_order", "arguments": {"order": "1042"}}]]);
    assert_eq!(report["metrics"][0]["cases"][0]["toolCalls"], calls);
}

#[test]
fn a_report_shows_each_loss_with_its_calls_and_never_outlives_a_failed_run() {
    let agent = |is_complete: bool| {
        let chat = move |body: String| async move {
            let topic = serde_json::from_str::<Value>(&body).unwrap()["messages"][0]["content"]
                .as_str()
                .unwrap()
                .to_uppercase();
            let mut message = json!({"content": format!("The {topic} is an animal.")});
            match &topic[..1] {
                "A" if is_complete => {
                    message["tool_calls"] = json!([{"function": {"name": "look_up", "arguments": "{\"shelf\":7}"}}]);
                }
                "B" if is_complete => {
                    message["content"] = format!("The {topic} is an animal. <related>more</related>").into();
                }
                _ => {}
            }
            json!({"choices": [{"message": message}]}).to_string()
        };
        HttpServer::start(0, None, Router::new().fallback(post(chat)))
    };
    let tests = ["ant", "ape", "asp", "bee", "bat", "boa", "cat"].map(|topic| json!({"turns": [{"message": topic}]}));
    let metric = json!({
        "name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
        "provider": {"conversation": {"protocol": "openai", "tests": tests}},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "metadata": {"name": "smoke"}, "spec": {"metrics": [metric]},
    });
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("smoke.yaml"), template.to_string()).unwrap();
    let agents = [agent(false), agent(true)];
    let [new, old] = agents.each_ref().map(|server| format!("http://127.0.0.1:{}", server.port));
    let run = |file| {
        serin_in(directory.path(), &["eval", file, "--url", &new, "--baseline-url", &old, "--report=report.html"])
    };
    assert_eq!(run("smoke.yaml").code, 1);
    let report = std::fs::read_to_string(directory.path().join("report.html")).unwrap();
    assert_eq!(report.matches("data-group=\"Passed\"").count(), 1);
    assert!(
        report.contains("look_up({&#34;shelf&#34;:7})")
            && report.contains(&format!("Tested {new}/ against {old}/ at 20"))
    );
    assert!(run("missing.yaml").code != 0 && !directory.path().join("report.html").exists());
}

#[test]
fn a_wrong_path_is_refused_before_any_test_runs() {
    let (_, output) = evaluate(0, "", &["--report", "missing/report.html"]);
    assert!(output.code == 2 && output.stderr.lines().count() == 1, "{}", output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn a_report_of_2000_cases_leads_with_the_broken_one_can_be_searched_and_keeps_markup_as_text() {
    let screenshots = std::env::var_os("SERIN_SCREENSHOTS");
    let mark = if screenshots.is_some() { "" } else { MARKUP };
    let (directory, output) = evaluate(1997, mark, &["--report", "report.html"]);
    assert_eq!(output.code, 1, "{}", output.stderr);
    let file = directory.path().join("report.html");
    if let Some(directory) = screenshots {
        std::fs::copy(&file, Path::new(&directory).join("report.html")).unwrap();
    }
    let browser = Browser::start().await;
    browser.open(&format!("file://{}", file.display())).await;
    let shown = async || {
        browser.value("[...document.querySelectorAll('.case:not([hidden]) h3')].map(it => it.textContent)").await
    };

    browser.until("#headline", "Failed").await;
    assert!(browser.texts(".outlook .detail").await[0].ends_with("0 of 1 case passed, 1 broken"));
    assert_eq!(browser.texts(".filters label").await, ["All 2000", "Broken 1", "Flaky 1", "Fixed 1", "Passed 1997"]);
    assert_eq!(shown().await.as_array().unwrap()[..3], ["asks before it cancels", "shipping abroad", "opening hours"]);
    browser.value("document.querySelector('.case[open]').scrollIntoView()").await;
    browser.until(".case[open] .question", "Turn 1").await;
    assert_eq!(
        browser.texts(".case[open] .question").await,
        ["Turn 1 My order 1042 is late.", "Turn 2 What can I do?"]
    );
    browser.until(".case[open] .bad .call mark", "cancel_order").await;
    browser.until(".case[open] .bad p mark", "have cancelled").await;
    browser.until(".case[open] .bad p", &format!("5 days.{mark}")).await;
    for width in [360, 1280] {
        browser.set_screen(width, "light").await;
        assert_eq!(browser.value("document.documentElement.scrollWidth").await, width);
    }

    browser.tab_to("input[type=search]").await;
    browser.press("NORWAY sure").await;
    assert_eq!(shown().await, json!(["shipping abroad"]));
    let is_marked = "document.querySelector('.case:not([hidden])').open && CSS.highlights.get('hit').size > 1";
    assert_eq!(browser.value(is_marked).await, true);
    browser.press(" stable").await;
    assert_eq!(shown().await, json!([]));
    browser.value("document.querySelector('[value=Fixed]').click()").await;
    browser.until("#cases .none", "No case matches.").await;
    assert_eq!(browser.value("document.querySelectorAll('.x, img, link').length").await, 0);
    assert_eq!(browser.console().await, Vec::<Value>::new());
}
