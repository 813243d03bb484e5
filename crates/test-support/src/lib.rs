//! The environment of the integration tests and the benchmarks: a real control plane with a
//! simulated kubelet, real git servers, and functions that wait for a condition.

#![expect(clippy::unwrap_used, clippy::new_without_default, reason = "only tests and benchmarks use this crate")]

pub mod admission;
pub mod api_proxy;
pub mod browser;
pub mod certificates;
pub mod control_plane;
pub mod daemon;
pub mod foreign_crds;
pub mod git_clone;
pub mod git_remotes;
pub mod git_server;
pub mod gitea;
pub mod helm;
pub mod http_server;
pub mod kubelet;
pub mod manifests;
pub mod mesh;
pub mod metrics;
pub mod middleman;
pub mod objects;
pub mod omnia_operator;
pub mod pod_log;
pub mod process;
pub mod random;
pub mod reader;
pub mod rights;
pub mod session_api;
pub mod shoe_shop;
pub mod signing_keys;
pub mod site;
mod site_cluster;
mod site_git;
mod site_wait;
pub mod small_disk;
pub mod ssh_server;

use std::time::Duration;

/// How long a test waits for a condition. Long, because the machine may be busy with other tests.
const TIMEOUT: Duration = Duration::from_secs(180);

/// How often a condition is checked.
pub const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The longest time between two checks. Each is a request or a process, and so slows down what the
/// test waits for.
const SLOWEST_POLL: Duration = Duration::from_millis(200);

/// How long a test waits for a condition, and the longest time between two checks.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    pub timeout: Duration,
    pub slowest_poll: Duration,
}

const PATIENCE: Patience = Patience { timeout: TIMEOUT, slowest_poll: SLOWEST_POLL };

/// Calls `probe` until it returns a value.
///
/// # Panics
/// After [`TIMEOUT`]. The message has `what`.
pub async fn eventually<T, F>(what: &str, probe: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    poll(probe).await.unwrap_or_else(|| panic!("timed out after {TIMEOUT:?}: {what}"))
}

/// Waits until `holds` returns true.
pub async fn until<F>(what: &str, mut holds: impl FnMut() -> F)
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
pub async fn poll<T, F>(probe: impl FnMut() -> F) -> Option<T>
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
