//! Writes to the workloads of an agent fail or are refused.

use super::*;
use serin_api::names::CANARY;
use serin_report::RolloutOutcome;

const HALF: &str = "[{setWeight: 50}, {pause: {}}]";

/// The manifest of an agent that is rolled back when its candidate has failed for ten seconds.
fn automatic(candidate: &str) -> String {
    agent(candidate, HALF)
        .replace("  namespace: prod\n", "  namespace: prod\n  annotations: {serin.dev/progress-deadline: 10s}\n")
        .replace(
            "  rollout:\n",
            "  rollout:\n    trafficRouting: {mode: replicaWeighted}\n    rollback: {mode: automatic}\n",
        )
}

impl AgentTest {
    /// The candidate 2.0.0 has half of the traffic.
    fn at_half() -> Self {
        let mut test = Self::new(HALF);
        test.write(AGENT, &automatic(""));
        test.run_for(20);
        test.write(AGENT, &automatic("2.0.0"));
        test.fetch();
        test.run_for(60);
        assert!(test.message().starts_with("step 2: pause until resumed"), "{}", test.message());
        test
    }

    pub(super) fn fail_candidate(&self) {
        self.cluster.fail_pods(&ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent-canary"), PodCount::All);
    }

    fn candidate_pods(&self) -> usize {
        self.cluster.pods().iter().filter(|pod| pod.track.as_deref() == Some(CANARY)).count()
    }

    /// The first call for a Deployment that matches gets the status 429.
    fn fail_once(&self, is_hit: impl Fn(Verb, &str) -> bool + Send + 'static) {
        let mut is_over = false;
        self.cluster.inject_faults(Box::new(move |call| {
            if is_over || call.key.kind != Kind::DEPLOYMENT || !is_hit(call.verb, &call.key.name) {
                return ClusterFault::None;
            }
            is_over = true;
            ClusterFault::FailBefore(ClusterError::TooManyRequests { retry_after: None })
        }));
    }

    /// The events and the outcome in the history of the last rollout.
    fn history(&self) -> (Vec<String>, Option<RolloutOutcome>) {
        let history = self.controller.status.cache.history(&AgentKey::new("prod", "agent")).unwrap();
        (history.events.into_iter().map(|event| event.reason).collect(), history.outcome)
    }
}

#[test]
fn a_rollback_is_reported_once_although_its_first_write_has_failed() {
    for is_reverted in [true, false] {
        let mut test = AgentTest::at_half();
        if is_reverted {
            test.fail_once(|verb, name| matches!(verb, Verb::Apply(..)) && name == "agent");
            test.write(AGENT, &automatic(""));
            test.fetch();
        } else {
            test.fail_once(|verb, _| verb == Verb::Delete);
            test.fail_candidate();
        }
        test.run_for(60);
        assert_eq!(test.candidate_pods(), 0);
        let metrics = test.controller.metrics.render();
        let is_counted = |line: &&str| line.starts_with("omnia_rollout_rollbacks_total{") && !line.ends_with("} 0");
        let counted: Vec<&str> = metrics.lines().filter(is_counted).collect();
        assert!(matches!(counted[..], [line] if line.ends_with("} 1")), "{counted:?}");
        let events = test.cluster.events();
        assert_eq!(events.iter().filter(|event| event.reason == "RolloutRolledBack").count(), 1);
        let (events, outcome) = test.history();
        let expected = ("RolloutRolledBack", Some(RolloutOutcome::RolledBack));
        assert_eq!((events.last().unwrap().as_str(), outcome), expected);
    }
}

#[test]
fn the_history_has_the_start_of_a_rollout_whose_first_write_has_failed() {
    let mut test = AgentTest::new(HALF);
    test.run_for(20);
    test.fail_once(|verb, name| matches!(verb, Verb::Apply(..)) && name == "agent-canary");
    test.push_candidate("2.0.0", HALF);
    test.run_for(60);
    assert!(test.message().starts_with("step 2: pause until resumed"), "{}", test.message());
    assert_eq!(test.history().0, ["RolloutStarted", "RolloutStep"]);
}

#[test]
fn events_are_recorded_after_the_workloads_are_written() {
    let mut test = AgentTest::at_half();
    let (sender, calls) = std::sync::mpsc::channel();
    test.cluster.inject_faults(Box::new(move |call| {
        if matches!(call.verb, Verb::Delete | Verb::Record) {
            sender.send(call.verb).unwrap();
        }
        match call.verb {
            Verb::Record => {
                ClusterFault::FailBefore(ClusterError::Unavailable { why: "a webhook timed out".to_owned() })
            }
            _ => ClusterFault::None,
        }
    }));
    test.fail_candidate();
    test.run_for(60);
    assert_eq!(calls.try_iter().take(2).collect::<Vec<_>>(), [Verb::Delete, Verb::Record]);
    assert_eq!((test.candidate_pods(), test.history().1), (0, Some(RolloutOutcome::RolledBack)));
}

#[test]
fn a_candidate_that_cannot_be_deleted_is_scaled_down_and_rolled_back_in_git() {
    let mut test = AgentTest::at_half();
    let tries = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&tries);
    test.cluster.inject_faults(Box::new(move |call| {
        if call.verb != Verb::Delete || call.key.kind != Kind::DEPLOYMENT {
            return ClusterFault::None;
        }
        count.fetch_add(1, Ordering::Relaxed);
        let (kind, namespace) = (Kind::DEPLOYMENT, call.key.namespace.clone());
        ClusterFault::FailBefore(ClusterError::Forbidden {
            verb: "delete",
            kind,
            namespace,
            why: "a policy".to_owned(),
        })
    }));
    test.fail_candidate();
    test.run_for(120);
    assert_eq!((test.candidate_pods(), test.commits("roll back ")), (0, 1), "{}", test.message());
    assert_eq!(test.health().0, AgentHealth::Degraded);
    let reason = "cannot be deleted: not allowed to delete Deployment.apps in namespace \"prod\": a policy";
    assert!(test.message().contains(reason), "{}", test.message());
    let (before, writes) = (tries.load(Ordering::Relaxed), test.cluster.write_log().len());
    test.run_for(180);
    let retries = tries.load(Ordering::Relaxed) - before;
    assert!((5..=7).contains(&retries), "{retries} retries in three minutes");
    assert_eq!(test.cluster.write_log().len(), writes);
    test.cluster.clear_faults();
    test.run_for(60);
    assert!(!test.message().contains("cannot be deleted"), "{}", test.message());
    assert!(test.live(Kind::DEPLOYMENT, "agent-canary").is_none());
}

#[test]
fn a_refused_role_is_reported_delays_no_pods_and_is_retried() {
    let mut test = AgentTest::new(STEPS);
    test.fail_writes(|object| {
        let error = ClusterError::Invalid { key: object.clone(), why: "no new roles".to_owned() };
        (object.kind == Kind::ROLE).then_some(error)
    });
    test.run_for(10);
    let condition = test.condition("DeploymentReady").unwrap();
    assert_eq!(condition["status"], "False");
    assert!(condition["message"].as_str().unwrap().contains("no new roles"), "{condition}");
    assert_eq!(test.cluster.pods().iter().filter(|pod| pod.is_available).count(), 2);
    let writes = test.cluster.write_log().len();
    test.run_for(20);
    assert_eq!(test.cluster.write_log().len(), writes, "it is not retried at once");
    test.cluster.clear_faults();
    test.run_for(40);
    assert_eq!(test.condition("DeploymentReady").unwrap()["status"], "True");
    assert!(test.live(Kind::ROLE, "agent-facade").is_some());
}

#[test]
fn a_rollout_waits_until_its_state_can_be_stored() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    test.fail_writes(|object| {
        let error = ClusterError::Invalid { key: object.clone(), why: "not allowed".to_owned() };
        (object.kind == Kind::AGENT_ROLLOUT).then_some(error)
    });
    test.push_candidate("2.0.0", STEPS);
    test.run_for(60);
    assert!(test.message().contains("cannot record the state of the rollout: "), "{}", test.message());
    assert_eq!(test.promoted().0, 0);
    test.cluster.clear_faults();
    test.run_for(90);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
fn a_rollout_waits_while_the_watch_of_deployments_fails() {
    let steps = "[{setWeight: 100}, {pause: {duration: 1m}}]";
    let mut test = AgentTest::new(steps);
    test.run_for(20);
    test.push_candidate("2.0.0", steps);
    test.run_for(20);
    test.cluster.stop_watching(&Kind::DEPLOYMENT);
    test.run_for(300);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert!(test.message().contains("the Deployment watch is failing"), "{}", test.message());
    let writes = test.cluster.write_log().len();
    test.run_for(60);
    assert_eq!(test.cluster.write_log().len(), writes);
    test.cluster.start_watching(&Kind::DEPLOYMENT);
    test.run_for(30);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()), "without a change of an object");
}

#[test]
fn the_number_of_pods_in_the_status_is_updated_with_a_delay() {
    let mut test = AgentTest::new(STEPS);
    test.run_for(20);
    let available = |test: &AgentTest| test.live_agent().unwrap().integer("/status/replicas/available");
    assert_eq!(available(&test), Some(2));
    test.cluster.fail_pods(&ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent"), PodCount::AtMost(1));
    test.run_for(2);
    assert_eq!(available(&test), Some(2));
    test.run_for(5);
    assert_eq!(available(&test), Some(1));
}

#[test]
fn a_clock_that_jumps_by_an_hour_causes_no_rollback_and_no_longer_pause() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}, {setWeight: 100}]";
    for jump in [-3_600, 3_600] {
        let mut test = AgentTest::new(steps);
        test.run_for(20);
        test.push_candidate("2.0.0", steps);
        test.run_for(60);
        assert!(test.message().contains("pause"), "{}", test.message());
        test.clock.advance(SignedDuration::from_secs(jump));
        test.queue.wake(Task::Agent(AgentKey::new("prod", "agent")));
        test.run_for(330);
        assert_eq!(test.promoted(), (1, "2.0.0".to_owned()), "by {jump} s");
        assert_eq!(test.commits("roll back"), 0);
    }
}
