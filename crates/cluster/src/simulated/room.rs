//! The room for pods. A ResourceQuota limits it with `spec.hard.pods`, and Nodes with
//! `status.allocatable.pods`. Without these objects, it has no limit.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::apply::seconds;
use super::store::ClusterState;
use serin_api::duration::after;
use serin_base::object::{Kind, Object};

/// The first delay of a ReplicaSet after an error. It doubles for each further one.
const FIRST_RETRY: SignedDuration = SignedDuration::from_millis(5);

const LONGEST_RETRY: SignedDuration = SignedDuration::from_secs(1000);

/// The first retries pass within seconds, so they count as one.
const FAST_RETRIES: u32 = 10;

/// How often a ReplicaSet tries again because one of its pods starts, and changes its status.
const RETRIES_FOR_A_POD: u32 = 4;

/// A deleted pod that still takes room.
#[derive(Clone)]
pub(super) struct TerminatingPod {
    pub(super) object: Arc<Object>,
    pub(super) end: Timestamp,
}

/// How many more pods the quota of a namespace allows. `None`: it has none.
pub(super) fn in_quota(state: &ClusterState, namespace: &str) -> Option<usize> {
    let kind = Kind::from_api_version("v1", "ResourceQuota");
    let hard = state.all_current(&kind, namespace).filter_map(|quota| pods(quota, "/spec/hard/pods")).min()?;
    let workloads = state.workloads.iter().filter(|(key, _)| key.namespace == namespace);
    let terminating = state.terminating.iter().filter(|pod| pod.object.namespace() == namespace);
    Some(hard.saturating_sub(workloads.flat_map(|(_, workload)| workload.pods()).count() + terminating.count()))
}

/// How many more pods the nodes can run. `None`: there are no Node objects.
pub(super) fn on_nodes(state: &ClusterState) -> Option<usize> {
    let kind = Kind::from_api_version("v1", "Node");
    let places = state.all_current(&kind, "").filter_map(|node| pods(node, "/status/allocatable/pods"));
    let places = places.reduce(|sum, places| sum + places)?;
    let running = state.workloads.values().flat_map(|workload| workload.pods()).filter(|pod| pod.is_scheduled());
    Some(places.saturating_sub(running.count() + state.terminating.len()))
}

fn pods(object: &Object, pointer: &str) -> Option<usize> {
    object.text(pointer)?.parse().ok()
}

/// A quota refuses the pods of a ReplicaSet, which does not notice when room becomes free.
#[derive(Clone)]
pub(super) struct QuotaRefusal {
    /// In place of the message of a quota.
    message: Option<String>,
    since: Timestamp,
    failures: u32,
    pub(super) retry_at: Timestamp,
}

impl QuotaRefusal {
    /// The refusal after one more attempt, in which the quota has accepted `created` pods.
    pub(super) fn after(before: Option<&Self>, message: Option<String>, created: u32, now: Timestamp) -> Self {
        let failures = before.map_or(FAST_RETRIES, |it| it.failures + 1) + created * RETRIES_FOR_A_POD;
        let delay = (FIRST_RETRY * (1 << failures.min(18))).min(LONGEST_RETRY);
        Self { message, since: before.map_or(now, |it| it.since), failures, retry_at: after(now, delay) }
    }

    /// The condition of the Deployment.
    pub(super) fn to_condition(&self) -> Value {
        json!({
            "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate",
            "message": self.message.as_deref().unwrap_or("pods are forbidden: exceeded quota: pods, requested: pods=1"),
            "lastUpdateTime": seconds(self.since), "lastTransitionTime": seconds(self.since)
        })
    }
}
