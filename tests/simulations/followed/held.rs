//! Releases that are held, because nothing proves them broken.

use super::floating_tags::set_fault;
use super::outside::{OutsideFault, Surroundings, write_key};
use super::*;
use crate::telling::Inbox;
use serin_controller::notification::NotificationFilter;
use serin_io::clock::Clock as _;

const PROMOTED: [&str; 2] = ["2 bot:2.0.0 brief", "none"];

/// With the default progress deadline.
fn app() -> (Surroundings, AgentTest) {
    let (surroundings, mut test) = Surroundings::with_app("replicas: 2", STEPS);
    test.push_files(&[(AGENT, test.in_git(AGENT).replace("progress-deadline: 20s", "progress-deadline: 10m"))]);
    (surroundings, test)
}

impl AgentTest {
    fn last_outcome(&self) -> String {
        let recorded = self.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        let last = recorded.at("/status/releases").unwrap().as_array().unwrap().last().unwrap();
        last["outcome"].as_str().unwrap().to_owned()
    }

    fn stable_pods(&self) -> Vec<String> {
        self.cluster
            .pods()
            .into_iter()
            .filter(|pod| pod.deployment.name == "agent-stable")
            .map(|pod| pod.name)
            .collect()
    }
}

#[test]
#[ignore = "slow"]
fn a_good_release_is_held_during_an_outside_fault_and_goes_live_when_it_ends() {
    let faults = [
        (OutsideFault::Registry, "cannot pull image bot:2.0.0: dial tcp"),
        (OutsideFault::Webhook, "failed calling webhook"),
        (OutsideFault::Policy, "stable cannot start working pods"),
        (OutsideFault::FullNodes, "cannot be scheduled"),
        (OutsideFault::Database, "stable cannot start working pods"),
        (OutsideFault::MistypedSecret, "stable cannot start working pods"),
        (OutsideFault::Vendor, "neither version answers"),
    ];
    for (fault, words) in faults {
        let (mut outside, mut test) = app();
        let inbox = Arc::new(Inbox::default());
        test.tell("chat", NotificationFilter::default(), &inbox);
        outside.begin(&mut test, fault);
        let commit = test.release("1.0.0", "2.0.0", 0);
        outside.run_for(&mut test, 330);
        test.assert_status(AgentHealth::Progressing, words);
        test.assert_result(&commit, "Pending(\"held: ");
        assert_eq!((test.serving()[1], test.last_outcome().as_str()), (0, "held"), "{fault:?}");
        let is_told = inbox.attempts.lock().iter().any(|(told, _)| told.detail.contains("held: "));
        assert!(is_told, "{fault:?}");

        // The deadline counts from the start of the hold. A control can take minutes to fail.
        let recorded = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        let since: jiff::Timestamp = recorded.text("/status/pods/hold/since").unwrap().parse().unwrap();
        let left = 600 - test.clock.now().duration_since(since).as_secs();
        outside.run_for(&mut test, left - 10);
        test.assert_status(AgentHealth::Progressing, words);
        outside.run_for(&mut test, 20);
        test.assert_status(AgentHealth::Degraded, words);
        test.assert_result(&commit, "Pending(\"held: ");

        outside.end(&mut test, fault);
        outside.run_for(&mut test, 900);
        assert_eq!(test.versions(), PROMOTED, "{fault:?}: {}", test.message());
        assert_eq!((test.commits("roll back"), test.health().0), (0, AgentHealth::Healthy), "{fault:?}");
    }
}

#[test]
fn a_broken_release_is_reverted_after_a_control_that_gets_no_traffic() {
    // A tag that does not exist and a crash have two minutes. A pod that is not ready has ten.
    for (tag, seconds) in [("rude", 35), ("missing", 145), ("crash", 145), ("bad", 625)] {
        let (_, mut test) = app();
        test.release("1.0.0", tag, 0);
        let mut had_control = false;
        test.run_looking(seconds, |test| {
            had_control |= test.pods_of("agent-canary") == "1 bot:1.0.0 brief";
            assert!(had_control || test.commits("roll back") == 0);
            assert_eq!(test.serving(), [2, 0]);
        });
        assert_eq!(test.commits("roll back"), 1, "{tag}: {}", test.message());
    }
}

#[test]
fn a_fault_that_ends_just_before_the_control_reverts_nothing() {
    for (fault, seconds) in
        [(OutsideFault::Database, 100), (OutsideFault::Policy, 100), (OutsideFault::MistypedSecret, 10)]
    {
        let (mut outside, mut test) = app();
        outside.begin(&mut test, fault);
        test.release("1.0.0", "2.0.0", 0);
        outside.run_for(&mut test, seconds);
        outside.end(&mut test, fault);
        outside.run_for(&mut test, 900);
        assert_eq!((test.versions(), test.commits("roll back")), (PROMOTED.map(str::to_owned), 0), "{fault:?}");
    }
}

#[test]
fn a_crash_during_an_outage_of_the_vendor_is_no_proof() {
    let (mut outside, mut test) = app();
    outside.begin(&mut test, OutsideFault::Vendor);
    test.release("1.0.0", "crash", 400);
    assert_eq!(test.commits("roll back"), 0, "{}", test.message());
    outside.end(&mut test, OutsideFault::Vendor);
    test.seconds_until(|test| test.commits("roll back") == 1);
}

#[test]
fn a_pod_that_waits_for_a_volume_is_held_and_degrades_the_agent_after_the_deadline() {
    let (_, mut test) = app();
    set_fault(&test, "volume", &json!({"templateContains": "bot:2.0.0", "waits": "ContainerCreating"}));
    test.release("1.0.0", "2.0.0", 330);
    assert!(test.message().contains("held: ") && test.message().contains("a volume"), "{}", test.message());
    test.run_for(400);
    test.assert_status(AgentHealth::Degraded, "a volume");
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn the_status_names_the_next_step_for_pods_that_fail() {
    let (_, mut test) = app();
    set_fault(&test, "deleted", &json!({"waits": "ErrImagePull"}));
    test.release("brief", "kind", 900);
    let lines = crate::advice::first_lines(&test.view(), test.clock.now());
    assert_eq!(lines.matches("run `kubectl describe pod`").count(), 1, "{lines}");
}

#[test]
fn an_image_of_stable_that_the_registry_has_deleted_is_no_evidence_against_a_prompt() {
    let (_, mut test) = app();
    set_fault(&test, "deleted", &json!({"waits": "ErrImagePull"}));
    let commit = test.release("brief", "kind", 900);
    test.assert_result(&commit, "Pending(\"held: pods of the candidate cannot pull image bot:1.0.0");
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn a_person_decides_if_the_control_cannot_run() {
    let (_, mut test) = app();
    set_fault(&test, "deleted", &json!({"templateContains": "bot:1.0.0", "waits": "ErrImagePull"}));
    let commit = test.release("1.0.0", "rude", 200);
    test.assert_result(&commit, "held for review: the candidate has failed");
    assert!(test.result_of(&commit).starts_with("Held") && test.message().contains("run `serin abort`"));
    assert_eq!((test.commits("roll back"), test.serving()), (0, [2, 0]));

    test.steer("reject", "/status/active/id");
    test.run_for(60);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
fn the_control_takes_the_room_of_the_candidate() {
    let (_, mut test) = app();
    test.set_node_room(3);
    test.release("1.0.0", "rude", 35);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
fn a_newer_release_replaces_a_held_one() {
    let (mut outside, mut test) = app();
    outside.begin(&mut test, OutsideFault::MistypedSecret);
    test.release("1.0.0", "1.5.0", 0);
    outside.run_for(&mut test, 100);
    outside.end(&mut test, OutsideFault::MistypedSecret);
    test.release("1.5.0", "2.0.0", 0);
    outside.run_for(&mut test, 400);
    assert_eq!((test.versions(), test.commits("roll back")), (PROMOTED.map(str::to_owned), 0));
}

#[test]
fn a_dead_watch_fails_no_pod_that_has_become_ready() {
    let (mut outside, mut test) = app();
    set_fault(&test, "late-tag", &json!({"templateContains": "2.0.0", "waits": "ErrImagePull"}));
    test.release("1.0.0", "2.0.0", 20);
    outside.begin(&mut test, OutsideFault::DeadWatches);
    test.cluster.end_pod_fault(&key(Kind::from_api_version("simulation.serin.dev/v1alpha1", "PodFault"), "late-tag"));
    test.run_looking(150, |test| assert_eq!(test.pods_of("agent-canary"), "1 bot:2.0.0 brief"));
    outside.end(&mut test, OutsideFault::DeadWatches);
    test.run_for(400);
    assert_eq!((test.versions(), test.started_rollouts()), (PROMOTED.map(str::to_owned), 1));
}

#[test]
fn a_jump_of_the_clock_is_no_time_for_a_deadline() {
    let (mut outside, mut test) = app();
    test.release("1.0.0", "bad", 60);
    outside.begin(&mut test, OutsideFault::ClockJump);
    test.run_looking(500, |test| assert_eq!(test.pods_of("agent-canary"), "1 bot:bad brief"));
    test.run_for(100);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
fn the_deadline_of_a_missing_tag_counts_from_its_error() {
    let (mut outside, mut test) = app();
    outside.begin(&mut test, OutsideFault::FullNodes);
    test.release("1.0.0", "missing", 900);
    outside.end(&mut test, OutsideFault::FullNodes);
    test.run_looking(110, |test| assert_eq!(test.pods_of("agent-canary"), "1 bot:missing brief"));
    test.run_for(40);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
}

#[test]
fn a_restart_with_a_mistyped_key_replaces_no_working_pod() {
    let (mut outside, mut test) = app();
    let pods = test.stable_pods();
    outside.begin(&mut test, OutsideFault::MistypedSecret);
    test.restart_app();
    outside.run_for(&mut test, 300);
    assert_eq!((test.stable_pods(), test.serving()), (pods.clone(), [2, 0]));
    test.assert_status(AgentHealth::Progressing, "held: a new pod fails since Secret keys has changed");
    assert!(format!("{:?}", test.result_of_live_release()).starts_with("Pending(\"held: "));
    outside.run_for(&mut test, 600);
    test.assert_status(AgentHealth::Degraded, "Secret keys");

    outside.end(&mut test, OutsideFault::MistypedSecret);
    outside.run_for(&mut test, 40);
    assert!(test.stable_pods().iter().all(|pod| !pods.contains(pod)), "{}", test.message());
    assert_eq!((test.health().0, test.pods_of("agent-canary").as_str()), (AgentHealth::Healthy, "none"));
}

#[test]
fn stable_restarts_at_once_if_it_gives_no_answers_or_no_secret_has_changed() {
    for is_revoked in [false, true] {
        let (mut outside, mut test) = app();
        let pods = test.stable_pods();
        if is_revoked {
            write_key(&test);
            outside.begin(&mut test, OutsideFault::Vendor);
        }
        test.restart_app();
        test.run_looking(12, |test| assert!(is_revoked || test.pods_of("agent-canary") == "none"));
        assert!(test.stable_pods().iter().any(|pod| !pods.contains(pod)), "{is_revoked}: {}", test.message());
    }
}

#[test]
fn an_outage_of_the_vendor_does_not_release_a_restart_whose_control_has_failed() {
    let (mut outside, mut test) = app();
    let pods = test.stable_pods();
    outside.begin(&mut test, OutsideFault::MistypedSecret);
    test.restart_app();
    outside.run_for(&mut test, 200);
    outside.begin(&mut test, OutsideFault::Vendor);
    outside.run_for(&mut test, 600);
    assert_eq!(test.stable_pods(), pods, "{}", test.message());

    outside.end(&mut test, OutsideFault::Vendor);
    outside.end(&mut test, OutsideFault::MistypedSecret);
    outside.run_for(&mut test, 60);
    assert!(test.stable_pods().iter().all(|pod| !pods.contains(pod)), "{}", test.message());
}

#[test]
fn a_restart_during_a_rollout_reaches_stable_only_with_a_key_that_works() {
    for is_mistyped in [false, true] {
        let (mut outside, mut test) = app();
        test.release("1.0.0", "2.0.0", 60);
        assert_eq!(test.serving(), [1, 1]);
        let restart = |test: &AgentTest| test.templates()[0]["metadata"]["annotations"]["serin.dev/restart"].clone();
        if is_mistyped {
            outside.begin(&mut test, OutsideFault::MistypedSecret);
        } else {
            write_key(&test);
        }
        test.restart_app();
        outside.run_for(&mut test, 40);
        assert_eq!(restart(&test).is_null(), is_mistyped, "{}", test.message());
        outside.run_for(&mut test, 600);
        assert_eq!(test.versions()[0].contains("2.0.0"), !is_mistyped, "{}", test.message());
        assert_eq!(test.commits("roll back"), 0);
    }
}

#[test]
fn a_secret_that_changes_after_the_tests_is_tested_before_the_promotion() {
    for is_mistyped in [false, true] {
        let (mut outside, mut test) = app();
        let commit = test.release("1.0.0", "2.0.0", 60);
        assert_eq!(test.serving(), [1, 1]);
        if is_mistyped {
            outside.begin(&mut test, OutsideFault::MistypedSecret);
            outside.run_for(&mut test, 900);
            assert!(test.versions()[0].contains("1.0.0"), "{}", test.message());
            test.assert_result(&commit, "Secret keys has changed");
            outside.end(&mut test, OutsideFault::MistypedSecret);
            outside.run_for(&mut test, 900);
        } else {
            // A Secret that changes all the time does not keep the release from its end.
            for _ in 0..15 {
                write_key(&test);
                test.run_for(60);
            }
        }
        test.assert_result(&commit, "Live(");
        assert_eq!(test.commits("roll back"), 0);
    }
}

/// An app at half of the traffic, whose required case fails on both versions.
fn held_for_review() -> (AgentTest, CommitSha) {
    let steps = "steps: [{setWeight: 50}, {analysis: {templateName: smoke}}, {setWeight: 100}]";
    let (_, mut test) = Surroundings::with_app("replicas: 2", steps);
    let cases = "protocol: openai, tests: [{description: polite, turns: [{message: hi}]}, \
                 {description: refunds, required: true, turns: [{message: refund, assert: [{type: contains, value: days}]}]}]";
    test.metrics.set_answers(Arc::new(|_, message| if message == "hi" { "hello" } else { "I cannot say." }.to_owned()));
    test.write("prod/smoke.yaml", &template(cases));
    let commit = test.release("1.0.0", "2.0.0", 120);
    (test, commit)
}

fn approve(test: &AgentTest) {
    let id = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text("/status/active/id").unwrap().to_owned();
    test.write(
        AGENT,
        &test.in_git(AGENT).replace("annotations: {", &format!("annotations: {{serin.dev/resume: {id}@2, ")),
    );
}

#[test]
fn a_release_that_is_held_for_review_has_no_traffic_until_a_person_approves_it() {
    let (mut test, commit) = held_for_review();
    test.assert_status(AgentHealth::Paused, "held for review: ");
    assert!(test.result_of(&commit).starts_with("Held") && test.result_of(&commit).contains("serin resume"));
    let writes = test.cluster.write_log().len();
    test.run_for(30);
    assert_eq!((test.serving(), test.last_outcome().as_str()), ([2, 0], "held"));
    assert!(test.cluster.write_log().len() <= writes + 1);

    approve(&test);
    test.fetch();
    test.run_for(300);
    assert_eq!(test.versions(), PROMOTED, "{}", test.message());
}

#[test]
fn an_approval_does_not_cover_tests_that_were_edited_after_the_result() {
    let (mut test, commit) = held_for_review();
    approve(&test);
    test.write("prod/smoke.yaml", &test.in_git("prod/smoke.yaml").replace("value: days", "value: weeks"));
    test.fetch();
    test.run_for(300);
    test.assert_result(&commit, "weeks");
    assert_eq!((test.serving(), test.versions()[0].as_str()), ([2, 0], "2 bot:1.0.0 brief"));
}

pub(super) fn with_each_record() -> [AgentTest; 5] {
    let (mut outside, mut mistyped) = app();
    outside.begin(&mut mistyped, OutsideFault::MistypedSecret);
    mistyped.restart_app();
    outside.run_for(&mut mistyped, 200);
    let (_, mut blocked) = app();
    set_fault(&blocked, "deleted", &json!({"templateContains": "bot:1.0.0", "waits": "ErrImagePull"}));
    blocked.release("1.0.0", "rude", 60);
    let (_, mut broken) = app();
    broken.release("1.0.0", "missing", 10);
    let (_, mut retried) = app();
    retried.release("1.0.0", "crash", 0);
    retried.seconds_until(|test| test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/pods/retries").is_some());
    [mistyped, blocked, broken, retried, held_for_review().0]
}
