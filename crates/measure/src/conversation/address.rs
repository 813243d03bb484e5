//! An agent at a URL that a user has given.

use std::sync::Arc;

use url::Position;

use super::{AgentEndpoint, AgentLogin, AgentServer, EndpointSettings};
use serin_api::analysis::conversation::{ChatProtocol, ConversationQuery, Pricing};
use serin_api::analysis::provider_text::parse_url;

/// Where a command reaches an agent.
pub struct AgentAddress {
    pub(crate) server: AgentServer,
    /// Whether the URL has `ws` or `wss`.
    is_socket: bool,
}

impl From<AgentServer> for AgentAddress {
    fn from(server: AgentServer) -> Self {
        Self { server, is_socket: false }
    }
}

/// Without credentials and the query, which can have a key.
impl std::fmt::Display for AgentAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", self.server.url.origin().ascii_serialization(), self.server.url.path())
    }
}

impl AgentAddress {
    pub fn parse(url: &str) -> Result<Self, String> {
        let of_socket = url.strip_prefix("ws").filter(|rest| rest.starts_with("://") || rest.starts_with("s://"));
        let url = parse_url(&of_socket.map_or_else(|| url.to_owned(), |rest| format!("http{rest}")))?;
        Ok(Self { server: AgentServer::new(url, None), is_socket: of_socket.is_some() })
    }

    /// The same address, for another login.
    pub fn logged_out(&self) -> Self {
        Self { server: self.server.logged_out(), ..*self }
    }

    /// The protocol of the template, or else the one that the URL suggests.
    pub fn protocol(&self, query: &ConversationQuery) -> ChatProtocol {
        let path = self.server.url.path().trim_end_matches('/');
        match query.protocol.clone() {
            _ if self.is_socket => ChatProtocol::WebSocket,
            Some(protocol) => protocol,
            None if path.ends_with("/ws") => ChatProtocol::WebSocket,
            None if path.contains("/functions/") => ChatProtocol::Rest,
            None => ChatProtocol::OpenAi,
        }
    }

    /// The agent `name`. Settings that the URL does not have come from the template.
    pub fn endpoint(
        &self,
        query: &ConversationQuery,
        pricing: Option<Pricing>,
        name: &str,
        login: &Arc<AgentLogin>,
    ) -> Result<AgentEndpoint, String> {
        let mut server = self.server.clone();
        let url = &mut server.url;
        let path = url.path().trim_end_matches('/').to_owned();
        let mut protocol = self.protocol(query);
        if path.is_empty() {
            *url = url
                .join(&query.path.clone().unwrap_or_else(|| protocol.usual_path(name)))
                .ok()
                .filter(|it| it.origin() == url.origin())
                .ok_or("the template has an invalid `path`")?;
        } else if path.ends_with("/v1") && matches!(protocol, ChatProtocol::OpenAi | ChatProtocol::OpenAiStream) {
            url.set_path(&format!("{path}/chat/completions"));
        } else if let ChatProtocol::Http(api) = &mut protocol {
            url[Position::BeforePath..Position::AfterQuery].clone_into(&mut api.turn.path);
        }
        AgentEndpoint::at(server, EndpointSettings::new(query, protocol, name, Arc::clone(login)).with_pricing(pricing))
    }
}
