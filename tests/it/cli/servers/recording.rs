//! Replays the exchanges with a real server. With `RECORD_FROM=URL`, it records them instead.

use std::fs;
use std::io::Write as _;
use std::sync::{Arc, LazyLock, Mutex};

use axum::Router;
use axum::http::request::Parts;
use axum::response::Response;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use serin_test_support::http_server::HttpServer;

static UUID: LazyLock<Regex> = LazyLock::new(|| Regex::new("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}").unwrap());

/// The ID of a session of MCP, of an event of Gradio, or of a thread of ChatKit.
static SERVER_ID: LazyLock<Regex> = LazyLock::new(|| Regex::new("[0-9a-f]{32}|thr_[0-9a-f]{8}").unwrap());

const HEADERS: [&str; 2] = ["content-type", "mcp-session-id"];

/// A larger OpenAPI document keeps only the paths that look like a chat.
const MAX_DOCUMENT_BYTES: usize = 10_000;

#[derive(Clone, Default, Deserialize, Serialize)]
struct Exchange {
    request: String,
    status: u16,
    headers: Vec<(String, String)>,
    body: String,
}

/// Any other request than the recorded ones gets status 404. Of several responses to a request, the
/// first one after the previous exchange is sent, so a conversation can be repeated.
pub(super) fn recorded(name: &str) -> HttpServer {
    let file = format!("{}/tests/it/cli/servers/recordings/{name}.jsonl", env!("CARGO_MANIFEST_DIR"));
    let real = std::env::var("RECORD_FROM").ok();
    if real.is_some() {
        fs::write(&file, "").unwrap();
    }
    let known = Vec::from_iter(
        fs::read_to_string(&file).unwrap().lines().map(|line| serde_json::from_str::<Exchange>(line).unwrap()),
    );
    let known = Arc::new(known);
    let next = Arc::new(Mutex::new(0));
    let respond = move |parts: Parts, body: String| async move {
        let headers =
            Vec::from_iter(HEADERS.iter().filter_map(|name| parts.headers.get(*name)?.to_str().ok())).join(" ");
        let request =
            UUID.replace_all(&format!("{} {} {headers} {body}", parts.method, parts.uri), "UUID").into_owned();
        let exchange = if let Some(url) = real {
            let exchange = Exchange { request, ..forward(&url, parts, body).await };
            if exchange.status != 404 {
                writeln!(fs::File::options().append(true).open(file).unwrap(), "{}", json!(exchange)).unwrap();
            }
            exchange
        } else {
            let mut next = next.lock().unwrap();
            let is_same = |other: &str| SERVER_ID.replace_all(other, "ID") == SERVER_ID.replace_all(&request, "ID");
            match (*next..known.len()).chain(0..*next).find(|index| is_same(&known[*index].request)) {
                None => Exchange { status: 404, ..Exchange::default() },
                Some(index) => {
                    *next = index + 1;
                    known[index].clone()
                }
            }
        };
        let mut response = Response::builder().status(exchange.status);
        for (name, value) in exchange.headers {
            response = response.header(name, value);
        }
        response.body(exchange.body).unwrap()
    };
    HttpServer::start(0, None, Router::new().fallback(respond))
}

async fn forward(url: &str, mut parts: Parts, body: String) -> Exchange {
    serin_test_support::certificates::install_provider();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    parts.headers.remove("host");
    let response = client
        .request(parts.method, format!("{url}{}", parts.uri))
        .headers(parts.headers)
        .body(body)
        .send()
        .await
        .unwrap();
    let header = |name: &str| Some((name.to_owned(), response.headers().get(name)?.to_str().ok()?.to_owned()));
    let headers = HEADERS.into_iter().filter_map(header).collect();
    let status = response.status().as_u16();
    // As a proxy, it turns a broken stream into status 502.
    let Ok(mut body) = response.text().await else { return Exchange { status: 502, ..Exchange::default() } };
    if body.len() > MAX_DOCUMENT_BYTES && parts.uri.path().ends_with("openapi.json") {
        let document: Value = serde_json::from_str(&body).unwrap();
        let paths = document["paths"].as_object().unwrap().iter().filter(|(path, item)| {
            item["post"].is_object()
                && ["chat", "run", "call", "messages", "responses"].iter().any(|word| path.contains(word))
        });
        body = json!({"paths": Value::from_iter(paths.map(|(path, _)| (path, json!({"post": {}}))))}).to_string();
    } else if body.trim_start().starts_with('<') {
        body = "<html></html>".to_owned();
    }
    Exchange { request: String::new(), status, headers, body }
}
