//! What a team waits for after its tool has applied a release of a followed Deployment.
//!
//! Pods start at once, and one request to a mock decides the analysis.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Instant;

use axum::Router;
use serde_json::{Value, json};
use serin_base::object::{Kind, ObjectKey};
use tokio::task::{JoinHandle, spawn_blocking};

use crate::agents::{Agents, until_at_rest};
use crate::common::{Goal, Table, now, option, patiently};
use serin_test_support::http_server::HttpServer;
use serin_test_support::manifests::app;
use serin_test_support::site::{AGENT, Site};

const VALUES: &str = "apps/values.txt";
const PODS: u64 = 2;

/// `workloadRef.follow`. `--check-release=0` omits the field that 0.5.0 does not know.
pub(crate) fn follow_field(revert_path: &str) -> Value {
    let mut follow = json!({"revertPaths": [revert_path]});
    if option("check-release", 1) == 1 {
        follow["checkRelease"] = true.into();
    }
    follow
}

/// Adds an agent to the `count` of the site, and times a bad and a good release.
pub(crate) async fn measure(site: &Site, count: u64, table: &mut Table) {
    let score = Arc::new(AtomicU8::new(0));
    let served = Arc::clone(&score);
    let answer = move || async move { served.load(Ordering::Relaxed).to_string() };
    let scores = HttpServer::start(0, None, Router::new().fallback(answer));
    install(site, scores.port).await;
    let mut row = |what: &str, seconds: f64, aim: f64| {
        table.row(&format!("from the apply to {what}"), seconds, None, "s", Goal::AtMost(aim));
    };

    until_at_rest(site, count).await;
    let bad = Release::start(site, "2.0.0").await;
    patiently(1, "the revert is pushed", || async { site.server_file(VALUES).contains("1.0.0") }).await;
    row("the revert commit", bad.applied.elapsed().as_secs_f64(), 5.0);
    row("the end of `serin wait`, bad release", bad.until_exit_code(1).await, 8.0);
    deploy(site, "1.0.0").await;

    score.store(1, Ordering::Relaxed);
    let watched = Agents::of(site).await;
    until_at_rest(site, count).await;
    let good = Release::start(site, "3.0.0").await;
    patiently(1, "a candidate pod gets traffic", || async { site.list("pods").await.iter().any(gets_traffic) }).await;
    row("the first traffic", good.applied.elapsed().as_secs_f64(), 5.0);
    let key = ObjectKey::new(Kind::AGENT_RUNTIME, &site.namespace, AGENT);
    watched.until_one(&key, |agent| agent["status"]["rollout"]["active"] != true).await;
    row("the end of the rollout", good.applied.elapsed().as_secs_f64(), 78.0);
    row("the end of `serin wait`, good release", good.until_exit_code(0).await, 78.0);
}

/// Whether a pod has the good release, and Serin has opened its readiness gate.
fn gets_traffic(pod: &Value) -> bool {
    let gate = &pod["spec"]["readinessGates"][0]["conditionType"];
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    pod["spec"]["containers"][0]["image"] == "bot:3.0.0"
        && conditions.any(|condition| condition["type"] == *gate && condition["status"] == "True")
}

async fn install(site: &Site, scores_port: u16) {
    for (path, object) in app(&site.namespace, AGENT, "1.0.0") {
        site.plane.create(&path, &object).await;
    }
    let manifest = |kind: &str, spec: Value| {
        json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": kind, "metadata": {"name": AGENT}, "spec": spec,
        })
    };
    let metric = json!({
        "name": "score", "interval": "10s", "count": 1, "successCondition": "result[0] == 1",
        "provider": {"web": {"url": format!("http://127.0.0.1:{scores_port}/")}},
    });
    let analysis = manifest("RolloutAnalysis", json!({"metrics": [metric]}));
    let steps = json!([{"setWeight": 0}, {"analysis": {"templateName": AGENT}}, {"setWeight": 100}]);
    let spec = json!({
        "workloadRef": {"kind": "Deployment", "name": AGENT, "follow": follow_field(VALUES)},
        "runtime": {"replicas": PODS},
        "rollout": {"preset": "safe", "steps": steps},
    });
    site.push_file(VALUES, "tag: 1.0.0\n", "add the app");
    site.push_file("guarded.yaml", &format!("{analysis}\n---\n{}", manifest("AgentRuntime", spec)), "guard the app");
    let stable = format!("{AGENT}-stable");
    patiently(1, "stable has its pods", || async { site.replicas(&stable).await == Some((PODS, PODS)) }).await;
}

async fn deploy(site: &Site, tag: &str) {
    let [(_, deployment), ..] = app(&site.namespace, AGENT, tag);
    site.edit("deployments", AGENT, &deployment).await;
}

/// A release that a pipeline waits for.
struct Release {
    applied: Instant,
    /// The output of `serin wait`, and when it ended.
    wait: JoinHandle<(std::process::Output, Instant)>,
}

impl Release {
    /// Pushes a tag without a webhook, applies it, and starts `serin wait`.
    async fn start(site: &Site, tag: &str) -> Self {
        site.clone.pull();
        site.clone.push_file(VALUES, &format!("tag: {tag}\n"), "a release");
        let mut wait = Command::new(env!("CARGO_BIN_EXE_serin"));
        wait.args(["wait", "--timeout=5m"]).current_dir(site.clone.directory());
        let applied = now();
        deploy(site, tag).await;
        Self { applied, wait: spawn_blocking(move || (wait.output().expect("a built binary"), now())) }
    }

    /// The seconds from the apply to the end of `serin wait`.
    async fn until_exit_code(self, code: i32) -> f64 {
        let (output, ended) = self.wait.await.expect("no panic");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        (ended - self.applied).as_secs_f64()
    }
}
