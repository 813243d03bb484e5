//! `serin init` detects real agent servers, and `serin eval` grades them with the generated test.

mod approvals;
mod recording;

use std::fs;
use std::process::Command;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{get, post};
use recording::recorded;
use serde_json::{Value, json};

use super::frameworks::Framework;
use super::gate::{expect, saying};
use super::init::repository;
use super::program::{in_clone, run, serin_in};
use serin_test_support::http_server::HttpServer;

/// What a server of `servers.py` has.
#[derive(Clone, Copy, PartialEq)]
enum Has {
    Text,
    History,
    HistoryAndTools,
}

#[track_caller]
fn assert_graded(port: u16, path: &str, has: Has) {
    let directory = repository(&[]);
    let url = format!("--url=http://127.0.0.1:{port}");
    expect(&directory, &format!("init {url}{path}"), 0, &["the agent answers \"Hello!\""]);

    let turn =
        |message: &str, answer: &str| json!({"message": message, "assert": [{"type": "equals", "value": answer}]});
    let mut second = turn("refund & \"b\"", if has == Has::Text { "refund & \"b\"" } else { "Yes + refund & \"b\"" });
    if has == Has::HistoryAndTools {
        second["assert"].as_array_mut().unwrap().extend([
            json!({"type": "trajectory:tool-args-match", "value": {"name": "refund", "args": {"order": 7}}}),
            json!({"type": "trajectory:tool-used", "value": {"name": "refund", "min": 1, "max": 1}}),
        ]);
    }
    let tests = json!([{"turns": [turn("Yes", "Yes"), second]}, {"turns": [{"message": "empty"}]}]);
    let file = directory.path().join("deploy/serin-agent.yaml");
    // A recording has no repeats.
    let generated = fs::read_to_string(&file).unwrap();
    let start = &generated[..generated.rfind("tests:").unwrap()];
    // No case starts after an error, so each of them ends a run.
    let cases_of = |tests: Value| {
        fs::write(
            &file,
            format!(
                "{start}concurrency: 1
          confirm: false
          tests: {tests}
"
            ),
        )
        .unwrap();
        let output = serin_in(directory.path(), &["eval", "assistant-smoke", "-ojson", &url]);
        (output.code, serde_json::from_str::<Value>(&output.stdout).unwrap()["metrics"][0]["cases"].take())
    };
    let (_, cases) = cases_of(tests);
    let (code, failing) = cases_of(json!([{"turns": [{"message": "fail"}]}]));
    assert_eq!(cases[0]["result"], "passed", "{cases:#}");
    // Pydantic AI reports an empty answer as an error.
    assert!(cases[1]["failure"] == "empty answer" || cases[1]["failure"] == failing[0]["failure"], "{cases:#}");
    assert!(code == 4 && failing[0]["result"] == "error", "{failing:#}");
    assert!(!failing[0]["failure"].to_string().contains("404"), "{failing:#}");
}

#[test]
fn recorded_pydantic_a2a_is_graded() {
    assert_graded(recorded("pydantic-a2a").port, "", Has::History);
}

#[test]
fn recorded_hayhooks_is_graded() {
    assert_graded(recorded("hayhooks").port, "", Has::History);
}

#[test]
fn recorded_litellm_chat_is_graded() {
    assert_graded(recorded("litellm-chat").port, "", Has::History);
}

#[test]
fn recorded_litellm_messages_is_graded() {
    assert_graded(recorded("litellm-messages").port, "/v1/messages", Has::History);
}

#[test]
fn recorded_litellm_responses_is_graded() {
    assert_graded(recorded("litellm-responses").port, "/v1/responses", Has::History);
}

#[test]
fn recorded_openai_agents_json_is_graded() {
    assert_graded(recorded("openai-agents-json").port, "", Has::History);
}

#[test]
fn recorded_openai_agents_stream_is_graded() {
    assert_graded(recorded("openai-agents-stream").port, "", Has::HistoryAndTools);
}

#[test]
fn recorded_langgraph_is_graded() {
    assert_graded(recorded("langgraph").port, "", Has::HistoryAndTools);
}

#[test]
fn recorded_ai_sdk_is_graded() {
    assert_graded(recorded("ai-sdk").port, "", Has::HistoryAndTools);
}

#[test]
fn recorded_ag_ui_is_graded() {
    assert_graded(recorded("ag-ui").port, "", Has::HistoryAndTools);
}

#[test]
fn recorded_mcp_is_graded() {
    assert_graded(recorded("mcp").port, "", Has::Text);
}

#[test]
fn recorded_agno_is_graded() {
    assert_graded(recorded("agno").port, "", Has::HistoryAndTools);
}

#[test]
fn recorded_gradio_is_graded() {
    assert_graded(recorded("gradio").port, "", Has::History);
}

#[test]
fn recorded_voltagent_is_graded() {
    assert_graded(recorded("voltagent").port, "", Has::HistoryAndTools);
}

#[test]
fn recorded_devui_is_graded() {
    assert_graded(recorded("devui").port, "", Has::HistoryAndTools);
}

#[test]
fn recorded_genkit_is_graded() {
    assert_graded(recorded("genkit").port, "", Has::History);
}

#[test]
fn recorded_mlflow_is_detected_with_its_memory() {
    assert_remembers(recorded("mlflow").port, "/invocations");
}

#[test]
fn recorded_chatkit_is_detected_with_its_memory() {
    assert_remembers(recorded("chatkit").port, "/chatkit");
}

/// For a server that sends no message instead of an empty answer.
#[track_caller]
fn assert_remembers(port: u16, path: &str) {
    let (directory, url) = (repository(&[]), format!("--url=http://127.0.0.1:{port}"));
    expect(
        &directory,
        &format!("init {url}"),
        0,
        &[&format!("\"http\" at \"{path}\"; the agent answers"), "remembers"],
    );
    expect(&directory, &format!("eval assistant-smoke {url}"), 0, &["1 of 1"]);
}

#[test]
#[ignore = "needs packages from PyPI"]
fn the_real_packages_of_ag_ui_agno_and_mcp_are_graded() {
    for (name, has) in [("ag-ui", Has::HistoryAndTools), ("agno", Has::HistoryAndTools), ("mcp", Has::Text)] {
        assert_graded(Framework::of_script("servers/servers.py", "agent-servers", name).port, "", has);
    }
}

#[test]
fn recorded_litellm_models_are_listed_and_can_be_chosen() {
    let server = recorded("litellm-models");
    let init = format!("init --url=http://127.0.0.1:{}", server.port);
    expect(&repository(&[]), &init, 0, &["model \"support\", model \"sales\"", "the test uses model \"support\""]);
    let directory = repository(&[]);
    expect(&directory, &format!("{init} --target=sale"), 3, &["model \"sales\""]);
    expect(&directory, &format!("{init} --target=sales"), 0, &["detected protocol"]);
    assert!(fs::read_to_string(directory.path().join("deploy/serin-agent.yaml")).unwrap().contains("model: sales"));
}

#[test]
fn a_large_document_is_read_and_a_validation_error_is_shown() {
    let document = json!({"info": "a".repeat(3 << 20), "paths": {"/shop/chat": {"post": {}}}});
    let app = Router::new()
        .route("/openapi.json", get(document.to_string()))
        .route("/shop/chat", post((StatusCode::UNPROCESSABLE_ENTITY, "tenant is required")));
    let server = HttpServer::start(0, None, app);
    let notes = ["\"/shop/chat\": HTTP status 422 Unprocessable Entity: tenant is required", "the test is a guess"];
    expect(&repository(&[]), &format!("init --url=http://127.0.0.1:{}", server.port), 0, &notes);
}

#[test]
fn an_agent_card_at_the_root_is_found_from_the_path_of_the_agent() {
    let app = Router::new()
        .route("/.well-known/agent-card.json", get(r#"{"url": "https://example.com/a2a"}"#))
        .route("/a2a", saying("text/plain", r#"{"result": {"parts": [{"text": "Hi"}]}}"#, "Hi"));
    let server = HttpServer::start(0, None, app);
    expect(
        &repository(&[]),
        &format!("init --url=http://127.0.0.1:{}/a2a", server.port),
        0,
        &["detected protocol \"a2a\""],
    );
}

#[test]
fn a_target_can_be_the_root_or_end_with_a_slash_and_is_never_ignored() {
    let app = ["/", "/talk/", "/chat"]
        .into_iter()
        .fold(Router::new(), |app, path| app.route(path, saying("text/plain", path, "/")));
    let server = HttpServer::start(0, None, app);
    for (target, note) in [("/", "answers \"/\""), ("/talk/", "answers \"/talk/\""), ("sales", "no protocol detected")]
    {
        expect(&repository(&[]), &format!("init --url=http://127.0.0.1:{} --target={target}", server.port), 0, &[note]);
    }
}

#[test]
fn a_failed_detection_names_the_secret_for_the_login_and_no_route_that_it_has_tried() {
    let openapi = json!({"openapi": "3.1.0", "paths": {"/v1/responses": {"post": {}}}}).to_string();
    let app = Router::new()
        .route("/openapi.json", get(([("content-type", "application/json")], openapi)))
        .route("/v1/responses", post((StatusCode::BAD_REQUEST, "missing entity_id")));
    let server = HttpServer::start(0, None, app);
    let directory = repository(&[]);
    let url = format!("--url=http://127.0.0.1:{}", server.port);
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    in_clone(&mut command, directory.path()).args(["init", &url, "--target=/v1/responses", "--target=helpdesk"]);

    let notes = run(command.env("SERIN_AGENT_TOKEN", "token")).stderr;
    assert!(notes.contains("missing entity_id") && notes.contains("no protocol detected"), "{notes}");
    assert!(notes.contains("kubectl create secret generic assistant-tests") && notes.contains("secretRef"), "{notes}");
    assert!(!notes.contains("not tried") && !notes.contains("add --target PATH"), "{notes}");
}
