//! A search for `workloadRef`: Serin adopts a running Deployment, rolls out edits of its image and
//! its prompt, and releases it again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use jiff::SignedDuration;
use serde_json::{Value, json};
use serin_base::ids::{MetricValue, TreePath, Uid};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::simulated::{ClusterFault, PodBehaviour, PodView, SimulatedCluster};
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_manifest::{KindRule, Rules};
use serin_measurement::request::MeasuredValue;

use super::at_rest::{candidate_deployment, stable_deployment};
use super::faults::is_write;
use super::invariants::{agent, state};
use super::metrics::TEMPLATE;
use super::people::startup;
use super::trial::{Search, Trial, pick, seeds};
use serin_test_support::random::SeededRandom;

const NAME: &str = "bot";
const AGENT: &str = "prod/agent.yaml";
pub(super) const TRACK: &str = "omnia.altairalabs.ai/track";

/// The files with the two values of a version, in the place of `VALUE`: the image and the prompt.
pub(super) const VERSIONED: [(&str, &str); 2] = [
    (
        "prod/deployment.yaml",
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: bot, namespace: prod}\nspec:\n  replicas: REPLICAS\n  \
         selector: {matchLabels: {app: bot}}\n  template:\n    metadata: {labels: {app: bot}}\n    spec:\n      \
         automountServiceAccountToken: false\n      containers:\n        - name: bot\n          \
         image: VALUE # kept\n          envFrom: [{configMapRef: {name: prompt}}]\n",
    ),
    (
        "prod/prompt.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: prompt, namespace: prod}\ndata:\n  PROMPT: VALUE # kept\n",
    ),
];

pub(super) const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: front, namespace: prod}, \
    spec: {selector: {app: bot}, ports: [{port: 80, targetPort: 8000}]}}";

const BUDGET: &str = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: bot, namespace: prod}, \
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: bot}}}}";

const AUTOSCALER: &str = "{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: load, namespace: prod}, \
    spec: {minReplicas: 1, maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: bot}}}";

pub(super) const ROUTINGS: [&str; 3] = ["{}", "{mode: mesh}", "{gateway: {parentRefs: [{name: public}]}}"];

/// The image and the prompt.
type Values = [String; 2];

#[test]
#[ignore = "slow"]
fn no_fault_interrupts_an_adopted_deployment() {
    let (mut releases, mut reverts, count) = (0, 0, seeds(6).count());
    for seed in seeds(6) {
        let mut random = SeededRandom::new(seed);
        let mut run = Run::new(Setup::random(&mut random));
        if let Err(error) = run.with_faults(&mut random).and_then(|()| run.recover()) {
            panic!("{}\n{error}\nrun it again with SEED={seed}", run.trial.trace.join("\n"));
        }
        let Simulation { repository, branch, .. } = &run.trial.simulation;
        reverts += repository.log(branch).iter().filter(|commit| commit.author.name == "Serin").count();
        releases += run.releases;
    }
    println!("{count} seeds: {releases} releases, {reverts} reverts");
    assert!(count == 1 || releases > count / 2 && reverts > count / 4);
}

#[test]
#[ignore = "slow"]
fn adoption_and_release_survive_a_crash_after_each_write() {
    let setup = Setup { replicas: 2, is_autoscaled: true, routing: "{}", startup: SignedDuration::from_secs(5) };
    for crash_at in 0.. {
        let mut run = Run::new(setup);
        let writes = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&writes);
        run.cluster().inject_faults(Box::new(move |call| {
            let is_due = is_write(call) && counter.fetch_add(1, Ordering::Relaxed) == crash_at;
            if is_due { ClusterFault::CrashAfter } else { ClusterFault::None }
        }));
        if let Err(error) = run.adopt_and_release_during_a_rollout() {
            panic!("{}\nafter a crash at write {crash_at}: {error}", run.trial.trace.join("\n"));
        }
        if writes.load(Ordering::Relaxed) <= crash_at {
            assert!(crash_at > 20, "only {crash_at} writes");
            return;
        }
    }
}

#[test]
fn routes_send_traffic_only_to_pods_during_adoption_and_release() {
    for routing in ROUTINGS {
        let mut run =
            Run::new(Setup { replicas: 2, is_autoscaled: false, routing, startup: SignedDuration::from_secs(5) });
        assert_eq!(run.adopt_and_release_during_a_rollout(), Ok(()), "{routing}");
    }
}

#[derive(Clone, Copy, Debug)]
struct Setup {
    replicas: u64,
    is_autoscaled: bool,
    /// `spec.rollout.trafficRouting`.
    routing: &'static str,
    startup: SignedDuration,
}

impl Setup {
    fn random(random: &mut SeededRandom) -> Self {
        let routing = ROUTINGS[pick(random, 3)];
        Self {
            replicas: 1 + random.below(4),
            is_autoscaled: random.is_in_percent(50),
            routing,
            startup: startup(random),
        }
    }

    fn agent(self) -> String {
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: bot, namespace: prod}}\nspec:\n  \
             workloadRef: {{kind: Deployment, name: bot}}\n  rollout:\n    preset: safe\n    trafficRouting: {}\n    \
             steps: [{{setWeight: 50}}, {{analysis: {{templateName: quality}}}}, {{setWeight: 100}}, {{pause: {{duration: 30s}}}}]\n",
            self.routing
        )
    }

    /// One of the [`VERSIONED`] files.
    fn file(self, index: usize, value: &str) -> (&'static str, String) {
        let (path, text) = VERSIONED[index];
        (path, text.replace("VALUE", value).replace("REPLICAS", &self.replicas.to_string()))
    }
}

/// What a pod of a Deployment gets if it starts now. `None`: the Deployment does not exist.
fn read_by(cluster: &SimulatedCluster, deployment: &ObjectKey) -> Result<Option<Values>, String> {
    let Some(live) = cluster.live(deployment) else { return Ok(None) };
    let field = |path| live.text(&format!("/spec/template/spec/containers/0/{path}")).unwrap();
    let key = ObjectKey::new(Kind::CONFIG_MAP, "prod", field("envFrom/0/configMapRef/name"));
    let prompt = cluster.live(&key).ok_or_else(|| format!("{deployment} needs {key}, which does not exist"))?;
    Ok(Some([field("image"), prompt.text("/data/PROMPT").unwrap()].map(str::to_owned)))
}

/// The Services that receive traffic, each with its Istio subset or null.
pub(super) fn destinations(cluster: &SimulatedCluster) -> Vec<(Value, Value)> {
    let weighted = |kind, list| {
        let route = cluster.live(&ObjectKey::new(kind, "prod", "bot-rollout"));
        route.and_then(|route| route.at(list)?.as_array().cloned()).into_iter().flatten().filter(|it| it["weight"] != 0)
    };
    let of_gateway =
        weighted(Kind::HTTP_ROUTE, "/spec/rules/0/backendRefs").map(|it| (it["name"].clone(), Value::Null));
    let of_mesh = weighted(Kind::VIRTUAL_SERVICE, "/spec/http/0/route")
        .map(|it| (it["destination"]["host"].clone(), it["destination"]["subset"].clone()));
    of_gateway.chain(of_mesh).chain([(json!("front"), Value::Null)]).collect()
}

fn is_good(values: &Values) -> bool {
    values.iter().all(|value| value.starts_with("good"))
}

fn ensure(holds: bool, error: impl FnOnce() -> String) -> Result<(), String> {
    holds.then_some(()).ok_or_else(error)
}

struct Run {
    trial: Trial,
    setup: Setup,
    /// The objects of the team before Serin.
    originals: Vec<Arc<Object>>,
    is_agent_in_git: bool,
    /// The agents that git has deleted. They no longer guard the Deployment.
    deleted: BTreeSet<Uid>,
    has_live_agent: bool,
    releases: usize,
    logged_writes: usize,
}

impl Run {
    /// The team runs its Deployment. Git has its manifests, but no agent yet.
    fn new(setup: Setup) -> Self {
        let mut source = SourceOptions::unrestricted("main", "prod");
        source.rules = Rules { adopt_kinds: vec![KindRule::Any], ..Rules::default() };
        let simulation = Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![source]);
        simulation.cluster.set_pod_script(Box::new(move |_, template| match template.to_string().contains("broken") {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(setup.startup),
        }));
        simulation.set_mesh("prod", setup.routing.contains("mesh"));
        let cluster = Arc::clone(&simulation.cluster);
        simulation.metrics.set_script(Box::new(move |request| {
            let values = read_by(&cluster, &candidate_deployment(NAME))?.ok_or("there is no candidate")?;
            let value = f64::from(u8::from(is_good(&values) == (request.target.metric != "errors")));
            Ok(MeasuredValue { value: MetricValue::new(value).unwrap(), warnings: Vec::new() })
        }));
        let mut files = vec![setup.file(0, "good"), setup.file(1, "good")];
        files.extend([("prod/service.yaml", SERVICE.to_owned()), ("prod/budget.yaml", BUDGET.to_owned())]);
        files.extend(setup.is_autoscaled.then(|| ("prod/autoscaler.yaml", AUTOSCALER.to_owned())));
        let objects = files.iter().map(|(_, text)| Object::from_value(serde_saphyr::from_str(text).unwrap()).unwrap());
        let originals = objects.map(|object| simulation.cluster.create("kubectl", &object).unwrap()).collect();
        let (is_agent_in_git, deleted, has_live_agent, releases, logged_writes) = Default::default();
        let trial = Trial::without_faults(simulation);
        let mut run =
            Self { trial, setup, originals, is_agent_in_git, deleted, has_live_agent, releases, logged_writes };
        run.run_for(SignedDuration::from_mins(1)).unwrap();
        files.push(("prod/quality.yaml", TEMPLATE.to_owned()));
        run.push(&format!("begin with {setup:?}"), files);
        run
    }

    fn cluster(&self) -> &SimulatedCluster {
        &self.trial.simulation.cluster
    }

    fn live_agent(&self) -> Option<Arc<Object>> {
        self.cluster().live(&ObjectKey::agent(&agent(NAME)))
    }

    fn stable(&self) -> Result<Values, String> {
        read_by(self.cluster(), &stable_deployment(NAME))?.ok_or_else(|| "the Deployment is deleted".to_owned())
    }

    /// Commits `files`, with or without the agent.
    fn push(&mut self, message: &str, files: impl IntoIterator<Item = (&'static str, String)>) {
        self.trial.log(&format!("person: {message}"));
        let mut edits =
            BTreeMap::from([(TreePath::new(AGENT), self.is_agent_in_git.then(|| self.setup.agent().into()))]);
        edits.extend(files.into_iter().map(|(path, text)| (TreePath::new(path), Some(text.into_bytes()))));
        self.trial.simulation.push(message, edits);
    }

    /// Nothing tests what git has at an adoption or after a release, so the person returns to stable.
    fn set_agent_in_git(&mut self, is_in_git: bool) -> Result<(), String> {
        self.is_agent_in_git = is_in_git;
        self.deleted.extend(self.live_agent().and_then(|live| live.uid()));
        let stable = self.stable()?;
        let message = format!("{} the agent, with {stable:?}", if is_in_git { "add" } else { "remove" });
        self.push(&message, [0, 1].map(|index| self.setup.file(index, &stable[index])));
        Ok(())
    }

    /// Whether the adoption is complete, so that each edit is tested.
    fn is_guarded(&self) -> bool {
        let is_current = self.live_agent().and_then(|live| live.uid()).is_some_and(|uid| !self.deleted.contains(&uid));
        self.is_agent_in_git && is_current && !state(self.cluster(), &agent(NAME)).proven.is_empty()
    }

    fn adopt_and_release_during_a_rollout(&mut self) -> Result<(), String> {
        self.set_agent_in_git(true)?;
        self.run_for(SignedDuration::from_mins(1))?;
        self.check_adopted()?;
        self.push("edit", [0, 1].map(|index| self.setup.file(index, "good-2")));
        self.run_for(SignedDuration::from_secs(30))?;
        ensure(self.cluster().live(&candidate_deployment(NAME)).is_some(), || "no rollout has started".to_owned())?;
        self.set_agent_in_git(false)?;
        self.run_for(SignedDuration::from_mins(2))?;
        self.check_released()
    }

    fn with_faults(&mut self, random: &mut SeededRandom) -> Result<(), String> {
        self.trial.begin_faults(random);
        for turn in 0..100 + random.below(100) {
            match random.below(100) {
                0..20 if !self.is_agent_in_git => self.set_agent_in_git(true)?,
                0..4 => self.set_agent_in_git(false)?,
                4..18 => {
                    let index = pick(random, 2);
                    let quality =
                        if self.is_guarded() { ["good", "good", "bad", "broken"][pick(random, 4)] } else { "good" };
                    let value = format!("{quality}-{turn}");
                    self.push(&format!("{value} in {}", VERSIONED[index].0), [self.setup.file(index, &value)]);
                }
                20..23 => self.trial.restart(),
                23 => {
                    self.trial.log("person: kubectl delete agentruntime");
                    self.cluster().delete_by_hand("kubectl", &ObjectKey::agent(&agent(NAME)));
                }
                _ => self.run_for(SignedDuration::from_secs([1, 15, 30][pick(random, 3)]))?,
            }
        }
        Ok(())
    }

    /// Ends all faults. An agent in git must come to rest, and its removal must leave nothing behind.
    fn recover(&mut self) -> Result<(), String> {
        self.trial.end_faults();
        self.run_for(SignedDuration::from_mins(30))?;
        if self.is_agent_in_git {
            self.check_adopted()?;
            self.check_resync_writes_nothing()?;
        }
        self.set_agent_in_git(false)?;
        self.run_for(SignedDuration::from_mins(10))?;
        self.check_released()?;
        self.check_resync_writes_nothing()
    }

    fn status(&self) -> Value {
        json!(self.live_agent().as_ref().map(|live| live.at("/status")))
    }

    fn check_only_stable_runs(&self) -> Result<(), String> {
        let pods = self.cluster().pods();
        let are_stable = pods.iter().all(|pod| pod.is_available && pod.deployment.name == NAME);
        ensure(are_stable && pods.len() as u64 == self.setup.replicas, || {
            format!("{pods:?} at rest: {}", self.status())
        })
    }

    /// Serin manages the objects, and git has exactly what stable runs.
    fn check_adopted(&self) -> Result<(), String> {
        let Simulation { repository, branch, .. } = &self.trial.simulation;
        let files = repository.files(&repository.tip(branch).unwrap());
        for (index, value) in self.stable()?.iter().enumerate() {
            let (path, text) = self.setup.file(index, value);
            let in_git = String::from_utf8_lossy(&files[&TreePath::new(path)]);
            ensure(in_git == text, || format!("stable has {value}, and git has {in_git}{}", self.status()))?;
        }
        for key in self.originals.iter().map(|it| it.key()).filter(|key| key.kind != Kind::CONFIG_MAP) {
            let is_adopted = self.cluster().live(&key).unwrap().label("serin.dev/agent") == Some(NAME);
            ensure(is_adopted, || format!("{key} is not adopted: {}", self.status()))?;
        }
        self.check_only_stable_runs()
    }

    /// The objects are as the team had them, apart from the pod template.
    fn check_released(&self) -> Result<(), String> {
        let is_synced = |live: &Object| live.is_of(&Kind::ROLLOUT_ANALYSIS) || live.name() == "prompt";
        for live in self.cluster().all_objects().iter().filter(|live| live.namespace() == "prod" && !is_synced(live)) {
            let original = self.originals.iter().find(|it| it.key() == live.key());
            let original = original.ok_or_else(|| format!("{} is left: {}", live.key(), self.status()))?;
            let is_restored = live.is_of(&Kind::DEPLOYMENT) || live.at("/spec") == original.at("/spec");
            ensure(is_restored && live.label("serin.dev/agent").is_none(), || format!("not released: {live:?}"))?;
        }
        self.check_only_stable_runs()
    }
}

impl Search for Run {
    fn trial(&mut self) -> &mut Trial {
        &mut self.trial
    }

    /// No object of the team is replaced, all traffic reaches a pod, and stable is a good version.
    fn check(&mut self) -> Result<(), String> {
        let writes = self.cluster().write_log().split_off(self.logged_writes);
        self.logged_writes += writes.len();
        self.trial.trace.extend(writes.iter().map(|write| format!("    {:?} {}", write.verb, write.key)));
        let has_live_agent = self.live_agent().is_some();
        self.releases += usize::from(std::mem::replace(&mut self.has_live_agent, has_live_agent) && !has_live_agent);

        let cluster = self.cluster();
        for original in &self.originals {
            let uid = cluster.live(&original.key()).and_then(|live| live.uid());
            ensure(uid == original.uid(), || format!("{} was deleted", original.key()))?;
        }
        let pods = cluster.pods();
        for (service, subset) in destinations(cluster) {
            let key = ObjectKey::new(Kind::SERVICE, "prod", service.as_str().unwrap());
            let live = cluster.live(&key).ok_or_else(|| format!("a route sends traffic to the deleted {key}"))?;
            let tracks = [&live.at("/spec/selector").unwrap()[TRACK], &subset].map(Value::as_str);
            let is_endpoint =
                |pod: &PodView| tracks.iter().all(|track| track.is_none() || pod.track.as_deref() == *track);
            ensure(pods.iter().any(|pod| pod.is_available && is_endpoint(pod)), || {
                format!("traffic goes to the track {tracks:?} of {key}, which has none of {pods:?}")
            })?;
        }
        read_by(cluster, &candidate_deployment(NAME))?;
        let stable = self.stable()?;
        ensure(is_good(&stable), || format!("stable has {stable:?}"))
    }
}
