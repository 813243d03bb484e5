//! The controller in a simulated world: retries, races and outages. What happens to a single
//! healthy rollout is told by `tests/scenarios`.

/// The allocator of the `serin` binary, which is faster than that of the system.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

mod adoption;
mod advice;
mod analysis;
mod as_saved;
mod background;
mod charts;
mod comparisons;
mod content;
mod conversations;
mod pairwise;
mod costs;
mod decisions;
mod deployment_fields;
mod earlier_tools;
mod edits_of_pods;
mod failures;
mod fetch;
mod followed;
mod gateway;
mod history;
mod incidents;
mod istio;
mod little_room;
mod lost_cluster;
mod lost_objects;
mod manifests;
mod missing_pods;
mod other_clusters;
mod overlays;
mod pack_edits;
mod policies;
mod preset_of_source;
mod prune;
mod references;
mod releases;
mod requests;
mod restart_order;
mod reverts;
mod rights;
mod routes;
mod safeguards;
mod shared_content;
mod sources;
mod stages;
mod status_branch;
mod sync;
mod telling;
mod unreadable_data;
mod unstable_pods;
mod verdicts;
mod wait;
mod waits_for;
mod workload_ref;
mod workloads;

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::FutureExt;
use jiff::SignedDuration;
use serde_json::{Value, json};

use serin_base::ids::{AgentKey, BranchName, ClusterName, CommitSha, SourceName, TreePath, Uid};
use serin_base::object::{Kind, Object, ObjectKey, Part};
use serin_cluster::ClusterError;
use serin_cluster::simulated::{ClusterFault, Delivery, PodCount, Verb};
use serin_controller::reconcile::Task;
use serin_controller::reconcile::leader::Leading;
use serin_controller::reconcile::queue::WorkQueue;
use serin_controller::reconcile::sources::Source;
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_engine::stored::read_document;
use serin_git::{RepositoryError, simulated};
use serin_io::clock::Clock;
use serin_report::AgentHealth;
use serin_report::status::AgentStatus;

/// The manifest of the agent.
const AGENT: &str = "prod/agent.yaml";

/// The steps of most tests: a candidate is promoted as soon as its pods are available.
const STEPS: &str = "[{setWeight: 100}]";

const STATUS_BRANCH: &str = "status";

/// A simulation with the agent `prod/agent` and three versions of its pack in git.
struct AgentTest(Simulation);

impl Deref for AgentTest {
    type Target = Simulation;

    fn deref(&self) -> &Simulation {
        &self.0
    }
}

impl DerefMut for AgentTest {
    fn deref_mut(&mut self) -> &mut Simulation {
        &mut self.0
    }
}

impl AgentTest {
    /// With the sources `main`, which has the agent in the directory `prod`, and `copies`, whose
    /// directory does not exist yet.
    fn new(steps: &str) -> Self {
        Self::with_sources(&["main", "copies"], steps, &[])
    }

    /// With the source `main` alone.
    fn alone(steps: &str) -> Self {
        Self::with_sources(&["main"], steps, &[])
    }

    /// `adopt_from`: the sources from which the others may adopt objects.
    fn with_sources(names: &[&str], steps: &str, adopt_from: &[&str]) -> Self {
        let source = |name: &&str| SourceOptions {
            adopt_from: adopt_from.iter().filter(|from| *from != name).map(|from| SourceName::new(*from)).collect(),
            status: Some((BranchName::new(STATUS_BRANCH), SignedDuration::from_secs(1))),
            ..SourceOptions::unrestricted(name, if *name == "main" { "prod" } else { name })
        };
        Self::following(names.iter().map(source).collect(), steps)
    }

    fn following(sources: Vec<SourceOptions>, steps: &str) -> Self {
        let start = "2026-01-01T00:00:00Z".parse().unwrap();
        let mut test = Self(Simulation::new(start, sources));
        let packs =
            ["1.0.0", "2.0.0", "3.0.0"].map(|version| (format!("prod/pack-{version}.yaml"), pack("prod", version)));
        let files = packs.into_iter().chain([(AGENT.to_owned(), agent("", steps))]);
        test.commit(files.map(|(path, text)| (TreePath::new(path), Some(text.into_bytes()))).collect());
        test.fetch();
        test
    }

    /// A person pushes a commit. Serin does not fetch it yet.
    fn commit(&self, files: BTreeMap<TreePath, Option<Vec<u8>>>) {
        self.repository.person("A Person").commit(&self.branch, files, "a change");
    }

    /// A person pushes a file.
    fn write(&self, path: &str, text: &str) {
        self.commit([(TreePath::new(path), Some(text.as_bytes().to_vec()))].into());
    }

    /// A person deletes files.
    fn remove(&self, paths: &[&str]) {
        self.commit(paths.iter().map(|path| (TreePath::new(*path), None)).collect());
    }

    /// The source `main` is fetched.
    fn fetch(&mut self) {
        self.fetch_source("main");
    }

    fn fetch_source(&mut self, name: &str) {
        self.queue.wake(Task::Fetch(SourceName::new(name)));
    }

    /// A person pushes a manifest of the agent with this candidate, and Serin fetches it.
    fn push_candidate(&mut self, version: &str, steps: &str) {
        self.write(AGENT, &agent(version, steps));
        self.fetch();
    }

    fn run_for(&mut self, seconds: i64) {
        let end = self.clock.now() + SignedDuration::from_secs(seconds);
        self.run_until(end);
    }

    /// Runs until the next task is a push of decisions.
    fn run_until_publish(&mut self) {
        let end = self.clock.now() + SignedDuration::from_mins(1);
        loop {
            let now = self.clock.now();
            while let Some(task) = self.queue.take(now) {
                self.queue.done(&task);
                if matches!(task, Task::Publish(_)) {
                    self.queue.wake(task);
                    return;
                }
                // A failed task is retried.
                let _ = self.run(&task);
            }
            assert!(self.advance_to_next_event(end), "no decision within a minute");
        }
    }

    /// A live object in the namespace `prod`.
    fn live(&self, kind: Kind, name: &str) -> Option<Arc<Object>> {
        self.cluster.live(&ObjectKey::new(kind, "prod", name))
    }

    fn live_agent(&self) -> Option<Arc<Object>> {
        self.live(Kind::AGENT_RUNTIME, "agent")
    }

    /// A condition of the agent.
    fn condition(&self, kind: &str) -> Option<Value> {
        let agent = self.live_agent().unwrap();
        let conditions = agent.at("/status/conditions").unwrap().as_array().unwrap();
        conditions.iter().find(|condition| condition["type"] == kind).cloned()
    }

    /// `status.rollout.message` of the agent.
    fn message(&self) -> String {
        self.message_of("agent")
    }

    fn message_of(&self, agent: &str) -> String {
        let live = self.live(Kind::AGENT_RUNTIME, agent).unwrap();
        live.text("/status/rollout/message").unwrap_or_default().to_owned()
    }

    /// The number of promotions in git, and the stable version in the cluster.
    fn promoted(&self) -> (usize, String) {
        (self.commits("promote "), self.live_agent().unwrap().text("/spec/promptPackRef/version").unwrap().to_owned())
    }

    /// How many commits on the config branch have a message that begins with `prefix`.
    fn commits(&self, prefix: &str) -> usize {
        self.repository.log(&self.branch).iter().filter(|commit| commit.message.starts_with(prefix)).count()
    }

    /// Somebody creates an object without git.
    fn create(&self, manager: &str, object: Value) {
        self.cluster.create(manager, &Object::from_value(object).unwrap()).unwrap();
    }

    /// A file of the status branch.
    fn published(&self, path: &str) -> String {
        let tip = self.repository.tip(&BranchName::new(STATUS_BRANCH)).unwrap();
        String::from_utf8(self.repository.files(&tip)[&TreePath::new(path)].to_vec()).unwrap()
    }

    /// The health and the message of the agent on the status branch.
    fn health(&self) -> (AgentHealth, String) {
        let status: AgentStatus = read_document(self.published("prod/agent/status.yaml").as_bytes()).unwrap();
        (status.health(), status.message)
    }

    /// The series that the alerts on problems fire on.
    fn alerts(&self) -> Vec<String> {
        let metrics = self.controller.metrics.render();
        let is_problem = |line: &&str| line.starts_with("serin_") && line.contains("_problem") && !line.ends_with(" 0");
        metrics.lines().filter(is_problem).map(str::to_owned).collect()
    }

    /// Writes of objects that match fail. `None`: the write succeeds.
    fn fail_writes(&self, error: impl Fn(&ObjectKey) -> Option<ClusterError> + Send + 'static) {
        self.cluster.inject_faults(Box::new(move |call| match call.verb {
            Verb::Apply(..) | Verb::Patch => error(call.key).map_or(ClusterFault::None, ClusterFault::FailBefore),
            _ => ClusterFault::None,
        }));
    }
}

fn pack(namespace: &str, version: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\n\
         metadata: {{name: pack-{0}, namespace: {namespace}}}\n\
         spec: {{packName: pack, version: {version}, source: {{type: configmap, configMapRef: {{name: content-{0}}}}}}}\n",
        version.replace('.', "-")
    )
}

/// The manifest of the agent. `candidate` is a version, or empty.
fn agent(candidate: &str, steps: &str) -> String {
    agent_named("agent", candidate, steps)
}

fn agent_named(name: &str, candidate: &str, steps: &str) -> String {
    let candidate = match candidate {
        "" => String::new(),
        version => format!("    candidate:\n      promptPackRef: {{name: pack, version: {version}}}\n"),
    };
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: {name}\n  namespace: prod\n\
         spec:\n  facades: [{{type: websocket}}]\n  promptPackRef:\n    name: pack\n    version: 1.0.0\n  runtime:\n    \
         replicas: 2\n  rollout:\n{candidate}    steps: {steps}\n"
    )
}
