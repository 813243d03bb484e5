//! Measures a daemon with idle agents on a real control plane: requests, memory and CPU time.
//!
//! The agents have no pods, so that a small machine holds many. Renewals of the Lease do not count.
//! They are spread over namespaces, because the API server reads all RoleBindings of a namespace to
//! authorize a request.
//!
//! `cargo bench --bench idle -- --agents=1000 --seconds=20`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
use std::time::Duration;

use agents::{Agents, until_at_rest};
use common::{Goal, Process, Table, application, now, option, patiently, repeat};
use jiff::Timestamp;
use serde_json::json;
use serin_test_support::control_plane::{AuditEvent, User};
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::rights;
use serin_test_support::site::{AGENT, Site};

fn main() {
    let (agents, seconds) = (option("agents", 1000), option("seconds", 20));
    let namespaces = option("namespaces", agents.div_ceil(1000));
    repeat(async |table| measure(agents, namespaces, seconds, table).await).print("none");
}

async fn measure(agents: u64, namespaces: u64, seconds: u64, table: &mut Table) {
    let site = Site::alone().await;
    let mut others = Vec::new();
    for _ in 1..namespaces {
        let namespace = site.plane.namespace().await;
        rights::grant(site.plane, &namespace).await;
        others.push(namespace);
    }
    for (i, namespace) in (0..agents).zip([&site.namespace].into_iter().chain(&others).cycle()) {
        for (file, text) in application(namespace, i, "as it was") {
            site.clone.write(&file, &text);
        }
    }
    site.clone.commit("all of them");
    site.clone.push();
    let watched = Agents::also_in(&site, &others).await;
    let api_server = agents::api_server(&site);
    let server_before_install = api_server.cpu();
    let started = now();
    agents::start_also_in(&site, &others).await;
    watched.until(agents, "all run", |agent| !agent["status"]["serviceEndpoint"].is_null()).await;
    drop(watched);
    let installed = started.elapsed();
    agents::until_synced(&site, agents).await;
    // The controller of Deployments can be minutes behind, and Serin records what it does.
    until_at_rest(&site, agents).await;
    let process = Process::of(&site.namespace);
    let (peak, spent) = (process.mib("VmHWM"), process.cpu());
    let server = api_server.mib("VmHWM");
    let server_before_restart = api_server.cpu();
    let metrics = site.http("/metrics").expect("metrics");
    assert!(!metrics.contains("serin_agent_problem{"), "an idle agent has no problem");
    // After a restart, the memory of the first install does not count.
    site.kill();
    let started = now();
    agents::start_also_in(&site, &others).await;
    let ready = started.elapsed();
    agents::until_synced(&site, agents).await;
    let synced = started.elapsed();
    patiently(agents, "all had a pass", || async { agents::rollout_gauges(&site).len() as u64 == agents }).await;
    let looked_at = started.elapsed();
    let server_in_restart = api_server.cpu() - server_before_restart;
    until_at_rest(&site, agents).await;

    let process = Process::of(&site.namespace);
    let (mark, cpu_of_restart, started) = (site.plane.audit_mark(), process.cpu(), now());
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let (cpu, window) = (process.cpu() - cpu_of_restart, started.elapsed());
    let requests = site.requests_since(mark);
    let asked = requests.iter().filter(|request| request.verb() != "watch").count();
    let writes = requests.iter().filter(|request| request.is_write()).count();
    // The aims are for 1000 and for 10 000 agents.
    let memory = Goal::AtMost(if agents <= 1000 { 50.0 } else { 200.0 });

    table.row("agents", agents as f64, None, "", Goal::None);
    table.row("window", window.as_secs_f64(), None, "s", Goal::None);
    table.row("writes", writes as f64, None, "", Goal::AtMost(0.0));
    table.row("requests without watches", asked as f64, None, "", Goal::AtMost(0.0));
    table.row("RSS", process.mib("VmRSS"), None, "MiB", memory);
    table.row("RSS, of it the program's file", process.mib("RssFile"), None, "MiB", Goal::None);
    table.row("RSS, maximum during the install", peak, None, "MiB", Goal::None);
    table.row("RSS of the API server, maximum during the install", server, None, "MiB", Goal::None);
    table.row("CPU, of one core", 100.0 * cpu.as_secs_f64() / window.as_secs_f64(), None, "%", Goal::AtMost(1.0));
    table.row("first install", installed.as_secs_f64(), None, "s", Goal::None);
    table.row(
        "first install, CPU time for each agent",
        1e3 * spent.as_secs_f64() / agents as f64,
        None,
        "ms",
        Goal::None,
    );
    let of_server = 1e3 * (server_before_restart - server_before_install).as_secs_f64() / agents as f64;
    table.row("first install, CPU time of the API server for each agent", of_server, None, "ms", Goal::None);
    table.row("restart, to ready", ready.as_secs_f64(), None, "s", Goal::None);
    table.row("restart, until a new commit is applied", synced.as_secs_f64(), None, "s", Goal::None);
    table.row("restart, until all agents had a pass", looked_at.as_secs_f64(), None, "s", Goal::None);
    table.row("restart, CPU time until at rest", cpu_of_restart.as_secs_f64(), None, "s", Goal::None);
    table.row("restart, CPU time of the API server", server_in_restart.as_secs_f64(), None, "s", Goal::None);
    table.row("restart, maximum RSS", process.mib("VmHWM"), None, "MiB", Goal::None);
    let abort = abort_during_restart(&site, &others, agents).await;
    table.row("restart, from the last list to a pending rollback", abort, None, "s", Goal::AtMost(3.0));
}

/// Aborts the rollout of one more agent while Serin is down. Returns the seconds from the last list
/// of a watch to the first write to one of the agent's Deployments.
async fn abort_during_restart(site: &Site, others: &[String], agents: u64) -> f64 {
    for version in ["1.0.0", "2.0.0"] {
        site.push_file(&format!("packs/{version}.yaml"), &pack(&site.namespace, version), "a pack");
    }
    let manifest = Manifest::new(&["50", "forever"]);
    site.push(&manifest, "an agent with pods");
    site.until_stable(&manifest.version, manifest.replicas).await;
    site.push(&manifest.candidate("2.0.0"), "a candidate");
    let stable_has = async |pods| site.replicas(AGENT).await.is_some_and(|(wanted, _)| wanted == pods);
    patiently(agents, "the candidate has its weight", || stable_has(manifest.replicas / 2)).await;
    until_at_rest(site, agents).await;

    site.kill();
    let recorded = site.get("agentrollouts", AGENT).await.expect("a state");
    let abort = json!({"metadata": {"annotations": {"serin.dev/abort": recorded["status"]["active"]["id"]}}});
    site.edit("agentruntimes", AGENT, &abort).await;
    let mark = site.plane.audit_mark();
    agents::start_also_in(site, others).await;
    patiently(agents, "stable has all pods", || stable_has(manifest.replicas)).await;

    let mut requests = site.plane.audit_with(mark, &["\"serin\""]);
    requests.retain(|request| request.user() == User::Serin.name());
    let is_rollback = |request: &AuditEvent| request.is_write() && request.resource() == "deployments";
    let rollback = requests.iter().position(is_rollback).expect("a rollback");
    // A selector with `!` looks for objects that the watches hide, and the start does not wait for it.
    let is_of_watch = |request: &&AuditEvent| request.verb() == "list" && !request.uri().contains("%21");
    let last_list = requests[..rollback].iter().rfind(is_of_watch).expect("a list");
    let end_of = |request: &AuditEvent| request.text("/stageTimestamp").parse::<Timestamp>().expect("a time");
    end_of(&requests[rollback]).duration_since(end_of(last_list)).as_secs_f64()
}
