//! The live Deployments of an agent.

use std::sync::Arc;

use jiff::Timestamp;

use serin_api::names;
use serin_api::pods::time;
use serin_api::workload::deployment_keys;
use serin_base::ids::{Digest, Uid, Weight};
use serin_base::object::{Object, ObjectKey};

/// The fields of a live Deployment that the engine uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    pub uid: Uid,
    /// The version that its pod template runs.
    pub(crate) digest: Option<Digest>,
    /// `spec.replicas`.
    pub desired: u32,
    /// `status.replicas`.
    pub(crate) pods: u32,
    /// `status.availableReplicas`.
    pub available: u32,
    /// `status.readyReplicas`.
    pub ready: u32,
    /// `status.updatedReplicas`: pods of the newest template.
    pub(crate) updated: u32,
    /// Whether the status is about the newest spec.
    pub(crate) is_observed: bool,
    /// Whether Kubernetes reports `ProgressDeadlineExceeded`.
    pub has_exceeded_deadline: bool,
    /// The condition `ReplicaFailure`.
    pub(crate) refusal: Option<PodRefusal>,
    pub(crate) is_terminating: bool,
    /// Whether it stays only until its pods have terminated.
    pub is_retired: bool,
}

/// The API server refuses the pods of a Deployment, for example because of a quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PodRefusal {
    pub(crate) why: String,
    pub(crate) since: Timestamp,
}

impl Deployment {
    pub fn read(object: &Arc<Object>) -> Self {
        // The API allows an `int32`, so sums do not overflow.
        let pods =
            |pointer| object.integer(pointer).and_then(|n| i32::try_from(n).ok()).and_then(|n| u32::try_from(n).ok());
        let count = |pointer| pods(pointer).unwrap_or(0);
        let replica_failure = object.condition("ReplicaFailure").filter(|condition| condition["status"] == "True");
        Self {
            uid: object.uid().unwrap_or_else(|| Uid::new("")),
            digest: object.annotation(names::VERSION_ANNOTATION).map(Digest::new),
            desired: pods("/spec/replicas").unwrap_or(1),
            pods: count("/status/replicas"),
            available: count("/status/availableReplicas"),
            ready: count("/status/readyReplicas"),
            updated: count("/status/updatedReplicas"),
            is_observed: object.integer("/status/observedGeneration").unwrap_or(0) >= object.generation(),
            has_exceeded_deadline: object.condition("Progressing").is_some_and(|condition| {
                condition["status"] == "False" && condition["reason"] == "ProgressDeadlineExceeded"
            }),
            refusal: replica_failure.map(|condition| PodRefusal {
                why: condition["message"].as_str().unwrap_or_default().to_owned(),
                since: time(&condition["lastTransitionTime"]).unwrap_or(Timestamp::MIN),
            }),
            is_terminating: object.is_terminating(),
            is_retired: object.annotation(names::RETIRED_ANNOTATION).is_some() && pods("/spec/replicas") == Some(0),
        }
    }

    /// Whether a quota has no room for its pods.
    pub(crate) fn is_over_quota(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.why.contains("exceeded quota"))
    }

    /// Whether an admission policy seems to refuse its pods for their `imagePullPolicy`.
    pub(crate) fn has_refused_pull_policy(&self) -> bool {
        let mentions_pull = |refusal: &PodRefusal| refusal.why.to_lowercase().contains("pull");
        !self.is_over_quota() && self.refusal.as_ref().is_some_and(mentions_pull)
    }

    /// Whether it waits for pods of its newest template.
    pub fn lacks_pods(&self) -> bool {
        self.available < self.desired || self.updated < self.desired || self.available < self.pods
    }

    /// Whether it has pods, and all of them are available.
    pub fn has_all_pods(&self) -> bool {
        self.desired > 0 && self.is_observed && !self.lacks_pods()
    }

    /// How many available pods run `digest` for certain. During a rolling update, each pod of an
    /// old template may be an available one.
    pub(crate) fn available_of(&self, digest: &Digest) -> u32 {
        if self.digest.as_ref() != Some(digest) || !self.is_observed {
            return 0;
        }
        self.available.saturating_sub(self.old_pods())
    }

    /// How many pods have an earlier template.
    pub(crate) fn old_pods(&self) -> u32 {
        self.pods.saturating_sub(self.updated)
    }

    /// Whether it has exactly the desired pods, all of them available and running `digest`.
    pub(crate) fn is_complete(&self, digest: &Digest) -> bool {
        self.digest.as_ref() == Some(digest)
            && self.is_observed
            && self.updated == self.desired
            && self.pods == self.desired
            && self.available == self.desired
    }
}

/// The Deployments of stable and of the candidate in `live`, if `agent` owns them. A retired one
/// counts as deleted once all its pods are terminating.
pub fn own_deployments(agent: &Object, live: &[Arc<Object>]) -> [Option<Deployment>; 2] {
    let is_in_use = |deployment: &Deployment| !deployment.is_retired || !deployment.is_observed || deployment.pods > 0;
    deployment_keys(agent).map(|key| own(agent, live, &key).map(Deployment::read).filter(is_in_use))
}

/// The canary Deployment of an `agent`, even if it is retired.
pub fn own_canary<'a>(agent: &Object, live: &'a [Arc<Object>]) -> Option<&'a Arc<Object>> {
    let [_, key] = deployment_keys(agent);
    own(agent, live, &key)
}

fn own<'a>(agent: &Object, live: &'a [Arc<Object>], key: &ObjectKey) -> Option<&'a Arc<Object>> {
    let uid = agent.uid()?;
    live.iter().find(|object| object.is_named_by(key) && object.is_controlled_by(&uid))
}

/// The share of traffic that reaches available pods with the version of the candidate.
///
/// `promoted` is the number of available stable pods that run this version. `routed` is the share
/// that routes give to the candidate. Without routes, all pods get the same share.
pub(crate) fn delivered_weight(
    stable: Option<&Deployment>,
    candidate: Option<&Deployment>,
    promoted: u32,
    routed: Option<Weight>,
) -> Weight {
    let on_old_version = stable.map_or(0, |stable| stable.available) - promoted;
    let of_candidate = candidate.map_or(0, |candidate| candidate.available);
    match routed.map(Weight::percent) {
        None => Weight::from_pods(of_candidate + promoted, on_old_version),
        Some(routed) => {
            let of_stable = Weight::from_pods(promoted, on_old_version).percent();
            let to_candidate = if of_candidate > 0 { routed } else { 0 };
            Weight::new((to_candidate + (100 - routed) * of_stable / 100).into()).unwrap_or(Weight::FULL)
        }
    }
}
