//! The environment of the integration tests: a real control plane with a simulated kubelet, real git
//! servers, and functions that wait for a condition.

#![allow(clippy::unwrap_used, reason = "the benchmarks include this module, and clippy exempts only tests")]

pub(crate) mod admission;
pub(crate) mod api_proxy;
pub(crate) mod browser;
pub(crate) mod certificates;
pub(crate) mod control_plane;
pub(crate) mod daemon;
pub(crate) mod foreign_crds;
pub(crate) mod git_clone;
pub(crate) mod git_remotes;
pub(crate) mod git_server;
pub(crate) mod gitea;
pub(crate) mod helm;
pub(crate) mod http_server;
pub(crate) mod kubelet;
pub(crate) mod manifests;
pub(crate) mod mesh;
pub(crate) mod metrics;
pub(crate) mod middleman;
pub(crate) mod objects;
pub(crate) mod omnia_operator;
pub(crate) mod pod_log;
pub(crate) mod process;
pub(crate) mod random;
pub(crate) mod reader;
pub(crate) mod rights;
pub(crate) mod session_api;
pub(crate) mod shoe_shop;
pub(crate) mod signing_keys;
pub(crate) mod site;
mod site_cluster;
mod site_git;
mod site_wait;
pub(crate) mod small_disk;
pub(crate) mod ssh_server;

use std::time::Duration;

/// How long a test waits for a condition. Long, because the machine may be busy with other tests.
const TIMEOUT: Duration = Duration::from_secs(180);

/// How often a condition is checked.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The longest time between two checks. Each is a request or a process, and so slows down what the
/// test waits for.
const SLOWEST_POLL: Duration = Duration::from_millis(200);

/// How long a test waits for a condition, and the longest time between two checks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    pub(crate) timeout: Duration,
    pub(crate) slowest_poll: Duration,
}

const PATIENCE: Patience = Patience { timeout: TIMEOUT, slowest_poll: SLOWEST_POLL };

/// Calls `probe` until it returns a value.
///
/// # Panics
/// After [`TIMEOUT`]. The message has `what`.
pub(crate) async fn eventually<T, F>(what: &str, probe: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    poll(probe).await.unwrap_or_else(|| panic!("timed out after {TIMEOUT:?}: {what}"))
}

/// Waits until `holds` returns true.
pub(crate) async fn until<F>(what: &str, mut holds: impl FnMut() -> F)
where
    F: Future<Output = bool>,
{
    eventually(what, || {
        let holds = holds();
        async move { holds.await.then_some(()) }
    })
    .await;
}

/// Calls `probe` until it returns a value. `None`: [`TIMEOUT`] is over.
pub(crate) async fn poll<T, F>(probe: impl FnMut() -> F) -> Option<T>
where
    F: Future<Output = Option<T>>,
{
    poll_with(PATIENCE, probe).await
}

async fn poll_with<T, F>(patience: Patience, mut probe: impl FnMut() -> F) -> Option<T>
where
    F: Future<Output = Option<T>>,
{
    let search = async {
        let started = tokio::time::Instant::now();
        loop {
            if let Some(found) = probe().await {
                return found;
            }
            tokio::time::sleep((started.elapsed() / 4).clamp(POLL_INTERVAL, patience.slowest_poll)).await;
        }
    };
    tokio::time::timeout(patience.timeout, search).await.ok()
}
