//! The addresses of an agent, and what all protocols share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use reqwest::header::{HeaderMap, HeaderValue};
use reqwest::{Client, ClientBuilder, Method, Request, RequestBuilder, Response, StatusCode, Url};
use rustls::ClientConfig;
use tokio::time::{Instant, sleep, timeout};

use super::cookies::Cookies;
use super::events::{CUT_OFF, called_tools};
use super::protocols;
use super::reasoning::after_reasoning;
use super::throttling::{LastResponse, RequestCounts, is_throttled, wait_after};
use crate::api::analysis::conversation::{Answer, ChatProtocol, ConversationQuery, Pricing, TestTurn};
use crate::api::analysis::json_path;
use crate::measure::Credentials;
use crate::measure::client::{cause, read};
use crate::measure::port_forward::{ForwardedPort, ForwardingFault, LastFault};
use crate::{http, tls};

/// Carries the id of a test conversation, so that an agent can avoid calling its real tools.
const TEST_HEADER: &str = "x-serin-test";

/// Omnia records this as the variant of the session, and `arenaEval` only counts `candidate`.
const VARIANT_HEADER: (&str, &str) = ("x-omnia-variant", "test");

/// The maximum size of one answer. A judge gets all answers of its conversation.
pub(super) const MAX_ANSWER_BYTES: usize = 64 * 1024;

/// A NetworkPolicy drops packets, which would otherwise look like a slow agent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// An agent that answers messages.
#[async_trait]
pub(crate) trait Respondent: Send + Sync {
    /// Sends the messages of a case in a new session, and returns one answer for each. Adds its
    /// requests to `counts`.
    async fn converse(&self, id: &str, turns: &[TestTurn], counts: &mut RequestCounts) -> Result<Vec<Answer>, String>;

    /// `text` without the credential, which an agent may repeat.
    fn mask(&self, text: &str) -> String {
        text.to_owned()
    }
}

/// How to talk to an agent.
#[derive(Clone)]
pub(crate) struct EndpointSettings {
    protocol: ChatProtocol,
    /// `model` in OpenAI-compatible requests.
    model: String,
    /// For one conversation.
    timeout: Duration,
    credentials: Arc<Credentials>,
    pricing: Option<Pricing>,
}

impl EndpointSettings {
    pub(crate) fn new(
        query: &ConversationQuery,
        protocol: ChatProtocol,
        agent: &str,
        credentials: Arc<Credentials>,
    ) -> Self {
        let model = query.model.as_deref().unwrap_or(agent).to_owned();
        Self { protocol, model, timeout: query.timeout.unsigned_abs(), credentials, pricing: None }
    }

    /// The same settings, with the prices of the agent's model.
    pub(crate) fn with_pricing(self, pricing: Option<Pricing>) -> Self {
        Self { pricing, ..self }
    }
}

/// One version of an agent.
pub(crate) struct AgentEndpoint {
    /// Conversations use them in turn.
    servers: Vec<AgentServer>,
    next: AtomicUsize,
    /// Whether a request to a pod's address has failed in a way that a policy can cause.
    may_be_blocked: AtomicBool,
    client: Client,
    settings: EndpointSettings,
}

/// A pod, or any other server of the agent.
pub(super) struct AgentServer {
    pub(super) url: Url,
    pub(super) forwarded: Option<ForwardedPort>,
}

/// Who has sent a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Responder {
    Agent,
    /// Istio's sidecar has denied the request.
    MeshPolicy,
}

impl Responder {
    fn of(response: &Response) -> Self {
        let headers = response.headers();
        let is_of_sidecar = headers.get("server").is_some_and(|name| name == "istio-envoy")
            && !headers.contains_key("x-envoy-upstream-service-time");
        if is_of_sidecar && response.status() == StatusCode::FORBIDDEN { Self::MeshPolicy } else { Self::Agent }
    }
}

/// The requests of one conversation.
pub(super) struct Line<'a> {
    endpoint: &'a AgentEndpoint,
    server: &'a AgentServer,
    fault: LastFault,
    /// Unique for each conversation.
    pub(super) id: &'a str,
    cookies: Mutex<Cookies>,
    counts: Mutex<RequestCounts>,
    started: Instant,
    /// The time that the turn has spent on refused requests.
    delay: Mutex<Duration>,
}

impl AgentEndpoint {
    /// The pods of one version. A proxy cannot reach their addresses, so none is used.
    pub(super) fn of_pods(servers: Vec<AgentServer>, settings: EndpointSettings) -> Result<Self, String> {
        Self::new(servers, builder(tls::config_without_authorities()?).no_proxy(), settings)
    }

    /// The agent at a URL with `http` or `https`.
    pub(crate) fn at(url: Url, settings: EndpointSettings) -> Result<Self, String> {
        let tls = if url.scheme() == "http" { tls::config_without_authorities()? } else { tls::config(None)? };
        Self::new(vec![AgentServer { url, forwarded: None }], builder(tls), settings)
    }

    fn new(servers: Vec<AgentServer>, builder: ClientBuilder, settings: EndpointSettings) -> Result<Self, String> {
        let client = builder.build().map_err(|error| cause(&error))?;
        Ok(Self { servers, next: AtomicUsize::new(0), may_be_blocked: AtomicBool::new(false), client, settings })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.servers.is_empty()
    }

    pub(super) fn may_be_blocked(&self) -> bool {
        self.may_be_blocked.load(Ordering::Relaxed)
    }

    fn next_server(&self) -> Result<&AgentServer, String> {
        let index = self.next.fetch_add(1, Ordering::Relaxed).checked_rem(self.servers.len());
        index.map(|index| &self.servers[index]).ok_or_else(|| "it has no ready pod".to_owned())
    }

    /// Checks that the server responds at all, with a request that starts no conversation.
    pub(crate) async fn knock(&self) -> Result<Responder, String> {
        let server = self.next_server()?;
        let mut url = server.url.clone();
        url.set_path("/");
        let request = Request::new(Method::HEAD, url);
        let response = timeout(CONNECT_TIMEOUT, self.execute(server, request, &LastFault::default())).await;
        let response = response.unwrap_or_else(|_| Err("operation timed out".to_owned()));
        response.map(|response| Responder::of(&response)).map_err(|why| format!("{}: {why}", server.url.authority()))
    }

    async fn execute(&self, server: &AgentServer, request: Request, fault: &LastFault) -> Result<Response, String> {
        if let Some(port) = &server.forwarded {
            return port.execute(request, fault).await;
        }
        let response = self.client.execute(request).await;
        let may_be_blocked = match &response {
            Ok(response) => Responder::of(response) == Responder::MeshPolicy,
            Err(error) => error.is_request(),
        };
        self.may_be_blocked.fetch_or(may_be_blocked, Ordering::Relaxed);
        response.map_err(|error| cause(&error))
    }

    async fn talk(&self, line: &Line<'_>, turns: &[TestTurn]) -> Result<Vec<Answer>, String> {
        let mut session = protocols::open(&self.settings.protocol, &self.settings.model, line).await?;
        let mut answers = Vec::new();
        for turn in turns {
            *line.delay.lock() = Duration::ZERO;
            let start = Instant::now();
            let answer = session.say(line, turn).await?;
            let latency = start.elapsed().saturating_sub(*line.delay.lock());
            line.counts.lock().accepted += 1;
            let cost = self.settings.pricing.and_then(|pricing| pricing.cost(answer.tokens));
            let text =
                if turn.shows_thinking || turn.names_tags { &answer.text } else { after_reasoning(&answer.text) };
            let lacks_tokens = turn.needs_prices() && answer.tokens.output.is_none();
            if answer.lacks_end && (text.trim().is_empty() || lacks_tokens) {
                return Err(CUT_OFF.to_owned());
            }
            answers.push(Answer { cost, text: within_limit(text.to_owned())?, latency, ..answer });
        }
        session.close().await;
        Ok(answers)
    }
}

#[async_trait]
impl Respondent for AgentEndpoint {
    async fn converse(&self, id: &str, turns: &[TestTurn], counts: &mut RequestCounts) -> Result<Vec<Answer>, String> {
        let line = Line {
            endpoint: self,
            server: self.next_server()?,
            fault: LastFault::default(),
            id,
            cookies: Mutex::default(),
            counts: Mutex::new(RequestCounts { is_postponed: false, is_undelivered: false, ..*counts }),
            started: Instant::now(),
            delay: Mutex::default(),
        };
        let limit = self.settings.timeout;
        let answers = timeout(limit, self.talk(&line, turns)).await;
        let before = std::mem::replace(counts, line.counts.into_inner());
        let is_complete = matches!(&answers, Ok(Ok(all)) if all.iter().all(|answer| !answer.lacks_end));
        if !is_complete && let Some(ForwardingFault::OfCluster(why)) = line.fault.lock().take() {
            counts.is_undelivered = true;
            return Err(why);
        }
        // The waits may have used up its time.
        counts.is_postponed |= answers.is_err() && counts.refused > before.refused;
        answers.unwrap_or_else(|_| Err(format!("timed out after {limit:?}"))).map_err(|why| self.mask(&why))
    }

    fn mask(&self, text: &str) -> String {
        self.settings.credentials.mask(text)
    }
}

impl Line<'_> {
    /// A request to the URL of the agent.
    pub(super) fn request(&self, method: Method) -> RequestBuilder {
        self.marked(self.endpoint.client.request(method, self.server.url.clone()))
    }

    /// A request to another path of the same server. The path can have a query.
    pub(super) fn request_to(&self, method: Method, path: &str, headers: HeaderMap) -> RequestBuilder {
        let (mut url, (path, query)) = (self.server.url.clone(), path.split_once('?').unwrap_or((path, "")));
        url.set_path(path);
        url.set_query(Some(query).filter(|query| !query.is_empty()));
        self.marked(self.endpoint.client.request(method, url).headers(headers))
    }

    /// Adds the credential, and marks the request as a test. Both replace headers of the same name.
    fn marked(&self, request: RequestBuilder) -> RequestBuilder {
        let mut headers = self.endpoint.settings.credentials.headers.clone();
        headers.insert(VARIANT_HEADER.0, HeaderValue::from_static(VARIANT_HEADER.1));
        request.headers(headers).header(TEST_HEADER, self.id)
    }

    /// Sends a request, and repeats only this one while the agent refuses it.
    pub(super) async fn send(&self, request: RequestBuilder) -> Result<Response, String> {
        let mut attempts = 0;
        loop {
            let start = Instant::now();
            let response = self.send_once(request.try_clone().ok_or("the request is invalid")?).await?;
            let status = response.status();
            let retry_after = http::retry_after(response.headers(), None);
            self.counts.lock().last_response = LastResponse::of(status, retry_after);
            if !is_throttled(status) {
                return Ok(response);
            }
            attempts += 1;
            self.counts.lock().refused += 1;
            let wait = wait_after(attempts, retry_after).ok_or_else(|| refusal(status))?;
            if self.has_acted(response).await {
                return Err(format!("HTTP status {status}; not repeated, because a tool may have run"));
            }
            if self.started.elapsed() + wait >= self.endpoint.settings.timeout {
                self.counts.lock().is_postponed = true;
                return Err(format!("HTTP status {status}; the wait for a retry exceeds `timeout`"));
            }
            sleep(wait).await;
            if status == StatusCode::SERVICE_UNAVAILABLE && retry_after.is_none() {
                self.counts.lock().has_unasked_retry = true;
            }
            *self.delay.lock() += start.elapsed();
        }
    }

    /// Whether a refusal forbids a retry, as in the APIs of OpenAI and Anthropic, or shows a call.
    async fn has_acted(&self, refusal: Response) -> bool {
        if refusal.headers().get("x-should-retry").is_some_and(|value| value == "false") {
            return true;
        }
        let is_unavailable = refusal.status() == StatusCode::SERVICE_UNAVAILABLE;
        let body = read(refusal).await.and_then(|response| response.json()).unwrap_or_default();
        if let ChatProtocol::Http(api) = &self.endpoint.settings.protocol
            && let Some(path) = &api.tool_calls_path
        {
            let found = json_path::select(&body, path).unwrap_or_default();
            return found.iter().any(|calls| !calls.is_null() && calls.as_array().is_none_or(|all| !all.is_empty()));
        }
        is_unavailable && !called_tools(&body).is_empty()
    }

    async fn send_once(&self, request: RequestBuilder) -> Result<Response, String> {
        let mut request = request.build().map_err(|error| cause(&error))?;
        self.cookies.lock().add_to(request.headers_mut());
        let response = self.endpoint.execute(self.server, request, &self.fault).await?;
        self.cookies.lock().store(response.headers());
        Ok(response)
    }

    /// A request that posts JSON.
    pub(super) fn post(&self, body: String) -> RequestBuilder {
        self.request(Method::POST).header("content-type", "application/json").body(body)
    }
}

/// The error for an unexpected status.
pub(super) fn refusal(status: StatusCode) -> String {
    let advice = match status.as_u16() {
        400 | 422 => "; check that the message has the form that the agent expects",
        401 | 403 => "; check the credential",
        200 | 404 | 405 => "; check the protocol and the path",
        _ => "",
    };
    format!("HTTP status {status}{advice}")
}

pub(super) fn within_limit(answer: String) -> Result<String, String> {
    if answer.len() > MAX_ANSWER_BYTES {
        return Err(format!("the answer is larger than {} KiB", MAX_ANSWER_BYTES / 1024));
    }
    Ok(answer)
}

/// A WebSocket needs HTTP/1.1. Connections are not reused: if the server closes an idle connection
/// during its reuse, the case fails.
fn builder(tls: ClientConfig) -> ClientBuilder {
    let builder = http::builder(tls.clone()).tls_backend_preconfigured(tls).http1_only();
    builder.pool_max_idle_per_host(0).connect_timeout(CONNECT_TIMEOUT)
}
