//! The addresses of an agent, and what all protocols share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Method, Request, Response, StatusCode, Url};
use rustls::ClientConfig;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::contents::AWAITS_APPROVAL;
use super::events::CUT_OFF;
use super::host::HostNames;
use super::line::Line;
use super::login::{AgentLogin, LastLogin};
use super::patience::ServerProgress;
use super::protocols::{self, ChatSession};
use super::reasoning::after_reasoning;
use super::simulated_user::CaseScript;
use super::throttling::RequestCounts;
use crate::client::cause;
use crate::port_forward::{ConnectionFault, ForwardedPort, LastFault};
use serin_api::analysis::conversation::{Answer, ChatProtocol, ConversationQuery, Pricing, TestTurn};
use serin_base::object::Object;
use serin_io::{http, tls};

/// The maximum size of one answer. A judge gets all answers of its conversation.
pub(super) const MAX_ANSWER_BYTES: usize = 64 * 1024;

/// A NetworkPolicy drops packets, which would otherwise look like a slow agent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// An agent that answers messages.
#[async_trait]
pub trait Respondent: Send + Sync {
    /// Sends the messages of a case in a new session, and returns one answer for each. Adds its
    /// requests to `counts`.
    async fn converse(
        &self,
        id: &str,
        script: CaseScript<'_>,
        counts: &mut RequestCounts,
    ) -> Result<Vec<Answer>, String>;

    /// `text` without the credential, which an agent may repeat.
    fn mask(&self, text: &str) -> String {
        text.to_owned()
    }
}

/// How to talk to an agent.
#[derive(Clone)]
pub(crate) struct EndpointSettings {
    pub(super) protocol: ChatProtocol,
    /// `model` in OpenAI-compatible requests.
    model: String,
    /// For one conversation.
    pub(super) timeout: Duration,
    pub(super) login: Arc<AgentLogin>,
    pricing: Option<Pricing>,
    /// Whether each answer needs its token counts.
    pub(super) needs_tokens: bool,
    pub(super) confirms: bool,
    /// Whether a request outlasts the window of a rate limit.
    pub(super) waits_for_limits: bool,
}

impl EndpointSettings {
    pub(crate) fn new(query: &ConversationQuery, protocol: ChatProtocol, agent: &str, login: Arc<AgentLogin>) -> Self {
        let model = query.model.as_deref().unwrap_or(agent).to_owned();
        let needs_tokens = query.pairwise.as_ref().is_some_and(|pairwise| pairwise.max_token_ratio.is_some());
        Self {
            protocol,
            model,
            timeout: query.timeout.unsigned_abs(),
            login,
            pricing: None,
            needs_tokens,
            confirms: query.confirms,
            waits_for_limits: true,
        }
    }

    /// The same settings, with the prices of the agent's model.
    pub(crate) fn with_pricing(self, pricing: Option<Pricing>) -> Self {
        Self { pricing, ..self }
    }
}

/// One version of an agent.
pub struct AgentEndpoint {
    /// Conversations use them in turn.
    servers: Vec<AgentServer>,
    next: AtomicUsize,
    /// Whether a request to a pod's address has failed in a way that a policy can cause.
    may_be_blocked: AtomicBool,
    /// Whether any such request has got through. A policy would block all pods alike.
    is_reached: AtomicBool,
    pub(super) progress: ServerProgress,
    pub(super) client: Client,
    without_redirects: Client,
    pub(super) settings: EndpointSettings,
}

/// A pod, or any other server of the agent. Clones share their login.
#[derive(Clone)]
pub struct AgentServer {
    pub url: Url,
    forwarded: Option<ForwardedPort>,
    /// `None`: Serin does not watch this server.
    pub(super) pod: Option<Arc<Object>>,
    pub(super) last_login: Arc<LastLogin>,
    pub(super) hosts: Arc<HostNames>,
}

impl AgentServer {
    pub fn new(url: Url, forwarded: Option<ForwardedPort>) -> Self {
        Self { url, forwarded, pod: None, last_login: Arc::default(), hosts: Arc::default() }
    }

    /// Adds the names to try if the app in a `pod` checks the `Host` header.
    pub fn with_hosts(self, pod: &Object, of_service: &[String]) -> Self {
        Self { hosts: Arc::new(HostNames::new(pod, of_service)), ..self }
    }

    pub(super) fn with_pod(self, pod: &Arc<Object>) -> Self {
        Self { pod: Some(Arc::clone(pod)), ..self }
    }

    /// Checks that something listens on a forwarded port.
    pub async fn knock(&self) -> Result<(), String> {
        match &self.forwarded {
            Some(port) => port.check_listener(self.url.clone()).await,
            None => Ok(()),
        }
    }

    /// The same server, for another login.
    pub(crate) fn logged_out(&self) -> Self {
        Self { hosts: Arc::clone(&self.hosts), ..Self::new(self.url.clone(), self.forwarded.clone()) }
    }
}

/// Who has sent a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Responder {
    Agent,
    /// Istio's sidecar has denied the request.
    MeshPolicy,
}

impl Responder {
    fn of(response: &Response) -> Self {
        if let Some(ConnectionFault::Blocked) = fault_of_sidecar(response) { Self::MeshPolicy } else { Self::Agent }
    }
}

/// Why Istio's sidecar has responded in place of the app.
fn fault_of_sidecar(response: &Response) -> Option<ConnectionFault> {
    let headers = response.headers();
    if headers.get("server")? != "istio-envoy" || headers.contains_key("x-envoy-upstream-service-time") {
        return None;
    }
    match response.status() {
        StatusCode::FORBIDDEN => Some(ConnectionFault::Blocked),
        StatusCode::SERVICE_UNAVAILABLE => Some(ConnectionFault::Refused),
        _ => None,
    }
}

/// What happens after a redirect within the server.
#[derive(Clone, Copy)]
pub(super) enum Redirects {
    Followed,
    Returned,
}

impl AgentEndpoint {
    /// The pods of one version. A proxy cannot reach their addresses, so none is used.
    pub(super) fn of_pods(servers: Vec<AgentServer>, settings: EndpointSettings) -> Result<Self, String> {
        let tls = tls::config_without_authorities()?;
        Self::new(servers, || builder(tls.clone()).no_proxy(), settings)
    }

    /// The agent at a URL with `http` or `https`.
    pub(crate) fn at(server: AgentServer, settings: EndpointSettings) -> Result<Self, String> {
        let tls = if server.url.scheme() == "http" { tls::config_without_authorities()? } else { tls::config(None)? };
        Self::new(vec![server], || builder(tls.clone()), settings)
    }

    fn new(
        servers: Vec<AgentServer>,
        builder: impl Fn() -> ClientBuilder,
        settings: EndpointSettings,
    ) -> Result<Self, String> {
        Ok(Self {
            servers,
            next: AtomicUsize::new(0),
            may_be_blocked: AtomicBool::new(false),
            is_reached: AtomicBool::new(false),
            progress: ServerProgress::default(),
            client: builder().build().map_err(|error| cause(&error))?,
            without_redirects: builder().redirect(Policy::none()).build().map_err(|error| cause(&error))?,
            settings,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.servers.is_empty()
    }

    /// Ends once a request has waited several seconds for a rate limit.
    pub async fn until_long_wait(&self) {
        self.progress.until_long_wait().await;
    }

    /// Keeps equally many pods of both versions, so that each pod gets the same load.
    pub(super) fn equalize_pods(&mut self, other: &mut Self) {
        let count = self.servers.len().min(other.servers.len());
        if count > 0 {
            self.servers.truncate(count);
            other.servers.truncate(count);
        }
    }

    pub(super) fn may_be_blocked(&self) -> bool {
        self.may_be_blocked.load(Ordering::Relaxed) && !self.is_reached.load(Ordering::Relaxed)
    }

    pub(super) fn next_server(&self) -> Result<&AgentServer, String> {
        let index = self.next.fetch_add(1, Ordering::Relaxed).checked_rem(self.servers.len());
        index.map(|index| &self.servers[index]).ok_or_else(|| "it has no ready pod".to_owned())
    }

    /// Checks that the server responds at all, with a request that starts no conversation.
    pub(super) async fn knock(&self) -> Result<Responder, String> {
        let server = self.next_server()?;
        let mut url = server.url.clone();
        url.set_path("/");
        let request = Request::new(Method::HEAD, url);
        let response =
            timeout(CONNECT_TIMEOUT, self.execute(server, request, Redirects::Returned, &LastFault::default())).await;
        let response = response.unwrap_or_else(|_| Err("operation timed out".to_owned()));
        response.map(|response| Responder::of(&response)).map_err(|why| format!("{}: {why}", server.url.authority()))
    }

    pub(super) async fn execute(
        &self,
        server: &AgentServer,
        request: Request,
        redirects: Redirects,
        fault: &LastFault,
    ) -> Result<Response, String> {
        let response = match (&server.forwarded, redirects) {
            (Some(port), Redirects::Followed) => return port.execute(request, fault).await,
            (Some(port), Redirects::Returned) => return port.exchange(request, fault).await,
            (None, Redirects::Followed) => self.client.execute(request).await,
            (None, Redirects::Returned) => self.without_redirects.execute(request).await,
        };
        let may_be_blocked = match &response {
            Ok(response) => Responder::of(response) == Responder::MeshPolicy,
            Err(error) => error.is_request(),
        };
        self.may_be_blocked.fetch_or(may_be_blocked, Ordering::Relaxed);
        self.is_reached.fetch_or(response.is_ok() && !may_be_blocked, Ordering::Relaxed);
        *fault.lock() = match &response {
            Ok(response) => fault_of_sidecar(response),
            Err(error) if http::is_refused(error) => Some(ConnectionFault::Refused),
            Err(error) => error.is_connect().then_some(ConnectionFault::Blocked),
        };
        response.map_err(|error| cause(&error))
    }

    pub(super) async fn talk(&self, line: &Line<'_>, turns: &[TestTurn]) -> Result<Vec<Answer>, String> {
        let mut session = self.open(line).await?;
        let mut answers: Vec<Answer> = Vec::new();
        for turn in turns {
            let answer = match self.say(line, session.as_mut(), turn).await {
                // Many apps refuse a message while a call waits. The earlier turns still show it.
                Err(_) if answers.last().is_some_and(|last| last.traits.waits()) && line.is_refused_for_good() => {
                    answers.resize(turns.len(), AWAITS_APPROVAL.to_owned().into());
                    break;
                }
                answer => answer?,
            };
            answers.push(answer);
        }
        session.close().await;
        Ok(answers)
    }

    pub(super) async fn open(&self, line: &Line<'_>) -> Result<Box<dyn ChatSession + '_>, String> {
        line.log_in().await?;
        protocols::open(&self.settings.protocol, &self.settings.model, line).await
    }

    pub(super) async fn say(
        &self,
        line: &Line<'_>,
        session: &mut dyn ChatSession,
        turn: &TestTurn,
    ) -> Result<Answer, String> {
        *line.delay.lock() = Duration::ZERO;
        line.is_cached.store(false, Ordering::Relaxed);
        let varied = turn.is_varied.then(|| turn.with_variation(Uuid::new_v4().as_u128()));
        let start = Instant::now();
        let answer = session.say(line, varied.as_ref().unwrap_or(turn)).await?;
        self.progress.note_accepted();
        let latency = start.elapsed().saturating_sub(*line.delay.lock());
        line.counts.lock().accepted += 1;
        let cost = self.settings.pricing.and_then(|pricing| pricing.cost(answer.tokens));
        let text = if turn.shows_thinking || turn.names_tags { &answer.text } else { after_reasoning(&answer.text) };
        let lacks_tokens = turn.needs_prices() && answer.tokens.output.is_none();
        if answer.lacks_end && (text.trim().is_empty() || lacks_tokens) {
            return Err(CUT_OFF.to_owned());
        }
        let is_cached = line.is_cached.load(Ordering::Relaxed);
        let has_reasoning_block = after_reasoning(&answer.text).len() < answer.text.len();
        Ok(Answer { cost, has_reasoning_block, text: within_limit(text.to_owned())?, latency, is_cached, ..answer })
    }

    /// Runs one conversation on a `line`, and updates the `counts` with which that has started.
    pub(super) async fn converse_on(
        &self,
        line: &Line<'_>,
        script: CaseScript<'_>,
        counts: &mut RequestCounts,
    ) -> Result<Vec<Answer>, String> {
        let limit = self.settings.timeout;
        let answers = match script {
            CaseScript::Turns(turns) => line.within_timeout(self.talk(line, turns)).await,
            CaseScript::Goal(user) => user.pursue(self, line).await,
        };
        let before = std::mem::replace(counts, *line.counts.lock());
        let is_complete = matches!(&answers, Ok(Ok(all)) if all.iter().all(|answer| !answer.lacks_end));
        if !is_complete && let Some(ConnectionFault::OfCluster(why)) = line.fault.lock().clone() {
            counts.is_undelivered = true;
            return Err(why);
        }
        // The waits may have used up its time.
        counts.is_postponed |= answers.is_err() && counts.refused > before.refused;
        answers.unwrap_or_else(|_| Err(format!("timed out after {limit:?}"))).map_err(|why| self.mask(&why))
    }
}

#[async_trait]
impl Respondent for AgentEndpoint {
    async fn converse(
        &self,
        id: &str,
        script: CaseScript<'_>,
        counts: &mut RequestCounts,
    ) -> Result<Vec<Answer>, String> {
        self.converse_on(&Line::new(self, id, *counts)?, script, counts).await
    }

    fn mask(&self, text: &str) -> String {
        self.settings.login.mask(text)
    }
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
