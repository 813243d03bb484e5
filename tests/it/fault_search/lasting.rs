//! A fault that never heals, after the system has come to rest. It must be shown, and must not keep
//! the agent of another namespace from its rollout.

use std::sync::{Arc, Mutex};

use jiff::{SignedDuration, Timestamp};
use serin_base::ids::{AgentKey, BranchName, TreePath};
use serin_base::object::{Kind, ObjectKey, Part};
use serin_cluster::ClusterError;
use serin_cluster::simulated::{ClusterFault, PodCount, Verb};
use serin_controller::simulation::Simulation;
use serin_engine::ClusterManifest;
use serin_engine::stored::read_document;
use serin_io::clock::Clock;
use serin_report::status_branch::status_path;
use serin_report::{AgentHealth, AgentStatus};

use super::at_rest::stable_deployment;
use super::invariants::{manifest, state, total_replicas};
use super::trial::pick;
use serin_test_support::random::SeededRandom;

/// The words of whoever refuses.
const WORDS: &str = "nevermore";

/// Longer than a resync, and than the rollout of the neighbour.
const DURATION: SignedDuration = SignedDuration::from_mins(15);

/// The minute of the rule, a retry, and the interval of the status branch.
const UNTIL_SHOWN: SignedDuration = SignedDuration::from_mins(3);

/// Pushes the agent of the other source, with the rollout of a version.
pub(super) fn push_neighbour(simulation: &Simulation, version: u32) {
    let pack = |version: u32| {
        format!(
            "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{name: p{version}, namespace: base}}\n\
             spec: {{packName: p, version: {version}.0.0, source: {{type: configmap, configMapRef: {{name: c}}}}}}\n"
        )
    };
    let agent = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\n\
         metadata: {{name: neighbour, namespace: base, annotations: {{serin.dev/on-edit: rollout}}}}\n\
         spec:\n  facades: [{{type: websocket}}]\n  promptPackRef: {{name: p, version: {version}.0.0}}\n  \
         rollout: {{steps: [{{setWeight: 100}}], trafficRouting: {{}}}}\n"
    );
    let text = agent + &pack(1) + &pack(2);
    simulation.repository.person("A Neighbour").write(&simulation.branch, "base/all.yaml", &text);
}

/// Begins a random fault. Returns its description, and the times of the first and the last call
/// that it has refused.
pub(super) fn begin(simulation: &Simulation, random: &mut SeededRandom, name: &str) -> (String, Refusals) {
    let refusals = Refusals::default();
    if random.is_in_percent(10) {
        simulation.cluster.fail_pods(&stable_deployment(name), PodCount::AtMost(1));
        return ("a pod of stable fails".to_owned(), refusals);
    }
    let needed = [Kind::DEPLOYMENT, Kind::SERVICE, Kind::ROLE, Kind::PROMPT_PACK, Kind::AGENT_ROLLOUT];
    let others =
        [Kind::AGENT_RUNTIME, Kind::CONFIG_MAP, Kind::POD_DISRUPTION_BUDGET, Kind::VIRTUAL_SERVICE, Kind::HTTP_ROUTE];
    let kinds = [&needed[..], &others].concat();
    let kind = kinds[pick(random, kinds.len())].clone();
    let calls = ["writes", "writes", "status", "reads"][pick(random, if needed.contains(&kind) { 4 } else { 3 })];
    let (key, why) = (ObjectKey::new(kind.clone(), "prod", name), WORDS.to_owned());
    let error = match random.below(4) {
        0 => ClusterError::Unavailable { why: format!("500 InternalError: failed calling webhook: {why}") },
        1 => ClusterError::Unavailable { why },
        2 if calls != "reads" => ClusterError::Invalid { key, why },
        _ => ClusterError::Forbidden { verb: "use", kind: kind.clone(), namespace: "prod".to_owned(), why },
    };
    let description = format!("{calls} of {kind} fail: {error}");
    let (noted, clock) = (refusals.clone(), Arc::clone(&simulation.clock));
    simulation.cluster.inject_faults(Box::new(move |call| {
        let is_meant = match call.verb {
            Verb::Apply(_, Part::Status) => calls != "reads",
            Verb::Apply(..) | Verb::Patch | Verb::Delete => calls == "writes",
            Verb::Get | Verb::List => calls == "reads",
            _ => false,
        };
        if !is_meant || call.key.kind != kind || call.key.namespace != "prod" {
            return ClusterFault::None;
        }
        noted.0.lock().unwrap().push(clock.now());
        ClusterFault::FailBefore(error.clone())
    }));
    (description, refusals)
}

/// When a fault has refused calls.
#[derive(Clone, Default)]
pub(super) struct Refusals(Arc<Mutex<Vec<Timestamp>>>);

impl Refusals {
    /// Whether Serin has tried in vain in each of the last minutes.
    fn go_on(&self, now: Timestamp) -> bool {
        let times = self.0.lock().unwrap();
        (0..UNTIL_SHOWN.as_mins()).all(|minute| times.iter().any(|at| now.duration_since(*at).as_mins() == minute))
    }
}

/// Lets time pass, and checks what the status branch says. Returns whether the fault still has an
/// effect.
pub(super) fn check(simulation: &mut Simulation, refusals: &Refusals, has_neighbour: bool) -> Result<bool, String> {
    simulation.resync();
    simulation.run_until(simulation.clock.now() + DURATION);
    let Simulation { cluster, repository, branch, clock, .. } = &*simulation;
    let tip = repository.tip(&BranchName::new("serin/status/simulation"));
    let files = tip.map(|tip| repository.files(&tip)).unwrap_or_default();
    let status =
        |agent: &AgentKey| files.get(&status_path(agent)).map(|file| read_document::<AgentStatus>(file).unwrap());
    let page = files.get(&TreePath::new("README.md")).map(|page| String::from_utf8_lossy(page)).unwrap_or_default();
    let neighbour = status(&AgentKey::new("base", "neighbour")).map(|it| (it.health(), it.stable_version));
    if has_neighbour && neighbour != Some((AgentHealth::Healthy, Some("2.0.0".to_owned()))) {
        return Err(format!("the fault holds the agent of another source:\n{page}"));
    }
    let goes_on = refusals.go_on(clock.now());
    if goes_on && !page.contains(WORDS) {
        return Err(format!("the fault is not shown:\n{page}"));
    }
    let Some(manifest) = repository.tip(branch).and_then(|tip| manifest(repository, &tip)) else { return Ok(goes_on) };
    let key = manifest.agent_key();
    if status(&key).is_none_or(|status| status.health() != AgentHealth::Healthy) {
        return Ok(goes_on);
    }
    let wanted = ClusterManifest::of(manifest, &state(cluster, &key)).object;
    let live = cluster.live(&ObjectKey::agent(&key)).ok_or("a healthy agent does not exist")?;
    let pods: Vec<_> = cluster.pods().into_iter().filter(|pod| pod.deployment.name.starts_with(&key.name)).collect();
    let digest = state(cluster, &key).stable.map(|stable| stable.digest.to_string());
    let is_as_in_git = ["promptPackRef", "rollout", "runtime"]
        .map(|field| format!("/spec/{field}"))
        .iter()
        .all(|it| wanted.at(it) == live.at(it))
        && Some(pods.len() as u64) == total_replicas(cluster, &key)
        && pods.iter().all(|pod| pod.is_available && pod.version_digest == digest);
    if is_as_in_git { Ok(goes_on) } else { Err(format!("the agent is Healthy, and does not run as git says:\n{page}")) }
}
