//! The credentials for a server, from a Kubernetes Secret.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Url;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName};
use rustls::ClientConfig;
use serde_json::Value;

use serin_api::analysis::provider_text::parse_url;
use serin_base::object::Object;
use serin_io::http::header_value;
use serin_io::tls;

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
    pub(super) account: Option<UserAccount>,
    /// Only for an agent.
    pub(super) oauth: Option<OAuthClient>,
    /// Strings that must not appear in messages.
    secrets: Vec<String>,
}

pub(super) struct UserAccount {
    pub(super) username: String,
    pub(super) password: String,
}

/// The Secret has the URL too, so that no template can send the client secret elsewhere.
pub(super) struct OAuthClient {
    pub(super) token_url: Url,
    pub(super) id: String,
    pub(super) secret: String,
    /// Further fields of the token request.
    pub(super) parameters: Vec<(&'static str, String)>,
}

impl OAuthClient {
    fn read(secret: &Object) -> Result<Option<Self>, String> {
        let (url, id, key) =
            match (field(secret, "tokenUrl")?, field(secret, "clientId")?, field(secret, "clientSecret")?) {
                (None, None, None) => return Ok(None),
                (Some(url), Some(id), Some(key)) => (url, id, key),
                _ => return Err("OAuth needs tokenUrl, clientId and clientSecret".to_owned()),
            };
        let mut parameters = Vec::new();
        for name in ["scope", "audience"] {
            parameters.extend(field(secret, name)?.map(|value| (name, value)));
        }
        let token_url = parse_url(&url).map_err(|why| format!("tokenUrl: {why}"))?;
        Ok(Some(Self { token_url, id, secret: key, parameters }))
    }
}

impl Credentials {
    /// Reads the fields of a Secret: `address`, `token` or `username` and `password`, `ca.crt`, and
    /// `header.<name>`.
    ///
    /// # Errors
    /// The invalid field, without its value.
    pub(crate) fn read(secret: &Object) -> Result<Self, String> {
        Self::server_of(secret).and_then(|server| Self::read_login(secret, server)).map_err(|why| invalid(secret, &why))
    }

    /// Reads a Secret for test conversations with `agent`. It has `agent` instead of `address`.
    pub fn read_for_agent(secret: &Object, agent: &str) -> Result<Self, String> {
        let read = || match field(secret, "agent")? {
            Some(name) if name == agent => Self::of_agent(secret),
            _ => Err(format!("its key `agent` must be {agent:?}, the only agent that gets the credential")),
        };
        read().map_err(|why| invalid(secret, &why))
    }

    pub(crate) fn none() -> Self {
        Self {
            server: String::new(),
            headers: HeaderMap::new(),
            tls: None,
            account: None,
            oauth: None,
            secrets: Vec::new(),
        }
    }

    /// For the server of a `url`, which may have private certificate `authorities` in PEM.
    pub(super) fn for_server(url: &Url, authorities: Option<&str>) -> Result<Self, String> {
        let tls = authorities.map(trusting).transpose()?;
        Ok(Self { server: url.origin().ascii_serialization(), tls, ..Self::none() })
    }

    /// Reads the keys for an agent, without checking which agent they are for.
    pub fn of_agent(secret: &Object) -> Result<Self, String> {
        let mut credentials = Self::read_login(secret, String::new())?;
        // The job that renews a token or a header may keep its OAuth settings in the same Secret.
        let may_use_oauth = credentials.headers.is_empty()
            || secret.at("/data/tokenUrl").is_some() && !credentials.headers.contains_key(AUTHORIZATION);
        if may_use_oauth && let Some(client) = OAuthClient::read(secret)? {
            credentials.secrets.push(client.secret.clone());
            credentials.oauth = Some(client);
        }
        Ok(credentials)
    }

    /// Adds headers from the command line.
    pub fn with_headers<'a>(mut self, headers: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, String> {
        for (name, value) in headers {
            let header = HeaderName::try_from(name).map_err(|_| "a header has an invalid name")?;
            self.secrets.extend(value.strip_prefix("Bearer ").map(str::to_owned));
            self.add(&format!("the header {name}"), header, value)?;
        }
        Ok(self)
    }

    pub(crate) fn has_account(&self) -> bool {
        self.account.is_some()
    }

    pub(crate) fn has_email_account(&self) -> bool {
        self.account.as_ref().is_some_and(|account| account.username.contains('@'))
    }

    /// The other headers and the certificate authorities, for requests that must not log in.
    pub(crate) fn without_account(&self) -> Self {
        let mut headers = self.headers.clone();
        headers.remove(AUTHORIZATION);
        Self { headers, tls: self.tls.clone(), secrets: self.secrets.clone(), ..Self::none() }
    }

    /// Only the certificate authorities, for a server that must not get the agent's headers.
    pub(super) fn trust_for(&self, url: &Url) -> Self {
        Self { server: url.origin().ascii_serialization(), tls: self.tls.clone(), ..Self::none() }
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
        let mut credentials = Self { server, ..Self::none() };
        match (field(secret, "token")?, field(secret, "username")?, field(secret, "password")?) {
            (None, None, None) => {}
            (Some(token), None, None) => {
                credentials.add("token", AUTHORIZATION, &format!("Bearer {token}"))?;
                credentials.secrets.push(token);
            }
            (None, Some(user), Some(password)) => {
                let login = STANDARD.encode(format!("{user}:{password}"));
                credentials.add("password", AUTHORIZATION, &format!("Basic {login}"))?;
                credentials.secrets.extend([login, password.clone()]);
                credentials.account = Some(UserAccount { username: user, password });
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
        credentials.tls = field(secret, "ca.crt")?.as_deref().map(trusting).transpose()?;
        Ok(credentials)
    }

    /// Adds the header that the field `name` is for.
    fn add(&mut self, name: &str, header: HeaderName, value: &str) -> Result<(), String> {
        let mut value = header_value(value).ok_or_else(|| format!("{name} has invalid characters"))?;
        value.set_sensitive(true);
        self.headers.insert(header, value);
        Ok(())
    }

    /// `text` with `***` in the place of each secret.
    pub(super) fn mask(&self, text: &str) -> String {
        self.mask_with(&[], text)
    }

    /// The same, with the secrets that a login has `issued`.
    pub(super) fn mask_with(&self, issued: &[String], text: &str) -> String {
        let mut all =
            Vec::from_iter(self.secrets.iter().chain(issued).filter(|secret| secret.len() >= SHORTEST_SECRET));
        // The longest first: one secret may contain another.
        all.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        all.into_iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***"))
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

fn trusting(authorities: &str) -> Result<ClientConfig, String> {
    tls::config(Some(authorities.as_bytes())).map_err(|_| "ca.crt must have certificates in PEM format".to_owned())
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
