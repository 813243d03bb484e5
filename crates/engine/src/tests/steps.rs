//! Weights and pauses.

use serde_json::{Value, json};

use super::{Bench, step};
use crate::facts::Fact;
use crate::{AgentOrigin, PhaseName, StepPosition};
use serin_api::names;

fn weighted(steps: Value) -> Bench {
    Bench::with_candidate(json!({"steps": steps, "trafficRouting": {"mode": "replicaWeighted"}}))
}

#[test]
fn weight_moves_onto_pods_one_by_one_as_they_become_available() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.settle();
    // The candidate's pods are added first.
    assert_eq!(bench.wanted(), (Some(4), Some(2)));
    bench.pods("support-canary", 2, 1);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(3), Some(2)));
    bench.pods("support-canary", 2, 2);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn a_weight_is_complete_only_when_it_is_delivered() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    let evaluation = bench.settle();
    assert_eq!((evaluation.report.step, evaluation.report.phase), (step(1, 2), PhaseName::Stepping));
    assert_eq!(bench.message(), "step 1: setWeight 50: waiting for 2 available pods of the candidate");
    bench.pods("support-canary", 2, 2);
    let evaluation = bench.settle();
    assert_eq!(evaluation.report.step, step(1, 2));
    assert_eq!(bench.message(), "step 1: setWeight 50: waiting for stable to scale down to 2 pods");
    bench.all_ready();
    let evaluation = bench.settle();
    assert_eq!(evaluation.report.step, step(2, 2));
    assert_eq!((evaluation.report.desired_weight.percent(), evaluation.report.delivered_weight.percent()), (50, 50));
}

#[test]
fn the_weight_follows_at_once_when_pods_of_the_candidate_fail_and_comes_back_with_them() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.run();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
    bench.pods("support-canary", 2, 0);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(2)));
    bench.pods("support-canary", 2, 2);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn a_pause_counts_from_the_start_of_its_step() {
    let mut bench = weighted(json!([{"setWeight": 25}, {"pause": {"duration": "5m"}}, {"pause": {}}]));
    let evaluation = bench.run();
    assert_eq!(evaluation.report.step, step(2, 3));
    let until = evaluation.wake_at.unwrap();
    assert_eq!(until.duration_since(bench.now).as_secs(), 300);
    bench.advance(299);
    assert_eq!(bench.settle().report.step, step(2, 3));
    bench.advance(1);
    let evaluation = bench.settle();
    assert_eq!(evaluation.report.step, step(3, 3));
    assert_eq!(bench.wanted(), (Some(3), Some(1)));
    let took = bench.facts.iter().rev().find_map(|fact| match fact {
        Fact::StepCompleted { position: StepPosition { number: 2, .. }, took, step, .. } => {
            Some((took.as_secs(), step.to_string()))
        }
        _ => None,
    });
    assert_eq!(took, Some((300, "pause 5m".to_owned())));
}

#[test]
fn a_person_can_end_a_pause_before_its_time() {
    let mut bench = weighted(json!([{"pause": {"duration": "1h"}}, {"pause": {"duration": "1h"}}])).by_hand();
    bench.run();
    let id = bench.state().active.unwrap().id;
    bench.annotate(names::RESUME_ANNOTATION, &format!("{id}@1"));
    assert_eq!(bench.run().report.step, step(2, 2));
}

#[test]
fn only_an_annotation_with_this_rollout_and_step_ends_an_indefinite_pause() {
    let mut bench = weighted(json!([{"pause": {}}, {"pause": {}}])).by_hand();
    bench.run();
    let id = bench.state().active.unwrap().id;
    assert!(bench.message().starts_with("step 1: pause until resumed"), "{}", bench.message());
    for other in [format!("{id}@2"), "another@1".to_owned(), "yes".to_owned()] {
        bench.annotate(names::RESUME_ANNOTATION, &other);
        assert_eq!(bench.run().report.step, step(1, 2), "{other}");
        let expected = format!("set annotation serin.dev/resume: {id}@1; its value {other} is not for this step");
        assert!(bench.message().ends_with(&expected), "{}", bench.message());
    }
    bench.annotate(names::RESUME_ANNOTATION, &format!("{id}@1"));
    assert_eq!(bench.run().report.step, step(2, 2));
}

#[test]
fn an_agent_in_git_is_resumed_in_git_and_not_in_the_cluster() {
    let mut bench = weighted(json!([{"pause": {}}, {"pause": {}}]));
    bench.run();
    let token = format!("{}@1", bench.state().active.unwrap().id);
    std::sync::Arc::make_mut(&mut bench.world.agent)
        .set(&["metadata", "annotations", names::RESUME_ANNOTATION], &*token);
    assert_eq!(bench.run().report.step, step(1, 2));
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    let mut manifest = git.manifest.as_deref().unwrap().clone();
    manifest.set(&["metadata", "annotations", names::RESUME_ANNOTATION], token);
    git.manifest = Some(manifest.into());
    assert_eq!(bench.run().report.step, step(2, 2));
}

#[test]
fn both_versions_run_at_full_size_before_the_first_weight() {
    let mut bench = weighted(json!([{"pause": {"duration": "5m"}}, {"setWeight": 50}, {"pause": {}}]));
    bench.run();
    assert_eq!((bench.wanted(), bench.status("/rollout/currentWeight")), ((Some(4), Some(4)), json!(0)));
    bench.advance(300);
    bench.run();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn weight_zero_as_the_first_step_starts_no_pod_of_the_candidate() {
    let mut bench = weighted(json!([{"setWeight": 0}, {"pause": {}}]));
    let evaluation = bench.run();
    assert_eq!((evaluation.report.step, bench.wanted()), (step(2, 2), (Some(4), Some(0))));
}

#[test]
fn weight_zero_after_a_larger_one_removes_the_pods_of_the_candidate() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"setWeight": 0}, {"pause": {}}]));
    bench.run();
    assert_eq!(bench.status("/rollout/currentWeight"), 0);
    assert_eq!(bench.wanted(), (Some(4), Some(0)));
}

#[test]
fn a_candidate_that_scales_down_keeps_the_pods_that_stable_has_not_replaced() {
    let mut bench = weighted(json!([{"setWeight": 100}, {"setWeight": 25}, {"pause": {}}]));
    for _ in 0..10 {
        bench.settle();
        if bench.state().active.is_some() && bench.status("/rollout/currentStep") == 1 {
            break;
        }
        bench.all_ready();
    }
    // No new pod of stable is available yet.
    assert_eq!(bench.wanted(), (Some(3), Some(4)));
    bench.pods("support", 3, 2);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(3), Some(2)));
    bench.pods("support", 3, 3);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(3), Some(1)));
}

#[test]
fn without_a_traffic_routing_block_no_weights_are_applied() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 20}, {"pause": {}}]}));
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), Some(4)));
    assert_eq!(bench.status("/rollout/currentWeight"), 20);
    assert_eq!(bench.status("/rollout/trafficWeightEnforced"), Value::Null);
    assert_eq!(bench.status("/rollout/trafficRoutingMode"), Value::Null);
    assert_eq!(bench.status("/rollout/currentStep"), 1);
}

#[test]
fn replicas_can_change_during_a_rollout() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.run();
    bench.push(|spec| spec["runtime"]["replicas"] = 10.into());
    bench.run();
    assert_eq!(bench.wanted(), (Some(5), Some(5)));
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
}

#[test]
fn a_single_pod_belongs_to_the_candidate_from_fifty_percent() {
    let mut bench =
        weighted(json!([{"setWeight": 49}, {"pause": {"duration": "1m"}}, {"setWeight": 50}, {"pause": {}}]));
    bench.push(|spec| spec["runtime"]["replicas"] = 1.into());
    bench.run();
    assert_eq!(bench.wanted(), (Some(1), Some(0)));
    bench.advance(60);
    bench.run();
    assert_eq!(bench.wanted(), (Some(0), Some(1)));
    // The agent is ready although stable has no pods.
    assert_eq!(bench.condition("Ready").0, "True");
}
