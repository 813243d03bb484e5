//! A pin must do no harm, whatever nodes and registries do.

use AgentHealth::Healthy;

use super::floating_tags::{push_and_restart, push_image, set_fault, with_latest};
use super::*;

const PINNED: &str = "bot:latest@sha256:01";

impl AgentTest {
    /// A field of a container of stable and of the candidate.
    fn container_fields(&self, index: usize, field: &str) -> [Value; 2] {
        self.templates().map(|template| template["spec"]["containers"][index][field].clone())
    }

    fn stable_pull_policy(&self) -> Value {
        self.container_fields(0, "imagePullPolicy")[0].clone()
    }
}

/// From now on, pods start on a node that reports `0a` for the image `01`.
fn use_other_node(test: &AgentTest) {
    set_fault(test, "registry", &json!({"imageDigest": "sha256:01", "reportedAs": {"sha256:01": "sha256:0a"}}));
}

/// An app with this `tag`, and with a sidecar whose tag has moved since stable started.
fn with_moved_helper(tag: &str) -> AgentTest {
    let mut test = installed();
    test.release("1.0.0", &format!("{tag}\nhelper: busybox"), 0);
    push_image(&test, "01");
    let test = joined(test, "replicas: 2", STEPS);
    set_fault(&test, "registry", &json!({"imageDigest": "sha256:01", "repositoryDigests": {"busybox": "sha256:02"}}));
    test
}

/// Serin has no record of the images, as after an upgrade from 0.4.0, and two nodes disagree.
fn upgraded_with_two_digests() -> AgentTest {
    let mut test = with_latest();
    use_other_node(&test);
    for replicas in [1, 2] {
        let scale = |live: &mut Object| live.set(&["spec", "replicas"], replicas);
        test.cluster.edit("kubectl", &key(Kind::DEPLOYMENT, "agent-stable"), scale).unwrap();
        test.clock.advance(SignedDuration::from_secs(30));
        test.cluster.advance();
    }
    test.cluster.delete_by_hand("kubectl", &key(Kind::AGENT_ROLLOUT, "agent"));
    test.restart();
    test.run_for(120);
    test
}

/// Agents with a tolerated digest, with an alias, and with a pull that is still needed.
pub(super) fn with_each_record() -> [AgentTest; 3] {
    let mut aliased = upgraded_with_two_digests();
    aliased.restart_app();
    aliased.run_for(60);
    // The pull waits for the end of this rollout.
    let mut drifted = with_latest();
    drifted.push_files(&[(AGENT, following("replicas: 2", "steps: [{setWeight: 0}, {pause: {}}]"))]);
    drifted.release("brief", "kind", 30);
    push_image(&drifted, "02");
    drifted.push_files(&[(AGENT, following("replicas: 3", "steps: [{setWeight: 0}, {pause: {}}]"))]);
    [upgraded_with_two_digests(), aliased, drifted]
}

/// Stable is pinned with `Always`, as by 0.5.0, because the cluster has refused another policy.
fn pinned_under_a_policy() -> AgentTest {
    let mut test = with_latest();
    test.cluster.set_admission(Box::new(|object| {
        match object.text("/spec/template/spec/containers/0/imagePullPolicy") {
            Some("IfNotPresent") => Err("images must always be pulled".to_owned()),
            _ => Ok(()),
        }
    }));
    push_and_restart(&mut test, "01", 180);
    test
}

#[test]
fn an_image_that_a_restarted_container_pulls_becomes_a_candidate() {
    let mut test = installed();
    test.release("1.0.0", "latest", 0);
    let crash = json!({
        "imageDigest": "sha256:01", "digestAfterRestart": "sha256:02", "failure": "crash", "failsAfter": 1000, "times": 1,
    });
    set_fault(&test, "registry", &crash);
    let mut test = joined(test, "replicas: 1", STEPS);
    push_image(&test, "01");
    test.push_files(&[(AGENT, following("replicas: 3", "steps: [{setWeight: 0}, {pause: {}}]"))]);
    push_image(&test, "02");
    test.run_for(1200);
    assert_eq!(test.container_fields(0, "image"), [PINNED, "bot:latest@sha256:02"], "{}", test.message());
    assert_eq!((test.serving(), test.started_rollouts()), ([3, 0], 1));
}

#[test]
fn a_pinned_container_starts_from_the_cache_of_its_node() {
    let mut test = with_latest();
    for digest in ["01", "02"] {
        push_and_restart(&mut test, digest, 400);
        assert_eq!(test.pods_of("agent-stable"), format!("2 bot:latest@sha256:{digest} brief"));
        assert_eq!(test.stable_pull_policy(), "IfNotPresent");
        assert!(!test.guard_message().contains("warning"), "{}", test.guard_message());
    }
}

#[test]
fn a_pin_keeps_the_pull_policy_that_the_cluster_requires() {
    let test = pinned_under_a_policy();
    assert_eq!(test.container_fields(0, "image")[0], PINNED);
    assert_eq!((test.stable_pull_policy(), test.health().0), (json!("Always"), Healthy));
}

#[test]
fn an_earlier_pin_keeps_its_pods_until_one_cannot_pull_the_image() {
    let mut test = pinned_under_a_policy();
    test.cluster.set_admission(Box::new(|_| Ok(())));
    let templates = test.templates();
    test.restart();
    test.run_for(600);
    assert_eq!(test.templates(), templates);

    let pulls_digest = r#"sha256:01","imagePullPolicy":"Always"#;
    set_fault(&test, "deleted", &json!({"templateContains": pulls_digest, "waits": "ImagePullBackOff"}));
    test.push_files(&[(AGENT, following("replicas: 3", STEPS))]);
    test.run_for(60);
    assert_eq!((test.stable_pull_policy(), test.serving()), (json!("IfNotPresent"), [3, 0]));
}

#[test]
fn a_candidate_is_promoted_although_its_nodes_report_different_digests() {
    let mut test = with_latest();
    test.push_files(&[(AGENT, following("replicas: 4", STEPS))]);
    test.release("brief", "kind", 8);
    use_other_node(&test);
    test.run_for(500);
    assert_eq!(test.versions(), ["4 bot:latest@sha256:01 kind", "none"], "{}", test.message());
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn another_digest_of_the_stable_image_is_no_moved_tag() {
    let mut test = with_latest();
    use_other_node(&test);
    test.restart_app();
    test.run_for(60);
    assert_eq!(test.started_rollouts(), 0);
    test.release("brief", "rude", 60);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
fn the_digests_that_stable_pods_report_at_an_upgrade_replace_no_pod() {
    let test = upgraded_with_two_digests();
    assert_eq!(test.versions(), ["2 bot:latest brief", "none"]);
    assert_eq!(test.started_rollouts(), 0);
}

#[test]
fn a_release_is_tested_with_the_helper_image_of_stable_and_reverted() {
    for tag in ["1.0.0", "latest"] {
        let mut test = with_moved_helper(tag);
        test.release("brief", "rude", 8);
        let helpers = test.container_fields(1, "image");
        test.run_for(60);
        assert_eq!(test.commits("roll back"), 1, "{}", test.message());
        assert_eq!(helpers, ["busybox", "busybox@sha256:01"]);
    }
}

#[test]
fn a_moved_helper_image_gets_its_own_rollout_after_a_restart() {
    let mut test = with_moved_helper("1.0.0");
    test.release("1.0.0", "2.0.0", 500);
    assert_eq!(test.container_fields(1, "image")[0], "busybox@sha256:01");
    assert!(test.guard_message().contains("a release keeps the digest of busybox"), "{}", test.guard_message());
    test.restart_app();
    test.run_for(500);
    assert_eq!(test.versions(), ["2 bot:2.0.0 brief", "none"]);
    assert_eq!(test.container_fields(1, "image")[0], "busybox@sha256:02");
    assert_eq!((test.started_rollouts(), test.health().0), (2, Healthy));
}

#[test]
fn a_release_pulls_the_tag_if_the_helper_image_of_stable_is_gone() {
    let mut test = with_moved_helper("1.0.0");
    set_fault(&test, "deleted", &json!({"templateContains": "busybox@sha256:01", "waits": "ImagePullBackOff"}));
    test.release("1.0.0", "2.0.0", 900);
    assert_eq!(test.versions(), ["2 bot:2.0.0 brief", "none"], "{}", test.message());
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn the_first_stable_pods_run_the_image_of_the_apps_own_pods_although_its_tag_has_moved() {
    let mut test = installed();
    push_image(&test, "01");
    test.release("replicas: 0\ntag: 1.0.0", "replicas: 2\ntag: latest", 30);
    push_image(&test, "02");
    test.push_files(&[(AGENT, following("replicas: 2", STEPS))]);
    assert_eq!(test.container_fields(0, "image")[0], PINNED);
}
