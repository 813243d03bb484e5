//! Watches the agents of a site. Repeated lists would slow down the API server.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use serde_json::Value;
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::ClusterReader as _;
use serin_cluster::api_server::{ApiServer, ApiServerOptions, Connection, WatchedKind};
use serin_manifest::Namespaces;

use crate::common::{Process, now, patiently};
use serin_test_support::control_plane::User;
use serin_test_support::site::Site;

/// How long a change of one agent may take.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A watch of all agents of a site.
pub(crate) struct Agents(ApiServer);

impl Agents {
    /// Starts the watch.
    pub(crate) async fn of(site: &Site) -> Self {
        Self::also_in(site, &[]).await
    }

    /// Starts a watch of the namespace of the site, and of the namespaces in `others`.
    pub(crate) async fn also_in(site: &Site, others: &[String]) -> Self {
        Self(watching(site, others, Kind::AGENT_RUNTIME).await)
    }

    /// Waits until `holds` returns true for one agent. Reads no others, which would take time.
    pub(crate) async fn until_one(&self, agent: &ObjectKey, holds: impl Fn(&Value) -> bool) {
        let mut changes = self.0.changes();
        let search = async {
            while !self.holds(agent, &holds).await {
                changes.next().await;
            }
        };
        tokio::time::timeout(TIMEOUT, search).await.unwrap_or_else(|_| panic!("{agent} changes within {TIMEOUT:?}"));
    }

    async fn holds(&self, agent: &ObjectKey, holds: impl Fn(&Value) -> bool) -> bool {
        let live = self.0.get(agent).await.expect("a watch");
        live.is_some_and(|live| holds(&Value::Object(live.fields().clone())))
    }

    /// Waits until `holds` returns true for `count` agents.
    pub(crate) async fn until(&self, count: u64, what: &str, holds: impl Fn(&Value) -> bool) {
        let mut changes = self.0.changes();
        let mut holding: BTreeSet<ObjectKey> = BTreeSet::new();
        let all = self.0.keys(&Kind::AGENT_RUNTIME, None).await.expect("a watch");
        let search = async {
            let mut waiting = all;
            loop {
                for key in waiting {
                    if self.holds(&key, &holds).await {
                        holding.insert(key)
                    } else {
                        holding.remove(&key)
                    };
                }
                if holding.len() as u64 == count {
                    return;
                }
                waiting = changes.next().await.into_iter().collect();
            }
        };
        let most = Duration::from_secs(300 + count);
        tokio::time::timeout(most, search).await.unwrap_or_else(|_| panic!("{what} within {most:?}"));
    }
}

/// Starts the daemon. Unlike in tests, it logs and commits its status as by default.
pub(crate) async fn start(site: &Site) {
    start_also_in(site, &[]).await;
}

/// Like [`start`], but the daemon also watches the namespaces in `others`.
pub(crate) async fn start_also_in(site: &Site, others: &[String]) {
    let flags = Vec::from_iter(others.iter().map(|namespace| format!("--watch-namespace={namespace}")));
    start_from(site, &site.repo(), flags).await;
}

/// Like [`start`], with this address of the repository and further flags.
pub(crate) async fn start_from(site: &Site, repo: &str, mut flags: Vec<String>) {
    flags.extend([format!("--repo={repo}"), format!("--default-namespace={}", site.namespace)]);
    let flags =
        flags.iter().map(String::as_str).chain(["--log-level=info", "--status-interval=10s", "--revert-path=apps"]);
    site.start_with_flags(&Vec::from_iter(flags)).await;
}

/// For each agent that had a pass, whether the daemon's metrics show a rollout.
pub(crate) fn rollout_gauges(site: &Site) -> Vec<bool> {
    let metrics = site.http("/metrics").unwrap_or_default();
    let series = metrics.lines().filter(|line| line.starts_with("omnia_rollout_active{"));
    series.map(|line| line.ends_with(" 1")).collect()
}

/// The API server of a site.
pub(crate) fn api_server(site: &Site) -> Process {
    Process::api_server(site.plane.address().port())
}

/// Pushes a ConfigMap and waits until it is applied. By then, the daemon has processed all earlier
/// changes. `count`: the number of agents.
pub(crate) async fn until_synced(site: &Site, count: u64) {
    let mark = site.push_mark();
    patiently(count, "a mark is applied", || async { site.get("configmaps", &mark).await.is_some() }).await;
}

/// Watches a kind in the namespace of a site, and in `others`.
pub(crate) async fn watching(site: &Site, others: &[String], kind: Kind) -> ApiServer {
    let connection = Connection::Kubeconfig { path: Some(site.plane.kubeconfig(User::Admin)), context: None };
    let namespaces = Namespaces::Only([&site.namespace].into_iter().chain(others).cloned().collect());
    let settings = ApiServerOptions { namespaces, ..ApiServerOptions::watching(vec![WatchedKind::all(kind)]) };
    let cluster = ApiServer::connect(&connection, settings).await.expect("a kubeconfig");
    cluster.ready().await;
    cluster
}

/// Waits until the daemon has sent no requests for a while.
pub(crate) async fn until_quiet(site: &Site) {
    patiently(1, "the daemon sends no requests", || is_quiet(site)).await;
}

/// Whether the daemon sends no requests in the next seconds.
pub(crate) async fn is_quiet(site: &Site) -> bool {
    let mark = site.plane.audit_mark();
    tokio::time::sleep(Duration::from_secs(4)).await;
    site.requests_since(mark).iter().all(|request| request.verb() == "watch")
}

/// Waits until the daemon sends no requests, and has also ended work that needs none, such as a
/// comparison of the status branch.
pub(crate) async fn until_at_rest(site: &Site, count: u64) {
    let process = Process::of(&site.namespace);
    patiently(count, "the daemon rests", || async {
        let (cpu, started) = (process.cpu(), now());
        is_quiet(site).await && process.cpu() - cpu < started.elapsed() / 10
    })
    .await;
}
