//! The requests of one conversation: their credentials, cookies and retries.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderValue, LOCATION};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, timeout_at};
use uuid::Uuid;

use super::cache_marks::is_hit_in_headers;
use super::cookies::Cookies;
use super::endpoint::{AgentEndpoint, AgentServer, Redirects};
use super::events::called_tools;
use super::login::{AT_LOGIN_PAGE, LoginError, LoginGrant, LoginNeed};
use super::patience::RequestPatience;
use super::probe::RawResponse;
use super::throttling::{FinalRefusal, LastResponse, OVERLOADED, RequestCounts, is_limit, is_throttled, wait_after};
use crate::client::{cause, read};
use crate::port_forward::LastFault;
use serin_api::analysis::conversation::ChatProtocol;
use serin_api::analysis::conversation::http_template::{HttpTemplate, MULTIPART, RequestValues};
use serin_api::analysis::json_path;
use serin_io::http;

/// Carries the id of a test conversation, so that an agent can avoid calling its real tools.
const TEST_HEADER: &str = "x-serin-test";

/// Omnia records this as the variant of the session, and `arenaEval` only counts `candidate`.
const VARIANT_HEADER: (&str, &str) = ("x-omnia-variant", "test");

/// In some apps, the login of a parallel conversation revokes the renewed one.
const MAX_RENEWALS: u32 = 3;

#[derive(Clone, Copy)]
enum RequestKind {
    Login,
    Conversation,
}

pub(super) struct Line<'a> {
    endpoint: &'a AgentEndpoint,
    pub(super) server: &'a AgentServer,
    pub(super) fault: LastFault,
    /// Unique for each conversation.
    pub(super) id: &'a str,
    grant: Mutex<Option<LoginGrant>>,
    cookies: Mutex<Cookies>,
    pub(super) counts: Mutex<RequestCounts>,
    /// When the time for `timeout` began. Waits for a rate limit move it forward.
    started: Mutex<Instant>,
    /// The time that the turn has spent on refused requests.
    pub(super) delay: Mutex<Duration>,
    /// Whether a response in this turn says that it comes from a cache.
    pub(super) is_cached: AtomicBool,
    /// Where a probe keeps the last response.
    pub(super) recording: Option<&'a Mutex<Option<RawResponse>>>,
}

impl<'a> Line<'a> {
    /// `counts` are those of earlier attempts.
    pub(super) fn new(endpoint: &'a AgentEndpoint, id: &'a str, counts: RequestCounts) -> Result<Self, String> {
        Ok(Self {
            endpoint,
            server: endpoint.next_server()?,
            fault: LastFault::default(),
            id,
            grant: Mutex::default(),
            cookies: Mutex::default(),
            counts: Mutex::new(RequestCounts { is_postponed: false, refusal: None, is_undelivered: false, ..counts }),
            started: Mutex::new(Instant::now()),
            delay: Mutex::default(),
            is_cached: AtomicBool::new(false),
            recording: None,
        })
    }

    /// Gives `work` the time of `timeout`, plus its waits for a rate limit.
    pub(super) async fn within_timeout<T>(&self, work: impl Future<Output = T>) -> Result<T, Elapsed> {
        *self.started.lock() = Instant::now();
        let deadline = || *self.started.lock() + self.endpoint.settings.timeout;
        let mut work = pin!(work);
        loop {
            let until = deadline();
            match timeout_at(until, &mut work).await {
                Err(_) if deadline() > until => {}
                result => return result,
            }
        }
    }

    /// Whether the last error came from the agent, and not from its load or the network.
    pub(super) fn is_refused_for_good(&self) -> bool {
        self.fault.lock().is_none() && self.counts.lock().refusal.is_none()
    }

    pub(super) fn is_probe(&self) -> bool {
        self.recording.is_some()
    }

    pub(super) fn needs_tokens(&self) -> bool {
        self.endpoint.settings.needs_tokens
    }

    /// A request to the URL of the agent.
    pub(super) fn request(&self, method: Method) -> RequestBuilder {
        self.marked(self.endpoint.client.request(method, self.server.url.clone()))
    }

    /// A request that posts JSON.
    pub(super) fn post(&self, body: String) -> RequestBuilder {
        self.request(Method::POST).header(CONTENT_TYPE, "application/json").body(body)
    }

    /// A request to another path of the same server.
    pub(super) fn request_of(
        &self,
        template: &HttpTemplate,
        values: &RequestValues,
        mut headers: HeaderMap,
    ) -> Result<RequestBuilder, String> {
        let path = values.path(&template.path);
        let (path, query) = path.split_once('?').unwrap_or((&path, ""));
        let mut url = self.server.url.clone();
        url.set_path(path);
        url.set_query(Some(query).filter(|query| !query.is_empty()));
        let method = Method::try_from(template.method).map_err(|error| error.to_string())?;
        let mut request = self.endpoint.client.request(method, url);
        let mut boundary = None;
        if http::media_type(&headers) == MULTIPART {
            // The header lacks the boundary, and does not fit a request without a form.
            headers.remove(CONTENT_TYPE);
            boundary = Some(Uuid::new_v4().to_string());
        }
        if let Some(body) = template.body(values, boundary.as_deref()) {
            request = request.header(CONTENT_TYPE, body.content_type).body(body.text);
        }
        Ok(self.marked(request.headers(headers)))
    }

    /// Adds the credential, and marks the request as a test. Both replace headers of the same name.
    fn marked(&self, request: RequestBuilder) -> RequestBuilder {
        let mut headers = self.endpoint.settings.login.headers();
        headers.insert(VARIANT_HEADER.0, HeaderValue::from_static(VARIANT_HEADER.1));
        request.headers(headers).header(TEST_HEADER, self.id)
    }

    /// Logs in if the agent needs that. A second call renews the login.
    pub(super) async fn log_in(&self) -> Result<(), String> {
        let expired = self.grant.lock().take();
        match self.endpoint.settings.login.grant(self, expired.as_ref()).await.transpose() {
            Ok(grant) => {
                if let Some(grant) = &grant {
                    self.cookies.lock().extend(grant.cookies.clone());
                }
                *self.grant.lock() = grant;
                // The logins of parallel cases can end this one. Waiting for them lets that happen
                // before the first message, so that the conversation loses no history.
                drop(self.server.last_login.lock().await);
                Ok(())
            }
            Err(LoginError::Refused(why) | LoginError::OfAgent(why)) => Err(format!("login failed: {why}")),
            // The candidate gets more logins than stable, so it reaches their limit first.
            Err(LoginError::Limited) => {
                self.counts.lock().is_undelivered = true;
                Err(format!(
                    "login failed: {}; to log in less often, set `login.shared`",
                    refusal(StatusCode::TOO_MANY_REQUESTS)
                ))
            }
            Err(LoginError::OfIdentityProvider(why)) => {
                self.counts.lock().is_undelivered = true;
                Err(format!("cannot get an OAuth token: {why}"))
            }
        }
    }

    /// Follows only the redirects that repeat the request, because a form login sets its cookie in
    /// any other redirect response.
    pub(super) async fn send_login(&self, mut request: RequestBuilder, need: LoginNeed) -> Result<Response, String> {
        let mut visited = Vec::new();
        loop {
            let response = match need {
                LoginNeed::Required => self.send_with_retries(&request, RequestKind::Login).await?,
                LoginNeed::Optional => self.send_once(&request, Redirects::Returned).await?,
            };
            let is_moved = matches!(response.status(), StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT);
            let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok());
            let Some(location) = location.filter(|_| is_moved) else { return Ok(response) };
            let (client, built) = request.build_split();
            let mut built = built.map_err(|error| cause(&error))?;
            let target = built.url().join(location).map_err(|error| format!("invalid redirect: {error}"))?;
            visited.push(std::mem::replace(built.url_mut(), target));
            http::check_redirect(&visited, built.url())?;
            request = RequestBuilder::from_parts(client, built);
        }
    }

    /// Sends a request, and repeats it after a new login if the agent denies it.
    pub(super) async fn send(&self, request: RequestBuilder) -> Result<Response, String> {
        let start = Instant::now();
        let earlier_delay = *self.delay.lock();
        let mut response = self.send_with_retries(&request, RequestKind::Conversation).await?;
        let mut renewals = 0;
        while renewals < self.allowed_renewals(&response) {
            renewals += 1;
            self.check_repeatable(response).await?;
            self.log_in().await?;
            *self.delay.lock() = earlier_delay + start.elapsed();
            response = self.send_with_retries(&request, RequestKind::Conversation).await?;
        }
        if self.endpoint.settings.login.is_login_page(&response) {
            return Err(AT_LOGIN_PAGE.to_owned());
        }
        // Only the last response has the answer. An earlier one may only have started the turn.
        self.is_cached.store(is_hit_in_headers(response.headers()), Ordering::Relaxed);
        let Some(recording) = self.recording else { return Ok(response) };
        let raw = RawResponse::read(response).await?;
        Ok(recording.lock().insert(raw).replay())
    }

    fn allowed_renewals(&self, response: &Response) -> u32 {
        let is_unauthorized = response.status() == StatusCode::UNAUTHORIZED;
        match &*self.grant.lock() {
            None => 0,
            // Only a token shows that a guessed login works. Failed logins could lock the account.
            Some(grant) if self.is_probe() => u32::from(is_unauthorized && grant.token.is_some()),
            Some(grant) if grant.withholds_cookies() && response.status() == StatusCode::FORBIDDEN => MAX_RENEWALS,
            Some(_) if is_unauthorized => MAX_RENEWALS,
            Some(_) => u32::from(
                response.status() == StatusCode::FORBIDDEN || self.endpoint.settings.login.is_login_page(response),
            ),
        }
    }

    /// Sends a request, and repeats only this one while the agent refuses it.
    async fn send_with_retries(&self, request: &RequestBuilder, kind: RequestKind) -> Result<Response, String> {
        let (redirects, waits_for_limits) = match kind {
            // More attempts at a login could lock the account.
            RequestKind::Login => (Redirects::Returned, false),
            RequestKind::Conversation => {
                (Redirects::Followed, self.endpoint.settings.waits_for_limits && !self.is_probe())
            }
        };
        let progress = &self.endpoint.progress;
        let mut patience = RequestPatience::default();
        let mut attempts = 0;
        loop {
            let start = Instant::now();
            let response = self.send_once(request, redirects).await?;
            let status = response.status();
            let retry_after = http::retry_after(response.headers(), None);
            self.counts.lock().last_response = LastResponse::of(status, retry_after);
            self.counts.lock().retry_after = retry_after;
            self.counts.lock().forbids_retry |= !status.is_success() && forbids_retry(&response);
            if !is_throttled(status) {
                return Ok(response);
            }
            attempts += 1;
            let is_limited = waits_for_limits && is_limit(status, retry_after);
            self.counts.lock().refused += u32::from(!is_limited || patience.is_new_refusal(progress));
            let for_limit = if is_limited { patience.next_wait(progress, retry_after) } else { None };
            if let Err(why) = self.check_repeatable(response).await {
                self.counts.lock().refusal = Some(FinalRefusal::AfterWork);
                return Err(why);
            }
            let Some(wait) = for_limit.or_else(|| wait_after(attempts, retry_after)) else {
                self.counts.lock().refusal = Some(FinalRefusal::Declined);
                return Err(refusal(status));
            };
            if for_limit.is_some() {
                *self.started.lock() += wait;
            } else if self.started.lock().elapsed() + wait >= self.endpoint.settings.timeout {
                self.counts.lock().is_postponed = true;
                self.counts.lock().refusal = Some(FinalRefusal::Declined);
                return Err(format!("HTTP status {status}; the wait for a retry exceeds `timeout`"));
            }
            sleep(wait).await;
            if status == StatusCode::SERVICE_UNAVAILABLE && retry_after.is_none() {
                self.counts.lock().has_unasked_retry = true;
            }
            *self.delay.lock() += start.elapsed();
        }
    }

    async fn check_repeatable(&self, refusal: Response) -> Result<(), String> {
        let status = refusal.status();
        if self.has_acted(refusal).await {
            return Err(format!("HTTP status {status}; not repeated, because a tool may have run"));
        }
        Ok(())
    }

    /// Whether a refusal forbids a retry, or shows a call.
    async fn has_acted(&self, refusal: Response) -> bool {
        if forbids_retry(&refusal) {
            return true;
        }
        let is_rate_limit = refusal.status() == StatusCode::TOO_MANY_REQUESTS;
        let body = read(refusal).await.and_then(|response| response.json()).unwrap_or_default();
        if let ChatProtocol::Http(api) = &self.endpoint.settings.protocol
            && let Some(path) = &api.tool_calls_path
        {
            let found = json_path::select(&body, path).unwrap_or_default();
            return found.iter().any(|calls| !calls.is_null() && calls.as_array().is_none_or(|all| !all.is_empty()));
        }
        !is_rate_limit && !called_tools(&body).is_empty()
    }

    async fn send_once(&self, request: &RequestBuilder, redirects: Redirects) -> Result<Response, String> {
        let request = request.try_clone().ok_or("the request is invalid")?;
        let mut request = request.build().map_err(|error| cause(&error))?;
        if let Some(LoginGrant { token: Some(token), .. }) = &*self.grant.lock() {
            request.headers_mut().insert(AUTHORIZATION, token.clone());
        }
        self.cookies.lock().add_to(request.headers_mut());
        request.headers_mut().entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-cache"));
        let response = self.endpoint.execute_with_host(self.server, request, redirects, &self.fault).await?;
        self.cookies.lock().store(response.headers());
        Ok(response)
    }
}

/// As in the APIs of OpenAI and Anthropic.
fn forbids_retry(response: &Response) -> bool {
    response.headers().get("x-should-retry").is_some_and(|value| value == "false")
}

/// The error for an unexpected status.
pub(super) fn refusal(status: StatusCode) -> String {
    let advice = match status.as_u16() {
        // It has no standard name.
        OVERLOADED => return format!("HTTP status {OVERLOADED} Overloaded"),
        400 | 422 => "; check that the message has the form that the agent expects",
        401 | 403 => "; check the credential",
        421 => {
            "; the app refuses the `Host` header, so set one in its readiness probe, or `header.Host` in the tests' Secret"
        }
        200 | 404 | 405 => "; check the protocol and the path",
        _ => "",
    };
    format!("HTTP status {status}{advice}")
}
