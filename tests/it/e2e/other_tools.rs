//! What `docs/reference/other-tools.md` says about agents that Argo CD or Flux applies.

use std::path::Path;

use jiff::SignedDuration;
use serde_json::{Value, json};
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_io::clock::Clock;

use serin_test_support::helm::render;
use serin_test_support::process::scratch;

const PACKS: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata: {name: old, namespace: shop}
spec: {packName: support-pack, version: 1.0.0, source: {type: configmap, configMapRef: {name: old}}}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata: {name: new, namespace: shop}
spec: {packName: support-pack, version: 1.1.0, source: {type: configmap, configMapRef: {name: new}}}
";

const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: support-agent, namespace: shop}
spec:
  facades: [{type: websocket}]
  promptPackRef: {name: support-pack, version: 1.0.0}
  runtime: {replicas: 2}
  rollout: {steps: [{setWeight: 50}], trafficRouting: {mode: replicaWeighted}}
";

fn page() -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/other-tools.md")).unwrap()
}

/// All objects in the YAML blocks of a page.
fn manifests(page: &str) -> Vec<Value> {
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks.flat_map(|block| serde_saphyr::from_multiple::<Value>(block).unwrap()).collect()
}

fn key() -> ObjectKey {
    ObjectKey::agent(&AgentKey::new("shop", "support-agent"))
}

fn run(simulation: &mut Simulation) {
    let end = simulation.clock.now() + SignedDuration::from_mins(10);
    simulation.run_until(end);
}

/// A cluster whose agent was applied by another tool. The PromptPacks are in git.
fn with_agent_of_another_tool() -> Simulation {
    let mut simulation =
        Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![SourceOptions::unrestricted("agents", "")]);
    simulation.push("Add packs", [(TreePath::new("packs.yaml"), Some(PACKS.into()))].into());
    let agent = Object::from_value(serde_saphyr::from_str(AGENT).unwrap()).unwrap();
    simulation.cluster.create("another-tool", &agent).unwrap();
    run(&mut simulation);
    simulation
}

#[test]
#[ignore = "needs Helm"]
fn the_values_for_argo_cd_and_flux_are_valid() {
    let file = scratch("values").join("values.yaml");
    for (name, values) in [("Argo CD", "/spec/source/helm/valuesObject"), ("Flux", "/spec/values")] {
        let manifests = manifests(&page());
        let values = manifests.iter().find_map(|manifest| manifest.pointer(values)).unwrap();
        std::fs::write(&file, serde_saphyr::to_string(values).unwrap()).unwrap();
        render(&["--values", file.to_str().unwrap()]).unwrap_or_else(|error| panic!("{name}: {error}"));
    }
}

#[test]
#[ignore = "needs Helm"]
fn argo_cd_ignores_all_fields_that_a_promotion_changes() {
    let mut simulation = with_agent_of_another_tool();
    let page = page();
    let manifests = manifests(&page);
    let ignored = manifests.iter().find_map(|manifest| manifest.pointer("/spec/ignoreDifferences/0/jsonPointers"));
    let ignored: Vec<&str> = ignored.unwrap().as_array().unwrap().iter().filter_map(Value::as_str).collect();
    let compared = |simulation: &Simulation| {
        let mut spec = simulation.cluster.live(&key()).unwrap().at("/spec").unwrap().clone();
        for pointer in &ignored {
            let (parent, name) = pointer.trim_start_matches("/spec").rsplit_once('/').unwrap();
            spec.pointer_mut(parent).and_then(Value::as_object_mut).unwrap().remove(name);
        }
        spec
    };
    let before = compared(&simulation);
    let patch = page.split("--patch '").nth(1).and_then(|rest| rest.split('\'').next()).unwrap();
    let patch: Value = serde_json::from_str(patch).unwrap();
    simulation.cluster.edit("kubectl", &key(), |agent| agent.merge(&patch)).unwrap();
    run(&mut simulation);
    let agent = simulation.cluster.live(&key()).unwrap();
    assert_eq!(agent.text("/spec/promptPackRef/version"), Some("1.1.0"));
    assert_eq!(agent.at("/spec/rollout/candidate"), None);
    assert_eq!(compared(&simulation), before);
}

#[test]
#[ignore = "needs Helm"]
fn an_agent_moves_to_serin_and_back_with_the_same_pods() {
    let mut simulation = with_agent_of_another_tool();
    let pods = simulation.cluster.pods();
    assert_eq!(pods.len(), 2);
    let file = TreePath::new("agent.yaml");
    simulation.push("Move the agent to Serin", [(file.clone(), Some(AGENT.into()))].into());
    run(&mut simulation);
    let tracking = |simulation: &Simulation| {
        simulation.cluster.live(&key()).unwrap().annotation("serin.dev/tracking").map(str::to_owned)
    };
    assert!(tracking(&simulation).is_some());
    assert_eq!(simulation.cluster.pods(), pods);

    // Serin does not run while the manifest, the annotation and the label are removed.
    simulation.push("Move the agent away", [(file, None)].into());
    let removed = json!({"metadata": {
        "annotations": {"serin.dev/tracking": null}, "labels": {"serin.dev/source": null},
    }});
    simulation.cluster.edit("kubectl", &key(), |agent| agent.merge(&removed)).unwrap();
    simulation.restart();
    run(&mut simulation);
    assert_eq!(tracking(&simulation), None);
    assert_eq!(simulation.cluster.pods(), pods);
}

#[test]
fn a_released_agent_keeps_its_pods_while_serin_runs() {
    let mut simulation = with_agent_of_another_tool();
    let (pods, file) = (simulation.cluster.pods(), TreePath::new("agent.yaml"));
    let annotated = AGENT.replace("namespace: shop}", "namespace: shop, annotations: {serin.dev/on-delete: release}}");
    for (message, manifest) in [("Add", Some(AGENT.into())), ("Annotate", Some(annotated.into())), ("Move", None)] {
        let is_in_git = manifest.is_some();
        simulation.push(message, [(file.clone(), manifest)].into());
        run(&mut simulation);
        let agent = simulation.cluster.live(&key()).unwrap();
        assert_eq!(agent.annotation("serin.dev/tracking").is_some(), is_in_git, "{message}");
        assert_eq!(simulation.cluster.pods(), pods, "{message}");
    }
}
