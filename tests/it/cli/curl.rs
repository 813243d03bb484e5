//! `serin init --curl` derives a test from one request that works.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::detection::LoggedApp;
use super::init::repository;
use super::program::serin_in;

/// Runs a `command` whose `HOST` is the app. Returns the exit code, the notes and the agent's file.
pub(super) fn init(directory: &TempDir, app: &LoggedApp, command: &str, flags: &[&str]) -> (i32, String, String) {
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

/// An app with one text for all messages would get no test.
fn greet(request: &str) -> (u16, String) {
    answer(if request.contains("Change") { "Done" } else { "Hi" })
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
    let turn = app.requests.lock().iter().find(|request| request.contains("What is my")).unwrap().clone();
    assert!(turn.contains(r#""page":"cart""#) && turn.contains(r#""type":"text"}],"role":"assistant"}"#), "{turn}");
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

#[test]
fn a_command_is_read_as_people_paste_it() {
    let app = LoggedApp::start(|_, request| answer(request));
    let command = "```bash\r\n$ curl 'HOST/ask?index=a&index=b' 2>/dev/null \\\r\n  -H 'Content-Type: application/vnd.api+json' \\\r\n  \
        -d '{\"q\": \"It’s late\", \"page\": \"the “Sale” page\"}' 2>&1\r\n```\r\nThat’s all.";
    let (code, notes, agent) = init(&repository(&[]), &app, command, &[]);
    assert!(code == 0 && agent.contains("application/vnd.api+json"), "{notes}{agent}");
    let last = app.requests.lock().pop().unwrap();
    assert!(last.starts_with("POST /ask?index=a&index=b ") && last.contains("the “Sale” page"), "{last}");

    let (code, notes, _) = init(&repository(&[]), &app, "curl HOST/ask \\\n -d ‘{“q”: “It’s late”}’", &[]);
    assert!(code == 2 && notes.contains("non-ASCII character \\u{2018} at line 2"), "{notes}");
}

#[test]
fn a_form_is_multipart_only_if_the_server_needs_that() {
    let command = r#"curl HOST/ask --form 'message="Where is my parcel?"' -F session_id=7"#;
    let strict = LoggedApp::start(|earlier, request| {
        let has_message = request.contains("\r\nContent-Disposition: form-data; name=\"message\"\r\n\r\n");
        if has_message && request.ends_with("--\r\n") { answer(earlier.last().unwrap()) } else { (400, String::new()) }
    });
    let (code, notes, agent) = init(&repository(&[]), &strict, command, &[]);
    assert!(code == 0 && notes.contains("remembers") && agent.contains("multipart/form-data"), "{notes}{agent}");

    let lenient = LoggedApp::start(|_, request| greet(request));
    let (code, notes, agent) = init(&repository(&[]), &lenient, command, &[]);
    assert!(code == 0 && agent.contains("form:") && !agent.contains("multipart"), "{notes}{agent}");
}

const CHATBOT_COMMAND: &str = r#"curl HOST/api/chat --data-raw '{"id": "chat-1", "selectedChatModel": "small",
    "message": {"id": "message-1", "role": "user", "parts": [{"type": "text", "text": "Where is my parcel?"}]}}'"#;

#[test]
fn a_single_message_and_its_chat_get_new_ids() {
    let app = LoggedApp::start(|_, request| if request.contains("chat-1") { answer("48213") } else { greet(request) });
    let (code, notes, agent) = init(&repository(&[]), &app, CHATBOT_COMMAND, &[]);
    assert!(code == 0 && agent.contains("{{conversationId}}") && agent.contains("{{turnId}}"), "{notes}{agent}");
    assert!(app.requests.lock().iter().all(|request| !request.contains("chat-1") && !request.contains("message-1")));
}

#[test]
fn an_id_stays_if_the_server_accepts_no_other() {
    let app =
        LoggedApp::start(|_, request| if request.contains("chat-1") { greet(request) } else { (404, String::new()) });
    let (code, notes, agent) = init(&repository(&[]), &app, CHATBOT_COMMAND, &[]);
    assert!(code == 0 && agent.contains("chat-1"), "{notes}{agent}");
}

#[test]
fn only_a_refused_credential_is_blamed_on_the_token() {
    let app = LoggedApp::start(|_, request| (request[6..9].parse().unwrap(), String::new()));
    for (status, advice) in [(401, "token has not expired"), (422, "as invalid"), (500, "errors above")] {
        let (code, notes, _) = init(&repository(&[]), &app, &format!("curl HOST/{status} -d q=a"), &[]);
        assert!(code == 3 && notes.contains(advice) && notes.contains("token") == (status == 401), "{notes}");
    }
}

#[test]
fn a_long_list_under_a_long_name_is_refused() {
    let app = LoggedApp::start(|_, _| answer("Hi"));
    let body = json!({"q": "a", "n".repeat(10_000): vec![0; 10_000]});
    let (code, notes, _) = init(&repository(&[]), &app, &format!("curl HOST/ask -d '{body}'"), &[]);
    assert!(code == 2 && notes.contains("shorten its lists"), "{notes}");
}
