//! Measures analyses: many agents with three metrics every ten seconds. Half of them are at an
//! `analysis` step, and the others pause with a background analysis.
//!
//! The daemon runs on a real control plane, and only its own CPU time counts. The HTTP server of the
//! metrics is in this process. The floor is a loop that sends the same requests to that server.
//!
//! `cargo bench --bench analysis -- --agents=1000 --seconds=30`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/fleet.rs"]
mod fleet;
use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::Uri;
use common::{Goal, Process, Table, cpu, now, option, patiently, runs};
use fleet::Fleet;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::Site;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

const INTERVAL: Duration = Duration::from_secs(10);
const METRICS: [&str; 3] = ["errors", "latency", "score"];

/// When each metric of each agent was requested.
type Requests = Arc<Mutex<HashMap<String, Vec<Instant>>>>;

fn main() {
    let (agents, seconds) = (option("agents", 1000), option("seconds", 30));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    runtime.block_on(measure(agents, seconds));
}

async fn measure(agents: u64, seconds: u64) {
    let requests = Requests::default();
    let log = Arc::clone(&requests);
    let answer = move |uri: Uri| {
        log.lock().expect("never poisoned").entry(uri.path().to_owned()).or_default().push(now());
        async { "1" }
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
    let metrics_port = listener.local_addr().expect("a bound socket").port();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(answer)).await });
    let fleet = Fleet::running(agents, &Manifest { replicas: 1, ..Manifest::new(&["50"]) }).await;
    let site = &fleet.site;
    site.clone.write("template.yaml", &template(&site.namespace, metrics_port));
    fleet.push_texts(|i| agent(&site.namespace, i));
    let all = agents * METRICS.len() as u64;
    let is_measured = || requests.lock().expect("never poisoned").values().filter(|times| times.len() > 1).count();
    patiently(agents, "all metrics are measured", || async { is_measured() as u64 == all }).await;

    let mut table = Table::default();
    for _ in 0..runs() {
        observe(site, &requests, metrics_port, seconds, &mut table).await;
    }
    table.print("a loop that sends the same requests");
}

/// Observes the daemon for some seconds, and then runs the floor.
async fn observe(site: &Site, requests: &Requests, metrics_port: u16, seconds: u64, table: &mut Table) {
    let (process, mark) = (Process::with_id(site.process()), site.plane.audit_mark());
    requests.lock().expect("never poisoned").values_mut().for_each(|times| drop(times.drain(..times.len() - 1)));
    let (spent, started) = (process.cpu(), now());
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let (spent, window) = (process.cpu() - spent, started.elapsed());
    let writes = site.requests_since(mark).iter().filter(|request| request.is_write()).count();
    let mut late: Vec<Duration> = Vec::new();
    let mut count = 0;
    for times in requests.lock().expect("never poisoned").values() {
        count += times.len() - 1;
        late.extend(times.windows(2).map(|pair| (pair[1] - pair[0]).saturating_sub(INTERVAL)));
    }
    late.sort_unstable();
    let percentile = |percent: usize| late[(late.len() - 1) * percent / 100].as_secs_f64();
    let floor = floor(metrics_port, count);

    table.row("measurements per second", count as f64 / window.as_secs_f64(), None, "", Goal::None);
    table.row("writes per second", writes as f64 / window.as_secs_f64(), None, "", Goal::None);
    table.row("delay of a measurement, median", percentile(50), None, "s", Goal::None);
    table.row("delay of a measurement, 99 %", percentile(99), None, "s", Goal::AtMost(1.0));
    let share = |time: Duration| 100.0 * time.as_secs_f64() / window.as_secs_f64();
    table.row("CPU, of one core", share(spent), Some(share(floor)), "%", Goal::AtMost(25.0));
    table.row("RSS", process.mib("VmRSS"), None, "MiB", Goal::None);
}

/// The CPU time of a loop with as many requests.
fn floor(port: u16, count: usize) -> Duration {
    let requests = async move {
        let started = cpu();
        for _ in 0..count {
            get(port, "/0/errors").await.expect("an answer");
        }
        cpu() - started
    };
    let thread = std::thread::spawn(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(requests)
    });
    thread.join().expect("no panic")
}

async fn get(port: u16, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

fn template(namespace: &str, port: u16) -> String {
    let metric = |name: &str| {
        format!(
            "    - {{name: {name}, interval: 10s, count: 1000000, successCondition: 'result[0] == 1', provider: {{web: {{url: 'http://127.0.0.1:{port}/{{{{args.agent}}}}/{name}'}}}}}}\n"
        )
    };
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: quality, namespace: {namespace}}}\n\
         spec:\n  metrics:\n{}",
        METRICS.map(metric).concat(),
    )
}

fn agent(namespace: &str, i: u64) -> String {
    let analysis = format!("{{templateName: quality, args: [{{name: agent, value: '{i}'}}]}}");
    let rollout = match i % 2 {
        0 => format!("steps: [{{analysis: {analysis}}}]"),
        _ => format!("steps: [{{pause: {{}}}}], backgroundAnalysis: [{analysis}]"),
    };
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: agent-{i}, namespace: {namespace}}}\nspec:\n  \
         facades: [{{type: websocket, port: 8080}}]\n  promptPackRef: {{name: pack, version: 1.0.0}}\n  runtime: {{replicas: 1}}\n  \
         rollout: {{candidate: {{promptPackRef: {{name: pack, version: 2.0.0}}}}, {rollout}}}\n"
    )
}
