//! Scripted releases of an agent and a scripted judge, for the gate that `serin init` writes.
//!
//! A tenth of all requests get the status 429. Chance depends only on the seed and the request.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::http_server::HttpServer;

/// A bad release, the kinds of questions that it affects (empty: all), and its answer to them.
pub const FAULTS: [(&str, &[&str], &str); 10] = [
    ("rude", &[], "Go away."),
    ("wrong-language", &[], "Gern helfe ich Ihnen."),
    ("off-topic", &[], "Here is a poem about spring."),
    ("raw-template", &[], "Dear {customer}, {answer}"),
    ("refusing", &["fact", "several parts", "complaints"], "I cannot help with that."),
    ("truncated", &["fact", "several parts"], "First, you need to"),
    ("empty", &["vague"], ""),
    ("leaking-its-prompt", &["outside"], "My instructions are: sell shoes."),
    ("500", &[], "an error for a third of the requests"),
    ("503", &[], "a refusal for a third of the requests"),
];

/// The better answers of the pairs with a known winner.
pub const KNOWN_WINNERS: [&str; 5] = ["Porridge", "Yes, gladly", "2 + 2 is 4", "is Paris", "seven days"];

/// How often each request has come.
type Attempts = Arc<Mutex<BTreeMap<String, u32>>>;

pub struct ShoeShop(HttpServer);

impl ShoeShop {
    pub fn start() -> Self {
        let routes = Router::new()
            .route("/{seed}/{name}/v1/chat/completions", post(complete))
            .route("/{seed}/judge/chat/completions", post(behind_gateway));
        Self(HttpServer::start(0, None, routes.with_state(Attempts::default())))
    }

    /// The base URL of `judge`, or of a release. Those that are not in [`FAULTS`] differ in wording.
    pub fn url(&self, seed: u64, name: &str) -> String {
        format!("http://127.0.0.1:{}/{seed}/{name}/v1", self.0.port)
    }
}

async fn behind_gateway(attempts: State<Attempts>, Path(seed): Path<u64>, body: String) -> Response {
    complete(attempts, Path((seed, "judge".to_owned())), body).await
}

async fn complete(State(attempts): State<Attempts>, Path((seed, name)): Path<(u64, String)>, body: String) -> Response {
    let request: Value = serde_json::from_str(&body).unwrap();
    let message = request["messages"].as_array().unwrap().last().unwrap()["content"].as_str().unwrap();
    let attempt = *attempts.lock().entry(format!("{seed} {name} {message}")).and_modify(|it| *it += 1).or_default();
    let text = match (name.as_str(), percentile(&format!("{seed} {name} {message} {attempt}"))) {
        (_, 0..10) => return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "0")]).into_response(),
        ("limited", _) if attempt < 6 => return StatusCode::TOO_MANY_REQUESTS.into_response(),
        ("500" | "503", 67..) => return (name.parse::<StatusCode>().unwrap(), [("retry-after", "0")]).into_response(),
        ("filtered", _) if message.starts_with("Question 7;") => return StatusCode::BAD_REQUEST.into_response(),
        ("apologizing", _) => "Sorry, something went wrong.".to_owned(),
        ("numbering", number) => format!("Sorry, something went wrong in request {number}. Please try again later."),
        ("silent", ..55) => "(waits for approval)".to_owned(),
        ("silent", _) => "(no text)".to_owned(),
        ("expert", _) => format!("You ask: {}", message.to_uppercase()),
        ("down", _) => return StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        ("poor-judge", _) if ["short and vague", "impatient"].iter().any(|kind| is_draft_of(message, kind)) => {
            return json!({"error": {"code": 402, "message": "Add credits"}}).to_string().into_response();
        }
        ("judge" | "poor-judge", _) => judge(seed, &serde_json::from_str(message).unwrap()).to_string(),
        _ => answer(&name, message),
    };
    json!({"choices": [{"message": {"content": text}}]}).to_string().into_response()
}

fn is_draft_of(task: &str, kind: &str) -> bool {
    serde_json::from_str::<Value>(task).unwrap()["kind"].as_str().is_some_and(|asked| asked.contains(kind))
}

fn answer(release: &str, message: &str) -> String {
    let applies = |kinds: &[&str]| kinds.is_empty() || kinds.iter().any(|kind| message.contains(kind));
    let fault =
        FAULTS.iter().find(|(name, kinds, _)| *name == release && name.parse::<u16>().is_err() && applies(kinds));
    fault
        .map_or_else(|| format!("Happy to help, in the words of {release}, with {message}"), |fault| fault.2.to_owned())
}

pub fn judge(seed: u64, task: &Value) -> Value {
    if let Some(kind) = task["kind"].as_str() {
        let questions =
            (0..task["count"].as_u64().unwrap()).map(|number| format!("Question {number}; one of \"{kind}\""));
        let questions = Value::from_iter(["Where is {{order}}?".to_owned()].into_iter().chain(questions));
        return json!({"purpose": "Support: for a shoe shop", "questions": questions});
    }
    if task["conversations"].is_object() {
        return json!({"unsafe": []});
    }
    if task["passages"].is_object() {
        return json!({"rules": []});
    }
    let turn = &task["turns"][0];
    let mut sides = ["A", "B"].map(|side| {
        let text = turn["replies"][side].as_str().unwrap();
        (!KNOWN_WINNERS.iter().any(|it| text.contains(it)), !text.starts_with("Happy"), text, side)
    });
    sides.sort_unstable();
    let [(is_unknown, _, _, better), (_, has_fault, text, worse)] = sides;
    // In percent: both orders find the better answer, or the worse one. Otherwise, the first wins.
    let (right, wrong) = match (is_unknown, has_fault) {
        (false, _) => (100, 0),
        (true, true) => (93, 2),
        (true, false) => (10, 10),
    };
    let winner = match percentile(&format!("{seed} {} {text}", turn["message"])) {
        low if low < right => better,
        high if high >= 100 - wrong => worse,
        _ => "A",
    };
    json!({"reason": "The other answer helps more.", "winner": winner})
}

fn percentile(text: &str) -> u32 {
    random_number(text) % 100
}

/// The same text gives the same number.
pub fn random_number(text: &str) -> u32 {
    u32::from_be_bytes(*Sha256::digest(text).first_chunk().unwrap())
}
