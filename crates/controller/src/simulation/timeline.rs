//! The timeline of an agent: its commits on the config branch, its status and its pods.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use jiff::Timestamp;
use serde_json::Value;
use similar::TextDiff;

use crate::simulation::Simulation;
use crate::simulation::tool::is_applied_by_tool;
use serin_api::AgentRuntime;
use serin_api::names::{VERSION_ANNOTATION, WORKLOAD_LABEL, candidate_deployment, routes};
use serin_api::version::OnEdit;
use serin_api::workload::{STABLE_SUFFIX, main_container, service_name};
use serin_base::encoding::decode_lossy;
use serin_base::ids::{AgentKey, CommitSha, TreePath, Weight};
use serin_base::object::{ImageRef, Kind, ObjectKey};
use serin_base::text::without_controls;
use serin_cluster::simulated::SimulatedCluster;
use serin_engine::state::recorded::RolloutState;
use serin_engine::{ROUTERS, RoutedAgent, RouterKind, SeenRoutes, hides_candidate};
use serin_git::simulated::{LoggedCommit, SimulatedRepository};
use serin_io::clock::Clock;
use serin_workload::{DEFAULT_FACADE_IMAGE, DEFAULT_RUNTIME_IMAGE};

const NO_ROLLOUT: &str = "no rollout";
const NO_PODS: &str = "none";

/// The timeline of one agent.
pub struct Timeline {
    text: String,
    start: Timestamp,
    agent: AgentKey,
    /// The commits that have an entry.
    commits: BTreeSet<CommitSha>,
    status: String,
    /// Why the manifest is not applied. Empty: it is.
    problem: String,
    guard: String,
    pods: String,
    routed: Option<Weight>,
    is_candidate_hidden: bool,
    /// The pack version by the digest in the annotation of the pods.
    versions: BTreeMap<String, String>,
}

impl Timeline {
    pub fn new(title: &str, start: Timestamp, agent: AgentKey) -> Self {
        Self {
            text: format!("{}\n\n", without_controls(title)),
            start,
            agent,
            commits: BTreeSet::new(),
            status: NO_ROLLOUT.to_owned(),
            problem: String::new(),
            guard: String::new(),
            pods: NO_PODS.to_owned(),
            routed: None,
            is_candidate_hidden: false,
            versions: BTreeMap::new(),
        }
    }

    pub fn into_text(self) -> String {
        self.text
    }

    /// Adds an entry.
    pub fn add(&mut self, now: Timestamp, line: &str) {
        let seconds = now.duration_since(self.start).as_secs();
        let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
        let _ = writeln!(self.text, "{hours}:{minutes:02}:{seconds:02}  {}", without_controls(line));
    }

    /// Adds everything that changed since the last call.
    pub fn update(&mut self, simulation: &Simulation) {
        let now = simulation.clock.now();
        self.add_commits(simulation);
        let status = self.read_status(simulation);
        if status != self.status {
            self.add(now, &format!("status: {status}"));
            self.status = status;
        }
        let problem = self.read_problem(simulation);
        if problem != self.problem {
            if !problem.is_empty() {
                self.add(now, &format!("not applied: {problem}"));
            }
            self.problem = problem;
        }
        self.add_guard(simulation);
        self.add_routes(simulation);
        let pods = self.read_pods(simulation);
        if pods != self.pods {
            self.add(now, &format!("available pods: {pods}"));
            self.pods = pods;
        }
    }

    pub(super) fn add_commits(&mut self, simulation: &Simulation) {
        let now = simulation.clock.now();
        for commit in self.new_commits(simulation) {
            self.add(now, &format!("{} pushes: {}", commit.author.name, commit.subject()));
            self.text.push_str(&indented(&commit_diff(&simulation.repository, &commit)));
        }
    }

    /// Adds a change of the condition `Guarded` of a followed Deployment.
    fn add_guard(&mut self, simulation: &Simulation) {
        let Some(live) = simulation.cluster.live(&ObjectKey::agent(&self.agent)) else { return };
        let Some(condition) = live.condition("Guarded") else { return };
        if condition["reason"] == "Adopted" {
            return;
        }
        let text = |field: &str| condition[field].as_str().unwrap_or_default();
        let guard = format!("Guarded: {} ({})", text("status"), text("reason"));
        if guard != self.guard {
            self.add(simulation.clock.now(), &guard);
            self.guard = guard;
        }
    }

    /// Leaves the existing commits of the repository out of the timeline.
    pub fn skip_commits(&mut self, simulation: &Simulation) {
        self.new_commits(simulation);
    }

    fn add_routes(&mut self, simulation: &Simulation) {
        let routed = routed_weight(&simulation.cluster, &self.agent);
        if routed != self.routed {
            let line = match routed {
                Some(weight) => format!("routes: {weight}% to the candidate"),
                None => "routes deleted".to_owned(),
            };
            self.add(simulation.clock.now(), &line);
            self.routed = routed;
        }
        let is_hidden = is_candidate_hidden(&simulation.cluster, &self.agent);
        if std::mem::replace(&mut self.is_candidate_hidden, is_hidden) != is_hidden {
            let selected = if is_hidden { "only stable" } else { "all pods" };
            self.add(simulation.clock.now(), &format!("the Service selects {selected}"));
        }
    }

    /// The new commits, oldest first.
    fn new_commits(&mut self, simulation: &Simulation) -> Vec<LoggedCommit> {
        let log = simulation.repository.log(&simulation.branch);
        let mut new: Vec<LoggedCommit> =
            log.into_iter().take_while(|commit| self.commits.insert(commit.sha.clone())).collect();
        new.reverse();
        new
    }

    fn read_status(&self, simulation: &Simulation) -> String {
        match simulation.cluster.live(&ObjectKey::agent(&self.agent)) {
            Some(live) => live.text("/status/rollout/message").unwrap_or(NO_ROLLOUT).to_owned(),
            None => format!("AgentRuntime {} not found", self.agent),
        }
    }

    fn read_problem(&self, simulation: &Simulation) -> String {
        let live = simulation.cluster.live(&ObjectKey::agent(&self.agent));
        let conditions = live.as_ref().and_then(|live| live.at("/status/conditions")?.as_array());
        // An edit that is not proven is a rollout, which has its own entries.
        let is_problem = |condition: &&Value| condition["type"] == "Synced" && condition["reason"] != "NotPromoted";
        let problem = conditions.into_iter().flatten().find(is_problem);
        problem.and_then(|problem| problem["message"].as_str()).unwrap_or_default().to_owned()
    }

    /// The number of available pods by version, for stable, the candidate and the other tool.
    fn read_pods(&mut self, simulation: &Simulation) -> String {
        let AgentKey { namespace, name } = &self.agent;
        let pods = simulation.cluster.pods();
        let agent = simulation.cluster.live(&ObjectKey::agent(&self.agent));
        let has_pods_in_version = agent.is_some_and(|agent| OnEdit::of(&agent) == OnEdit::RolloutAll);
        let mut sides = Vec::new();
        let mut stable = simulation.cluster.stable_name(&self.agent);
        // The Deployment of another tool also has pods before the agent exists, and afterwards.
        let original = simulation.cluster.workload_key(namespace, name);
        if simulation.cluster.live(&original).is_some_and(|live| is_applied_by_tool(&live)) {
            stable = format!("{name}{STABLE_SUFFIX}");
            let count = pods.iter().filter(|pod| pod.deployment == original && pod.is_available).count();
            if count > 0 {
                sides.push(format!("original {count}"));
            }
        }
        for (side, deployment) in [("stable", stable), ("candidate", candidate_deployment(name))] {
            let key = ObjectKey::new(Kind::DEPLOYMENT, namespace, deployment);
            let live = simulation.cluster.live(&key);
            if let Some(live) = live
                && let Some(version) = live.at("/spec/template").and_then(pack_version)
            {
                let image = live.at("/spec/template").and_then(own_image).filter(|_| has_pods_in_version);
                let image = image.map(|image| format!(" ({})", ImageRef::parse(image).short));
                // A released Deployment has no digest.
                let digest = live.annotation(VERSION_ANNOTATION).unwrap_or_default();
                self.versions.insert(digest.to_owned(), format!("{version}{}", image.unwrap_or_default()));
            }
            let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
            for pod in pods.iter().filter(|pod| pod.deployment == key && pod.is_available) {
                let version = self.versions.get(pod.version_digest.as_deref().unwrap_or_default());
                *counts.entry(version.map_or("?", String::as_str)).or_default() += 1;
            }
            let counts: Vec<String> = counts.iter().map(|(version, count)| format!("{count} x {version}")).collect();
            if !counts.is_empty() {
                sides.push(format!("{side} {}", counts.join(" and ")));
            }
        }
        if sides.is_empty() { NO_PODS.to_owned() } else { sides.join(", ") }
    }
}

/// Whether the Service of an agent selects only stable.
pub(super) fn is_candidate_hidden(cluster: &SimulatedCluster, agent: &AgentKey) -> bool {
    let Some(live) = cluster.live(&ObjectKey::agent(agent)) else { return false };
    let service = cluster.live(&ObjectKey::new(Kind::SERVICE, &agent.namespace, service_name(&live)));
    hides_candidate(&live, service.as_slice())
}

/// The share that the routes of an agent give to its candidate.
pub(super) fn routed_weight(cluster: &SimulatedCluster, agent: &AgentKey) -> Option<Weight> {
    let live = cluster.live(&ObjectKey::agent(agent))?;
    let recorded = cluster.live(&ObjectKey::agent_rollout(agent));
    let state = RolloutState::read(&live, recorded.as_deref()).ok()?;
    let spec = AgentRuntime::read(&live).ok();
    let own = RouterKind::of_routes().map(|kind| ObjectKey::new(kind, &agent.namespace, routes(&agent.name)));
    let keys = ROUTERS.iter().flat_map(|router| router.references(&live, &state)).chain(own);
    let objects: Vec<_> = keys.filter_map(|key| cluster.live(&key)).collect();
    SeenRoutes::read(RoutedAgent { object: &live, state: &state, spec: spec.as_ref() }, objects.iter()).routes?.weight
}

/// The pack version in a pod template. With a `workloadRef`, the tag of its image.
pub fn pack_version(template: &Value) -> Option<&str> {
    if template["metadata"]["labels"][WORKLOAD_LABEL].is_string() {
        let ImageRef { name, tag, .. } =
            ImageRef::parse(template.pointer(&main_container(template))?["image"].as_str()?);
        return Some(if tag.is_empty() { name } else { tag });
    }
    let containers = template["spec"]["containers"].as_array()?;
    let mut variables = containers.iter().filter_map(|container| container["env"].as_array()).flatten();
    variables.find(|variable| variable["name"] == "OMNIA_PROMPTPACK_VERSION")?["value"].as_str()
}

/// The images in a pod template.
pub(super) fn images(template: &Value) -> impl Iterator<Item = &str> {
    template["spec"]["containers"].as_array().into_iter().flatten().filter_map(|container| container["image"].as_str())
}

/// The last image in a pod template that is not a default.
fn own_image(template: &Value) -> Option<&str> {
    images(template).filter(|image| ![DEFAULT_FACADE_IMAGE, DEFAULT_RUNTIME_IMAGE].contains(image)).last()
}

/// The lines of `text`, below an entry of a timeline.
pub fn indented(text: &str) -> String {
    text.lines().map(|line| format!("         {line}\n")).collect()
}

/// The lines that a commit changes. Of the first commit, only the names of its files.
pub fn commit_diff(repository: &SimulatedRepository, commit: &LoggedCommit) -> String {
    let name = |path: &TreePath| without_controls(path.as_str());
    let mut text = String::new();
    let after = repository.files(&commit.sha);
    let Some(parent) = &commit.parent else {
        for path in after.keys() {
            let _ = writeln!(text, "{}", name(path));
        }
        return text;
    };
    let before = repository.files(parent);
    let paths: BTreeSet<&TreePath> = before.keys().chain(after.keys()).collect();
    for path in paths {
        let [before, after] = [before.get(path), after.get(path)];
        if before == after {
            continue;
        }
        let Some(after) = after else {
            let _ = writeln!(text, "{} deleted", name(path));
            continue;
        };
        let Some(before) = before else {
            let _ = writeln!(text, "{} added", name(path));
            continue;
        };
        let before = decode_lossy(before);
        let after = decode_lossy(after);
        let _ = writeln!(text, "{}", name(path));
        let diff = TextDiff::from_lines(&before, &after);
        for hunk in diff.unified_diff().context_radius(1).iter_hunks() {
            for change in hunk.iter_changes() {
                let _ = writeln!(text, "{}{}", change.tag(), without_controls(change.value().trim_end()));
            }
        }
    }
    text
}
