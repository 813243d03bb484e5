//! Runs a scenario.

mod answers;
mod deploy;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::settings::SourceOptions;
use crate::simulation::scenario::{Component, Lost, MetricEvent, Move, Push, Resumed, WrittenFile};
use crate::simulation::scenario_file::{AnswerEvent, Event, FileEdit, Scenario};
use crate::simulation::timeline::{Timeline, images, is_candidate_hidden, pack_version, routed_weight};
use crate::simulation::tool::SimulatedTool;
use crate::simulation::{RESYNC, Simulation};
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_api::candidate::pack_refs;
use serin_api::names::candidate_deployment;
use serin_api::prompt_pack::{PromptPack, resolve_pack};
use serin_api::workload::TESTED_KINDS;
use serin_base::encoding::decode_lossy;
use serin_base::ids::{AgentKey, MetricValue, TreePath, Weight};
use serin_base::object::{ImageRef, Kind, Object, ObjectKey};
use serin_base::spelling::did_you_mean;
use serin_base::text::counted;
use serin_cluster::ClusterError;
use serin_cluster::simulated::{ClusterFault, PodBehaviour, PodCount, SimulatedCluster};
use serin_engine::state::side_records::SideRecord;
use serin_git::simulated::LoggedCommit;
use serin_io::clock::Clock;
use serin_manifest::decision::edit::{ObjectInFile, find_object};
use serin_manifest::load::load_file;
use serin_manifest::rules::Rules;
use serin_manifest::{Desired, assemble, is_manifest};
use serin_measurement::request::{MeasuredValue, MeasurementRequest};
use serin_revert::render::resolve;

/// The time at the start of each scenario.
const START: &str = "2026-01-01T00:00:00Z";

/// How many things can happen in a scenario: a measurement every minute for two weeks.
const MAX_EVENTS: usize = 20_000;

/// How long a pod takes to become ready.
const POD_START: SignedDuration = SignedDuration::from_secs(5);

/// A scenario cannot run to its end.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// An event failed, such as the revert of an unknown commit.
    #[error("event {number}: {why}")]
    Event {
        /// The number of the event, from 1.
        number: usize,
        /// The reason.
        why: String,
    },
    /// The agent of the scenario has no valid manifest.
    #[error("{0}")]
    NoAgent(String),
}

/// A scenario that has run to its end.
pub struct ScenarioResult {
    pub timeline: String,
    pub warnings: Vec<String>,
}

impl Scenario {
    /// Runs the scenario and returns the timeline. `directory` is `manifests` in the repository.
    pub fn run_in(
        &self,
        directory: &TreePath,
        manifests: BTreeMap<TreePath, Vec<u8>>,
        observer: Option<StateObserver>,
    ) -> Result<ScenarioResult, ScenarioError> {
        let start: Timestamp = START.parse().expect("a valid time");
        let root = self.path.as_deref().map_or_else(|| directory.clone(), TreePath::normal);
        let mut source = SourceOptions::unrestricted("main", root.as_str());
        let build = self.build.map(Into::into);
        source.rules = Rules { decides: self.decisions, build, waits_for_others: false, ..source.rules };
        if self.path.is_some() {
            deploy::allow_apps(&mut source.rules, &manifests);
        }
        let mut run = Run::new(self, Simulation::new(start, vec![source]));
        run.observer = observer;
        let files = manifests.into_iter().map(|(path, text)| (path, Some(text)));
        run.simulation.push("Add the manifests", files.collect());
        run.play(&self.events)
    }

    /// Runs the scenario after a push to a simulation that has begun already, and returns the
    /// timeline since.
    ///
    /// # Errors
    /// The first event that failed.
    pub fn run_after(
        &self,
        simulation: Simulation,
        push: impl FnOnce(&mut Simulation),
    ) -> Result<ScenarioResult, ScenarioError> {
        let mut run = Run::new(self, simulation);
        run.simulation.resync_interval = RESYNC;
        run.timeline.skip_commits(&run.simulation);
        run.timeline.update(&run.simulation);
        push(&mut run.simulation);
        run.timeline.skip_commits(&run.simulation);
        run.timeline.add(run.simulation.clock.now(), "the push");
        run.play(&self.events)
    }
}

/// Gets each state in which Serin has nothing left to do for the moment.
pub type StateObserver = Box<dyn FnMut(&Simulation, &AgentKey)>;

/// The contents of files by their path in the repository.
pub type FileTexts = BTreeMap<TreePath, Arc<[u8]>>;

/// The manifest of an agent, and its file.
pub fn find_manifest<'f>(
    files: &'f FileTexts,
    agent: &AgentKey,
    default_namespace: &str,
) -> Option<(&'f TreePath, ObjectInFile<'f>)> {
    let key = ObjectKey::agent(agent);
    files.iter().find_map(|(path, text)| Some((path, find_object(path, text, &key, default_namespace).ok()?)))
}

struct Run {
    agent: AgentKey,
    simulation: Simulation,
    timeline: Timeline,
    /// The directory at which the paths of events start.
    directory: TreePath,
    /// One for each path that was deployed.
    tools: BTreeMap<TreePath, SimulatedTool>,
    is_serin_up: bool,
    /// The versions whose pods are unready.
    failing: Arc<Mutex<BTreeSet<String>>>,
    /// The values of metrics, oldest first.
    metrics: Arc<Mutex<Vec<MetricEvent>>>,
    answers: Vec<AnswerEvent>,
    /// The versions that events name and that no workload has had since, by the event's number.
    unseen_versions: BTreeMap<usize, String>,
    /// What has happened during all waits. Bounds the time that a scenario takes.
    number_of_events: usize,
    observer: Option<StateObserver>,
}

impl Run {
    fn new(scenario: &Scenario, simulation: Simulation) -> Self {
        let failing = Arc::new(Mutex::new(BTreeSet::<String>::new()));
        let versions = Arc::clone(&failing);
        simulation.cluster.set_pod_script(Box::new(move |_, template| {
            match versions.lock().iter().any(|version| runs(template, version)) {
                true => PodBehaviour::NeverReady,
                false => PodBehaviour::ReadyAfter(POD_START),
            }
        }));
        let agent = scenario.agent.clone();
        let metrics = Arc::new(Mutex::new(Vec::new()));
        let (values, cluster, key) = (Arc::clone(&metrics), Arc::clone(&simulation.cluster), agent.clone());
        simulation.metrics.set_script(Box::new(move |request| {
            let set = measure(&values.lock(), &request.target.metric, candidate_weight(&cluster, &key));
            set.unwrap_or_else(|| passing_value(&cluster, request))
        }));
        let timeline = Timeline::new(&scenario.description, simulation.clock.now(), agent.clone());
        let directory = if scenario.path.is_some() { TreePath::new("") } else { simulation.sources[0].root.clone() };
        Self {
            agent,
            simulation,
            timeline,
            directory,
            tools: BTreeMap::new(),
            is_serin_up: true,
            failing,
            metrics,
            answers: Vec::new(),
            unseen_versions: BTreeMap::new(),
            number_of_events: 0,
            observer: None,
        }
    }

    fn play(mut self, events: &[Event]) -> Result<ScenarioResult, ScenarioError> {
        // A scenario can also add the agent.
        if !events.iter().any(|event| matches!(event, Event::Write(_))) {
            let files = self.simulation.manifests().map_err(ScenarioError::NoAgent)?;
            self.find_manifest(&files).map_err(ScenarioError::NoAgent)?;
        }
        for (index, event) in events.iter().enumerate() {
            let number = index + 1;
            if let Event::FailPods(version) | Event::Answer(AnswerEvent { version: Some(version), .. }) = event {
                self.unseen_versions.insert(number, version.clone());
            }
            self.apply(event).map_err(|why| ScenarioError::Event { number, why })?;
        }
        self.check_agent_was_created().map_err(ScenarioError::NoAgent)?;
        let warning = |(number, version)| {
            format!(
                "event {number} has no effect, because no workload runs version {version:?}; \
                 expected a pack version, or an image such as `bot:1.4`"
            )
        };
        let warnings = self.unseen_versions.into_iter().map(warning).collect();
        Ok(ScenarioResult { timeline: self.timeline.into_text(), warnings })
    }

    fn observe(&mut self) {
        self.timeline.update(&self.simulation);
        let cluster = &self.simulation.cluster;
        self.unseen_versions.retain(|_, version| workloads_with(cluster, version).is_empty());
    }

    fn apply(&mut self, event: &Event) -> Result<(), String> {
        let now = self.simulation.clock.now();
        match event {
            Event::Wait(wait) => self.wait(wait.0)?,
            Event::Push(push) => self.push(push)?,
            Event::Revert(subject) => self.revert(subject)?,
            Event::Resume(Resumed::Pause) => drop(self.simulation.resume(&self.agent)?),
            Event::Publish(version) => self.publish(version)?,
            Event::Write(WrittenFile { path, text }) => {
                let edits = BTreeMap::from([(self.path(path), Some(text.clone().into_bytes()))]);
                self.simulation.push(&format!("Write {path}"), edits);
            }
            Event::Edit(edit) => self.edit(edit)?,
            Event::Deploy(path) => self.deploy(path)?,
            Event::Restart(deployment) => self.restart(deployment)?,
            Event::Delete(file) => {
                let (file, _) = self.file(file)?;
                self.simulation.push(&format!("Delete {file}"), BTreeMap::from([(file, None)]));
            }
            Event::Move(Move { from, to }) => {
                let (from, text) = self.file(from)?;
                let to = self.path(to);
                let message = format!("Move {from} to {to}");
                self.simulation.push(&message, BTreeMap::from([(from, None), (to, Some(text.to_vec()))]));
            }
            Event::Reset(subject) => self.reset(subject)?,
            Event::Protect(file) => {
                let (file, _) = self.file(file)?;
                self.timeline.add(now, &format!("the git server refuses changes of {file} by Serin from now on"));
                self.simulation.repository.refuse_changes_of(file.as_str());
            }
            Event::Lose(Lost::Cluster) => {
                self.timeline.add(now, "the cluster is lost, and Serin starts in a new one");
                self.simulation.cluster.lose_everything();
                self.simulation.restart();
            }
            Event::FailPods(version) => {
                self.timeline.add(now, &format!("all pods with version {version} fail from now on"));
                self.fail_pods(version);
            }
            Event::Scale(pods) => {
                self.timeline.add(now, &format!("the autoscaler asks for {}", counted(*pods, "pod")));
                self.scale(*pods)?;
            }
            Event::Metric(metric) => {
                let known = self.metric_names();
                if !known.contains(&metric.name) {
                    let hint = did_you_mean(&metric.name, known.iter().map(String::as_str));
                    let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
                    return Err(format!("no RolloutAnalysis has a metric {:?}{hint}", metric.name));
                }
                self.timeline.add(now, &metric.to_string());
                self.metrics.lock().push(metric.clone());
            }
            Event::Answer(answer) => self.add_answer(answer),
            Event::Stop(component) => {
                self.timeline.add(now, &format!("{component} stops"));
                self.set_up(*component, false);
            }
            Event::Start(component) => {
                self.timeline.add(now, &format!("{component} starts"));
                self.set_up(*component, true);
            }
        }
        self.observe();
        Ok(())
    }

    fn wait(&mut self, time: SignedDuration) -> Result<(), String> {
        let end = self.simulation.clock.now().checked_add(time).map_err(|error| error.to_string())?;
        while self.number_of_events < MAX_EVENTS {
            self.number_of_events += 1;
            if self.is_serin_up {
                self.simulation.settle();
                if let Some(observer) = &mut self.observer {
                    observer(&self.simulation, &self.agent);
                }
            }
            self.observe();
            if !self.simulation.advance_to_next_event(end) {
                return Ok(());
            }
        }
        Err(format!("stopped after {MAX_EVENTS} events; use shorter waits, or longer intervals"))
    }

    /// The manifests on the config branch.
    fn desired(&self) -> Desired {
        let source = &self.simulation.sources[0];
        let manifests =
            self.simulation.manifests().unwrap_or_default().into_iter().filter(|(path, _)| is_manifest(path));
        assemble(manifests.map(|(path, text)| load_file(&path, &text, &source.rules)))
    }

    /// The names of all metrics that the manifests have.
    fn metric_names(&self) -> BTreeSet<String> {
        let desired = self.desired();
        let templates = desired.objects.values().map(|manifest| manifest.object());
        let templates = templates.filter(|object| object.is_of(&Kind::ROLLOUT_ANALYSIS));
        let templates = templates.filter_map(|template| RolloutAnalysis::read(&template).ok());
        templates.flat_map(|template| template.metrics).map(|metric| metric.name).collect()
    }

    fn path(&self, path: &str) -> TreePath {
        resolve(&self.directory, path).unwrap_or_else(|| TreePath::new(path))
    }

    /// The path and the contents of a file on the config branch.
    fn file(&self, path: &str) -> Result<(TreePath, Arc<[u8]>), String> {
        self.simulation.files().remove_entry(&self.path(path)).ok_or_else(|| format!("file {path} not found"))
    }

    fn publish(&mut self, version: &str) -> Result<(), String> {
        let files = self.simulation.manifests()?;
        let (path, agent) = self.find_manifest(&files)?;
        let pack = agent.object().text("/spec/promptPackRef/name").ok_or("the agent has no PromptPack")?;
        let (namespace, name) = (&self.agent.namespace, format!("{pack}-{}", version.replace('.', "-")));
        let mut text = format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata:\n  name: {name}\n  namespace: {namespace}\n\
             spec:\n  packName: {pack}\n  version: {version}\n  source:\n    type: configmap\n    configMapRef:\n      name: {name}\n"
        );
        if let Some(data) = self.pack_files(agent.object(), &name) {
            let metadata = json!({"name": name, "namespace": namespace});
            let copy = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
            text.extend(["---\n", &copy.to_string(), "\n"]);
        }
        let directory = path.as_str().rfind('/').map_or("", |end| &path.as_str()[..=end]);
        let file = TreePath::new(format!("{directory}{name}.yaml"));
        self.simulation.push_manifest(&format!("Publish {pack} {version}"), file, text.into_bytes())
    }

    /// The files for a new ConfigMap `name`, copied from the pack in the spec of an agent. `None`
    /// if the manifests already have a ConfigMap `name`, or lack the ConfigMap of that pack.
    fn pack_files(&self, agent: &Object, name: &str) -> Option<Value> {
        let (objects, namespace) = (self.desired().objects, &self.agent.namespace);
        let config_map = |name: &str| objects.get(&ObjectKey::new(Kind::CONFIG_MAP, namespace, name));
        let packs = objects.iter().filter(|(key, _)| key.kind == Kind::PROMPT_PACK);
        let packs: Vec<_> = packs.map(|(_, manifest)| manifest.object()).collect();
        let pack = resolve_pack(&packs, namespace, pack_refs(agent).first()?).ok()?;
        let copied = config_map(&PromptPack::read(pack).config_map?).filter(|_| config_map(name).is_none())?;
        copied.object().at("/data").cloned()
    }

    /// The agent's manifest and its file.
    fn find_manifest<'f>(&self, files: &'f FileTexts) -> Result<(&'f TreePath, ObjectInFile<'f>), String> {
        let found = find_manifest(files, &self.agent, &self.simulation.sources[0].rules.default_namespace);
        found.ok_or_else(|| format!("manifest of {} not found", self.agent))
    }

    fn push(&mut self, push: &Push) -> Result<(), String> {
        let files = self.simulation.manifests()?;
        let (path, manifest) = self.find_manifest(&files)?;
        let mut new = manifest.object().clone();
        new.merge(&Value::Object(push.patch.clone()));
        let text = manifest.replace(&new).map_err(|blocked| blocked.to_string())?;
        self.simulation.push_manifest(&push.message, path.clone(), text)
    }

    fn edit(&mut self, FileEdit { path, from, to }: &FileEdit) -> Result<(), String> {
        let (file, bytes) = self.file(path)?;
        let text = decode_lossy(&bytes);
        let found = text.matches(from).count();
        if found != 1 {
            return Err(format!("{path} must contain {from:?} once, found it {found} times"));
        }
        let edited = text.replace(from, to).into_bytes();
        self.simulation.push(&format!("Edit {path}"), BTreeMap::from([(file, Some(edited))]));
        Ok(())
    }

    fn revert(&mut self, subject: &str) -> Result<(), String> {
        let commit = self.commit(subject)?.sha;
        let Simulation { repository, branch, .. } = &self.simulation;
        repository.person("A Person").revert(branch, &commit).map_err(|error| error.to_string())?;
        self.simulation.fetch();
        Ok(())
    }

    fn reset(&mut self, subject: &str) -> Result<(), String> {
        let removed = self.commit(subject)?;
        let tip = removed.parent.as_ref().ok_or("the first commit cannot be removed")?;
        let Simulation { repository, branch, clock, .. } = &self.simulation;
        let message = format!("A Person removes {:?} and all later commits with a force push", removed.subject());
        self.timeline.add(clock.now(), &message);
        repository.person("A Person").force_push(branch, tip);
        self.simulation.fetch();
        Ok(())
    }

    /// The newest commit whose subject contains this text.
    fn commit(&self, subject: &str) -> Result<LoggedCommit, String> {
        let log = self.simulation.repository.log(&self.simulation.branch);
        let found = log.into_iter().find(|commit| commit.subject().contains(subject));
        found.ok_or_else(|| format!("commit with subject {subject:?} not found"))
    }

    fn fail_pods(&mut self, version: &str) {
        self.failing.lock().insert(version.to_owned());
        for workload in workloads_with(&self.simulation.cluster, version) {
            self.simulation.cluster.fail_pods(&workload.key(), PodCount::All);
        }
    }

    /// Writes the number of pods as an autoscaler does.
    fn scale(&self, pods: u32) -> Result<(), String> {
        let key = ObjectKey::agent_rollout(&self.agent);
        if self.simulation.cluster.live(&key).is_none_or(|live| live.at("/spec/replicas").is_none()) {
            return Err(format!("{} is not autoscaled", self.agent));
        }
        let scaled = self.simulation.cluster.edit("autoscaler", &key, |live| live.set(&["spec", "replicas"], pods));
        scaled.map(drop).map_err(|error| error.to_string())
    }

    fn set_up(&mut self, component: Component, is_up: bool) {
        match (component, is_up) {
            (Component::Serin, false) => self.is_serin_up = false,
            (Component::Serin, true) => {
                self.is_serin_up = true;
                self.simulation.restart();
            }
            (Component::Git, _) => self.simulation.repository.set_reachable(is_up),
            (Component::Istio, _) => self.simulation.set_mesh(&self.agent.namespace, is_up),
            (Component::Gateway, _) => self.simulation.cluster.set_gateway_running(is_up),
            (Component::ApiServer, true) => self.simulation.cluster.clear_faults(),
            (Component::ApiServer, false) => self.simulation.cluster.inject_faults(Box::new(|_| {
                ClusterFault::FailBefore(ClusterError::Unavailable { why: "connection refused".to_owned() })
            })),
        }
    }
}

fn workloads_with(cluster: &SimulatedCluster, version: &str) -> Vec<Arc<Object>> {
    let mut objects = cluster.all_objects();
    objects.retain(|object| TESTED_KINDS.contains(&object.kind()) && runs(&object.spec()["template"], version));
    objects
}

/// Whether the pods of a template have this version of the PromptPack, or this image.
fn runs(template: &Value, version: &str) -> bool {
    let is_it = |image: &str| image == version || ImageRef::parse(image).short == version;
    pack_version(template) == Some(version) || images(template).any(is_it)
}

/// The candidate's share of the traffic.
fn candidate_weight(cluster: &SimulatedCluster, agent: &AgentKey) -> Weight {
    if cluster.workload_in_place(agent).is_some() {
        return Weight::FULL;
    }
    if is_candidate_hidden(cluster, agent) {
        return Weight::ZERO;
    }
    if let Some(weight) = routed_weight(cluster, agent) {
        return weight;
    }
    let available = |name: &str| {
        let key = ObjectKey::new(Kind::DEPLOYMENT, &agent.namespace, name);
        let pods = cluster.pods().iter().filter(|pod| pod.deployment == key && pod.is_available).count();
        u32::try_from(pods).unwrap_or(u32::MAX)
    };
    Weight::from_pods(available(&candidate_deployment(&agent.name)), available(&cluster.stable_name(agent)))
}

/// The value that an event has set. `None`: the metric is not affected.
fn measure(values: &[MetricEvent], metric: &str, weight: Weight) -> Option<Result<MeasuredValue, String>> {
    let is_current = |event: &&MetricEvent| event.name == metric && weight.percent() >= event.from_weight;
    let value = values.iter().rfind(is_current)?.value.and_then(MetricValue::new);
    let measured = value.map(|value| MeasuredValue { value, warnings: Vec::new() });
    Some(measured.ok_or_else(|| "connection refused".to_owned()))
}

/// A value that meets the condition of the metric.
pub fn passing_value(cluster: &SimulatedCluster, request: &MeasurementRequest) -> Result<MeasuredValue, String> {
    let uid = request.target.run.as_ref().map(|run| &run.template.uid);
    let is_template = |object: &Arc<Object>| object.is_of(&Kind::ROLLOUT_ANALYSIS) && object.uid().as_ref() == uid;
    let template = cluster.all_objects().into_iter().find(is_template);
    let metrics = template.and_then(|template| RolloutAnalysis::read(&template).ok()).map(|read| read.metrics);
    let names = |metric: &Metric| [metric.name.clone(), SideRecord::Stable.name(&metric.name)];
    let metric = metrics.into_iter().flatten().find(|metric| names(metric).contains(&request.target.metric));
    let metric = metric.ok_or("the metric was removed")?;
    // The threshold itself would leave a verdict undecided.
    let good = metric.verdict.and_then(|rule| MetricValue::new(rule.good_mean()));
    let value = good.unwrap_or_else(|| metric.condition.example());
    Ok(MeasuredValue { value, warnings: Vec::new() })
}

impl fmt::Display for MetricEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.value {
            Some(value) => write!(f, "metric {} is {value} from now on", self.name)?,
            None => write!(f, "metric {} cannot be measured from now on", self.name)?,
        }
        if self.from_weight > 0 {
            write!(f, ", if the candidate gets {}% of the traffic", self.from_weight)?;
        }
        Ok(())
    }
}
