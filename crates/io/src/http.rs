//! What the HTTP clients share: those for metrics, for git hosts and for notifications.

use std::error::Error;
use std::io;
use std::time::Duration;

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER};
use reqwest::redirect::{Action, Attempt, Policy};
use reqwest::{Client, ClientBuilder, Response, Url};
use rustls::ClientConfig;

use crate::clock::{Clock as _, SystemClock};
use crate::tls;
use serin_base::text::without_parameters;

pub const AGENT: &str = concat!("serin/", env!("CARGO_PKG_VERSION"));

const MAX_REDIRECTS: usize = 10;

/// The longest wait that a server can ask for.
pub const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// The media type in `headers`. Empty if they have none.
pub fn media_type(headers: &HeaderMap) -> String {
    without_parameters(headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default())
}

/// A client with these settings for TLS, which follows redirects within one server.
pub fn builder(mut tls: ClientConfig) -> ClientBuilder {
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Client::builder().user_agent(AGENT).tls_backend_preconfigured(tls).redirect(Policy::custom(redirect_within_server))
}

/// A client for the server of `url`. It also trusts the `authorities` in PEM.
pub fn builder_for(url: &Url, authorities: Option<&[u8]>) -> Result<ClientBuilder, String> {
    Ok(builder(if url.scheme() == "http" { tls::config_without_authorities()? } else { tls::config(authorities)? }))
}

/// Reads a body to its end, or until it has more than `limit` bytes.
pub async fn read_body(mut response: Response, limit: usize) -> reqwest::Result<Vec<u8>> {
    let mut body = Vec::new();
    while body.len() <= limit
        && let Some(part) = response.chunk().await?
    {
        body.extend_from_slice(&part);
    }
    Ok(body)
}

/// Converts a user's text to a header value. Returns `None` if it has an invalid control character.
///
/// Use this instead of `HeaderValue::from_str` or `try_from`, which reject non-ASCII text.
pub fn header_value(text: &str) -> Option<HeaderValue> {
    HeaderValue::from_bytes(text.as_bytes()).ok()
}

/// The number in a header.
pub fn number(headers: &HeaderMap, name: &str) -> Option<u64> {
    headers.get(name)?.to_str().ok()?.trim().parse().ok()
}

/// The wait that a server asks for: by `Retry-After`, or else `seconds`.
pub fn retry_after(headers: &HeaderMap, seconds: Option<u64>) -> Option<Duration> {
    let until_date = || {
        let date = jiff::fmt::rfc2822::parse(headers.get(RETRY_AFTER)?.to_str().ok()?).ok()?;
        Some(u64::try_from(date.timestamp().duration_since(SystemClock.now()).as_secs() + 1).unwrap_or_default())
    };
    let seconds = number(headers, RETRY_AFTER.as_str()).or_else(until_date).or(seconds);
    seconds.map(|seconds| Duration::from_secs(seconds).min(MAX_RETRY_AFTER))
}

fn redirect_within_server(attempt: Attempt<'_>) -> Action {
    match check_redirect(attempt.previous(), attempt.url()) {
        Ok(()) => attempt.follow(),
        Err(why) => attempt.error(why),
    }
}

/// Other servers get no request: the settings or a template must say who is asked.
pub fn check_redirect(visited: &[Url], target: &Url) -> Result<(), String> {
    let server = target.origin();
    if visited.iter().any(|url| url.origin() != server) {
        return Err(format!("redirected to another server, {}", server.ascii_serialization()));
    }
    if visited.len() > MAX_REDIRECTS {
        return Err(format!("more than {MAX_REDIRECTS} redirects"));
    }
    Ok(())
}

/// The innermost error. The others only say that a request failed, and have its URL. `setting` is
/// where to add a certificate authority.
pub fn cause(error: &reqwest::Error, setting: &str) -> String {
    let cause = root_cause(error);
    let host = error.url().and_then(Url::host_str).unwrap_or("this host");
    let fault = cause.downcast_ref().and_then(|error| tls::certificate_fault(error, host, setting));
    // The number of a system error says nothing to people.
    fault.unwrap_or_else(|| cause.to_string().split(" (os error").next().unwrap_or_default().to_owned())
}

/// Whether nothing listens on the port of a request.
pub fn is_refused(error: &reqwest::Error) -> bool {
    root_cause(error).downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

fn root_cause(error: &reqwest::Error) -> &(dyn Error + 'static) {
    let mut cause: &(dyn Error + 'static) = error;
    loop {
        // The source of an `io::Error` is that of the error within it.
        let within = cause.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        match within.map(|error| error as &(dyn Error + 'static)).or_else(|| cause.source()) {
            Some(next) => cause = next,
            None => return cause,
        }
    }
}
