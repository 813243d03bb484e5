//! Rollbacks and rejected candidates.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use crate::engine::{Evaluation, evaluate};
use crate::facts::Fact;
use crate::input::git::DecisionProgress;
use crate::{CandidateRemoval, PhaseName, Write, WriteRefusal};
use serin_api::names;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::decision::{Outcome, RollbackReason};

fn automatic(cooldown: &str) -> Bench {
    Bench::with_candidate(json!({
        "steps": [{"setWeight": 50}, {"pause": {"duration": "1h"}}, {"setWeight": 100}],
        "trafficRouting": {},
        "rollback": {"mode": "automatic", "cooldown": cooldown},
    }))
}

fn reasons(bench: &Bench) -> Vec<RollbackReason> {
    let reason = |fact: &Fact| match fact {
        Fact::RolledBack { reason, .. } => Some(*reason),
        _ => None,
    };
    bench.facts.iter().filter_map(reason).collect()
}

#[test]
fn a_removed_candidate_loses_pods_as_stable_replaces_them_until_stable_has_half() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 100}, {"pause": {}}], "trafficRouting": {}}));
    bench.run();
    assert_eq!(bench.wanted(), (Some(0), Some(4)));
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(4)));
    bench.pods("support", 4, 1);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(3)));
    bench.pods("support", 4, 2);
    bench.settle();
    assert_eq!(bench.wanted(), (Some(4), Some(0)));
    bench.pods("support-canary", 0, 0);
    let evaluation = bench.settle();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(reasons(&bench), [RollbackReason::Withdrawn]);
    assert_eq!(evaluation.decision, None);
    assert_eq!(bench.message(), "rolled back: the version was removed from the manifest");
}

#[test]
fn an_old_rollback_is_not_reported_with_a_later_decision() {
    let mut bench = automatic("0s");
    bench.run();
    bench.pods("support-canary", 2, 1);
    bench.settle();
    bench.advance(601);
    bench.run();
    let decision = bench.pass().decision.unwrap();
    bench.land(&decision);
    bench.run();
    // A candidate that equals the spec has to be removed.
    let same = json!({"promptPackRef": {"name": "pack", "version": "1.0.0"}});
    bench.push(|spec| spec["rollout"]["candidate"] = same.clone());
    bench.publish(DecisionProgress::ReadOnly);
    let evaluation = bench.run();
    assert_eq!(evaluation.decision.unwrap().outcome, Outcome::Settled);
    assert_eq!(bench.message(), "auto-rollback: pod unhealthy");
}

#[test]
fn an_annotation_sets_the_progress_deadline() {
    let mut bench = automatic("0s");
    bench.annotate(names::PROGRESS_DEADLINE_ANNOTATION, "30s");
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(31);
    bench.settle();
    assert_eq!(reasons(&bench), [RollbackReason::PodUnhealthy]);
}

#[test]
fn the_reason_of_a_refused_deployment_is_that_of_the_server() {
    let mut bench = automatic("0s");
    bench.annotate(names::PROGRESS_DEADLINE_ANNOTATION, "30s");
    let key = ObjectKey::new(Kind::DEPLOYMENT, "prod", "support-canary");
    bench.world.server.refused_applies.insert(key, WriteRefusal { why: "duplicate port".into(), is_due: false });
    for _ in 0..3 {
        bench.settle();
        bench.advance(31);
    }
    let detail = &bench.state().rejected[0].detail;
    assert!(detail.ends_with("the API server rejects the Deployment of the candidate: duplicate port"), "{detail}");
}

#[test]
fn only_the_automatic_mode_rolls_back_and_the_others_show_the_deadline() {
    for rollback in [json!({"mode": "manual"}), json!({"mode": "disabled"}), Value::Null] {
        let mut bench =
            Bench::with_candidate(json!({"steps": [{"setWeight": 50}], "trafficRouting": {}, "rollback": rollback}));
        bench.settle();
        bench.pods("support-canary", 2, 0);
        bench.advance(7_200);
        bench.settle();
        assert_eq!((bench.wanted(), reasons(&bench).len()), ((Some(4), Some(2)), 0));
        assert!(bench.message().contains("rollback.mode"), "{}", bench.message());
        assert_eq!(bench.condition("RolloutActive"), ("True".into(), "ProgressDeadlineExceeded".into()));
    }
}

#[test]
fn the_state_stays_the_same_after_kubernetes_has_reported_the_deadline() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}], "trafficRouting": {}}));
    bench.settle();
    bench.pods("support-canary", 2, 0);
    let deployment = bench.world.live.iter_mut().find(|live| live.name() == "support-canary").unwrap();
    let exceeded = json!({"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"});
    std::sync::Arc::make_mut(deployment).set(&["status", "conditions"], [exceeded]);
    bench.settle();
    let before = bench.state();
    bench.advance(7_200);
    bench.settle();
    assert_eq!(bench.state(), before);
}

#[test]
fn a_rejected_candidate_does_not_start_again_until_it_is_changed() {
    let mut bench = automatic("0s");
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    bench.settle();
    // The git server is down for a day.
    bench.advance(86_400);
    let evaluation = bench.settle();
    assert!(evaluation.decision.is_some());
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
    assert!(bench.message().contains("does not start again"), "{}", bench.message());
    bench.push(|spec| spec["rollout"]["candidate"]["promptPackRef"]["version"] = "3.0.0".into());
    let evaluation = bench.settle();
    assert_eq!(evaluation.decision, None);
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 2);
}

#[test]
fn a_reverted_rollback_starts_the_candidate_again_and_a_force_push_does_not() {
    let mut bench = automatic("0s");
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    let candidate = bench.world.agent.at("/spec/rollout/candidate").unwrap().clone();
    let decision = bench.settle().decision.unwrap();
    bench.land(&decision);
    let evaluation = bench.settle();
    assert_eq!(evaluation.decision, None);
    // A force push resets the branch to a commit before the rollback.
    let mut back = Bench { world: bench.world.clone(), facts: Vec::new(), ..bench };
    if let crate::AgentOrigin::Git(git) = &mut back.world.origin {
        git.synced = Some(serin_base::ids::CommitSha::new("c2"));
        git.ancestors.clear();
    }
    let old = candidate.clone();
    back.edit_spec(|spec| spec["rollout"]["candidate"] = old);
    let evaluation = back.settle();
    assert_eq!(back.count(|fact| matches!(fact, Fact::Started { .. })), 0);
    assert!(evaluation.decision.is_some());
    // A person reverts the rollback commit. In the second case, Serin sees both commits at once.
    let (world, rollout) = (back.world.clone(), back.state().rejected[0].rollout.clone());
    for (removal, seen) in [("c3", None), ("c5", Some("c5"))] {
        let commit = serin_base::ids::CommitSha::new;
        (back.world, back.facts) = (world.clone(), Vec::new());
        if let crate::AgentOrigin::Git(git) = &mut back.world.origin {
            git.synced = Some(commit("c6"));
            git.ancestors = ["c2", removal].map(commit).into();
            let removal = |seen| CandidateRemoval { commit: commit(seen), is_reverted_promotion: false };
            git.removals = seen.map(|seen| (rollout.clone(), removal(seen))).into_iter().collect();
        }
        let evaluation = back.settle();
        assert_eq!(back.count(|fact| matches!(fact, Fact::Started { .. })), 1, "{removal}");
        assert_eq!(evaluation.decision, None);
    }
}

#[test]
fn a_pack_that_disappears_for_a_while_does_not_allow_the_rejected_candidate_again() {
    let mut bench = automatic("0s");
    bench.push(|spec| spec["rollout"]["candidate"]["promptPackRef"] = json!({"name": "pack", "track": "stable"}));
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    bench.settle();
    let rejected = bench.state().rejected;
    assert_eq!(rejected.len(), 1);
    let newest = bench.world.references.packs.pop().unwrap();
    bench.run();
    bench.world.references.packs.push(newest);
    bench.push(|spec| spec["runtime"]["replicas"] = 5.into());
    bench.settle();
    assert!(bench.state().rejection(&rejected[0].candidate.digest).is_some());
}

#[test]
fn a_candidate_of_a_person_starts_during_the_cooldown() {
    let mut bench = automatic("10m");
    bench.run();
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    bench.run();
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "3.0.0"}}));
    bench.settle();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 2);
}

#[test]
fn a_patch_removes_the_rejected_candidate_of_an_agent_applied_by_hand() {
    let mut bench = automatic("0s").by_hand();
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    bench.run();
    assert_eq!(bench.world.agent.at("/spec/rollout/candidate"), None);
    assert_eq!(bench.world.agent.text("/spec/promptPackRef/version"), Some("1.0.0"));
    assert_eq!(bench.wanted(), (Some(4), None));
    // To retry it, a person adds it again.
    let candidate = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}});
    Arc::make_mut(&mut bench.world.agent).set(&["spec", "rollout", "candidate"], candidate);
    bench.settle();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 2);
}

#[test]
fn the_candidate_keeps_serving_if_its_promotion_is_reverted_while_stable_rolls() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 100}], "trafficRouting": {}}));
    bench.run();
    let decision = bench.pass().decision.unwrap();
    bench.land(&decision);
    bench.settle();
    bench.pods("support", 4, 1);
    bench.settle();
    bench.push(|spec| {
        spec["promptPackRef"]["version"] = "1.0.0".into();
        spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}});
    });
    bench.settle();
    // Stable has the old template again, but none of its pods is known to run it. So the candidate
    // keeps the pods that stable had not replaced.
    assert_eq!((bench.wanted(), bench.pack_of("support").as_str()), ((Some(4), Some(3)), "content-1.0.0"));
    let evaluation = bench.run();
    assert_eq!(bench.wanted(), (Some(4), None));
    assert_eq!(evaluation.decision.unwrap().outcome, Outcome::RolledBack(RollbackReason::PromotionReverted));
}

#[test]
fn a_pod_that_fails_late_in_the_first_step_gets_the_whole_deadline() {
    let mut bench = Bench::with_candidate(json!({
        "steps": [{"pause": {}}], "rollback": {"mode": "automatic", "cooldown": "0s"},
    }));
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), Some(4)));
    bench.advance(3_600);
    bench.settle();
    bench.pods("support-canary", 4, 3);
    bench.settle();
    assert_eq!(reasons(&bench), []);
    bench.advance(599);
    bench.settle();
    assert_eq!(reasons(&bench), []);
    bench.advance(2);
    bench.settle();
    assert_eq!(reasons(&bench), [RollbackReason::PodUnhealthy]);
}

#[test]
fn pods_follow_the_weight_while_the_server_refuses_a_new_template() {
    let mut bench = automatic("0s");
    bench.run();
    let refused = crate::WriteRefusal { why: "a webhook says no".into(), is_due: false };
    let stable = bench.world.live(&serin_base::object::Kind::DEPLOYMENT, "support").unwrap().key();
    bench.world.server.refused_applies.insert(stable, refused);
    bench.push(|spec| {
        spec["rollout"]["candidate"] = Value::Null;
        spec["runtime"]["nodeSelector"] = json!({"pool": "forbidden"});
    });
    bench.settle();
    // Stable keeps its template and gets its pods back.
    assert_eq!(bench.wanted(), (Some(4), Some(0)));
    assert_eq!(bench.condition("DeploymentReady"), ("False".into(), "DeploymentFailed".into()));
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), None));
}

fn undeletable(bench: &mut Bench, kind: &Kind, name: &str, is_due: bool) {
    let refused = WriteRefusal { why: "a policy says no".into(), is_due };
    bench.world.server.refused_deletes.insert(ObjectKey::new(kind.clone(), "prod", name), refused);
}

fn deletes(evaluation: &Evaluation) -> usize {
    evaluation.plan.writes().iter().filter(|action| matches!(action.write, Write::Delete(..))).count()
}

#[test]
fn a_candidate_whose_deployment_cannot_be_deleted_loses_its_pods_and_is_rolled_back_in_git() {
    let mut bench = automatic("0s");
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    undeletable(&mut bench, &Kind::DEPLOYMENT, "support-canary", false);
    let evaluation = bench.settle();
    // The delete is not repeated yet, and the Deployment is scaled to zero.
    assert_eq!((bench.wanted(), evaluation.report.phase), ((Some(4), Some(0)), PhaseName::RollingBack));
    assert!(bench.message().contains("prod/support-canary cannot be deleted: a policy says no"), "{}", bench.message());
    bench.pods("support-canary", 0, 0);
    let decision = bench.settle().decision.unwrap();
    assert_eq!(decision.outcome, Outcome::RolledBack(RollbackReason::PodUnhealthy));
    bench.land(&decision);
    let evaluation = bench.settle();
    assert_eq!((evaluation.decision, bench.wanted(), reasons(&bench).len()), (None, (Some(4), Some(0)), 1));
    assert!(bench.message().contains("cannot be deleted"), "{}", bench.message());
    undeletable(&mut bench, &Kind::DEPLOYMENT, "support-canary", true);
    let evaluation = bench.pass();
    assert_eq!((deletes(&evaluation), bench.wanted()), (1, (Some(4), None)));
    bench.world.server.refused_deletes.clear();
    bench.settle();
    assert_eq!(bench.message(), "auto-rollback: pod unhealthy");
}

#[test]
fn a_promotion_ends_although_the_deployment_of_the_candidate_cannot_be_deleted() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 100}], "trafficRouting": {}}));
    let decision = bench.run().decision.unwrap();
    bench.land(&decision);
    undeletable(&mut bench, &Kind::DEPLOYMENT, "support-canary", false);
    bench.run();
    assert_eq!(bench.wanted(), (Some(4), Some(0)));
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Promoted { .. })), 1);
    // The next candidate cannot start in its Deployment.
    bench.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "3.0.0"}}));
    bench.run();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::Started { .. })), 1);
    assert!(bench.message().contains("cannot be deleted: a policy says no"), "{}", bench.message());
}

#[test]
fn other_objects_that_cannot_be_deleted_do_not_delay_a_rollback() {
    let mut bench = automatic("0s");
    bench.settle();
    bench.pods("support-canary", 2, 0);
    bench.advance(601);
    let beside = ObjectKey::new(Kind::CONFIG_MAP, "prod", "support-canary-config");
    let mut object = Object::bare(&beside);
    object.set(&["metadata", "uid"], "left");
    let owner = json!([{"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime", "name": "support",
        "uid": "agent-uid", "controller": true}]);
    object.set(&["metadata", "ownerReferences"], owner);
    bench.world.live.push(std::sync::Arc::new(object));
    undeletable(&mut bench, &Kind::CONFIG_MAP, "support-canary-config", false);
    let evaluation = bench.settle();
    assert_eq!((bench.wanted(), deletes(&evaluation)), ((Some(4), None), 0));
    assert!(
        evaluation.decision.is_some() && evaluation.report.message.contains("cannot be deleted"),
        "{:?}",
        evaluation.report
    );
    undeletable(&mut bench, &Kind::CONFIG_MAP, "support-canary-config", true);
    assert_eq!(deletes(&bench.pass()), 1);
}

#[test]
fn pods_that_were_not_requested_while_serin_was_down_get_the_whole_deadline() {
    let mut bench = automatic("0s");
    // Serin crashes after the first write and restarts after the deadline.
    let evaluation = evaluate(&bench.world, bench.now);
    bench.perform(&evaluation.plan.writes()[0].write);
    bench.advance(3_600);
    bench.settle();
    bench.advance(599);
    bench.settle();
    assert_eq!((reasons(&bench).len(), bench.wanted()), (0, (Some(4), Some(2))));
    bench.advance(1);
    bench.settle();
    assert_eq!(reasons(&bench), [RollbackReason::PodUnhealthy]);
}
