//! A scripted OpenAI-compatible server. Its answer is a [`Question`] in JSON: what it was asked with.
//!
//! | Request | Answer |
//! |---|---|
//! | the model is [`BROKEN_MODEL`] | status 500 |
//! | the last message is `wait 7` | comes after 7 seconds; a stream waits in its middle |
//! | `"stream": true` | server-sent events |

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::http_server::HttpServer;
use super::own_network;

/// The name of a model that fails each request.
pub(crate) const BROKEN_MODEL: &str = "broken";

/// What an agent has added to the messages of its caller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Question {
    pub(crate) prompt: String,
    pub(crate) model: String,
    pub(crate) key: String,
    /// The names of the tools.
    pub(crate) tools: Vec<String>,
}

/// A running server that pods can reach. Dropping it stops it.
pub(crate) struct Model {
    server: HttpServer,
    questions: Arc<Mutex<BTreeSet<Question>>>,
}

impl Model {
    pub(crate) fn start() -> Self {
        let questions = Arc::<Mutex<BTreeSet<Question>>>::default();
        let seen = Arc::clone(&questions);
        let complete = move |headers: HeaderMap, body: String| {
            let chat: Value = serde_json::from_str(&body).unwrap();
            let question = question(&headers, &chat);
            seen.lock().unwrap().insert(question.clone());
            answer(question, chat)
        };
        let app = Router::new().route("/v1/chat/completions", post(complete));
        Self { server: HttpServer::start_at((own_network::host(), 0), None, app), questions }
    }

    /// The `baseURL` of a Provider.
    pub(crate) fn url(&self) -> String {
        format!("http://{}:{}/v1", own_network::host(), self.server.port)
    }

    /// All different questions so far.
    pub(crate) fn questions(&self) -> BTreeSet<Question> {
        self.questions.lock().unwrap().clone()
    }
}

fn question(headers: &HeaderMap, chat: &Value) -> Question {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let system = chat["messages"].as_array().unwrap().iter().find(|message| message["role"] == "system");
    let key = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    Question {
        prompt: system.map(|message| text(&message["content"])).unwrap_or_default(),
        model: text(&chat["model"]),
        key: key.unwrap_or_default().to_owned(),
        tools: chat["tools"].as_array().into_iter().flatten().map(|tool| text(&tool["function"]["name"])).collect(),
    }
}

async fn answer(question: Question, chat: Value) -> Response {
    if question.model == BROKEN_MODEL {
        let error = json!({"error": {"message": "the model is broken", "type": "server_error"}});
        return (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response();
    }
    let last = chat["messages"].as_array().and_then(|messages| messages.last()?["content"].as_str());
    let seconds = last.and_then(|message| message.strip_prefix("wait ")?.parse().ok());
    let wait = tokio::time::sleep(Duration::from_secs(seconds.unwrap_or(0)));
    let content = json!(question).to_string();
    let completion = |object: &str, field: &str, content: &str, finish_reason: Option<&str>| {
        json!({
            "id": "chatcmpl-1", "object": object, "created": 0, "model": question.model,
            "choices": [{"index": 0, field: {"role": "assistant", "content": content}, "finish_reason": finish_reason}],
            "usage": finish_reason.map(|_| json!({"prompt_tokens": 20, "completion_tokens": 10, "total_tokens": 30})),
        })
    };
    if chat["stream"] != true {
        wait.await;
        let body = completion("chat.completion", "message", &content, Some("stop")).to_string();
        return ([(CONTENT_TYPE, "application/json")], body).into_response();
    }
    let event =
        |content, finish| format!("data: {}\n\n", completion("chat.completion.chunk", "delta", content, finish));
    let (first, second) = content.split_at(content.floor_char_boundary(content.len() / 2));
    let rest = [event(second, None), event("", Some("stop")), "data: [DONE]\n\n".to_owned()].concat();
    let events = stream::iter([event(first, None)]).chain(stream::once(async move {
        wait.await;
        rest
    }));
    ([(CONTENT_TYPE, "text/event-stream")], Body::from_stream(events.map(Ok::<_, Infallible>))).into_response()
}

/// Reads the body of an answer of the model, also that of a stream. `None` if it is incomplete.
pub(crate) fn read_answer(body: &str) -> Option<Question> {
    let content = |json: &str, field: &str| {
        Some(serde_json::from_str::<Value>(json).ok()?["choices"][0][field]["content"].as_str()?.to_owned())
    };
    let content: String = match body.strip_suffix("\n\ndata: [DONE]\n\n") {
        Some(events) => {
            events.split("\n\n").map(|event| content(event.strip_prefix("data: ")?, "delta")).collect::<Option<_>>()?
        }
        None => content(body, "message")?,
    };
    serde_json::from_str(&content).ok()
}
