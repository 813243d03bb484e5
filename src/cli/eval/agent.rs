//! The agent behind a URL of `serin eval`.

use std::sync::Arc;

use url::Position;

use super::invalid;
use super::template::MetricTests;
use crate::api::analysis::conversation::ChatProtocol;
use crate::api::analysis::provider_text::parse_url;
use crate::cli::exit::Failure;
use crate::measure::Credentials;
use crate::measure::conversation::{AgentEndpoint, EndpointSettings};

/// What the agents get with each request.
pub(super) fn credentials(headers: &[String], token: Option<String>) -> Result<Arc<Credentials>, Failure> {
    let bearer = token.map(|token| format!("Bearer {token}"));
    let given = headers.iter().map(|header| header.split_once(':').map(|(name, value)| (name.trim(), value.trim())));
    let given: Vec<_> = given.collect::<Option<_>>().ok_or_else(|| invalid("--header", "must be 'NAME: VALUE'"))?;
    let all = bearer.iter().map(|bearer| ("authorization", bearer.as_str())).chain(given);
    Credentials::of_headers(all).map(Arc::new).map_err(|why| invalid("--header or SERIN_AGENT_TOKEN", &why))
}

/// The agent `name` at a URL. Settings that the URL does not have come from the template.
pub(super) fn endpoint(
    url: &str,
    MetricTests { query, pricing, .. }: &MetricTests,
    name: &str,
    credentials: &Arc<Credentials>,
) -> Result<AgentEndpoint, String> {
    let of_socket = url.strip_prefix("ws").filter(|rest| rest.starts_with("://") || rest.starts_with("s://"));
    let mut url = parse_url(&of_socket.map_or_else(|| url.to_owned(), |rest| format!("http{rest}")))?;
    let path = url.path().trim_end_matches('/').to_owned();
    let mut protocol = match query.protocol.clone() {
        _ if of_socket.is_some() => ChatProtocol::WebSocket,
        Some(protocol) => protocol,
        None if path.ends_with("/ws") => ChatProtocol::WebSocket,
        None if path.contains("/functions/") => ChatProtocol::Rest,
        None => ChatProtocol::OpenAi,
    };
    if path.is_empty() {
        url = url
            .join(&query.path.clone().unwrap_or_else(|| protocol.usual_path(name)))
            .ok()
            .filter(|it| it.origin() == url.origin())
            .ok_or("the template has an invalid `path`")?;
    } else if path.ends_with("/v1") && matches!(protocol, ChatProtocol::OpenAi | ChatProtocol::OpenAiStream) {
        url.set_path(&format!("{path}/chat/completions"));
    } else if let ChatProtocol::Http(api) = &mut protocol {
        url[Position::BeforePath..Position::AfterQuery].clone_into(&mut api.turn.path);
    }
    AgentEndpoint::at(url, EndpointSettings::new(query, protocol, name, Arc::clone(credentials)).with_pricing(*pricing))
}
