//! The status describes the current problem only, and says what no longer guards the agent.

use super::app::{AppTest, CHECK, SHARED, TESTS, in_place, tests_for, with_canaries};
use super::tools::{APPLICATION, deployed_by, of_argo};
use super::wording::view;
use super::*;
use crate::advice::first_lines;

fn lines(test: &AgentTest) -> String {
    first_lines(&view(test), test.clock.now())
}

/// Agents whose states have an outdated case, edited tests without an answer, and a silent app.
pub(super) fn with_each_record() -> [AgentTest; 3] {
    let with_vendor = |vendor| {
        let mut app = AppTest::in_place("Deployment");
        *app.vendor.lock() = vendor;
        app.test.push_files(&[(TESTS, tests_for(&["rude", "vague", "stale"]))]);
        app
    };
    let mut silent = AppTest::followed();
    *silent.vendor.lock() = "down";
    silent.release("1.0", "2.0", 200);
    [with_vendor("stale").test, with_vendor("down").test, silent.test]
}

#[test]
fn after_a_newer_error_the_status_offers_no_command_for_the_rejected_release() {
    let mut test = deployed_by(APPLICATION);
    let sync = |test: &mut AgentTest| {
        let tip = test.repository.tip(&test.branch).unwrap();
        test.tool_reports(APPLICATION, &json!({"status": of_argo(&[tip.as_str()])}));
        test.deploy();
        test.run_for(120);
    };
    test.set("brief", "rude");
    sync(&mut test);
    sync(&mut test);
    assert!(lines(&test).contains("--accept"), "{}", lines(&test));

    test.set("shop", "store");
    let condition = json!({"type": "ComparisonError", "message": "yaml", "lastTransitionTime": test.clock.now()});
    test.tool_reports(APPLICATION, &json!({"status": {"sync": {"status": "Unknown"}, "conditions": [condition]}}));
    test.run_for(660);
    let lines = lines(&test);
    assert!(lines.contains("has failed to deploy") && !lines.contains("retry") && !lines.contains("polite"), "{lines}");
}

#[test]
fn an_unchanged_case_that_fails_on_both_versions_is_a_warning_until_it_is_corrected() {
    for mut app in [AppTest::followed(), AppTest::in_place("Deployment")] {
        *app.vendor.lock() = "slow";
        // In place, only a check of edited tests shows that the running release fails it too.
        app.test.push_files(&[(TESTS, tests_for(&["rude", "vague", "slow", "other"]))]);
        let commit = app.release("1.0", "2.0", 400);
        let warning = "case \"slow\" guards nothing";
        app.test.assert_result(&commit, "Live(");
        app.test.assert_result(&commit, "guards nothing");
        assert!(lines(&app.test).contains(warning), "{}", lines(&app.test));
        assert_eq!(view(&app.test).health, AgentHealth::Healthy);

        app.test.push_files(&[(TESTS, tests_for(&["rude", "vague", "fresh"]))]);
        assert!(!lines(&app.test).contains(warning), "{}", lines(&app.test));
    }
}

#[test]
fn a_version_that_was_rejected_in_place_is_reverted_under_canaries() {
    let mut app = AppTest::in_place("Deployment");
    app.release("1.0 # by", "rude # by", 60);
    app.release("rude # by", "1.0 # by", 60);
    app.test.push_files(&[(AGENT, with_canaries())]);
    app.release("replicas: 1", "replicas: 0", 120);
    app.release("1.0 # by", "rude # by", 120);
    assert!(!lines(&app.test).contains("in place"), "{}", lines(&app.test));
    assert_eq!(app.test.commits("roll back"), 1, "{}", lines(&app.test));
}

#[test]
fn an_agent_is_not_healthy_while_its_revert_waits_for_a_person() {
    let mut app = AppTest::followed();
    app.test.repository.protect(Some(&app.test.branch));
    app.release("1.0 # by", "rude # by", 200);
    assert_eq!((app.host.requests().len(), view(&app.test).health), (1, AgentHealth::Progressing));
}

#[test]
fn a_commit_that_is_deployed_again_after_a_rollback_of_the_tool_waits_for_its_new_rollout() {
    let mut test = guarded("replicas: 2", STEPS);
    let commit = test.release("brief", "kind", 20);
    test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "brief")).unwrap();
    test.run_for(60);
    test.assert_result(&commit, "Failed");
    test.deploy();
    test.assert_result(&commit, "Pending");
    test.run_looking(400, |test| assert!(!test.result_of(&commit).contains("Failed"), "{}", test.result_of(&commit)));
    test.assert_result(&commit, "Live(");
}

#[test]
fn the_verdict_says_that_staging_has_rejected_the_release() {
    let mut test = super::after::with_rejecting_staging();
    let commit = test.release("brief", "rude", 120);
    test.assert_result(&commit, "Failed(");
    test.assert_result(&commit, "prod/early");
}

#[test]
fn a_refused_switch_to_canaries_is_not_live() {
    let mut app = AppTest::in_place("Deployment");
    let refused = with_canaries().replace("revertPaths: [app]", "revertPaths: [app, other]");
    for (manifest, result) in [(refused, "NotApplied("), (in_place("Deployment", CHECK), "Live(")] {
        app.test.push_files(&[(AGENT, manifest)]);
        let found = app.test.poll(&mut app.test.begin_wait());
        assert!(found.starts_with(result), "{found}");
    }
}

#[test]
fn a_release_of_a_shared_file_is_not_blamed_on_the_commit_with_which_the_app_has_joined() {
    let mut app = AppTest::in_place("Deployment");
    let joined = serin_report::release_result::recent_commits(&app.test.live_agent().unwrap()).remove(0).commit;
    let release = |app: &mut AppTest, suffix| {
        let commit = app.commit(SHARED, suffix);
        app.apply();
        app.report(&commit, 120);
        commit
    };
    let bad = release(&mut app, "-rude");
    assert!(lines(&app.test).contains(&format!("has come with commit {}", bad.short())), "{}", lines(&app.test));
    app.test.assert_result(&joined, "WasLive");
    release(&mut app, "");
    let lines = lines(&app.test);
    assert!(!lines.contains("revert") && !lines.contains("rejected") && !lines.contains("next"), "{lines}");
}

#[test]
fn an_agent_whose_first_pods_fail_needs_a_person_and_fails_no_release() {
    let mut test = installed();
    test.release("1.0.0", "bad", 0);
    test.push_files(&[(AGENT, following("replicas: 1", STEPS))]);
    let commit = test.repository.tip(&test.branch).unwrap();
    test.run_for(700);
    test.assert_git_wait(&commit, Some(serin::cli::exit::ExitStatus::Findings), "");
    assert!(test.result_of_live_release().is_failure(), "{:?}", test.result_of_live_release());
    assert_eq!(test.condition("Released").unwrap()["status"], "Unknown");
}
