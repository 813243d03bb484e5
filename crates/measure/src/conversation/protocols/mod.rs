//! The protocols of test conversations.
//!
//! To add a protocol:
//!
//! 1. Add a file here that implements [`ChatSession`], and a line to [`open`]. Send each request
//!    through the [`Line`], which adds the credential and marks the request as a test.
//! 2. In `api/analysis/conversation/protocol.rs`, add a variant, its name and its reader.
//! 3. In `rolloutanalyses.yaml`, add the name to `protocol`. Add a block of settings beside that
//!    field, marked as `apply/added_fields.rs` describes.

mod a2a;
mod call_search;
mod http;
pub(super) mod openai;
mod repeated_text;
mod rest;
pub(super) mod selection;
mod stream_text;
pub(super) mod tool_calls;
mod websocket;

use async_trait::async_trait;

use super::line::Line;
use serin_api::analysis::conversation::{Answer, ChatProtocol, TestTurn};

/// One conversation with an agent.
#[async_trait]
pub(super) trait ChatSession: Send {
    /// Sends the message of a turn, and returns the answer.
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String>;

    /// Ends the conversation after its last answer.
    async fn close(&mut self) {}
}

/// Starts a conversation.
pub(super) async fn open<'a>(
    protocol: &'a ChatProtocol,
    model: &str,
    line: &Line<'_>,
) -> Result<Box<dyn ChatSession + 'a>, String> {
    Ok(match protocol {
        ChatProtocol::WebSocket => Box::new(websocket::FacadeSession::open(line).await?),
        ChatProtocol::Rest => Box::new(rest::FunctionCalls),
        ChatProtocol::OpenAi => Box::new(openai::ChatHistory::new(model)),
        ChatProtocol::OpenAiStream => Box::new(openai::ChatHistory::new(model).streamed()),
        ChatProtocol::Http(api) => Box::new(http::HttpSession::open(api, line).await?),
        ChatProtocol::A2a { version, tenant } => Box::new(a2a::A2aContext::new(*version, tenant.clone())),
    })
}
