//! `follow.checkRelease`: the app's other workloads, and the commits that start no rollout.

use AgentHealth::{Degraded, Healthy, Progressing};

use super::app::{APP, AppTest};
use super::*;

#[test]
fn a_release_that_breaks_only_the_worker_fails_and_is_not_reverted() {
    for mut app in [AppTest::followed(), AppTest::in_place("Deployment")] {
        app.test.add_pod_fault("typo", json!({"waits": "ImagePullBackOff"}));
        for (tag, words) in [("rude", "is broken"), ("down", "gives no answer"), ("typo", "cannot pull the image")] {
            let bad = app.release("1.0 # worker", &format!("{tag} # worker"), 150);
            for words in [words, "Deployment/worker", &format!("{} is the cause, run `serin rollback", bad.short())] {
                app.assert(Degraded, "False", words);
            }
            assert_eq!(app.tip(), bad);
            app.release(tag, "1.0", 30);
            app.assert(Healthy, "True", "");
            app.test.assert_result(&bad, "Failed(");
        }
    }
}

#[test]
fn a_worker_causes_no_message_if_the_check_is_off() {
    let mut app = AppTest::followed();
    app.test
        .push_files(&[(AGENT, following("replicas: 1", STEPS).replace("follow: {", "follow: {checkRelease: false, "))]);
    app.release("1.0 # worker", "down # worker", 200);
    assert_eq!(app.take_messages(), 0);
}

#[test]
fn the_tests_wait_for_the_worker_and_do_not_run_again_after_the_promotion() {
    let mut app = AppTest::followed();
    app.test.add_pod_fault("worker", json!({"startsIn": 20}));
    app.release("1.0", "2.0", 20);
    app.assert(Progressing, "Unknown", "waiting for the pods of Deployment/worker");
    app.test.run_looking(400, |test| assert!(!test.message().contains("testing the running release")));
    app.assert(Healthy, "True", "");
    app.take_messages();
    let writes = app.test.cluster.write_log().len();
    app.test.restart();
    app.test.run_for(600);
    assert_eq!((app.take_messages(), app.test.cluster.write_log().len()), (0, writes));
}

#[test]
fn a_worker_that_changes_after_the_tests_of_a_rollout_is_tested_after_its_promotion() {
    let mut app = AppTest::followed();
    app.release("1.0 # by", "2.0 # by", 60);
    app.release("1.0 # worker", "rude # worker", 300);
    assert_eq!(app.test.pods_of("agent-stable"), "1 bot:2.0 brief");
    app.assert(Degraded, "False", "is broken");
}

#[test]
fn a_shared_image_with_which_the_worker_fails_is_reverted_for_both() {
    for fault in [json!({"failure": "crash", "failsAfter": 1}), json!({"startsIn": 9999})] {
        let mut app = AppTest::followed();
        let good = app.test.in_git(APP);
        app.test.add_pod_fault("worker", fault);
        let commit = app.release("1.0", "2.0", 0);
        app.test.run_looking(360, |test| assert_eq!(test.serving(), [1, 0]));
        app.test.assert_result(&commit, "Deployment/worker");
        assert_eq!(app.test.in_git(APP), good, "{}", app.test.message());
    }
}

#[test]
fn a_worker_that_was_down_before_gets_no_commit_reverted() {
    let mut app = AppTest::followed();
    app.test.add_pod_fault("worker", json!({"waits": "CreateContainerError"}));
    app.release("1.0 # worker", "1.0.1 # worker", 150);
    app.test.write(APP, &app.test.in_git(APP).replace("1.0.1", "1.0"));
    let commit = app.release("1.0", "2.0", 500);
    assert_eq!((app.tip(), app.test.pods_of("agent-stable").as_str()), (commit, "1 bot:2.0 brief"));
    app.assert(Degraded, "False", "Deployment/worker cannot start a container");
}

#[test]
fn a_worker_that_fails_both_versions_is_named_with_its_commit() {
    for (tag, words) in [("down", "neither version answers, and"), ("rude", "case \"rude\" is broken")] {
        let mut app = AppTest::followed();
        let commit = app.release("1.0", tag, 400);
        for words in
            [words, "changed Deployment/worker", &format!("{} is the cause, run `serin rollback", commit.short())]
        {
            app.assert(Degraded, "False", words);
        }
        assert_eq!(app.tip(), commit);
    }
}

#[test]
fn a_deployed_commit_that_changes_no_pod_is_tested_and_cleared_if_the_app_recovers() {
    let mut app = AppTest::followed();
    *app.vendor.lock() = "vague";
    let commit = app.deploy_other_file();
    app.test.assert_result(&commit, "Failed(\"the running release fails");
    *app.vendor.lock() = "";
    app.test.run_for(60);
    app.test.assert_result(&commit, "Live(");
}

#[test]
fn a_restart_with_canaries_gets_one_message_and_not_all_tests() {
    let mut app = AppTest::followed();
    for _ in 0..2 {
        app.restart(120);
        app.assert(Healthy, "True", "");
        assert_eq!(app.take_messages(), 1);
    }
}

#[test]
fn a_rollback_and_its_revert_test_stable_once() {
    let mut app = AppTest::followed();
    let good = app.test.in_git(APP);
    app.test.add_pod_fault("typo", json!({"waits": "ImagePullBackOff"}));
    app.release("1.0 # by", "typo # by", 400);
    assert_eq!(app.test.in_git(APP), good);
    assert!(app.take_messages() >= 3);
    app.deploy(60);
    app.assert(Healthy, "True", "");
    assert_eq!(app.take_messages(), 0);
}

#[test]
fn an_unreadable_worker_holds_the_check_and_no_rollback() {
    let mut app = AppTest::followed();
    let good = app.test.in_git(APP);
    app.test.cluster.inject_faults(Box::new(|call| match call.key.name.as_str() {
        "worker" if call.verb == Verb::Get => {
            ClusterFault::FailBefore(ClusterError::Invalid { key: call.key.clone(), why: "broken".into() })
        }
        _ => ClusterFault::None,
    }));
    app.release("1.0 # by", "rude # by", 120);
    assert_eq!((app.test.in_git(APP), app.test.pods_of("agent-canary").as_str()), (good, "none"));
    app.test.cluster.clear_faults();
    app.deploy(60);
    app.assert(Healthy, "True", "");
}

/// Together, these states have each field of a release check.
pub(super) fn with_each_record() -> [AgentTest; 4] {
    let mut failing = AppTest::in_place("Deployment");
    failing.release("brief", "kind", 10);
    failing.restart(30);
    failing.test.add_pod_fault("worker", json!({"waits": "CreateContainerError"}));
    failing.release("1.0 # worker", "1.1 # worker", 150);
    failing.release("1.1 # worker", "1.2 # worker", 10);

    let mut rejected = AppTest::in_place("StatefulSet");
    rejected.release("1.0", "rude", 0);
    let second = rejected.release("brief", "kind", 0);
    rejected.report(&second, 0);
    rejected.restart(40);

    let mut without_pod = AppTest::in_place("Deployment");
    without_pod.test.add_pod_fault("typo", json!({"waits": "ImagePullBackOff"}));
    without_pod.release("1.0 # by", "typo # by", 150);

    let mut outdated = AppTest::followed();
    outdated.deploy_other_file();
    outdated.release("1.0 # by", "2.0 # by", 60);
    outdated.release("1.0 # worker", "2.0 # worker", 5);
    [failing.test, rejected.test, without_pod.test, outdated.test]
}

/// Somebody starts a Deployment with the image of the release, and it crashes.
fn with_crashing_copy(metadata: &Value) -> (AppTest, CommitSha) {
    let mut app = AppTest::followed();
    app.test.add_pod_fault("debug", json!({"failure": "crash", "failsAfter": 1}));
    let commit = app.release("1.0", "2.0", 5);
    let copy = deployment("bot:2.0").replace("name: agent", "name: debug").replace("app: bot", "app: debug");
    let mut copy = Object::from_value(serde_saphyr::from_str(&copy).unwrap()).unwrap();
    copy.merge(&json!({"metadata": {"namespace": "prod"}}));
    copy.merge(&json!({"metadata": metadata}));
    app.test.cluster.apply_as("kubectl", &copy).unwrap();
    app.test.run_for(700);
    (app, commit)
}

#[test]
fn a_workload_that_only_shares_the_image_fails_no_rollout_and_can_opt_out_of_the_check() {
    for metadata in [json!({}), json!({"annotations": {"meta.helm.sh/release-name": "staging"}})] {
        let (mut app, commit) = with_crashing_copy(&metadata);
        assert_eq!((&app.tip(), app.test.pods_of("agent-stable").as_str()), (&commit, "1 bot:2.0 brief"));
        app.assert(Degraded, "False", "serin.dev/skip-release-check");
        assert!(!app.test.message().contains("it has changed Deployment/debug"), "{}", app.test.message());

        let opt_out =
            |live: &mut Object| live.set(&["metadata", "annotations", "serin.dev/skip-release-check"], "true");
        app.test.cluster.edit("kubectl", &key(Kind::DEPLOYMENT, "debug"), opt_out).unwrap();
        app.test.run_for(60);
        app.assert(Healthy, "True", "");
        app.test.assert_result(&commit, "Live(");
    }
    let (app, commit) = with_crashing_copy(&json!({"annotations": {"serin.dev/skip-release-check": "true"}}));
    assert_eq!(app.tip(), commit);
    app.assert(Healthy, "True", "");
}

#[test]
fn a_worker_of_another_release_gets_the_commit_reverted_that_has_changed_it() {
    let mut app = AppTest::followed();
    let good = app.test.in_git(APP);
    app.test.add_pod_fault("worker", json!({"failure": "crash", "failsAfter": 1}));
    app.release("1.0", "2.0", 0);
    let detach = |live: &mut Object| live.set(&["metadata", "annotations", "meta.helm.sh/release-name"], "jobs");
    app.test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "worker"), detach).unwrap();
    app.test.run_for(360);
    assert_eq!(app.test.in_git(APP), good, "{}", app.test.message());
}

#[test]
fn a_good_tag_stays_if_another_commit_can_have_broken_the_worker() {
    let mut app = AppTest::followed();
    app.test.add_pod_fault("worker", json!({"failure": "crash", "failsAfter": 1}));
    let bad = app.commit("app/queue.yaml", "{kind: ConfigMap, metadata: {name: queue}, data: {NAME: none}}");
    let good = app.release("1.0", "2.0", 360);
    assert_eq!(app.tip(), good);
    assert!(app.test.message().contains(&format!("may also be commit {}", bad.short())), "{}", app.test.message());
}

#[test]
fn a_minimal_manifest_has_the_protections_of_the_preset_and_of_both_switches() {
    let timeline = |edit: fn(String) -> String| {
        let mut test = installed();
        test.push_files(&[("prod/smoke.yaml", edit(test.in_git("prod/smoke.yaml")))]);
        test.push_files(&[(AGENT, edit(following("replicas: 2", STEPS)))]);
        test.release("brief", "rude", 300);
        assert_eq!(test.in_git(VALUES), FIRST, "{}", test.message());
        (test.guard_message(), test.last_rejection().cause().to_owned(), test.templates())
    };
    let explicit = timeline(|text| {
        text.replace("follow: {", "follow: {checkRelease: true, ")
            .replace("conversation: {", "conversation: {confirm: true, compareResponses: true, ")
    });
    assert_eq!(timeline(|text| text.replace("preset: safe, ", "")), explicit);
}
