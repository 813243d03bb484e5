//! Tests that cannot tell the versions apart: one text for all messages, and cases that both fail.

use AgentHealth::{Degraded, Healthy};

use super::app::{AppTest, TESTS, tests_for};
use super::*;

/// An app whose cases have no assertions. The vendor or the worker's image can make it apologize,
/// or lose a block.
fn with_questions(vendor: &'static str) -> AppTest {
    let mut app = AppTest::followed();
    *app.vendor.lock() = vendor;
    let cluster = Arc::clone(&app.test.cluster);
    let vendor = Arc::clone(&app.vendor);
    app.test.metrics.set_answers(Arc::new(move |_, topic| {
        let worker = cluster.live(&key(Kind::DEPLOYMENT, "worker")).unwrap();
        let words = format!("{} {}", vendor.lock(), worker.text("/spec/template/spec/containers/0/image").unwrap());
        if words.contains("sorry") {
            return "Sorry, try again later.".to_owned();
        }
        let block = if words.contains("plain") { "" } else { "<related>more</related>" };
        format!("The {} is an animal. {block}", topic.to_uppercase())
    }));
    let cases = ["ant", "bee", "cat", "dog"].map(|topic| json!({"turns": [{"message": topic}]}));
    let tests = template(&format!("protocol: openai, tests: {}", json!(cases)));
    app.test.push_files(&[(TESTS, tests.replace("initialDelay: 20s, ", ""))]);
    app.test.run_for(30);
    app
}

#[track_caller]
fn assert_held(app: &AppTest, commit: &CommitSha, words: &str) {
    assert!(app.test.message().contains(words), "{}", app.test.message());
    assert_eq!(&app.tip(), commit);
    assert!(!app.test.result_of(commit).starts_with("Live("), "{}", app.test.result_of(commit));
}

#[test]
fn a_test_that_has_never_seen_anything_holds_each_release_for_review() {
    let mut app = with_questions("sorry");
    for (old, new) in [("1.0 # by", "2.0 # by"), ("2.0 # by", "3.0 # by")] {
        let commit = app.release(old, new, 400);
        assert_held(&app, &commit, "the test saw nothing");
        app.approve();
        app.test.assert_result(&commit, "Live(");
    }
}

#[test]
fn a_release_waits_for_the_end_of_an_outage_in_which_both_versions_apologize() {
    let mut app = with_questions("");
    *app.vendor.lock() = "sorry";
    let commit = app.release("1.0 # by", "2.0 # by", 400);
    assert_held(&app, &commit, "unlike the last good release");
    *app.vendor.lock() = "";
    app.test.run_for(1200);
    app.test.assert_result(&commit, "Live(");
}

#[test]
fn an_outage_that_fails_the_assertions_of_both_versions_needs_no_person() {
    let mut app = AppTest::followed();
    *app.vendor.lock() = "rude vague slow";
    let commit = app.release("1.0 # by", "2.0 # by", 400);
    assert_held(&app, &commit, "unlike the last good release");
    *app.vendor.lock() = "";
    app.test.run_for(1200);
    app.test.assert_result(&commit, "Live(");
}

#[test]
fn a_worker_that_makes_each_answer_an_apology_fails_its_release_before_the_promotion() {
    let mut app = with_questions("");
    let commit = app.release("1.0", "sorry", 400);
    app.assert(Degraded, "False", "changed Deployment/worker");
    app.test.assert_result(&commit, "Failed(");
    assert_eq!(app.test.pods_of("agent-stable"), "1 bot:1.0 brief");
}

#[test]
fn one_text_of_a_worker_fails_the_release_check_until_the_worker_is_repaired() {
    let mut app = with_questions("");
    let commit = app.release("1.0 # worker", "sorry # worker", 900);
    app.assert(Degraded, "False", "gives one text to most messages");
    app.test.assert_result(&commit, "Failed(");
    app.release("sorry # worker", "2.0 # worker", 60);
    app.assert(Healthy, "True", "");
}

#[test]
fn a_large_change_by_a_worker_fails_the_wait_until_it_is_repaired_or_accepted() {
    for (old, new) in [("1.0 # worker", "plain # worker"), ("1.0", "plain")] {
        let mut app = with_questions("");
        app.release(old, new, 900);
        app.assert(Healthy, "True", "");
        let result = |app: &AppTest| format!("{:?}", app.test.result_of_live_release());
        assert!(result(&app).starts_with("Failed(\"the responses differ much") && result(&app).contains("related"));
        if old == "1.0" {
            app.test.push_files(&[(TESTS, app.test.in_git(TESTS).replace("dog", "eel"))]);
            app.test.run_for(60);
        } else {
            app.release(new, "2.0 # worker", 60);
        }
        assert!(result(&app).starts_with("Live("), "{}", result(&app));
    }
}

#[test]
fn a_new_case_that_fails_on_both_versions_holds_one_release_for_review() {
    for mut app in [AppTest::followed(), AppTest::in_place("Deployment")] {
        *app.vendor.lock() = "stale";
        app.test.push_files(&[(TESTS, tests_for(&["rude", "vague", "stale"]))]);
        // The check of the edited tests finds that stable fails the case.
        app.test.run_for(60);
        let commit = app.release("1.0 # by", "2.0 # by", 400);
        assert_held(&app, &commit, "new or edited case \"stale\" is failing on both");
        app.approve();
        app.test.assert_result(&commit, "Live(");

        app.test.restart();
        let commit = app.release("2.0 # by", "3.0 # by", 400);
        app.test.assert_result(&commit, "Live(");

        let edited = tests_for(&["rude", "vague", "stale"])
            .replace("stale, assert: [{type: contains", "stale, assert: [{type: icontains");
        app.test.push_files(&[(TESTS, edited)]);
        let commit = app.release("3.0 # by", "4.0 # by", 400);
        assert_held(&app, &commit, "new or edited case \"stale\" is failing on both");
    }
}

#[test]
fn most_cases_that_fail_on_both_versions_hold_one_release_for_review() {
    let mut app = AppTest::followed();
    *app.vendor.lock() = "rude vague";
    let commit = app.release("1.0 # by", "2.0 # by", 400);
    assert_held(&app, &commit, "too few cases can tell the versions apart");
    app.approve();
    let commit = app.release("2.0 # by", "3.0 # by", 400);
    app.test.assert_result(&commit, "Live(");
}
