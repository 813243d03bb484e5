//! Restarts the daemon in the middle of many rollouts, on a real control plane. The config branch
//! has a promotion of each agent. Then one candidate fails.
//!
//! The floor lists the same objects from the API server, all kinds at once, and parses none.
//!
//! `cargo bench --bench restart -- --agents=1000`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[path = "common/fleet.rs"]
mod fleet;
use std::collections::BTreeSet;

use common::{Goal, Table, now, option, patiently, runs};
use fleet::Fleet;
use serin_test_support::control_plane::{AuditEvent, User};
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::Site;

/// The pods of each agent in the second rollout. Half of them are the candidate's.
const PODS: u64 = 2;

/// On a slow machine, Kubernetes needs more than the default deadline to start all candidates.
const DEADLINE: &str = "1h";

fn main() {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let table = runtime.block_on(measure(option("agents", 1000)));
    table.print("a list of each kind that Serin watches");
}

async fn measure(agents: u64) -> Table {
    let first = Manifest { replicas: 1, progress_deadline: DEADLINE, ..Manifest::new(&["100"]) };
    let fleet = Fleet::running(agents, &first).await;
    fleet.push(&first.candidate("2.0.0"));
    fleet.until_at_rest("2.0.0").await;
    let second = Manifest { replicas: PODS, progress_deadline: DEADLINE, ..Manifest::new(&["50", "forever"]) };
    fleet.push(&second.version("2.0.0").candidate("3.0.0"));
    fleet.until_second_step().await;
    // The controllers of Kubernetes can be minutes behind. Their late changes would count as writes.
    fleet.watched.until(agents, "stable has its share", |agent| agent["status"]["replicas"]["ready"] == PODS / 2).await;

    let (site, mut table) = (&fleet.site, Table::default());
    for _ in 0..runs() {
        agents::until_quiet(site).await;
        restart(site, agents, &mut table).await;
    }
    for agent in (0..runs()).map(|i| format!("agent-{i}")) {
        let started = now();
        site.pods_are(&format!("{agent}-canary"), Behaviour::Crash).await;
        let has_all_pods = || async { site.replicas(&agent).await.is_some_and(|(wanted, _)| wanted == PODS) };
        site.until("its weight is gone", has_all_pods).await;
        table.row(
            "a candidate's pod fails, to its weight gone",
            started.elapsed().as_secs_f64(),
            None,
            "s",
            Goal::AtMost(1.0),
        );
    }
    table
}

async fn restart(site: &Site, agents: u64, table: &mut Table) {
    site.kill();
    let (mark, started) = (site.plane.audit_mark(), now());
    agents::start(site).await;
    let ready = started.elapsed().as_secs_f64();
    until_resumed(site, agents).await;
    let resumed = started.elapsed().as_secs_f64();
    agents::until_quiet(site).await;
    let asked = site.requests_since(mark);
    let floor = floor(site, &asked).await;

    let count = |is_counted: fn(&AuditEvent) -> bool| asked.iter().filter(|it| is_counted(it)).count() as f64;
    table.row("restart, to ready", ready, None, "s", Goal::None);
    table.row(&format!("restart, to a pass of {agents} rollouts"), resumed, Some(floor), "s", Goal::AtMost(3.0));
    table.row("writes", count(AuditEvent::is_write), None, "", Goal::AtMost(0.0));
    table.row("gets and lists", count(|it| ["get", "list"].contains(&it.verb())), None, "", Goal::None);
}

/// Waits until the metrics of the daemon have all rollouts.
async fn until_resumed(site: &Site, agents: u64) {
    patiently(1, "all are resumed", || async {
        agents::rollout_gauges(site).into_iter().filter(|is_active| *is_active).count() as u64 == agents
    })
    .await;
}

/// Sends the first lists of the daemon again, without pages. Returns the seconds that they take.
async fn floor(site: &Site, asked: &[AuditEvent]) -> f64 {
    let client = site.plane.client(User::Serin).await;
    let lists = asked.iter().filter(|it| it.verb() == "list" && it.code() == 200 && !it.uri().contains("continue="));
    let without_limit = |uri: &str| Vec::from_iter(uri.split('&').filter(|it| !it.starts_with("limit="))).join("&");
    let lists = BTreeSet::from_iter(lists.map(|list| without_limit(list.uri())));
    let started = now();
    let request = |uri| hyper::Request::get(uri).body(Vec::new()).expect("a request");
    futures::future::try_join_all(lists.into_iter().map(|uri| client.request_text(request(uri)))).await.expect("lists");
    started.elapsed().as_secs_f64()
}
