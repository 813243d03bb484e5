//! Statuses as a kubelet writes them.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Pod, PodState};
use serin_api::names::TRACK_LABEL;
use serin_api::pods::needs_controller;
use serin_base::object::Object;

pub(crate) fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_000_000 + second).unwrap()
}

/// A pod from second 0, whose readiness has last changed at this second.
pub(crate) fn pod(is_ready: bool, changed: i64, mut container: Value) -> Object {
    let condition = |kind, is_true: bool, second| json!({"type": kind, "status": if is_true { "True" } else { "False" }, "lastTransitionTime": at(second)});
    container["name"] = "runtime".into();
    let probe = json!({"periodSeconds": 20, "failureThreshold": 6});
    Object::from_value(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "a", "labels": {TRACK_LABEL: "canary"}, "creationTimestamp": at(0)},
        "spec": {"containers": [{"name": "runtime", "livenessProbe": probe, "startupProbe": probe}]},
        "status": {
            "conditions": [condition("Initialized", true, 1), condition("Ready", is_ready, changed)],
            "containerStatuses": [container],
        },
    }))
    .unwrap()
}

/// A container that has run from second 2, and has been started again.
pub(crate) fn restarted(code: i64, reason: &str, second: i64) -> Value {
    let end = json!({"exitCode": code, "reason": reason, "startedAt": at(2), "finishedAt": at(second)});
    json!({"restartCount": 1, "state": {"running": {"startedAt": at(second)}}, "lastState": {"terminated": end}})
}

#[test]
fn only_a_pod_whose_own_container_fails_after_it_was_ready_is_down() {
    let state = |pod: &Object| Pod::read(pod, at(500)).map(|pod| pod.state);
    assert_eq!(state(&pod(false, 1, restarted(1, "Error", 30))), Some(PodState::Starting));
    assert_eq!(state(&pod(false, 30, restarted(1, "Error", 30))), Some(PodState::Down));
    assert_eq!(state(&pod(false, 30, json!({"ready": true}))), Some(PodState::Unreachable));
    assert_eq!(state(&pod(false, 499, json!({}))), Some(PodState::Ready), "no probe fails for only a second");
    assert_eq!(state(&pod(false, 498, json!({}))), Some(PodState::Down));
    let mut evicted = pod(false, 30, json!({}));
    evicted.set(&["metadata", "deletionTimestamp"], at(490).to_string());
    evicted.set(&["metadata", "deletionGracePeriodSeconds"], 30);
    assert_eq!(state(&evicted), Some(PodState::Terminating));
    assert!(Pod::read(&evicted, at(520)).is_none(), "a lost node never confirms its end");
    evicted.set(&["status", "phase"], "Failed");
    assert_eq!(state(&evicted), None);
}

#[test]
fn a_probe_is_blamed_only_for_the_end_of_a_container_that_was_not_ready() {
    for (changed, container, words) in [
        (60, restarted(137, "Error", 200), Some("was killed by its liveness probe")),
        (60, restarted(0, "Completed", 200), Some("was killed by its liveness probe")),
        (1, restarted(143, "Error", 200), Some("was killed by its startup probe")),
        (60, restarted(137, "OOMKilled", 200), Some("has ended with exit code 137 (OOMKilled)")),
        (60, restarted(1, "Error", 200), Some("has ended with exit code 1 (Error)")),
        (201, restarted(137, "Error", 200), Some("has ended with exit code 137 (Error)")),
        (1, restarted(0, "Completed", 3), Some("has ended with exit code 0 (Completed)")),
        // It has been ready since that end.
        (400, restarted(137, "Error", 200), None),
    ] {
        let found = Pod::read(&pod(false, changed, container), at(500)).unwrap().exit().map(|exit| exit.words);
        assert_eq!(found, words.map(|words| format!("container runtime {words}")));
    }
}

#[test]
fn a_pod_that_was_initialized_again_is_down_if_an_earlier_step_had_it() {
    let object = pod(false, 1, json!({}));
    let state = |all_ready_at| Pod::read(&object, at(500)).unwrap().knowing(Some(at(all_ready_at))).state;
    assert_eq!((state(-1), state(0)), (PodState::Starting, PodState::Down));
}

#[test]
fn a_deleted_pod_needs_its_controller_until_its_object_is_gone() {
    let pod = |phase: &str, deleted_at: Option<&str>| {
        let metadata = json!({"name": "a", "deletionTimestamp": deleted_at, "deletionGracePeriodSeconds": 30});
        Object::from_value(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": {"phase": phase}}))
    };
    let now = "2027-01-01T00:01:00Z".parse().unwrap();
    for (phase, deleted_at, is_needed) in [
        ("Running", None, true),
        ("Failed", None, false),
        ("Succeeded", Some("2027-01-01T00:01:20Z"), true),
        ("Running", Some("2027-01-01T00:00:00Z"), false),
    ] {
        assert_eq!(needs_controller(&pod(phase, deleted_at).unwrap(), now), is_needed, "{phase} {deleted_at:?}");
    }
}

#[test]
fn a_running_container_that_is_not_ready_waits_for_a_probe() {
    for (container, probe) in [
        (json!({"started": true, "state": {"running": {}}}), Some("readiness")),
        (json!({"started": false, "state": {"running": {}}}), Some("startup")),
        (json!({"started": false, "state": {"waiting": {}}}), None),
    ] {
        let mut object = pod(false, 1, container);
        let unready = json!({"type": "ContainersReady", "status": "False", "reason": "ContainersNotReady"});
        object.set(&["status", "conditions"], json!([unready]));
        let words = Pod::read(&object, at(500)).unwrap().awaited_probe();
        assert_eq!(words.as_deref().map(|words| words.split(' ').nth(8).unwrap()), probe, "{words:?}");
    }
}
