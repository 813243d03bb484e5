//! Gets and renews the token or the cookie that an agent requires.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue, LOCATION};
use reqwest::{Client, Response, StatusCode};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;
use url::form_urlencoded;

use super::cookies::Cookies;
use super::line::Line;
use super::throttling::LastResponse;
use crate::client::{HttpClient, read};
use crate::credentials::OAuthClient;
use crate::{Credentials, HttpMetricSource};
use serin_api::analysis::conversation::http_api::LoginRequest;
use serin_api::analysis::conversation::http_template::{PASSWORD, RequestValues, USERNAME};
use serin_api::analysis::json_path;
use serin_io::http::header_value;

pub(super) const AT_LOGIN_PAGE: &str = "redirected to the login page; check the username and the password";

const OAUTH_TIMEOUT: Duration = Duration::from_secs(10);

/// A token must outlast the request that carries it.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);

/// The longest time for which a token is reused, whatever its `expires_in` says.
const MAX_TOKEN_AGE: Duration = Duration::from_secs(24 * 3600);

/// Apps count the logins of at most the last hour.
const LONGEST_LOGIN_LIMIT: Duration = Duration::from_secs(3600);

/// Shorter cookies have preferences, such as a language.
const SHORTEST_SESSION_COOKIE: usize = 8;

/// The error codes of RFC 6749. Any other text of the server could repeat a secret.
const OAUTH_ERRORS: [&str; 6] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
];

/// How Serin authenticates to an agent.
pub struct AgentLogin {
    credentials: Arc<Credentials>,
    request: Option<LoginRequest>,
    client: Arc<HttpClient>,
    tokens: Arc<OAuthTokens>,
    earlier: Arc<EarlierLogins>,
    /// The tokens and cookies so far, which an agent may repeat.
    issued: Mutex<Vec<String>>,
}

/// What a login has returned.
#[derive(Clone, Default, PartialEq)]
pub(super) struct LoginGrant {
    /// The header `Authorization`. An app can require its cookies too.
    pub(super) token: Option<HeaderValue>,
    pub(super) cookies: Cookies,
    shared: SharedLogin,
}

/// What the cases of a measurement share if a login returns both a token and cookies. Serin goes
/// down this list only if the app requires it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum SharedLogin {
    /// Apps keep the history in a cookie's session, so each case logs in.
    #[default]
    Nothing,
    /// The app limits logins, or each one ends the earlier ones.
    Token,
    /// It also refuses a request without the cookies.
    TokenAndCookies,
}

/// Whether Serin can do without a login request, and so does not wait for a rate limit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LoginNeed {
    Required,
    Optional,
}

impl LoginGrant {
    pub(super) fn withholds_cookies(&self) -> bool {
        self.shared == SharedLogin::Token
    }

    fn is_same_login(&self, other: &Self) -> bool {
        if self.token.is_some() { self.token == other.token } else { self == other }
    }

    /// Lets all further cases share this login. Returns what they get.
    fn share(&mut self, shared: SharedLogin) -> Self {
        self.shared = self.shared.max(shared);
        let cookies = if self.withholds_cookies() { Cookies::default() } else { self.cookies.clone() };
        Self { cookies, ..self.clone() }
    }
}

/// The OAuth tokens of all measurements until they expire, by a digest of their request. Identity
/// providers limit the number of tokens, or charge for them.
#[derive(Default)]
pub(crate) struct OAuthTokens(Mutex<BTreeMap<[u8; 32], IssuedToken>>);

struct IssuedToken {
    token: Value,
    expires_at: Instant,
}

impl OAuthTokens {
    fn get(&self, oauth: &OAuthClient) -> Option<Value> {
        let mut tokens = self.0.lock();
        tokens.retain(|_, issued| issued.expires_at > Instant::now());
        tokens.get(&Self::key(oauth)).map(|issued| issued.token.clone())
    }

    /// Keeps the token in a `response`, if that has `expires_in`. Some servers send it as a string.
    fn store(&self, oauth: &OAuthClient, response: &Value) {
        let written = &response["expires_in"];
        let seconds = written.as_u64().or_else(|| written.as_str()?.parse().ok()).unwrap_or(0);
        let lifetime = Duration::from_secs(seconds).min(MAX_TOKEN_AGE).saturating_sub(EXPIRY_MARGIN);
        let issued = IssuedToken { token: response["access_token"].clone(), expires_at: Instant::now() + lifetime };
        self.0.lock().insert(Self::key(oauth), issued);
    }

    fn key(OAuthClient { token_url, id, secret, parameters }: &OAuthClient) -> [u8; 32] {
        Sha256::digest(format!("{token_url} {id:?} {secret:?} {parameters:?}")).into()
    }
}

/// The last login with a token of each account at each server, for all measurements. An earlier
/// measurement may have used up the app's limit on logins.
#[derive(Default)]
pub(crate) struct EarlierLogins(Mutex<BTreeMap<[u8; 32], (LoginGrant, Instant)>>);

impl EarlierLogins {
    fn get(&self, key: &[u8; 32]) -> Option<LoginGrant> {
        let mut logins = self.0.lock();
        logins.retain(|_, (_, at)| at.elapsed() < LONGEST_LOGIN_LIMIT);
        logins.get(key).map(|(grant, _)| grant.clone())
    }
}

#[derive(Clone)]
pub(super) enum LoginError {
    /// The agent has refused the credentials.
    Refused(String),
    /// The agent allows no more logins for now.
    Limited,
    OfAgent(String),
    /// It says nothing about the agent.
    OfIdentityProvider(String),
}

impl From<String> for LoginError {
    fn from(why: String) -> Self {
        Self::OfAgent(why)
    }
}

/// The last login at one server. Each pod needs its own, because it may keep sessions in memory.
pub(super) type LastLogin = tokio::sync::Mutex<Option<Result<LoginGrant, LoginError>>>;

impl AgentLogin {
    /// A token in the `credentials` replaces the login `request`.
    pub fn new(
        source: &HttpMetricSource,
        credentials: Arc<Credentials>,
        request: Option<&LoginRequest>,
    ) -> Result<Arc<Self>, String> {
        if request.is_some() && credentials.headers.is_empty() && credentials.oauth.is_none() {
            return Err("`login` needs a username and a password".to_owned());
        }
        let request = if credentials.has_account() { request.cloned() } else { None };
        let client = Arc::clone(&source.client);
        let tokens = Arc::clone(&source.oauth_tokens);
        let earlier = Arc::clone(&source.earlier_logins);
        Ok(Arc::new(Self { credentials, request, client, tokens, earlier, issued: Mutex::default() }))
    }

    /// The headers of each request. With a login, only that request has the password.
    pub(super) fn headers(&self) -> HeaderMap {
        let mut headers = self.credentials.headers.clone();
        if self.request.is_some() {
            headers.remove(AUTHORIZATION);
        }
        headers
    }

    /// Whether the agent has redirected a request to its login form.
    pub(super) fn is_login_page(&self, response: &Response) -> bool {
        self.request
            .as_ref()
            .is_some_and(|login| login.token_path.is_none() && login.request.path == response.url().path())
    }

    pub(super) fn mask(&self, text: &str) -> String {
        self.credentials.mask_with(&self.issued.lock(), text)
    }

    /// A grant other than the `expired` one. `None`: the agent needs no login.
    pub(super) async fn grant(
        &self,
        line: &Line<'_>,
        expired: Option<&LoginGrant>,
    ) -> Option<Result<LoginGrant, LoginError>> {
        let mut last = line.server.last_login.lock().await;
        let mut shared = SharedLogin::Nothing;
        let is_shared = self.request.as_ref().is_some_and(|login| login.is_shared);
        match (&mut *last, expired) {
            (Some(Ok(grant)), Some(expired)) if expired.withholds_cookies() && grant.is_same_login(expired) => {
                return Some(Ok(grant.share(SharedLogin::TokenAndCookies)));
            }
            (Some(Ok(grant)), Some(expired)) if grant.is_same_login(expired) => shared = grant.shared,
            (Some(Ok(grant)), _) if grant.cookies.is_empty() || line.is_probe() => return Some(Ok(grant.clone())),
            (Some(Ok(grant)), _) if is_shared => return Some(Ok(grant.clone())),
            // Without a token, there is nothing to share.
            (Some(Ok(LoginGrant { token: None, .. })), _) => {}
            (Some(Ok(grant)), None) if grant.shared == SharedLogin::Nothing => {
                let Ok(own) = self.log_in(line, self.request.as_ref()?, LoginNeed::Optional).await else {
                    return Some(Ok(grant.share(SharedLogin::Token)));
                };
                *grant = own.clone();
                return Some(Ok(own));
            }
            // If a newer login has ended the `expired` one, another login would end that in turn.
            (Some(Ok(grant)), _) => return Some(Ok(grant.share(SharedLogin::Token))),
            // Repeating a wrong password could lock the account.
            (Some(Err(refused @ LoginError::Refused(_))), _) => return Some(Err(refused.clone())),
            (Some(Err(LoginError::Limited | LoginError::OfAgent(_) | LoginError::OfIdentityProvider(_))) | None, _) => {
            }
        }
        let earlier = self.earlier.get(&self.key_at(line)).filter(|_| last.is_none());
        let need = if earlier.is_some() { LoginNeed::Optional } else { LoginNeed::Required };
        let granted = match &self.credentials.oauth {
            Some(client) => self.oauth_grant(client, expired).await.map_err(LoginError::OfIdentityProvider),
            None => self.log_in(line, self.request.as_ref()?, need).await,
        };
        if let (Err(LoginError::Limited), Some(mut earlier)) = (&granted, earlier) {
            let token = earlier.token.as_ref().and_then(|token| token.to_str().ok()).unwrap_or_default();
            self.issued.lock().push(token.trim_start_matches("Bearer ").to_owned());
            self.note_cookies(&earlier.cookies);
            let grant = earlier.share(SharedLogin::Token);
            *last = Some(Ok(earlier));
            return Some(Ok(grant));
        }
        *last = Some(granted.map(|grant| LoginGrant { shared, ..grant }));
        last.clone()
    }

    /// Sends the login request.
    pub(super) async fn submit(&self, line: &Line<'_>, need: LoginNeed) -> Result<Response, String> {
        let (login, account) = self.request.as_ref().zip(self.credentials.account.as_ref()).ok_or("no login is set")?;
        let mut values = RequestValues::default();
        values.set(USERNAME, &account.username);
        values.set(PASSWORD, &account.password);
        let mut request = line.request_of(&login.request, &values, HeaderMap::new())?;
        if !login.request.uses(PASSWORD) {
            request = request.basic_auth(&account.username, Some(&account.password));
        }
        line.send_login(request, need).await
    }

    async fn log_in(&self, line: &Line<'_>, login: &LoginRequest, need: LoginNeed) -> Result<LoginGrant, LoginError> {
        let response = match self.submit(line, need).await {
            Err(_) if line.counts.lock().last_response == LastResponse::RateLimit => return Err(LoginError::Limited),
            response => response?,
        };
        let status = response.status();
        match status.as_u16() {
            200..=299 | 302 | 303 => {}
            400 | 401 | 403 | 422 => {
                return Err(LoginError::Refused(format!("HTTP status {status}; check the username and the password")));
            }
            429 => return Err(LoginError::Limited),
            _ => return Err(format!("HTTP status {status}").into()),
        }
        let location =
            response.headers().get(LOCATION).and_then(|value| response.url().join(value.to_str().ok()?).ok());
        if status.is_redirection() && location.is_some_and(|url| url.path() == login.request.path) {
            return Err(LoginError::Refused(AT_LOGIN_PAGE.to_owned()));
        }
        let mut cookies = Cookies::default();
        cookies.store(response.headers());
        self.note_cookies(&cookies);
        let Some(path) = &login.token_path else {
            if cookies.is_empty() {
                let why = "the response sets no cookie; check the password, or set `tokenPath`";
                return Err(LoginError::Refused(why.to_owned()));
            }
            return Ok(LoginGrant { cookies, ..LoginGrant::default() });
        };
        let body = read(response).await?.json()?;
        let grant = json_path::select(&body, path)?.pop().and_then(|token| self.bearer(token));
        let grant = grant.map(|grant| LoginGrant { cookies, ..grant });
        let grant =
            grant.ok_or_else(|| LoginError::Refused(format!("tokenPath {path:?} selects no token in the response")))?;
        self.earlier.0.lock().insert(self.key_at(line), (grant.clone(), Instant::now()));
        Ok(grant)
    }

    fn note_cookies(&self, cookies: &Cookies) {
        self.issued.lock().extend(cookies.values().filter(|value| value.len() >= SHORTEST_SESSION_COOKIE).cloned());
    }

    /// The address of a pod can pass to another app, which must not get the token.
    fn key_at(&self, line: &Line<'_>) -> [u8; 32] {
        let pod = line.server.pod.as_ref().and_then(|pod| pod.uid());
        let server = pod.map_or_else(|| line.server.url.to_string(), |uid| uid.to_string());
        let account = self.credentials.account.as_ref().map(|account| (&account.username, &account.password));
        Sha256::digest(format!("{server} {account:?} {:?}", self.request)).into()
    }

    /// The last token, unless it has expired or the agent has refused it.
    async fn oauth_grant(&self, oauth: &OAuthClient, refused: Option<&LoginGrant>) -> Result<LoginGrant, String> {
        match self.tokens.get(oauth).and_then(|token| self.bearer(&token)) {
            Some(grant) if Some(&grant) != refused => Ok(grant),
            Some(_) | None => self.request_token(oauth).await,
        }
    }

    /// The client credentials grant of OAuth 2.0.
    async fn request_token(&self, oauth: &OAuthClient) -> Result<LoginGrant, String> {
        let url = &oauth.token_url;
        let trust = self.credentials.trust_for(url);
        let mut form = vec![("grant_type", "client_credentials".to_owned())];
        form.extend_from_slice(&oauth.parameters);
        let encode = |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()));
        let in_header = |client: &Client| {
            client.post(url.clone()).basic_auth(encode(&oauth.id), Some(encode(&oauth.secret))).form(&form)
        };
        let mut response = self.client.send(url, Some(&trust), OAUTH_TIMEOUT, in_header).await?;
        // Some providers accept the client's credentials only in the body.
        if response.status.is_client_error() && response.status != StatusCode::TOO_MANY_REQUESTS {
            form.extend([("client_id", oauth.id.clone()), ("client_secret", oauth.secret.clone())]);
            let in_body = |client: &Client| client.post(url.clone()).form(&form);
            response = self.client.send(url, Some(&trust), OAUTH_TIMEOUT, in_body).await?;
        }
        let body = response.json().unwrap_or_default();
        self.tokens.store(oauth, &body);
        self.bearer(&body["access_token"]).ok_or_else(|| {
            let code = OAUTH_ERRORS.iter().find(|code| body["error"] == **code).unwrap_or(&"no access token");
            format!("tokenUrl responds with HTTP status {}: {code}", response.status)
        })
    }

    fn bearer(&self, token: &Value) -> Option<LoginGrant> {
        let token = token.as_str().filter(|token| !token.is_empty())?.trim_start_matches("Bearer ");
        self.issued.lock().push(token.to_owned());
        let mut header = header_value(&format!("Bearer {token}"))?;
        header.set_sensitive(true);
        Some(LoginGrant { token: Some(header), ..LoginGrant::default() })
    }
}
