//! Pods of a candidate that fail after they were ready.

use super::*;
use serin_api::names::{AGENT_LABEL, TRACK_LABEL};

const PAUSES: &str = "[{setWeight: 25}, {pause: {duration: 3m}}, {setWeight: 50}, {pause: {duration: 3m}}]";

/// Matches the pod template of the candidate, and that of stable.
pub(super) const CANDIDATE: &str = r#"/track":"canary""#;
pub(super) const STABLE: &str = r#"/track":"stable""#;

const AUTOMATIC: &str = "    trafficRouting: {mode: replicaWeighted}\n    rollback: {mode: automatic}\n";

/// The manifest of an agent with four pods.
pub(super) fn four_pods(candidate: &str, steps: &str) -> String {
    agent(candidate, steps).replace("replicas: 2", "replicas: 4") + AUTOMATIC
}

impl AgentTest {
    /// An agent that has its four pods. They have these faults.
    pub(super) fn with_pods(steps: &str, faults: &[(&str, Value)]) -> Self {
        let mut test = Self::alone(steps);
        for (template, spec) in faults {
            test.add_pod_fault(template, spec.clone());
        }
        test.write(AGENT, &four_pods("", steps));
        test.run_for(120);
        test
    }

    /// New pods with this text in their template get a fault.
    pub(super) fn add_pod_fault(&self, template: &str, mut spec: Value) {
        spec["templateContains"] = template.into();
        let metadata = json!({"name": format!("fault-{}", self.cluster.revision()), "namespace": "prod"});
        let kind = "PodFault";
        self.create(
            "test",
            json!({"apiVersion": "simulation.serin.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}),
        );
    }

    /// The node has room for this number of pods.
    pub(super) fn set_node_room(&self, pods: u32) {
        let key = ObjectKey::new(Kind::from_api_version("v1", "Node"), "", "node");
        drop(self.cluster.create("test", &Object::bare(&key)));
        self.cluster.edit("test", &key, |node| node.set(&["status", "allocatable", "pods"], pods.to_string())).unwrap();
    }

    pub(super) fn push_agent(&mut self, manifest: &str) {
        self.write(AGENT, manifest);
        self.fetch();
    }

    /// Runs until `is_done`, and returns the seconds that it took.
    #[track_caller]
    pub(super) fn seconds_until(&mut self, is_done: impl Fn(&Self) -> bool) -> i64 {
        for seconds in 0..3600 {
            self.run_for(i64::from(seconds > 0));
            if is_done(self) {
                return seconds;
            }
        }
        panic!("not within an hour: {}", self.message());
    }

    /// The available pods of a Deployment.
    pub(super) fn available(&self, name: &str) -> i64 {
        self.live(Kind::DEPLOYMENT, name).and_then(|it| it.integer("/status/availableReplicas")).unwrap_or(0)
    }

    pub(super) fn last_commit(&self) -> String {
        self.repository.log(&self.branch).remove(0).message.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

fn rollout_with(steps: &str, faults: &[(&str, Value)]) -> AgentTest {
    let mut test = AgentTest::with_pods(steps, faults);
    test.push_agent(&four_pods("2.0.0", steps));
    test
}

#[test]
fn a_candidate_that_fails_again_and_again_is_rolled_back_with_the_cause() {
    for (fault, first_failure, cause) in [
        (
            json!({"failure": "hang", "failsAfter": 75, "downFor": 165}),
            77,
            "runtime was killed by its liveness probe, 2 restarts",
        ),
        (
            json!({"failure": "outOfMemory", "failsAfter": 2}),
            4,
            "runtime has ended with exit code 137 (OOMKilled), 6 restarts",
        ),
        (
            json!({"failure": "flap", "failsAfter": 40, "downFor": 20}),
            42,
            "container runtime has failed its readiness probe",
        ),
    ] {
        let mut test = rollout_with(PAUSES, &[(CANDIDATE, fault)]);
        test.run_for(400);
        test.restart();
        assert_eq!((test.available("agent"), test.health().0), (4, AgentHealth::Degraded), "{:?}", test.health());
        assert!(test.message().starts_with("step 2: "), "{}", test.message());
        assert_eq!(test.view().next.unwrap().what, "rollback, unless the candidate's pods stay ready");
        let seconds = 400 + test.seconds_until(|test| test.commits("roll back") == 1) - first_failure;
        assert!((600..=680).contains(&seconds), "{seconds}");
        assert!(test.last_commit().contains(cause), "{}", test.last_commit());
        test.run_for(30);
        assert!(test.health().0 == AgentHealth::Healthy && test.health().1.contains(cause), "{:?}", test.health());
        assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
        assert_eq!(test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/pods"), None);
    }
}

#[test]
#[ignore = "slow"]
fn without_automatic_rollbacks_an_unstable_candidate_waits_for_a_person() {
    let mut test =
        AgentTest::with_pods(PAUSES, &[(CANDIDATE, json!({"failure": "flap", "failsAfter": 40, "downFor": 5}))]);
    test.push_agent(&four_pods("2.0.0", PAUSES).replace("automatic", "manual"));
    test.run_for(3600);
    assert_eq!((test.commits("roll back"), test.commits("promote")), (0, 0));
    assert_eq!(test.condition("Stalled").unwrap()["reason"], "ProgressDeadlineExceeded");
    assert!(test.message().contains("still unstable after 10m"), "{}", test.message());
}

#[test]
fn an_outage_that_passes_the_deadline_still_counts_after_its_end() {
    let fault = json!({"failure": "flap", "failsAfter": 100, "downFor": 300});
    let mut test = AgentTest::with_pods(PAUSES, &[(CANDIDATE, fault)]);
    test.push_agent(&four_pods("2.0.0", PAUSES).replace("automatic", "manual"));
    test.run_for(850);
    assert_eq!(test.available("agent-canary"), 1);
    assert!(test.message().contains("still unstable after 10m"), "{}", test.message());
}

#[test]
fn one_restart_holds_the_rollout_for_half_of_the_deadline_and_rejects_nothing() {
    let steps = "[{setWeight: 25}, {pause: {duration: 1m}}]";
    let mut test = rollout_with(steps, &[(CANDIDATE, json!({"failure": "crash", "failsAfter": 30, "times": 1}))]);
    test.run_for(200);
    let waiting = "waiting for the pods of the candidate to stay ready for 5m; a pod of the candidate has failed: \
                   container runtime has ended with exit code 1 (Error), 1 restart";
    assert_eq!(test.message(), format!("step 2: pause 1m: {waiting}"));
    let outlook = test.view().outlook();
    assert_eq!(outlook.awaited, "the pods of the candidate to stay ready for 5m");
    assert_eq!(outlook.until, Some(test.clock.now() + SignedDuration::from_secs(134)));
    assert_eq!(test.seconds_until(|test| test.commits("promote") == 1), 134);
}

#[test]
fn restarts_that_serin_has_not_seen_hold_the_promotion() {
    let steps = "[{setWeight: 25}, {pause: {duration: 1m}}]";
    let mut test = rollout_with(steps, &[(CANDIDATE, json!({"failure": "crash", "failsAfter": 100}))]);
    test.run_for(30);
    test.clock.advance(SignedDuration::from_secs(250));
    test.cluster.advance();
    assert_eq!(test.available("agent-canary"), 1);
    test.restart();
    test.run_for(10);
    assert!(test.message().contains("pods of the candidate have failed 2 times"), "{}", test.message());
    test.run_for(1200);
    assert_eq!((test.commits("roll back"), test.commits("promote")), (1, 0));
}

#[test]
fn a_pause_counts_only_the_time_in_which_its_weight_is_delivered() {
    let steps = "[{setWeight: 25}, {pause: {duration: 20m}}]";
    let outage = json!({"failure": "flap", "failsAfter": 60, "downFor": 240, "times": 1});
    let slow = json!({"startsIn": 240});
    let seconds = |steps, faults: &[_]| rollout_with(steps, faults).seconds_until(|test| test.commits("promote") == 1);
    assert_eq!(seconds(steps, &[(CANDIDATE, outage)]), seconds(steps, &[]) + 240);
    assert_eq!(seconds("[{pause: {duration: 1m}}]", &[(CANDIDATE, slow)]), 242 + 60);
}

#[test]
#[ignore = "slow"]
fn a_fault_that_stable_has_too_rejects_no_candidate() {
    for fault in [
        json!({"failure": "flap", "failsAfter": 200, "downFor": 1500, "times": 1}),
        json!({"failure": "crash", "failsAfter": 150, "times": 8}),
    ] {
        let steps = "[{setWeight: 25}, {pause: {duration: 10m}}]";
        let mut test = rollout_with(steps, &[("", fault)]);
        test.run_for(1200);
        assert_eq!((test.commits("roll back"), test.commits("promote")), (0, 0), "{}", test.message());
        test.seconds_until(|test| test.commits("roll back") + test.commits("promote") > 0);
        assert_eq!(test.commits("promote"), 1, "{}", test.last_commit());
    }
}

#[test]
fn short_outages_of_both_versions_reject_no_candidate_that_fails_first() {
    let steps = "[{setWeight: 75}, {pause: {}}]";
    let mut test = rollout_with(steps, &[]);
    let deployments = ["agent-canary", "agent"].map(|name| ObjectKey::new(Kind::DEPLOYMENT, "prod", name));
    test.run_for(60);
    // Stable has one pod, and no room for more.
    test.set_node_room(4);
    for _ in 0..5 {
        test.run_for(350);
        for deployment in &deployments {
            test.cluster.fail_pods(deployment, PodCount::All);
            test.run_for(5);
        }
        deployments.iter().for_each(|deployment| test.cluster.recover_pods(deployment));
    }
    test.run_for(10);
    assert_eq!(test.commits("roll back"), 0);
}

#[test]
fn an_agent_that_crashes_again_and_again_is_not_healthy_in_between() {
    let fault = json!({"failure": "crash", "failsAfter": 90, "times": 6});
    let mut test = AgentTest::with_pods(STEPS, &[("", fault)]);
    test.run_for(100);
    for _ in 0..70 {
        test.run_for(10);
        assert_eq!(test.health().0, AgentHealth::Degraded, "{:?}", test.health());
    }
    test.run_for(200);
    assert_eq!(test.health().0, AgentHealth::Healthy);
}

#[test]
fn one_failing_pod_of_stable_does_not_save_an_unstable_candidate() {
    let mut test = rollout_with(PAUSES, &[(CANDIDATE, json!({"failure": "crash", "failsAfter": 20}))]);
    test.cluster.fail_pods(&ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent"), PodCount::AtMost(1));
    assert!(test.seconds_until(|test| test.commits("roll back") == 1) < 700);
}

#[test]
fn a_candidate_that_loses_its_node_is_not_rejected() {
    let steps = "[{setWeight: 25}, {pause: {duration: 5m}}]";
    let mut test = rollout_with(steps, &[]);
    test.run_for(60);
    // The replacement of an evicted pod finds no node.
    test.set_node_room(3);
    let candidate = ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent-canary");
    test.cluster.edit("drain", &candidate, |live| live.set(&["spec", "replicas"], 0)).unwrap();
    test.cluster.advance();
    test.run_for(1800);
    let cause = "does not count while their node is unreachable, or the cluster has no place for them";
    assert!(test.message().ends_with(cause), "{}", test.message());
    assert!(test.health().0 == AgentHealth::Degraded && test.health().1.contains("cannot be scheduled"));
    test.set_node_room(5);
    assert!((230..260).contains(&test.seconds_until(|test| test.commits("promote") == 1)));
}

/// Adds a pod of the candidate that the simulated Deployment does not know.
fn add_pod(test: &AgentTest, name: &str, status: Value) {
    let metadata = json!({"name": name, "namespace": "prod", "labels": {AGENT_LABEL: "agent", TRACK_LABEL: "canary"}});
    test.create("kubelet", json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata}));
    test.cluster.edit("kubelet", &ObjectKey::new(Kind::POD, "prod", name), |pod| pod.set(&["status"], status)).unwrap();
}

#[test]
fn a_pod_of_an_earlier_candidate_does_not_hold_the_next() {
    let mut test = AgentTest::with_pods(STEPS, &[]);
    let ready = json!({"type": "Ready", "status": "True"});
    add_pod(&test, "left", json!({"conditions": [ready], "containerStatuses": [{"ready": true, "restartCount": 5}]}));
    test.run_for(1);
    test.push_agent(&four_pods("2.0.0", STEPS));
    assert!(test.seconds_until(|test| test.commits("promote") == 1) < 10);
}

#[test]
fn only_evictions_for_its_own_limit_reject_a_candidate() {
    for (why, rollbacks) in [
        ("Pod ephemeral local storage usage exceeds the total limit of containers 10Mi. ", 1),
        ("The node was low on resource: memory. ", 0),
    ] {
        let mut test = rollout_with("[{setWeight: 25}, {pause: {}}]", &[]);
        for number in 0..7 {
            test.run_for(120);
            add_pod(
                &test,
                &format!("evicted-{number}"),
                json!({"phase": "Failed", "reason": "Evicted", "message": why}),
            );
        }
        assert_eq!(test.commits("roll back"), rollbacks);
        assert_eq!(test.last_commit().contains("failed 6 times: a pod was evicted: Pod ephemeral"), rollbacks == 1);
    }
}

#[test]
fn a_healthy_rollout_records_nothing_about_its_pods() {
    let mut test = rollout_with(PAUSES, &[("", json!({"startsIn": 20, "endsIn": 45}))]);
    test.seconds_until(|test| {
        let state = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        let fields = state.at("/status/pods").and_then(Value::as_object).into_iter().flatten();
        // A promotion needs the time of its last progress, to know when it is stuck.
        let expected = (state.text("/status/active/phase") == Some("Promoting")).then_some("standstill");
        assert_eq!(Vec::from_iter(fields.map(|(name, _)| name)), Vec::from_iter(expected));
        test.message() == "promoted"
    });
}

#[test]
fn an_agent_that_has_lost_its_pods_is_degraded_until_one_is_back() {
    let mut test = AgentTest::with_pods(STEPS, &[("", json!({"failure": "hang", "failsAfter": 200, "downFor": 170}))]);
    test.seconds_until(|test| test.available("agent") == 0);
    test.run_for(5);
    assert_eq!(test.health(), (AgentHealth::Degraded, "no pod is ready any more".to_owned()));
    test.run_for(100);
    assert!(test.health().1.contains("container runtime has failed its readiness probe"), "{:?}", test.health());
    test.seconds_until(|test| test.available("agent") == 4);
    // The status follows after a few seconds. Until then, no command says that no pod is ready.
    assert_eq!(test.condition("Ready").unwrap()["status"], "False");
    assert!(!test.view().status.message.contains("no pod is ready"), "{}", test.view().status.message);
    test.run_for(5);
    assert_eq!(test.health().0, AgentHealth::Healthy);
}

#[test]
fn pods_are_polled_while_their_watch_fails() {
    let mut test = rollout_with("[{setWeight: 25}, {pause: {}}]", &[]);
    test.cluster.stop_watching(&Kind::POD);
    test.run_for(30);
    let lists = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&lists);
    test.cluster.inject_faults(Box::new(move |call| {
        counted.fetch_add((call.key.kind == Kind::POD).into(), Ordering::Relaxed);
        ClusterFault::None
    }));
    test.run_for(60);
    assert_eq!(lists.load(Ordering::Relaxed), 6);
}
