//! The credentials for a server, from a Kubernetes Secret.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use rustls::ClientConfig;
use serde_json::Value;

use crate::api::analysis::provider_text::parse_url;
use crate::object::Object;
use crate::tls;

/// The prefix of the fields with further headers, such as `header.X-Scope-OrgID`.
const HEADER: &str = "header.";

/// Shorter values, such as the number of a tenant, are also in harmless texts.
const SHORTEST_SECRET: usize = 4;

/// The credentials for a server. `Debug` shows none of them.
///
/// The Secret names the server or the agent. Otherwise, a template could send any Secret of its
/// namespace to any server.
pub struct Credentials {
    /// Scheme, host and port of the only server that gets them. Empty for an agent.
    pub(super) server: String,
    pub(super) headers: HeaderMap,
    /// Trusts the certificate authorities in the Secret. `None`: there are none.
    pub(super) tls: Option<ClientConfig>,
    /// Strings that must not appear in messages.
    secrets: Vec<String>,
}

impl Credentials {
    /// Reads the fields of a Secret: `address`, `token` or `username` and `password`, `ca.crt`, and
    /// `header.<name>`.
    ///
    /// # Errors
    /// The invalid field, without its value.
    pub fn read(secret: &Object) -> Result<Self, String> {
        Self::server_of(secret).and_then(|server| Self::read_login(secret, server)).map_err(|why| invalid(secret, &why))
    }

    /// Reads a Secret for test conversations with `agent`. It has `agent` instead of `address`.
    pub(super) fn read_for_agent(secret: &Object, agent: &str) -> Result<Self, String> {
        let read = || match field(secret, "agent")? {
            Some(name) if name == agent => Self::read_login(secret, String::new()),
            _ => Err(format!("its key `agent` must be {agent:?}, the only agent that gets the credential")),
        };
        read().map_err(|why| invalid(secret, &why))
    }

    /// Credentials that are these headers, for the caller's own server.
    pub(crate) fn of_headers<'a>(headers: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, String> {
        let mut credentials = Self { server: String::new(), headers: HeaderMap::new(), tls: None, secrets: Vec::new() };
        for (name, value) in headers {
            let header = HeaderName::try_from(name).map_err(|_| "a header has an invalid name")?;
            let token = value.strip_prefix("Bearer ").filter(|token| token.len() >= SHORTEST_SECRET);
            credentials.secrets.extend(token.map(str::to_owned));
            credentials.add(&format!("the header {name}"), header, value)?;
        }
        Ok(credentials)
    }

    fn server_of(secret: &Object) -> Result<String, String> {
        let server = field(secret, "address")?.and_then(|address| {
            let url = parse_url(&address).ok()?;
            let server = url.origin().ascii_serialization();
            (url.as_str().trim_end_matches('/') == server).then_some(server)
        });
        let why = "address is required: scheme, host and port of the only server that gets the credentials, \
             such as https://prometheus.example:9090";
        server.ok_or_else(|| why.to_owned())
    }

    fn read_login(secret: &Object, server: String) -> Result<Self, String> {
        let mut credentials = Self { server, headers: HeaderMap::new(), tls: None, secrets: Vec::new() };
        match (field(secret, "token")?, field(secret, "username")?, field(secret, "password")?) {
            (None, None, None) => {}
            (Some(token), None, None) => {
                credentials.add("token", AUTHORIZATION, &format!("Bearer {token}"))?;
                credentials.secrets.push(token);
            }
            (None, Some(user), Some(password)) => {
                let login = STANDARD.encode(format!("{user}:{password}"));
                credentials.add("password", AUTHORIZATION, &format!("Basic {login}"))?;
                credentials.secrets.extend([login, password]);
            }
            _ => return Err("must have either token, or username and password".to_owned()),
        }
        let names = secret.at("/data").and_then(Value::as_object).into_iter().flat_map(|data| data.keys());
        for (name, header) in names.filter_map(|name| Some((name, name.strip_prefix(HEADER)?))) {
            let header = HeaderName::try_from(header).map_err(|_| format!("{name} does not name a header"))?;
            let value = field(secret, name)?.unwrap_or_default();
            credentials.add(name, header, &value)?;
            credentials.secrets.push(value);
        }
        if let Some(authorities) = field(secret, "ca.crt")? {
            let tls = tls::config(Some(authorities.as_bytes()));
            credentials.tls = Some(tls.map_err(|_| "ca.crt must have certificates in PEM format")?);
        }
        credentials.secrets.retain(|secret| secret.len() >= SHORTEST_SECRET);
        // The longest first: one secret may contain another.
        credentials.secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        Ok(credentials)
    }

    /// Adds the header that the field `name` is for.
    fn add(&mut self, name: &str, header: HeaderName, value: &str) -> Result<(), String> {
        let mut value = HeaderValue::try_from(value).map_err(|_| format!("{name} has invalid characters"))?;
        value.set_sensitive(true);
        self.headers.insert(header, value);
        Ok(())
    }

    /// `text` with `***` in the place of each secret.
    pub(super) fn mask(&self, text: &str) -> String {
        self.secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***"))
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

fn invalid(secret: &Object, why: &str) -> String {
    format!("invalid Secret {:?}: {why}", secret.name())
}

/// A field of the Secret, without line breaks at its end.
pub(super) fn field(secret: &Object, name: &str) -> Result<Option<String>, String> {
    let Some(value) = secret.at("/data").and_then(|data| data.get(name)) else { return Ok(None) };
    let bytes = value.as_str().and_then(|value| STANDARD.decode(value).ok());
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    let text = text.ok_or_else(|| format!("{name} is not text"))?;
    Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
}
