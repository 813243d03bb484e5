//! When a candidate starts, and what prevents it.

use serde_json::json;

use super::Bench;
use crate::WriteRefusal;
use crate::facts::Fact;
use serin_api::names;
use serin_base::object::{Kind, Object, ObjectKey};

#[test]
fn an_agent_without_a_rollout_block_only_gets_its_pods() {
    let mut bench = Bench::new(json!(null));
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(bench.status("/rollout"), json!(null));
    assert_eq!(bench.condition("RolloutActive"), ("False".into(), "NoActiveRollout".into()));
    assert_eq!(bench.condition("Ready").0, "True");
    assert_eq!(bench.status("/activeVersion"), "1.0.0");
}

#[test]
fn a_candidate_that_equals_the_spec_does_not_start() {
    for candidate in
        [json!({}), json!({"promptPackRef": {"name": "pack", "version": "v1.0.0"}}), json!({"providerRefs": []})]
    {
        let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}], "candidate": candidate}));
        bench.run();
        assert_eq!((bench.wanted(), bench.facts.len()), ((Some(4), None), 0), "{candidate}");
    }
}

#[test]
fn a_candidate_waits_for_the_first_deployment_of_stable() {
    let candidate = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}});
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}], "candidate": candidate}));
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert!(bench.message().contains("all pods of the stable version"), "{}", bench.message());
    bench.all_ready();
    bench.settle();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
}

#[test]
fn a_candidate_without_its_pack_waits() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}]}));
    bench.push(|spec| spec["rollout"]["candidate"]["promptPackRef"]["version"] = "9.9.9".into());
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert!(bench.message().contains("9.9.9"), "{}", bench.message());
    assert_eq!(bench.condition("RolloutActive").0, "False");
}

#[test]
fn a_candidate_without_its_provider_waits() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}]}));
    bench.push(|spec| {
        spec["rollout"]["candidate"]["providerRefs"] = json!([{"name": "default", "providerRef": {"name": "missing"}}]);
    });
    bench.settle();
    assert!(bench.message().contains("Provider prod/missing"), "{}", bench.message());
    assert_eq!(bench.wanted(), (Some(4), None));
}

#[test]
fn references_are_not_checked_if_the_crd_is_not_installed() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}]}));
    bench.world.references.providers = None;
    bench.push(|spec| {
        spec["rollout"]["candidate"]["providerRefs"] = json!([{"name": "default", "providerRef": {"name": "unseen"}}]);
    });
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(4)));
    assert_eq!(bench.condition("ProviderReady"), ("Unknown".into(), "NotChecked".into()));
}

#[test]
fn another_agent_with_the_name_of_the_candidate_is_not_changed() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}]}));
    let mut namesake = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "support-canary"));
    namesake.set(&["metadata", "uid"], "other");
    let mut theirs = Object::bare(&ObjectKey::new(Kind::DEPLOYMENT, "prod", "support-canary"));
    theirs.set(&["metadata", "uid"], "other-deployment");
    bench.world.live.extend([namesake.into(), theirs.into()]);
    let evaluation = bench.settle();
    assert!(evaluation.plan.is_empty());
    assert!(bench.message().contains("support-canary"), "{}", bench.message());
    assert!(bench.world.live(&Kind::DEPLOYMENT, "support-canary").is_some());
}

#[test]
fn a_foreign_deployment_with_the_name_of_the_agent_is_not_changed() {
    let mut bench = Bench::new(json!(null));
    let mut theirs = Object::bare(&ObjectKey::new(Kind::DEPLOYMENT, "prod", "support"));
    theirs.set(&["metadata", "uid"], "theirs");
    theirs.set(&["spec", "replicas"], 1);
    bench.world.live.push(theirs.into());
    bench.settle();
    assert_eq!(bench.wanted(), (Some(1), None));
    assert_eq!(bench.condition("DeploymentReady"), ("False".into(), "NameTaken".into()));
    assert_eq!(bench.status("/phase"), "Failed");
}

#[test]
fn a_candidate_without_a_usable_routing_mode_does_not_start() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}]}));
    bench.push(|spec| spec["rollout"]["trafficRouting"] = json!({"mode": "external"}));
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(bench.message(), "candidate not started: mode external requires trafficRouting.istio");
}

#[test]
fn an_invalid_spec_changes_no_pods_and_the_condition_names_the_fields() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {}}));
    bench.run();
    let before = bench.wanted();
    bench.edit_spec(|spec| spec["rollout"]["steps"] = json!([{"setWeight": 50, "pause": {}}, {}]));
    bench.settle();
    assert_eq!(bench.wanted(), before);
    let (status, reason) = bench.condition("RolloutActive");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "InvalidSpec"));
    let text = bench.status("/conditions").to_string();
    assert!(text.contains("spec.rollout.steps[0]") && text.contains("spec.rollout.steps[1]"), "{text}");
}

#[test]
fn the_candidates_pods_run_the_candidates_pack_and_stable_keeps_its_own() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}]}));
    bench.settle();
    assert_eq!(bench.pack_of("support"), "content-1.0.0");
    assert_eq!(bench.pack_of("support-canary"), "content-2.0.0");
    let canary = bench.world.live(&Kind::DEPLOYMENT, "support-canary").unwrap();
    assert_eq!(canary.text("/spec/template/metadata/labels/omnia.altairalabs.ai~1track"), Some(names::CANARY));
}

#[test]
fn without_the_crd_of_agent_rollouts_candidates_wait() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}]}));
    bench.world.server.missing_kinds = [Kind::AGENT_ROLLOUT].into();
    bench.run();
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}}));
    bench.run();
    assert_eq!((bench.wanted(), bench.facts.len()), ((Some(4), None), 0));
    assert!(bench.message().contains("serin crds"), "{}", bench.message());
    bench.world.server.missing_kinds.clear();
    bench.run();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
}

#[test]
fn a_candidate_waits_while_the_api_server_refuses_the_agent_rollout() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}]}));
    bench.lose_state();
    let key = ObjectKey::new(Kind::AGENT_ROLLOUT, "prod", "support");
    bench.world.server.refused_applies.insert(key, WriteRefusal { why: "not allowed".into(), is_due: false });
    let evaluation = bench.settle();
    assert_eq!((evaluation.wake_at, bench.wanted()), (None, (Some(4), None)));
    assert!(bench.message().contains("cannot record the state of the rollout: not allowed"), "{}", bench.message());
}
