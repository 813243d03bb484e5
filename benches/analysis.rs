//! Measures analyses: many agents with three metrics every ten seconds. Half of them are at an
//! `analysis` step, and the others pause with a background analysis.
//!
//! The daemon runs with the simulated cluster, whose work counts as that of the daemon. The HTTP
//! server of the metrics is in this process. The floor is a loop that sends the same requests.
//!
//! `cargo bench --bench analysis -- --agents=1000 --seconds=60`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "../tests/it/support/mod.rs"]
mod support;

use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::Uri;
use common::{Goal, Process, Table, cpu, now, option, patiently};
use support::git_clone::Clone;
use support::git_server::{GitServer, Protocol};
use support::process::{Running, free_port, scratch};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

const INTERVAL: Duration = Duration::from_secs(10);
const METRICS: [&str; 3] = ["errors", "latency", "score"];

/// When each metric of each agent was requested.
type Requests = Arc<Mutex<HashMap<String, Vec<Instant>>>>;

fn main() {
    let (agents, seconds) = (option("agents", 1000), option("seconds", 60));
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
    let server = GitServer::start(Protocol::Git);
    server.create("config");
    let clone = Clone::of(&server.url("config"));
    clone.write("template.yaml", &template(metrics_port));
    (0..agents).for_each(|i| clone.write(&format!("{i}.yaml"), &agent(i, None)));
    clone.commit("all agents");
    clone.push();

    let directory = scratch("analysis");
    let port = free_port();
    let arguments = [
        "run".to_owned(),
        "--simulate".to_owned(),
        "--allow-push".to_owned(),
        "--no-status-branch".to_owned(),
        format!("--repo={}", server.url("config")),
        format!("--listen=127.0.0.1:{port}"),
        format!("--mirror-dir={}", directory.join("mirror").display()),
        "--poll-interval=2s".to_owned(),
        "--log-level=warn".to_owned(),
    ];
    let daemon = Running::start(Path::new(env!("CARGO_BIN_EXE_serin")), &arguments, directory.join("log"));
    let are_known = || async {
        let metrics = get(port, "/metrics").await.unwrap_or_default();
        metrics.lines().filter(|line| line.starts_with("omnia_rollout_active{")).count() as u64 == agents
    };
    patiently(agents, "all agents run", are_known).await;
    (0..agents).for_each(|i| clone.write(&format!("{i}.yaml"), &agent(i, Some("2.0.0"))));
    clone.commit("a candidate for each");
    clone.push();
    let all = agents * METRICS.len() as u64;
    let is_measured = || requests.lock().expect("never poisoned").values().filter(|times| times.len() > 1).count();
    patiently(agents, "all metrics are measured", || async { is_measured() as u64 == all }).await;

    let process = Process::with_id(daemon.id());
    requests.lock().expect("never poisoned").values_mut().for_each(|times| drop(times.drain(..times.len() - 1)));
    let (spent, started) = (process.cpu(), now());
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let (spent, window) = (process.cpu() - spent, started.elapsed());
    let mut late: Vec<Duration> = Vec::new();
    let mut count = 0;
    for times in requests.lock().expect("never poisoned").values() {
        count += times.len() - 1;
        late.extend(times.windows(2).map(|pair| (pair[1] - pair[0]).saturating_sub(INTERVAL)));
    }
    late.sort_unstable();
    let percentile = |percent: usize| late[(late.len() - 1) * percent / 100].as_secs_f64();
    let floor = floor(metrics_port, count);

    let mut table = Table::default();
    table.row("agents", agents as f64, None, "", Goal::None);
    table.row("measurements per second", count as f64 / window.as_secs_f64(), None, "", Goal::None);
    table.row("delay of a measurement, median", percentile(50), None, "s", Goal::None);
    table.row("delay of a measurement, 99 %", percentile(99), None, "s", Goal::AtMost(1.0));
    let share = |time: Duration| 100.0 * time.as_secs_f64() / window.as_secs_f64();
    table.row("CPU, of one core", share(spent), Some(share(floor)), "%", Goal::AtMost(100.0));
    table.row("RSS", process.kib("VmRSS") / 1024.0, None, "MiB", Goal::None);
    table.print("a loop that sends the same requests");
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

fn template(port: u16) -> String {
    let metric = |name: &str| {
        format!(
            "    - {{name: {name}, interval: 10s, count: 1000000, successCondition: 'result[0] == 1', provider: {{web: {{url: 'http://127.0.0.1:{port}/{{{{args.agent}}}}/{name}'}}}}}}\n"
        )
    };
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: quality, namespace: shop}}\n\
         spec:\n  metrics:\n{}---\n{}---\n{}",
        METRICS.map(metric).concat(),
        support::manifests::pack("shop", "1.0.0"),
        support::manifests::pack("shop", "2.0.0"),
    )
}

fn agent(i: u64, candidate: Option<&str>) -> String {
    let candidate =
        candidate.map(|version| format!("candidate: {{promptPackRef: {{name: pack, version: {version}}}}}, "));
    let analysis = format!("{{templateName: quality, args: [{{name: agent, value: '{i}'}}]}}");
    let rollout = match i % 2 {
        0 => format!("steps: [{{analysis: {analysis}}}]"),
        _ => format!("steps: [{{pause: {{}}}}], backgroundAnalysis: [{analysis}]"),
    };
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: agent-{i}, namespace: shop}}\nspec:\n  \
         facades: [{{type: websocket}}]\n  promptPackRef: {{name: pack, version: 1.0.0}}\n  runtime: {{replicas: 1}}\n  \
         rollout: {{{}{rollout}}}\n",
        candidate.unwrap_or_default()
    )
}
