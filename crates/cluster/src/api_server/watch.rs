//! The task that keeps an [`Informer`] up to date: list all objects, then watch for changes.
//!
//! kube's `watcher` does not return the version of a list. The store needs it to tell a deleted
//! object from one that Serin created after the list.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash as _, Hasher as _};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::core::request::Request;
use serde_json::Value;
use tokio::time::Instant;

use super::discovery::{Discovery, Resource};
use super::error;
use super::informer::Informer;
use super::list::list;
use super::parse_object;
use super::request::{ApiOperation, Http, REQUEST_TIMEOUT, RequestTarget};
use crate::ClusterError;
use serin_api::neighbours::needs_neighbours_role;
use serin_base::chain::Chain;
use serin_base::object::Object;

/// The delay before the first retry. Doubled for each further one.
const MIN_DELAY: Duration = Duration::from_millis(100);

/// The longest delay, so that a server that is back is noticed soon.
const MAX_DELAY: Duration = Duration::from_secs(5);

/// How long the server keeps a watch open. kube allows less than 295 s.
const WATCH_SECONDS: u32 = 240;

/// Spreads the ends of the watches, so that they do not all reconnect at once.
const WATCH_SPREAD_SECONDS: u64 = 30;

/// How long a watch with bookmarks may be silent. The server sends a bookmark about every minute,
/// so the connection is dead after two missed ones: a firewall may have dropped it.
const MAX_SILENCE: Duration = Duration::from_secs(150);

/// Why a watch failed.
enum WatchError {
    /// The version is too old. All objects must be listed again.
    Expired,
    /// The watch can continue from its last version.
    Failed(ClusterError),
}

/// Keeps `informer` up to date. Never returns.
pub(super) async fn run(informer: Arc<Informer>, http: Http, discovery: Arc<Discovery>, recheck: Duration) {
    let mut retry = Retry::default();
    loop {
        let error = match discovery.resource(&informer.watched.kind).await {
            Ok(Some(resource)) => match list_and_watch(&informer, &http, &resource, &mut retry, recheck).await {
                error @ ClusterError::NotServed { .. } => {
                    discovery.forget(&informer.watched.kind).await;
                    error
                }
                error => error,
            },
            Ok(None) => {
                informer.not_served();
                tokio::time::sleep(recheck).await;
                continue;
            }
            Err(error) => error,
        };
        retry.wait(&informer, &error, recheck).await;
    }
}

async fn list_and_watch(
    informer: &Informer,
    http: &Http,
    resource: &Resource,
    retry: &mut Retry,
    recheck: Duration,
) -> ClusterError {
    loop {
        let params = ListParams { label_selector: informer.watched.selector(), ..ListParams::default() };
        informer.begin_list();
        let mut listed = Vec::new();
        let take = |object| listed.push(informer.pack(object));
        let namespace = informer.namespace.as_deref();
        let mut version = match list(http, resource, namespace, ApiOperation::List, params, take).await {
            Ok(version) => version,
            Err(error) => return error,
        };
        informer.listed(listed, version.parse().ok());
        retry.succeeded(informer);
        loop {
            let started = Instant::now();
            match watch(informer, http, resource, &mut version, retry).await {
                Ok(()) if started.elapsed() >= MAX_DELAY => retry.succeeded(informer),
                Ok(()) => {
                    let why = "the server closed the watch immediately".into();
                    retry.wait(informer, &ClusterError::Unavailable { why }, recheck).await;
                }
                Err(WatchError::Expired) => {
                    informer.expired();
                    break;
                }
                Err(WatchError::Failed(error @ ClusterError::NotServed { .. })) => return error,
                Err(WatchError::Failed(error @ ClusterError::Unavailable { .. })) => {
                    informer.failed(&error);
                    if !can_resume(informer, http, resource, &version).await {
                        return error;
                    }
                    retry.wait(informer, &error, recheck).await;
                }
                Err(WatchError::Failed(error)) => retry.wait(informer, &error, recheck).await,
            }
        }
    }
}

/// Whether a watch that has failed can continue from `version`. An unreachable server may come back
/// with a restored etcd. It would accept `version`, and report nothing until its own version has
/// caught up.
async fn can_resume(informer: &Informer, http: &Http, resource: &Resource, version: &str) -> bool {
    let target = RequestTarget::collection(&resource.kind, informer.namespace.as_deref());
    let answer = http.send(&target, resource, &ApiOperation::ListNames(ListParams::default().limit(1))).await;
    let number = |version: &str| version.parse::<u64>().ok();
    match answer {
        Ok(page) => page.body["metadata"]["resourceVersion"].as_str().and_then(number) >= number(version),
        Err(error) => !matches!(error, ClusterError::Unavailable { .. }),
    }
}

/// Watches until the server ends the watch. `version` is the last known version.
async fn watch(
    informer: &Informer,
    http: &Http,
    resource: &Resource,
    version: &mut String,
    retry: &mut Retry,
) -> Result<(), WatchError> {
    let namespace = informer.namespace.as_deref();
    let target = RequestTarget::collection(&resource.kind, namespace);
    let seconds = WATCH_SECONDS + spread(informer);
    let params = WatchParams {
        label_selector: informer.watched.selector(),
        timeout: Some(seconds),
        bookmarks: true,
        ..WatchParams::default()
    };
    let request = Request::new(resource.path(namespace)).watch(&params, version).map_err(|error| {
        WatchError::Failed(ClusterError::Invalid { key: target.key(), why: Chain(&error).to_string() })
    })?;
    let opening = http.client.request_events::<Value>(request);
    let opened = match tokio::time::timeout(REQUEST_TIMEOUT, opening).await {
        Ok(opened) => opened.map_err(|error| failure(&target, &error)),
        Err(_) => Err(WatchError::Failed(ClusterError::Unavailable {
            why: format!("no response within {REQUEST_TIMEOUT:?}"),
        })),
    };
    http.observe(
        "watch",
        &resource.kind,
        match &opened {
            Err(WatchError::Failed(error)) => Some(error),
            Err(WatchError::Expired) | Ok(_) => None,
        },
    );
    let mut events = pin!(opened?);
    informer.resumed();
    let mut silence = Duration::from_secs(u64::from(seconds) + 5);
    loop {
        let Ok(event) = tokio::time::timeout(silence, events.try_next()).await else {
            let why = format!("the watch was silent for {silence:?}");
            return Err(WatchError::Failed(ClusterError::Unavailable { why }));
        };
        let event = event.map_err(|error| failure(&target, &error))?;
        if matches!(
            event,
            Some(WatchEvent::Added(_) | WatchEvent::Modified(_) | WatchEvent::Deleted(_) | WatchEvent::Bookmark(_))
        ) {
            retry.succeeded(informer);
        }
        let object = |body| parse_object(&resource.kind, body).map_err(WatchError::Failed);
        match event {
            None => return Ok(()),
            Some(WatchEvent::Added(body) | WatchEvent::Modified(body)) => {
                let object = object(body)?;
                advance(version, &object);
                informer.update(|store| store.watched(object));
            }
            Some(WatchEvent::Deleted(body)) => {
                let object = object(body)?;
                advance(version, &object);
                informer.update(|store| store.watched_deletion(&object));
            }
            Some(WatchEvent::Bookmark(bookmark)) => {
                *version = bookmark.metadata.resource_version;
                informer.update(|store| {
                    store.advance(version.parse().ok());
                    None
                });
                silence = silence.min(MAX_SILENCE);
            }
            Some(WatchEvent::Error(status)) if status.code == 410 => return Err(WatchError::Expired),
            Some(WatchEvent::Error(status)) => {
                return Err(WatchError::Failed(error::from_status("watch", &target, &status, None)));
            }
        }
    }
}

fn advance(version: &mut String, object: &Object) {
    if let Some(next) = object.resource_version() {
        next.clone_into(version);
    }
}

fn failure(target: &RequestTarget<'_>, error: &kube::Error) -> WatchError {
    match error {
        kube::Error::Api(status) if status.code == 410 => WatchError::Expired,
        // An unknown path.
        kube::Error::Api(status) if status.code == 404 => {
            WatchError::Failed(ClusterError::NotServed { kind: target.kind.clone() })
        }
        kube::Error::Api(status) => WatchError::Failed(error::from_status("watch", target, status, None)),
        error => WatchError::Failed(ClusterError::Unavailable { why: Chain(error).to_string() }),
    }
}

fn spread(informer: &Informer) -> u32 {
    let mut hasher = DefaultHasher::new();
    (&informer.watched.kind, &informer.namespace).hash(&mut hasher);
    u32::try_from(hasher.finish() % WATCH_SPREAD_SECONDS).unwrap_or(0)
}

/// Delays between retries. Logs a repeated failure once, and the recovery from it.
#[derive(Default)]
struct Retry {
    delay: Option<Duration>,
    logged: Option<ClusterError>,
}

impl Retry {
    async fn wait(&mut self, informer: &Informer, error: &ClusterError, recheck: Duration) {
        informer.failed(error);
        // A single lost connection is normal.
        if self.delay.is_some() && self.logged.as_ref() != Some(error) {
            let namespace = informer.namespace.as_deref().unwrap_or("*");
            let kind = &informer.watched.kind;
            if matches!(error, ClusterError::Forbidden { .. }) && needs_neighbours_role(kind) {
                tracing::info!(%kind, namespace, "not checking this kind; set the Helm value `rbac.neighbours: true`");
            } else {
                tracing::warn!(%kind, namespace, %error, "watch failed, retrying");
            }
            self.logged = Some(error.clone());
        }
        tokio::time::sleep(self.next_delay(error, recheck)).await;
    }

    fn next_delay(&mut self, error: &ClusterError, recheck: Duration) -> Duration {
        let delay = self.delay.unwrap_or(MIN_DELAY);
        let longest = match error {
            // A missing right stays missing until a person changes the RBAC rules. But an API
            // server that has just started also refuses all requests, until it has read the rules.
            ClusterError::Forbidden { .. } => recheck.max(MAX_DELAY),
            _ => MAX_DELAY,
        };
        self.delay = Some((delay * 2).min(longest));
        match error {
            ClusterError::TooManyRequests { retry_after: Some(retry_after) } => delay.max(*retry_after),
            _ => delay.min(longest),
        }
    }

    fn succeeded(&mut self, informer: &Informer) {
        self.delay = None;
        if self.logged.take().is_some() {
            let namespace = informer.namespace.as_deref().unwrap_or("*");
            tracing::info!(kind = %informer.watched.kind, namespace, "watch recovered");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::Kind;

    const RECHECK: Duration = Duration::from_secs(30);

    fn delays(retry: &mut Retry, error: &ClusterError, count: usize) -> Vec<f64> {
        (0..count).map(|_| retry.next_delay(error, RECHECK).as_secs_f64()).collect()
    }

    #[test]
    fn a_server_that_starts_and_refuses_requests_for_a_moment_is_asked_again_soon() {
        let unavailable = ClusterError::Unavailable { why: "connection refused".into() };
        let why = "RBAC: clusterrole not found".into();
        let forbidden = ClusterError::Forbidden { verb: "watch", kind: Kind::SECRET, namespace: String::new(), why };
        let mut retry = Retry::default();
        assert_eq!(delays(&mut retry, &unavailable, 8), [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 5.0, 5.0]);
        assert_eq!(delays(&mut retry, &forbidden, 4), [5.0, 10.0, 20.0, 30.0]);
        assert_eq!(delays(&mut retry, &unavailable, 2), [5.0, 5.0]);
    }
}
