//! The life of a pod, and the status that its kubelet reports.
//!
//! Pods get faults from objects of the kind `PodFault` in `simulation.serin.dev/v1alpha1`, which
//! only this cluster has. See [`PodFault`] for its `spec`.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};

use super::PodBehaviour;
use super::apply::seconds;
use super::store::ClusterState;
use serin_api::duration::after;
use serin_api::names::{CONTROL_PREFIX, REVISION_HASH_LABEL, TEMPLATE_HASH_LABEL, TRAFFIC_GATE, VERSION_ANNOTATION};
use serin_api::workload::stable_name;
use serin_base::object::{ImageRef, Kind, Object, ObjectKey};

/// The delay of the kubelet before the second restart. It doubles for each further one.
const FIRST_BACK_OFF: SignedDuration = SignedDuration::from_secs(10);

const LONGEST_BACK_OFF: SignedDuration = SignedDuration::from_mins(5);

/// What goes wrong with the new pods of a namespace. Times are in seconds.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct PodFault {
    #[serde(skip)]
    name: String,
    /// Only pods whose template has this text.
    template_contains: String,
    /// How much longer a container needs to become ready.
    starts_in: u32,
    /// The reason with which its container waits for ever, such as `ImagePullBackOff`.
    waits: Option<String>,
    /// The message of the kubelet, or of the API server with a `quota`. By default, an image that
    /// cannot be pulled does not exist.
    pub(super) message: Option<String>,
    /// How many of these pods a quota allows, as for a resource that only they request.
    quota: Option<usize>,
    /// How long a deleted pod terminates.
    ends_in: u32,
    /// How a pod fails each time that it has been ready for `fails_after`.
    failure: Option<PodOutage>,
    fails_after: u32,
    /// How long a pod that hangs or flaps is not ready.
    down_for: u32,
    /// How often each pod fails. `None`: again and again.
    times: Option<u32>,
    /// The digest that each image tag points to. `None`: the pods report none.
    image_digest: Option<String>,
    /// The digests of the repositories that differ from `image_digest`.
    repository_digests: BTreeMap<String, String>,
    /// The digest that a tag points to when the container restarts, and pulls it again.
    digest_after_restart: Option<String>,
    /// The digest that the node reports in place of another digest of the same image.
    reported_as: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum PodOutage {
    /// The container ends with an error.
    Crash,
    OutOfMemory,
    /// It fails its probes until the kubelet kills it.
    Hang,
    /// It fails its readiness probe, and recovers without a restart.
    Flap,
}

impl PodFault {
    /// The faults of a namespace.
    pub(super) fn all(state: &ClusterState, namespace: &str) -> Vec<Self> {
        let kind = Kind::from_api_version("simulation.serin.dev/v1alpha1", "PodFault");
        state
            .all_current(&kind, namespace)
            .filter_map(|fault| Some(Self { name: fault.name().to_owned(), ..Self::deserialize(fault.spec()).ok()? }))
            .collect()
    }

    /// How many more pods its quota allows in the namespace. `None`: it has no quota.
    pub(super) fn room(&self, state: &ClusterState, namespace: &str) -> Option<usize> {
        let workloads = state.workloads.iter().filter(|(key, _)| key.namespace == namespace);
        let running = workloads.flat_map(|(_, workload)| workload.pods());
        Some(
            self.quota?
                .saturating_sub(running.filter(|pod| pod.fault.template_contains == self.template_contains).count()),
        )
    }

    /// The first of `faults` that applies to the pods of a template.
    pub(super) fn of_template(faults: &[Self], template: &Value) -> Self {
        faults.iter().find(|it| template.to_string().contains(&it.template_contains)).cloned().unwrap_or_default()
    }
}

/// The Deployment whose script the pods of a `live` one follow. A control is a pod of stable.
pub(super) fn scripted_key(state: &ClusterState, key: &ObjectKey, live: &Object) -> ObjectKey {
    let is_control = live.annotation(VERSION_ANNOTATION).is_some_and(|version| version.starts_with(CONTROL_PREFIX));
    let agent = key.name.strip_suffix("-canary").filter(|_| is_control);
    match agent.and_then(|name| state.current(&ObjectKey::new(Kind::AGENT_RUNTIME, &key.namespace, name))) {
        Some(agent) => ObjectKey::new(Kind::DEPLOYMENT, &key.namespace, stable_name(&agent)),
        None => key.clone(),
    }
}

#[derive(Clone)]
pub(super) struct SimulatedPod {
    pub(super) name: String,
    pub(super) number: u64,
    pub(super) created: Timestamp,
    /// `None`: no node has room for it.
    scheduled: Option<Timestamp>,
    /// How long its container needs to become ready. `None`: it never does.
    start: Option<SignedDuration>,
    fault: PodFault,
    /// When it becomes ready after its start, or after its last outage.
    pub(super) ready_at: Option<Timestamp>,
    /// The number of its outages, and the start of the last.
    outages: Option<(u32, Timestamp)>,
    /// Set if it was told to fail for good: since when it has not been ready.
    failed_at: Option<Timestamp>,
    /// When it was told to recover.
    recovered_at: Option<Timestamp>,
    /// Serin's readiness gate, if the pod has it.
    pub(super) gate: Option<SimulatedGate>,
}

#[derive(Clone, Copy)]
pub(super) struct SimulatedGate {
    pub(super) is_open: bool,
    pub(super) since: Timestamp,
}

/// The end and the restart of a container.
#[derive(Clone, Copy)]
struct Restart {
    ended: Timestamp,
    started: Timestamp,
}

impl SimulatedPod {
    /// A pod that is not scheduled yet.
    pub(super) fn new(name: String, number: u64, behaviour: PodBehaviour, fault: PodFault, now: Timestamp) -> Self {
        let start = match behaviour {
            PodBehaviour::ReadyAfter(delay) => Some(delay + duration(fault.starts_in)),
            PodBehaviour::NeverReady => None,
        };
        let (scheduled, ready_at, outages, failed_at, recovered_at) = Default::default();
        Self {
            name,
            number,
            created: now,
            scheduled,
            start,
            fault,
            ready_at,
            outages,
            failed_at,
            recovered_at,
            gate: None,
        }
    }

    pub(super) fn is_scheduled(&self) -> bool {
        self.scheduled.is_some()
    }

    pub(super) fn schedule(&mut self, now: Timestamp) {
        (self.scheduled, self.ready_at) = (Some(now), self.start.map(|start| after(now, start)));
        self.ready_at.take_if(|_| self.fault.waits.is_some());
    }

    /// Ends its fault, if that has this `name`. A container that has never run gets the `next` one.
    pub(super) fn end_fault(&mut self, name: &str, next: &PodFault, now: Timestamp) {
        if self.fault.name != name {
            return;
        }
        // A container that waits for its restart has no outage after that.
        self.fault.times = Some(0);
        if self.fault.waits.is_some() {
            self.fault = next.clone();
            if self.is_scheduled() {
                self.schedule(now);
            }
        }
    }

    pub(super) fn is_ready(&self, now: Timestamp) -> bool {
        self.failed_at.is_none() && self.ready_at.is_some_and(|ready_at| ready_at <= now)
    }

    pub(super) fn is_available(&self, now: Timestamp, min_ready: SignedDuration) -> bool {
        self.is_ready(now) && self.serves_from().is_some_and(|at| now.duration_since(at) >= min_ready)
    }

    /// When both its containers and its gate are ready.
    fn serves_from(&self) -> Option<Timestamp> {
        self.ready_at.and_then(|at| self.gate.map_or(Some(at), |gate| gate.is_open.then(|| at.max(gate.since))))
    }

    /// Makes it fail for good. Returns whether it had not failed yet.
    pub(super) fn fail(&mut self, now: Timestamp) -> bool {
        let since = if self.is_ready(now) { now } else { self.unready_since() };
        self.failed_at.is_none() && self.failed_at.replace(since).is_none()
    }

    /// Makes it ready, if it is scheduled. It has no further outages.
    pub(super) fn recover(&mut self, now: Timestamp) {
        if !self.is_ready(now) {
            self.recovered_at = Some(now);
        }
        self.failed_at = None;
        self.fault.times = Some(0);
        self.start.get_or_insert(SignedDuration::ZERO);
        self.ready_at = self.scheduled.map(|_| self.ready_at.map_or(now, |ready_at| ready_at.min(now)));
    }

    /// When it is gone if it is deleted now.
    pub(super) fn end(&self, now: Timestamp) -> Timestamp {
        if self.is_scheduled() { after(now, duration(self.fault.ends_in)) } else { now }
    }

    /// Begins an outage that is due.
    pub(super) fn advance(&mut self, now: Timestamp) {
        let Some(since) = self.next_outage().filter(|at| *at <= now) else { return };
        self.outages = Some((self.outages.map_or(1, |(count, _)| count + 1), since));
        self.ready_at = Some(match self.restart() {
            Some(restart) => after(restart.started, self.start.unwrap_or_default()),
            None => after(since, duration(self.fault.down_for)),
        });
    }

    /// The times at which its status changes, past ones too.
    pub(super) fn events(&self, min_ready: SignedDuration) -> impl Iterator<Item = Timestamp> + use<> {
        let (ready_at, restart) = (self.ready_at.filter(|_| self.failed_at.is_none()), self.restart());
        let available_at = ready_at.and(self.serves_from()).map(|ready_at| after(ready_at, min_ready));
        [ready_at, available_at, self.next_outage(), restart.map(|it| it.ended), restart.map(|it| it.started)]
            .into_iter()
            .flatten()
    }

    /// Whether its status can change while that of its Deployment does not.
    pub(super) fn changes_alone(&self) -> bool {
        self.outages.is_some() || self.gate.is_some()
    }

    fn next_outage(&self) -> Option<Timestamp> {
        let count = self.outages.map_or(0, |(count, _)| count);
        let has_more = self.fault.failure.is_some() && self.fault.times.is_none_or(|times| count < times);
        let ready_at = self.ready_at.filter(|_| has_more && self.failed_at.is_none())?;
        Some(after(ready_at, duration(self.fault.fails_after.max(1))))
    }

    /// The restart in the last outage.
    fn restart(&self) -> Option<Restart> {
        let (count, since) = self.outages?;
        let ended = match self.fault.failure? {
            PodOutage::Crash | PodOutage::OutOfMemory => since,
            PodOutage::Hang => after(since, duration(self.fault.down_for)),
            PodOutage::Flap => return None,
        };
        let back_off = match count.checked_sub(2) {
            Some(doublings) => (FIRST_BACK_OFF * (1 << doublings.min(5))).min(LONGEST_BACK_OFF),
            None => SignedDuration::ZERO,
        };
        Some(Restart { ended, started: after(ended, back_off) })
    }

    fn unready_since(&self) -> Timestamp {
        self.failed_at.or(self.outages.map(|(_, since)| since)).or(self.scheduled).unwrap_or(self.created)
    }

    /// The object of a pod with this template.
    pub(super) fn render(&self, namespace: &str, template: &Value, now: Timestamp) -> Object {
        let mut pod = Object::bare(&ObjectKey::new(Kind::POD, namespace, &self.name));
        pod.set(&["metadata", "labels"], template["metadata"]["labels"].clone());
        for path in [["metadata", "annotations"], ["spec", "readinessGates"]] {
            template[path[0]].get(path[1]).into_iter().for_each(|value| pod.set(&path, value.clone()));
        }
        pod.set(&["metadata", "creationTimestamp"], seconds(self.created));
        let containers = template["spec"]["containers"].as_array().map(Vec::as_slice).unwrap_or_default();
        let used_fields = |container: &Value| json!({"name": container["name"], "image": container["image"], "livenessProbe": container["livenessProbe"], "resources": container["resources"]});
        pod.set(&["spec", "containers"], containers.iter().map(used_fields).collect::<Value>());
        let condition = |kind: &str, is_true: bool, since: Timestamp| {
            let status = if is_true { "True" } else { "False" };
            json!({"type": kind, "status": status, "lastTransitionTime": seconds(since)})
        };
        let Some(scheduled) = self.scheduled else {
            let mut unschedulable = condition("PodScheduled", false, self.created);
            unschedulable["reason"] = "Unschedulable".into();
            unschedulable["message"] = "0/1 nodes are available: 1 Too many pods.".into();
            pod.set(&["status"], json!({"phase": "Pending", "conditions": [unschedulable]}));
            return pod;
        };
        let is_ready = self.is_ready(now);
        let changed = self.ready_at.max(self.recovered_at).filter(|_| is_ready).unwrap_or(self.unready_since());
        let mut conditions = vec![
            condition("PodScheduled", true, scheduled),
            condition("Initialized", true, scheduled),
            condition("Ready", is_ready, changed),
        ];
        if let Some(SimulatedGate { is_open, since }) = self.gate {
            conditions[2] = condition("Ready", is_ready && is_open, if is_open { changed.max(since) } else { since });
            conditions[2]["reason"] = (is_ready && !is_open).then_some("ReadinessGatesNotReady").into();
            conditions
                .extend([condition("ContainersReady", is_ready, changed), condition(TRAFFIC_GATE, is_open, since)]);
        }
        // The last container has the faults.
        let status = |(index, container): (usize, &Value)| {
            let mut status = match index + 1 == containers.len() {
                true => self.container_status(scheduled, now),
                false => json!({"ready": true, "restartCount": 0, "state": {"running": {}}}),
            };
            (status["name"], status["image"]) = (container["name"].clone(), container["image"].clone());
            status["imageID"] = container["image"].as_str().and_then(|image| self.image_id(image)).into();
            status
        };
        let statuses: Value = containers.iter().enumerate().map(status).collect();
        pod.set(&["status"], json!({"phase": "Running", "conditions": conditions, "containerStatuses": statuses}));
        pod.remove_nulls();
        pod
    }

    fn image_id(&self, image: &str) -> Option<String> {
        let ImageRef { repository, digest, .. } = ImageRef::parse(image);
        let fault = &self.fault;
        let after_restart = self.restart().and(fault.digest_after_restart.as_ref());
        let of_tag = after_restart.or(fault.repository_digests.get(repository)).or(fault.image_digest.as_ref())?;
        let pulled = if digest.is_empty() { of_tag } else { digest };
        let reported = fault.reported_as.get(pulled).map_or(pulled, String::as_str);
        Some(format!("{repository}@{reported}"))
    }

    fn container_status(&self, scheduled: Timestamp, now: Timestamp) -> Value {
        let running = |since| json!({"running": {"startedAt": seconds(since)}});
        let mut status = json!({"ready": self.is_ready(now), "restartCount": 0, "state": running(scheduled)});
        if let Some(reason) = &self.fault.waits {
            let not_found = reason.contains("ImagePull").then_some("failed to resolve reference: not found");
            status["state"] =
                json!({"waiting": {"reason": reason, "message": self.fault.message.as_deref().or(not_found)}});
        }
        let (Some(restart), Some((count, since))) = (self.restart(), self.outages) else { return status };
        let run = duration(self.fault.fails_after) + self.start.unwrap_or_default();
        let last_start = since.checked_sub(run).unwrap_or(scheduled);
        status["restartCount"] = (count - u32::from(now < restart.started)).into();
        if now < restart.ended {
            status["state"] = running(last_start);
            return status;
        }
        let (code, reason) = match self.fault.failure {
            Some(PodOutage::OutOfMemory) => (137, "OOMKilled"),
            Some(PodOutage::Hang) => (137, "Error"),
            Some(PodOutage::Crash | PodOutage::Flap) | None => (1, "Error"),
        };
        let (started, finished) = (seconds(last_start), seconds(restart.ended));
        status["lastState"] =
            json!({"terminated": {"exitCode": code, "reason": reason, "startedAt": started, "finishedAt": finished}});
        status["state"] = match now < restart.started {
            true => json!({"waiting": {"reason": "CrashLoopBackOff"}}),
            false => running(restart.started),
        };
        status
    }
}

fn duration(seconds: u32) -> SignedDuration {
    SignedDuration::from_secs(seconds.into())
}

/// The `pod` with the marks of the controller of a `workload`.
pub(super) fn with_owner(mut pod: Object, workload: &ObjectKey, revision: u64) -> Object {
    let (label, owner) = if workload.kind == Kind::DEPLOYMENT {
        (TEMPLATE_HASH_LABEL, json!({"kind": "ReplicaSet", "name": format!("{}-{revision}", workload.name)}))
    } else {
        (REVISION_HASH_LABEL, json!({"kind": workload.kind.kind, "name": workload.name}))
    };
    pod.set(&["metadata", "labels", label], revision.to_string());
    pod.set(&["metadata", "ownerReferences"], json!([owner]));
    pod
}
