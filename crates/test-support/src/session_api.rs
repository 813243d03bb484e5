//! The session-api of Omnia, with the sessions of one rollout.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::http_server::HttpServer;

/// A running session-api. Dropping it stops it.
pub struct SessionApi {
    server: HttpServer,
    forbids: Arc<AtomicBool>,
}

impl SessionApi {
    /// Two sessions of stable that have passed, and one of the candidate that has failed. Accepts
    /// only tokens of ServiceAccounts in `namespace`.
    pub fn start(namespace: &str) -> Self {
        let account = format!("system:serviceaccount:{namespace}:");
        let forbids = Arc::new(AtomicBool::new(false));
        let is_forbidden = Arc::clone(&forbids);
        let respond = async move |request: Request| {
            if is_forbidden.load(Ordering::SeqCst) {
                return (StatusCode::FORBIDDEN, json!({"error": "forbidden"}).to_string());
            }
            answer(&account, &request)
        };
        Self { server: HttpServer::start(0, None, Router::new().fallback(respond)), forbids }
    }

    /// Refuses all further requests.
    pub fn forbid(&self) {
        self.forbids.store(true, Ordering::SeqCst);
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.port)
    }
}

fn answer(account: &str, request: &Request) -> (StatusCode, String) {
    let token = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let claims = token.split('.').nth(1).and_then(|claims| URL_SAFE_NO_PAD.decode(claims).ok()).unwrap_or_default();
    let claims: Value = serde_json::from_slice(&claims).unwrap_or_default();
    if claims["aud"] != json!(["omnia-session-api"])
        || !claims["sub"].as_str().is_some_and(|sub| sub.starts_with(account))
    {
        return (StatusCode::UNAUTHORIZED, json!({"error": "unauthorized"}).to_string());
    }
    let session = |id: &str, variant: &str| json!({"id": id, "variant": variant});
    let result = |session: &str, score: u8| json!({"sessionId": session, "score": score, "passed": score > 0, "createdAt": "2999-01-01T00:00:00Z"});
    let body = match request.uri().path() {
        "/api/v1/sessions" => {
            json!({"sessions": [session("s1", "stable"), session("s2", "stable"), session("s3", "candidate")]})
        }
        "/api/v1/eval-results" => json!({"results": [result("s1", 1), result("s2", 1), result("s3", 0)]}),
        path => panic!("{path}"),
    };
    (StatusCode::OK, body.to_string())
}
