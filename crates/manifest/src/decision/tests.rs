use serde_json::json;

use serin_base::ids::TreePath;
use serin_base::object::ObjectKey;

use super::by_hand::{ManualEdit, Progress, RemovedCandidate};
use super::candidate::equals_without_defaults;
use super::*;
use serin_base::ids::MetricValue;

const MANIFEST: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
spec:
  promptPackRef:
    name: support-pack
    version: 1.0.0
  rollout:
    candidate:
      promptPackRef:
        name: support-pack
        version: 2.0.0
    steps:
      - setWeight: 20
";
const CANDIDATE: &str = "    candidate:\n      promptPackRef:\n        name: support-pack\n        version: 2.0.0\n";

fn decision(outcome: Outcome) -> Decision {
    Decision {
        agent: AgentKey::new("production", "support-agent"),
        rollout: Some(RolloutId::new("r-1")),
        outcome,
        candidate: json!({"promptPackRef": {"name": "support-pack", "version": "2.0.0"}}),
        baseline: json!({"promptPackRef": {"name": "support-pack", "version": "1.0.0"}}),
        steps_and_routing: json!({"steps": [{"setWeight": 20}]}),
        title: "support-pack 2.0.0".to_owned(),
        step_log: Vec::new(),
        metrics: Vec::new(),
        pinned_version: Some("2.0.0".to_owned()),
    }
}

fn rolled_back() -> Decision {
    decision(Outcome::RolledBack(RollbackReason::PodUnhealthy))
}

fn run(decision: &Decision, text: &str) -> Planned {
    plan(decision, &TreePath::new("agent.yaml"), text.as_bytes(), "production")
}

#[track_caller]
fn edited(decision: &Decision, text: &str) -> String {
    match run(decision, text) {
        Planned::Edit { contents, .. } => String::from_utf8(contents).unwrap(),
        planned => panic!("{planned:?}"),
    }
}

#[track_caller]
fn void(decision: &Decision, text: &str) -> String {
    match run(decision, text) {
        Planned::Void { why } => why,
        planned => panic!("{planned:?}"),
    }
}

#[test]
fn a_promotion_changes_only_the_version_line_and_the_candidate() {
    let expected = MANIFEST.replace(CANDIDATE, "").replace("1.0.0", "2.0.0");
    assert_eq!(edited(&decision(Outcome::Promoted), MANIFEST), expected);
}

#[test]
fn a_promotion_keeps_the_lines_of_defaults() {
    let providers =
        "  providers:\n    - role: llm\n      name: default\n      providerRef: {name: claude}\n  rollout:\n";
    let refs = "    candidate:\n      providerRefs:\n        - name: default\n          providerRef: {name: gpt}\n";
    let manifest = MANIFEST.replace("  rollout:\n", providers).replace(CANDIDATE, refs);
    let provider = |model: &str| json!([{"name": "default", "providerRef": {"name": model}}]);
    let mut promotion = decision(Outcome::Promoted);
    promotion.candidate = json!({"providerRefs": provider("gpt")});
    promotion.baseline["providers"] = provider("claude");
    assert_eq!(edited(&promotion, &manifest), manifest.replace(refs, "").replace("claude", "gpt"));
}

#[test]
fn only_an_automatic_rollback_notes_the_version() {
    let without = MANIFEST.replace(CANDIDATE, "");
    let mark = "agent\n  annotations:\n    omnia.altairalabs.ai/last-rolled-back-version: 2.0.0\nspec";
    assert_eq!(edited(&rolled_back(), MANIFEST), without.replace("agent\nspec", mark));
    for reason in [RollbackReason::Withdrawn, RollbackReason::PromotionReverted] {
        assert_eq!(edited(&decision(Outcome::RolledBack(reason)), MANIFEST), without);
    }
    let unpinned = Decision { pinned_version: None, ..rolled_back() };
    assert_eq!(edited(&unpinned, MANIFEST), without);
}

#[test]
fn an_unchanged_manifest_needs_no_commit() {
    let promoted = MANIFEST.replace(CANDIDATE, "").replace("1.0.0", "2.0.0");
    assert_eq!(run(&decision(Outcome::Promoted), &promoted), Planned::Unchanged);
    assert_eq!(run(&rolled_back(), &MANIFEST.replace(CANDIDATE, "")), Planned::Unchanged);
    assert_eq!(run(&rolled_back(), &MANIFEST.replace(CANDIDATE, "    candidate: null\n")), Planned::Unchanged);
    assert_eq!(run(&rolled_back(), &MANIFEST.replace(CANDIDATE, "    candidate:\n")), Planned::Unchanged);
}

#[test]
fn a_different_candidate_voids_the_decision() {
    let other = MANIFEST.replace("2.0.0", "3.0.0");
    let why = "production/support-agent: the manifest has a different candidate now";
    assert_eq!(void(&decision(Outcome::Promoted), &other), why);
    assert_eq!(void(&rolled_back(), &other), why);
    assert_eq!(void(&rolled_back(), &MANIFEST.replace(CANDIDATE, "    candidate: {}\n")), why);
}

#[test]
fn a_withdrawn_candidate_is_never_promoted() {
    let withdrawn = MANIFEST.replace(CANDIDATE, "");
    assert!(void(&decision(Outcome::Promoted), &withdrawn).contains("was removed"));
}

/// The decision to return to 1.0.0 from an edit to 2.0.0.
fn reverted() -> Decision {
    Decision { candidate: rolled_back().candidate, ..decision(Outcome::Reverted(RollbackReason::PodUnhealthy)) }
}

#[test]
fn a_revert_changes_only_the_line_of_the_edit() {
    let before = MANIFEST.replace(CANDIDATE, "");
    let edited_file = before.replace("1.0.0", "2.0.0").replace("setWeight: 20", "setWeight: 30");
    assert_eq!(edited(&reverted(), &edited_file), before.replace("setWeight: 20", "setWeight: 30"));
    assert_eq!(run(&reverted(), &before), Planned::Unchanged);
    assert!(void(&reverted(), &before.replace("1.0.0", "3.0.0")).contains("the spec has other versions now"));
}

#[test]
fn a_revert_removes_references_that_the_edit_has_added() {
    let before = MANIFEST.replace(CANDIDATE, "");
    let tools = "  toolRegistryRef:\n    name: tools\n  rollout:\n";
    let mut decision = reverted();
    decision.candidate = json!({"toolRegistryRef": {"name": "tools"}});
    assert_eq!(edited(&decision, &before.replace("  rollout:\n", tools)), before);
}

#[test]
fn a_different_spec_voids_only_a_promotion() {
    let other = MANIFEST.replace("1.0.0", "1.5.0");
    assert!(void(&decision(Outcome::Promoted), &other).contains("the spec has changed"));
    edited(&rolled_back(), &other);
    let providers = MANIFEST.replace("  rollout:", "  providers: [{name: a, providerRef: {name: a}}]\n  rollout:");
    assert!(void(&decision(Outcome::Promoted), &providers).contains("the spec has changed"));
}

#[test]
fn a_spec_that_equals_the_candidate_only_loses_the_candidate() {
    let by_hand = MANIFEST.replace("1.0.0", "2.0.0");
    assert_eq!(edited(&decision(Outcome::Promoted), &by_hand), by_hand.replace(CANDIDATE, ""));
}

#[test]
fn a_version_with_and_without_v_is_the_same() {
    let by_hand = MANIFEST.replace("1.0.0", "v2.0.0");
    assert_eq!(edited(&decision(Outcome::Promoted), &by_hand), by_hand.replace(CANDIDATE, ""));
    assert_eq!(run(&decision(Outcome::Promoted), &by_hand.replace(CANDIDATE, "")), Planned::Unchanged);
}

#[test]
fn defaults_of_the_api_server_do_not_make_a_candidate_different() {
    let provider = json!({"name": "a", "providerRef": {"name": "a"}, "role": "llm", "requiredCapabilities": []});
    let filled_in = json!({"providerRefs": [provider], "promptPackRef": null, "toolRegistryRef": null});
    assert!(equals_without_defaults(
        &filled_in,
        &json!({"providerRefs": [{"name": "a", "providerRef": {"name": "a"}}]})
    ));
    assert!(!equals_without_defaults(
        &filled_in,
        &json!({"providerRefs": [{"name": "a", "providerRef": {"name": "b"}}]})
    ));
    assert!(!equals_without_defaults(&json!({"providerRef": {}, "role": "tts"}), &json!({"providerRef": {}})));
    assert!(!equals_without_defaults(&json!({"role": "llm"}), &json!({})), "only providers have a default role");
}

#[test]
fn decisions_about_one_file_build_on_each_other() {
    let sales = MANIFEST.replace("support-agent", "sales-agent");
    let file = format!("{MANIFEST}---\n# sales\n{sales}");
    let support_decision = decision(Outcome::Promoted);
    let sales_decision = Decision { agent: AgentKey::new("production", "sales-agent"), ..rolled_back() };
    let first = edited(&support_decision, &file);
    let both = edited(&sales_decision, &first);
    let other_way = edited(&support_decision, &edited(&sales_decision, &file));
    assert_eq!(both, other_way);
    assert_eq!(run(&support_decision, &both), Planned::Unchanged);
    assert_eq!(run(&sales_decision, &both), Planned::Unchanged);
    assert_eq!(first, format!("{}---\n# sales\n{sales}", MANIFEST.replace(CANDIDATE, "").replace("1.0.0", "2.0.0")));
}

#[test]
fn a_decision_changes_an_object_of_the_cluster_in_the_same_way() {
    let mut agent = Object::from_value(serde_saphyr::from_str(MANIFEST).unwrap()).unwrap();
    let candidate = json!({"promptPackRef": {"name": "support-pack", "track": "prerelease"}});
    agent.set(&["spec", "rollout", "candidate"], candidate.clone());
    let decision = Decision { candidate: candidate.clone(), ..decision(Outcome::Promoted) };
    let PlannedObject::Changed(promoted) = plan_object(&decision, &agent) else { panic!() };
    assert_eq!(
        *promoted.at("/spec").unwrap(),
        json!({"promptPackRef": candidate["promptPackRef"], "rollout": {"steps": [{"setWeight": 20}]}})
    );
}

#[test]
fn the_version_fields_are_those_that_are_set() {
    let spec = json!({"promptPackRef": {"name": "a"}, "providers": null, "replicas": 2});
    assert_eq!(version_fields(&spec), json!({"promptPackRef": {"name": "a"}}));
}

#[test]
fn changed_steps_or_routing_void_a_promotion() {
    let paused = MANIFEST.replace("      - setWeight: 20\n", "      - setWeight: 20\n      - pause: {}\n");
    let routed = MANIFEST.replace("    steps:\n", "    trafficRouting: {mode: replicaWeighted}\n    steps:\n");
    for text in [paused, routed] {
        assert!(void(&decision(Outcome::Promoted), &text).contains("have changed since"));
    }
}

/// The text of the manifest after the edit of a command.
fn by_hand(text: &str, edit: impl Fn(&AgentKey, &Object) -> Option<ManualEdit>) -> Option<String> {
    let (key, path) = (AgentKey::new("production", "support-agent"), TreePath::new("agent.yaml"));
    let found = edit::find_object(&path, text.as_bytes(), &ObjectKey::agent(&key), "production").unwrap();
    let edit = edit(&key, found.object())?;
    Some(String::from_utf8(found.replace(&edit.agent).unwrap()).unwrap())
}

#[test]
fn people_make_the_edits_that_serin_makes() {
    let aborted = MANIFEST.replace(CANDIDATE, "");
    assert_eq!(by_hand(MANIFEST, by_hand::promote), Some(aborted.replace("1.0.0", "2.0.0")));
    assert_eq!(by_hand(MANIFEST, by_hand::abort), Some(aborted.clone()));
    assert_eq!(by_hand(&aborted, by_hand::promote), None);
    assert_eq!(by_hand(&aborted, by_hand::abort), None);
}

#[test]
fn the_next_decision_removes_the_annotation_that_has_resumed_a_rollout() {
    let resume =
        |key: &AgentKey, agent: &Object| by_hand::resume(key, agent, "support-pack 2.0.0", &RolloutId::new("r-1"), 2);
    let resumed = by_hand(MANIFEST, resume).unwrap();
    let annotation = "  annotations:\n    serin.dev/resume: r-1@2\n";
    assert_eq!(resumed, MANIFEST.replace("spec:\n", &format!("{annotation}spec:\n")));
    assert_eq!(by_hand(&resumed, resume), None);
    assert_eq!(edited(&decision(Outcome::Promoted), &resumed), edited(&decision(Outcome::Promoted), MANIFEST));
    assert_eq!(edited(&decision(Outcome::Settled), &resumed), MANIFEST.replace(CANDIDATE, ""));
    let other = resumed.replace("  annotations:\n", "  annotations:\n    team: shop\n");
    assert!(edited(&rolled_back(), &other).contains("    team: shop\n"));
    assert!(!edited(&rolled_back(), &other).contains("resume"));
}

#[test]
fn a_retry_reverts_the_last_rollback() {
    let object = |text: &str| Object::from_value(serde_saphyr::from_str(text).unwrap()).unwrap();
    let retried = |text: &str, earlier: &[&str]| {
        let earlier: Vec<Object> = earlier.iter().map(|text| object(text)).collect();
        by_hand(text, |key, agent| match by_hand::retry(key, agent, &earlier) {
            RemovedCandidate::RolledBack(edit) => Some(edit),
            RemovedCandidate::Promoted | RemovedCandidate::NotFound => None,
        })
    };
    let rolled_back = edited(&rolled_back(), MANIFEST);
    let expected = MANIFEST.replace(CANDIDATE, "") + CANDIDATE;
    assert_eq!(retried(&rolled_back, &[MANIFEST]), Some(expected.clone()));
    // The steps have changed since.
    let later = rolled_back.replace("20", "30");
    assert_eq!(retried(&later, &[&rolled_back, MANIFEST]), Some(expected.replace("20", "30")));
    // Without steps, a candidate would be invalid.
    let without_rollout = MANIFEST.split("  rollout:").next().unwrap();
    assert_eq!(retried(without_rollout, &[MANIFEST]).map(|text| object(&text)), Some(object(MANIFEST)));
    // The last candidate was promoted, and the spec has changed since.
    let promoted = edited(&decision(Outcome::Promoted), MANIFEST);
    assert_eq!(retried(&promoted.replace("2.0.0", "3.0.0"), &[&promoted, MANIFEST]), None);
    assert_eq!(retried(&rolled_back, &[]), None);
}

#[test]
fn a_candidate_is_named_by_what_it_changes() {
    let title = |candidate: serde_json::Value| {
        let mut agent = Object::from_value(serde_saphyr::from_str(MANIFEST).unwrap()).unwrap();
        agent.set(&["spec", "facades"], json!([{"type": "websocket"}]));
        agent.set(&["spec", "rollout", "candidate"], candidate);
        by_hand::title(&agent).unwrap()
    };
    assert_eq!(title(json!({"promptPackRef": {"name": "a", "track": "prerelease"}})), "a (prerelease track)");
    let providers = json!([{"name": "default", "providerRef": {"name": "gpt"}}]);
    assert_eq!(title(json!({"providerRefs": providers})), "support-pack 1.0.0 with other providers");
}

#[test]
fn a_trigger_adds_the_candidate() {
    let watching = MANIFEST.replace(CANDIDATE, "") + "    trigger:\n      promptPackChannel: stable\n";
    let triggered = decision(Outcome::Triggered(PackTrack::Stable));
    let expected = watching.clone() + CANDIDATE;
    assert_eq!(edited(&triggered, &watching), expected);
    assert_eq!(run(&triggered, &expected), Planned::Unchanged);
    for (change, why) in [
        (expected.replace("2.0.0", "3.0.0"), "the manifest has a different candidate now"),
        (watching.replace("1.0.0", "1.5.0"), "the spec has changed"),
        (watching.replace("stable", "prerelease"), "the trigger has changed"),
    ] {
        assert_eq!(void(&triggered, &change), format!("production/support-agent: {why}"));
    }
}

#[test]
fn a_note_says_what_was_decided_and_why() {
    let annotate = |decision: &Decision, text: &str| {
        let at = "2026-01-01T12:00:00Z".parse().unwrap();
        let noted = annotate(decision, at, &TreePath::new("agent.yaml"), text.as_bytes(), "production").unwrap();
        String::from_utf8(noted).unwrap()
    };
    let mut promotion = decision(Outcome::Promoted);
    promotion.metrics.push(MetricSummary {
        step: 2,
        name: "errors".to_owned(),
        condition: "result[0] <= 0.05".to_owned(),
        passed: 4,
        failed: 1,
        last: MetricValue::new(0.01).unwrap(),
        series: None,
    });
    let mut rollback = rolled_back();
    rollback.step_log =
        vec!["Step 1 of 2: setWeight 20, done.".to_owned(), "Step 2 of 2: no pod was available".to_owned()];
    let noted = annotate(&rollback, &annotate(&promotion, MANIFEST));
    insta::assert_snapshot!(noted.lines().skip(2).take(6).collect::<Vec<_>>().join("\n"), @r#"
    metadata:
      name: support-agent
      annotations:
        serin.dev/last-promotion: "support-pack 2.0.0, 2026-01-01T12:00:00Z: 1 step completed; errors passed 4 of 5 times (result[0] <= 0.05, last 0.01)"
        serin.dev/last-rollback: "support-pack 2.0.0, 2026-01-01T12:00:00Z: pod unhealthy: Step 2 of 2: no pod was available"
    spec:
    "#);
    let settled = decision(Outcome::Settled);
    assert_eq!(annotate(&settled, MANIFEST), MANIFEST);
    let missing =
        super::annotate(&promotion, "2026-01-01T12:00:00Z".parse().unwrap(), &TreePath::new("a.yaml"), b"", "x");
    assert_eq!(missing.unwrap_err().to_string(), "a.yaml: AgentRuntime production/support-agent not found");
}

#[test]
fn a_person_updates_the_notes_that_a_manifest_has() {
    let noted = |text: &str, step| {
        by_hand(text, |key, agent| {
            let mut edit = by_hand::promote(key, agent)?;
            let progress = Progress { rollout: RolloutId::new("r-1"), step: Some((step, 4)) };
            edit.annotate("2026-01-01T12:00:00Z".parse().unwrap(), Some(&progress));
            Some(edit)
        })
    };
    let promoted = MANIFEST.replace(CANDIDATE, "").replace("1.0.0", "2.0.0");
    assert_eq!(noted(MANIFEST, 2), Some(promoted.clone()), "without notes, the setting may be off");
    let note = |note: &str| format!("agent\n  annotations:\n    serin.dev/last-promotion: {note}\nspec");
    let before = MANIFEST.replace("agent\nspec", &note("support-pack 1.0.0"));
    let after = "\"support-pack 2.0.0, 2026-01-01T12:00:00Z: by hand at step 2 of 4\"";
    assert_eq!(noted(&before, 2), Some(promoted.replace("agent\nspec", &note(after))));
}
