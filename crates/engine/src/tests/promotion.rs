//! Promotions.

use serde_json::{Value, json};

use super::{Bench, step};
use crate::PhaseName;
use crate::facts::Fact;
use crate::input::git::{AgentOrigin, DecisionProgress};
use crate::state::active::Phase;
use serin_base::ids::RolloutId;
use serin_base::object::Kind;
use serin_manifest::decision::Outcome;

fn at_the_end(steps: Value) -> Bench {
    let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {}}));
    bench.run();
    bench
}

/// A rollout whose promotion has just reached the config branch.
fn promoting(steps: Value) -> Bench {
    let mut bench = at_the_end(steps);
    let decision = bench.pass().decision.unwrap();
    bench.land(&decision);
    bench.settle();
    bench
}

#[test]
fn the_promotion_is_due_after_all_steps_and_the_pods_stay_until_it_is_in_git() {
    let mut bench = at_the_end(json!([{"setWeight": 50}]));
    let evaluation = bench.pass();
    assert_eq!(evaluation.report.phase, PhaseName::AwaitingPromotion);
    let decision = evaluation.decision.unwrap();
    assert_eq!(decision.outcome, Outcome::Promoted);
    assert_eq!(decision.title, "pack 2.0.0");
    assert_eq!(bench.pack_of("support"), "content-1.0.0");
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
    // While git does not answer, the message says why.
    let rollout = decision.rollout.clone();
    for publish in [
        DecisionProgress::Pending { rollout: rollout.clone(), why: "git is down".into() },
        DecisionProgress::Pushing { rollout: rollout.clone(), why: "git is down".into() },
    ] {
        bench.publish(publish);
        bench.settle();
        assert!(bench.message().contains("git is down"), "{}", bench.message());
    }
    bench.publish(DecisionProgress::Pending { rollout, why: "git is down".into() });
    bench.advance(86_400);
    let evaluation = bench.settle();
    assert!(evaluation.decision.is_some());
    assert!(bench.message().contains("git is down"), "{}", bench.message());
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn a_candidate_without_available_pods_is_not_promoted() {
    let mut bench = at_the_end(json!([{"setWeight": 50}]));
    bench.pods("support-canary", 2, 1);
    let evaluation = bench.settle();
    assert_eq!(evaluation.decision, None);
    assert!(bench.message().contains("waiting for 2 available pods"), "{}", bench.message());
}

#[test]
fn a_candidate_whose_last_weight_is_too_small_for_a_pod_gets_all_pods_and_is_promoted() {
    for steps in [json!([{"setWeight": 10}]), json!([{"setWeight": 50}, {"setWeight": 0}])] {
        let mut bench = at_the_end(steps);
        assert!(bench.settle().decision.is_some(), "{}", bench.message());
        assert_eq!(bench.wanted(), (Some(0), Some(4)));
        assert_eq!(bench.status("/rollout/currentWeight"), 100);
    }
}

#[test]
fn the_candidate_serves_alone_until_stable_is_complete() {
    let mut bench = promoting(json!([{"setWeight": 50}]));
    // 1. The candidate scales up. Stable scales down pod by pod and keeps its old template.
    assert_eq!((bench.wanted(), bench.pack_of("support").as_str()), ((Some(2), Some(4)), "content-1.0.0"));
    assert_eq!(bench.condition("RolloutActive"), ("True".into(), "Promoting".into()));
    assert_eq!(bench.status("/rollout/promoting"), true);
    bench.pods("support-canary", 4, 3);
    bench.settle();
    assert_eq!((bench.wanted(), bench.pack_of("support").as_str()), ((Some(1), Some(4)), "content-1.0.0"));
    bench.pods("support-canary", 4, 4);
    bench.settle();
    assert_eq!((bench.wanted(), bench.pack_of("support").as_str()), ((Some(0), Some(4)), "content-1.0.0"));
    // 2. Without pods of the old version, stable gets the new template.
    bench.pods("support", 0, 0);
    bench.settle();
    assert_eq!((bench.wanted(), bench.pack_of("support").as_str()), ((Some(4), Some(4)), "content-2.0.0"));
    // 3. The candidate gives up one pod for each available pod of stable, and then it is deleted.
    bench.pods("support", 4, 2);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(2)));
    bench.pods("support", 4, 4);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(bench.message(), "promoted");
    assert_eq!(bench.condition("RolloutActive"), ("False".into(), "NoActiveRollout".into()));
    assert_eq!(bench.status("/activeVersion"), "2.0.0");
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Promoted { .. })), 1);
    assert_eq!(bench.count(|fact| matches!(fact, Fact::PromotionStarted { .. })), 1);
    assert!(bench.world.live.iter().all(|object| !object.name().contains("canary")));
}

#[test]
fn an_old_deployment_status_does_not_complete_a_promotion() {
    let mut bench = promoting(json!([{"setWeight": 100}]));
    // Stable has the new template, and its status is still about the old one.
    assert_eq!((bench.wanted(), bench.pack_of("support").as_str()), ((Some(4), Some(4)), "content-2.0.0"));
    let stable =
        bench.world.live.iter_mut().find(|o| o.name() == "support" && o.at("/spec/replicas").is_some()).unwrap();
    let stale = json!({"observedGeneration": 1, "replicas": 4, "updatedReplicas": 4, "readyReplicas": 4, "availableReplicas": 4});
    std::sync::Arc::make_mut(stable).fields_mut().insert("status".into(), stale);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(4)));
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Promoted { .. })), 0);
}

#[test]
fn without_routing_stable_rolls_in_place() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 20}]}));
    bench.run();
    let decision = bench.pass().decision.unwrap();
    bench.land(&decision);
    bench.settle();
    assert_eq!((bench.wanted(), bench.pack_of("support").as_str()), ((Some(4), Some(4)), "content-2.0.0"));
    bench.run();
    assert_eq!((bench.wanted(), bench.message().as_str()), ((Some(4), None), "promoted"));
}

#[test]
fn an_agent_applied_by_hand_is_promoted_by_a_patch() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}], "trafficRouting": {}})).by_hand();
    let evaluation = bench.run();
    assert_eq!(evaluation.decision, None);
    assert_eq!(bench.world.agent.text("/spec/promptPackRef/version"), Some("2.0.0"));
    assert_eq!(bench.world.agent.at("/spec/rollout/candidate"), None);
    assert_eq!((bench.wanted(), bench.message().as_str()), ((Some(4), None), "promoted"));
}

#[test]
fn failing_pods_do_not_roll_back_a_promotion_that_may_be_in_git() {
    let mut bench = Bench::with_candidate(json!({
        "steps": [{"setWeight": 50}], "trafficRouting": {}, "rollback": {"mode": "automatic"},
    }));
    bench.run();
    let rollout = bench.pass().decision.unwrap().rollout;
    bench.publish(DecisionProgress::Pushing { rollout: rollout.clone(), why: String::new() });
    bench.pods("support-canary", 2, 0);
    bench.settle();
    bench.advance(3_600);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(2)));
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 0);
    // The push failed.
    bench.publish(DecisionProgress::Pending { rollout, why: "refused".into() });
    bench.run();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 1);
    assert_eq!(bench.wanted(), (Some(4), None));
}

/// All steps are done, the decision has this progress, and then the pods fail.
fn failing_during_a_promotion(publish: impl Fn(Option<RolloutId>) -> DecisionProgress) -> Bench {
    let mut bench = Bench::with_candidate(json!({
        "steps": [{"setWeight": 25}, {"setWeight": 50}], "trafficRouting": {}, "rollback": {"mode": "automatic"},
    }));
    bench.run();
    let rollout = bench.pass().decision.unwrap().rollout;
    bench.publish(publish(rollout));
    bench.pods("support-canary", 2, 0);
    bench
}

fn fail_for_an_hour(bench: &mut Bench) -> usize {
    bench.settle();
    bench.advance(3_600);
    bench.settle();
    bench.count(|fact| matches!(fact, Fact::RolledBack { .. }))
}

#[test]
fn the_status_has_the_promoted_version_although_a_later_manifest_is_not_applied() {
    let mut bench = promoting(json!([{"setWeight": 50}]));
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    git.synced = None;
    bench.run();
    assert_eq!(bench.status("/activeVersion"), "2.0.0");
}

#[test]
fn no_promotion_is_rolled_back_while_git_was_not_read() {
    let mut bench = failing_during_a_promotion(|_| DecisionProgress::Idle);
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    let synced = git.synced.take();
    assert_eq!(fail_for_an_hour(&mut bench), 0);
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    git.synced = synced;
    bench.run();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 1, "it is not in git");
}

#[test]
fn a_promotion_that_is_not_in_git_is_rolled_back() {
    let states: [fn(Option<RolloutId>) -> DecisionProgress; 5] = [
        |_| DecisionProgress::Idle,
        |_| DecisionProgress::ReadOnly,
        |rollout| DecisionProgress::Pending { rollout, why: "refused".into() },
        |rollout| DecisionProgress::Blocked { rollout, why: "a.yaml:1".into() },
        |_| DecisionProgress::Pushing { rollout: Some(RolloutId::new("another")), why: String::new() },
    ];
    for publish in states {
        let mut bench = failing_during_a_promotion(publish);
        assert_eq!(fail_for_an_hour(&mut bench), 1, "{:?}", bench.world.origin);
    }
}

#[test]
fn steps_that_change_during_the_push_of_the_promotion_wait_for_its_result() {
    let mut bench = at_the_end(json!([{"setWeight": 50}]));
    let rollout = bench.pass().decision.unwrap().rollout;
    bench.publish(DecisionProgress::Pushing { rollout, why: String::new() });
    bench.push(|spec| spec["rollout"]["steps"] = json!([{"setWeight": 50}, {"pause": {}}]));
    let evaluation = bench.settle();
    assert_eq!((evaluation.decision, evaluation.report.phase), (None, PhaseName::AwaitingPromotion));
    bench.publish(DecisionProgress::Idle);
    assert_eq!(bench.settle().report.step, step(2, 2));
}

#[test]
fn a_read_only_source_leaves_the_promotion_to_a_person() {
    let mut bench = at_the_end(json!([{"setWeight": 50}]));
    bench.publish(DecisionProgress::ReadOnly);
    bench.settle();
    assert!(bench.message().contains("a person has to commit the change"), "{}", bench.message());
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn pods_of_the_old_version_keep_their_tools_during_a_promotion() {
    let registry = |name: &str| {
        let handler = json!({
            "name": name, "type": "http", "tool": {"name": "t", "description": "it does", "inputSchema": {}},
            "httpConfig": {"endpoint": "http://web", "method": "GET"},
        });
        let object = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "ToolRegistry",
            "metadata": {"name": name, "namespace": "prod"}, "spec": {"handlers": [handler]},
        });
        std::sync::Arc::new(serin_base::object::Object::from_value(object).unwrap())
    };
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}], "trafficRouting": {}}));
    bench.world.references.tool_registries = Some(vec![registry("old"), registry("new")]);
    bench.push(|spec| spec["toolRegistryRef"] = json!({"name": "old"}));
    bench.run();
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"toolRegistryRef": {"name": "new"}}));
    let decision = bench.run().decision.unwrap();
    let tools = |bench: &Bench| {
        let found = bench.world.live.iter().find(|object| object.name() == "support-tools").unwrap();
        found.at("/data").unwrap().to_string()
    };
    let before = tools(&bench);
    bench.land(&decision);
    bench.settle();
    assert_eq!((bench.wanted(), tools(&bench)), ((Some(2), Some(4)), before.clone()));
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_ne!(tools(&bench), before);
}

#[test]
fn a_promotion_keeps_its_pods_while_git_has_the_next_candidate() {
    let mut bench =
        Bench::with_candidate(json!({"steps": [{"setWeight": 100}], "trafficRouting": {"mode": "replicaWeighted"}}));
    bench.run();
    let providers = |bench: &Bench| {
        let config = bench.world.live(&Kind::CONFIG_MAP, "support-canary-config").cloned();
        config.and_then(|config| config.text("/data/override.json").map(str::to_owned))
    };
    let before = providers(&bench).expect("the candidate exists");
    // One commit accepts the candidate and adds the next one.
    bench.push(|spec| {
        spec["promptPackRef"] = spec["rollout"]["candidate"]["promptPackRef"].clone();
        let provider = json!({"name": "default", "providerRef": {"name": "untested"}});
        spec["rollout"]["candidate"] = json!({"providerRefs": [provider]});
    });
    bench.pass();
    assert_eq!(bench.state().active.unwrap().phase, Phase::Promoting);
    for _ in 0..5 {
        bench.pass();
        assert!(providers(&bench).is_none_or(|now| now == before), "{:?}", providers(&bench));
    }
}

#[test]
fn a_promotion_back_to_the_earlier_version_is_no_revert() {
    let mut bench = promoting(json!([{"setWeight": 50}]));
    bench.run();
    let earlier = json!({"promptPackRef": {"name": "pack", "version": "1.0.0"}});
    bench.push(|spec| spec["rollout"]["candidate"] = earlier.clone());
    bench.run();
    let decision = bench.pass().decision.unwrap();
    assert_eq!((decision.outcome.clone(), decision.title.as_str()), (Outcome::Promoted, "pack 1.0.0"));
    bench.land(&decision);
    bench.run();
    assert_eq!(bench.pack_of("support"), "content-1.0.0");
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 0);
    assert_eq!(bench.message(), "promoted");
}
