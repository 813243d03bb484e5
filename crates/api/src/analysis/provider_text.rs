//! The syntax of the texts in `provider` of a metric.

use url::Url;

use crate::analysis::{json_path, promql};

/// What a text of a provider is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProviderText {
    Url,
    Query,
    HeaderValue,
    JsonPath,
    /// A part of a request to an agent. Each turn of a conversation replaces more placeholders.
    Request,
    /// Any text is valid.
    Name,
}

impl ProviderText {
    /// Refuses a text, with its arguments, that no measurement can use.
    pub fn check(self, text: &str) -> Result<(), String> {
        match self {
            Self::Url => parse_url(text).map(drop),
            Self::Query => promql::check(text).map_err(|why| format!("invalid query: {why}")),
            Self::HeaderValue if text.contains(|c: char| c.is_ascii_control() && c != '\t') => {
                Err("invalid header: the value must not have line breaks or other control characters".to_owned())
            }
            Self::JsonPath => json_path::check(text),
            Self::HeaderValue | Self::Request | Self::Name => Ok(()),
        }
    }
}

/// Whether a name is a token of RFC 9110.
pub fn is_header_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c))
}

/// Parses the URL of a server. The error does not quote it, because it can have a password.
pub fn parse_url(text: &str) -> Result<Url, String> {
    match Url::parse(text) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(url),
        Err(error) if text.contains("://") => Err(format!("invalid URL: {error}")),
        _ => Err("invalid URL: must start with http:// or https://".to_owned()),
    }
}

/// Parts of the names of URL parameters that are usually secret.
const SECRET_NAMES: [&str; 11] =
    ["auth", "bearer", "cred", "jwt", "key", "pass", "pwd", "secret", "session", "sig", "token"];

/// A URL without user and password, and with `***` for the parameters that may be secret. `None`:
/// the URL is invalid, and any part of it could be the password.
pub fn without_secrets(url: &str) -> Option<String> {
    // Clients ignore control characters, and do not send what follows a `#`.
    let url: String = url.chars().filter(|c| !c.is_control()).collect();
    let (scheme, rest) = url.trim().split('#').next()?.split_once(':')?;
    let scheme = Some(scheme.to_ascii_lowercase()).filter(|scheme| matches!(scheme.as_str(), "http" | "https"))?;
    // Clients accept any number of slashes.
    let rest = rest.trim_start_matches(['/', '\\']);
    let (server, rest) = rest.split_at(rest.find(['/', '\\', '?']).unwrap_or(rest.len()));
    let server = server.rsplit('@').next()?;
    let port = server.rsplit(':').next().filter(|port| *port != server && !port.ends_with(']'));
    if port.is_some_and(|port| port.contains(|c: char| !c.is_ascii_digit())) {
        return None;
    }
    let (path, parameters) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
    let mut shown = format!("{scheme}://{server}{path}");
    for parameter in parameters.split_inclusive(['&', ';']) {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        let lower = name.to_ascii_lowercase();
        // A name with `%` could be any name.
        if !value.is_empty() && (name.contains('%') || SECRET_NAMES.iter().any(|part| lower.contains(part))) {
            let end = &value[value.trim_end_matches(['&', ';']).len()..];
            shown.extend([name, "=***", end]);
        } else {
            shown.push_str(parameter);
        }
    }
    Some(shown)
}
