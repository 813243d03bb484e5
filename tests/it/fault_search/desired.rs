//! The agent as people want it, and its files.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use serin_base::ids::{BranchName, TreePath};
use serin_git::simulated::SimulatedRepository;

use super::people::is_good;
use super::trial::pick;
use serin_test_support::random::SeededRandom;

/// The names that people give to the agent.
pub(super) const NAMES: [&str; 2] = ["agent", "helper"];

/// The files in which people keep its manifest.
pub(super) const FILES: [&str; 2] = ["prod/agent.yaml", "prod/team/agent.yaml"];

/// How people want the traffic to be split: not at all, by Serin, or by their own routes, of Istio
/// or of a gateway.
pub(super) const ROUTINGS: [&str; 6] = [
    "",
    "    trafficRouting: {}\n",
    "    trafficRouting: {istio: {virtualService: {name: web, routes: [chat]}, destinationRule: {name: web, \
     stableSubset: stable, candidateSubset: canary}}}\n    stickySession: {hashOn: x-user}\n",
    "    trafficRouting: {previewHeader: {name: x-try, value: it}}\n    stickySession: {hashOn: x-user, pinVersion: true}\n",
    "    trafficRouting: {gateway: {parentRefs: [{name: edge}]}}\n",
    "    trafficRouting: {gateway: {httpRoute: {name: web, copyNamedRules: true}},\n      \
     previewHeader: {name: x-try, value: it}}\n    stickySession: {hashOn: x-user, pinVersion: true}\n",
];

/// What the pods run: Omnia's images, the same with a sign-in, or a container of the user. A change
/// replaces the pods of both versions.
const PODS: [&str; 3] = [
    "  facades: [{type: websocket}]\n",
    "  facades: [{type: websocket}]\n  externalAuth: {edgeTrust: {}}\n",
    "  facades: [{type: custom}]\n  framework: {type: custom, image: own, standalone: {healthPath: /up}}\n",
];

/// The tags of the images that people try.
const IMAGES: [&str; 5] = ["1", "2", "3", CRASHING, WRONG];

/// Pods with this image never become ready.
pub(super) const CRASHING: &str = "crashing";

/// Pods with this image answer badly.
pub(super) const WRONG: &str = "wrong";

/// The value of a variable, which must stay out of commit messages and the status branch.
pub(super) const SECRET: &str = "hunter2";

const BACKGROUND: &str = "    backgroundAnalysis: [{templateName: quality}]\n";

/// With all defaults of the CRD, so that the live object has the same fields.
const AUTOSCALING: &str = "    autoscaling: {enabled: true, type: hpa, minReplicas: 1, maxReplicas: 8, \
    scaleDownStabilizationSeconds: 300, targetCPUUtilizationPercentage: 90, targetMemoryUtilizationPercentage: 70}\n";

/// The agent as people want it.
#[derive(Clone, Debug)]
pub(super) struct DesiredAgent {
    pub(super) file: &'static str,
    pub(super) name: &'static str,
    pub(super) version: String,
    pub(super) candidate: Option<String>,
    pub(super) replicas: u64,
    pub(super) is_autoscaled: bool,
    pub(super) steps: Vec<Value>,
    pub(super) routing: &'static str,
    pub(super) pods: &'static str,
    pub(super) is_automatic: bool,
    pub(super) cooldown: &'static str,
    /// Whether new versions of the pack become the candidate.
    pub(super) has_trigger: bool,
    pub(super) note: u64,
    /// Whether an edit of the version is rolled out.
    pub(super) rolls_out_edits: bool,
    /// The tag of its image, if edits of that are rolled out too.
    pub(super) image: Option<&'static str>,
    /// Whether it has a background analysis.
    pub(super) is_watched: bool,
    /// The rollout and the step whose pause they have ended.
    pub(super) resumed: Option<String>,
}

impl DesiredAgent {
    pub(super) fn first(random: &mut SeededRandom) -> Self {
        let rolls_out_edits = random.is_in_percent(60);
        let image = (rolls_out_edits && random.is_in_percent(60)).then_some(IMAGES[0]);
        Self {
            file: FILES[0],
            name: NAMES[0],
            version: "1.0.0".into(),
            candidate: None,
            replicas: [1, 2, 3, 4, 5, 10][pick(random, 6)],
            is_autoscaled: random.is_in_percent(20),
            steps: steps(random),
            routing: ROUTINGS[[0, 1, 1, 1, 2, 3, 4, 5][pick(random, 8)]],
            pods: pods(random, image),
            is_automatic: random.is_in_percent(60),
            cooldown: ["0s", "30s", "5m"][pick(random, 3)],
            has_trigger: random.is_in_percent(30),
            note: 0,
            rolls_out_edits,
            image,
            is_watched: random.is_in_percent(30),
            resumed: None,
        }
    }

    /// The agent in the newest commit, which may be one of Serin. `None`: its manifest was deleted.
    pub(super) fn read(&self, repository: &SimulatedRepository, branch: &BranchName) -> Option<Self> {
        let files = repository.files(&repository.tip(branch)?);
        let (file, text) = manifest_file(&files)?;
        let text = String::from_utf8(text.to_vec()).ok()?;
        let versions: Vec<&str> = text.lines().filter_map(|line| line.trim().strip_prefix("version: ")).collect();
        let has_candidate = text.contains("    candidate:");
        let value = |name: &str| text.lines().find_map(|line| line.trim().strip_prefix(name)).map(str::to_owned);
        let name = value("name: ")?;
        let steps = text.lines().filter_map(|line| serde_json::from_str(line.strip_prefix("      - ")?).ok()).collect();
        Some(Self {
            file,
            name: NAMES.into_iter().find(|known| *known == name)?,
            version: (*versions.first()?).to_owned(),
            candidate: if has_candidate { versions.get(1).map(|version| (*version).to_owned()) } else { None },
            replicas: value("replicas: ")?.parse().ok()?,
            is_autoscaled: text.contains(AUTOSCALING),
            steps,
            routing: ROUTINGS.into_iter().rfind(|routing| text.contains(routing)).unwrap_or_default(),
            pods: PODS.into_iter().rfind(|pods| text.contains(pods))?,
            is_automatic: value("mode: ")?.as_str() == "automatic",
            cooldown: self.cooldown,
            has_trigger: self.has_trigger,
            note: self.note,
            rolls_out_edits: text.contains("serin.dev/on-edit: rollout"),
            image: IMAGES.into_iter().find(|tag| text.contains(&format!("image: bot:{tag} "))),
            is_watched: text.contains(BACKGROUND),
            resumed: text
                .split_once("serin.dev/resume: ")
                .map(|(_, rest)| rest.split([',', '}']).next().unwrap().into()),
        })
    }

    /// Sets the version to roll out: as the candidate, or as an edit of the spec. Returns a
    /// description.
    pub(super) fn try_version(&mut self, version: String, random: &mut SeededRandom) -> String {
        if self.image.is_some() && random.is_in_percent(50) {
            self.image = Some(IMAGES[pick(random, IMAGES.len())]);
            if random.is_in_percent(60) {
                return format!("image {:?}", self.image);
            }
        }
        if self.rolls_out_edits && random.is_in_percent(70) {
            self.version = version;
            return format!("edit to {}, image {:?}", self.version, self.image);
        }
        self.candidate = Some(version);
        format!("candidate {:?}, image {:?}", self.candidate, self.image)
    }

    /// Whether a first deployment of it gets its pods.
    pub(super) fn starts(&self) -> bool {
        is_good(&self.version) && self.image != Some(CRASHING)
    }

    pub(super) fn manifest(&self) -> String {
        let steps: String = self.steps.iter().map(|step| format!("      - {step}\n")).collect();
        let candidate = self.candidate.as_ref().map_or_else(String::new, |version| {
            format!("    candidate:\n      promptPackRef:\n        name: pack # theirs\n        version: {version}\n")
        });
        let (routing, pods) = (self.routing, self.pods);
        let autoscaling = if self.is_autoscaled { AUTOSCALING } else { "" };
        let on_edit = match (self.rolls_out_edits, self.image) {
            (false, _) => "",
            (true, None) => ", serin.dev/on-edit: rollout",
            (true, Some(_)) => ", serin.dev/on-edit: rollout-all",
        };
        let image = self.image.map_or_else(String::new, |tag| {
            format!("  framework:\n    type: promptkit\n    image: bot:{tag} # renovate\n  podOverrides: {{extraEnv: [{{name: A, value: {SECRET}}}]}}\n")
        });
        let background = if self.is_watched { BACKGROUND } else { "" };
        let resumed = self.resumed.as_ref().map_or_else(String::new, |value| format!(", serin.dev/resume: {value}"));
        let mode = if self.is_automatic { "automatic" } else { "manual" };
        let trigger = if self.has_trigger { "    trigger: {promptPackChannel: stable}\n" } else { "" };
        format!(
            "# note {}\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: {}\n  namespace: prod\n  \
             annotations: {{serin.dev/progress-deadline: 2m{on_edit}{resumed}}}\nspec:\n{pods}{image}  promptPackRef:\n    \
             name: pack\n    version: {}\n  runtime:\n    replicas: {}\n{autoscaling}  rollout:\n{candidate}{routing}{trigger}{background}    rollback:\n      \
             mode: {mode}\n      cooldown: {}\n    steps:\n{steps}",
            self.note, self.name, self.version, self.replicas, self.cooldown,
        )
    }

    /// The routes of the user, which send traffic to the agent.
    pub(super) fn routes(&self) -> String {
        ROUTES.replace("AGENT", self.name)
    }
}

const ROUTES: &str = r"
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web, namespace: prod}
spec:
  hosts: [web]
  http:
  - name: chat
    route:
    - {destination: {host: AGENT, subset: stable}, weight: 100}
    - {destination: {host: AGENT, subset: canary}, weight: 0}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web, namespace: prod}
spec:
  host: AGENT
  trafficPolicy: {loadBalancer: {simple: RANDOM}}
  subsets:
  - {name: stable, labels: {omnia.altairalabs.ai/track: stable}}
  - {name: canary, labels: {omnia.altairalabs.ai/track: canary}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: prod}
spec:
  parentRefs: [{name: edge}]
  rules: [{backendRefs: [{name: AGENT, port: 8080, weight: 1}]}]
";

/// The file with the manifest of the agent.
pub(super) fn manifest_file(files: &BTreeMap<TreePath, Arc<[u8]>>) -> Option<(&'static str, &Arc<[u8]>)> {
    FILES.into_iter().find_map(|file| Some((file, files.get(&TreePath::new(file))?)))
}

/// An agent with an `image` keeps Omnia's containers.
pub(super) fn pods(random: &mut SeededRandom, image: Option<&str>) -> &'static str {
    PODS[pick(random, PODS.len() - usize::from(image.is_some()))]
}

pub(super) fn steps(random: &mut SeededRandom) -> Vec<Value> {
    let tests = [json!({"setWeight": 0}), json!({"analysis": {"templateName": "smoke"}})];
    let mut steps = if random.is_in_percent(25) { tests.to_vec() } else { Vec::new() };
    for _ in 0..=random.below(3) {
        let weight = [0, 10, 25, 50, 75, 100][pick(random, 6)];
        steps.push(json!({"setWeight": weight}));
        let duration = ["10s", "1m", "5m"][pick(random, 3)];
        match random.below(8) {
            0..3 => steps.push(json!({"pause": {"duration": duration}})),
            3 => steps.push(json!({"analysis": {"templateName": "quality"}})),
            4 => steps.push(json!({"pause": {}})),
            5 if weight == 0 => steps.push(tests[1].clone()),
            _ => {}
        }
    }
    if random.is_in_percent(70) {
        steps.push(json!({"setWeight": 100}));
    }
    steps
}
