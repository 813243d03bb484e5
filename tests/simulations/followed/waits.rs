//! Both forms of `serin wait`: exit code 0 means that the commit is live, or changes nothing.

use super::app::{APP, AppTest, SHARED};
use super::tools::APPLICATION;
use super::*;
use crate::wait::{GitWait, poll_in_cluster, wait_in_cluster, wait_in_git};
use serin::cli::exit::ExitStatus;

const FAILED: Option<ExitStatus> = Some(ExitStatus::Findings);
const UNKNOWN: Option<ExitStatus> = Some(ExitStatus::Unknown);
const PASSED: Option<ExitStatus> = Some(ExitStatus::Ok);

impl AgentTest {
    #[track_caller]
    pub(super) fn assert_git_wait(&self, commit: &CommitSha, status: Option<ExitStatus>, words: &str) -> GitWait {
        let wait = wait_in_git(self, &AgentKey::new("prod", "agent"), None, commit);
        assert!(wait.status == status && wait.output.contains(words), "{:?}: {}", wait.status, wait.output);
        wait
    }

    #[track_caller]
    pub(super) fn assert_cluster_wait(&self, commit: &CommitSha, words: &str) {
        let result = format!("{:?}", wait_in_cluster(self, &AgentKey::new("prod", "agent"), commit));
        assert!(result.contains(words), "{result}");
    }
}

fn with_argo_cd() -> [AppTest; 2] {
    [AppTest::followed(), AppTest::in_place("Deployment")].map(|mut app| {
        app.use_argo_cd();
        app
    })
}

/// An agent whose state has a commit outside of `revertPaths`.
pub(super) fn with_each_record() -> AgentTest {
    let [mut app, _] = with_argo_cd();
    app.commit(SHARED, "-rude");
    app.sync(120);
    app.test
}

#[test]
fn a_bad_push_to_a_shared_file_fails_and_its_fix_passes() {
    for mut app in with_argo_cd() {
        let bad = app.commit(SHARED, "-rude");
        app.test.run_for(200);
        app.test.assert_git_wait(&bad, None, "waiting for Application prod/bot to deploy the commit");
        app.test.assert_cluster_wait(&bad, "Pending(\"waiting for your tool");
        app.sync(120);
        app.test.assert_git_wait(&bad, FAILED, "is broken");
        app.test.assert_cluster_wait(&bad, "is broken");

        let fix = app.commit(SHARED, "-kind");
        app.test.run_for(30);
        app.test.assert_git_wait(&fix, None, "waiting for Application");
        app.test.assert_cluster_wait(&fix, "Pending");
        app.sync(400);
        app.test.assert_git_wait(&fix, PASSED, "bot:1.0-kind");
        app.test.assert_cluster_wait(&fix, "Live(");
        app.test.assert_git_wait(&bad, FAILED, "is broken");
        app.test.assert_cluster_wait(&bad, "is broken");
    }
}

#[test]
fn a_file_that_changes_no_pod_waits_for_the_tool_and_never_gets_the_verdict_of_another_release() {
    let [mut app, _] = with_argo_cd();
    app.commit(SHARED, "-rude");
    app.sync(120);
    let docs = app.commit("doc/runbook.md", "text");
    app.test.assert_git_wait(&docs, PASSED, "changes no manifests");
    let source = app.commit("src/main.py", "code");
    app.test.run_for(60);
    app.test.assert_git_wait(&source, None, "waiting for Application");
    app.sync(60);
    app.test.assert_git_wait(&source, PASSED, "is deployed, and changes no pods");
    app.commit(SHARED, "-vague");
    app.sync(120);
    app.test.assert_git_wait(&source, PASSED, "is deployed, and changes no pods");

    let status = app.test.repository.tip(&BranchName::new(STATUS_BRANCH));
    app.test.restart();
    app.test.run_for(600);
    assert_eq!(app.test.repository.tip(&BranchName::new(STATUS_BRANCH)), status);
}

#[test]
fn a_shared_file_that_the_tool_cannot_build_fails_and_holds_no_prose() {
    let [mut app, _] = with_argo_cd();
    let broken = app.commit(SHARED, "{");
    let condition = json!({"type": "ComparisonError", "message": "yaml", "lastTransitionTime": app.test.repository.log(&app.test.branch)[0].at});
    app.test.tool_reports(APPLICATION, &json!({"status": {"sync": {"status": "Unknown"}, "conditions": [condition]}}));
    app.test.run_for(60);
    app.test.assert_git_wait(&broken, None, "(ComparisonError)");
    let mut first_error = None;
    let mut poll = |app: &AppTest| {
        format!("{:?}", poll_in_cluster(&app.test, &AgentKey::new("prod", "agent"), &broken, &mut first_error))
    };
    assert!(poll(&app).starts_with("Pending"));
    app.test.run_for(600);
    app.test.assert_git_wait(&broken, FAILED, "has failed to deploy");
    assert!(poll(&app).starts_with("NotApplied"));
    let prose = app.commit("notes.md", "text");
    app.test.run_for(30);
    app.test.assert_git_wait(&prose, PASSED, "changes no manifests");
    app.test.assert_git_wait(&broken, FAILED, "has failed to deploy");

    // The error is older than the fix.
    let fix = app.commit(SHARED, "-kind");
    app.test.run_for(120);
    app.test.assert_git_wait(&fix, None, "(ComparisonError)");
    app.test.assert_cluster_wait(&fix, "Pending");
    app.sync(400);
    app.test.assert_git_wait(&fix, PASSED, "is live");
}

#[test]
fn later_commits_do_not_restart_the_deadline_of_a_shared_file() {
    let [mut app, _] = with_argo_cd();
    let broken = app.commit(SHARED, "{");
    let status = json!({"sync": {"status": "Unknown"}, "conditions": [{"type": "ComparisonError"}]});
    app.test.tool_reports(APPLICATION, &json!({"status": status}));
    for count in 0..3 {
        app.test.run_for(240);
        app.commit("src/main.py", &count.to_string());
    }
    app.test.assert_git_wait(&broken, FAILED, "has failed to deploy");
}

#[test]
fn without_a_tool_that_syncs_by_itself_the_wait_says_what_is_unknown() {
    let [manual, _] = with_argo_cd();
    manual.test.tool_reports(APPLICATION, &json!({"spec": {"syncPolicy": null}}));
    for mut app in [AppTest::followed(), manual] {
        let commit = app.commit(SHARED, "-rude");
        app.test.run_for(30);
        app.test.assert_git_wait(&commit, UNKNOWN, "has no known result");
        // A pipeline names the commit.
        app.apply();
        app.report(&commit, 120);
        app.test.assert_git_wait(&commit, FAILED, "is broken");
        app.test.assert_cluster_wait(&commit, "is broken");
    }
}

#[test]
fn a_release_that_no_commit_explains_makes_the_wait_ask_for_the_annotation() {
    let mut test = guarded("replicas: 2", STEPS);
    let commit = test.set("host: shop", "host: mall");
    test.run_for(90);
    test.assert_git_wait(&commit, UNKNOWN, "kubectl annotate deployment agent -n prod");
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"spec": {"subdomain": "other"}}}}));
    test.run_for(600);
    assert!(test.message().starts_with("promoted"), "{}", test.message());
    test.assert_git_wait(&commit, UNKNOWN, "your tool reports no revision");
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}));
    test.run_for(90);
    test.assert_git_wait(&commit, PASSED, "live");
}

#[test]
fn an_application_that_only_needs_pruning_has_deployed_the_commit() {
    let [mut app, _] = with_argo_cd();
    let commit = app.commit("src/main.py", "code");
    let resources = json!([{"kind": "ConfigMap", "name": "old", "status": "OutOfSync", "requiresPruning": true}]);
    let status = json!({"sync": {"status": "OutOfSync", "revision": commit}, "resources": resources});
    app.test.tool_reports(APPLICATION, &json!({"status": status}));
    app.test.run_for(60);
    app.test.assert_git_wait(&commit, PASSED, "is deployed");
}

#[test]
fn no_commit_passes_while_the_manifest_is_refused() {
    for (old, new) in [("revertPaths: [app]", "revertPaths: [app, other]"), ("rollout: {", "rollout: {stepz: 1, ")] {
        for mut app in [AppTest::followed(), AppTest::in_place("Deployment")] {
            let manifest = app.test.in_git(AGENT);
            let good = app.release("1.0", "2.0", 400);
            let refused = app.commit(AGENT, &manifest.replace(old, new));
            let docs = app.commit("README.md", "text");
            app.test.run_for(30);
            for commit in [&good, &refused, &docs] {
                app.test.assert_git_wait(commit, FAILED, "not applied");
            }
            app.test.assert_result(&good, "NotApplied");
            let later = app.release("2.0", "3.0", 60);
            app.test.assert_git_wait(&later, FAILED, "not applied");

            let fix = app.commit(AGENT, &manifest);
            app.test.run_for(400);
            app.test.assert_git_wait(&fix, PASSED, "");
            app.test.assert_git_wait(&later, PASSED, "bot:3.0");
        }
    }
}

#[test]
fn with_since_each_commit_of_the_push_needs_its_verdict() {
    let [mut app, _] = with_argo_cd();
    let base = app.tip();
    app.commit(APP, &app.test.in_git(APP).replace("1.0", "2.0"));
    app.sync(400);
    let bad = app.commit(APP, &app.test.in_git(APP).replace("2.0 # by", "rude # by"));
    app.test.run_for(30);
    let status = |app: &AppTest| wait_in_git(&app.test, &AgentKey::new("prod", "agent"), Some(&base), &bad).status;
    assert_eq!(status(&app), None);
    app.sync(120);
    assert_eq!(status(&app), FAILED);
}

#[test]
fn a_wait_ends_when_staging_has_rejected_the_release() {
    let mut test = super::after::with_rejecting_staging();
    let commit = test.release("brief", "rude", 120);
    test.assert_git_wait(&commit, FAILED, "prod/early");
}

#[test]
fn prose_does_not_get_the_verdict_of_a_later_commit_that_the_tool_syncs_with_it() {
    let [mut app, _] = with_argo_cd();
    let prose = app.commit("notes.md", "text");
    let source = app.commit("src/main.py", "code");
    app.sync(60);
    let together = app.commit("notes.md", "more");
    app.commit(APP, &app.test.in_git(APP).replace("1.0 # by", "rude # by"));
    app.sync(120);
    for commit in [&prose, &source, &together] {
        app.test.assert_git_wait(commit, PASSED, "");
    }
    app.test.assert_cluster_wait(&source, "Unknown(\"a later commit has not gone live");
}

#[test]
fn a_tool_that_ignores_the_branch_ends_the_wait_and_counts_again_once_it_moves() {
    let [mut app, _] = with_argo_cd();
    let ignored = app.commit("src/main.py", "code");
    app.test.run_for(14 * 60);
    app.test.assert_git_wait(&ignored, None, "waiting for Application");
    app.test.run_for(3 * 60);
    app.test.assert_git_wait(&ignored, UNKNOWN, "has not reported the commit");
    app.sync(60);
    let next = app.commit(SHARED, "-rude");
    app.test.run_for(60);
    app.test.assert_git_wait(&next, None, "waiting for Application");
}

#[test]
fn a_manifest_that_degrades_a_followed_agent_fails() {
    let mut test = guarded("replicas: 2", STEPS);
    test.fail_writes(|key| {
        (key.name == "agent-stable").then(|| ClusterError::Invalid { key: key.clone(), why: "no".into() })
    });
    test.push_files(&[(AGENT, following("replicas: 3", STEPS))]);
    test.run_for(120);
    test.assert_git_wait(&test.repository.tip(&test.branch).unwrap(), FAILED, "");
}

#[test]
fn a_rejected_commit_keeps_its_result_after_many_later_ones() {
    let mut test = guarded("replicas: 2", STEPS);
    let bad = test.release("brief", "rude", 60);
    test.deploy();
    for _ in 0..21 {
        test.set("host: ", "host: a");
    }
    test.release("1.0.0", "2.0.0", 400);
    test.assert_git_wait(&bad, FAILED, "rolled back");
    test.assert_result(&bad, "Failed(\"rolled back");
}

#[test]
fn a_late_annotation_gets_the_verdict_and_keeps_it_after_a_rollback_of_helm() {
    for mut app in [AppTest::followed(), AppTest::in_place("Deployment")] {
        let good = app.commit("src/main.py", "code");
        app.report(&good, 60);
        let manifests = app.rendered(&good);
        let bad = app.commit(SHARED, "-rude");
        app.deploy(25);
        app.report(&bad, 120);
        let assert_results = |app: &AppTest| {
            app.test.assert_git_wait(&good, PASSED, "was live");
            app.test.assert_git_wait(&bad, FAILED, "is broken");
            app.test.assert_cluster_wait(&bad, "is broken");
        };
        assert_results(&app);
        app.apply_manifests(&manifests);
        app.test.run_for(120);
        assert_results(&app);
    }
}

#[test]
fn a_commit_that_is_named_before_serin_fetches_it_does_not_share_the_next_failure() {
    let mut app = AppTest::followed();
    app.test.repository.set_reachable(false);
    app.test.write("app/notes.yaml", "a: comment\n");
    let innocent = app.tip();
    app.report(&innocent, 5);
    assert_eq!(app.test.live_agent().unwrap().at("/status/details/release/otherCommits"), None);
    app.test.repository.set_reachable(true);
    app.test.write(SHARED, "-rude");
    let bad = app.tip();
    app.apply();
    app.report(&bad, 400);
    app.test.assert_git_wait(&bad, FAILED, "is broken");
    app.test.assert_git_wait(&innocent, PASSED, "was live");
}

#[test]
fn an_early_annotation_gets_the_verdict_of_the_upgrade_that_follows() {
    for mut app in [AppTest::followed(), AppTest::in_place("Deployment")] {
        let bad = app.commit(SHARED, "-rude");
        app.report(&bad, 10);
        app.deploy(120);
        app.test.assert_git_wait(&bad, FAILED, "is broken");
        app.test.assert_cluster_wait(&bad, "is broken");
    }
}

#[test]
fn a_released_commit_does_not_get_the_verdict_of_a_change_by_hand() {
    let mut app = AppTest::followed();
    let good = app.commit(SHARED, "-kind");
    app.deploy(25);
    app.report(&good, 400);
    app.apply_manifests(&app.rendered(&good).replace("-kind", "-rude"));
    app.test.run_for(120);
    app.test.assert_git_wait(&good, PASSED, "was live");
}

#[test]
fn without_a_revision_a_commit_does_not_get_the_verdict_of_the_next_one() {
    let mut test = guarded("replicas: 2", STEPS);
    let harmless = test.release("host: shop", "host: mall", 30);
    let bad = test.release("brief", "rude", 300);
    test.deploy();
    test.run_for(60);
    test.assert_git_wait(&harmless, UNKNOWN, "serin.dev/revision");
    test.assert_git_wait(&bad, FAILED, "rolled back");
}

#[test]
fn a_commit_that_only_shares_a_failed_release_is_not_called_its_cause() {
    let [mut app, _] = with_argo_cd();
    let harmless = app.commit("app/notes.yaml", "a: comment\n");
    let bad = app.commit(APP, &app.test.in_git(APP).replace("1.0 # by", "rude # by"));
    app.sync(120);
    app.sync(60);
    let shared = "counted as a part of a failed release";
    app.test.assert_git_wait(&harmless, FAILED, shared);
    assert!(!app.test.assert_git_wait(&bad, FAILED, "rolled back").output.contains(shared));
}

#[test]
fn a_wait_for_a_stopped_agent_names_the_cause() {
    let mut app = AppTest::followed();
    app.test.patch_state(&json!({"formatVersion": 3}));
    let commit = app.release("brief", "kind", 40);
    app.test.assert_git_wait(&commit, None, "format version 3 is newer");
    app.test.assert_result(&commit, "format version 3 is newer");

    app.test.patch_state(&json!({"formatVersion": 2}));
    app.test.run_for(900);
    app.test.assert_git_wait(&commit, PASSED, "is live");
}

#[test]
#[should_panic(expected = "format version 3 is newer")]
fn a_wait_ends_at_a_status_with_a_newer_format() {
    let mut app = AppTest::followed();
    let commit = app.release("brief", "kind", 40);
    let status = app.test.published("prod/agent/status.yaml");
    app.test.write_status_file(&status.replacen("version: 2\n", "version: 3\n", 1));
    wait_in_git(&app.test, &AgentKey::new("prod", "agent"), None, &commit);
}
