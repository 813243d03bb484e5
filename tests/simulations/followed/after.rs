//! `rollout.after.compare`: production waits for the prompt of staging.

use super::*;

const AFTER: &str = "after: {name: early, compare: [PROMPT]}";

/// Both agents have the same `after`. Staging has a setting of its own.
pub(super) fn with_staging() -> AgentTest {
    let mut test = guarded("replicas: 1", &format!("{STEPS}, {AFTER}"));
    let all = format!(
        "{}---\n{SERVICE}{}",
        deployment("bot:1.0.0").replace("replicas: 4", "replicas: 0"),
        prompt("brief, HOST: early")
    );
    let all = all
        .replace("name: agent", "name: early")
        .replace("name: prompt", "name: early")
        .replace("app: bot", "app: early");
    for document in all.split("---\n") {
        let mut object: Value = serde_saphyr::from_str(document).unwrap();
        object["metadata"]["namespace"] = "prod".into();
        test.create("helm", object);
    }
    let early = following("replicas: 1", &format!("steps: [{{setWeight: 100}}], {AFTER}"));
    test.push_files(&[("prod/early.yaml", early.replace("name: agent", "name: early"))]);
    test
}

/// Staging has rejected the prompt `rude`.
pub(super) fn with_rejecting_staging() -> AgentTest {
    let mut test = with_staging();
    test.push_files(&[(
        "prod/early.yaml",
        test.in_git("prod/early.yaml").replace("steps: [{setWeight: 100}]", STEPS).replace("revertPaths: [app]", ""),
    )]);
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "early"), |live| live.set(&["data", "PROMPT"], "rude")).unwrap();
    test.run_for(120);
    test
}

#[test]
fn a_prompt_starts_only_after_staging_has_promoted_the_same_text() {
    let mut test = with_staging();
    test.release("brief", "kind", 10);
    for (text, rollouts) in [("calm", 0), ("kind", 1)] {
        assert!(test.message().contains("waiting for prod/early to promote it"), "{}", test.message());
        test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "early"), |live| live.set(&["data", "PROMPT"], text)).unwrap();
        test.run_for(120);
        assert_eq!(test.started_rollouts(), rollouts, "{}", test.message());
    }
    assert!(!test.published("prod/early/status.yaml").contains("calm"));
}

#[test]
fn a_misspelt_name_is_reported() {
    let mut test = guarded("replicas: 1", &format!("{STEPS}, {}", AFTER.replace("PROMPT", "PROMT")));
    test.release("brief", "kind", 10);
    test.assert_status(AgentHealth::Degraded, "`after.compare` has PROMT");
}

#[test]
fn without_compare_a_new_prompt_does_not_skip_staging() {
    let mut test = with_staging();
    let without = |path| (path, test.in_git(path).replace(", compare: [PROMPT]", ""));
    test.push_files(&[AGENT, "prod/early.yaml"].map(without));
    test.release("brief", "kind", 120);
    assert!(test.message().contains("waiting for prod/early to promote it"), "{}", test.message());
    assert_eq!(test.started_rollouts(), 0);
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "early"), |live| live.set(&["data", "PROMPT"], "kind")).unwrap();
    test.run_for(120);
    assert_eq!(test.started_rollouts(), 1, "{}", test.message());
}
