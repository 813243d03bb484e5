//! The pods of an agent.

use std::cmp::Reverse;
use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;

use super::status::AgentCondition;
use serin_api::names::TRACK_LABEL;
use serin_api::pods::{is_unready, why_failing};
use serin_api::workload::agent_of_pod;
use serin_base::object::{Kind, Object};
use serin_engine::Deployment;
use serin_engine::input::pod::Pod;
use serin_engine::state::release_check::ReadyPods;
use serin_engine::state::stability::with_restarts;
use serin_workload::AgentSide;

/// The numbers of pods of an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AgentPods {
    /// The pods of the stable version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable: Option<PodCounts>,
    /// The pods of the candidate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate: Option<PodCounts>,
}

impl AgentPods {
    /// The pods that the status of an `agent` in place reports. Outdated pods can have any earlier
    /// version, so they count for neither side.
    pub(super) fn in_place(agent: &Object, ready: ReadyPods) -> Self {
        let count = |field: &str| {
            agent.integer(&format!("/status/replicas/{field}")).and_then(|n| n.try_into().ok()).unwrap_or(0)
        };
        let counts = PodCounts {
            wanted: count("desired"),
            ready: count("ready"),
            available: count("available"),
            connections: None,
        };
        match AgentCondition::of_edit_on_trial(agent) {
            Some(_) => {
                let available = counts.available.min(ready.updated);
                Self { stable: None, candidate: Some(PodCounts { ready: ready.updated, available, ..counts }) }
            }
            None => Self { stable: Some(counts), candidate: None },
        }
    }

    /// The pods of both versions together.
    pub fn total(&self) -> PodCounts {
        let both = [self.stable, self.candidate].into_iter().flatten();
        both.fold(PodCounts::default(), |sum, counts| PodCounts {
            wanted: sum.wanted + counts.wanted,
            ready: sum.ready + counts.ready,
            available: sum.available + counts.available,
            connections: None,
        })
    }
}

/// The numbers of pods of one Deployment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PodCounts {
    /// `spec.replicas`.
    pub wanted: u32,
    /// `status.readyReplicas`.
    pub ready: u32,
    /// `status.availableReplicas`.
    pub available: u32,
    /// The open connections of all pods, if they can be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<u64>,
}

impl From<&Deployment> for PodCounts {
    fn from(deployment: &Deployment) -> Self {
        Self { wanted: deployment.desired, ready: deployment.ready, available: deployment.available, connections: None }
    }
}

/// A pod that is not ready.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UnreadyPod {
    pub name: String,
    /// The reason in one word, such as `ImagePullBackOff`.
    pub reason: String,
    /// The reason in a sentence, if Kubernetes has one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
}

/// The pods of `agent` that are not ready. Those of the candidate come first.
pub(super) fn unready_pods(agent: &Object, objects: &[Arc<Object>]) -> Vec<UnreadyPod> {
    let is_own = |pod: &&Arc<Object>| {
        pod.is_of(&Kind::POD)
            && pod.namespace() == agent.namespace()
            && agent_of_pod(pod) == Some(agent.name())
            && is_unready(pod)
    };
    let mut pods: Vec<&Arc<Object>> = objects.iter().filter(is_own).collect();
    pods.sort_by_key(|pod| (pod.label(TRACK_LABEL) != Some(AgentSide::Candidate.label()), pod.name()));
    pods.into_iter().map(|pod| unready_pod(pod)).collect()
}

/// The names of those `pods` that have restarted, each with how its container has ended last.
pub fn restarted_pods(pods: &[Arc<Object>], now: Timestamp) -> Vec<(String, String)> {
    let mut pods: Vec<Pod<'_>> =
        pods.iter().filter_map(|pod| Pod::read(pod, now)).filter(|it| it.restarts > 0).collect();
    pods.sort_by_key(|pod| Reverse(pod.restarts));
    let words = |pod: &Pod<'_>| pod.exit().map_or_else(|| "a container has restarted".to_owned(), |exit| exit.words);
    pods.iter().map(|pod| (pod.object.name().to_owned(), with_restarts(&words(pod), pod.restarts))).collect()
}

fn unready_pod(pod: &Object) -> UnreadyPod {
    let cause = why_failing(pod).or(pod.at("/status"));
    let text = |field: &str| cause.and_then(|cause| cause[field].as_str()).unwrap_or_default().to_owned();
    let reason = Some(text("reason")).filter(|reason| !reason.is_empty());
    let phase = || match pod.text("/status/phase") {
        Some("Running") => "NotReady".to_owned(),
        phase => phase.unwrap_or("Pending").to_owned(),
    };
    UnreadyPod { name: pod.name().to_owned(), reason: reason.unwrap_or_else(phase), message: text("message") }
}
