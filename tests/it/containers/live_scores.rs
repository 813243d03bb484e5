//! The MLflow example decides on releases that all pass their test conversations.

use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::support::cluster::TOOLS_IMAGE;
use super::support::installation::Installation;
use serin_test_support::control_plane::tool;
use serin_test_support::process::{self, Running};
use serin_test_support::site::AGENT;

const EXAMPLE: &str = include_str!("../../../examples/analysis/live-scores-mlflow.yaml");
const RECORDED: &str = include_str!("../../fixtures/stores/mlflow.json");
const APP_FILE: &str = "app/assistant.yaml";

const FIRST_PROMPT: &str = "Refunds take 5 days.";
/// `image/scored_agent.py` scores this prompt 0.5, and the others 0.9.
const BAD_PROMPT: &str = "Go away for 5 days.";
const EQUAL_PROMPT: &str = "A refund takes 5 days.";

const APP: &str = r#"apiVersion: apps/v1
kind: Deployment
metadata: { name: assistant }
spec:
  replicas: 0
  selector: { matchLabels: { app: assistant } }
  template:
    metadata: { labels: { app: assistant } }
    spec:
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: agent
          image: <image>
          command: [python3, /app/scored_agent.py]
          ports: [{ name: http, containerPort: 8080 }]
          env:
            - name: PROMPT
              value: <prompt>
            - { name: STORE_URL, value: "<store>" }
            - name: TRACK
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['omnia.altairalabs.ai/track']" } }
            - { name: OTEL_RESOURCE_ATTRIBUTES, value: "track=$(TRACK)" }
          readinessProbe: { tcpSocket: { port: http }, periodSeconds: 1, timeoutSeconds: 5 }
          resources: { requests: { cpu: 20m } }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
---
apiVersion: v1
kind: Service
metadata: { name: assistant }
spec:
  selector: { app: assistant }
  ports: [{ name: http, port: 8080, targetPort: http }]
"#;

const MANIFESTS: &str = r#"apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: assistant
  annotations: { serin.dev/registration-delay: 1s }
spec:
  workloadRef: { kind: Deployment, name: assistant, follow: { revertPaths: [app] } }
  runtime: { replicas: 1 }
  rollout:
    preset: safe
    trafficRouting: { mode: replicaWeighted }
    steps:
      - setWeight: 0
      - analysis: { templateName: smoke }
      - setWeight: 50
      - analysis: { templateName: live-scores-mlflow, args: [{ name: experiment, value: "0" }] }
      - setWeight: 100
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: { name: smoke }
spec:
  metrics:
    - name: smoke
      interval: 1m
      count: 1
      successCondition: "result[0] >= 1"
      provider:
        conversation:
          protocol: openai
          tests:
            - turns: [{ message: "When is my refund?", assert: [{ type: contains, value: 5 days }] }]
"#;

#[tokio::test]
#[ignore = "needs a node"]
async fn recorded_scores_revert_a_worse_release_and_promote_an_equal_one_after_an_outage() {
    let site = Installation::prepare("recorded-scores").await;
    revert_and_promote(&site, RecordedMlflow).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn at_scale_scores_in_mlflow_revert_a_worse_release_and_promote_an_equal_one_after_an_outage() {
    let site = Installation::prepare("mlflow-scores").await;
    let store = RealMlflow::prepare(&site).await;
    revert_and_promote(&site, store).await;
}

async fn revert_and_promote(site: &Installation, mut store: impl Store) {
    store.start(site).await;
    install(site, &store.url(site));
    until_only_stable_runs(site, FIRST_PROMPT).await;
    let good = site.clone.read(APP_FILE);
    let question = json!({"messages": [{"role": "user", "content": "hello"}]});
    let traffic = site.outside.keep_posting(&[question], Duration::from_millis(200)).await;

    // 1. Only the live scores show that this release is worse.
    release(site, BAD_PROMPT);
    let message = site.until_rollback().await;
    assert!(message.contains("live-quality is worse than stable"), "{message}");
    assert_eq!(site.server_file(APP_FILE), good);
    site.clone.pull();
    deploy(site);
    store.stop(site);
    until_only_stable_runs(site, FIRST_PROMPT).await;

    // 2. Without the store, the next release stays at its step. 25 requests span two intervals.
    release(site, EQUAL_PROMPT);
    site.until_step(3).await;
    site.until("the status reports the outage", || async {
        site.agent().await["status"].to_string().contains("cannot measure since")
    })
    .await;
    traffic.after(site.outside.now().await, 25).await;
    let rollout = site.active_rollout().await;
    assert!(rollout["phase"] == "Stepping" && rollout["stepsDone"] == 3, "{rollout}");
    assert!(!site.has_new_commit().await);

    // 3. The store returns, and the release is promoted.
    store.start(site).await;
    until_only_stable_runs(site, EQUAL_PROMPT).await;
    assert!(site.server_file(APP_FILE).contains(EQUAL_PROMPT));
    assert_eq!(site.decisions().len(), 1);
    traffic.finish().await;
}

fn install(site: &Installation, store_url: &str) {
    // The wider margin needs a quarter of the scores.
    let template = EXAMPLE
        .replace("margin: 0.1", "margin: 0.2")
        .replace("interval: 5m", "interval: 2s")
        .replace("quickstart", &site.namespace)
        .replace("http://mlflow.mlflow:5000", store_url);
    site.clone.write("serin/live-scores.yaml", &template);
    site.clone.write("serin/assistant.yaml", MANIFESTS);
    let app = APP.replace("<image>", TOOLS_IMAGE).replace("<prompt>", FIRST_PROMPT).replace("<store>", store_url);
    site.clone.push_file(APP_FILE, &app, "add the assistant");
    deploy(site);
    site.install(|values| {
        let source = &mut values["settings"]["sources"][0];
        source["path"] = json!("serin");
        source["revertPaths"] = json!(["app"]);
    });
}

fn release(site: &Installation, prompt: &str) {
    let app = site.clone.read(APP_FILE).replace(FIRST_PROMPT, prompt);
    site.clone.push_file(APP_FILE, &app, "change the prompt");
    deploy(site);
}

fn deploy(site: &Installation) {
    let file = site.clone.path(APP_FILE).display().to_string();
    site.kubectl(&["apply", "--filename", &file]);
}

async fn until_only_stable_runs(site: &Installation, prompt: &str) {
    site.until(&format!("only stable runs, with {prompt:?}"), || async {
        let pods = site.list("pods").await;
        pods.len() == 1
            && pods[0]["spec"].to_string().contains(prompt)
            && site.active_rollout().await.is_null()
            && site.condition(AGENT, "Released").await["status"] == "True"
    })
    .await;
}

/// A server with MLflow's API that pods can reach.
trait Store {
    fn url(&self, site: &Installation) -> String;
    async fn start(&mut self, site: &Installation);
    fn stop(&mut self, site: &Installation);
}

/// A pod that runs `image/recorded_mlflow.py`.
struct RecordedMlflow;

impl Store for RecordedMlflow {
    fn url(&self, site: &Installation) -> String {
        format!("http://mlflow.{}.svc.cluster.local.:5000", site.outside.home.namespace)
    }

    async fn start(&mut self, site: &Installation) {
        let container = json!({
            "command": ["python3", "/app/recorded_mlflow.py"],
            "env": [{"name": "RECORDED", "value": RECORDED}],
        });
        site.outside.home.serve("mlflow", &[5000], container).await;
    }

    fn stop(&mut self, site: &Installation) {
        site.outside.home.kubectl(&["delete", "pod", "mlflow"]);
    }
}

/// A process in the network of `tests/node`. Its wheels are for the host's Python, not the image's.
struct RealMlflow {
    address: SocketAddr,
    directory: PathBuf,
    server: Option<Running>,
}

impl RealMlflow {
    async fn prepare(site: &Installation) -> Self {
        let pods = site.outside.home.list("pods").await;
        let node = pods[0]["status"]["hostIP"].as_str().unwrap();
        let address = SocketAddr::new(node.parse().unwrap(), process::free_port());
        Self { address, directory: process::scratch("mlflow"), server: None }
    }
}

impl Store for RealMlflow {
    fn url(&self, _site: &Installation) -> String {
        format!("http://{}", self.address)
    }

    async fn start(&mut self, site: &Installation) {
        let address = self.address;
        let mut arguments = vec![
            format!("--chdir={}", self.directory.display()),
            format!("PYTHONPATH={}", tool("mlflow").display()),
            "MLFLOW_DISABLE_TELEMETRY=true".to_owned(),
            "MLFLOW_SERVER_ENABLE_JOB_EXECUTION=false".to_owned(),
        ];
        // The PID namespace ends MLflow's worker together with its parent.
        let command = "unshare --pid --kill-child python3 -m mlflow server --workers=1";
        arguments.extend(command.split(' ').map(str::to_owned));
        arguments.push("--backend-store-uri=sqlite:///mlflow.db".to_owned());
        arguments.push(format!("--host={}", address.ip()));
        arguments.push(format!("--port={}", address.port()));
        let server = self.server.insert(Running::start(Path::new("env"), &arguments, self.directory.join("log")));
        site.until("MLflow listens", || {
            assert!(!server.has_ended(), "MLflow has ended:\n{}", server.last_words());
            std::future::ready(TcpStream::connect(address).is_ok())
        })
        .await;
    }

    fn stop(&mut self, _site: &Installation) {
        self.server = None;
    }
}
