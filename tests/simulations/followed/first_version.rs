//! A version that becomes stable without a rollout.

use AgentHealth::{Degraded, Healthy};

use super::*;

#[test]
fn a_first_version_that_fails_keeps_serving_and_is_tested_ever_more_rarely_until_it_passes() {
    let mut test = installed();
    let questions = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&questions);
    test.metrics.set_answers(Arc::new(move |_, _| {
        counted.fetch_add(1, Ordering::Relaxed);
        "go away".to_owned()
    }));
    test.push_files(&[(AGENT, following("replicas: 2", STEPS))]);
    test.run_for(3600);
    test.assert_status(
        Degraded,
        "the first version fails its tests (smoke: 0 of 1 case passed, 1 failed; case \"polite\" failed",
    );
    assert_eq!((test.serving(), questions.load(Ordering::Relaxed)), ([2, 0], 7 * 7), "7 tests with 7 tries");

    test.metrics.set_answers(Arc::new(|_, _| "hello".to_owned()));
    test.restart_app();
    test.run_for(15);
    assert_eq!(test.health().0, Healthy);
    test.metrics.set_answers(Arc::new(|_, _| "go away".to_owned()));
    test.restart();
    test.run_for(7200);
    assert_eq!(test.health().0, Healthy);
}

#[test]
fn a_first_version_whose_tests_cannot_run_serves_but_is_not_live() {
    let mut test = installed();
    let template = test.in_git("prod/smoke.yaml");
    test.remove(&["prod/smoke.yaml"]);
    test.push_files(&[(AGENT, following("replicas: 1", STEPS))]);
    test.run_for(900);
    test.assert_status(Degraded, "RolloutAnalysis \"smoke\" not found");
    assert_eq!(test.serving(), [1, 0]);
    test.assert_verdict("Unknown: Failed(\"the first version could not be tested");

    test.push_files(&[("prod/smoke.yaml", template)]);
    test.run_for(3600);
    test.assert_verdict("True: Live(");
}

#[test]
fn a_rebuilt_namespace_is_degraded_only_by_an_image_that_a_rejected_version_has_brought() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("brief", "rude", 60);
    test.release("1.0.0", "2.0.0", 70);
    test.abort_in_cluster();
    test.rebuild();
    test.run_for(60);
    assert_eq!((test.pods_of("agent-stable").as_str(), test.health().0), ("2 bot:1.0.0 brief", Healthy));

    test.set("1.0.0\nprompt: brief", "2.0.0\nprompt: kind");
    test.rebuild();
    test.run_for(60);
    test.assert_status(Degraded, "stable runs image bot:2.0.0, which rollout");
    assert_eq!(test.serving(), [2, 0]);
}

#[test]
fn an_agent_without_an_analysis_is_not_guarded() {
    let test = guarded("replicas: 1", "steps: [{setWeight: 50}, {pause: {duration: 1m}}]");
    let guarded = test.condition("Guarded").unwrap();
    assert_eq!([&guarded["status"], &guarded["reason"]], ["False", "NoAnalysis"]);
}
