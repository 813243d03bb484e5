//! `protocol` of test conversations. `measure/conversation/protocols` says how to add one.

use serde_json::Value;

use super::http_api::HttpApi;
use super::http_template::HISTORY;
use crate::reader::{SpecReader, text};

/// How Serin talks to an agent. A protocol with a block of settings has them in its variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChatProtocol {
    /// The WebSocket facade of Omnia.
    WebSocket,
    /// The REST facade of Omnia's functions.
    Rest,
    /// OpenAI-compatible chat completions.
    OpenAi,
    /// The same, with `stream: true` in each request.
    OpenAiStream,
    /// JSON-RPC of the Agent2Agent protocol.
    A2a { version: A2aVersion, tenant: Option<String> },
    /// The agent's own API.
    Http(Box<HttpApi>),
}

/// `a2a.version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum A2aVersion {
    V1_0,
    V0_3,
}

/// Reads the settings of a protocol from the path and the value of `provider.conversation`.
type ReadProtocol = fn(&mut SpecReader, &str, &Value) -> Option<ChatProtocol>;

/// The values of `protocol`.
const PROTOCOLS: &[(&str, ReadProtocol)] = &[
    ("websocket", |_, _, _| Some(ChatProtocol::WebSocket)),
    ("rest", |_, _, _| Some(ChatProtocol::Rest)),
    ("openai", |_, _, value| {
        Some(if value["openai"]["stream"] == true { ChatProtocol::OpenAiStream } else { ChatProtocol::OpenAi })
    }),
    ("a2a", |reader, path, value| {
        let versions = [("1.0", A2aVersion::V1_0), ("0.3", A2aVersion::V0_3)];
        let version = reader.choice(format!("{path}.a2a.version"), value["a2a"].get("version"), &versions);
        Some(ChatProtocol::A2a { version: version.unwrap_or(A2aVersion::V1_0), tenant: text(value, "/a2a/tenant") })
    }),
    ("http", |reader, path, value| Some(ChatProtocol::Http(Box::new(reader.http_api(path, value))))),
];

impl SpecReader {
    /// `protocol` of the `provider.conversation` at `path`, with its block of settings.
    pub(super) fn protocol(&mut self, path: &str, value: &Value) -> Option<ChatProtocol> {
        for (name, _) in PROTOCOLS.iter().filter(|(name, _)| !value[name].is_null() && value["protocol"] != *name) {
            self.error(format!("{path}.{name}"), format!("has no effect without `protocol: {name}`"));
        }
        self.choice(format!("{path}.protocol"), value.get("protocol"), PROTOCOLS)?(self, path, value)
    }
}

impl ChatProtocol {
    /// Whether a response has the tools that the agent has run. Those in a chat completion or in a
    /// frame of Omnia are tools of the caller.
    pub(crate) fn shows_tool_calls(&self) -> bool {
        matches!(self, Self::Http(api) if api.tool_calls_path.is_some())
    }

    /// Whether a case can add fields to the body of its requests.
    pub(crate) fn has_own_body(&self) -> bool {
        match self {
            Self::OpenAi | Self::OpenAiStream => true,
            Self::Http(api) => api.turn.has_fields(),
            Self::WebSocket | Self::Rest | Self::A2a { .. } => false,
        }
    }

    /// Whether a request has the earlier turns. With other protocols, the server remembers them.
    pub(crate) fn carries_history(&self) -> bool {
        match self {
            Self::OpenAi | Self::OpenAiStream => true,
            Self::Http(api) => api.turn.uses(HISTORY),
            Self::WebSocket | Self::Rest | Self::A2a { .. } => false,
        }
    }

    /// Whether a response can have the counts of tokens.
    pub fn shows_tokens(&self) -> bool {
        match self {
            Self::Rest | Self::OpenAi | Self::OpenAiStream => true,
            Self::Http(api) => api.input_tokens_path.is_some() && api.output_tokens_path.is_some(),
            Self::WebSocket | Self::A2a { .. } => false,
        }
    }

    /// Whether an answer can fail although its HTTP status is a success.
    pub(crate) fn hides_failures(&self) -> bool {
        match self {
            Self::WebSocket | Self::OpenAiStream | Self::A2a { .. } => true,
            Self::Rest | Self::OpenAi => false,
            Self::Http(api) => api.may_stream(),
        }
    }

    /// The default of `path`.
    pub fn usual_path(&self, agent: &str) -> String {
        match self {
            Self::WebSocket => "/ws".to_owned(),
            Self::Rest => format!("/functions/{agent}"),
            Self::OpenAi | Self::OpenAiStream => "/v1/chat/completions".to_owned(),
            Self::A2a { .. } | Self::Http(_) => "/".to_owned(),
        }
    }
}
