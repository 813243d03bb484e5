//! What the cluster gets from the manifest of an agent whose edits are rolled out.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::input::git::{AgentOrigin, DecisionProgress, EditStage, PendingEdit};
use crate::rules::on_edit::{ClusterManifest, was_in_git};
use crate::state::recorded::RolloutState;
use crate::tests::Bench;
use serin_base::ids::RolloutId;
use serin_base::object::Object;
use serin_manifest::decision::{Outcome, RollbackReason};

fn versions(pack: &str) -> Value {
    json!({"promptPackRef": {"name": "pack", "version": pack}})
}

fn manifest(spec: &Value) -> Object {
    let mut manifest = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
        "metadata": {"name": "support", "namespace": "prod", "annotations": {"serin.dev/on-edit": "rollout"}},
        "spec": {"facades": [{"type": "websocket"}], "rollout": {"steps": [{"setWeight": 50}]}},
    });
    manifest["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    Object::from_value(manifest).unwrap()
}

/// The spec in the cluster, without the fields that stay the same.
fn translate(manifest: Object, proven: &[Value]) -> (Value, Option<PendingEdit>) {
    let state = serde_json::from_value::<RolloutState>(json!({"proven": proven})).unwrap();
    let ClusterManifest { object, edit } = ClusterManifest::of(Arc::new(manifest), &state);
    let mut spec = object.at("/spec").unwrap().clone();
    spec.as_object_mut().unwrap().remove("facades");
    spec["rollout"].as_object_mut().unwrap().remove("steps");
    (spec, edit)
}

fn edit(title: &str, stage: EditStage) -> Option<PendingEdit> {
    Some(PendingEdit { title: title.to_owned(), stage })
}

#[test]
fn an_edit_becomes_the_candidate_of_the_proven_version() {
    let (spec, found) = translate(manifest(&versions("2.0.0")), &[versions("1.0.0")]);
    let mut expected = versions("1.0.0");
    expected["rollout"] = json!({"candidate": versions("2.0.0")});
    assert_eq!((spec, found), (expected, edit("pack 2.0.0", EditStage::Candidate)));
}

#[test]
fn added_and_removed_references_are_not_lost() {
    let provider = json!([{"name": "default", "providerRef": {"name": "large"}}]);
    let mut edited = versions("1.0.0");
    edited["providers"] = provider.clone();
    let mut proven = versions("1.0.0");
    proven["toolRegistryRef"] = json!({"name": "tools"});
    let (spec, found) = translate(manifest(&edited), &[proven.clone()]);
    let mut expected = versions("1.0.0");
    expected["rollout"] = json!({"candidate": {"providerRefs": provider}});
    assert_eq!((spec, found), (expected, edit("pack 1.0.0 with other providers", EditStage::Candidate)));
    // A candidate cannot leave out a field.
    assert_eq!(translate(manifest(&versions("1.0.0")), &[proven]).1, None);
}

#[test]
fn a_candidate_in_the_manifest_comes_first() {
    let mut spec = versions("2.0.0");
    spec["rollout"] = json!({"steps": [{"setWeight": 50}], "candidate": versions("3.0.0")});
    let (spec, found) = translate(manifest(&spec), &[versions("1.0.0")]);
    assert_eq!(spec["promptPackRef"]["version"], "1.0.0");
    assert_eq!(spec["rollout"]["candidate"], versions("3.0.0"));
    assert_eq!(found, edit("pack 2.0.0", EditStage::Waiting));
}

#[test]
fn a_version_whose_pods_were_not_recorded_lets_no_new_image_skip_the_steps() {
    let with_image = |pack: &str, image: &str| {
        let mut agent = manifest(&versions(pack));
        agent.set(&["metadata", "annotations", "serin.dev/on-edit"], "rollout-all");
        agent.set(&["spec", "framework", "image"], image);
        agent
    };
    // Serin 0.1.0 has recorded the first one.
    let proven = [versions("1.0.0"), serin_api::Version::of(&with_image("2.0.0", "bot:1")).to_value()];
    assert_eq!(translate(with_image("1.0.0", "bot:1"), &proven).1, None);
    let found = translate(with_image("1.0.0", "bot:2"), &proven).1;
    assert_eq!(found, edit("pack 1.0.0 with image bot:2 (was 1)", EditStage::Candidate));
}

#[test]
fn other_manifests_stay_as_they_are() {
    let edited = manifest(&versions("2.0.0"));
    let is_unchanged = |manifest: &Object, state: &RolloutState| {
        let found = ClusterManifest::of(Arc::new(manifest.clone()), state);
        found.edit.is_none() && *found.object == *manifest
    };
    let proven = |versions: &[Value]| serde_json::from_value::<RolloutState>(json!({"proven": versions})).unwrap();
    let old = proven(&[versions("1.0.0")]);
    assert!(!is_unchanged(&edited, &old));
    assert!(is_unchanged(&edited, &RolloutState::default()), "a first deployment");
    assert!(is_unchanged(&edited, &proven(&[versions("v2.0.0")])), "the same version");
    assert!(is_unchanged(&edited, &proven(&[versions("2.0.0"), versions("3.0.0")])), "a return");
    let mut other = edited.clone();
    other.set(&["metadata", "annotations", "serin.dev/on-edit"], "apply");
    assert!(is_unchanged(&other, &old), "edits are applied");
    let mut other = edited.clone();
    other.set(&["spec", "rollout", "steps"], json!([]));
    assert!(is_unchanged(&other, &old), "no steps");
}

#[test]
fn a_promotion_by_hand_is_for_one_rollout() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"pause": {}}]}));
    bench.settle();
    let state = bench.state();
    let mut promoted = manifest(&versions("2.0.0"));
    let mut is_promoted = |rollout: &RolloutId| {
        promoted.set(&["metadata", "annotations", "serin.dev/promote"], rollout.as_str());
        ClusterManifest::of(Arc::new(promoted.clone()), &state).edit.is_none()
    };
    assert!(is_promoted(state.rollout().unwrap()));
    assert!(!is_promoted(&RolloutId::new("another")));
}

#[test]
fn a_version_that_stable_has_left_is_no_longer_proven() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}]}));
    let proven = |bench: &Bench| -> Vec<String> {
        let state = bench.state();
        state.proven.iter().map(|it| json!(it)["promptPackRef"]["version"].as_str().unwrap().to_owned()).collect()
    };
    bench.settle();
    assert!(proven(&bench).is_empty(), "no pod is available yet");
    bench.run();
    for (version, expected) in [
        ("2.0.0", &["1.0.0", "2.0.0"][..]),
        ("1.0.0", &["1.0.0"]),
        ("3.0.0", &["1.0.0", "3.0.0"]),
        ("2.0.0", &["3.0.0", "2.0.0"]),
    ] {
        bench.push(|spec| spec["promptPackRef"]["version"] = version.into());
        bench.run();
        assert_eq!(proven(&bench), expected);
    }
}

#[test]
fn a_failed_edit_needs_a_person_if_serin_cannot_push() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}], "rollback": {"mode": "automatic"}}));
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!() };
    git.edit = edit("pack 2.0.0", EditStage::Candidate);
    bench.settle();
    assert_eq!(bench.condition("Synced"), ("False".to_owned(), "NotPromoted".to_owned()));
    bench.advance(3600);
    let decision = bench.run().decision.unwrap();
    assert_eq!(decision.outcome, Outcome::Reverted(RollbackReason::PodUnhealthy));
    assert_eq!(bench.condition("RolloutActive").1, "NoActiveRollout");
    assert_eq!(
        bench.message(),
        "auto-rollback: pod unhealthy; git still has pack 2.0.0; Serin is reverting it",
        "no advice while Serin can push the rollback"
    );
    bench.publish(DecisionProgress::ReadOnly);
    bench.settle();
    assert_eq!(bench.condition("RolloutActive").1, "DecisionBlocked");
    assert_eq!(bench.condition("Stalled").1, "DecisionBlocked");
    assert!(bench.message().contains("`serin abort prod/support` puts pack 1.0.0 back"), "{}", bench.message());
}

#[test]
fn only_versions_from_git_are_proven_in_a_new_cluster() {
    let mut first = versions("1.0.0");
    first["rollout"] =
        json!({"steps": [], "candidate": {"providerRefs": [{"name": "a", "providerRef": {"name": "b"}}]}});
    let earlier = [manifest(&first), manifest(&versions("2.0.0"))];
    assert!(
        was_in_git(&serin_api::Version::read(&versions("1.0.0")), &earlier)
            && was_in_git(&serin_api::Version::read(&versions("2.0.0")), &earlier)
    );
    let mut promoted = versions("2.0.0");
    promoted["providers"] = json!([{"name": "a", "providerRef": {"name": "b"}}]);
    assert!(was_in_git(&serin_api::Version::read(&promoted), &earlier));
    assert!(!was_in_git(&serin_api::Version::read(&versions("3.0.0")), &earlier));
}

#[test]
fn the_first_deployment_ends_when_git_and_the_cluster_have_the_same_version() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}]}));
    let has_ended = |bench: &Bench| (bench.state().stable.is_some(), !bench.state().proven.is_empty());
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    // Somebody has pushed another version, which is not applied yet.
    let synced = git.synced.take();
    bench.run();
    assert_eq!(has_ended(&bench), (false, false));
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    git.synced = synced;
    bench.run();
    assert_eq!(has_ended(&bench), (true, true));
}

#[test]
fn a_promotion_by_hand_is_proven_although_the_manifest_cannot_be_applied_at_its_end() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"pause": {}}]}));
    bench.run();
    let rollout = bench.state().rollout().unwrap().clone();
    bench.annotate("serin.dev/promote", rollout.as_str());
    bench.push(|spec| {
        spec["promptPackRef"]["version"] = "2.0.0".into();
        spec["rollout"]["candidate"] = Value::Null;
    });
    bench.pass();
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    git.synced = None;
    bench.run();
    let state = bench.state();
    assert_eq!(state.rollout(), None);
    assert_eq!(json!(state.proven.last())["promptPackRef"]["version"], "2.0.0");
}
