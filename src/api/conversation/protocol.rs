//! `protocol` of test conversations. `measure/conversation/protocols` says how to add one.

use serde_json::Value;

use crate::api::agent_runtime::SpecReader;

/// How Serin talks to an agent. A protocol with a block of settings has them in its variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChatProtocol {
    /// The WebSocket facade of Omnia.
    WebSocket,
    /// The REST facade of Omnia's functions.
    Rest,
    /// OpenAI-compatible chat completions.
    OpenAi,
}

/// Reads the settings of a protocol from the path and the value of `provider.conversation`.
type ReadProtocol = fn(&mut SpecReader, &str, &Value) -> Option<ChatProtocol>;

/// The values of `protocol`.
pub(super) const PROTOCOLS: &[(&str, ReadProtocol)] = &[
    ("websocket", |_, _, _| Some(ChatProtocol::WebSocket)),
    ("rest", |_, _, _| Some(ChatProtocol::Rest)),
    ("openai", |_, _, _| Some(ChatProtocol::OpenAi)),
];

impl ChatProtocol {
    /// The default of `path`.
    pub(crate) fn usual_path(&self, agent: &str) -> String {
        match self {
            Self::WebSocket => "/ws".to_owned(),
            Self::Rest => format!("/functions/{agent}"),
            Self::OpenAi => "/v1/chat/completions".to_owned(),
        }
    }
}
