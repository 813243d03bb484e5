//! What `serin init` sends to an app that serves users, and in which order.

use std::process::Command;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::http::request::Parts;
use parking_lot::Mutex;
use serde_json::json;

use super::init::repository;
use super::program::{in_clone, run};
use serin_test_support::http_server::HttpServer;

const PASSWORD: &str = "hunter22";

/// A server that keeps each request as one line: the method, the path, the credential and the body.
pub(super) struct LoggedApp {
    pub(super) server: HttpServer,
    pub(super) requests: Arc<Mutex<Vec<String>>>,
}

impl LoggedApp {
    /// `respond` gets the requests so far, and then the new one.
    pub(super) fn start(respond: fn(&[String], &str) -> (u16, String)) -> Self {
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let log = Arc::clone(&requests);
        let handle = move |parts: Parts, body: String| async move {
            let credential = parts.headers.get("authorization").map_or("-", |value| value.to_str().unwrap());
            let request = format!("{} {} {credential} {body}", parts.method, parts.uri);
            let (status, body) = respond(&log.lock(), &request);
            log.lock().push(request);
            (StatusCode::from_u16(status).unwrap(), body)
        };
        Self { server: HttpServer::start(0, None, Router::new().fallback(handle)), requests }
    }

    pub(super) fn init(&self, has_account: bool) -> String {
        let directory = repository(&[]);
        let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
        in_clone(&mut command, directory.path())
            .args(["init", &format!("--url=http://127.0.0.1:{}", self.server.port)]);
        if has_account {
            command.envs([("SERIN_AGENT_USERNAME", "ann@example.com"), ("SERIN_AGENT_PASSWORD", PASSWORD)]);
        }
        run(&mut command).stderr
    }

    pub(super) fn count(&self, text: &str) -> usize {
        self.requests.lock().iter().filter(|request| request.contains(text)).count()
    }
}

fn completion(text: &str) -> (u16, String) {
    (200, json!({"choices": [{"message": {"content": text}}]}).to_string())
}

#[test]
fn a_gateway_never_has_to_generate_its_document() {
    let open = LoggedApp::start(|_, request| match request.split(' ').nth(1) {
        Some("/v1/models") => (200, json!({"data": [{"id": "support"}]}).to_string()),
        Some("/v1/chat/completions") => completion(request),
        _ => (404, String::new()),
    });
    let notes = open.init(false);
    assert!(notes.contains("sending to http://127.0.0.1:") && notes.contains("remembers"), "{notes}");
    let locked = LoggedApp::start(|_, request| (if request.contains(" /v1/") { 401 } else { 404 }, String::new()));
    assert!(locked.init(false).contains("SERIN_AGENT_TOKEN"));
    // The detection sends four messages, the generated test has thirteen, and one asks for suggestions.
    assert_eq!([open.count("openapi"), locked.count("openapi"), open.count("completions")], [0, 0, 18]);
}

#[test]
fn an_agent_that_forgets_the_first_turn_gets_a_warning() {
    let app =
        LoggedApp::start(
            |_, request| if request.contains("/chat/completions") { completion("Hi") } else { (404, String::new()) },
        );
    let notes = app.init(false);
    assert!(notes.contains("warning: found no memory") && !notes.contains("{{history}}"), "{notes}");
}

#[test]
fn a_right_password_is_not_blamed_for_an_unknown_protocol() {
    let app = LoggedApp::start(|_, request| match request.contains("/login") && request.contains(PASSWORD) {
        true => (200, r#"{"token": "t0ken"}"#.to_owned()),
        false => (404, String::new()),
    });
    let notes = app.init(true);
    assert!(notes.contains("the login returns a token") && !notes.contains("refused logins"), "{notes}");
}

#[test]
fn a_wrong_password_is_sent_four_times_at_most() {
    let everywhere = LoggedApp::start(|_, _| (401, String::new()));
    let at_login = LoggedApp::start(|_, request| (if request.contains("/login") { 401 } else { 404 }, String::new()));
    for app in [&everywhere, &at_login] {
        assert!(app.init(true).contains("stopped after 3 refused logins"));
        assert_eq!(app.count(PASSWORD), 3);
    }
    assert_eq!(everywhere.count(" Basic "), 1);
}

#[test]
fn the_last_usual_login_is_found_without_a_refusal() {
    let app = LoggedApp::start(|_, request| match request.split(' ').nth(1) {
        Some("/api/v1/auths/signin") if request.contains(r#"{"email":"ann@example.com""#) => {
            (200, r#"{"token": "t0ken"}"#.to_owned())
        }
        Some("/api/v1/auths/signin") => (400, String::new()),
        Some("/v1/chat/completions") if request.contains("Bearer t0ken") => completion("Hi"),
        _ => (404, String::new()),
    });
    let notes = app.init(true);
    assert!(notes.contains("detected protocol") && app.count("openapi") == 0, "{notes}");
    assert!(app.requests.lock().iter().filter(|it| it.contains(PASSWORD)).all(|it| it.contains("/signin")));
}
