//! The test that `serin init` writes gets the model's answer, in a session of its own.

use std::fs;

use serde_json::{Value, json};

use super::curl::init;
use super::detection::LoggedApp;
use super::gate::expect;
use super::init::repository;

const SAME_TEXT: &str = "different messages get the same text";
const SHARED: &str = "all cases share one session";
const REFUSAL: &str = "I can only help with shoes.";

const RAGFLOW_COMMAND: &str =
    r#"curl HOST/api/v1/chats/5d1e0c7a91f9/completions -d '{"question": "Who?", "session_id": "9fa7691c"}'"#;

const LANGFLOW_COMMAND: &str = r#"curl HOST/run/flow -d '{"input_value": "my message", "output_type": "chat"}'"#;

fn body_of(request: &str) -> Value {
    request.find('{').and_then(|start| serde_json::from_str(&request[start..]).ok()).unwrap_or_default()
}

fn ok(body: &Value) -> (u16, String) {
    (200, body.to_string())
}

/// A model that knows the `earlier` requests with the same `session_id`, or all those without one.
fn model(earlier: &[String], request: &str) -> String {
    let session = &body_of(request)["session_id"];
    let is_told = earlier.iter().any(|old| old.contains("48213") && body_of(old)["session_id"] == *session);
    let text = match request {
        _ if request.contains("Hello!") => "Good morning.",
        _ if request.contains("48213") => "I have noted it.",
        _ if request.contains("my reference") && is_told => "It is 48213.",
        _ if request.contains("my reference") => "I do not know.",
        _ => return request.replace(|letter: char| !letter.is_ascii_alphabetic(), ""),
    };
    text.to_owned()
}

/// Responds with the status and the body in the field `script` of the request.
fn scripted(earlier: &[String], request: &str) -> (u16, String) {
    let fields = body_of(request);
    let script = fields["script"].as_str().unwrap();
    let body = script[4..].replace("<id>", &format!("7f3a9c{}", earlier.len()));
    let body = body.replace("<message>", fields["q"].as_str().unwrap());
    (script[..3].parse().unwrap(), body.replace("<answer>", &model(&[], request)))
}

/// Runs `serin init` on an app whose response is a `script` such as `200 Hi`.
fn init_scripted(script: &str) -> (i32, String, String) {
    let command = format!("curl HOST/ask -d '{}'", json!({"q": "a", "script": script}));
    init(&repository(&[]), &LoggedApp::start(scripted), &command, &[])
}

/// The first answer that `serin eval` gets with the generated test.
fn evaluated_answer(directory: &tempfile::TempDir, app: &LoggedApp) -> Value {
    let eval = format!("eval assistant-smoke -ojson --url=http://127.0.0.1:{}", app.server.port);
    let report: Value = serde_json::from_str(&expect(directory, &eval, 0, &[])).unwrap();
    report["metrics"][0]["cases"][0]["answers"][0].clone()
}

#[test]
fn an_error_with_status_200_is_no_answer() {
    for script in [
        r#"200 {"code": 102, "message": "No such assistant."}"#,
        r#"200 {"errcode": 40001, "errmsg": "请求<id>已过期"}"#,
        r#"200 {"success": false, "response": "Could not process <message> in request <id>"}"#,
        r#"200 {"data": {"status": "FAILED", "text": "The model is gone."}}"#,
        r#"200 {"error": {"type": "quota"}, "message": "Please come back later."}"#,
        "200 {\"code\": 102, \"message\": \"No such session.\"}\n{\"code\": 0, \"data\": true}\n",
        "200 **ERROR**: the model does not exist",
    ] {
        let (code, notes, agent) = init_scripted(script);
        assert!(code == 3 && notes.contains("get the same error") && agent.is_empty(), "{script}: {notes}");
    }
}

#[test]
fn a_receipt_for_a_job_is_no_answer() {
    for script in [
        r#"202 {"message": "We will get back to you."}"#,
        r#"200 {"status": "in_progress", "result": "Working on: <message>"}"#,
        r#"200 {"job_id": "<id>", "message": "See /jobs/<id> for the result."}"#,
        r#"200 {"message": "Workflow was started"}"#,
        r#"200 {"ticket": "<id>"}"#,
        "200 OK",
    ] {
        let (code, notes, agent) = init_scripted(script);
        assert!(code == 3 && notes.contains("a receipt") && notes.contains("followUp"), "{script}: {notes}");
        assert_eq!(agent, "");
    }
}

#[test]
fn an_answer_that_depends_on_the_message_counts_beside_any_code() {
    for script in [r#"200 {"code": 1, "message": "<answer>"}"#, r#"202 {"status": "accepted", "message": "<answer>"}"#]
    {
        let (code, notes, agent) = init_scripted(script);
        assert!(code == 0 && agent.contains("{$.message}") && !notes.contains(SAME_TEXT), "{script}: {notes}");
    }
}

#[test]
fn the_labels_of_a_classifier_are_no_receipts() {
    fn classifier(_: &[String], request: &str) -> (u16, String) {
        ok(&json!({"answer": if request.contains("Hello!") { "LABEL_1" } else { "LABEL_2" }}))
    }
    let (code, notes, agent) =
        init(&repository(&[]), &LoggedApp::start(classifier), r#"curl HOST/ask -d '{"q": "a"}'"#, &[]);
    assert!(code == 0 && agent.contains("{$.answer}"), "{notes}");
}

#[test]
fn the_refusal_of_a_narrow_assistant_is_detected_and_needs_real_questions() {
    for script in [
        r#"200 {"message": "<refusal>"}"#,
        r#"200 {"code": 0, "error": null, "message": "<refusal> (<id>)"}"#,
        r#"200 {"code": 1, "message": "done", "task_id": "<id>", "answer": "<refusal>"}"#,
        r#"200 {"answer": "<refusal>", "steps": [{"status": "failed"}]}"#,
        "200 {\"status\": \"running\", \"text\": \"<refusal>\"}\n{\"status\": \"done\"}\n",
        "200 Sorry, only questions about shoes are accepted.",
    ] {
        let (code, notes, agent) = init_scripted(&script.replace("<refusal>", REFUSAL));
        assert!(notes.contains("detected protocol") && notes.contains("--question"), "{script}: {notes}");
        assert_eq!((code, agent.as_str()), (2, ""), "{script}");
    }
}

#[test]
fn a_narrow_assistant_keeps_a_new_thread_for_each_case() {
    let app = LoggedApp::start(|_, request| {
        ok(&json!({"answer": if request.contains("Boots") { "In stock." } else { REFUSAL }}))
    });
    let (code, notes, agent) =
        init(&repository(&[]), &app, "curl HOST/threads/4711/ask -d text=hi", &["--question=Boots?"]);
    assert!(
        code == 0 && agent.contains("/threads/{{conversationId}}/ask") && !agent.contains("open:"),
        "{notes}{agent}"
    );
}

#[test]
fn the_id_of_an_assistant_stays_in_the_path() {
    let with_code = LoggedApp::start(|earlier, request| match request.contains("/5d1e0c7a91f9/") {
        true => ok(&json!({"code": 0, "data": {"answer": model(earlier, request)}})),
        false => ok(&json!({"code": 102, "message": "No such assistant."})),
    });
    let without_code = LoggedApp::start(|earlier, request| match request.contains("/5d1e0c7a91f9/") {
        true => ok(&json!({"answer": model(earlier, request)})),
        false => ok(&json!({"message": "No such assistant."})),
    });
    for app in [with_code, without_code] {
        let directory = repository(&[]);
        let (code, notes, agent) = init(&directory, &app, RAGFLOW_COMMAND, &[]);
        assert!(code == 0 && agent.contains("/5d1e0c7a91f9/") && !agent.contains("9fa7691c"), "{notes}{agent}");
        assert!(notes.contains("remembers the previous turn") && !notes.contains("warning"), "{notes}");
        assert_eq!(evaluated_answer(&directory, &app), "Good morning.");
    }
}

#[test]
fn an_id_that_stays_in_the_path_may_name_a_shared_conversation() {
    let app = LoggedApp::start(|_, request| match request.contains("/4711/") {
        true => ok(&json!({"answer": model(&[], request)})),
        false => (404, String::new()),
    });
    let (code, notes, agent) = init(&repository(&[]), &app, r#"curl HOST/chats/4711/ask -d '{"q": "a"}'"#, &[]);
    assert!(code == 0 && agent.contains("/4711/") && notes.contains("the path keeps the ID"), "{notes}{agent}");

    let (code, notes, agent) = init(&repository(&[]), &app, r#"curl HOST/chats/4711/sessions/8 -d '{"q": "a"}'"#, &[]);
    assert!(code == 0 && agent.contains("/chats/4711/sessions/{{conversationId}}"), "{notes}{agent}");
}

#[test]
fn the_greeting_of_a_new_session_is_no_answer() {
    let app = LoggedApp::start(|earlier, request| {
        let (text, session) = match body_of(request)["session_id"].as_str() {
            _ if !request.contains("/5d1e0c7a91f9/") => {
                return ok(&json!({"code": 102, "message": "No such assistant."}));
            }
            None => ("Hi! I am your assistant.".to_owned(), format!("issued-{}", earlier.len())),
            Some(id) if id.starts_with("issued-") => (model(earlier, request), id.to_owned()),
            Some(_) => return ok(&json!({"code": 102, "message": "No such session."})),
        };
        ok(&json!({"code": 0, "data": {"answer": text, "session_id": session}}))
    });
    let directory = repository(&[]);
    let (code, notes, agent) = init(&directory, &app, RAGFLOW_COMMAND, &[]);
    assert!(code == 0 && agent.contains("open:") && !notes.contains("warning"), "{notes}{agent}");
    assert_eq!(evaluated_answer(&directory, &app), "Good morning.");
}

#[test]
fn detection_goes_on_to_the_field_that_the_app_reads() {
    let with_code = LoggedApp::start(|_, request| match request.starts_with("POST /chat ") {
        true if body_of(request)["query"].is_string() => ok(&json!({"answer": model(&[], request)})),
        true => ok(&json!({"code": 400, "message": "A field is missing."})),
        false => (404, String::new()),
    });
    let without_code = LoggedApp::start(|_, request| match request.starts_with("POST /chat ") {
        true if body_of(request)["query"].is_string() => ok(&json!({"answer": model(&[], request)})),
        true => ok(&json!({"answer": "Please ask a question."})),
        false => (404, String::new()),
    });
    for app in [with_code, without_code] {
        let directory = repository(&[]);
        expect(&directory, &format!("init --url=http://127.0.0.1:{}", app.server.port), 0, &[]);
        assert_eq!(evaluated_answer(&directory, &app), "Good morning.");
    }
}

#[test]
fn a_route_that_starts_jobs_gets_no_further_formats() {
    let app = LoggedApp::start(|_, request| match request.starts_with("POST /chat ") {
        true => (202, json!({"message": "We will get back to you."}).to_string()),
        false => (404, String::new()),
    });
    let init = format!("init --url=http://127.0.0.1:{}", app.server.port);
    expect(&repository(&[]), &init, 0, &["a receipt", "no protocol detected"]);
    assert_eq!(app.count("POST /chat "), 2);
}

#[test]
fn each_case_gets_the_session_field_that_the_response_names() {
    let app =
        LoggedApp::start(|earlier, request| match request.contains(" /run/flow ") || request.contains(" /chat ") {
            true => ok(&json!({"session_id": "flow", "outputs": [{"text": model(earlier, request)}]})),
            false => (404, String::new()),
        });
    let (code, notes, agent) = init(&repository(&[]), &app, LANGFLOW_COMMAND, &[]);
    assert!(
        code == 0 && agent.contains("session_id: \"{{conversationId}}\"") && !notes.contains(SHARED),
        "{notes}{agent}"
    );

    let directory = repository(&[]);
    expect(
        &directory,
        &format!("init --url=http://127.0.0.1:{}", app.server.port),
        0,
        &["remembers the previous turn"],
    );
    let agent = fs::read_to_string(directory.path().join("deploy/serin-agent.yaml")).unwrap();
    assert!(agent.contains("session_id: \"{{conversationId}}\""), "{agent}");
}

#[test]
fn the_session_is_also_tested_behind_a_login() {
    let app = LoggedApp::start(|earlier, request| match request.split(' ').nth(1) {
        Some("/login") => ok(&json!({"token": "t0ken"})),
        Some("/chat") if request.contains("Bearer t0ken") => ok(&json!({"answer": model(earlier, request)})),
        _ => (404, String::new()),
    });
    let notes = app.init(true);
    assert!(notes.contains("trying the login") && notes.contains(SHARED), "{notes}");
}

#[test]
fn a_session_that_no_field_separates_gets_a_warning() {
    let app = LoggedApp::start(|earlier, request| {
        let knows = request.contains("What is my") && earlier.iter().any(|old| old.contains("48213"));
        ok(
            &json!({"session_id": "flow", "answer": if knows { "It is 48213.".to_owned() } else { model(&[], request) }}),
        )
    });
    let with_history = r#"curl HOST/talk -d '{"messages": [{"role": "user", "content": "Hi"}]}'"#;
    for command in [LANGFLOW_COMMAND, with_history] {
        let (code, notes, agent) = init(&repository(&[]), &app, command, &[]);
        assert!(code == 0 && notes.contains(SHARED) && !agent.contains("session_id"), "{notes}{agent}");
        assert!(!notes.contains("remembers the previous turn"), "{notes}");
    }
}
