//! A team releases by pushing to `latest` and restarting.

use AgentHealth::{Degraded, Healthy};

use super::*;
use crate::releases::fixtures;

/// From now on, new pods of a tag get this digest.
pub(super) fn push_image(test: &AgentTest, digest: &str) {
    set_fault(test, "registry", &json!({"imageDigest": format!("sha256:{digest}")}));
}

pub(super) fn set_fault(test: &AgentTest, name: &str, spec: &Value) {
    let mut fault = Object::bare(&key(Kind::from_api_version("simulation.serin.dev/v1alpha1", "PodFault"), name));
    fault.set(&["spec"], spec.clone());
    test.cluster.apply_as("registry", &fault).unwrap();
}

pub(super) fn with_latest() -> AgentTest {
    let mut test = installed();
    test.release("1.0.0", "latest", 0);
    push_image(&test, "01");
    joined(test, "replicas: 2", STEPS)
}

pub(super) fn push_and_restart(test: &mut AgentTest, digest: &str, seconds: i64) {
    push_image(test, digest);
    test.restart_app();
    test.run_for(seconds);
}

#[test]
fn a_restart_pins_stable_and_ends_quietly_if_the_tag_has_not_moved() {
    let mut test = with_latest();
    assert_eq!(test.versions(), ["2 bot:latest brief", "none"]);
    assert!(test.guard_message().contains("the next restart or release pins bot:latest"), "{}", test.guard_message());
    test.restart_app();
    test.follow();
    let mut has_pulled = false;
    test.run_looking(60, |test| {
        has_pulled |= test.pods_of("agent-canary") == "1 bot:latest brief";
        assert_eq!(test.serving()[1], 0);
    });
    assert!(has_pulled);
    assert_eq!(test.versions(), ["2 bot:latest@sha256:01 brief", "none"]);
    assert_eq!((test.started_rollouts(), test.health()), (0, (Healthy, String::new())));
    assert!(!test.guard_message().contains("warning"), "{}", test.guard_message());
}

#[test]
#[ignore = "slow"]
fn a_rejected_image_stays_out_until_the_tag_moves_again() {
    let mut test = with_latest();
    push_and_restart(&mut test, "02", 80);
    assert_eq!(test.versions(), ["1 bot:latest@sha256:01 brief", "1 bot:latest@sha256:02 brief"], "{}", test.message());
    test.abort_in_cluster();
    push_and_restart(&mut test, "02", 80);
    assert_eq!(test.versions(), ["2 bot:latest@sha256:01 brief", "none"]);
    assert_eq!((test.started_rollouts(), test.commits("roll back")), (1, 0));
    test.assert_status(Degraded, "bot:latest points to another image than stable runs");

    push_and_restart(&mut test, "01", 30);
    assert_eq!((test.started_rollouts(), test.health().0), (1, Healthy), "{}", test.message());
    push_and_restart(&mut test, "03", 400);
    assert_eq!(test.versions(), ["2 bot:latest@sha256:03 brief", "none"]);
    assert_eq!((test.started_rollouts(), test.health().0), (2, Healthy));

    test.rebuild();
    push_image(&test, "02");
    test.run_for(60);
    test.assert_status(Degraded, "stable runs image bot:latest@02, which rollout");
}

#[test]
fn the_revert_of_a_prompt_returns_to_the_promoted_image_also_after_a_loss_of_the_state() {
    let mut test = with_latest();
    push_and_restart(&mut test, "02", 400);
    let templates = test.templates();
    test.release("brief", "rude", 60);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
    assert!(!test.published("prod/agent/status.yaml").contains("(was latest@02)"));
    test.deploy();
    test.run_for(30);
    test.cluster.delete_by_hand("kubectl", &key(Kind::AGENT_ROLLOUT, "agent"));
    test.run_for(60);
    assert_eq!((test.templates(), test.started_rollouts(), test.health().0), (templates, 2, Healthy));
}

#[test]
fn a_commit_is_not_blamed_for_an_image_that_its_rollout_has_pulled() {
    let mut test = with_latest();
    push_image(&test, "02");
    test.release("brief", "kind", 80);
    test.abort_in_cluster();
    assert_eq!(test.versions(), ["2 bot:latest@sha256:01 brief", "none"]);
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn a_rollout_promotes_the_tested_image_and_a_later_push_gets_its_own() {
    let mut test = with_latest();
    test.release("brief", "kind", 70);
    push_and_restart(&mut test, "02", 40);
    assert_eq!(test.versions(), ["1 bot:latest@sha256:01 brief", "1 bot:latest@sha256:01 kind"]);
    assert!(test.message().contains("checks the image tags again after this rollout"), "{}", test.message());
    test.run_for(700);
    assert_eq!(test.versions(), ["2 bot:latest@sha256:02 kind", "none"]);
    assert_eq!(test.started_rollouts(), 2);
}

#[test]
fn the_tag_is_rolled_out_if_the_registry_has_deleted_the_pinned_image() {
    let mut test = with_latest();
    push_and_restart(&mut test, "01", 30);
    push_image(&test, "02");
    set_fault(&test, "deleted", &json!({"templateContains": "sha256:01", "waits": "ImagePullBackOff"}));
    test.push_files(&[(AGENT, following("replicas: 3", STEPS))]);
    test.run_for(500);
    assert_eq!(test.versions(), ["3 bot:latest@sha256:02 brief", "none"], "{}", test.message());
}

#[test]
fn an_image_without_a_reported_digest_is_not_called_guarded() {
    let mut test = installed();
    test.release("1.0.0", "latest", 0);
    let test = joined(test, "replicas: 1", STEPS);
    assert!(test.guard_message().contains("image bot:latest is not guarded"), "{}", test.guard_message());
}

#[test]
fn the_fixture_for_later_releases_has_the_records_about_images_stable_and_other_sources() {
    let mut test = with_latest();
    test.metrics.set_answers(Arc::new(|side, _| if side == AgentSide::Stable { "" } else { "hello" }.to_owned()));
    test.cluster.delete_by_hand("helm", &key(Kind::DEPLOYMENT, "agent"));
    test.deploy();
    push_and_restart(&mut test, "02", 18);
    let status = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status").cloned();
    let stored = json!({"kind": "AgentRollout", "status": status});
    assert_eq!(stored["status"]["pods"]["stableCheck"]["finding"]["state"], "down");
    let mut states = vec![serde_saphyr::to_string(&stored).unwrap()];
    // One group at a time, because all of them do not fit on the stack.
    let groups: [fn() -> Vec<AgentTest>; _] = [
        || vec![super::tools::with_change_from_elsewhere(), super::tools::with_overtaken_commit()],
        || super::pins::with_each_record().into(),
        || vec![crate::conversations::with_confirmation()],
        || super::broken_stable::with_each_record().into(),
        || super::revert_scope::with_each_record().into(),
        || vec![super::after::with_staging()],
        || super::tool_progress::with_each_record().into(),
        || vec![super::acceptance::with_each_record(), super::waits::with_each_record()],
        || super::current_problem::with_each_record().into(),
        || super::release_check::with_each_record().into(),
        || super::stuck::with_each_record().into(),
        || super::held::with_each_record().into(),
        || super::review::with_each_record().into(),
        || vec![super::explanations::with_passed_measurement(), super::promotions::with_queued_release(false).0],
    ];
    for test in groups.into_iter().flat_map(|group| group()) {
        let live = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        states.push(serde_saphyr::to_string(&json!({"kind": "AgentRollout", "status": live.at("/status")})).unwrap());
    }
    for status in super::responses::with_each_record() {
        states.push(serde_saphyr::to_string(&json!({"kind": "AgentRollout", "status": status})).unwrap());
    }
    fixtures::check_or_update("states.yaml", &states.join("---\n"));
}
