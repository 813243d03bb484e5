//! An agent whose faults a variable turns on. Its program is `image/faulty_agent.py`.
//!
//! It listens on port 8080. Each GET request is a probe, and each POST request is one of a user.
//! `POST /crash` makes it exit with 1.

use serde_json::{Value, json};

use super::cluster::{Namespace, TOOLS_IMAGE};
use serin_test_support::site::AGENT;

/// A fault. Times are in seconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// Probes fail for this time after the start. The times of the other faults begin after it.
    SlowStart(u16),
    /// It runs for this time after SIGTERM.
    SlowEnd(u16),
    /// It exits with 1 after this time.
    ExitAfter(u16),
    /// Probes pass for this time, then fail for this time, and so on.
    Flap(u16),
    /// After this time, it answers nothing, and ignores SIGTERM.
    HangAfter(u16),
    /// A request of a user takes memory without an end, so the container needs a limit.
    OomPerRequest,
    /// Requests of users get this status.
    Status(u16),
}

impl Fault {
    fn name_and_value(self) -> (String, String) {
        let (name, value) = match self {
            Self::SlowStart(seconds) => ("SLOW_START", seconds),
            Self::SlowEnd(seconds) => ("SLOW_END", seconds),
            Self::ExitAfter(seconds) => ("EXIT_AFTER", seconds),
            Self::Flap(seconds) => ("FLAP", seconds),
            Self::HangAfter(seconds) => ("HANG_AFTER", seconds),
            Self::OomPerRequest => ("OOM_PER_REQUEST", 1),
            Self::Status(status) => ("STATUS", status),
        };
        (format!("FAULT_{name}"), value.to_string())
    }

    /// The item of a container's `env` that turns it on.
    pub(crate) fn variable(self) -> Value {
        let (name, value) = self.name_and_value();
        json!({"name": name, "value": value})
    }

    /// Turns it on in all containers of an [`Agent`] that start from now on, without a rollout.
    pub(crate) async fn give_to_new_pods(self, namespace: &Namespace) {
        let (name, value) = self.name_and_value();
        let map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "faults"}, "data": {&name: value}});
        namespace.apply("configmaps", &map, &name).await;
    }
}

/// The manifest of the agent: four pods, whose edits are rolled out, with automatic rollbacks.
#[derive(Clone, Debug)]
pub(crate) struct Agent {
    pub(crate) version: &'static str,
    pub(crate) image: &'static str,
    pub(crate) faults: Vec<Fault>,
    /// `resources.limits`.
    pub(crate) limits: Value,
    /// The list `steps`, in YAML.
    pub(crate) steps: &'static str,
    /// More lines of `rollout`.
    pub(crate) rollout: Vec<&'static str>,
    pub(crate) progress_deadline: &'static str,
}

impl Agent {
    /// An agent on version 1.0.0 with `replicaWeighted`.
    pub(crate) fn new(steps: &'static str) -> Self {
        Self {
            version: "1.0.0",
            image: TOOLS_IMAGE,
            faults: Vec::new(),
            limits: json!({"memory": "64Mi"}),
            steps,
            rollout: vec!["trafficRouting: { mode: replicaWeighted }"],
            progress_deadline: "10m",
        }
    }

    /// Version 2.0.0, which also has these faults.
    pub(crate) fn next(&self, faults: &[Fault]) -> Self {
        Self { version: "2.0.0", faults: [&self.faults, faults].concat(), ..self.clone() }
    }

    /// The text of the file.
    pub(crate) fn render(&self, namespace: &str) -> String {
        let Self { version, image, faults, limits, steps, rollout, progress_deadline } = self;
        let variables = Value::from_iter(faults.iter().map(|fault| fault.variable()));
        let rollout = rollout.join("\n    ");
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: {AGENT}
  namespace: {namespace}
  annotations:
    serin.dev/on-edit: rollout-all
    serin.dev/progress-deadline: {progress_deadline}
spec:
  facades: [{{ type: custom, port: 8080 }}]
  framework:
    type: custom
    image: {image}
    standalone: {{ healthPath: /healthz }}
  promptPackRef:
    name: pack
    version: {version}
  podOverrides:
    extraEnvFrom: [{{ configMapRef: {{ name: faults, optional: true }} }}]
  runtime:
    replicas: 4
    resources: {{ requests: {{ cpu: 10m }}, limits: {limits} }}
    extraEnv: {variables}
  rollout:
    steps: {steps}
    rollback: {{ mode: automatic }}
    {rollout}
"
        )
    }
}
