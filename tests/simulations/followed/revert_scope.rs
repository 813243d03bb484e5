//! How far a revert goes back, and when a person decides.

use AgentHealth::{Degraded, Healthy, Paused, Progressing};

use super::*;
use serin_report::abort_notes::abort_notes;

fn with_long_pause() -> AgentTest {
    guarded("replicas: 2", &STEPS.replace("2m", "10m"))
}

/// Two releases have passed their test.
fn busy() -> (AgentTest, [CommitSha; 2]) {
    let mut test = with_long_pause();
    let commits = [test.release("1.0.0", "2.0.0", 70), test.release("brief", "kind", 70)];
    test.assert_status(Paused, "stable is 2 releases behind");
    (test, commits)
}

fn with_reverted_behavior() -> AgentTest {
    let mut test = with_long_pause();
    let tests = test.in_git("prod/smoke.yaml").replace("message: hi", "message: hey");
    test.push_files(&[(VALUES, FIRST.replace("brief", "rude")), ("prod/smoke.yaml", tests)]);
    for _ in 0..2 {
        test.deploy();
        test.run_for(60);
    }
    test
}

pub(super) fn with_each_record() -> [AgentTest; 2] {
    [busy().0, with_reverted_behavior()]
}

#[test]
fn only_the_failed_commit_is_reverted_although_the_tool_reports_none() {
    let (mut test, _) = busy();
    let passed = test.in_git(VALUES);
    test.release("kind", "rude", 15);
    test.restart();
    test.run_for(60);
    assert_eq!(test.in_git(VALUES), passed, "{}", test.message());
    let revert = test.repository.tip(&test.branch).unwrap();
    test.deploy();
    test.run_for(900);
    assert_eq!((test.message().as_str(), test.pods_of("agent-stable").as_str()), ("promoted", "2 bot:2.0.0 kind"));
    assert!(test.published("prod/agent/status.yaml").contains(&format!("configCommit: {revert}")));
    assert_eq!(test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/pods/versions"), None);
}

#[test]
fn a_version_that_fails_a_step_which_it_has_passed_is_left_to_a_person() {
    let (mut test, _) = busy();
    super::takeover::answer(&test, "hello", "go away");
    test.release("kind", "brief", 60);
    test.assert_status(Degraded, "has passed step 2 in an earlier rollout");
}

#[test]
fn an_abort_lists_several_commits_and_a_person_reverts_one() {
    let (mut test, commits) = busy();
    let status = serde_saphyr::from_str(&test.published("prod/agent/status.yaml")).unwrap();
    let notes = abort_notes(&status, ToString::to_string).concat();
    assert!(notes.contains("reverts none") && commits.iter().all(|commit| notes.contains(commit.as_str())), "{notes}");
    test.abort_in_cluster();
    test.assert_status(Degraded, commits[0].short());
    test.set("2.0.0", "1.0.0");
    test.run_for(10);
    test.assert_status(Progressing, "to deploy the revert");
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn a_revert_of_any_of_its_commits_takes_the_traffic() {
    for (old, new) in [("2.0.0", "1.0.0"), ("kind", "brief")] {
        let (mut test, _) = busy();
        test.set(old, new);
        test.run_for(2);
        assert_eq!(test.serving(), [2, 0], "{}", test.message());
    }
}

#[test]
fn a_good_commit_is_not_reverted_while_an_override_fails() {
    let mut test = with_long_pause();
    let of_override = json!({"spec": {"template": {"metadata": {"labels": {"override": "bad"}}}}});
    test.patch(Kind::DEPLOYMENT, &of_override);
    test.run_for(60);
    test.release("brief", "kind", 60);
    test.assert_status(Degraded, "which was rejected too");
}

#[test]
fn the_status_says_that_the_tests_expect_the_reverted_behavior_until_they_change() {
    let mut test = with_reverted_behavior();
    test.assert_status(Healthy, "they may still expect the reverted behavior");
    test.push_files(&[("prod/smoke.yaml", test.in_git("prod/smoke.yaml").replace("hey", "hi"))]);
    assert!(!test.message().contains("still expect"), "{}", test.message());
}

#[test]
fn a_name_that_is_gone_elsewhere_blocks_the_revert_and_later_commits_do_not_hide_that() {
    let mut test = with_long_pause();
    test.push_files(&[("gateway/values.yaml", "styles: {brief: {}}".to_owned())]);
    test.push_files(&[
        (VALUES, FIRST.replace("brief", "rude")),
        ("gateway/values.yaml", "styles: {rude: {}}".to_owned()),
    ]);
    test.deploy();
    test.run_for(60);
    test.assert_status(Degraded, "restores a name that the commit has removed from gateway/values.yaml");
    test.write("notes.txt", "later");
    test.run(&Task::Publish(SourceName::new("main"))).unwrap();
    assert!(test.status_after_each_pass().iter().all(|(health, _)| *health == Degraded));
}

#[test]
fn the_tests_of_a_chart_go_with_the_revert_but_an_environment_named_ci_does_not() {
    for (file, reverts) in [("app/Chart.yaml", 1), ("app/kustomization.yaml", 0)] {
        let mut test = with_long_pause();
        test.push_files(&[(file, "name: bot".to_owned())]);
        test.push_files(&[(VALUES, FIRST.replace("brief", "rude")), ("app/ci/values.yaml", "debug: true".to_owned())]);
        test.deploy();
        test.run_for(60);
        assert_eq!(test.commits("roll back"), reverts, "{}", test.message());
    }
}

#[test]
fn the_edit_of_a_mounted_config_map_names_the_annotation_for_a_kill_switch() {
    let mut test = installed();
    let mount = |live: &mut Object| {
        let spec = &mut live.fields_mut()["spec"]["template"]["spec"];
        spec["volumes"] = json!([{"name": "flags", "configMap": {"name": "prompt"}}]);
        spec["containers"][0]["volumeMounts"] = json!([{"name": "flags", "mountPath": "/flags"}]);
    };
    test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), mount).unwrap();
    test = joined(test, "replicas: 2", STEPS);
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "TOOL"], "off")).unwrap();
    test.run_for(10);
    assert!(test.guard_message().contains("`serin.dev/on-edit: apply`"), "{}", test.guard_message());
}

#[test]
fn an_abort_lists_the_commits_that_were_deployed_together() {
    let (mut test, earlier) = busy();
    let together = [test.set("2.0.0", "3.0.0"), test.release("kind", "calm", 70)];
    let status = serde_saphyr::from_str(&test.published("prod/agent/status.yaml")).unwrap();
    let notes = abort_notes(&status, ToString::to_string).concat();
    assert!(earlier.iter().chain(&together).all(|commit| notes.contains(commit.as_str())), "{notes}");
}
