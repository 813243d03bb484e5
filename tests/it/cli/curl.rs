//! `serin init --curl` derives a test from one request that works.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::detection::LoggedApp;
use super::init::repository;
use super::program::serin_in;

/// Runs a `command` whose `HOST` is the app. Returns the exit code, the notes and the agent's file.
fn init(directory: &TempDir, app: &LoggedApp, command: &str, flags: &[&str]) -> (i32, String, String) {
    let host = format!("127.0.0.1:{}", app.server.port);
    let arguments = Vec::from_iter(["init", "--curl", command].iter().chain(flags).map(|it| it.replace("HOST", &host)));
    let output = serin_in(directory.path(), &Vec::from_iter(arguments.iter().map(String::as_str)));
    (
        output.code,
        output.stderr,
        fs::read_to_string(directory.path().join("deploy/serin-agent.yaml")).unwrap_or_default(),
    )
}

fn answer(text: &str) -> (u16, String) {
    (200, json!({"answer": text, "conversation_id": "issued-1", "id": "issued-1"}).to_string())
}

#[test]
fn a_token_goes_to_a_secret_outside_of_the_repository() {
    let app = LoggedApp::start(|earlier, request| {
        let body: Value = serde_json::from_str(&request[request.find('{').unwrap()..]).unwrap();
        match body["conversation_id"].as_str() {
            _ if !request.contains("Bearer app-s3cr3t") => (401, String::new()),
            None => answer("Hi"),
            Some("issued-1") => answer(earlier.last().unwrap()),
            Some(_) => (404, String::new()),
        }
    });
    let command = r#"curl -X POST 'HOST/v1/chat-messages' --header 'Authorization: Bearer app-s3cr3t' \
        --data-raw '{"query": "What are the specs?", "conversation_id": "", "user": "abc-123"}'"#;
    let directory = repository(&[]);
    let (code, notes, agent) = init(&directory, &app, command, &[]);
    assert!(code == 0 && notes.contains("remembers") && !notes.contains("s3cr3t"), "{notes}");
    assert!(agent.contains("idPath") && agent.contains("assistant-tests") && !agent.contains("s3cr3t"), "{agent}");
    assert!(app.requests.lock().iter().all(|request| !request.contains("specs") && request.contains("chat-messages")));

    let file = notes.split_once("kubectl create -f ").unwrap().1.split(' ').next().unwrap();
    let secret: Value = serde_saphyr::from_str(&fs::read_to_string(file).unwrap()).unwrap();
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&fs::metadata(file).unwrap()) & 0o077, 0);
    fs::remove_file(file).unwrap();
    assert_eq!(secret["data"], json!({"agent": "YXNzaXN0YW50", "token": "YXBwLXMzY3IzdA=="}));
    assert!(!std::path::Path::new(file).starts_with(directory.path()));

    let (code, notes, agent) = init(&repository(&[]), &app, &command.replace("s3cr3t", "expired"), &[]);
    assert!(code == 3 && notes.contains("401") && agent.is_empty(), "{notes}");
}

#[test]
fn the_history_keeps_the_shape_of_the_example_but_not_its_turns() {
    let app = LoggedApp::start(
        |_, request| if request.starts_with("POST /talk ") { answer(request) } else { (404, String::new()) },
    );
    let turn = |role: &str, text: &str| json!({"role": role, "parts": [{"type": "text", "text": text}]});
    let body = json!({"page": "cart", "turns": [turn("user", "private"), turn("assistant", "private"), turn("user", "private")]});
    let command = format!("curl https://shop.example/bot/talk --json '{body}'");
    let (code, notes, agent) = init(&repository(&[]), &app, &command, &["--url=http://HOST"]);
    assert!(code == 0 && notes.contains("remembers") && !agent.contains("private"), "{notes}{agent}");
    let last = app.requests.lock().pop().unwrap();
    assert!(last.contains(r#""page":"cart""#) && last.contains(r#""type":"text"}],"role":"assistant"}"#), "{last}");
}

#[test]
fn a_thread_in_the_path_is_created_for_each_conversation() {
    let app = LoggedApp::start(|earlier, request| match request.split(' ').nth(1) {
        Some("/threads") => answer(""),
        Some("/threads/issued-1/ask") => answer(earlier.last().unwrap()),
        _ => (404, String::new()),
    });
    let (code, notes, agent) = init(&repository(&[]), &app, "curl HOST/threads/4711/ask -d text=hi+there", &[]);
    assert!(
        code == 0 && notes.contains("remembers") && agent.contains("form:") && !agent.contains("4711"),
        "{notes}{agent}"
    );
}

#[test]
fn the_message_can_be_in_the_query() {
    let app = LoggedApp::start(|_, request| answer(request));
    let (code, notes, agent) =
        init(&repository(&[]), &app, "curl -G HOST/ask -d lang=en --data-urlencode 'q=a b'", &[]);
    assert!(
        code == 0 && notes.contains("found no memory") && agent.contains("/ask?lang=en&q={{message}}"),
        "{notes}{agent}"
    );
}
