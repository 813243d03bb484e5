//! Several files of one commit.

use std::collections::BTreeSet;

use super::*;
use crate::CheckRule;
use serin_base::object::ObjectKey;

#[test]
fn duplicate_manifests_are_not_applied() {
    let a = load_with("a.yaml", format!("---\n{AGENT}").as_bytes(), &Rules::default());
    let b = load_with("b/b.yaml", AGENT.as_bytes(), &Rules::default());
    let forward = assemble([&a, &b]);
    insta::assert_snapshot!(render(&forward), @r"
    a.yaml:5:9: metadata.name: duplicate AgentRuntime production/support-agent, also in b/b.yaml:4:9; none is applied
      5 |   name: support-agent
        |         ^^^^^^^^^^^^^
      hint: remove all but one
    b/b.yaml:4:9: metadata.name: duplicate AgentRuntime production/support-agent, also in a.yaml:5:9; none is applied
      4 |   name: support-agent
        |         ^^^^^^^^^^^^^
      hint: remove all but one
    ");
    let (objects, invalid) = summary(&forward);
    assert_eq!(objects, Vec::<String>::new());
    assert_eq!(invalid, ["AgentRuntime production/support-agent"]);
    assert_eq!(forward, assemble([&b, &a]));
}

#[test]
fn duplicate_manifests_are_not_applied_if_one_is_invalid() {
    let broken = AGENT.replace("replicas: 4", "replicas: -4");
    let desired = desired(&format!("{AGENT}---\n{broken}"));
    assert!(desired.objects.is_empty());
    assert_eq!(desired.invalid.len(), 1);
    assert_eq!(desired.diagnostics.iter().filter(|p| p.rule == CheckRule::Duplicate).count(), 2);
}

#[test]
fn namespace_and_kind_are_part_of_the_identity() {
    let other = AGENT.replace("production", "staging");
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: { name: support-agent, namespace: production }\n";
    let desired = desired(&format!("{AGENT}---\n{other}---\n{map}"));
    assert_eq!(render(&desired), "");
    assert_eq!(desired.objects.len(), 3);
}

#[test]
fn changes_between_two_commits_are_found() {
    let named = |name: &str| AGENT.replace("support-agent", name);
    let load = |file: &str, text: &str| load_with(file, text.as_bytes(), &Rules::default());
    let (kept, edited, gone) =
        (load("a.yaml", &named("kept")), load("b.yaml", &named("edited")), load("c.yaml", &named("gone")));
    let before = assemble([&kept, &edited, &gone]);
    let (edited, broken) = (
        load("b.yaml", &named("edited").replace("replicas: 4", "replicas: 5")),
        load("d.yaml", &named("broken").replace("replicas: 4", "replicas: -4")),
    );
    let after = assemble([&kept, &edited, &load("e.yaml", &named("new")), &broken]);
    let names = |(changed, gone): (Vec<(&ObjectKey, _)>, Vec<&ObjectKey>)| {
        let name = |key: &ObjectKey| key.name.clone();
        (changed.into_iter().map(|(key, _)| name(key)).collect::<Vec<_>>(), gone.into_iter().map(name).collect())
    };
    let told: (Vec<String>, Vec<String>) = names(after.changes_since(&before));
    assert_eq!(told, (vec!["edited".to_owned(), "new".to_owned()], vec!["gone".to_owned()]));
    // An invalid manifest is not a removed one.
    let told: (Vec<String>, Vec<String>) = names(before.changes_since(&after));
    assert_eq!(told.0, ["edited", "gone"]);
    assert_eq!(told.1, ["new", "broken"]);
    let told: (Vec<String>, Vec<String>) = names(after.changes_since(&after));
    assert_eq!(told, (Vec::new(), Vec::new()));
}

#[test]
fn a_candidate_cannot_have_the_name_of_another_agent() {
    let rolling = format!("{AGENT}  rollout: {{ steps: [{{ setWeight: 100 }}], trafficRouting: {{}} }}\n");
    let other = AGENT.replace("support-agent", "support-agent-canary");
    let desired = desired(&format!("{rolling}---\n{other}"));
    insta::assert_snapshot!(render(&desired), @r#"
    agent.yaml:4:9: metadata.name: duplicate Deployment name "support-agent-canary": this agent's candidate and the agent in agent.yaml:15:9
      4 |   name: support-agent
        |         ^^^^^^^^^^^^^
      hint: rename one of them, or remove `spec.rollout` here
    "#);
    let (objects, invalid) = summary(&desired);
    assert_eq!(objects, ["AgentRuntime production/support-agent-canary"]);
    assert_eq!(invalid, ["AgentRuntime production/support-agent"]);
    assert_eq!(problems(&format!("{AGENT}---\n{other}")), "");
}

#[test]
fn diagnostics_are_sorted_by_file_and_position() {
    let broken = AGENT.replace("replicas: 4", "replicas: -4").replace("1.0.0", "true");
    let files = [
        load_with("b.yaml", broken.as_bytes(), &Rules::default()),
        load_with("a.yaml", broken.replace("support-agent", "other").as_bytes(), &Rules::default()),
    ];
    let places: Vec<String> = assemble(&files)
        .diagnostics
        .iter()
        .map(|p| format!("{}:{}:{}", p.file, p.position.line, p.position.column))
        .collect();
    assert_eq!(places, ["a.yaml:8:49", "a.yaml:9:24", "b.yaml:8:49", "b.yaml:9:24"]);
}

#[test]
fn a_file_with_many_documents_loads_in_linear_time() {
    // Quadratic code would take minutes.
    let text: String =
        (0..2_300).map(|i| format!("{}---\n", AGENT.replace("support-agent", &format!("agent-{i}")))).collect();
    assert!(text.len() > 500_000);
    let desired = desired(&text);
    assert_eq!(desired.objects.len(), 2_300);
    assert_eq!(desired.objects.values().map(|located| located.line).max(), Some(2_299 * 10 + 1));
}

#[test]
fn only_some_of_many_duplicates_are_reported() {
    let map = |version: usize| format!("---\napiVersion: v{version}\nkind: ConfigMap\nmetadata: {{ name: x }}\n");
    let files: Vec<_> =
        (0..200).map(|i| load_with(&format!("{i:03}.yaml"), map(1).repeat(20).as_bytes(), &Rules::default())).collect();
    let desired = assemble(&files);
    assert_eq!(summary(&desired), (vec![], vec!["ConfigMap default/x".to_owned()]));
    assert_eq!(desired.diagnostics.len(), 10);
    assert!(
        desired.diagnostics[0].message.ends_with(" and 3989 other places; none is applied"),
        "{}",
        desired.diagnostics[0]
    );
}

#[test]
fn an_update_gives_the_same_result_as_a_new_assembly() {
    let rolling = format!("{AGENT}  rollout: {{ steps: [{{ setWeight: 100 }}], trafficRouting: {{}} }}\n");
    let named = |text: &str, name: &str| text.replace("support-agent", name);
    let map =
        |version: &str, name: &str| format!("apiVersion: {version}\nkind: ConfigMap\nmetadata: {{ name: {name} }}\n");
    let documents = [
        named(AGENT, "a"),
        named(&rolling, "a"),
        named(AGENT, "a-canary"),
        named(&rolling, "a-canary"),
        named(&rolling, "a-canary-canary"),
        named(AGENT, "a").replace("replicas: 4", "replicas: -4"),
        map("v1", "x"),
        map("v2", "x"),
        "# nothing\n".to_owned(),
    ];
    // A linear congruential generator, so that all runs are the same.
    let mut state = 1_u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(state >> 33).unwrap() % bound
    };
    let mut files: std::collections::BTreeMap<TreePath, LoadedFile> = std::collections::BTreeMap::new();
    let mut assembly = Assembly::default();
    let (mut collisions, mut duplicates) = (0, 0);
    for _ in 0..500 {
        let (mut gone, mut read) = (Vec::new(), Vec::new());
        for _ in 0..=below(2) {
            let path = format!("{}.yaml", ["a", "b", "c", "d"][below(4)]);
            let is_named = |other: &TreePath| other.as_str() == path;
            if gone.iter().any(is_named) || read.iter().any(|file: &LoadedFile| is_named(&file.path)) {
                continue;
            }
            if below(4) == 0 {
                gone.push(TreePath::new(path));
            } else {
                let text = (0..=below(3)).map(|_| documents[below(documents.len())].as_str()).collect::<Vec<_>>();
                read.push(load_with(&path, text.join("---\n").as_bytes(), &Rules::default()));
            }
        }
        gone.iter().for_each(|path| drop(files.remove(path)));
        files.extend(read.iter().map(|file| (file.path.clone(), file.clone())));
        let before = assembly.clone();
        assembly.update(&gone, read, None);
        let newcomer = assemble(files.values());
        assert_eq!(*assembly.desired(), newcomer, "{:?}", files.keys());
        let told = |rule| assembly.desired().diagnostics.iter().filter(|told| told.rule == rule).count();
        (collisions, duplicates) = (collisions + told(CheckRule::Conflict), duplicates + told(CheckRule::Duplicate));
        let (changed, gone) = newcomer.changes_since(before.desired());
        let objects = &before.desired().objects;
        let differs = |(key, now): &(&ObjectKey, &_)| objects.get(*key).is_none_or(|old| old != *now);
        assert_eq!(changed, newcomer.objects.iter().filter(differs).collect::<Vec<_>>());
        assert!(gone.iter().all(|key| !newcomer.objects.contains_key(*key) && !newcomer.invalid.contains(*key)));
    }
    assert!(collisions > 50 && duplicates > 50, "{collisions} {duplicates}");
}

fn step(assembly: &mut Assembly, path: &str, text: &str) {
    assembly.update(&[], vec![load_with(path, text.as_bytes(), &Rules::default())], None);
}

#[test]
fn an_unreadable_file_holds_its_earlier_objects_until_another_file_has_them() {
    let other = AGENT.replace("support-agent", "other");
    let earlier = load_with("a.yaml", other.as_bytes(), &Rules::default()).keys().cloned().collect();
    let mut assembly = Assembly::default();
    step(&mut assembly, "a.yaml", &format!("{AGENT}---\n<<<<<<< HEAD\n"));
    assembly.set_history([(TreePath::new("a.yaml"), Some(earlier))].into());
    let (objects, invalid) = summary(assembly.desired());
    assert_eq!(objects, ["AgentRuntime production/support-agent"]);
    assert_eq!(invalid, ["AgentRuntime production/other"]);
    assert!(assembly.desired().allows_pruning());
    let mut moved = assembly.clone();
    step(&mut moved, "b.yaml", &other);
    assert_eq!((moved.desired().objects.len(), moved.desired().invalid.len()), (2, 0));
    step(&mut assembly, "a.yaml", AGENT);
    assert_eq!((assembly.desired().objects.len(), assembly.desired().invalid.len()), (1, 0));
}

#[test]
fn a_misspelt_version_does_not_name_another_object() {
    let desired = desired(&AGENT.replace("v1alpha1", "v1beta1"));
    let key = load_with("a.yaml", AGENT.as_bytes(), &Rules::default()).keys().next().unwrap().clone();
    assert_eq!(desired.invalid.iter().collect::<Vec<_>>(), [&key]);
}

#[test]
fn a_misspelt_or_misplaced_namespace_makes_the_file_unreadable() {
    for wrong in ["  namespce: production", "  Namespace: production", "namespace: production"] {
        let file = load_with("a.yaml", AGENT.replace("  namespace: production", wrong).as_bytes(), &Rules::default());
        assert!(file.may_hide_objects(), "{wrong}");
    }
    assert!(!load_with("a.yaml", AGENT.replace("facades", "facade").as_bytes(), &Rules::default()).may_hide_objects());
}

#[test]
fn an_unreadable_file_stops_pruning_until_its_earlier_versions_are_known() {
    let path = TreePath::new("a.yaml");
    let agent = load_with("a.yaml", AGENT.as_bytes(), &Rules::default()).keys().next().unwrap().clone();
    for (earlier, held) in [
        (None, None),
        (Some(BTreeSet::new()), Some(vec![])),
        (Some([agent].into()), Some(vec!["AgentRuntime production/support-agent".to_owned()])),
    ] {
        let mut assembly = Assembly::default();
        step(&mut assembly, "a.yaml", "replicas: 3\n");
        assert!(!assembly.desired().allows_pruning());
        assert_eq!(assembly.without_history(), std::slice::from_ref(&path));
        assembly.set_history([(path.clone(), earlier)].into());
        // They are not read again if they are too many.
        assert!(assembly.without_history().is_empty());
        let desired = assembly.desired();
        assert_eq!(desired.allows_pruning().then(|| summary(desired).1), held);
    }
}
