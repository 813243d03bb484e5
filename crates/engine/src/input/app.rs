//! The workloads whose pods another tool runs, and how far their own updates have come.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::input::deployment::Deployment;
use crate::input::pod::{Pod, PodState};
use crate::state::release_check::ReadyPods;
use serin_api::duration::after;
use serin_api::names::{REVISION_HASH_LABEL, TEMPLATE_HASH_LABEL};
use serin_api::pods::{created, has_broken_container, time, why_failing};
use serin_api::siblings::workload_name;
use serin_api::start_fault::{StartFault, image_of};
use serin_api::workload::STATEFUL_SET;
use serin_base::object::Object;
use serin_workload::AgentSide;

/// A pod without a readiness probe is ready before its first crash.
const READY_TIME: SignedDuration = SignedDuration::from_secs(4);

/// A pod in a crash loop is ready for a moment after each restart.
const READY_TIME_AFTER_RESTART: SignedDuration = SignedDuration::from_secs(30);

/// What the release check reads.
#[derive(Clone, Debug, Default)]
pub struct AppWorkloads {
    /// The agent's workload, if it runs in place.
    pub own: Option<AppWorkload>,
    /// The ConfigMaps of `own` that are part of its version.
    pub config_maps: Vec<Arc<Object>>,
    pub siblings: Vec<AppWorkload>,
    /// The names of the siblings that the same release has applied, or that its commits change.
    pub members: BTreeSet<String>,
    /// Whether Serin may not list StatefulSets.
    pub lacks_stateful_sets: bool,
}

impl AppWorkloads {
    /// Whether the sibling with this `name` lacks pods, and is no part of the release.
    pub(crate) fn has_failing_stranger(&self, name: &str) -> bool {
        let lacks_pods = self.siblings.iter().any(|sibling| sibling.name() == name && sibling.counts().lacks_pods());
        lacks_pods && !self.members.contains(name)
    }
}

/// A Deployment or a StatefulSet.
#[derive(Clone, Debug)]
pub struct AppWorkload {
    pub object: Arc<Object>,
    /// `None`: they were not read.
    pub pods: Option<Vec<Arc<Object>>>,
}

/// Each text follows the name of the workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UpdateProgress {
    Complete,
    NoReplicas,
    /// All pods are ready. The update is complete if they stay ready until this time.
    Settling(Timestamp),
    /// `since` is the last change of a pod.
    Updating {
        since: Timestamp,
        runs_unready: bool,
    },
    /// Its settings keep it from replacing its pods.
    Held(String),
    /// An unready pod of an earlier revision blocks the update.
    Stuck {
        why: String,
        since: Timestamp,
    },
    /// A new pod cannot start, for a reason that is no evidence against its version.
    Obstructed {
        why: String,
        since: Timestamp,
    },
    /// A new pod keeps crashing, or Kubernetes refuses it for good.
    Failing {
        why: String,
        since: Timestamp,
    },
}

impl AppWorkload {
    pub fn name(&self) -> String {
        workload_name(&self.object)
    }

    /// Both kinds report their replicas in the same fields.
    pub fn counts(&self) -> Deployment {
        Deployment::read(&self.object)
    }

    pub(crate) fn progress(&self, now: Timestamp) -> UpdateProgress {
        let counts = self.counts();
        if counts.desired == 0 {
            return UpdateProgress::NoReplicas;
        }
        if self.object.spec()["paused"] == true {
            return UpdateProgress::Held(format!("is paused; run `{}`", self.rollout_command("resume")));
        }
        if !counts.is_observed || self.pods.is_none() {
            return UpdateProgress::Updating { since: now, runs_unready: false };
        }
        let pods = self.live_pods(now);
        let revision = self.current_revision(&pods);
        let (new, old): (Vec<_>, Vec<_>) = pods.iter().partition(|pod| self.revision_of(pod) == revision);
        if let Some(pod) = new.iter().find(|pod| has_broken_container(pod.object)) {
            let mut why = self.failure_of(pod);
            if !proves_fault(pod, &old) {
                return UpdateProgress::Obstructed { why, since: created(pod.object) };
            }
            if self.object.is_of(&STATEFUL_SET) && self.object.spec()["podManagementPolicy"] != "Parallel" {
                let delete = delete_command(pod);
                why = format!("{why}; if that pod stays unready after you deploy a revert or a fix, run `{delete}`");
            }
            return UpdateProgress::Failing { why, since: created(pod.object) };
        }
        if let Some(obstacle) = self.obstacle(&old) {
            return obstacle;
        }
        let ready = Vec::from_iter(new.iter().filter(|pod| pod.state == PodState::Ready));
        if !old.is_empty() || ready.len() < counts.desired as usize {
            let since = new.iter().map(|pod| pod.since).max().unwrap_or(Timestamp::MIN);
            return UpdateProgress::Updating { since, runs_unready: new.iter().any(|pod| pod.runs_unready()) };
        }
        let settles_at =
            |pod: &Pod<'_>| after(pod.since, if pod.restarts > 0 { READY_TIME_AFTER_RESTART } else { READY_TIME });
        match ready.iter().map(|pod| settles_at(pod)).max() {
            Some(at) if at > now => UpdateProgress::Settling(at),
            Some(_) | None => UpdateProgress::Complete,
        }
    }

    pub(crate) fn has_container_older_than(&self, change: Timestamp, now: Timestamp) -> bool {
        self.live_pods(now).iter().any(|pod| started_before(pod, change))
    }

    /// A pod is outdated if it has an earlier template, or started before `config_change`.
    pub(crate) fn ready_pods(&self, config_change: Option<Timestamp>, now: Timestamp) -> ReadyPods {
        let pods = self.live_pods(now);
        let revision = self.current_revision(&pods);
        let is_observed = self.counts().is_observed;
        let mut ready = ReadyPods::default();
        for pod in pods.iter().filter(|pod| pod.state == PodState::Ready) {
            let has_template = is_observed && self.revision_of(pod) == revision;
            if has_template && !config_change.is_some_and(|change| started_before(pod, change)) {
                ready.updated += 1;
            } else {
                ready.outdated += 1;
            }
        }
        ready
    }

    /// The pods of its newest template.
    pub(crate) fn updated_pods(&self, now: Timestamp) -> Vec<Pod<'_>> {
        let mut pods = self.live_pods(now);
        let revision = self.current_revision(&pods).map(str::to_owned);
        pods.retain(|pod| self.revision_of(pod) == revision.as_deref());
        pods
    }

    pub(crate) fn rollout_command(&self, verb: &str) -> String {
        format!("kubectl -n {} rollout {verb} {}", self.object.namespace(), self.name().to_lowercase())
    }

    fn live_pods(&self, now: Timestamp) -> Vec<Pod<'_>> {
        let pods = self.pods.iter().flatten().filter_map(|pod| Pod::read_as(pod, AgentSide::Stable, now));
        pods.filter(|pod| !matches!(pod.state, PodState::Terminating | PodState::OverLimit)).collect()
    }

    fn revision_of<'a>(&self, pod: &Pod<'a>) -> Option<&'a str> {
        pod.object.label(if self.object.is_of(&STATEFUL_SET) { REVISION_HASH_LABEL } else { TEMPLATE_HASH_LABEL })
    }

    /// A Deployment does not name its revision, but it counts the pods that have it.
    fn current_revision<'a>(&'a self, pods: &[Pod<'a>]) -> Option<&'a str> {
        if self.object.is_of(&STATEFUL_SET) {
            return self.object.text("/status/updateRevision");
        }
        let updated = self.counts().updated as usize;
        let count = |revision| pods.iter().filter(|pod| self.revision_of(pod) == revision).count();
        let fitting = pods.iter().filter(|pod| count(self.revision_of(pod)) == updated);
        self.revision_of(fitting.max_by_key(|pod| created(pod.object))?)
    }

    /// Why a StatefulSet does not replace its `old` pods.
    fn obstacle(&self, old: &[&Pod<'_>]) -> Option<UpdateProgress> {
        if !self.object.is_of(&STATEFUL_SET) {
            return None;
        }
        let first = old.first()?;
        let strategy = &self.object.spec()["updateStrategy"];
        if strategy["type"] == "OnDelete" {
            let why = format!("has the update strategy OnDelete, and an outdated pod; run `{}`", delete_command(first));
            return Some(UpdateProgress::Held(why));
        }
        if strategy["rollingUpdate"]["partition"].as_u64() > Some(0) {
            return Some(UpdateProgress::Held("has a partition, and outdated pods; set the partition to 0".to_owned()));
        }
        // With this policy, Kubernetes replaces an unready pod too.
        if self.object.spec()["podManagementPolicy"] == "Parallel" {
            return None;
        }
        let unready = old.iter().filter(|pod| pod.state != PodState::Ready).min_by_key(|pod| pod.since)?;
        let why =
            format!("does not replace its unready pod {}; run `{}`", unready.object.name(), delete_command(unready));
        Some(UpdateProgress::Stuck { why, since: unready.since })
    }

    fn failure_of(&self, pod: &Pod<'_>) -> String {
        let place = format!("-n {} {}", self.object.namespace(), pod.object.name());
        if let Some((image, _)) = pod.failed_pull() {
            return format!("cannot pull the image {image}");
        }
        if let Some(exit) = pod.exit() {
            return format!("keeps crashing: {} (see `kubectl logs {place}`)", exit.words);
        }
        let reason = why_failing(pod.object).and_then(|state| state["reason"].as_str()).unwrap_or_default();
        format!("cannot start a container: {reason} (see `kubectl describe pod {place}`)")
    }
}

/// Whether a new `pod` that cannot start is evidence against its version.
fn proves_fault(pod: &Pod<'_>, old: &[&Pod<'_>]) -> bool {
    match StartFault::of(pod.object) {
        Some(StartFault::Crash | StartFault::Refused) => true,
        Some(StartFault::ImageNotFound { container }) => {
            let image = image_of(pod.object.spec(), &container);
            old.iter().all(|old| image_of(old.object.spec(), &container) != image || has_broken_container(old.object))
        }
        Some(StartFault::PullBackOff | StartFault::Outside) | None => false,
    }
}

fn delete_command(pod: &Pod<'_>) -> String {
    format!("kubectl -n {} delete pod {}", pod.object.namespace(), pod.object.name())
}

/// Whether a running container of a `pod` started before a `change`. A node's clock can be behind,
/// so the pod must be older than the change too.
pub(crate) fn started_before(pod: &Pod<'_>, change: Timestamp) -> bool {
    let statuses = pod.object.at("/status/containerStatuses").and_then(|all| all.as_array());
    let mut starts = statuses.into_iter().flatten().filter_map(|status| time(&status["state"]["running"]["startedAt"]));
    created(pod.object) < change && starts.any(|start| start < change)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A StatefulSet whose status has equal revisions, as after a revert, and an unready old pod.
    fn progress_with(spec: &Value) -> UpdateProgress {
        let object = |value| Arc::new(Object::from_value(value).unwrap());
        let metadata = json!({"name": "bot-0", "namespace": "shop", "labels": {REVISION_HASH_LABEL: "bad"}});
        let condition = |kind, status, at| json!({"type": kind, "status": status, "lastTransitionTime": at});
        let conditions = [
            condition("Initialized", "True", "1970-01-01T00:00:00Z"),
            condition("Ready", "False", "1970-01-01T00:09:00Z"),
        ];
        let pod = object(
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": {"conditions": conditions}}),
        );
        let set = object(json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "bot", "namespace": "shop"},
            "spec": spec, "status": {"observedGeneration": 1, "currentRevision": "good", "updateRevision": "good"},
        }));
        AppWorkload { object: set, pods: Some(vec![pod]) }.progress(Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn a_missing_image_of_an_init_container_is_proof_only_if_it_is_new() {
        let with_image = |image: &str, status: Value| {
            let spec = json!({"containers": [{"name": "app"}], "initContainers": [{"name": "init", "image": image}]});
            let pod =
                json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec, "status": status});
            Object::from_value(pod).unwrap()
        };
        let waiting = json!({"reason": "ErrImagePull", "message": "code = NotFound"});
        let status =
            json!({"initContainerStatuses": [{"name": "init", "ready": false, "state": {"waiting": waiting}}]});
        let new = with_image("init:2", status);
        let new = Pod::read_as(&new, AgentSide::Stable, Timestamp::UNIX_EPOCH).unwrap();
        for (old_image, is_proof) in [("init:1", true), ("init:2", false)] {
            let old = with_image(old_image, json!({}));
            let old = Pod::read_as(&old, AgentSide::Stable, Timestamp::UNIX_EPOCH).unwrap();
            assert_eq!(proves_fault(&new, &[&old]), is_proof, "{old_image}");
        }
    }

    #[test]
    fn an_update_that_cannot_end_names_its_cause() {
        for (spec, words) in [
            (
                json!({}),
                "Stuck { why: \"does not replace its unready pod bot-0; run `kubectl -n shop delete pod bot-0`\", \
                 since: 1970-01-01T00:09:00Z",
            ),
            (json!({"updateStrategy": {"type": "OnDelete"}}), "Held(\"has the update strategy OnDelete"),
            (json!({"updateStrategy": {"rollingUpdate": {"partition": 1}}}), "Held(\"has a partition"),
            (json!({"podManagementPolicy": "Parallel"}), "Updating"),
            (json!({"paused": true}), "Held(\"is paused"),
            (json!({"replicas": 0}), "NoReplicas"),
        ] {
            let progress = format!("{:?}", progress_with(&spec));
            assert!(progress.starts_with(words), "{progress}");
        }
    }
}
