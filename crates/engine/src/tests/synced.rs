//! Manifests that are not applied, and the condition `Synced`.

use serde_json::{Value, json};

use super::Bench;
use crate::facts::Fact;
use crate::input::git::{AgentOrigin, ManifestStatus};
use crate::plan::Plan;

const WHY: &str = "agent.yaml:14:9: spec.rollout.steps[0].setWeight: must be at most 100";

fn set_manifest_status(bench: &mut Bench, manifest_status: ManifestStatus) {
    let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
    git.manifest_status = manifest_status;
}

fn synced(bench: &Bench) -> Option<Value> {
    bench.status("/conditions").as_array().unwrap().iter().find(|condition| condition["type"] == "Synced").cloned()
}

fn resting() -> Bench {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 50}]}));
    bench.run();
    assert_eq!(synced(&bench), None);
    bench
}

#[test]
fn the_condition_shows_an_invalid_manifest_until_it_is_valid() {
    let mut bench = resting();
    set_manifest_status(&mut bench, ManifestStatus::Invalid(WHY.to_owned()));
    assert_eq!(bench.pass().plan.writes().len(), 1);
    let condition = synced(&bench).unwrap();
    assert_eq!(
        (&condition["status"], &condition["reason"], &condition["message"]),
        (&json!("False"), &json!("ManifestInvalid"), &json!(WHY))
    );
    assert_eq!(bench.pass().plan, Plan::default());
    assert_eq!(bench.status("/phase"), "Running", "the pods keep running");
    set_manifest_status(&mut bench, ManifestStatus::Valid);
    bench.settle();
    assert_eq!(synced(&bench), None);
}

#[test]
fn the_condition_shows_a_refused_manifest() {
    let mut bench = resting();
    set_manifest_status(&mut bench, ManifestStatus::Refused("denied".to_owned()));
    bench.settle();
    assert_eq!(bench.condition("Synced"), ("False".to_owned(), "ManifestRefused".to_owned()));
}

#[test]
fn the_condition_stays_until_git_is_read_again() {
    for (manifest_status, reason) in [
        (ManifestStatus::Invalid(WHY.to_owned()), "ManifestInvalid"),
        (ManifestStatus::Refused(WHY.to_owned()), "ManifestRefused"),
    ] {
        let mut bench = resting();
        set_manifest_status(&mut bench, manifest_status);
        bench.settle();
        set_manifest_status(&mut bench, ManifestStatus::Unread);
        bench.advance(60);
        assert_eq!(bench.pass().plan, Plan::default());
        assert_eq!(synced(&bench).unwrap()["reason"], reason);
    }
    let mut bench = resting();
    set_manifest_status(&mut bench, ManifestStatus::Unread);
    assert_eq!(bench.pass().plan, Plan::default(), "there was no condition before");
}

#[test]
fn an_agent_applied_by_hand_has_no_such_condition() {
    let mut bench = resting().by_hand();
    assert_eq!(bench.pass().plan, Plan::default());
}

#[test]
fn an_agent_with_an_invalid_live_spec_has_both_conditions() {
    let mut bench = resting();
    set_manifest_status(&mut bench, ManifestStatus::Invalid(WHY.to_owned()));
    bench.edit_spec(|spec| spec["rollout"]["steps"] = json!([{"setWeight": 101}]));
    bench.settle();
    assert_eq!(bench.condition("RolloutActive").1, "InvalidSpec");
    assert_eq!(bench.condition("Synced").1, "ManifestInvalid");
}

#[test]
fn a_change_of_the_live_spec_does_not_change_a_rollout_until_the_manifest_is_applied() {
    let steps = json!([{"setWeight": 50}, {"pause": {}}]);
    let edits: [fn(&mut Value); 4] = [
        |spec| spec["promptPackRef"]["version"] = "2.0.0".into(),
        |spec| spec["promptPackRef"]["version"] = "3.0.0".into(),
        |spec| spec["rollout"]["steps"] = json!([{"setWeight": 50}]),
        |spec| spec["rollout"]["candidate"]["promptPackRef"]["version"] = "3.0.0".into(),
    ];
    for edit in edits {
        let mut bench = Bench::with_candidate(json!({"steps": steps, "trafficRouting": {}}));
        bench.run();
        let (state, packs) = (bench.state(), [bench.pack_of("support"), bench.pack_of("support-canary")]);
        let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
        let commit = git.synced.take();
        let spec = bench.world.agent.at("/spec").unwrap().clone();
        bench.edit_spec(edit);
        bench.run();
        assert_eq!((bench.state(), bench.wanted()), (state.clone(), (Some(2), Some(2))));
        assert_eq!([bench.pack_of("support"), bench.pack_of("support-canary")], packs);
        bench.edit_spec(|live| *live = spec);
        let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
        git.synced = commit;
        bench.run();
        assert_eq!(bench.state(), state);
    }
}

#[test]
fn only_git_sets_the_rollback_mode_and_the_progress_deadline() {
    let mut bench = Bench::with_candidate(json!({"steps": [{"setWeight": 50}], "trafficRouting": {}}));
    let agent = std::sync::Arc::make_mut(&mut bench.world.agent);
    agent.set(&["metadata", "annotations", "serin.dev/progress-deadline"], "1ms");
    bench.edit_spec(|spec| spec["rollout"]["rollback"] = json!({"mode": "automatic"}));
    bench.settle();
    bench.advance(60);
    bench.settle();
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 0, "{}", bench.message());
}
