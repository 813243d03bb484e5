//! Rollbacks and promotions with slow pods, on a full node, and under a quota.

use super::unstable_pods::{CANDIDATE, STABLE, four_pods};
use super::*;
use serin_api::names::TRACK_LABEL;

const HALF: &str = "[{setWeight: 50}, {pause: {}}]";
const ALL: &str = "[{setWeight: 100}, {pause: {}}]";

impl AgentTest {
    pub(super) fn set_quota(&self, pods: u32) {
        let key = ObjectKey::new(Kind::from_api_version("v1", "ResourceQuota"), "prod", "pods");
        drop(self.cluster.create("test", &Object::bare(&key)));
        self.cluster.edit("test", &key, |quota| quota.set(&["spec", "hard", "pods"], pods.to_string())).unwrap();
    }

    /// Whether a new connection can reach the candidate.
    fn reaches_candidate(&self) -> bool {
        let service = self.live(Kind::SERVICE, "agent").unwrap();
        self.available("agent-canary") > 0 && service.spec()["selector"].get(TRACK_LABEL).is_none()
    }

    fn has_rolled_back(&self) -> bool {
        self.message().starts_with("rolled back") && self.available("agent") == 4
    }
}

/// A rollout that waits for a person. Pods terminate slowly, and new ones of stable start slowly.
fn paused(steps: &str, start: u32) -> AgentTest {
    let mut test = AgentTest::with_pods(steps, &[(CANDIDATE, json!({"endsIn": 45}))]);
    test.push_agent(&four_pods("2.0.0", steps));
    test.run_for(60);
    test.add_pod_fault(STABLE, json!({"startsIn": start}));
    assert!(test.reaches_candidate());
    test
}

#[test]
fn with_half_of_the_pods_stable_takes_all_traffic_at_once_and_gets_the_room_of_the_candidate() {
    let limits: [fn(&AgentTest); 3] = [|_| {}, |test| test.set_node_room(4), |test| test.set_quota(4)];
    for limit in limits {
        let mut test = paused(HALF, 60);
        limit(&test);
        test.push_agent(&four_pods("", HALF));
        assert_eq!(test.seconds_until(|test| !test.reaches_candidate()), 0);
        assert_eq!(test.available("agent"), 2);
        assert!(test.seconds_until(AgentTest::has_rolled_back) <= 45 + 62 + 3);
        assert!(test.live(Kind::SERVICE, "agent").unwrap().spec()["selector"].get(TRACK_LABEL).is_none());
    }
}

#[test]
fn the_service_drops_the_candidate_before_its_pods_go_also_without_traffic_routing() {
    for routing in ["    trafficRouting: {mode: replicaWeighted}\n", ""] {
        let manifest =
            |version| four_pods(version, HALF).replace("    trafficRouting: {mode: replicaWeighted}\n", routing);
        let mut test = AgentTest::with_pods(HALF, &[]);
        test.edit(&manifest("2.0.0"));
        let known = test.cluster.write_log().len();
        test.edit(&manifest(""));
        let writes = test.cluster.write_log().into_iter().skip(known).filter(|write| write.manager == "serin-rollout");
        let kinds = writes.filter(|write| write.key.kind == Kind::SERVICE || write.key.name == "agent-canary");
        let kinds: Vec<String> = kinds.map(|write| write.key.kind.kind.into_owned()).collect();
        assert_eq!(kinds, ["Service", "Deployment", "Deployment", "Service"]);
    }
}

#[test]
fn with_fewer_pods_stable_gets_a_minute_for_more() {
    let steps = "[{setWeight: 75}, {pause: {}}]";
    for (start, seconds) in [(18, 20), (600, 60)] {
        let mut test = paused(steps, start);
        test.push_agent(&four_pods("", steps));
        test.run_for(10);
        assert!(test.message().ends_with("waiting for 2 ready pods of stable; the candidate still has traffic"));
        test.restart();
        assert_eq!(10 + test.seconds_until(|test| !test.reaches_candidate()), seconds);
    }
}

#[test]
fn a_candidate_serves_until_stable_has_a_pod() {
    let mut test = paused(ALL, 300);
    test.push_agent(&four_pods("", ALL));
    assert_eq!(test.seconds_until(|test| !test.reaches_candidate()), 302);
    assert_eq!(test.available("agent"), 4);
}

#[test]
fn a_candidate_that_has_all_the_room_gives_up_half_of_it() {
    let limits: [fn(&AgentTest); 2] = [|test| test.set_node_room(4), |test| test.set_quota(4)];
    for limit in limits {
        let mut test = paused(ALL, 20);
        limit(&test);
        test.push_agent(&four_pods("", ALL));
        let seconds = test.seconds_until(|test| {
            assert!(test.available("agent") + test.available("agent-canary") >= 2);
            test.has_rolled_back()
        });
        assert!(seconds <= 2 * (45 + 22 + 3), "{seconds}");
    }
}

#[test]
fn a_candidate_gives_up_all_its_pods_if_others_take_their_room() {
    let mut test = paused(ALL, 20);
    test.set_node_room(2);
    test.push_agent(&four_pods("", ALL));
    assert_eq!(test.seconds_until(|test| !test.reaches_candidate()), 600);
    assert!(test.seconds_until(|test| test.available("agent") == 2) <= 45 + 22);
}

#[test]
fn a_rollout_takes_as_long_under_a_quota_as_on_a_node_with_the_same_room() {
    for (steps, room) in [("[{setWeight: 25}, {setWeight: 100}]", 5), ("[{setWeight: 100}]", 6)] {
        let seconds = |limit: fn(&AgentTest, u32)| {
            let mut test = AgentTest::with_pods(steps, &[("", json!({"startsIn": 10, "endsIn": 45}))]);
            limit(&test, room);
            test.push_agent(&four_pods("2.0.0", steps));
            test.seconds_until(|test| {
                assert!(test.available("agent") + test.available("agent-canary") >= 4);
                test.message() == "promoted"
            })
        };
        let (on_node, under_quota) = (seconds(AgentTest::set_node_room), seconds(AgentTest::set_quota));
        assert!(under_quota <= on_node + 10, "{under_quota} s against {on_node} s");
    }
}

#[test]
fn a_quota_without_a_spare_pod_is_shown() {
    let mut test = AgentTest::with_pods(HALF, &[]);
    test.set_quota(4);
    test.push_agent(&four_pods("2.0.0", HALF));
    test.run_for(90);
    assert!(
        test.health().0 == AgentHealth::Degraded && test.health().1.contains("exceeded quota"),
        "{:?}",
        test.health()
    );
    assert!(test.seconds_until(|test| test.commits("roll back") == 1) <= 600);
}
