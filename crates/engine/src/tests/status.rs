//! `status` of an AgentRuntime.

use serde_json::json;

use super::{Bench, step};
use crate::DecisionProgress;
use serin_base::ids::Weight;

#[test]
fn replicas_are_those_of_stable() {
    let steps = json!([{"setWeight": 50}, {"pause": {}}]);
    let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {}}));
    bench.run();
    assert_eq!(bench.status("/replicas"), json!({"desired": 2, "ready": 2, "available": 2}));
    assert_eq!(bench.status("/rollout/trafficWeightEnforced"), false);
}

#[test]
fn the_report_of_an_invalid_spec_has_the_step_and_the_weights_of_the_rollout() {
    let steps = json!([{"setWeight": 50}, {"pause": {}}]);
    let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {}}));
    let before = bench.run().report;
    bench.edit_spec(|spec| spec["runtime"]["replicas"] = json!(-1));
    let report = bench.settle().report;
    assert!(report.message.starts_with("invalid spec: "), "{}", report.message);
    assert_eq!((report.step, report.desired_weight), (step(2, 2), Weight::new(50).unwrap()));
    assert_eq!(report.delivered_weight, before.delivered_weight);
}

#[test]
fn tools_that_follow_kstatus_see_when_the_agent_is_as_desired() {
    let summary = |bench: &Bench| -> Vec<String> {
        let conditions = bench.status("/conditions").as_array().unwrap().clone();
        let kinds = conditions.iter().map(|condition| condition["type"].as_str().unwrap().to_owned());
        kinds.filter(|kind| ["Reconciling", "Stalled"].contains(&kind.as_str())).collect()
    };
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {}}));
    bench.settle();
    assert_eq!(summary(&bench), ["Reconciling"]);
    bench.run();
    assert!(summary(&bench).is_empty());
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}}));
    bench.run();
    assert!(summary(&bench).is_empty(), "a candidate on trial");
    bench.push(|spec| spec["promptPackRef"]["version"] = "9.9.9".into());
    bench.run();
    assert_eq!(summary(&bench), ["Stalled"]);
    bench.push(|spec| spec["runtime"]["replicas"] = json!(-1));
    bench.settle();
    assert_eq!(summary(&bench), ["Stalled"]);
}

#[test]
fn the_active_version_is_written_as_in_the_pack() {
    let mut bench = Bench::new(json!(null));
    bench.world.references.packs = vec![super::pack("v1.0.0")];
    bench.run();
    assert_eq!(bench.status("/activeVersion"), "v1.0.0");
}

#[test]
fn each_primary_facade_has_a_management_endpoint() {
    for kind in ["websocket", "a2a", "custom"] {
        let mut bench = Bench::new(json!(null));
        bench.push(|spec| spec["facades"] = json!([{"type": kind, "image": "example.com/facade:1"}]));
        bench.run();
        assert_eq!(bench.status("/managementEndpoints"), json!({"ws": 18080}), "{kind}");
        bench.push(|spec| spec["facades"][0]["managementPlane"] = false.into());
        bench.run();
        assert_eq!(bench.status("/managementEndpoints"), json!(null), "{kind}");
    }
}

#[test]
fn fields_without_an_effect_are_reported() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 100}]}));
    bench.run();
    let is_reported = |bench: &Bench| bench.status("/conditions").to_string().contains("FieldsNotSupported");
    assert!(!is_reported(&bench));
    bench.push(|spec| {
        spec["facades"][0]["expose"] = json!({"enabled": true});
        spec["evals"] = json!({"podOverrides": {}});
    });
    bench.world.references.missing_eval_worker = Some(Err("session-api has no Redis".to_owned()));
    bench.run();
    assert_eq!(bench.condition("Supported"), ("False".to_owned(), "FieldsNotSupported".to_owned()));
    let message = "spec.facades[0].expose: create an HTTPRoute for Service support; \
                   spec.evals.podOverrides: create the Deployment arena-eval-worker-default yourself; \
                   spec.evals: no eval worker can run, because session-api has no Redis";
    assert!(bench.status("/conditions").to_string().contains(message));
}

#[test]
fn a_promotion_that_serin_cannot_push_needs_a_person() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 100}]}));
    let (rollout, why) = (bench.run().decision.unwrap().rollout, "protected branch".to_owned());
    for (progress, reason, needs_person) in [
        (DecisionProgress::Pending { rollout: rollout.clone(), why: why.clone() }, "Commit", false),
        (DecisionProgress::Blocked { rollout: rollout.clone(), why: why.clone() }, "Problem", true),
        (DecisionProgress::Proposed { rollout, why }, "Review", true),
        (DecisionProgress::ReadOnly, "Problem", true),
    ] {
        bench.publish(progress);
        bench.settle();
        let waits_for = bench.status("/rollout/waitsFor");
        assert_eq!((&waits_for["reason"], &waits_for["needsPerson"]), (&json!(reason), &json!(needs_person)));
    }
}
