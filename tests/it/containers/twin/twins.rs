//! The plain and the guarded installation, and what a team does to both.

use std::cell::{Cell, RefCell};
use std::process::Command;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::app::App;
use super::comparison::Delays;
use super::state::State;
use crate::cli::program::{Output, serin_in};
use crate::containers::support::cluster::{self, Namespace};
use crate::containers::support::installation::Installation;
use crate::containers::support::registry::Registry;
use crate::containers::support::with_one_case;
use serin_test_support::site::AGENT;

const VALUES: &str = "assistant/values.yaml";
const SERIN_VALUES: &str = ".serin-values.yaml";
const PAUSE: &str = "duration: 1m";
const DELAY: &str = "registration-delay: 3s";
/// The build that the twins run at first.
pub(super) const FIRST: &str = "1.0.0";

/// How long a rollout waits.
#[derive(Clone, Copy)]
pub(super) enum Pace {
    /// As `serin init` writes it.
    Generated,
    /// With a pause of 10 minutes, which is longer than any wait of a test. The twins start so.
    Slow,
    /// With that pause, but without the delay for load balancers.
    NoRegistrationDelay,
    /// With a pause of 2 seconds, for rollouts that must run all steps.
    Quick,
}

pub(super) struct Twins {
    /// Serin, and the namespace of the guarded app.
    pub(super) site: Installation,
    pub(super) plain_namespace: Namespace,
    pub(super) registry: Registry,
    pub(super) plain: App,
    pub(super) guarded: App,
    /// The agent's file, as `serin init` has written it.
    manifests: String,
    key_rotations: Cell<u32>,
    pub(super) delays: RefCell<Delays>,
    /// These fail the test at its end, so that the later operations still print their counts.
    pub(super) violations: RefCell<Vec<String>>,
}

impl Twins {
    /// Pushes the build [`FIRST`] as `tag`, installs the chart twice, and lets Serin guard one app.
    pub(super) async fn start(name: &str, tag: &str) -> Self {
        let (site, registry) = tokio::join!(Installation::prepare(name), Registry::start());
        let plain_namespace = Namespace::create(&format!("{name}-plain")).await;
        registry.push(tag, FIRST);
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/containers/twin/chart");
        let chart = site.clone.path(AGENT);
        assert!(Command::new("cp").args(["-R", source]).arg(&chart).status().unwrap().success());
        let model_url = site.outside.model_url();
        push_values(&site, &[("repository", &registry.repository()), ("tag", tag), ("modelUrl", &model_url)]);
        let mut twins = Self {
            plain: App::install(&plain_namespace.namespace, chart.clone(), &key(0)),
            guarded: App::install(&site.namespace, chart, &key(0)),
            site,
            plain_namespace,
            registry,
            manifests: String::new(),
            key_rotations: Cell::default(),
            delays: RefCell::default(),
            violations: RefCell::default(),
        };
        twins.join().await;
        twins
    }

    async fn join(&mut self) {
        let output = self.serin(&["init", "--follow"]);
        assert_eq!(output.code, 0, "{}", output.stderr);
        self.manifests = self.site.clone.read(&self.agent_file());
        assert!(self.manifests.contains(PAUSE) && self.manifests.contains(DELAY), "{}", self.manifests);
        self.site.clone.push_file(&self.agent_file(), &self.with_pace(Pace::Slow), "guard the assistant");
        let mut values: Value = serde_saphyr::from_str(&self.site.clone.read(SERIN_VALUES)).unwrap();
        values["settings"]["sources"][0]["revertPaths"] = json!([AGENT]);
        self.site.clone.push_file(SERIN_VALUES, &values.to_string(), "allow reverts");
        self.site.install_as_init_says();
        let stable = format!("{AGENT}-stable");
        self.site.until("stable is available", || async { self.site.replicas(&stable).await == Some((1, 1)) }).await;
        self.guarded.replicas = 0;
        self.guarded.deploy(&self.key());
        self.until_state(State::Healthy(FIRST)).await;
    }

    pub(super) fn agent_file(&self) -> String {
        format!("serin/{}/{AGENT}.yaml", self.site.namespace)
    }

    pub(super) fn serin(&self, arguments: &[&str]) -> Output {
        let cluster = ["--namespace", &self.site.namespace, "--kubeconfig", &cluster::kubeconfig()];
        serin_in(self.site.clone.directory(), &[arguments, &cluster].concat())
    }

    fn with_pace(&self, pace: Pace) -> String {
        let undelayed = self.manifests.replace(DELAY, "registration-delay: 0s");
        match pace {
            Pace::Generated => self.manifests.clone(),
            Pace::Slow => self.manifests.replace(PAUSE, "duration: 10m"),
            Pace::NoRegistrationDelay => undelayed.replace(PAUSE, "duration: 10m"),
            Pace::Quick => undelayed.replace(PAUSE, "duration: 2s"),
        }
    }

    /// Uses the generated steps, with reverts. A second case has this `message`, and both forbid "five".
    pub(super) async fn with_generated_steps(mut self, message: &str) -> Self {
        assert!(self.manifests.contains("revertPaths: []"), "{}", self.manifests);
        self.manifests = self.manifests.replace("revertPaths: []", &format!("revertPaths: [{AGENT}]"));
        let forbidden = "{ type: not-icontains, value: five }";
        self.manifests = with_one_case(&self.manifests, forbidden);
        let case = format!("            - turns: [{{ message: {message}, assert: [{forbidden}] }}]\n");
        self.manifests += &case;
        // A test in which all messages get one text sees nothing, and holds each release.
        self.manifests += "            - turns: [{ message: Say something else. Change nothing. }]\n";
        self.set_pace(Pace::Generated).await;
        self
    }

    /// The chart's values on the branch.
    pub(super) fn values(&self) -> String {
        self.site.clone.pull();
        self.site.clone.read(VALUES)
    }

    /// Edits the agent in git, and waits until Serin has applied it.
    pub(super) async fn set_pace(&self, pace: Pace) {
        let manifests = self.with_pace(pace);
        let read_pace = || async {
            let agent = self.site.agent().await;
            json!([agent["metadata"]["annotations"]["serin.dev/registration-delay"], agent["spec"]["rollout"]["steps"]])
        };
        let before = read_pace().await;
        self.site.clone.pull();
        self.site.clone.push_file(&self.agent_file(), &manifests, "change the pace of rollouts");
        self.site.until("the agent has the new pace", || async { read_pace().await != before }).await;
    }

    /// Runs a command for both apps at once, and records how much later it ended for the guarded one.
    pub(super) fn both(&self, command: impl Fn(&App) -> String + Sync) {
        let run = |app: &App| {
            command(app);
            Instant::now()
        };
        let lag = std::thread::scope(|scope| {
            let plain = &self.plain;
            let thread = scope.spawn(move || run(plain));
            let guarded_end = run(&self.guarded);
            guarded_end.saturating_duration_since(thread.join().unwrap())
        });
        self.delays.borrow_mut().command_lag += lag;
    }

    /// Runs the pipeline: `helm upgrade` with the chart in the clone.
    pub(super) fn deploy(&self) {
        let key = self.key();
        self.both(|app| app.deploy(&key));
    }

    pub(super) fn push(&self, values: &[(&str, &str)]) {
        self.site.clone.pull();
        push_values(&self.site, values);
    }

    /// Pushes new values, and runs the pipeline.
    pub(super) fn release(&self, values: &[(&str, &str)]) {
        self.push(values);
        self.deploy();
    }

    /// Pushes an image whose tag is the name of its build, and releases it.
    pub(super) fn release_build(&self, build: &str) {
        self.registry.push(build, build);
        self.release(&[("tag", build)]);
    }

    /// Runs `kubectl rollout restart`, and waits until all pods of the guarded app are new.
    pub(super) async fn restart(&self) {
        let old_pods = self.site.list("pods").await;
        self.both(|app| app.kubectl(&["rollout", "restart", "deployment", AGENT]));
        for pod in old_pods {
            let name = pod["metadata"]["name"].as_str().unwrap();
            let is_gone = || async { self.site.get("pods", name).await.is_none() };
            self.site.until(&format!("the restart replaces pod {name}"), is_gone).await;
        }
    }

    /// Ends the container of each app, and waits for its restart. The pod may never get a
    /// `lastState`, because the kubelet's garbage collection can remove the ended container first.
    pub(super) async fn crash(&self) {
        let crash = async |app: &App, namespace: &Namespace| {
            self.site.outside.send_to(&app.address(), "/crash", &json!({})).await;
            let is_restarted = |pod: &Value| pod["status"]["containerStatuses"][0]["restartCount"].as_u64() > Some(0);
            let has_restarted = || async { namespace.list("pods").await.iter().any(is_restarted) };
            self.site.until("the container has restarted", has_restarted).await;
        };
        tokio::join!(crash(&self.plain, &self.plain_namespace), crash(&self.guarded, &self.site));
    }

    /// The key that the model accepts.
    pub(super) fn key(&self) -> String {
        key(self.key_rotations.get())
    }

    /// Lets the model refuse the key of all pods. The next run of the pipeline deploys a new key.
    pub(super) async fn revoke_key(&self) {
        self.site.outside.revoke(&self.key()).await;
        self.key_rotations.set(self.key_rotations.get() + 1);
    }

    /// Revokes the key, and writes a new one to the Secret without Helm.
    pub(super) async fn rotate_secret(&self) {
        self.revoke_key().await;
        let patch = json!({"stringData": {"key": self.key()}});
        self.plain_namespace.edit("secrets", "model-key", &patch).await;
        self.site.edit("secrets", "model-key", &patch).await;
    }
}

impl Drop for Twins {
    fn drop(&mut self) {
        let violations = self.violations.get_mut();
        if !std::thread::panicking() {
            assert!(violations.is_empty(), "{violations:#?}");
        }
    }
}

fn key(rotations: u32) -> String {
    format!("key-{rotations}")
}

fn push_values(site: &Installation, values: &[(&str, &str)]) {
    let mut lines = Vec::from_iter(site.clone.read(VALUES).lines().map(str::to_owned));
    for (name, value) in values {
        let line = lines.iter_mut().find(|line| line.starts_with(&format!("{name}:"))).unwrap();
        *line = format!("{name}: {value}");
    }
    site.clone.push_file(VALUES, &(lines.join("\n") + "\n"), &format!("set {values:?}"));
}
