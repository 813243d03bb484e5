//! With `reconcileStrategy: Revision`, each commit changes the label `helm.sh/chart`.

use super::floating_tags::push_image;
use super::*;

fn stamp(test: &mut AgentTest, number: u32) {
    let metadata = json!({"labels": {"helm.sh/chart": format!("bot-{number}")}, "annotations": {REVISION_ANNOTATION: number.to_string()}});
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"metadata": metadata}}}));
}

fn stamped(tag: &str) -> AgentTest {
    let mut test = installed();
    test.release("1.0.0", tag, 0);
    push_image(&test, "01");
    stamp(&mut test, 1);
    joined(test, "replicas: 2", STEPS)
}

#[test]
fn a_new_label_neither_starts_nor_restarts_a_rollout() {
    let mut test = stamped("1.1.0");
    let pods = test.templates();
    stamp(&mut test, 2);
    assert_eq!(test.templates(), pods);
    test.release("brief", "kind", 60);
    assert!(!test.published("prod/agent/status.yaml").contains("pod settings"));
    let mut wait = test.begin_wait();
    stamp(&mut test, 3);
    test.run_for(400);
    assert!(test.poll(&mut wait).starts_with("Live"), "{}", test.poll(&mut wait));
    assert_eq!(
        (test.started_rollouts(), &test.templates()[0]["metadata"]["labels"]["helm.sh/chart"]),
        (1, &json!("bot-2"))
    );
}

#[test]
fn a_revert_is_stable_and_a_rejected_version_stays_rejected_with_any_label() {
    let mut test = stamped("1.1.0");
    stamp(&mut test, 2);
    test.release("brief", "rude", 60);
    test.deploy();
    stamp(&mut test, 3);
    test.assert_status(AgentHealth::Healthy, "rolled back");
    test.release("brief", "rude", 0);
    stamp(&mut test, 4);
    test.assert_status(AgentHealth::Degraded, "this version has come back");
    assert_eq!(test.started_rollouts(), 1);
}

#[test]
fn a_label_that_the_service_selects_is_part_of_the_version() {
    let mut test = stamped("1.1.0");
    stamp(&mut test, 2);
    test.patch(Kind::SERVICE, &json!({"spec": {"selector": {"helm.sh/chart": "bot-2"}}}));
    test.run_for(200);
    assert_eq!(test.templates()[0]["metadata"]["labels"]["helm.sh/chart"], "bot-2", "{}", test.message());
}

pub(super) fn with_moved_tag() -> AgentTest {
    let mut test = stamped("latest");
    push_image(&test, "02");
    stamp(&mut test, 2);
    test.run_for(40);
    test
}

#[test]
fn a_new_label_still_finds_a_moved_tag() {
    let mut test = with_moved_tag();
    stamp(&mut test, 3);
    test.run_for(500);
    assert_eq!((test.pods_of("agent-stable").as_str(), test.started_rollouts()), ("2 bot:latest@sha256:02 brief", 1));
}
