//! Pods that start and end slowly, fail after they were ready, or have no room; and the two
//! invariants that they could break.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use serin_api::names::{AGENT_LABEL, TRACK_LABEL};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterReader as _;
use serin_cluster::simulated::SimulatedCluster;

use super::trial::pick;
use serin_test_support::random::SeededRandom;

/// The progress deadline, then the end of a pod and the start of another, with time to spare.
pub(super) const LONGEST_ROLLBACK: SignedDuration = SignedDuration::from_mins(6);

/// Half of the progress deadline: how long pods have to stay ready after a failure.
const CALM: SignedDuration = SignedDuration::from_mins(1);

/// The faults of the pods in one run.
pub(super) struct PodFaults {
    /// The times that all pods need.
    slowness: Value,
}

impl PodFaults {
    pub(super) fn new(random: &mut SeededRandom) -> Self {
        let (start, end) = ([0, 0, 40][pick(random, 3)], [0, 5, 45][pick(random, 3)]);
        Self { slowness: json!({"startsIn": start, "endsIn": end}) }
    }

    /// Changes the faults of new pods, or the room for them. Returns what has changed.
    pub(super) fn change(&self, cluster: &SimulatedCluster, random: &mut SeededRandom) -> String {
        put(cluster, &fault("slow"), &["spec"], self.slowness.clone());
        let pods = (3 + random.below(8)).to_string();
        match random.below(8) {
            0 => put(cluster, &node(), &["status", "allocatable", "pods"], pods.into()),
            1 => put(cluster, &quota(), &["spec", "hard", "pods"], pods.into()),
            2 => make_room(cluster),
            3 => cure(cluster),
            _ => {
                let mut spec = self.slowness.clone();
                spec["templateContains"] = format!(r#"{TRACK_LABEL}":"canary""#).into();
                spec["failure"] = ["crash", "outOfMemory", "hang", "flap"][pick(random, 4)].into();
                (spec["failsAfter"], spec["downFor"]) = ([2, 8, 30][pick(random, 3)].into(), 20.into());
                spec["times"] = json!(random.is_in_percent(30).then_some(1));
                put(cluster, &fault("failing"), &["spec"], spec)
            }
        }
    }
}

/// New pods of the candidate no longer fail.
pub(super) fn cure(cluster: &SimulatedCluster) -> String {
    cluster.delete_by_hand("test", &fault("failing"));
    "new pods do not fail".to_owned()
}

pub(super) fn make_room(cluster: &SimulatedCluster) -> String {
    [node(), quota()].iter().for_each(|limit| cluster.delete_by_hand("test", limit));
    "all pods have room".to_owned()
}

pub(super) fn is_room_limited(cluster: &SimulatedCluster) -> bool {
    [node(), quota()].iter().any(|limit| cluster.live(limit).is_some())
}

/// Whether a pod of the candidate has restarted a moment ago. Restarts up to `trusted_from` do not
/// count, because the clock was set back then.
pub(super) fn is_unstable(
    cluster: &SimulatedCluster,
    agent: &AgentKey,
    trusted_from: Timestamp,
    now: Timestamp,
) -> bool {
    let (namespace, label) = (Some(agent.namespace.as_str()), (AGENT_LABEL, agent.name.as_str()));
    let pods = futures::executor::block_on(cluster.list_labelled(&Kind::POD, namespace, label)).unwrap_or_default();
    let pods = pods.iter().filter(|pod| pod.label(TRACK_LABEL) == Some("canary") && !pod.is_terminating());
    let containers = pods.filter_map(|pod| pod.at("/status/containerStatuses")?.as_array()).flatten();
    let mut ends = containers.filter_map(|it| it["lastState"]["terminated"]["finishedAt"].as_str()?.parse().ok());
    ends.any(|end: Timestamp| end > trusted_from && now.duration_since(end) < CALM)
}

fn put(cluster: &SimulatedCluster, key: &ObjectKey, path: &[&str], value: Value) -> String {
    let change = format!("{key} gets {value}");
    drop(cluster.create("test", &Object::bare(key)));
    cluster.edit("test", key, |object| object.set(path, value)).unwrap();
    change
}

/// Of several faults, the first by name applies.
fn fault(name: &str) -> ObjectKey {
    ObjectKey::new(Kind::from_api_version("simulation.serin.dev/v1alpha1", "PodFault"), "prod", name)
}

fn node() -> ObjectKey {
    ObjectKey::new(Kind::from_api_version("v1", "Node"), "", "node")
}

fn quota() -> ObjectKey {
    ObjectKey::new(Kind::from_api_version("v1", "ResourceQuota"), "prod", "pods")
}
