//! The writes of the plan: their order, their delay, and their number.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use crate::engine::{Evaluation, evaluate};
use crate::facts::Fact;
use crate::{Stage, Write, WriteRefusal};
use serin_base::object::{Expect, Kind, Object, ObjectKey, Part};

fn weighted(steps: Value) -> Bench {
    Bench::with_candidate(json!({"steps": steps, "trafficRouting": {"mode": "replicaWeighted"}}))
}

/// The stages of a plan.
fn stages(evaluation: &Evaluation) -> Vec<Stage> {
    let mut stages: Vec<Stage> = evaluation.plan.writes().iter().map(|action| action.stage).collect();
    stages.dedup();
    stages
}

/// Whether the apply of this object can wait. `None` if there is no apply.
fn can_wait(evaluation: &Evaluation, name: &str, part: Part) -> Option<bool> {
    let is_it = |write: &Write| {
        matches!(write, Write::Apply(apply) if apply.object.name() == name && apply.part == part
            && !apply.object.is_of(&Kind::AGENT_ROLLOUT))
    };
    evaluation.plan.writes().iter().find(|action| is_it(&action.write)).map(|action| action.can_wait)
}

#[test]
fn the_state_is_recorded_before_anything_else() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"setWeight": 100}]));
    let evaluation = bench.pass();
    assert_eq!(stages(&evaluation), [Stage::Record, Stage::Status, Stage::AddPods]);
    let Write::Patch(record) = &evaluation.plan.writes()[0].write else { panic!("not a patch") };
    assert_eq!((&record.key.kind, record.part), (&Kind::AGENT_ROLLOUT, Part::Status));
    assert_eq!(bench.settle().facts, [], "facts are reported once");
}

#[test]
fn foreign_fields_in_the_state_are_removed_with_one_write() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.settle();
    let recorded = bench.world.live.iter_mut().find(|object| object.is_of(&Kind::AGENT_ROLLOUT)).unwrap();
    let before = recorded.at("/status").cloned();
    Arc::make_mut(recorded).set(&["status", "active", "colour"], "red");
    assert_eq!(bench.pass().plan.writes().len(), 1);
    let recorded = bench.world.live.iter().find(|object| object.is_of(&Kind::AGENT_ROLLOUT)).unwrap();
    assert_eq!(recorded.at("/status").cloned(), before);
    assert!(bench.pass().plan.is_empty());
}

#[test]
fn a_rollout_stays_at_its_step_while_its_state_is_refused_and_can_be_rolled_back() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {"duration": "10s"}}, {"setWeight": 100}]));
    bench.run();
    let refused = WriteRefusal { why: "not allowed".into(), is_due: false };
    bench.world.server.refused_applies.insert(ObjectKey::new(Kind::AGENT_ROLLOUT, "prod", "support"), refused);
    let before = bench.state();
    bench.advance(20);
    let evaluation = bench.pass();
    assert_eq!((evaluation.facts.as_slice(), bench.state()), (&[][..], before.clone()));
    assert_eq!(evaluation.report.message, "step 2: pause 10s: cannot record the state of the rollout: not allowed");
    bench.push(|spec| drop(spec["rollout"].as_object_mut().unwrap().remove("candidate")));
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(bench.state(), before);
}

#[test]
fn an_agent_gets_its_agent_rollout_with_its_first_pods() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}]}));
    let evaluation = bench.pass();
    assert_eq!(evaluation.wake_at, Some(bench.now));
    let Write::Apply(create) = &evaluation.plan.writes()[0].write else { panic!("not an apply") };
    assert_eq!((create.object.key().kind, &create.expect), (Kind::AGENT_ROLLOUT, &Expect::Absent));
    assert_eq!(create.object.text("/metadata/ownerReferences/0/uid"), Some("agent-uid"));
    bench.run();
    assert_eq!(bench.state().stable_version(), Some("1.0.0"));
}

#[test]
fn the_status_of_the_agent_can_wait_and_the_state_of_the_rollout_cannot() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    assert_eq!(can_wait(&bench.pass(), "support", Part::Status), Some(false));
    let evaluation = bench.pass();
    assert_eq!(can_wait(&evaluation, "support", Part::Status), Some(true));
    assert!(evaluation.plan.writes().iter().all(|action| action.stage != Stage::Record || !action.can_wait));
}

#[test]
fn new_pods_cause_no_write_of_the_state() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.settle();
    for available in [1, 2] {
        bench.pods("support-canary", 2, available);
        bench.advance(1);
        let evaluation = bench.pass();
        assert!(!stages(&evaluation).contains(&Stage::Record), "{available}");
    }
}

#[test]
fn stable_can_wait_for_more_pods_of_the_candidate_before_it_scales_down() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.settle();
    bench.pods("support-canary", 2, 1);
    assert_eq!(can_wait(&evaluate(&bench.world, bench.now), "support", Part::Main), Some(true));
    // All candidate pods are available.
    bench.pods("support-canary", 2, 2);
    assert_eq!(can_wait(&evaluate(&bench.world, bench.now), "support", Part::Main), Some(false));
    // A new template cannot wait.
    bench.pods("support-canary", 2, 1);
    bench.push(|spec| spec["podOverrides"] = json!({"labels": {"team": "shop"}}));
    assert_eq!(can_wait(&evaluate(&bench.world, bench.now), "support", Part::Main), Some(false));
}

#[test]
fn each_completed_step_and_the_promotion_have_events() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"setWeight": 100}]));
    let decision = bench.run().decision.unwrap();
    bench.land(&decision);
    bench.run();
    let agent = &bench.world.agent;
    let events = bench.facts.iter().filter_map(|fact| fact.event(agent.key(), agent.uid().unwrap()));
    let events: Vec<String> = events.map(|event| format!("{}: {}", event.reason, event.message)).collect();
    assert_eq!(
        events,
        [
            "RolloutStep: completed step 1 of 2: setWeight 50",
            "RolloutStep: completed step 2 of 2: setWeight 100",
            "RolloutPromoting: started the rolling update of stable",
            "RolloutPromoted: promoted pack 2.0.0",
        ]
    );
}

#[test]
fn a_rollback_continues_after_a_crash_and_is_reported_once() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.run();
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    // Serin crashes after the first write.
    let evaluation = evaluate(&bench.world, bench.now);
    assert!(matches!(evaluation.facts[..], [Fact::RolledBack { .. }]));
    bench.perform(&evaluation.plan.writes()[0].write);
    bench.run();
    assert_eq!((bench.facts.len(), bench.wanted()), (2, (Some(4), None)), "{:?}", bench.facts);
}

#[test]
fn a_deployment_that_somebody_has_paused_goes_on() {
    let mut bench = weighted(json!([{"setWeight": 50}, {"pause": {}}]));
    bench.run();
    let is_stable = |object: &&mut Arc<Object>| object.is_of(&Kind::DEPLOYMENT) && object.name() == "support";
    Arc::make_mut(bench.world.live.iter_mut().find(is_stable).unwrap()).set(&["spec", "paused"], true);
    bench.run();
    assert_eq!(bench.world.live(&Kind::DEPLOYMENT, "support").unwrap().at("/spec/paused"), None);
}
