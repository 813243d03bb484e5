//! Upgrades: this version continues the rollouts of earlier releases.
//!
//! `tests/fixtures/releases/<version>` has what a release leaves behind when it stops in the middle
//! of several rollouts. The files of a release never change. Those of the current version must be
//! what it writes.
//!
//! `tests/simulations/releases` tests the subdirectories, and `states.yaml`.

mod c76c927;
mod fixtures;
mod mirror;
mod repository;
mod snapshot;

use std::collections::BTreeMap;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use serin_base::ids::{AgentKey, BranchName, MetricValue, TreePath};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::simulated::PodBehaviour;
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_engine::RolloutState;
use serin_io::clock::Clock;
use serin_measurement::request::MeasuredValue;
use serin_report::RolloutHistory;
use sha2::{Digest as _, Sha256};

use crate::cli::program::serin;
use fixtures::{RELEASED, check_or_update, is_writable, releases, releases_with};
use snapshot::Snapshot;

/// The release 35cd7bf.
const FIRST_RELEASE: &str = "0.1.0";

/// One agent for each phase: its name, its steps, and the version that it has at the end.
const AGENTS: [(&str, &str, &str); 6] = [
    ("paused", "[{setWeight: 50}, {pause: {duration: 1h}}, {setWeight: 100}]", "2.0.0"),
    ("measured", "[{setWeight: 50}, {analysis: {templateName: answers}}]", "2.0.0"),
    ("awaiting-promotion", "[{setWeight: 50}]", "2.0.0"),
    ("promoting", "[{setWeight: 100}]", "2.0.0"),
    ("rolling-back", "[{setWeight: 100}, {pause: {}}]", "1.0.0"),
    ("rejected", "[{setWeight: 50}]", "1.0.0"),
];

/// The kinds with the state of an agent. Serin creates the others again.
const KINDS: [Kind; 5] =
    [Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT, Kind::DEPLOYMENT, Kind::PROMPT_PACK, Kind::ROLLOUT_ANALYSIS];

/// The Deployments whose new pods do not become available before the upgrade.
const STUCK: [&str; 3] = ["promoting", "rolling-back", "rejected-canary"];

const PACKS_AND_TEMPLATE: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata: {name: pack-1, namespace: shop}
spec: {packName: pack, version: 1.0.0, source: {type: configmap, configMapRef: {name: pack-1}}}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata: {name: pack-2, namespace: shop}
spec: {packName: pack, version: 2.0.0, source: {type: configmap, configMapRef: {name: pack-2}}}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: answers, namespace: shop}
spec:
  metrics:
    - name: score
      interval: 10m
      count: 4
      successCondition: result[0] >= 0.8
      provider: {prometheus: {address: 'http://prometheus:9090', query: score}}
";

fn agent(name: &str) -> AgentKey {
    AgentKey::new("shop", name)
}

fn file(name: &str) -> TreePath {
    TreePath::new(format!("{name}.yaml"))
}

fn manifest(name: &str, steps: &str, has_candidate: bool) -> Vec<u8> {
    let candidate = if has_candidate { "    candidate: {promptPackRef: {name: pack, version: 2.0.0}}\n" } else { "" };
    let text = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: {name}\n  namespace: shop\n  \
         annotations: {{serin.dev/progress-deadline: 2m}}\nspec:\n  facades: [{{type: websocket}}]\n  \
         promptPackRef: {{name: pack, version: 1.0.0}}\n  runtime: {{replicas: 2}}\n  rollout:\n{candidate}    \
         steps: {steps}\n    trafficRouting: {{mode: replicaWeighted}}\n    rollback: {{mode: automatic}}\n"
    );
    text.into_bytes()
}

fn run(simulation: &mut Simulation, minutes: i64) {
    let end = simulation.clock.now() + SignedDuration::from_mins(minutes);
    simulation.run_until(end);
}

fn new_simulation(start: Timestamp) -> Simulation {
    let simulation = Simulation::new(start, vec![SourceOptions::unrestricted("main", "")]);
    let value = MeasuredValue { value: MetricValue::new(0.9).unwrap(), warnings: Vec::new() };
    simulation.metrics.set_script(Box::new(move |_| Ok(value.clone())));
    simulation
}

fn block_pods(simulation: &Simulation) {
    simulation.cluster.set_pod_script(Box::new(|deployment, _| {
        let is_stuck = STUCK.contains(&deployment.name.as_str());
        if is_stuck { PodBehaviour::NeverReady } else { PodBehaviour::ReadyAfter(SignedDuration::ZERO) }
    }));
}

/// Protects the files of two agents, so that Serin cannot commit a decision about them.
fn refuse_decisions(simulation: &Simulation) {
    simulation.repository.refuse_changes_of("awaiting-promotion.yaml");
    simulation.repository.refuse_changes_of("rejected.yaml");
}

/// Runs this version until each agent is in its phase.
fn stop_in_each_phase() -> Simulation {
    let mut simulation = new_simulation("2026-01-01T00:00:00Z".parse().unwrap());
    let push = |simulation: &mut Simulation, message: &str, agents: &[&str], has_candidate: bool| {
        let meant = AGENTS.iter().filter(|(name, ..)| agents.contains(name));
        let files = meant.map(|(name, steps, _)| (file(name), Some(manifest(name, steps, has_candidate))));
        simulation.push(message, files.collect());
    };
    simulation.push("Add packs", [(file("packs"), Some(PACKS_AND_TEMPLATE.into()))].into());
    push(&mut simulation, "Add agents", &AGENTS.map(|(name, ..)| name), false);
    run(&mut simulation, 2);

    block_pods(&simulation);
    push(&mut simulation, "Try 2.0.0", &["paused", "measured", "promoting", "rolling-back"], true);
    run(&mut simulation, 2);

    refuse_decisions(&simulation);
    push(&mut simulation, "Try 2.0.0 with two more agents", &["awaiting-promotion", "rejected"], true);
    push(&mut simulation, "Stop rolling-back", &["rolling-back"], false);
    run(&mut simulation, 5);
    simulation
}

/// The state of an agent's rollouts.
fn state(simulation: &Simulation, name: &str) -> RolloutState {
    let live = |key: &ObjectKey| simulation.cluster.live(key);
    let (agent, rollout) = (ObjectKey::agent(&agent(name)), ObjectKey::agent_rollout(&agent(name)));
    RolloutState::read(&live(&agent).unwrap(), live(&rollout).as_deref()).unwrap()
}

/// The specs of all Deployments.
fn deployments(simulation: &Simulation) -> BTreeMap<String, Value> {
    let all = simulation.cluster.all_objects().into_iter().filter(|object| object.is_of(&Kind::DEPLOYMENT));
    all.map(|object| (object.name().to_owned(), object.at("/spec").unwrap().clone())).collect()
}

/// The histories of all rollouts on the status branch.
fn histories(simulation: &Simulation) -> Vec<RolloutHistory> {
    let tip = simulation.repository.tip(&BranchName::new(snapshot::STATUS_BRANCH)).unwrap();
    let files = simulation.repository.files(&tip);
    let histories = files.iter().filter(|(path, _)| path.as_str().contains("/history/"));
    histories.map(|(_, text)| serin_engine::stored::read_document(text).unwrap()).collect()
}

/// A simulation with everything that a release left behind, in which Serin does not run yet.
fn restore(release: &Path) -> Simulation {
    let snapshot = Snapshot::read(release);
    let mut simulation = new_simulation(snapshot.stopped_at());
    block_pods(&simulation);
    snapshot.restore(&simulation);
    refuse_decisions(&simulation);
    simulation.follow();
    simulation
}

/// Ends all faults of a restored simulation, and starts Serin.
fn recover(simulation: &mut Simulation) {
    simulation.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::ReadyAfter(SignedDuration::ZERO)));
    for name in STUCK {
        simulation.cluster.recover_pods(&ObjectKey::new(Kind::DEPLOYMENT, "shop", name));
    }
    simulation.repository.allow_all_changes();
    simulation.restart();
}

/// All settings and their values, without the comments that say where they come from.
fn print_settings(arguments: &[&str]) -> String {
    let output = serin(&[&["run", "--print-config"], arguments].concat());
    assert_eq!(output.code, 0, "{}", output.stderr);
    output.stdout.lines().map(|line| format!("{}\n", line.split(" # ").next().unwrap_or_default())).collect()
}

#[test]
fn the_files_of_this_version_are_what_it_writes() {
    for (name, text) in Snapshot::of(&stop_in_each_phase(), &KINDS).to_files() {
        check_or_update(name, &text);
    }
    let settings = print_settings(&[
        "--repo=https://git.example.com/config.git",
        "--path=clusters/prod",
        "--allow-namespace=shop",
        "--default-namespace=shop",
        "--service-account=deployer",
        "--cluster-name=prod",
    ]);
    check_or_update("serin.yaml", &settings);
}

#[test]
fn the_files_of_a_release_never_change() {
    for (file, expected) in RELEASED {
        let digest = Sha256::digest(std::fs::read(releases().join(file)).unwrap());
        let digest: String = digest[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(digest, *expected, "restore {file} with git, and make Serin work with it");
    }
    assert!(!is_writable(FIRST_RELEASE, "## 0.1.0 (not released yet)"));
    assert!(!is_writable("0.2.0", "## 0.2.0 (not released yet)"));
    assert!(is_writable("99.0.0", "## 99.0.0 (not released yet)"));
}

#[test]
fn the_settings_file_of_an_earlier_release_means_the_same() {
    for release in releases_with("serin.yaml") {
        let file = release.join("serin.yaml");
        let now = print_settings(&["--config", file.to_str().unwrap()]);
        for line in std::fs::read_to_string(&file).unwrap().lines() {
            // c76c927 put more strings in quotes.
            let is_same = |found: &str| found == line || found == line.replace('"', "");
            assert!(now.lines().any(is_same), "{}: {line}\n{now}", file.display());
        }
    }
}

#[test]
fn an_upgrade_changes_no_pods_and_no_state() {
    for release in releases_with("cluster.yaml") {
        let mut simulation = restore(&release);
        let (pods, states) = (deployments(&simulation), AGENTS.map(|(name, ..)| state(&simulation, name)));
        let tip = simulation.repository.tip(&simulation.branch);
        simulation.restart();
        simulation.settle();
        assert_eq!(simulation.repository.tip(&simulation.branch), tip, "{}", release.display());
        for (name, spec) in deployments(&simulation) {
            assert_eq!(pods.get(&name), Some(&spec), "{}: {name}", release.display());
        }
        for ((name, ..), before) in AGENTS.iter().zip(states) {
            let mut after = serde_json::json!(state(&simulation, name));
            let mut before = serde_json::json!(before);
            // A later addition: since when stable runs its version.
            for (index, proven) in
                after.get_mut("proven").and_then(Value::as_array_mut).into_iter().flatten().enumerate()
            {
                let known = &before["proven"][index];
                proven.as_object_mut().unwrap().retain(|key, _| key != "release" || known.get(key).is_some());
            }
            // The first pass adds the running version to the list of releases.
            let listed = |state: &mut Value| state.as_object_mut().unwrap().remove("releases").unwrap_or_default();
            let (listed_before, listed_after) = (listed(&mut before), listed(&mut after));
            for release in listed_before.as_array().into_iter().flatten() {
                assert!(listed_after.as_array().unwrap().iter().any(|it| it["digest"] == release["digest"]), "{name}");
            }
            // Later releases also observe more about the pods.
            for (key, observed) in after["pods"].as_object().into_iter().flatten() {
                if before["pods"].get(key).is_none() {
                    before["pods"][key] = observed.clone();
                }
            }
            assert_eq!(after, before, "{}: {name}", release.display());
        }
    }
}

#[test]
fn the_first_commit_after_an_upgrade_can_add_rollout_all_and_an_image() {
    for release in releases_with("cluster.yaml") {
        let mut simulation = restore(&release);
        let text = String::from_utf8(manifest("rejected", "[{setWeight: 50}, {pause: {}}]", false)).unwrap();
        let text = text.replace("2m}", "2m, serin.dev/on-edit: rollout-all}")
            + "  framework: {type: custom, image: 'bot:2'}\n";
        simulation.push("Use an image of our own", [(file("rejected"), Some(text.into_bytes()))].into());
        simulation.restart();
        run(&mut simulation, 1);
        let pods = deployments(&simulation);
        let has_image = |name: &str| pods[name].to_string().contains("bot:2");
        assert_eq!((has_image("rejected"), has_image("rejected-canary")), (false, true), "{}", release.display());
    }
}

#[test]
#[ignore = "slow"]
fn each_rollout_continues_after_an_upgrade() {
    for release in releases_with("cluster.yaml") {
        let mut simulation = restore(&release);
        let started = AGENTS.map(|(name, ..)| state(&simulation, name).started_rollouts);
        let known = histories(&simulation);
        recover(&mut simulation);
        run(&mut simulation, 120);

        for ((name, _, version), started) in AGENTS.iter().zip(started) {
            let live = simulation.cluster.live(&ObjectKey::agent(&agent(name))).unwrap();
            assert_eq!(live.text("/spec/promptPackRef/version"), Some(*version), "{name}");
            assert_eq!(live.at("/spec/rollout/candidate"), None, "{name}");
            let state = state(&simulation, name);
            assert_eq!((state.active, state.started_rollouts), (None, started), "{name}: no other rollout has started");
        }
        // The status branch has the same rollouts, with what happened before and after the upgrade.
        let continued = histories(&simulation);
        assert_eq!(continued.len(), known.len());
        for (before, after) in known.iter().zip(&continued) {
            assert_eq!((&after.rollout, after.started_at), (&before.rollout, before.started_at));
            assert!(after.steps.starts_with(&before.steps), "{}: {:?}", before.agent, after.steps);
            assert!(after.events.starts_with(&before.events), "{}: {:?}", before.agent, after.events);
            assert!(after.outcome.is_some(), "{}", before.agent);
        }
    }
}
