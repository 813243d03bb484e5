//! Upgrades in mid-rollout with `workloadRef`, content copies, pod records and a Helm source.

#[path = "../../it/releases/fixtures.rs"]
pub(super) mod fixtures;
#[path = "../../it/releases/snapshot.rs"]
mod snapshot;

mod followed;
mod stored_fields;

use std::path::Path;

use jiff::Timestamp;

use super::content::{MODEL, PROMPT, SETTINGS, TOOLS, model, prompt, reader, settings, tools};
use super::*;
use serin_cluster::simulated::PodBehaviour;
use serin_manifest::{ChartSettings, Recipe};
use snapshot::Snapshot;

const KINDS: [Kind; 10] = [
    Kind::AGENT_RUNTIME,
    Kind::AGENT_ROLLOUT,
    Kind::DEPLOYMENT,
    Kind::SERVICE,
    Kind::HORIZONTAL_POD_AUTOSCALER,
    Kind::POD_DISRUPTION_BUDGET,
    Kind::CONFIG_MAP,
    Kind::PROMPT_PACK,
    Kind::PROVIDER,
    Kind::TOOL_REGISTRY,
];

/// An image and a prompt.
type Release = [&'static str; 2];

const FIRST: Release = ["bot:1", "brief"];

/// Agents with a `workloadRef`: the name, the weight, the edit, and the release at the end. The
/// rollouts of the first two end before the upgrade.
const AGENTS: [(&str, u8, Release, Release); 6] = [
    ("promoted", 50, ["bot:2", "kind"], ["bot:2", "kind"]),
    ("rejected", 50, ["unready:2", "rude"], FIRST),
    ("image", 50, ["bot:2", "brief"], ["bot:2", "brief"]),
    ("prompt", 0, ["bot:1", "kind"], ["bot:1", "kind"]),
    ("failing", 50, ["unready:2", "rude"], FIRST),
    ("unstable", 50, ["crashing:2", "brief"], FIRST),
];

/// The file that Serin may not change until after the upgrade.
const REJECTED: &str = "prod/agents/rejected.yaml";

const MANIFESTS: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: NAME, annotations: {serin.dev/progress-deadline: 4m}}
spec:
  workloadRef: {kind: Deployment, name: NAME}
  rollout: {preset: safe, steps: [{setWeight: WEIGHT}, {pause: {duration: 5m}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  replicas: 2
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME, app.kubernetes.io/managed-by: Helm}}
    spec:
      automountServiceAccountToken: false
      containers:
        - name: bot
          image: IMAGE
          ports: [{name: http, containerPort: 8000, protocol: TCP}]
          envFrom: [{configMapRef: {name: NAME}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: NAME}
data:
  PROMPT: TEXT
---
apiVersion: v1
kind: Service
metadata: {name: NAME, labels: {app.kubernetes.io/managed-by: Helm}}
spec: {selector: {app: NAME}, ports: [{port: 80, targetPort: http}]}
";

const SCALING: &str = "\
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: load}
spec: {minReplicas: 2, maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: image}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: budget}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: image}}}
";

fn manifests(name: &str, weight: u8, [image, text]: [&str; 2]) -> String {
    MANIFESTS.replace("NAME", name).replace("WEIGHT", &weight.to_string()).replace("IMAGE", image).replace("TEXT", text)
}

/// An empty simulation in which the images `unready` and `crashing` fail.
fn with_failing_images(start: Timestamp, options: SourceOptions) -> AgentTest {
    let test = AgentTest(Simulation::new(start, vec![options]));
    test.cluster.set_pod_script(Box::new(|_, template| match template.to_string().contains("unready:") {
        true => PodBehaviour::NeverReady,
        false => PodBehaviour::ReadyAfter(SignedDuration::ZERO),
    }));
    test.add_pod_fault("crashing:", json!({"failure": "crash", "failsAfter": 30}));
    test
}

/// How the agents are written in git.
#[derive(Clone, Copy, PartialEq)]
enum Layout {
    Plain,
    /// A chart with one values file for each agent.
    Chart,
}

impl Layout {
    fn directory(self) -> &'static str {
        match self {
            Self::Plain => "workloads",
            Self::Chart => "chart",
        }
    }

    /// The path and the text of the file that selects the release of an agent.
    fn file(self, name: &str, weight: u8, [image, text]: Release) -> (String, String) {
        let text = match self {
            Self::Plain => manifests(name, weight, [image, text]),
            Self::Chart => format!("{name}:\n  image: {image}\n  prompt: {text}\n"),
        };
        (format!("prod/agents/{name}.yaml"), text)
    }

    fn simulation(self, start: Timestamp) -> AgentTest {
        let mut options = SourceOptions::unrestricted("main", "prod");
        options.rules.default_namespace = "prod".to_owned();
        let chart = (self == Self::Chart).then(|| ChartSettings {
            values_files: AGENTS.map(|(name, ..)| format!("agents/{name}.yaml")).into(),
            kube_version: "1.33.0".to_owned(),
            ..ChartSettings::default()
        });
        options.rules.build = chart.map(Recipe::Helm);
        with_failing_images(start, options)
    }

    fn stop_in_mid_rollout(self) -> AgentTest {
        let mut test = self.simulation("2026-01-01T00:00:00Z".parse().unwrap());
        let standalone = reader("standalone", "safe")
            .replace("{type: websocket}", "{type: custom, port: 8080}")
            .replace("'bot:1'", "'bot:1', standalone: {healthPath: /healthz}");
        test.write("prod/readers.yaml", &[pack("prod", "1.0.0"), reader("omnia", "safe"), standalone].join("---\n"));
        test.write("prod/scaling.yaml", SCALING);
        if self == Self::Chart {
            test.write("prod/chart/Chart.yaml", "{apiVersion: v2, name: bots, version: 1.0.0}\n");
            for (name, weight, ..) in AGENTS {
                let [image, text] = ["image", "prompt"].map(|key| format!("{{{{ .Values.{name}.{key} }}}}"));
                test.write(&format!("prod/chart/templates/{name}.yaml"), &manifests(name, weight, [&image, &text]));
            }
        }
        let release = |test: &AgentTest, name, weight, release| {
            let (path, text) = self.file(name, weight, release);
            test.write(&path, &text);
        };
        let content = |text: &str, number: u32| {
            let (name, level) = (format!("small-{number}"), number.to_string());
            [(PROMPT, prompt(text)), (MODEL, model(&name)), (SETTINGS, settings(&level)), (TOOLS, tools(number))]
        };
        AGENTS.iter().for_each(|(name, weight, ..)| release(&test, name, *weight, FIRST));
        test.push_files(&content("Be brief.", 1));

        test.repository.refuse_changes_of(REJECTED);
        AGENTS[..2].iter().for_each(|(name, weight, edit, _)| release(&test, name, *weight, *edit));
        test.fetch();
        test.run_for(400);
        AGENTS[2..].iter().for_each(|(name, weight, edit, _)| release(&test, name, *weight, *edit));
        test.push_files(&content("Be kind.", 2));
        test.run_for(30);
        test
    }

    fn check_what_this_version_writes(self) {
        for (name, text) in Snapshot::of(&self.stop_in_mid_rollout(), &KINDS).to_files() {
            fixtures::check_or_update(&format!("{}/{name}", self.directory()), &text);
        }
    }

    fn check_upgrades(self) {
        let releases = Vec::from_iter(fixtures::releases_with(self.directory()));
        assert!(releases.iter().any(|release| release.ends_with("0.3.0")));
        for release in releases {
            let snapshot = Snapshot::read(&release.join(self.directory()));
            let mut test = self.simulation(snapshot.stopped_at());
            snapshot.restore(&test);
            test.repository.refuse_changes_of(REJECTED);
            test.upgrade_from(&release);

            // Too short for a pause or a progress deadline that starts again.
            test.repository.allow_all_changes();
            test.run_for(225);
            assert_eq!(test.commits("roll back"), 3, "{}", release.display());
            for (name, weight, _, end) in AGENTS {
                let (path, text) = self.file(name, weight, end);
                assert_eq!(test.in_git(&path), text);
                assert_eq!(test.pods_of(name).split_once(' ').unwrap().1, end.join(" "), "{name}");
            }
            assert_eq!(test.read_by("omnia"), "Be kind. small-2 level=2 http://tools/2");
            test.run_for(120);
            for name in AGENTS.map(|(name, ..)| name).iter().chain(&["omnia", "standalone"]) {
                let state = test.live(Kind::AGENT_ROLLOUT, name).unwrap();
                assert_eq!((state.integer("/status/startedRollouts"), state.at("/status/active")), (Some(1), None));
                assert_eq!(test.live(Kind::DEPLOYMENT, &format!("{name}-canary")), None);
            }
        }
    }
}

impl AgentTest {
    /// Starts this version on what a release has left, and checks that nothing changes.
    fn upgrade_from(&mut self, release: &Path) {
        self.follow();
        let before = self.kept_by_upgrades();
        let tip = self.repository.tip(&self.branch);
        self.restart();
        self.run_for(5);
        assert_eq!(self.repository.tip(&self.branch), tip, "{}", release.display());
        let after = self.kept_by_upgrades();
        assert_eq!(Vec::from_iter(after.keys()), Vec::from_iter(before.keys()), "{}", release.display());
        for (key, mut fields) in before {
            // Up to 0.5.0, only the active rollout has the number of passed steps.
            let passed = "/3/3/version/passedSteps";
            if fields.pointer(passed).is_none() && after[&key].pointer(passed).is_some() {
                fields[3][3]["version"]["passedSteps"] = fields[3][0]["stepsDone"].clone();
            }
            assert_eq!(after[&key], fields, "{}: {key}", release.display());
        }
    }

    /// The specs and data of all objects, and the state of the rollouts.
    fn kept_by_upgrades(&self) -> BTreeMap<ObjectKey, Value> {
        // Restored pods are new, so only the start of their instability stays the same.
        let state = ["active", "proven", "rejected", "followed", "pods/suspended", "pods/candidate/instability/since"];
        let fields = |object: &Object| {
            let status = object.at("/status").filter(|_| object.is_of(&Kind::AGENT_ROLLOUT));
            let status = json!(status.map(|status| serin_engine::stored::read_status(status, object).unwrap()));
            let state = state.map(|field| status.pointer(&format!("/{field}")).cloned());
            json!([object.at("/metadata/uid"), object.at("/spec"), object.at("/data"), state])
        };
        let objects = self.cluster.all_objects().into_iter().filter(|object| KINDS.contains(&object.kind()));
        objects.map(|object| (object.key(), fields(&object))).collect()
    }
}

#[test]
fn the_workload_files_of_this_version_are_what_it_writes() {
    Layout::Plain.check_what_this_version_writes();
}

#[test]
#[ignore = "needs helm"]
fn the_chart_files_of_this_version_are_what_it_writes() {
    Layout::Chart.check_what_this_version_writes();
}

#[test]
#[ignore = "slow"]
fn an_upgrade_keeps_workloads_and_content_copies_and_finishes_their_rollouts() {
    Layout::Plain.check_upgrades();
}

#[test]
#[ignore = "needs helm"]
fn an_upgrade_keeps_the_objects_of_a_chart_and_reverts_its_values() {
    Layout::Chart.check_upgrades();
}
