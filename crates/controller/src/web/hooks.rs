//! `POST /hooks/<source>`: a git host reports a push, and the source is fetched.
//!
//! The endpoint may be public. An unknown source, a source without a webhook and an invalid
//! signature get the same answer after the same work. Bodies are limited in size, time and number,
//! and are not read if the headers cannot prove anything.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use tokio::sync::Semaphore;

use crate::settings::WebhookSecret;
use crate::telemetry::{HookResult, Metrics, event};
use crate::web::secret::{SecretRead, SecretReader};
use serin_base::ids::{CommitSha, SourceName};
use serin_git::Revision;
use serin_git::host::hook::{HookAction, HookSecret, decide, has_proof, read_hook};
use serin_io::clock::Clock;

/// The maximum size of a body. A push of a thousand commits has a tenth of it.
const MAX_BODY_BYTES: usize = 1 << 20;

/// How many bodies are read at the same time. Limits the memory that strangers can make Serin use.
const MAX_BODIES: usize = 16;

/// How long a body may take, including the wait for other bodies. Git hosts give up after ten
/// seconds.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// What webhooks need of the daemon.
pub(crate) trait HookTarget: Send + Sync {
    /// Whether the source is already at this commit.
    fn is_current(&self, source: &SourceName, commit: &CommitSha) -> bool;

    /// Requests a fetch of the source. Requests that come together lead to one fetch.
    fn fetch(&self, source: &SourceName);
}

/// A source with a webhook.
pub(crate) struct HookedSource {
    /// The name, which is the last part of the path.
    pub(crate) name: SourceName,
    /// The branch, tag or commit that the source follows.
    pub(crate) followed: Revision,
    /// Where the secret is stored.
    pub(crate) secret: WebhookSecret,
}

/// All webhooks of the process.
pub(crate) struct Hooks {
    sources: BTreeMap<SourceName, Webhook>,
    target: Arc<dyn HookTarget>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    bodies: Semaphore,
    /// Checked for unknown sources, so that they take the same time. No delivery is accepted with
    /// it.
    decoy: HookSecret,
}

struct Webhook {
    tracked: Revision,
    secret: SecretReader,
    /// Whether a refusal was logged since the last accepted delivery.
    has_logged_refusal: AtomicBool,
}

impl Hooks {
    /// The webhooks of `sources`. Reads each secret once, so that a missing one is logged at the
    /// start.
    pub(crate) fn new(
        sources: Vec<HookedSource>,
        target: Arc<dyn HookTarget>,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
    ) -> Arc<Self> {
        let webhook = |source: HookedSource| {
            let HookedSource { name, followed: tracked, secret } = source;
            (name, Webhook { tracked, secret: SecretReader::new(secret), has_logged_refusal: AtomicBool::new(false) })
        };
        let hooks = Self {
            sources: sources.into_iter().map(webhook).collect(),
            target,
            clock,
            metrics,
            bodies: Semaphore::new(MAX_BODIES),
            decoy: HookSecret::new(b"decoy").expect("it is not empty"),
        };
        for (name, source) in &hooks.sources {
            hooks.secret(name, source);
        }
        Arc::new(hooks)
    }

    fn secret(&self, name: &SourceName, webhook: &Webhook) -> Option<HookSecret> {
        let SecretRead { secret, is_new_error } = webhook.secret.read(self.clock.now());
        if let (Err(reason), true) = (&secret, is_new_error) {
            event::hook::secret_unreadable(name, reason);
        }
        secret.ok()
    }

    /// Checks a delivery for the source `name`, and requests a fetch if there is something new.
    async fn receive(&self, name: &str, request: Request) -> HookResult {
        let found = self.sources.get_key_value(&SourceName::new(name));
        let result = self.check(found, request).await.unwrap_or_else(|result| result);
        let is_first_refusal = found.is_some_and(|(_, webhook)| match result {
            HookResult::Refused => !webhook.has_logged_refusal.swap(true, Ordering::Relaxed),
            HookResult::Accepted | HookResult::Known | HookResult::NotFollowed | HookResult::Ping => {
                webhook.has_logged_refusal.store(false, Ordering::Relaxed);
                false
            }
            // Strangers can cause these too.
            HookResult::TooLarge | HookResult::TooSlow | HookResult::Busy => false,
        });
        event::hook::received(&self.metrics, found.map(|(name, _)| name), result, is_first_refusal);
        result
    }

    async fn check(&self, found: Option<(&SourceName, &Webhook)>, request: Request) -> Result<HookResult, HookResult> {
        let known = found.and_then(|(name, webhook)| Some((name, webhook, self.secret(name, webhook)?)));
        let secret = known.as_ref().map_or(&self.decoy, |(_, _, secret)| secret);
        let (head, body) = request.into_parts();
        let headers: Vec<(&str, &[u8])> =
            head.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())).collect();
        if !has_proof(&headers, secret) {
            return Err(HookResult::Refused);
        }
        let body = self.read_body(body).await?;
        let event = read_hook(&headers, &body, secret).ok_or(HookResult::Refused)?;
        let Some((name, webhook, _)) = known else { return Err(HookResult::Refused) };
        Ok(match decide(&event, &webhook.tracked, |commit| self.target.is_current(name, commit)) {
            HookAction::Pong => HookResult::Ping,
            HookAction::NotFollowed => HookResult::NotFollowed,
            HookAction::Known => HookResult::Known,
            HookAction::Fetch => {
                self.target.fetch(name);
                HookResult::Accepted
            }
        })
    }

    async fn read_body(&self, body: Body) -> Result<axum::body::Bytes, HookResult> {
        if HttpBody::size_hint(&body).lower() > MAX_BODY_BYTES as u64 {
            return Err(HookResult::TooLarge);
        }
        let deadline = tokio::time::Instant::now() + BODY_TIMEOUT;
        let Ok(Ok(_permit)) = tokio::time::timeout_at(deadline, self.bodies.acquire()).await else {
            return Err(HookResult::Busy);
        };
        match tokio::time::timeout_at(deadline, Limited::new(body, MAX_BODY_BYTES).collect()).await {
            Ok(Ok(collected)) => Ok(collected.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(HookResult::TooLarge),
            // A client that disconnects does not read the answer either.
            Ok(Err(_)) | Err(_) => Err(HookResult::TooSlow),
        }
    }
}

/// Answers `POST /hooks/<source>`.
pub(crate) async fn answer_hook(
    State(hooks): State<Arc<Hooks>>,
    Path(source): Path<String>,
    request: Request,
) -> Response {
    let (status, text) = match hooks.receive(&source, request).await {
        HookResult::Accepted => (StatusCode::ACCEPTED, "accepted\n"),
        HookResult::Known => (StatusCode::ACCEPTED, "known\n"),
        HookResult::NotFollowed => (StatusCode::ACCEPTED, "not followed\n"),
        HookResult::Ping => (StatusCode::OK, "pong\n"),
        HookResult::Refused => {
            let challenge = [(header::WWW_AUTHENTICATE, "Signature")];
            return (StatusCode::UNAUTHORIZED, challenge, "unauthorized\n").into_response();
        }
        HookResult::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, "too large\n"),
        HookResult::TooSlow => (StatusCode::REQUEST_TIMEOUT, "too slow\n"),
        HookResult::Busy => {
            let again = [(header::RETRY_AFTER, "1")];
            return (StatusCode::SERVICE_UNAVAILABLE, again, "busy\n").into_response();
        }
    };
    (status, text).into_response()
}
