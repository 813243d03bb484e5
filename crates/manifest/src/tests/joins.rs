//! Agents with a `workloadRef` from one commit to the next.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use serin_base::object::{Kind, ObjectKey};

fn agent(name: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: {name}}}\n\
         spec: {{workloadRef: {{kind: Deployment, name: {name}}}, rollout: {{preset: safe, steps: [{{setWeight: 100}}]}}}}\n"
    )
}

fn deployment(name: &str, label: &str, image: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: {name}}}\nspec:\n  selector: {{matchLabels: {{app: {label}}}}}\n  \
         template: {{metadata: {{labels: {{app: {label}}}}}, spec: {{automountServiceAccountToken: false, \
         containers: [{{name: bot, image: '{image}'}}]}}}}\n"
    )
}

fn service(name: &str, label: &str, port: u16) -> String {
    format!(
        "{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{selector: {{app: {label}}}, ports: [{{port: {port}}}]}}}}\n"
    )
}

fn autoscaler(target: &str, most: u32) -> String {
    format!(
        "{{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {{name: load}}, \
         spec: {{maxReplicas: {most}, scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: {target}}}}}}}\n"
    )
}

/// Each file with its usual text, and with all others.
fn files() -> BTreeMap<&'static str, Vec<String>> {
    let twice = format!("{}---\n{}", service("b", "b", 80), service("a", "a", 80));
    BTreeMap::from([
        ("agent-a.yaml", vec![agent("a"), agent("a").replace("100", "500")]),
        ("agent-b.yaml", vec![agent("b")]),
        ("a.yaml", vec![deployment("a", "a", "bot:1"), deployment("a", "a", "bot:2"), deployment("a", "b", "bot:1")]),
        ("b.yaml", vec![deployment("b", "b", "bot:1"), deployment("a-canary", "b", "bot:1")]),
        ("service-a.yaml", vec![service("a", "a", 80), service("a", "a", 81), service("a", "b", 80)]),
        ("service-b.yaml", vec![service("b", "b", 80), twice]),
        ("autoscaler.yaml", vec![autoscaler("a", 5), autoscaler("a", 6), autoscaler("b", 5)]),
    ])
}

fn load(path: &str, text: &str) -> LoadedFile {
    load_file(&TreePath::new(path), text.as_bytes(), &Rules::default())
}

fn usual() -> (Assembly, BTreeMap<&'static str, LoadedFile>) {
    let loaded = BTreeMap::from_iter(files().into_iter().map(|(path, texts)| (path, load(path, &texts[0]))));
    let mut assembly = Assembly::default();
    assembly.update(&[], loaded.values().cloned().collect(), None);
    assert_eq!(summary(assembly.desired()).1, [""; 0], "{:?}", assembly.desired().diagnostics);
    (assembly, loaded)
}

#[test]
#[ignore = "slow"]
fn any_two_changes_give_the_same_result_as_a_new_assembly() {
    let mut changes = Vec::new();
    for (path, texts) in files() {
        changes.extend(texts.iter().map(|text| (path, Some(load(path, text)))).chain([(path, None)]));
    }
    let start = usual();
    for pair in changes.iter().flat_map(|first| changes.iter().map(move |second| [first, second])) {
        let (mut assembly, mut loaded) = start.clone();
        for (path, file) in pair {
            loaded.remove(path);
            loaded.extend(file.clone().map(|file| (*path, file)));
            assembly.update(&[TreePath::new(*path)], file.iter().cloned().collect(), None);
            assert_eq!(*assembly.desired(), assemble(loaded.values()), "{} and {}", pair[0].0, pair[1].0);
        }
    }
}

#[test]
fn a_new_image_joins_only_its_own_agent_again() {
    let (before, _) = usual();
    let mut after = before.clone();
    after.update(&[], vec![load("a.yaml", &deployment("a", "a", "bot:2"))], None);
    let is_shared = ["a", "b"].map(|name| {
        let key = ObjectKey::new(Kind::AGENT_RUNTIME, Rules::default().default_namespace, name);
        Arc::ptr_eq(&before.desired().objects[&key], &after.desired().objects[&key])
    });
    assert_eq!(is_shared, [false, true]);
}
