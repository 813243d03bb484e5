//! Changes during a rollout.

use serde_json::{Value, json};

use super::{Bench, step};
use crate::facts::Fact;
use crate::input::git::{AgentOrigin, ManifestStatus};
use serin_base::ids::CommitSha;
use serin_manifest::decision::{Outcome, RollbackReason};

fn paused() -> Bench {
    let mut bench = Bench::with_candidate(json!({
        "steps": [{"setWeight": 50}, {"pause": {}}, {"setWeight": 75}], "trafficRouting": {},
    }));
    bench.run();
    assert_eq!(bench.status("/rollout/currentStep"), 1);
    bench
}

fn starts(bench: &Bench) -> usize {
    bench.count(|fact| matches!(fact, Fact::Started { .. }))
}

#[test]
fn a_removed_current_step_restarts_the_rollout() {
    let mut bench = paused();
    bench.push(|spec| spec["rollout"]["steps"] = json!([{"setWeight": 50}]));
    bench.settle();
    assert_eq!(starts(&bench), 2);
}

#[test]
fn a_removed_traffic_routing_block_restarts_the_rollout_without_weights() {
    let mut bench = paused();
    bench.push(|spec| spec["rollout"]["trafficRouting"] = Value::Null);
    bench.run();
    assert_eq!((starts(&bench), bench.wanted()), (2, (Some(4), Some(4))));
}

#[test]
fn a_field_that_the_candidate_does_not_set_changes_both_versions_in_place() {
    let mut bench = paused();
    bench.push(|spec| spec["runtime"]["nodeSelector"] = json!({"pool": "agents"}));
    bench.run();
    assert_eq!((starts(&bench), bench.wanted()), (1, (Some(2), Some(2))));
    for name in ["support", "support-canary"] {
        let deployment = bench.world.live(&serin_base::object::Kind::DEPLOYMENT, name).unwrap();
        assert_eq!(deployment.text("/spec/template/spec/nodeSelector/pool"), Some("agents"), "{name}");
    }
}

#[test]
fn a_forged_status_of_the_agent_has_no_effect() {
    let mut bench = paused();
    let state = bench.state();
    let agent = std::sync::Arc::make_mut(&mut bench.world.agent);
    agent.set(&["status", "rollout", "currentStep"], 3);
    agent.set(&["status", "rollout", "promoting"], true);
    agent.set(&["metadata", "annotations", "serin.dev/rollout"], "{}");
    bench.settle();
    assert_eq!((bench.state(), bench.status("/rollout/currentStep")), (state, json!(1)));
}

#[test]
fn the_state_of_a_deleted_agent_with_the_same_name_is_deleted() {
    let mut bench = paused();
    let recorded =
        bench.world.live.iter_mut().find(|live| live.is_of(&serin_base::object::Kind::AGENT_ROLLOUT)).unwrap();
    let recorded = std::sync::Arc::make_mut(recorded);
    recorded.set(&["metadata", "ownerReferences"], json!([{"uid": "another", "controller": true}]));
    let evaluation = bench.pass();
    assert!(matches!(&evaluation.plan.writes()[0].write, crate::Write::Delete(key, _) if key.name == "support"));
    bench.run();
    assert_eq!((starts(&bench), bench.state().started_rollouts), (2, 1));
}

#[test]
fn a_lost_state_restarts_the_rollout_with_all_traffic_on_stable() {
    for weight in [50, 100] {
        let steps = json!([{"setWeight": weight}, {"pause": {}}]);
        let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {}}));
        bench.run();
        let during = bench.wanted();
        bench.lose_state();
        let mut before = during;
        while starts(&bench) == 1 {
            before = bench.wanted();
            bench.pass();
            bench.all_ready();
        }
        assert_eq!(before, (Some(4), None));
        bench.run();
        assert_eq!(bench.wanted(), during);
    }
}

#[test]
fn a_deleted_deployment_is_created_again() {
    let mut bench = paused();
    bench.world.live.retain(|object| object.name() != "support-canary");
    bench.settle();
    // No pod of the candidate is there, so stable has them all.
    assert_eq!(bench.wanted(), (Some(4), Some(2)));
    bench.run();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}

#[test]
fn a_clock_that_is_set_back_changes_nothing() {
    let mut bench = paused();
    bench.advance(-86_400);
    let evaluation = bench.settle();
    assert_eq!((evaluation.report.step, bench.wanted()), (step(2, 3), (Some(2), Some(2))));
}

#[test]
fn a_decision_is_about_the_live_candidate_and_not_about_a_refused_one_in_git() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 100}], "trafficRouting": {}}));
    bench.run();
    let tried = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}});
    let untried = json!({"promptPackRef": {"name": "pack", "version": "3.0.0"}});
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    let mut manifest = git.manifest.as_deref().unwrap().clone();
    manifest.set(&["spec", "rollout", "candidate"], untried);
    git.manifest = Some(std::sync::Arc::new(manifest));
    git.synced = None;
    let evaluation = bench.settle();
    assert_eq!(evaluation.decision.unwrap().candidate, tried);
}

#[test]
fn stable_keeps_its_version_while_the_live_spec_is_not_the_one_in_git() {
    let mut bench = paused();
    bench.push(|spec| spec["rollout"]["candidate"] = serde_json::Value::Null);
    bench.run();
    bench.push(|spec| spec["promptPackRef"]["version"] = "2.0.0".into());
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    let synced = git.synced.take();
    bench.run();
    assert_eq!(bench.status("/activeVersion"), "1.0.0");
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    git.synced = synced;
    bench.run();
    assert_eq!(bench.status("/activeVersion"), "2.0.0");
}

#[test]
fn a_refused_manifest_is_in_the_message_until_it_is_applied() {
    let mut bench = paused();
    let git = |bench: &mut Bench, synced, manifest_status| {
        let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
        (git.synced, git.manifest_status) = (synced, manifest_status);
    };
    let why = "AgentRuntime prod/support is refused: not today";
    git(&mut bench, None, ManifestStatus::Refused(why.to_owned()));
    bench.settle();
    let told = "the manifest in git is not applied: AgentRuntime prod/support is refused: not today";
    assert!(bench.message().ends_with(told), "{}", bench.message());
    assert!(bench.condition("RolloutActive").1.ends_with("InProgress"), "it goes on");
    git(&mut bench, Some(CommitSha::new("c1")), ManifestStatus::Valid);
    bench.settle();
    assert!(!bench.message().contains("not today"), "{}", bench.message());
}

#[test]
fn steps_that_are_added_after_the_last_one_start_at_once() {
    let rollout = json!({
        "steps": [{"setWeight": 10}], "trafficRouting": {}, "rollback": {"mode": "automatic", "cooldown": "0s"},
    });
    for added in [json!({"setWeight": 50}), json!({"pause": {"duration": "30m"}})] {
        let mut bench = Bench::with_candidate(rollout.clone());
        bench.run();
        bench.advance(3_600);
        bench.push(|spec| spec["rollout"]["steps"].as_array_mut().unwrap().push(added));
        bench.settle();
        assert_eq!(bench.status("/rollout/currentStep"), 1, "{}", bench.message());
        assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 0);
    }
}

#[test]
fn promotions_can_be_reverted_one_after_the_other() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 100}], "trafficRouting": {}}));
    let mut before = Vec::new();
    for next in ["3.0.0", ""] {
        let decision = bench.run().decision.unwrap();
        let AgentOrigin::Git(git) = &bench.world.origin else { panic!("not from git") };
        before.push(git.manifest.as_ref().unwrap().at("/spec").unwrap().clone());
        bench.land(&decision);
        bench.run();
        if !next.is_empty() {
            bench.push(|spec| {
                spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": next}});
            });
        }
    }
    for (version, spec) in ["2.0.0", "1.0.0"].into_iter().zip(before.into_iter().rev()) {
        bench.push(|live| *live = spec);
        let decision = bench.run().decision.unwrap();
        assert_eq!(decision.outcome, Outcome::RolledBack(RollbackReason::PromotionReverted));
        bench.land(&decision);
        bench.run();
        assert_eq!(bench.state().stable.unwrap().version.unwrap(), version);
    }
    assert_eq!((starts(&bench), bench.state().promotions), (2, Vec::new()));
}

#[test]
fn a_promotion_does_not_undo_a_change_of_the_spec_during_the_rollout() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}, {"pause": {"duration": "1h"}}]}));
    bench.run();
    bench.push(|spec| spec["promptPackRef"]["version"] = "3.0.0".into());
    bench.run();
    let before = bench.wanted();
    bench.advance(3_600);
    bench.push(|spec| spec["rollout"]["steps"][0]["setWeight"] = 75.into());
    assert_eq!((bench.run().decision, bench.wanted()), (None, before));
    assert_eq!(bench.state().stable.unwrap().version.unwrap(), "3.0.0");
    assert!(bench.message().contains("to promote pack 2.0.0, run `serin promote`"), "{}", bench.message());
    let AgentOrigin::Git(git) = &bench.world.origin else { panic!("not from git") };
    let before = git.manifest.as_ref().unwrap().at("/spec").unwrap().clone();
    bench.push(|spec| spec["promptPackRef"]["version"] = "2.0.0".into());
    bench.run();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Promoted { .. })), 1);
    // That promotion can be reverted.
    bench.push(|spec| *spec = before);
    bench.run();
    assert_eq!(bench.state().rejected.len(), 1, "{}", bench.message());
    assert_eq!(bench.wanted(), (Some(4), None));
}

#[test]
fn a_rollout_goes_on_if_the_providers_of_the_spec_get_another_order() {
    let reference = |name: &str| json!({"name": name, "providerRef": {"name": name}});
    let mut bench = Bench::new(json!({"steps": [{"pause": {"duration": "1m"}}]}));
    bench.push(|spec| spec["providers"] = json!([reference("a"), reference("b")]));
    bench.world.references.providers = None;
    bench.run();
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}}));
    bench.run();
    bench.push(|spec| spec["providers"] = json!([reference("b"), reference("a")]));
    bench.advance(60);
    assert!(bench.run().decision.is_some(), "{}", bench.message());
}
