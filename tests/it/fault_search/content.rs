//! A search of its own for `preset: safe`: two agents share a prompt, a Provider and a ConfigMap,
//! which people edit in place. An edit can be bad for one agent, and good for the other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::SignedDuration;
use serde_json::Value;
use serin_base::ids::{BranchName, CommitSha, MetricValue, TreePath};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::simulated::{PodBehaviour, SimulatedCluster};
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_io::clock::Clock as _;
use serin_measurement::request::MeasuredValue;

use super::at_rest::{candidate_deployment, stable_deployment};
use super::desired::{NAMES, SECRET};
use super::invariants::{agent, state};
use super::metrics::TEMPLATE;
use super::people::startup;
use super::reviews::Reviews;
use super::trial::{Search, Trial, pick, seeds};
use serin_test_support::random::SeededRandom;

/// The files of the shared objects. Each has one value, in the place of `VALUE`.
const OBJECTS: [(&str, &str); 3] = [
    (
        "prod/prompt.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: prompt, namespace: prod}\ndata:\n  prompt.md: VALUE # kept\n",
    ),
    (
        "prod/model.yaml",
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {name: small, namespace: prod}\n\
         spec:\n  type: mock\n  model: VALUE # kept\n",
    ),
    (
        "prod/settings.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings, namespace: prod}\n\
         data:\n  KEY: hunter2\n  LEVEL: VALUE # kept\n",
    ),
];

const PACK: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {name: pack, namespace: prod}\n\
    spec: {packName: pack, version: 1.0.0, source: {type: configmap, configMapRef: {name: prompt}}}\n";

/// The value of each of the [`OBJECTS`].
type Values = [String; 3];

#[test]
#[ignore = "slow"]
fn no_fault_lets_bad_content_reach_stable() {
    let (mut reverts, mut disagreements, count) = (0, 0, seeds(4).count() as u64);
    for seed in seeds(4) {
        let mut run = Run::new(seed);
        if let Err(error) = run.with_faults().and_then(|()| run.recover()) {
            panic!("{}\n{error}\nrun it again with SEED={seed}", run.trial.trace.join("\n"));
        }
        reverts += run.reverts;
        disagreements += u64::from(run.has_disagreed);
    }
    println!("{count} seeds: {reverts} reverts, {disagreements} runs in which the agents disagreed");
    assert!(count == 1 || reverts > count / 4 && disagreements > count / 8);
}

fn manifest(name: &str, random: &mut SeededRandom) -> String {
    let (replicas, pause) = (1 + random.below(4), ["10s", "1m", "4m"][pick(random, 3)]);
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: {name}, namespace: prod}}\nspec:\n  \
         facades: [{{type: websocket}}]\n  promptPackRef: {{name: pack, version: 1.0.0}}\n  runtime: {{replicas: {replicas}}}\n  \
         providers: [{{name: default, providerRef: {{name: small}}}}]\n  \
         podOverrides: {{extraEnvFrom: [{{configMapRef: {{name: settings}}}}]}}\n  rollout:\n    preset: safe\n    \
         steps: [{{setWeight: 50}}, {{analysis: {{templateName: quality}}}}, {{pause: {{duration: {pause}}}}}]\n"
    )
}

/// A value names the agents for which it is bad.
fn are_good(values: &Values, name: &str) -> bool {
    values.iter().all(|value| !value.contains(name))
}

/// The objects that a pod of a Deployment reads if it starts now.
fn objects_of(cluster: &SimulatedCluster, deployment: &ObjectKey) -> Option<[ObjectKey; 3]> {
    let live = cluster.live(deployment)?;
    let template = live.at("/spec/template")?;
    let volumes = template["spec"]["volumes"].as_array().unwrap();
    let pack = volumes.iter().find(|volume| volume["name"] == "promptpack-config").unwrap();
    let key = |kind, name: &Value| ObjectKey::new(kind, "prod", name.as_str().unwrap());
    let references = match volumes.iter().find(|volume| volume["name"] == "canary-override") {
        Some(volume) => {
            cluster.live(&key(Kind::CONFIG_MAP, &volume["configMap"]["name"]))?.text("/data/override.json")?.to_owned()
        }
        None => template["metadata"]["annotations"]["serin.dev/providers"].as_str().unwrap().to_owned(),
    };
    let references: Value = serde_json::from_str(&references).unwrap();
    Some([
        key(Kind::CONFIG_MAP, &pack["configMap"]["name"]),
        key(Kind::PROVIDER, &references["providerRefs"][0]["providerRef"]["name"]),
        key(Kind::CONFIG_MAP, &template["spec"]["containers"][1]["envFrom"][0]["configMapRef"]["name"]),
    ])
}

/// Their values. `None`: the Deployment does not exist.
fn read_by(cluster: &SimulatedCluster, deployment: &ObjectKey) -> Result<Option<Values>, String> {
    let Some(keys) = objects_of(cluster, deployment) else { return Ok(None) };
    let value = |(key, field): (&ObjectKey, &str)| {
        let live = cluster.live(key).ok_or_else(|| format!("{deployment} needs {key}, which does not exist"))?;
        Ok(live.text(field).unwrap().to_owned())
    };
    let values: Result<Vec<String>, String> =
        keys.iter().zip(["/data/prompt.md", "/spec/model", "/data/LEVEL"]).map(value).collect();
    Ok(values?.try_into().ok())
}

struct Run {
    random: SeededRandom,
    trial: Trial,
    reviews: Option<Reviews>,
    checked: BTreeSet<CommitSha>,
    reverts: u64,
    /// Whether the agents had different content while neither had a rollout.
    has_disagreed: bool,
}

impl Run {
    /// Deploys the agents without faults.
    fn new(seed: u64) -> Self {
        let mut random = SeededRandom::new(seed);
        let mut simulation =
            Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![SourceOptions::unrestricted("main", "prod")]);
        let startup = startup(&mut random);
        simulation.cluster.set_pod_script(Box::new(move |_, _| PodBehaviour::ReadyAfter(startup)));
        let cluster = Arc::clone(&simulation.cluster);
        simulation.metrics.set_script(Box::new(move |request| {
            let query = format!("{:?}", request.quantity);
            let name = NAMES.into_iter().find(|name| query.contains(&format!("of-{name}"))).unwrap();
            let values = read_by(&cluster, &candidate_deployment(name))?.ok_or("there is no candidate")?;
            let value = f64::from(u8::from(are_good(&values, name) == (request.target.metric != "errors")));
            Ok(MeasuredValue { value: MetricValue::new(value).unwrap(), warnings: Vec::new() })
        }));
        let agents = NAMES.map(|name| manifest(name, &mut random)).join("---\n");
        let template = TEMPLATE
            .replace("query: ", "query: 'of-{{args.agent}}-")
            .replace("score}", "score'}")
            .replace("errors}", "errors'}");
        let others = [("prod/agents.yaml", &*agents), ("prod/pack.yaml", PACK), ("prod/quality.yaml", &template)];
        let files = OBJECTS.into_iter().chain(others).map(|file| with_value(file, "first"));
        simulation.push("begin", files.collect());
        simulation.resync();
        simulation.run_until(simulation.clock.now() + SignedDuration::from_mins(5));

        let checked = simulation.repository.log(&simulation.branch).into_iter().map(|commit| commit.sha).collect();
        let mut trial = Trial::without_faults(simulation);
        let reviews = (seed % 4 == 1).then(|| Reviews::begin(&mut trial.simulation, &trial.faults));
        trial.begin_faults(&mut random);
        Self { random, trial, reviews, checked, reverts: 0, has_disagreed: false }
    }

    fn with_faults(&mut self) -> Result<(), String> {
        let push_interval = [3, 10, 25, 50][pick(&mut self.random, 4)];
        for turn in 0..100 + self.random.below(200) {
            if turn % push_interval == 0 {
                self.edit(turn);
            }
            match self.random.below(100) {
                0 => {
                    self.trial.log("the cluster is lost");
                    self.trial.simulation.cluster.lose_everything();
                    self.trial.restart();
                }
                1..3 => self.trial.restart(),
                3..5 => self.revert(),
                5..15 => self.review(),
                _ => self.run_for(SignedDuration::from_secs(15))?,
            }
        }
        Ok(())
    }

    /// One commit edits one or two objects.
    fn edit(&mut self, turn: u64) {
        let mut files = BTreeMap::new();
        for _ in 0..=self.random.below(2) {
            let bad_for = ["none", "none", "none", "agent", "helper", "agent-helper"][pick(&mut self.random, 6)];
            let (file, value) = (OBJECTS[pick(&mut self.random, OBJECTS.len())], format!("{bad_for}-{turn}"));
            self.trial.log(&format!("person: {value} in {}", file.0));
            files.extend([with_value(file, &value)]);
        }
        self.trial.simulation.repository.person("A Person").commit(&self.trial.simulation.branch, files, "edit");
        if self.random.is_in_percent(80) {
            self.trial.simulation.fetch();
        }
    }

    fn revert(&mut self) {
        let Simulation { repository, branch, .. } = &self.trial.simulation;
        let last = repository.log(branch).remove(0);
        if last.parent.is_some() && repository.person("A Person").revert(branch, &last.sha).is_ok() {
            self.trial.log(&format!("person: revert {:?}", last.subject()));
        }
    }

    fn review(&mut self) {
        for what in self.reviews.as_ref().map(|reviews| reviews.review(&mut self.random, 0)).unwrap_or_default() {
            self.trial.log(&format!("person: {what}"));
        }
    }

    /// The values in a commit. Nothing else in their files may have changed.
    fn in_git(&self, commit: &CommitSha) -> Result<Values, String> {
        let files = self.trial.simulation.repository.files(commit);
        let value = |(path, template): (&str, &str)| {
            let (text, (head, tail)) =
                (String::from_utf8_lossy(&files[&TreePath::new(path)]), template.split_once("VALUE").unwrap());
            let value = text.strip_prefix(head).and_then(|rest| rest.strip_suffix(tail));
            value.map(str::to_owned).ok_or_else(|| format!("{path} has changed to {text}"))
        };
        Ok([value(OBJECTS[0])?, value(OBJECTS[1])?, value(OBJECTS[2])?])
    }

    /// Ends all faults. Each agent must get the content in git unless that is bad for it, and no
    /// other copy may be left.
    fn recover(&mut self) -> Result<(), String> {
        self.trial.end_faults();
        for _ in 0..12 {
            self.review();
            self.run_for(SignedDuration::from_mins(5))?;
        }
        self.check_resync_writes_nothing()?;
        self.reviews.as_ref().map_or(Ok(0), Reviews::check_at_rest)?;

        let Simulation { cluster, repository, branch, .. } = &self.trial.simulation;
        let in_git = self.in_git(&repository.tip(branch).unwrap())?;
        let mut used = BTreeSet::new();
        for name in NAMES {
            let values = read_by(cluster, &stable_deployment(name))?;
            if cluster.live(&candidate_deployment(name)).is_some()
                || are_good(&in_git, name) && values.as_ref() != Some(&in_git)
            {
                let status = cluster.live(&ObjectKey::agent(&agent(name))).unwrap().at("/status").cloned();
                return Err(format!("{name} ends with {values:?}, and git has {in_git:?}: {}", status.unwrap()));
            }
            used.extend(objects_of(cluster, &stable_deployment(name)).unwrap());
        }
        let all = cluster.all_objects();
        let mut copies = all.iter().filter(|it| it.label("serin.dev/copied-by").is_some());
        // A previous version keeps its copies, whose names end with the start of their digests.
        let proven = String::from_iter(all.iter().filter_map(|it| it.at("/status/proven")).map(ToString::to_string));
        let is_of_proven = |name: &str| proven.contains(name.rsplit('-').next().unwrap());
        if let Some(left) = copies.find(|copy| !used.contains(&copy.key()) && !is_of_proven(copy.name())) {
            return Err(format!("{} is left", left.key()));
        }
        let status = repository.log(&BranchName::new("serin/status/simulation"));
        let mut files = status.iter().flat_map(|commit| repository.files(&commit.sha));
        match files.find(|(_, text)| String::from_utf8_lossy(text).contains(SECRET)) {
            Some((path, _)) => Err(format!("{path} on the status branch has the content of a ConfigMap")),
            None => Ok(()),
        }
    }
}

impl Search for Run {
    fn trial(&mut self) -> &mut Trial {
        &mut self.trial
    }

    /// Pods have their objects, stable never has bad content, and no commit of Serin takes from an
    /// agent what it has promoted.
    fn check(&mut self) -> Result<(), String> {
        let Simulation { cluster, repository, branch, .. } = &self.trial.simulation;
        let mut of_stable = Vec::new();
        for name in NAMES {
            read_by(cluster, &candidate_deployment(name))?;
            let Some(values) = read_by(cluster, &stable_deployment(name))? else { continue };
            if !are_good(&values, name) {
                return Err(format!("stable of {name} has {values:?}"));
            }
            of_stable.extend(state(cluster, &agent(name)).active.is_none().then_some(values));
        }
        self.has_disagreed |= matches!(&of_stable[..], [one, other] if one != other);
        if repository.tip(branch).is_some_and(|tip| self.checked.contains(&tip)) {
            return Ok(());
        }
        for commit in repository.log(branch) {
            if !self.checked.insert(commit.sha.clone()) || commit.author.name != "Serin" {
                continue;
            }
            let (before, after) = (self.in_git(commit.parent.as_ref().unwrap())?, self.in_git(&commit.sha)?);
            let is_taken = |values: &Values| (0..3).any(|i| values[i] == before[i] && before[i] != after[i]);
            if before == after || of_stable.iter().any(is_taken) {
                return Err(format!("{:?} changes {before:?} to {after:?} beside {of_stable:?}", commit.subject()));
            }
            self.trial.trace.push(format!("  Serin: {:?}: {after:?}", commit.subject()));
            self.reverts += 1;
        }
        Ok(())
    }
}

fn with_value((path, template): (&str, &str), value: &str) -> (TreePath, Option<Vec<u8>>) {
    (TreePath::new(path), Some(template.replace("VALUE", value).into_bytes()))
}
