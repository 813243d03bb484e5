//! The protocols of agents that are not built on Omnia. `tests/it/cli/frameworks.rs` has real servers.

use serde_json::{Value, json};

use super::conversation::{Agent, body};
use super::{Reply, TestServer, json_response, response};

fn ok(body: Value) -> Reply {
    json_response("200 OK", &body)
}

fn events(text: &str) -> Reply {
    Reply::Response(response("200 OK", "text/event-stream; charset=utf-8", text))
}

/// Holds one case with these turns. Returns the assertion that has failed.
async fn failure(server: &TestServer, fields: &str, turns: &str) -> Result<Option<String>, String> {
    let cases =
        Agent::new(&server.url, &server.url, &format!("{fields}, tests: [{{turns: [{turns}]}}]")).measure().await;
    let why = |why: String| why.split_once("neither version answers: ").map_or(why.clone(), |it| it.1.to_owned());
    Ok(cases.map_err(why)?.failed.pop().map(|case| case.assertion))
}

fn equals(message: &str, answer: &str) -> String {
    json!({"message": message, "assert": [{"type": "equals", "value": answer}]}).to_string()
}

#[tokio::test]
async fn a_chat_completion_can_be_a_stream_whatever_the_request_asks_for() {
    let chunk = |delta: Value| format!("data: {}\r\n\r\n", json!({"choices": [{"delta": delta}]}));
    let pieces =
        [json!({"role": "assistant"}), json!({"content": "5 "}), json!({"content": "days"})].map(chunk).concat();
    let server = TestServer::always(events(&format!(": ping\n\n{pieces}data: [DONE]\n\ndata: {{\n\n"))).await;
    for fields in ["protocol: openai", "protocol: openai, openai: {stream: true}"] {
        assert_eq!(failure(&server, fields, &equals("a", "5 days")).await, Ok(None));
    }
    assert_eq!(Vec::from_iter(server.requests().iter().map(|it| body(it)["stream"].clone())), [false, true]);
    for (end, error) in [
        ("data: {\"error\": {\"message\": \"secret\"}}\n\n", "the stream reports an error"),
        ("event: error\ndata: oh\n\n", "the stream reports an error"),
        ("data: {\"choices\": [", "an event is not valid JSON"),
    ] {
        let server = TestServer::always(events(&format!("{pieces}{end}"))).await;
        assert_eq!(failure(&server, "protocol: openai", "{message: a}").await, Err(error.to_owned()));
    }
}

#[tokio::test]
async fn a2a_follows_a_task_through_a_question_back_and_to_its_end() {
    let server = TestServer::start(None, |request| {
        let parts = |text: &str| json!({"parts": [{"text": text}]});
        let task = |state: &str, artifacts: Value| {
            json!({"id": "t", "contextId": "c", "status": {"state": state, "message": parts("Which?")}, "artifacts": artifacts})
        };
        let request = body(request);
        ok(json!({"result": match request["params"]["message"]["taskId"].as_str() {
            _ if request["method"] == "GetTask" => task("TASK_STATE_COMPLETED", json!([parts("Hi"), parts("Sent")])),
            Some(_) => json!({"task": task("TASK_STATE_WORKING", json!([]))}),
            None => json!({"task": task("TASK_STATE_INPUT_REQUIRED", json!([parts("Hi")]))}),
        }}))
    })
    .await;
    let turns = [equals("a", "Hi\nWhich?"), equals("b", "Sent")].join(", ");
    assert_eq!(failure(&server, "protocol: a2a", &turns).await, Ok(None));
    let requests = server.requests();
    assert!(requests[0].contains("a2a-version: 1.0") && body(&requests[1])["params"]["message"]["contextId"] == "c");

    for (reply, error) in [
        (json!({"error": {"code": -32601, "message": "secret"}}), "JSON-RPC error -32601; check `a2a.version`"),
        (json!({"result": {"status": {"state": "failed"}}}), "the task has the state \"failed\""),
        (json!({}), "the response is not one of A2A; check the protocol"),
    ] {
        let server = TestServer::always(ok(reply)).await;
        assert_eq!(
            failure(&server, "protocol: a2a, a2a: {version: '0.3'}", "{message: a}").await,
            Err(error.to_owned())
        );
    }
}
