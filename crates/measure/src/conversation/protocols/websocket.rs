//! The WebSocket facade of Omnia. The pod keeps the history of a session.

use async_trait::async_trait;
use futures::{SinkExt as _, StreamExt as _};
use reqwest::{Method, StatusCode, Upgraded};
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::ChatSession;
use super::openai::joined;
use crate::client::cause;
use crate::conversation::contents::ContentsReader;
use crate::conversation::endpoint::within_limit;
use crate::conversation::line::{Line, refusal};
use serin_api::analysis::conversation::{Answer, TestTurn};
use serin_base::text::shorten;

/// The size of one frame, as that of a response. It can have media besides the text.
const MAX_FRAME_BYTES: usize = 1 << 20;

/// The answer of a facade that has not reached its runtime. Its pod is still reported as ready.
const NO_RUNTIME: &str = "Handler not configured";

/// The length of the code of an error, such as `INTERNAL_ERROR`.
const MAX_CODE: usize = 40;

/// An open connection.
pub(super) struct FacadeSession {
    socket: WebSocketStream<Upgraded>,
    /// The session id. A message without an id starts a new session.
    id: Value,
}

impl FacadeSession {
    /// Connects with the HTTP client, so that TLS, proxies and errors are those of other requests.
    pub(super) async fn open(line: &Line<'_>) -> Result<Self, String> {
        let upgrade = [("connection", "Upgrade"), ("upgrade", "websocket"), ("sec-websocket-version", "13")];
        let request = line.request(Method::GET).header("sec-websocket-key", generate_key());
        let request = upgrade.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        let response = line.send(request).await?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(refusal(response.status()));
        }
        let stream = response.upgrade().await.map_err(|error| cause(&error))?;
        let limits =
            WebSocketConfig::default().max_message_size(Some(MAX_FRAME_BYTES)).max_frame_size(Some(MAX_FRAME_BYTES));
        let socket = WebSocketStream::from_raw_socket(stream, Role::Client, Some(limits)).await;
        let mut session = Self { socket, id: Value::Null };
        while session.receive().await?["type"] != "connected" {}
        Ok(session)
    }

    async fn send(&mut self, frame: Value) -> Result<(), String> {
        self.socket.send(Message::text(frame.to_string())).await.map_err(|error| error.to_string())
    }

    /// The next JSON frame. A frame of the type `error` ends the conversation.
    async fn receive(&mut self) -> Result<Value, String> {
        let text = loop {
            match self.socket.next().await.transpose().map_err(|error| error.to_string())? {
                Some(Message::Text(text)) => break text,
                Some(Message::Close(_)) | None => return Err("the agent has closed the connection".to_owned()),
                Some(_) => {}
            }
        };
        let frame: Value = serde_json::from_str(&text).map_err(|_| "a frame is not valid JSON; check the protocol")?;
        if frame["type"] == "connected" {
            self.id = frame["session_id"].clone();
        }
        if frame["type"] == "error" {
            return Err(format!(
                "error {}",
                shorten(frame["error"]["code"].as_str().unwrap_or("without a code"), MAX_CODE)
            ));
        }
        Ok(frame)
    }
}

#[async_trait]
impl ChatSession for FacadeSession {
    async fn say(&mut self, _line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String> {
        self.send(json!({"type": "message", "session_id": self.id, "content": turn.message})).await?;
        let mut chunks = String::new();
        let mut contents = ContentsReader::default();
        loop {
            let frame = self.receive().await?;
            // A frame has its call in `tool_call`, and its type would hide that field.
            contents.add_body(&json!({"tool_call": frame["tool_call"]}));
            contents.add_body(&frame);
            let content = frame["content"].as_str().unwrap_or_default();
            match frame["type"].as_str() {
                Some("chunk") => chunks = within_limit(chunks + content)?,
                // Only tools of the client appear here. Without a result, the turn would wait.
                Some("tool_call") => {
                    let result = json!({"call_id": frame["tool_call"]["id"], "error": "not available in a test"});
                    self.send(json!({"type": "tool_result", "session_id": self.id, "tool_result": result})).await?;
                }
                Some("done") if content == NO_RUNTIME => {
                    return Err("the facade has not reached its runtime".to_owned());
                }
                Some("done") => {
                    let forms = [content.to_owned(), joined(&frame["parts"]), chunks];
                    let text = forms.into_iter().find(|text| !text.is_empty()).unwrap_or_default();
                    return Ok(contents.finish(text.into()));
                }
                _ => {}
            }
        }
    }

    async fn close(&mut self) {
        // The answers are complete, so an error does not matter.
        let _ = self.socket.close(None).await;
    }
}
