//! The rest of a release breaks the stable version.

use AgentHealth::{Degraded, Healthy, Paused};

use super::*;
use crate::telling::Inbox;
use serin_controller::notification::NotificationFilter;

const APPROVAL: &str = "steps: [{setWeight: 0}, {analysis: {templateName: smoke}}, {pause: {duration: 1h}}, {pause: {}}, {setWeight: 100}]";

/// An agent whose pause lasts longer than these tests.
pub(super) fn with_port(steps: &str) -> AgentTest {
    let mut test = installed();
    test.set_mesh("prod", steps.contains("mesh"));
    test.release("host: shop", "host: shop\nport: 8000\ntier: web", 0);
    joined(test, "replicas: 2", &steps.replace("2m", "1h"))
}

/// An empty text is no answer. Returns the number of messages to stable.
pub(super) fn answer(test: &AgentTest, stable: &'static str, candidate: &'static str) -> Arc<AtomicUsize> {
    let questions = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&questions);
    test.metrics.set_answers(Arc::new(move |side, _| match side {
        AgentSide::Candidate => candidate.to_owned(),
        AgentSide::Stable => {
            counted.fetch_add(1, Ordering::Relaxed);
            stable.to_owned()
        }
    }));
    questions
}

#[test]
fn a_candidate_serves_at_once_if_the_service_cuts_stable_off_and_is_promoted_after_its_tests() {
    for (old, new, stable_pods, words) in
        [("8000", "9000", 0, "targets port 9000"), ("web", "api", 1, "no longer selects the stable pods")]
    {
        let mut test = with_port(STEPS);
        let stable = test.templates()[0].clone();
        test.release(old, new, 2);
        assert_eq!(test.serving(), [stable_pods, 2], "{}", test.message());
        test.run_for(10);
        test.assert_status(Degraded, words);
        assert!(test.message().starts_with("step 2"), "{}", test.message());
        assert!(test.published("prod/agent/status.yaml").contains("deliveredWeight: 100"));
        assert_eq!(test.templates()[0], stable);
        test.run_looking(30, |test| assert!(test.serving().iter().sum::<i64>() >= 2));
        assert_eq!((test.health().0, test.message().as_str(), test.serving()), (Healthy, "promoted", [2, 0]));
        let rollout = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        let history =
            test.published(&format!("prod/agent/history/{}.yaml", rollout.text("/status/lastResult/rollout").unwrap()));
        assert!(history.contains("stable could not serve"), "{history}");
    }
}

#[test]
fn routes_send_all_requests_to_the_candidate_if_stable_is_cut_off() {
    for routing in ["{gateway: {parentRefs: [{name: edge}]}}", "{mode: mesh}"] {
        let mut test = with_port(&format!("{STEPS}, trafficRouting: {routing}"));
        test.release("8000\ntier: web", "9000\ntier: api", 24);
        assert!(test.published("prod/agent/status.yaml").contains("deliveredWeight: 100"), "{}", test.message());
        test.run_for(1500);
        assert_eq!((test.health().0, test.message().as_str()), (Healthy, "promoted"));
    }
}

#[test]
fn a_failed_candidate_serves_until_the_revert_or_a_fix_is_deployed() {
    for is_fixed in [false, true] {
        let mut test = with_port(STEPS);
        answer(&test, "hello", "go away");
        test.release("8000", "9000", 300);
        assert_eq!((test.serving(), test.commits("roll back")), ([0, 2], 1), "{}", test.message());
        test.assert_status(Degraded, "the rolled-back candidate keeps serving");
        if is_fixed {
            answer(&test, "hello", "hello");
            test.set("8000", "9000");
            test.set("brief", "kind");
        }
        test.deploy();
        test.follow();
        test.run_looking(60, |test| assert_ne!(test.serving(), [0, 0]));
        assert_eq!((test.health().0, test.serving()), (Healthy, [2, 0]), "{}", test.message());
        assert_eq!(test.pods_of("agent-stable").ends_with("kind"), is_fixed);
    }
}

#[test]
fn an_abort_removes_a_candidate_that_stands_in() {
    let mut test = with_port(STEPS);
    test.release("8000", "9000", 5);
    test.abort_in_cluster();
    assert_eq!(test.serving(), [2, 0]);
    test.assert_status(Degraded, "to end the outage, deploy the previous Service");
}

#[test]
fn an_approval_and_a_freeze_hold_and_the_notification_has_the_command_that_ends_the_outage() {
    for (steps, old, new, command) in [
        (APPROVAL, "8000", "9000", "`serin promote prod/agent`"),
        (APPROVAL, "brief", "kind", "`serin promote prod/agent`"),
        (STEPS, "8000", "9000", "`kubectl scale deployment/agent -n prod --replicas=2`"),
        (STEPS, "brief", "kind", "`kubectl rollout restart deployment/agent -n prod`"),
    ] {
        let mut test = with_port(steps);
        let inbox = Arc::new(Inbox::default());
        test.tell("chat", NotificationFilter::default(), &inbox);
        if steps == STEPS {
            test.write(".serin/freeze", "reason: holidays\n");
        }
        answer(&test, "", "hello");
        test.release(old, new, 0);
        test.run_looking(300, |test| assert_eq!(test.serving()[1], 0));
        test.assert_status(Degraded, command);
        assert!(inbox.attempts.lock().iter().any(|(sent, _)| sent.detail.contains(command)));
        assert_eq!(test.message().starts_with("step 4"), steps == APPROVAL, "{}", test.message());
    }
}

#[test]
fn a_candidate_takes_over_after_its_tests_if_stable_gives_no_answer() {
    let mut test = with_port(STEPS);
    answer(&test, "", "hello");
    test.release("brief", "kind", 18);
    assert_eq!(test.serving(), [2, 0]);
    test.assert_status(Degraded, "stable does not answer test messages (empty answer)");
    test.run_for(12);
    assert_eq!(test.versions(), ["2 bot:1.0.0 kind", "none"], "{}", test.message());
    test.run_for(10);
    assert_eq!(test.health().0, Healthy);
}

#[test]
fn stable_is_asked_once_a_minute_in_a_pause_and_an_outage_of_both_versions_changes_nothing() {
    let mut test = with_port(STEPS);
    let questions = answer(&test, "any answer", "hello");
    test.release("brief", "kind", 630);
    assert_eq!(questions.load(Ordering::Relaxed), 11 + 7, "the analysis has 7 tries");
    answer(&test, "", "");
    test.run_for(600);
    assert_eq!((test.health().0, test.serving()), (Paused, [1, 1]));

    let questions = answer(&test, "", "hello");
    while questions.load(Ordering::Relaxed) == 0 {
        test.run_for(1);
    }
    answer(&test, "hello", "hello");
    test.run_for(120);
    assert_eq!((test.health().0, test.serving()), (Paused, [1, 1]), "one miss is not enough");
    answer(&test, "", "hello");
    test.run_for(75);
    assert_eq!(test.versions(), ["2 bot:1.0.0 kind", "none"], "{}", test.message());
}

#[test]
fn after_a_rollback_to_a_broken_version_the_agent_is_degraded_until_stable_answers() {
    let mut test = with_port(STEPS);
    answer(&test, "", "go away");
    test.release("brief", "rude", 60);
    test.release("rude", "brief", 0);
    test.restart();
    test.run_for(300);
    test.assert_status(Degraded, "`kubectl rollout restart deployment/agent -n prod`");
    let questions = answer(&test, "hello", "hello");
    test.restart_app();
    test.run_for(15);
    assert_eq!(test.health().0, Healthy);
    questions.store(0, Ordering::Relaxed);
    test.run_for(3600);
    assert_eq!(questions.load(Ordering::Relaxed), 0);
}

#[test]
fn a_service_that_fits_neither_version_skips_no_step() {
    let mut test = with_port(STEPS);
    test.release("brief", "kind", 70);
    test.patch(Kind::SERVICE, &json!({"spec": {"ports": [{"port": 80, "targetPort": 1}]}}));
    test.run_for(300);
    test.assert_status(Degraded, "deploy the previous Service, or a template that fits this one");
    assert!(test.message().starts_with("step 4"), "{}", test.message());
}

#[test]
#[ignore = "slow"]
fn a_key_that_is_revoked_during_an_approval_is_noticed_although_the_questions_become_rare() {
    let mut test = with_port(&APPROVAL.replace("1h", "1s"));
    let questions = answer(&test, "hello", "hello");
    test.release("brief", "kind", 3630);
    assert_eq!(questions.load(Ordering::Relaxed), 62);
    test.run_for(3600);
    assert_eq!(questions.load(Ordering::Relaxed), 68);
    answer(&test, "", "hello");
    test.run_for(610);
    test.assert_status(Degraded, "Serin does not skip a manual approval");
}

#[test]
fn stable_pods_with_the_old_port_leave_the_service_while_the_original_has_pods() {
    let mut test = with_port(STEPS);
    test.write(".serin/freeze", "reason: holidays\n");
    test.release("8000", "9000", 10);
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"replicas": 2}}));
    assert_eq!(test.serving(), [0, 0]);
    test.assert_status(Degraded, "the pods of your Deployment serve instead");
    assert_eq!(test.condition("Ready").unwrap()["status"], "True");
    test.remove(&[".serin/freeze"]);
    test.fetch();
    test.run_for(60);
    assert_eq!((test.message().as_str(), test.serving()), ("promoted", [2, 0]));
}

#[test]
fn an_outage_is_announced_although_the_agent_already_has_another_problem() {
    let mut test = with_port(STEPS);
    let inbox = Arc::new(Inbox::default());
    test.tell("chat", NotificationFilter::default(), &inbox);
    test.repository.refuse_changes_of(VALUES);
    test.release("brief", "rude", 120);
    assert_eq!(test.health().0, Degraded);
    answer(&test, "", "");
    test.run_for(610);
    assert!(inbox.attempts.lock().iter().any(|(sent, _)| sent.detail.contains("stable does not answer")));
}
