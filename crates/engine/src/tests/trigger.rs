//! `spec.rollout.trigger`. `tests/scenarios/trigger-*` shows whole rollouts.

use serde_json::{Value, json};

use super::{Bench, pack};
use crate::Awaited;
use crate::facts::Fact;
use crate::input::freeze::Freeze;
use crate::input::git::DecisionProgress;
use serin_api::PackTrack;
use serin_api::names::LAST_ROLLED_BACK_ANNOTATION;
use serin_base::object::{Kind, Object};
use serin_manifest::decision::{Decision, Outcome};

/// An agent on version 1.0.0 that watches the channel `stable`, which has these versions.
fn watching(versions: &[&str]) -> Bench {
    let mut bench = Bench::new(json!({
        "steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {},
        "rollback": {"mode": "automatic", "cooldown": "10m"}, "trigger": {"promptPackChannel": "stable"},
    }));
    publish(&mut bench, versions);
    bench
}

fn publish(bench: &mut Bench, versions: &[&str]) {
    bench.world.references.packs = versions.iter().map(|version| pack(version)).collect();
}

/// The version that becomes the candidate.
fn triggered(decision: Option<&Decision>) -> Option<&str> {
    let decision = decision.filter(|decision| matches!(decision.outcome, Outcome::Triggered(_)))?;
    decision.candidate.pointer("/promptPackRef/version")?.as_str()
}

#[test]
fn the_newest_version_becomes_the_candidate_after_the_first_deployment() {
    let mut bench = watching(&["1.0.0", "1.2.0", "1.1.0"]);
    assert_eq!(bench.settle().decision, None);
    assert_eq!(bench.message(), "waiting for all pods of the stable version to become available");
    let decision = bench.run().decision.unwrap();
    assert_eq!(bench.message(), "setting the candidate to pack 1.2.0");
    assert_eq!((&decision.outcome, &decision.rollout), (&Outcome::Triggered(PackTrack::Stable), &None));
    bench.land(&decision);
    let candidate = json!({"promptPackRef": {"name": "pack", "version": "1.2.0"}});
    assert_eq!(bench.world.agent.at("/spec/rollout/candidate"), Some(&candidate));
    assert_eq!(bench.run().decision, None);
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
}

#[test]
fn only_newer_versions_on_the_channel_count() {
    for (channel, spec, published, expected) in [
        ("stable", "1.0.0", &["1.0.0"][..], None),
        ("stable", "1.0.0", &["1.0.0", "0.9.0"], None),
        ("stable", "1.0.0", &["1.0.0", "v1.0.0+build.2"], None),
        ("stable", "1.0.0", &["1.0.0", "v1.1.0"], Some("v1.1.0")),
        ("stable", "v1.0.0", &["v1.0.0", "1.1.0-rc.1"], None),
        ("stable", "1.1.0-rc.1", &["1.1.0-rc.1", "1.1.0"], Some("1.1.0")),
        ("stable", "1.0.0", &["1.0.0", "latest"], None),
        ("prerelease", "1.0.0", &["1.0.0", "1.1.0-rc.2", "1.1.0-rc.10"], Some("1.1.0-rc.10")),
        ("prerelease", "1.0.0", &["1.0.0", "1.1.0-rc.1", "1.1.0"], Some("1.1.0")),
    ] {
        let mut bench = watching(published);
        bench.push(|agent| {
            agent["promptPackRef"]["version"] = spec.into();
            agent["rollout"]["trigger"]["promptPackChannel"] = channel.into();
        });
        assert_eq!(triggered(bench.run().decision.as_ref()), expected, "{channel} {spec} {published:?}");
    }
}

#[test]
fn a_version_that_was_deleted_in_git_does_not_count() {
    let mut bench = watching(&["1.0.0", "1.1.0", "1.2.0"]);
    bench.world.references.deleted_packs = None;
    assert_eq!(triggered(bench.run().decision.as_ref()), None);
    bench.world.references.deleted_packs = Some([pack("1.2.0").name().to_owned()].into());
    assert_eq!(triggered(bench.run().decision.as_ref()), Some("1.1.0"));
}

#[test]
fn a_spent_candidate_is_removed_first_so_that_none_of_its_fields_stay() {
    let mut bench = watching(&["1.0.0"]);
    bench.run();
    let providers = json!([{"name": "default", "providerRef": {"name": "claude"}}]);
    bench.push(|spec| {
        spec["providers"] = providers.clone();
        spec["rollout"]["candidate"] = json!({"providerRefs": providers});
    });
    bench.run();
    publish(&mut bench, &["1.0.0", "1.1.0"]);
    let removal = bench.run().decision.unwrap();
    assert_eq!(removal.outcome, Outcome::Settled);
    bench.land(&removal);
    let decision = bench.run().decision.unwrap();
    assert_eq!(decision.candidate, json!({"promptPackRef": {"name": "pack", "version": "1.1.0"}}));
}

#[test]
fn a_version_that_was_removed_from_the_manifest_is_not_set_again() {
    let mut bench = watching(&["1.0.0", "1.1.0"]);
    let decision = bench.run().decision.unwrap();
    bench.land(&decision);
    bench.run();
    // A person reverts the commit.
    bench.push(|spec| drop(spec["rollout"].as_object_mut().unwrap().remove("candidate")));
    bench.run();
    bench.advance(3_600);
    assert_eq!(bench.run().decision, None);
    assert!(bench.message().contains("pack 1.1.0 does not start again by itself"), "{}", bench.message());
    publish(&mut bench, &["1.0.0", "1.1.0", "1.2.0"]);
    assert_eq!(triggered(bench.run().decision.as_ref()), Some("1.2.0"));
    // The spec had 1.2.0, and a person has set it back.
    bench.push(|spec| spec["promptPackRef"]["version"] = "1.2.0".into());
    bench.run();
    bench.push(|spec| spec["promptPackRef"]["version"] = "1.0.0".into());
    assert_eq!(bench.run().decision, None);
}

#[test]
fn a_version_in_the_annotation_of_rollbacks_is_not_set() {
    let mut bench = watching(&["1.0.0", "2.0.0"]);
    bench.annotate(LAST_ROLLED_BACK_ANNOTATION, "v2.0.0");
    assert_eq!(bench.run().decision, None);
    publish(&mut bench, &["1.0.0", "2.0.0", "3.0.0"]);
    assert_eq!(triggered(bench.run().decision.as_ref()), Some("3.0.0"));
}

#[test]
fn a_new_version_waits_for_the_cooldown_after_a_rollback() {
    let mut bench = watching(&["1.0.0", "1.1.0"]);
    let decision = bench.run().decision.unwrap();
    bench.land(&decision);
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    let rollback = bench.run().decision.unwrap();
    bench.land(&rollback);
    publish(&mut bench, &["1.0.0", "1.1.0", "1.2.0", "1.3.0"]);
    let evaluation = bench.run();
    assert_eq!(evaluation.decision, None);
    assert_eq!(
        bench.message(),
        "auto-rollback: pod unhealthy; pack 1.3.0 becomes the candidate after the cooldown, at 2026-01-01T00:20:01Z"
    );
    bench.advance(599);
    assert_eq!(bench.run().decision, None);
    bench.now = evaluation.wake_at.unwrap();
    assert_eq!(triggered(bench.run().decision.as_ref()), Some("1.3.0"));
}

#[test]
fn the_candidate_of_an_agent_applied_by_hand_is_set_by_a_patch() {
    let mut bench = watching(&["1.0.0", "1.1.0"]).by_hand();
    bench.run();
    assert_eq!(bench.world.agent.text("/spec/rollout/candidate/promptPackRef/version"), Some("1.1.0"));
    bench.edit_spec(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.run();
    bench.advance(3_600);
    bench.run();
    assert_eq!(bench.world.agent.at("/spec/rollout/candidate"), Some(&Value::Null));
}

#[test]
fn a_person_can_retry_a_rejected_candidate_that_a_trigger_has_set_by_hand() {
    let mut bench = watching(&["1.0.0", "1.1.0"]).by_hand();
    bench.run();
    bench.pods("support-canary", 2, 0);
    bench.settle();
    bench.advance(601);
    bench.run();
    assert!(bench.world.agent.at("/spec/rollout/candidate").is_none_or(Value::is_null), "rolled back");
    bench.advance(3_600);
    bench.run();
    assert!(
        bench.world.agent.at("/spec/rollout/candidate").is_none_or(Value::is_null),
        "the trigger does not repeat it"
    );
    let candidate = json!({"promptPackRef": {"name": "pack", "version": "1.1.0"}});
    bench.edit_spec(|spec| spec["rollout"]["candidate"] = candidate.clone());
    bench.run();
    assert_eq!(bench.world.agent.at("/spec/rollout/candidate"), Some(&candidate));
    assert!(bench.state().rollout().is_some(), "{}", bench.message());
}

#[test]
fn the_status_says_why_a_trigger_does_nothing() {
    let message = |edit: fn(&mut Bench)| {
        let mut bench = watching(&["1.0.0", "1.1.0"]);
        edit(&mut bench);
        assert_eq!(bench.run().decision, None);
        bench.message()
    };
    assert_eq!(
        message(|bench| publish(bench, &["1.0.0-rc.1"])),
        "no new version for the trigger: PromptPack \"pack\" has no version on the track stable in namespace \"prod\"; \
         found 1.0.0-rc.1"
    );
    assert_eq!(
        message(|bench| bench.push(|spec| spec["promptPackRef"]["name"] = "pak".into())),
        "no new version for the trigger: PromptPack \"pak\" has no version on the track stable in namespace \"prod\"; no \
         versions found"
    );
    assert!(
        message(|bench| bench.push(|spec| spec["promptPackRef"]["version"] = "final".into()))
            .starts_with("no new version for the trigger: invalid version \"final\"")
    );
    assert_eq!(
        message(|bench| {
            let mut rejected = Object::clone(&pack("1.1.0"));
            rejected.set(&["status", "phase"], "Failed");
            bench.world.references.packs = vec![pack("1.0.0"), rejected.into()];
        }),
        "no new version for the trigger: pack 1.1.0 cannot be used: status.phase is Failed"
    );
    assert!(
        message(|bench| bench.world.server.missing_kinds = [Kind::AGENT_ROLLOUT].into())
            .contains("agentrollouts.serin.dev")
    );
}

#[test]
fn a_trigger_without_a_pinned_version_is_an_invalid_spec() {
    let mut bench = watching(&["1.0.0"]);
    bench.run();
    bench.push(|spec| spec["promptPackRef"] = json!({"name": "pack", "track": "stable"}));
    bench.run();
    assert_eq!(bench.condition("Stalled"), ("True".to_owned(), "InvalidSpec".to_owned()));
}

#[test]
fn the_status_says_why_the_candidate_is_not_in_git() {
    let mut bench = watching(&["1.0.0", "1.1.0"]);
    bench.run();
    bench.publish(DecisionProgress::Blocked { rollout: None, why: "the branch is protected".to_owned() });
    let evaluation = bench.run();
    assert!(evaluation.decision.is_some());
    assert_eq!(evaluation.report.awaited, Some(Awaited::Push));
    assert_eq!(
        bench.message(),
        "setting the candidate to pack 1.1.0; the candidate is not in git yet: the branch is protected"
    );
}

#[test]
fn a_version_that_was_rejected_before_the_agent_had_a_trigger_is_not_set() {
    let mut bench = Bench::with_candidate(json!({
        "steps": [{"setWeight": 50}], "trafficRouting": {}, "rollback": {"mode": "automatic", "cooldown": "0s"},
    }));
    publish(&mut bench, &["1.0.0", "2.0.0"]);
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    let rollback = bench.run().decision.unwrap();
    bench.land(&rollback);
    assert_eq!(bench.state().used_versions, [""; 0]);
    bench.push(|spec| spec["rollout"]["trigger"] = json!({"promptPackChannel": "stable"}));
    assert_eq!(bench.run().decision, None);
    publish(&mut bench, &["1.0.0", "2.0.0", "2.0.1"]);
    assert_eq!(triggered(bench.run().decision.as_ref()), Some("2.0.1"));
}

#[test]
fn a_freeze_holds_a_new_version() {
    let mut bench = watching(&["1.0.0", "1.1.0"]);
    bench.world.blockers.freezes = vec![Freeze { reason: "holidays".to_owned(), windows: Vec::new() }];
    assert_eq!(bench.run().decision, None);
    assert!(bench.message().contains("holidays"), "{}", bench.message());
    bench.world.blockers.freezes.clear();
    assert_eq!(triggered(bench.run().decision.as_ref()), Some("1.1.0"));
}

#[test]
fn only_the_cluster_that_decides_sets_a_new_version() {
    let mut bench = watching(&["1.0.0", "1.1.0"]);
    bench.publish(DecisionProgress::Elsewhere);
    assert_eq!(bench.run().decision, None);
    assert!(bench.message().contains("another cluster promotes"), "{}", bench.message());
}
