//! The HTTP client of all providers.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::dns::Resolve;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::addresses::{FilteredDns, MetadataServices, SystemDns};
use super::{Credentials, Places};
use serin_io::{http, tls};

/// How much of a response is read, after decompression: 1 MiB, as the RolloutAnalysis CRD says.
const MAX_BODY: usize = 1 << 20;

/// How many requests a server gets at the same time.
const MAX_REQUESTS: usize = 16;

/// How many requests are sent at the same time. Each one needs a file descriptor.
const MAX_ALL_REQUESTS: usize = 256;

/// How long a request waits until the others have ended.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// Sends requests. Each one has a new connection: measurements are minutes apart, and so nothing is
/// kept for servers that no template names any more.
pub(crate) struct HttpClient {
    metadata_services: MetadataServices,
    pub(super) dns: Arc<dyn Resolve>,
    /// The free places for requests, by scheme, host and port.
    places: Places,
    /// The free places for requests to any server.
    all_places: Arc<Semaphore>,
    /// The client for URLs with `http`.
    plain: Mutex<Option<Client>>,
}

/// A response that was read to its end.
pub(super) struct HttpResponse {
    pub(super) status: StatusCode,
    pub(super) retry_after: Option<Duration>,
    /// What to do about the status.
    advice: &'static str,
    content_type: String,
    pub(super) body: Vec<u8>,
}

/// Why a request has no response, with the message for people.
pub(super) enum SendFault {
    NoConnection(String),
    /// The connection has ended early, or the server is busy with other requests.
    Interrupted(String),
    TimedOut(String),
    Other(String),
}

impl SendFault {
    fn of(error: &reqwest::Error) -> Self {
        if error.is_connect() {
            Self::NoConnection(cause(error))
        } else if error.is_request() || error.is_body() || error.is_decode() {
            Self::Interrupted(cause(error))
        } else {
            Self::Other(cause(error))
        }
    }

    fn at(mut self, server: &str) -> Self {
        let (Self::NoConnection(why) | Self::Interrupted(why) | Self::TimedOut(why) | Self::Other(why)) = &mut self;
        *why = format!("request to {server} failed: {why}");
        self
    }
}

impl From<SendFault> for String {
    fn from(fault: SendFault) -> Self {
        use SendFault::{Interrupted, NoConnection, Other, TimedOut};
        let (NoConnection(why) | Interrupted(why) | TimedOut(why) | Other(why)) = fault;
        why
    }
}

impl HttpClient {
    pub(super) fn new(metadata_services: MetadataServices) -> Self {
        Self {
            metadata_services,
            dns: Arc::new(SystemDns),
            places: Places::new(MAX_REQUESTS),
            all_places: Arc::new(Semaphore::new(MAX_ALL_REQUESTS)),
            plain: Mutex::default(),
        }
    }

    /// Sends a request to `url`, with the credentials if they are for its server.
    pub(super) async fn send(
        &self,
        url: &Url,
        credentials: Option<&Credentials>,
        limit: Duration,
        request: impl FnOnce(&Client) -> RequestBuilder + Send,
    ) -> Result<HttpResponse, String> {
        Ok(self.try_send(url, credentials, limit, request).await?)
    }

    /// The same, for a caller that repeats some faults.
    pub(super) async fn try_send(
        &self,
        url: &Url,
        credentials: Option<&Credentials>,
        limit: Duration,
        request: impl FnOnce(&Client) -> RequestBuilder + Send,
    ) -> Result<HttpResponse, SendFault> {
        let server = url.origin().ascii_serialization();
        let fail = |why| SendFault::Other(why).at(&server);
        self.metadata_services.check(url).map_err(fail)?;
        let own = credentials.filter(|credentials| credentials.server == server);
        let place = timeout(MAX_WAIT, self.place(&server)).await;
        let _place =
            place.map_err(|_| SendFault::Interrupted("earlier requests have no answer yet".to_owned()).at(&server))?;
        let client = self.connect(url, own).map_err(fail)?;
        let mut request = request(&client);
        if let Some(credentials) = own {
            request = request.headers(credentials.headers.clone());
        }
        // The time of waiting for a place does not count.
        let response = timeout(limit, exchange(request)).await;
        let response = response.unwrap_or_else(|_| Err(SendFault::TimedOut(format!("timed out after {limit:?}"))));
        let mut response = response.map_err(|fault| fault.at(&server))?;
        if credentials.is_some() && own.is_none() && matches!(response.status.as_u16(), 401 | 403) {
            response.advice = "; the credentials are for another address";
        }
        Ok(response)
    }

    /// Waits until the limits allow another request to `server`.
    async fn place(&self, server: &str) -> [OwnedSemaphorePermit; 2] {
        let place = self.places.take(server).await;
        [place, Arc::clone(&self.all_places).acquire_owned().await.expect("nobody closes the semaphore")]
    }

    fn connect(&self, url: &Url, credentials: Option<&Credentials>) -> Result<Client, String> {
        if url.scheme() == "http" {
            // Setting up TLS takes longer than the request.
            let mut plain = self.plain.lock();
            if let Some(client) = &*plain {
                return Ok(client.clone());
            }
            return Ok(plain.insert(self.build(tls::config_without_authorities()?)?).clone());
        }
        self.build(match credentials.and_then(|credentials| credentials.tls.clone()) {
            Some(tls) => tls,
            None => tls::config(None)?,
        })
    }

    fn build(&self, tls: ClientConfig) -> Result<Client, String> {
        http::builder(tls)
            .dns_resolver(FilteredDns { metadata_services: self.metadata_services, dns: Arc::clone(&self.dns) })
            .pool_max_idle_per_host(0)
            .build()
            .map_err(|error| cause(&error))
    }
}

impl HttpResponse {
    /// Returns an error unless the status is 2xx and the content is complete.
    pub(super) fn check_status(&self) -> Result<(), String> {
        let is_complete = self.status.is_success() && self.status != StatusCode::PARTIAL_CONTENT;
        if is_complete { Ok(()) } else { Err(format!("HTTP status {}{}", self.status, self.advice)) }
    }

    /// The body as JSON.
    pub(super) fn json(&self) -> Result<Value, String> {
        serde_json::from_slice(&self.body).map_err(|_| self.is_not("valid JSON"))
    }

    /// The error for a body that is not `expected`.
    pub(super) fn is_not(&self, expected: &str) -> String {
        let kind = self.content_type.as_str();
        let advice = if kind.starts_with("text/html") { "; check whether the URL requires a login" } else { "" };
        format!("the response is not {expected}; its content type is {kind}{advice}")
    }
}

/// Sends a request, and reads the response.
async fn exchange(request: RequestBuilder) -> Result<HttpResponse, SendFault> {
    try_read(request.send().await.map_err(|error| SendFault::of(&error))?).await
}

/// Reads a response to its end.
pub(super) async fn read(response: Response) -> Result<HttpResponse, String> {
    Ok(try_read(response).await?)
}

async fn try_read(response: Response) -> Result<HttpResponse, SendFault> {
    let content_type = response.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    let (status, content_type) = (response.status(), content_type.unwrap_or("unknown").to_owned());
    let retry_after = http::retry_after(response.headers(), None);
    let body = http::read_body(response, MAX_BODY).await.map_err(|error| SendFault::of(&error))?;
    if body.len() > MAX_BODY && status.is_success() {
        return Err(SendFault::Other("the response is larger than 1 MiB".to_owned()));
    }
    Ok(HttpResponse { status, retry_after, advice: "", content_type, body })
}

pub(super) fn cause(error: &reqwest::Error) -> String {
    http::cause(error, "ca.crt of the Secret")
}
