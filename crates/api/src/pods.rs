//! What the status of a pod says.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::duration::after;
use crate::names::TEMPLATE_HASH_LABEL;
use crate::workload::{STATEFUL_SET, has_traffic_gate};
use serin_base::object::{Object, ObjectKey};

/// The reasons of the kubelet for a container that it cannot start.
const CANNOT_START: [&str; 7] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "ErrImageNeverPull",
    "CreateContainerConfigError",
    "CreateContainerError",
    "RunContainerError",
];

pub fn has_ended(pod: &Object) -> bool {
    matches!(pod.text("/status/phase"), Some("Failed" | "Succeeded"))
}

/// Whether the cluster has stopped a pod or lost its node, through no fault of its version.
pub fn is_disrupted(pod: &Object) -> bool {
    let is_target = pod.condition("DisruptionTarget").is_some_and(|target| target["status"] == "True");
    let is_unreachable = is_unready(pod) && unready_containers(pod).next().is_none();
    exceeded_limit(pod).is_none() && (pod.is_terminating() || has_ended(pod) || is_target || is_unreachable)
}

/// Whether a container cannot start, or keeps crashing.
pub fn has_broken_container(pod: &Object) -> bool {
    unready_containers(pod).any(|container| match container["state"]["waiting"]["reason"].as_str() {
        Some("CrashLoopBackOff") => container["restartCount"].as_u64() > Some(1),
        reason => reason.is_some_and(|reason| CANNOT_START.contains(&reason)),
    })
}

/// Why the kubelet has evicted a pod, if it was for a limit of the pod and not for its node.
pub fn exceeded_limit(pod: &Object) -> Option<&str> {
    let is_evicted = pod.text("/status/reason") == Some("Evicted") && pod.condition("DisruptionTarget").is_none();
    pod.text("/status/message").filter(|message| is_evicted && message.contains("limit"))
}

/// A condition of a pod. Serin's own gate says nothing about its health, and hides the changes of
/// `Ready`. So `ContainersReady` stands in, unless the pod is ready or its node is lost.
pub fn condition<'a>(pod: &'a Object, kind: &str) -> Option<&'a Value> {
    let found = pod.condition(kind)?;
    let of_containers = pod.condition("ContainersReady").filter(|_| kind == "Ready" && has_traffic_gate(pod.spec()));
    of_containers.filter(|it| it["status"] != "True" || found["reason"] == "ReadinessGatesNotReady").or(Some(found))
}

/// Whether a pod runs, or is being deleted. Its object outlasts its containers by a moment.
pub fn needs_controller(pod: &Object, now: Timestamp) -> bool {
    end_of_termination(pod).map_or(!has_ended(pod), |end| now < end)
}

/// Whether a pod should be ready, and is not.
pub fn is_unready(pod: &Object) -> bool {
    !pod.is_terminating() && condition(pod, "Ready").is_none_or(|ready| ready["status"] != "True")
}

/// The state of a container, or the condition, that keeps a pod from running. It has a `reason`.
/// `None`: the pod is starting.
pub fn why_failing(pod: &Object) -> Option<&Value> {
    // Containers that wait for others say `PodInitializing` or `ContainerCreating`.
    let is_failure = |state: &&Value| {
        !["PodInitializing", "ContainerCreating", "Completed"].iter().any(|reason| state["reason"] == *reason)
    };
    let states = ["/state/waiting", "/state/terminated", "/lastState/terminated"];
    let failed =
        states.iter().find_map(|state| unready_containers(pod).filter_map(|it| it.pointer(state)).find(is_failure));
    failed.or_else(|| pod.condition("PodScheduled").filter(|scheduled| scheduled["status"] == "False"))
}

/// When a terminating pod stops counting. As in a ResourceQuota, that is one grace period after
/// `deletionTimestamp`.
pub fn end_of_termination(pod: &Object) -> Option<Timestamp> {
    let grace = SignedDuration::from_secs(pod.integer("/metadata/deletionGracePeriodSeconds").unwrap_or(0));
    Some(after(pod.at("/metadata/deletionTimestamp").and_then(time)?, grace))
}

/// The statuses of all containers.
pub fn containers(pod: &Object) -> impl Iterator<Item = &Value> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"].into_iter();
    lists.filter_map(|list| pod.at(list)?.as_array()).flatten()
}

pub fn unready_containers(pod: &Object) -> impl Iterator<Item = &Value> {
    containers(pod).filter(|container| container["ready"] != true)
}

pub fn created(object: &Object) -> Timestamp {
    object.at("/metadata/creationTimestamp").and_then(time).unwrap_or(Timestamp::MIN)
}

/// The last write to an object, by the clock of the API server.
pub fn last_write(object: &Object) -> Option<Timestamp> {
    object.at("/metadata/managedFields")?.as_array()?.iter().filter_map(|entry| time(&entry["time"])).max()
}

/// A time of Kubernetes.
pub fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

/// Whether a `workload` controls a `pod`. Its selector can also match the pods of Jobs, of workers
/// and of Serin.
pub fn owns_pod(workload: &ObjectKey, pod: &Object) -> bool {
    let name = workload.name.as_str();
    let (kind, name) = match pod.label(TEMPLATE_HASH_LABEL) {
        _ if workload.kind == STATEFUL_SET => ("StatefulSet", name.to_owned()),
        Some(hash) => ("ReplicaSet", format!("{name}-{hash}")),
        None => return false,
    };
    let owners = pod.at("/metadata/ownerReferences").and_then(|owners| owners.as_array());
    owners.into_iter().flatten().any(|owner| owner["kind"] == kind && owner["name"] == *name)
}

/// The part of a container's log to read.
#[derive(Clone, Copy, Debug)]
pub struct LogWindow<'a> {
    pub pod: &'a str,
    pub container: &'a str,
    pub since: jiff::Timestamp,
    /// How many of the newest lines.
    pub lines: usize,
    pub bytes: usize,
}
