//! Servers that analyses measure: a real Prometheus that scrapes an agent, and an endpoint with
//! scores.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use serde_json::Value;
use tokio::sync::watch;

use super::http_server::HttpServer;
use super::process::{self, Running};
use super::site::{AGENT, Site};

/// The requests between two scrapes.
const REQUESTS: u64 = 100;
const SCRAPE_INTERVAL: Duration = Duration::from_millis(200);

/// A Prometheus that scrapes the requests of an agent.
pub struct Prometheus {
    port: u16,
    directory: PathBuf,
    program: Mutex<Option<Running>>,
    /// How many of 100 requests fail.
    failing: Arc<AtomicU64>,
    _agent: HttpServer,
}

impl Prometheus {
    /// Scrapes a candidate in the namespace of a site.
    pub fn start(site: &Site) -> Self {
        Self::start_with(|agent| agent_config(agent, &site.namespace))
    }

    /// Also scrapes the daemon of a site. Both have the labels of pods in a cluster.
    pub fn start_for(site: &Site) -> Self {
        let serin = scrape_config("serin", site.port, "namespace: serin");
        Self::start_with(|agent| format!("{}, {serin}", agent_config(agent, &site.namespace)))
    }

    /// Scrapes only the server at `port`.
    pub fn scraping(port: u16) -> Self {
        Self::start_with(|_| scrape_config("pods", port, ""))
    }

    /// `scrape_configs` gets the port of the agent.
    fn start_with(scrape_configs: impl FnOnce(u16) -> String) -> Self {
        let failing = Arc::new(AtomicU64::new(0));
        let (share, failed, passed) = (Arc::clone(&failing), Arc::<AtomicU64>::default(), Arc::<AtomicU64>::default());
        let scrape = move || {
            let share = share.load(Ordering::Relaxed);
            let count = |counter: &AtomicU64, new: u64| counter.fetch_add(new, Ordering::Relaxed) + new;
            let series = [("error", count(&failed, share)), ("success", count(&passed, REQUESTS - share))];
            let line = |(status, count)| {
                format!("omnia_agent_requests_total{{agent=\"{AGENT}\",status=\"{status}\"}} {count}\n")
            };
            // As in Omnia, there is no series for errors until the first one.
            let text: String = series.into_iter().filter(|(_, count)| *count > 0).map(line).collect();
            async move { text }
        };
        let agent = HttpServer::start(0, None, Router::new().route("/metrics", get(scrape)));
        let directory = process::scratch("prometheus");
        let config = format!(
            "global: {{scrape_interval: {}ms}}\nscrape_configs: [{}]\n",
            SCRAPE_INTERVAL.as_millis(),
            scrape_configs(agent.port)
        );
        fs::write(directory.join("prometheus.yml"), config).expect("a file");
        let prometheus =
            Self { port: process::free_port(), directory, program: Mutex::default(), failing, _agent: agent };
        prometheus.resume();
        prometheus
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Whether a query returns data now.
    pub async fn returns_data(&self, query: &str) -> bool {
        self.query(&["instant"], query).await
    }

    /// Whether a query has returned data at any time in the last five minutes.
    pub async fn has_returned_data(&self, query: &str) -> bool {
        self.query(&["range", "--step=1s"], query).await
    }

    async fn query(&self, command: &[&str], query: &str) -> bool {
        let url = self.url();
        let arguments = [&["query"], command, &[&url, query]].concat();
        let output = Command::new("promtool").args(arguments).output().expect("promtool");
        assert!(output.status.success(), "{query}: {}", String::from_utf8_lossy(&output.stderr));
        let has_data = !output.stdout.trim_ascii().is_empty();
        if !has_data {
            // Before the next scrape, the answer is the same.
            tokio::time::sleep(SCRAPE_INTERVAL).await;
        }
        has_data
    }

    /// Sets how many of 100 requests fail from now on.
    pub fn fail(&self, requests: u64) {
        self.failing.store(requests, Ordering::Relaxed);
    }

    pub fn stop(&self) {
        drop(self.program().take());
    }

    pub fn resume(&self) {
        let arguments = [
            format!("--config.file={}", self.directory.join("prometheus.yml").display()),
            format!("--storage.tsdb.path={}", self.directory.join("data").display()),
            format!("--web.listen-address=127.0.0.1:{}", self.port),
        ];
        let mut program = Running::start(Path::new("prometheus"), &arguments, self.directory.join("log"));
        process::wait_for_port(self.port, &mut program);
        *self.program() = Some(program);
    }

    fn program(&self) -> std::sync::MutexGuard<'_, Option<Running>> {
        self.program.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The pod of a candidate as a target of Prometheus, with the relabelings of
/// `deploy/monitoring/podmonitor.yaml`.
fn agent_config(port: u16, namespace: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/monitoring/podmonitor.yaml");
    let text = fs::read_to_string(file).expect("a file");
    let monitors: Vec<Value> = serde_saphyr::from_multiple(&text).expect("YAML");
    let [of_target, of_series] = ["relabelings", "metricRelabelings"].map(|field| {
        let relabelings = monitors[1]["spec"]["podMetricsEndpoints"][0][field].to_string();
        relabelings.replace("sourceLabels", "source_labels").replace("targetLabel", "target_label")
    });
    // Kubernetes cuts the names of pods, so a long name says nothing about the track.
    let track = "__meta_kubernetes_pod_label_omnia_altairalabs_ai_track: canary";
    let config = scrape_config("agents", port, &format!("pod: {AGENT}-can7d9f4, namespace: {namespace}, {track}"));
    let config = config.strip_suffix('}').expect("a map");
    format!("{config}, relabel_configs: {of_target}, metric_relabel_configs: {of_series}}}")
}

/// A target of Prometheus. With `honor_labels`, as in `deploy/monitoring/podmonitor.yaml`, its metrics
/// keep their own labels.
fn scrape_config(job: &str, port: u16, labels: &str) -> String {
    format!(
        "{{job_name: {job}, honor_labels: true, static_configs: [{{targets: ['127.0.0.1:{port}'], labels: {{{labels}}}}}]}}"
    )
}

/// An endpoint that returns a score as JSON. It can keep the last request waiting.
pub struct Scores {
    server: HttpServer,
    state: Arc<watch::Sender<ScoreState>>,
}

#[derive(Clone, Copy, Debug)]
struct ScoreState {
    score: f64,
    requests: u64,
    /// Requests after this one wait.
    answered: u64,
}

impl Scores {
    pub fn start(score: f64) -> Self {
        let state = Arc::new(watch::Sender::new(ScoreState { score, requests: 0, answered: u64::MAX }));
        let shared = Arc::clone(&state);
        let answer = move || {
            let shared = Arc::clone(&shared);
            async move {
                let mut number = 0;
                shared.send_modify(|state| {
                    state.requests += 1;
                    number = state.requests;
                });
                let mut states = shared.subscribe();
                let state = *states.wait_for(|state| number <= state.answered).await.expect("the sender exists");
                format!("{{\"data\": {{\"score\": {}}}}}", state.score)
            }
        };
        Self { server: HttpServer::start(0, None, Router::new().route("/api/score", get(answer))), state }
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}/api/score", self.server.port)
    }

    pub fn set(&self, score: f64) {
        self.state.send_modify(|state| state.score = score);
    }

    /// Answers only the next `count` requests.
    pub fn hold_after(&self, count: u64) {
        self.state.send_modify(|state| state.answered = state.requests + count);
    }

    pub fn release(&self) {
        self.state.send_modify(|state| state.answered = u64::MAX);
    }

    /// Waits until a request is held.
    pub async fn until_held(&self) {
        let mut states = self.state.subscribe();
        states.wait_for(|state| state.requests > state.answered).await.expect("the sender exists");
    }
}
