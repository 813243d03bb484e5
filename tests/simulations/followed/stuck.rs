//! A promotion or a rollback that does not get its pods, and other waits that do not end.

use super::wording::view;
use super::*;
use serin::cli::exit::ExitStatus;
use serin_base::ids::Weight;
use serin_controller::reconcile::agent::access::AgentAccess;
use serin_engine::status::details::StatusDetails;
use serin_measure::FinishedConversations;
use serin_measure::MeasurementAccess as _;

pub(super) fn with_deadline(replicas: u32, steps: &str) -> AgentTest {
    let mut test = installed();
    test.set_mesh("prod", steps.contains("mesh"));
    test.push_files(&[(AGENT, following(&format!("replicas: {replicas}"), steps).replace("20s}}", "10m}}"))]);
    test
}

/// Version 2.0.0 is being promoted. The candidate serves, and stable gets no ready pod.
pub(super) fn without_stable_pods(steps: &str) -> AgentTest {
    stuck_with(4, steps)
}

fn stuck_with(replicas: u32, steps: &str) -> AgentTest {
    let mut test = with_deadline(replicas, steps);
    test.release("1.0.0", "2.0.0", 0);
    test.seconds_until(|test| test.message().contains("pause"));
    test.add_pod_fault(r#"/track":"stable""#, json!({"waits": "CreateContainerConfigError"}));
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    test.cluster.fail_pods(&key(Kind::DEPLOYMENT, "agent-stable"), PodCount::All);
    test.run_for(90);
    assert!(test.message().starts_with("promoting"), "{}", test.message());
    test
}

/// A promotion that stands still with pods in both Deployments, a fix that has made room, one that
/// has inherited the pods of an aborted version, and a promotion that is reverted.
pub(super) fn with_each_record() -> [AgentTest; 4] {
    let has = |test: &AgentTest, field: &str| {
        test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at(&format!("/status/pods/{field}")).is_some()
    };
    let mut promoting = with_deadline(4, STEPS);
    promoting.add_pod_fault("bot:2.0.0", json!({"quota": 4}));
    promoting.release("1.0.0", "2.0.0", 0);
    promoting.seconds_until(|test| has(test, "standstill/stablePods"));

    let mut in_quota = without_stable_pods(STEPS);
    in_quota.set_quota(3);
    in_quota.release("2.0.0", "3.0.0", 0);
    in_quota.seconds_until(|test| has(test, "inherited/atMost"));

    let mut aborted = with_deadline(2, STEPS);
    aborted.release("1.0.0", "2.0.0", 90);
    aborted.add_pod_fault("bot:1.0.0", json!({"startsIn": 1_000_000}));
    aborted.cluster.fail_pods(&key(Kind::DEPLOYMENT, "agent-stable"), PodCount::All);
    aborted.run_for(5);
    aborted.request_abort();
    aborted.run_for(70);
    aborted.write(VALUES, &FIRST.replace("1.0.0", "3.0.0"));
    aborted.fetch();
    aborted.deploy();
    aborted.seconds_until(|test| has(test, "inherited/isRejected"));
    [promoting, in_quota, aborted, with_slow_revert().0]
}

pub(super) fn ready(test: &AgentTest) -> i64 {
    test.serving().iter().sum()
}

/// The template revisions of the candidate's pods that a Service reaches.
fn served_by_canary(test: &AgentTest) -> BTreeSet<String> {
    let pods = test.cluster.pods().into_iter().filter(|pod| pod.deployment.name == "agent-canary" && pod.is_available);
    pods.map(|pod| pod.template_revision.to_string()).collect()
}

#[test]
fn a_fix_replaces_a_promotion_that_a_quota_stops_and_no_ready_pod_goes_before_it_serves() {
    let mut test = with_deadline(2, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"quota": 1}));
    test.release("1.0.0", "2.0.0", 400);
    assert!(test.message().starts_with("promoting"), "{}", test.message());
    let before = ready(&test);
    test.release("2.0.0", "3.0.0", 10);
    assert!(test.message().starts_with("step "), "{}", test.message());
    test.run_looking(400, |test| assert!(ready(test) >= before, "{}", test.message()));
    assert_eq!(test.versions(), ["2 bot:3.0.0 brief", "none"], "{}", test.message());
    assert_eq!(test.health().0, AgentHealth::Healthy);
    assert!(test.message().starts_with("promoted"), "{}", test.message());
}

#[test]
fn the_pods_of_a_stuck_promotion_outlast_a_bad_release_which_no_user_reaches() {
    for steps in [STEPS.to_owned(), format!("{STEPS}, trafficRouting: {{mode: mesh}}")] {
        let mut test = without_stable_pods(&steps);
        let before = (ready(&test), served_by_canary(&test));
        test.release("brief", "rude", 0);
        test.run_looking(900, |test| assert_eq!((ready(test), served_by_canary(test)), before, "{}", test.message()));
        // Stable cannot start a control, so a person decides.
        assert!(
            test.in_git(VALUES).contains("rude") && test.message().contains("held for review"),
            "{}",
            test.message()
        );
        test.steer("reject", "/status/active/id");
        test.run_looking(20, |test| assert_eq!((ready(test), served_by_canary(test)), before, "{}", test.message()));
        assert!(test.in_git(VALUES).contains("brief"), "{}", test.message());
        test.deploy();
        test.restart();
        test.run_looking(300, |test| assert_eq!((ready(test), served_by_canary(test)), before, "{}", test.message()));
        // Their copy of the prompt stays too.
        let copies = test.cluster.all_objects().into_iter().filter(|object| object.name().contains("-serin-"));
        assert!(copies.filter_map(|copy| copy.text("/data/PROMPT").map(str::to_owned)).any(|text| text == "brief"));
        if steps.contains("mesh") {
            let route = test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").unwrap();
            assert_eq!(route.integer("/spec/http/0/route/1/weight"), Some(100));
        }

        test.cluster.recover_pods(&key(Kind::DEPLOYMENT, "agent-stable"));
        test.run_for(60);
        test.cluster.recover_pods(&key(Kind::DEPLOYMENT, "agent-stable"));
        test.run_for(120);
        assert!(test.serving()[0] >= 3, "{:?} {}", test.serving(), test.message());
    }
}

#[test]
fn a_promotion_that_gains_pods_is_not_replaced() {
    for (start, quota) in [(45, 99), (90, 99), (30, 5)] {
        let mut test = with_deadline(4, STEPS);
        test.set_quota(quota);
        test.add_pod_fault("bot:2.0.0", json!({"startsIn": start, "endsIn": 30}));
        test.release("1.0.0", "2.0.0", 0);
        test.seconds_until(|test| test.message().starts_with("promoting"));
        test.release("2.0.0", "3.0.0", 0);
        test.seconds_until(|test| test.message().starts_with("step "));
        assert_eq!((test.serving()[0], test.pods_of("agent-stable").as_str()), (4, "4 bot:2.0.0 brief"), "{start}");
    }
}

#[test]
fn one_ready_pod_makes_room_for_a_fix_but_not_for_one_that_requests_more() {
    for (cpu, is_given_up) in [(None, true), (Some("64"), false)] {
        let mut test = without_stable_pods(STEPS);
        let before = ready(&test);
        test.set_quota(before.try_into().unwrap());
        test.release("2.0.0", "3.0.0", 0);
        let path = "/spec/template/spec/containers/0";
        let request = |live: &mut Object| {
            let mut container = live.at(path).unwrap().clone();
            container["resources"] = json!({"requests": {"cpu": cpu.unwrap_or("0")}});
            live.set(&["spec", "template", "spec", "containers"], json!([container]));
        };
        test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), request).unwrap();
        test.run_looking(300, |test| assert!(ready(test) >= before - i64::from(is_given_up), "{}", test.message()));
        let has_started = test.live(Kind::DEPLOYMENT, "agent-canary").unwrap().integer("/status/updatedReplicas");
        assert_eq!(has_started.is_some(), is_given_up, "{}", test.message());
    }
}

#[test]
fn a_wait_that_lasts_degrades_the_agent_and_decides_nothing() {
    let mut test = with_deadline(2, STEPS);
    test.release("1.0.0", "2.0.0", 60);
    test.repository.set_reachable(false);
    test.run_for(9 * 60);
    let reason = |test: &AgentTest| test.condition("RolloutActive").unwrap()["reason"].clone();
    assert_eq!(reason(&test), "RolloutInProgress");
    test.run_for(6 * 60);
    assert_eq!(reason(&test), "ProgressDeadlineExceeded");
    assert!(test.message().contains("no progress for 10m; restore Serin's access to git"), "{}", test.message());
    test.run_for(3600);
    assert_eq!(test.versions(), ["1 bot:1.0.0 brief", "1 bot:2.0.0 brief"]);
    test.repository.set_reachable(true);
    test.run_for(900);
    assert_eq!(test.health().0, AgentHealth::Healthy);
    assert!(test.message().starts_with("promoted"), "{}", test.message());
}

#[test]
fn a_stable_pod_that_stays_unready_gives_its_quota_to_the_candidate() {
    let mut test = with_deadline(3, STEPS);
    test.set_quota(4);
    test.add_pod_fault("bot:1.0.0", json!({"startsIn": 1_000_000}));
    test.cluster.fail_pods(&key(Kind::DEPLOYMENT, "agent-stable"), PodCount::AtMost(1));
    test.release("1.0.0", "2.0.0", 0);
    test.run_looking(600, |test| assert!(ready(test) >= 2, "{}", test.message()));
    assert_eq!(test.versions(), ["3 bot:2.0.0 brief", "none"], "{}", test.message());
}

#[test]
fn releases_while_git_is_down_cause_no_loop_of_fetches() {
    let mut test = with_deadline(2, STEPS);
    test.repository.set_reachable(false);
    test.release("1.0.0", "2.0.0", 20);
    test.release("2.0.0", "3.0.0", 0);
    let mut passes = 0;
    test.run_looking(10, |_| {
        passes += 1;
        assert!(passes < 50);
    });
}

#[test]
fn a_test_in_place_is_aborted_while_git_is_down() {
    let mut test = installed();
    test.release("replicas: 0", "replicas: 2", 0);
    test.push_files(&[(AGENT, app::in_place("Deployment", app::CHECK))]);
    test.add_pod_fault("bot:2.0.0", json!({"startsIn": 1_000_000}));
    test.release("1.0.0", "2.0.0", 10);
    test.repository.set_reachable(false);
    test.restart();
    test.run_for(5);
    test.request_abort();
    test.run_for(10);
    assert!(test.message().contains("aborted"), "{}", test.message());
}

#[test]
fn the_room_of_the_last_ready_pod_goes_to_the_fix_and_not_to_stable() {
    let mut test = with_deadline(2, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"quota": 1, "endsIn": 5}));
    test.release("1.0.0", "2.0.0", 400);
    test.cluster.fail_pods(&key(Kind::DEPLOYMENT, "agent-stable"), PodCount::All);
    test.set_quota(1);
    test.release("2.0.0", "3.0.0", 120);
    assert!(test.pods_of("agent-canary").contains("3.0.0") && test.serving() == [0, 1], "{}", test.message());
}

#[test]
fn the_rollback_of_a_bad_release_ends_in_a_quota_once_stable_can_start_pods() {
    let mut test = with_deadline(4, STEPS);
    test.set_quota(5);
    test.release("1.0.0", "2.0.0", 0);
    test.seconds_until(|test| test.message().contains("pause"));
    test.add_pod_fault(r#"/track":"stable""#, json!({"startsIn": 200}));
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    test.release("brief", "rude", 0);
    test.seconds_until(|test| test.message().contains("pods of an earlier candidate"));
    test.run_looking(1800, |test| assert!(ready(test) >= 2, "{}", test.message()));
    assert_eq!(test.versions(), ["4 bot:2.0.0 brief", "none"], "{}", test.message());
}

#[test]
fn a_release_after_a_promotion_by_hand_is_not_called_a_revert() {
    let mut test = with_deadline(2, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"quota": 1}));
    test.release("1.0.0", "2.0.0", 30);
    test.steer("promote", "/status/active/id");
    test.seconds_until(|test| test.message().starts_with("promoting"));
    test.release("2.0.0", "3.0.0", 0);
    test.run_looking(600, |test| {
        assert!(!test.message().contains("reverted") && ready(test) > 0, "{}", test.message());
    });
    assert_eq!(test.versions(), ["2 bot:3.0.0 brief", "none"], "{}", test.message());
}

#[test]
fn the_tests_of_a_candidate_reach_no_inherited_pod() {
    for steps in [STEPS.to_owned(), format!("{STEPS}, trafficRouting: {{mode: mesh}}")] {
        let mut test = without_stable_pods(&steps);
        test.release("brief", "rude", 0);
        test.seconds_until(|test| test.message().starts_with("step 2"));
        let agent = AgentKey::new("prod", "agent");
        let access =
            AgentAccess { cluster: &*test.cluster, agent: &agent, finished: &FinishedConversations::default() };
        let tested = access.pods(AgentSide::Candidate).now_or_never().unwrap().unwrap();
        assert!(tested.len() == 1 && !served_by_canary(&test).is_empty(), "{steps}: {}", tested.len());
    }
}

/// A promotion is reverted, and new pods of the previous version cannot start. Returns the revert.
fn with_stuck_revert() -> (AgentTest, CommitSha) {
    let mut test = with_deadline(4, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"startsIn": 20}));
    test.release("1.0.0", "2.0.0", 0);
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    test.add_pod_fault("bot:1.0.0", json!({"waits": "CreateContainerConfigError"}));
    let revert = test.release("2.0.0", "1.0.0", 40);
    assert!(test.message().contains("its promotion was reverted"), "{}", test.message());
    (test, revert)
}

#[test]
fn the_status_says_that_stable_still_has_a_pod_of_the_reverted_version() {
    let (mut test, _) = with_stuck_revert();
    let pods = test.cluster.pods();
    let reverted = &pods.iter().find(|pod| pod.deployment.name == "agent-canary").unwrap().version_digest;
    let left = pods.iter().filter(|pod| pod.deployment.name == "agent-stable" && pod.version_digest == *reverted);
    assert_eq!(left.count(), 1, "{pods:?}");
    let warning = "stable still has 1 pod from before its last update, which may run another version";
    let view = view(&test);
    assert_eq!(view.status.details.warnings, [warning]);
    assert!(view.next.unwrap().what.starts_with("the rollback ends when stable gets its pods"));
    test.run_for(70);
    assert!(test.published("prod/agent/status.yaml").contains("stable still has 1 pod"));

    test.release("1.0.0", "3.0.0", 900);
    assert!(!test.published("prod/agent/status.yaml").contains("stable still has"));
}

#[test]
fn a_revert_whose_pods_do_not_start_is_not_reported_as_live() {
    for (seconds, is_rolling_back) in [(0, true), (70, false)] {
        let (mut test, revert) = with_stuck_revert();
        test.run_for(seconds);
        assert_eq!(test.message().contains("rolling back"), is_rolling_back, "{}", test.message());
        test.release("1.0.0", "3.0.0", 900);
        test.assert_git_wait(&revert, Some(ExitStatus::Replaced), "replaced");
        assert_eq!(test.versions(), ["4 bot:3.0.0 brief", "none"], "{}", test.message());
    }
}

#[test]
fn a_rollback_that_does_not_need_the_failing_stable_pod_is_not_reported_as_blocked() {
    let mut test = with_deadline(4, &format!("{STEPS}, trafficRouting: {{mode: mesh}}"));
    test.release("1.0.0", "2.0.0", 0);
    test.seconds_until(|test| test.message().contains("pause"));
    test.add_pod_fault("bot:1.0.0", json!({"waits": "CreateContainerConfigError"}));
    test.cluster.fail_pods(&key(Kind::DEPLOYMENT, "agent-stable"), PodCount::AtMost(1));
    test.seconds_until(|test| test.condition("PodsReady").is_some());
    test.release("2.0.0", "1.0.0", 0);
    let mut announced = BTreeSet::new();
    test.run_looking(60, |test| {
        if test.message().starts_with("rolling back") {
            announced.extend(view(test).next.map(|next| next.what));
        }
    });
    assert_eq!(Vec::from_iter(announced), ["the candidate's pods are deleted"]);
}

/// A promotion is reverted while pods of stable already serve its version.
fn with_slow_revert() -> (AgentTest, CommitSha) {
    let mut test = with_deadline(4, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"startsIn": 20}));
    test.release("1.0.0", "2.0.0", 0);
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    test.run_for(25);
    test.add_pod_fault("bot:1.0.0", json!({"startsIn": 20}));
    let revert = test.release("2.0.0", "1.0.0", 10);
    assert!(test.message().starts_with("rolling back: its promotion was reverted"), "{}", test.message());
    (test, revert)
}

/// Stable has pods with the version of the candidate, and the delivered weight includes them.
pub(super) fn assert_weight_counts_stable_pods(test: &AgentTest) {
    let pods = test.cluster.pods();
    let version = &pods.iter().find(|pod| pod.deployment.name == "agent-canary").unwrap().version_digest;
    let available = pods.iter().filter(|pod| pod.is_available && pod.deployment.name.starts_with("agent-"));
    let (reverted, restored): (Vec<_>, Vec<_>) = available.partition(|pod| pod.version_digest == *version);
    assert!(reverted.iter().any(|pod| pod.deployment.name == "agent-stable"), "{pods:?}");
    let share = Weight::from_pods(reverted.len().try_into().unwrap(), restored.len().try_into().unwrap());
    assert_eq!(view(test).status.rollout.unwrap().delivered_weight, share, "{pods:?}");
}

/// How many versions the available pods of stable run.
fn versions_in_stable(test: &AgentTest) -> usize {
    let pods = test.cluster.pods();
    let of_stable = pods.iter().filter(|pod| pod.is_available && pod.deployment.name == "agent-stable");
    of_stable.map(|pod| &pod.version_digest).collect::<BTreeSet<_>>().len()
}

#[test]
fn stable_pods_of_a_reverted_promotion_do_not_count_as_the_stable_version() {
    let status = |test: &AgentTest| view(test).status;
    let (mut test, _) = with_slow_revert();
    assert_weight_counts_stable_pods(&test);

    test.seconds_until(|test| status(test).rollout.is_none());
    test.run_for(4);
    assert_eq!(versions_in_stable(&test), 2);
    assert!(status(&test).details.old_stable_pods.is_some());

    test.run_for(120);
    assert_eq!(test.versions(), ["4 bot:1.0.0 brief", "none"]);
    assert_eq!(status(&test).details.old_stable_pods, None);
}

#[test]
fn a_revert_is_not_released_while_pods_of_the_reverted_version_serve() {
    let (mut test, _) = with_slow_revert();
    test.run_looking(120, |test| {
        let is_released = test.condition("Released").unwrap()["status"] == "True";
        assert!(!is_released || versions_in_stable(test) == 1, "{}", test.message());
    });
    assert_eq!(test.condition("Released").unwrap()["status"], "True");
}

#[test]
fn the_warning_of_reverted_pods_lasts_into_the_next_rollout_and_does_not_return_with_a_restart() {
    let old_pods = |test: &AgentTest| StatusDetails::read(&test.live_agent().unwrap()).old_stable_pods;
    let with_revert = || {
        let mut test = with_deadline(4, STEPS);
        test.release("1.0.0", "2.0.0", 900);
        test.add_pod_fault("bot:1.0.0", json!({"startsIn": 40}));
        let revert = test.release("2.0.0", "1.0.0", 10);
        assert!(old_pods(&test).is_some(), "{}", test.message());
        (test, revert)
    };
    let (mut test, revert) = with_revert();
    test.release("1.0.0", "3.0.0", 15);
    assert!(test.message().starts_with("step") && old_pods(&test).is_some(), "{}", test.message());
    test.run_for(900);
    test.assert_git_wait(&revert, Some(ExitStatus::Replaced), "replaced");

    let (mut test, revert) = with_revert();
    test.run_for(300);
    test.restart_app();
    let mut has_restarted = false;
    test.run_looking(30, |test| {
        let stable = test.live(Kind::DEPLOYMENT, "agent-stable").unwrap();
        has_restarted |= stable.integer("/status/replicas") > stable.integer("/status/updatedReplicas");
        assert_eq!(old_pods(test), None);
    });
    assert!(has_restarted);
    test.release("1.0.0", "3.0.0", 900);
    test.assert_git_wait(&revert, Some(ExitStatus::Ok), "live");
}

#[test]
fn a_revert_whose_pods_are_still_starting_is_not_reported_as_live() {
    let (mut test, revert) = with_slow_revert();
    test.seconds_until(|test| !test.message().starts_with("rolling back"));
    test.run_for(4);
    assert_eq!(versions_in_stable(&test), 2);
    test.release("1.0.0", "3.0.0", 900);
    test.assert_git_wait(&revert, Some(ExitStatus::Replaced), "replaced");
}

#[test]
fn a_release_that_is_reverted_during_its_promotion_is_not_reported_as_live() {
    let mut test = with_deadline(4, STEPS);
    test.add_pod_fault("bot:2.0.0", json!({"startsIn": 20}));
    let release = test.release("1.0.0", "2.0.0", 0);
    test.seconds_until(|test| test.pods_of("agent-stable").contains("2.0.0"));
    let revert = test.release("2.0.0", "1.0.0", 300);
    test.assert_git_wait(&release, Some(ExitStatus::Findings), "rolled back");
    test.assert_git_wait(&revert, Some(ExitStatus::Ok), "live");

    // After the end of a promotion, a revert is a release of its own.
    let release = test.release("1.0.0", "3.0.0", 900);
    test.release("3.0.0", "1.0.0", 900);
    test.assert_git_wait(&release, Some(ExitStatus::Ok), "was live");
}

#[test]
fn the_status_says_while_the_candidate_has_inherited_pods() {
    let mut test = without_stable_pods(STEPS);
    test.release("2.0.0", "3.0.0", 0);
    test.seconds_until(|test| test.message().contains("pods of an earlier candidate serve"));
    assert!(view(&test).status.details.has_inherited_pods);
    test.run_for(900);
    assert!(!test.published("prod/agent/status.yaml").contains("hasInheritedPods"));
}

#[test]
fn a_step_that_will_be_skipped_is_not_announced() {
    let mut test = with_deadline(4, STEPS);
    let next = |test: &AgentTest| view(test).next.unwrap().what;
    test.release("1.0.0", "2.0.0", 0);
    test.seconds_until(|test| test.message().starts_with("step 2"));
    assert_eq!(next(&test), "step 3: setWeight 50");
    test.steer("promote-after-tests", "/status/active/id");
    test.run_for(5);
    assert!(test.message().starts_with("step 2"), "{}", test.message());
    assert_eq!(next(&test), "promotion");
}

#[test]
fn the_last_ready_pod_makes_no_room_for_a_fix() {
    let mut test = stuck_with(2, STEPS);
    assert_eq!(ready(&test), 1);
    test.set_quota(1);
    test.release("2.0.0", "3.0.0", 0);
    test.run_looking(300, |test| assert_eq!(ready(test), 1, "{}", test.message()));
}
