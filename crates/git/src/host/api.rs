//! Calls of a JSON API: the login, pages, limits and errors.

use std::time::Duration;

use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderMap, LINK};
use reqwest::{Client, Method, StatusCode, Url};
use serde_json::{Value, json};

use super::github_app::AppTokens;
use super::{HostError, HostFault, MergeObstacle, PullRequest, RequestState};
use crate::{Access, Proxy};
use serin_base::ids::{BranchName, CommitSha};
use serin_base::text::{one_line, shorten};
use serin_io::clock::{Clock as _, SystemClock};
use serin_io::http;

const TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A page of a hundred pull requests on GitHub has about 2 MiB.
const MAX_BODY: usize = 16 << 20;

/// How many pages a list may have.
const MAX_PAGES: usize = 200;

/// How long to pause after a limit without a time.
const PAUSE_SECONDS: u64 = 60;

/// The setting for a certificate authority.
const CA_SETTING: &str = "host.caFile";

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Where tokens come from.
#[derive(Debug)]
pub(super) enum Login {
    /// From [`Access`]. A file is read for each call.
    Token,
    App(Box<AppTokens>),
}

#[derive(Debug)]
pub(super) struct Api {
    /// The address that all paths begin with.
    root: String,
    access: Access,
    login: Login,
    /// Replaced after each failure, so that a new certificate authority needs no restart.
    client: Mutex<Option<Client>>,
}

impl Api {
    pub(super) fn new(root: String, access: Access, login: Login) -> Self {
        Self { root, access, login, client: Mutex::default() }
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value, HostError> {
        Ok(self.call(Method::GET, path, None).await?.0)
    }

    /// `None`: not found.
    pub(super) async fn find(&self, path: &str) -> Result<Option<Value>, HostError> {
        match self.get(path).await {
            Err(HostError { fault: HostFault::Refused(404), .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    pub(super) async fn write(&self, method: Method, path: &str, body: Value) -> Result<Value, HostError> {
        Ok(self.call(method, path, Some(&body)).await?.0)
    }

    /// The items on all pages of a list that `read` accepts. `path` has a query.
    pub(super) async fn list<T>(&self, path: &str, read: impl Fn(&Value) -> Option<T>) -> Result<Vec<T>, HostError> {
        let mut items = Vec::new();
        for page in 1..=MAX_PAGES {
            // The token must not go wherever a link points to.
            let (found, headers) = self.call(Method::GET, &format!("{path}&page={page}"), None).await?;
            items.extend(found.as_array().ok_or_else(unexpected)?.iter().filter_map(&read));
            let mut links = headers.get_all(LINK).iter().filter_map(|link| link.to_str().ok());
            if !links.any(|link| link.contains("rel=\"next\"")) {
                return Ok(items);
            }
        }
        Err(HostError { fault: HostFault::NoAnswer, why: format!("a list has more than {MAX_PAGES} pages") })
    }

    /// Sends a request to merge. A refusal for the state of the pull request is no error. Gitea
    /// does not find a closed one.
    pub(super) async fn merge(
        &self,
        method: Method,
        path: &str,
        body: Value,
    ) -> Result<Option<MergeObstacle>, HostError> {
        match self.write(method, path, body).await {
            Ok(_) => Ok(None),
            Err(HostError { fault: HostFault::Refused(404..=406 | 409 | 422), why }) => {
                let words = why.split_once(": ").map_or(why.as_str(), |(_, words)| words);
                let is_behind = words.contains("is behind");
                Ok(Some(if is_behind { MergeObstacle::Behind } else { MergeObstacle::Other(words.to_owned()) }))
            }
            Err(error) => Err(error),
        }
    }

    /// Adds a comment at `new`, or replaces one with `edit`. Returns its id.
    pub(super) async fn comment(
        &self,
        new: &str,
        edit: Option<(Method, String)>,
        text: &str,
    ) -> Result<u64, HostError> {
        let (method, path) = edit.unwrap_or_else(|| (Method::POST, new.to_owned()));
        self.write(method, &path, json!({"body": text})).await?["id"].as_u64().ok_or_else(unexpected)
    }

    async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<(Value, HeaderMap), HostError> {
        let Login::App(app) = &self.login else {
            let token = self.access.secret().and_then(|token| token.ok_or("the git host needs a token".to_owned()));
            return self.send(method, path, body, &token.map_err(not_sent)?).await;
        };
        let answer = self.send(method.clone(), path, body, app.current().await?.expose()).await;
        if !matches!(answer, Err(HostError { fault: HostFault::Refused(401), .. })) {
            return answer;
        }
        // A token can be revoked before it expires.
        app.forget().await;
        self.send(method, path, body, app.current().await?.expose()).await
    }

    /// Sends one request with this token.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        token: &str,
    ) -> Result<(Value, HeaderMap), HostError> {
        let url = Url::parse(&format!("{}{path}", self.root)).map_err(|error| not_sent(error.to_string()))?;
        let (server, what) = (url.origin().ascii_serialization(), format!("{method} {}", url.path()));
        let mut request = self.client(&url).map_err(not_sent)?.request(method, url).bearer_auth(token);
        // Other hosts ignore the version.
        request = request.header(ACCEPT, "application/json").header("X-GitHub-Api-Version", "2022-11-28");
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }
        let failed = |error: reqwest::Error| {
            *self.client.lock() = None;
            let fault = if error.is_connect() || error.is_builder() { HostFault::NotSent } else { HostFault::NoAnswer };
            HostError { fault, why: format!("request to {server} failed: {}", http::cause(&error, CA_SETTING)) }
        };
        let response = request.send().await.map_err(failed)?;
        let (status, headers) = (response.status(), response.headers().clone());
        let text = http::read_body(response, MAX_BODY).await.map_err(failed)?;
        let json: Option<Value> = serde_json::from_slice(&text).ok();
        if status.is_success() {
            return Ok((json.or(text.is_empty().then_some(Value::Null)).ok_or_else(unexpected)?, headers));
        }
        let words = json.as_ref().map(words_of).unwrap_or_default().replace(token, "***");
        let fault = fault_of(status, &headers, &words);
        let colon = if words.is_empty() { "" } else { ": " };
        Err(HostError { fault, why: shorten(&format!("{server} answers {what} with {status}{colon}{words}"), 500) })
    }

    fn client(&self, url: &Url) -> Result<Client, String> {
        if let Some(client) = &*self.client.lock() {
            return Ok(client.clone());
        }
        let authorities = self.access.authorities()?.map(|(pem, _)| pem);
        let builder = http::builder_for(url, authorities.as_deref())?.timeout(TIMEOUT).connect_timeout(CONNECT_TIMEOUT);
        let cause = |error| http::cause(&error, CA_SETTING);
        let builder = match &self.access.proxy {
            Proxy::Environment => builder,
            Proxy::Direct => builder.no_proxy(),
            Proxy::Through { url, .. } => builder.proxy(reqwest::Proxy::all(url.expose()).map_err(cause)?),
        };
        Ok(self.client.lock().insert(builder.build().map_err(cause)?).clone())
    }
}

fn fault_of(status: StatusCode, headers: &HeaderMap, words: &str) -> HostFault {
    let now = u64::try_from(SystemClock.now().as_second()).unwrap_or_default();
    let is_used_up = http::number(headers, "x-ratelimit-remaining") == Some(0);
    let reset = http::number(headers, "x-ratelimit-reset").filter(|_| is_used_up).map(|at| at.saturating_sub(now));
    let is_limit = status == StatusCode::TOO_MANY_REQUESTS || words.contains("rate limit");
    match (status.as_u16(), http::retry_after(headers, reset.or(is_limit.then_some(PAUSE_SECONDS)))) {
        (403 | 429, Some(wait)) => HostFault::Limited(wait),
        (status @ ..500, _) => HostFault::Refused(status),
        _ => HostFault::NoAnswer,
    }
}

/// The messages in an error of a host.
fn words_of(error: &Value) -> String {
    let details = error["errors"].as_array().into_iter().flatten().map(|detail| &detail["message"]);
    let texts = [&error["message"], &error["error"]].into_iter().chain(details).filter(|text| !text.is_null());
    let texts = texts.map(|text| text.as_str().map_or_else(|| text.to_string(), str::to_owned));
    one_line(&texts.collect::<Vec<_>>().join("; "))
}

pub(super) fn not_sent(why: String) -> HostError {
    HostError { fault: HostFault::NotSent, why }
}

pub(super) fn unexpected() -> HostError {
    let why = "the answer of the git host is not that of its API; check `host.type` and `host.url`".to_owned();
    HostError { fault: HostFault::NoAnswer, why }
}

/// A text as one part of a path, or as a value in a query.
pub(super) fn escaped(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// A pull request from its fields: number, address, branch, head and description.
pub(super) fn request(fields: [&Value; 5], state: RequestState) -> Option<PullRequest> {
    let [number, url, branch, head, body] = fields;
    Some(PullRequest {
        number: number.as_u64()?,
        // It goes into messages.
        url: Url::parse(url.as_str()?).ok()?.into(),
        branch: BranchName::new(branch.as_str()?),
        head: CommitSha::new(head.as_str().unwrap_or_default()),
        state,
        last_line: last_line(body.as_str().unwrap_or_default()),
    })
}

pub(super) fn last_line(body: &str) -> String {
    shorten(body.trim_end().lines().last().unwrap_or_default(), 200)
}

/// The id and the text of a comment.
pub(super) fn comment(comment: &Value) -> Option<(u64, String)> {
    Some((comment["id"].as_u64()?, comment["body"].as_str()?.to_owned()))
}
