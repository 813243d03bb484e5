//! Serin for one test: a Helm release that watches one namespace, its repository in the cluster, and
//! a person's clone.

use std::ops::Deref;
use std::sync::Once;
use std::time::Duration;

use serde_json::{Value, json};

use super::cluster::{self, Forward, Namespace};
use super::faulty::Agent;
use super::outside::{GIT_PORT, Outside, Traffic, WEBHOOK_SECRET};
use crate::cli::doctor::results;
use crate::cli::program::{Output, serin_in};
use serin_test_support::manifests::pack;
use serin_test_support::pod_log::is_ready;
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE};
use serin_test_support::{foreign_crds, git_clone, helm};

/// Selects the pods of Serin.
const SERIN: &str = "--selector=app.kubernetes.io/name=serin";

/// An installation. It dereferences to the namespace of its agent.
pub(crate) struct Installation {
    agents: Namespace,
    /// Serin runs in its namespace.
    pub(crate) outside: Outside,
    pub(crate) clone: git_clone::Clone,
    _git: Forward,
}

impl Installation {
    /// The namespaces and an empty repository, without Serin.
    pub(crate) async fn prepare(name: &str) -> Self {
        install_crds();
        let agents = Namespace::create(name).await;
        let outside = Outside::start(&agents).await;
        let git = outside.forward_git();
        let clone = git_clone::Clone::of(&format!("git://127.0.0.1:{}/config", git.port));
        Self { agents, outside, clone, _git: git }
    }

    /// An installation whose agent has all its pods.
    pub(crate) async fn running(name: &str, agent: &Agent) -> Self {
        let site = Self::prepare(name).await;
        site.start_with(agent).await;
        site
    }

    /// Pushes the packs and the agent, installs Serin, and waits until the agent has all its pods.
    pub(crate) async fn start_with(&self, agent: &Agent) {
        for version in ["1.0.0", "2.0.0"] {
            self.clone.write(&format!("packs/{version}.yaml"), &pack(&self.namespace, version));
        }
        self.push(agent);
        self.install(|_| {});
        self.until_stable(agent.version, 4).await;
    }

    /// Installs Serin. `change` gets the values of the chart.
    pub(crate) fn install(&self, change: impl FnOnce(&mut Value)) {
        let repo = format!("git://{}:{GIT_PORT}/config", self.outside.host());
        let source = json!({
            "name": "agents", "repo": repo, "defaultNamespace": self.namespace,
            "webhook": {"secretEnv": "WEBHOOK_SECRET"},
        });
        let mut values = values(&self.namespace, &source);
        (values["crds"], values["uninstallCheck"]) = (json!({"install": false}), true.into());
        values["env"] = json!([{"name": "WEBHOOK_SECRET", "value": WEBHOOK_SECRET}]);
        change(&mut values);
        install_release(&self.outside.home.namespace, &values);
    }

    /// Sends 5 requests a second to a faulty [`Agent`].
    pub(crate) async fn steady_requests(&self) -> Traffic<'_> {
        self.outside.keep_posting(&[json!({})], Duration::from_millis(200)).await
    }

    pub(crate) fn push(&self, agent: &Agent) {
        self.clone.push_file(AGENT_FILE, &agent.render(&self.namespace), &format!("version {}", agent.version));
    }

    /// Pulls, reverts a commit and pushes.
    pub(crate) fn push_revert(&self, commit: &str) -> String {
        self.clone.pull();
        let commit = self.clone.revert(commit);
        self.clone.push();
        commit
    }

    /// Runs a command such as `serin resume` in the clone, and returns what it says.
    pub(crate) fn command(&self, name: &str) -> String {
        let arguments = [name, AGENT, "-n", &self.namespace, "--kubeconfig", &cluster::kubeconfig(), "--yes"];
        let output = serin_in(self.clone.directory(), &arguments);
        assert_eq!(output.code, 0, "{}", output.stderr);
        output.stderr
    }

    /// The results of one check of `serin doctor` in the pod of Serin, with their messages.
    pub(crate) fn doctor(&self, check: &str) -> Vec<(String, String)> {
        let home = &self.outside.home;
        let stdout = home.kubectl(&["exec", "deploy/serin", "--", "serin", "doctor", "-o", "json"]);
        results(&Output { code: 0, stdout, stderr: String::new() }, check)
    }

    /// The log of all pods of Serin. Each line begins with its pod and its time.
    pub(crate) fn log(&self) -> String {
        let arguments = ["logs", "-n", &self.outside.home.namespace, SERIN, "--tail=-1", "--prefix", "--timestamps"];
        cluster::try_run("kubectl", &arguments, "").unwrap_or_else(|error| error)
    }

    /// The contents of a file on `main` of the server.
    pub(crate) fn server_file(&self, path: &str) -> String {
        self.clone.git(&["fetch", "--quiet", "origin", "main"]);
        self.clone.git(&["show", &format!("origin/main:{path}")]) + "\n"
    }

    /// The messages of Serin's commits on `main`, the oldest first. Each is in one line.
    pub(crate) fn decisions(&self) -> Vec<String> {
        self.clone.git(&["fetch", "--quiet", "origin", "main"]);
        let log = self.clone.git(&["log", "--reverse", "--author=^Serin ", "--format=%B%x00", "origin/main"]);
        log.split_terminator('\0').map(|message| Vec::from_iter(message.split_whitespace()).join(" ")).collect()
    }

    /// Whether `main` has a commit that the clone has not made or pulled.
    pub(crate) async fn has_new_commit(&self) -> bool {
        self.outside.tip().await != self.clone.head()
    }

    /// Waits for Serin's first commit, asserts that it is a rollback, and returns its message.
    pub(crate) async fn until_rollback(&self) -> String {
        self.until("Serin commits", || self.has_new_commit()).await;
        let mut decisions = self.decisions();
        assert!(decisions.len() == 1 && decisions[0].starts_with("roll back"), "{decisions:#?}");
        decisions.remove(0)
    }

    /// The ready pods of stable and those of the candidate.
    pub(crate) async fn ready_pods(&self) -> (Vec<Value>, Vec<Value>) {
        let is_stable = |pod: &Value| !pod["metadata"]["name"].as_str().unwrap().starts_with(CANDIDATE);
        self.list("pods").await.into_iter().filter(is_ready).partition(is_stable)
    }
}

impl Deref for Installation {
    type Target = Namespace;

    fn deref(&self) -> &Namespace {
        &self.agents
    }
}

/// The rights from the chart are enough for everything that the tests do.
impl Drop for Installation {
    fn drop(&mut self) {
        let log = self.log();
        let lines = Vec::from_iter(log.lines());
        if std::thread::panicking() {
            println!("Serin:\n{}", lines[lines.len().saturating_sub(40)..].join("\n"));
        } else {
            assert_eq!(lines.iter().find(|line| line.contains("is forbidden: User")), None);
        }
    }
}

/// The values for a release with one pod that watches `namespace`.
fn values(namespace: &str, source: &Value) -> Value {
    json!({
        "image": {"repository": "registry.example.com/serin"},
        "replicas": 1,
        // A small node has room for the releases of all tests.
        "resources": {"requests": {"cpu": "50m"}},
        "secrets": [],
        "settings": {
            "clusterName": "test", "defaults": null, "kubernetes": {"namespaces": [namespace]},
            "sources": [source], "log": {"format": "text"},
        },
    })
}

fn install_release(namespace: &str, values: &Value) {
    let chart = helm::chart().display().to_string();
    let arguments = ["upgrade", "--install", "serin", &chart, "--namespace", namespace, "--create-namespace"];
    cluster::run("helm", &[&arguments[..], &["--values=-", "--wait", "--timeout=4m"]].concat(), &values.to_string());
}

/// A release without pods has the CRDs for all tests.
fn install_crds() {
    const NAMESPACE: &str = "serin-crds";
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        cluster::apply(foreign_crds::istio());
        let mut values = values(NAMESPACE, &json!({"name": "unused", "repo": "/unused"}));
        values["replicas"] = 0.into();
        install_release(NAMESPACE, &values);
    });
}
