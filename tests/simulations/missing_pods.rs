//! Pods that do not come, and autoscalers that do not work, are shown in the words of Kubernetes.

use super::*;
use serin_api::names::{AGENT_LABEL, TRACK_LABEL};
use serin_base::object::MergePatch;
use serin_cluster::Cluster as _;
use serin_cluster::simulated::PodBehaviour;

/// An agent that lacks a pod of stable. The test writes the status of that pod.
fn with_failed_pod() -> AgentTest {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(30);
    test.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::NeverReady));
    let labels = json!({AGENT_LABEL: "agent", TRACK_LABEL: "stable"});
    let metadata = json!({"name": "agent-1", "namespace": "prod", "labels": labels});
    test.create("kubelet", json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata}));
    test.push_agent(&agent("", STEPS).replace("replicas: 2", "replicas: 3"));
    test
}

fn set_status(test: &AgentTest, kind: Kind, name: &str, status: Value) {
    let live = test.live(kind, name).unwrap();
    // The simulated cluster has no subresource for these kinds.
    let write = MergePatch::of(&live, Part::Main, json!({"status": status})).unwrap();
    test.cluster.patch(&write).now_or_never().unwrap().unwrap();
}

fn container(state: Value, last: Value) -> Value {
    json!({"containerStatuses": [{"name": "runtime", "image": "bot:2", "ready": false, "state": state, "lastState": last}]})
}

fn waiting(reason: &str, message: &str) -> Value {
    json!({"waiting": {"reason": reason, "message": message}})
}

#[test]
fn a_failure_of_a_pod_is_quoted_within_15_seconds_and_is_a_problem_after_a_minute() {
    let unscheduled =
        json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no room"});
    let unready = json!({"type": "Ready", "status": "False", "message": "containers with unready status: [runtime]"});
    let missing_key = waiting("CreateContainerConfigError", "couldn't find key api-key in Secret prod/llm");
    for (status, health, message) in [
        (json!({"conditions": [unscheduled]}), AgentHealth::Degraded, "cannot be scheduled: no room"),
        (json!({"conditions": [unready]}), AgentHealth::Progressing, "are not ready: containers with unready status"),
        (container(missing_key, json!({})), AgentHealth::Degraded, "find key api-key in Secret prod/llm"),
    ] {
        let mut test = with_failed_pod();
        set_status(&test, Kind::POD, "agent-1", status);
        test.run_for(15);
        assert_eq!(test.health().1.contains(message), health == AgentHealth::Degraded, "{:?}", test.health());
        test.run_for(35);
        assert_eq!((test.health().0, test.alerts()), (AgentHealth::Progressing, vec![]));
        test.run_for(20);
        assert!(test.health().0 == health && test.health().1.contains(message), "{:?}", test.health());
        assert_eq!(test.alerts().len(), 1);
        // A tool that waits for the agent goes on waiting.
        assert_eq!(test.condition("Stalled"), None);

        test.cluster.recover_pods(&ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent"));
        test.run_for(10);
        assert_eq!((test.health().0, test.alerts()), (AgentHealth::Healthy, vec![]));
    }
}

#[test]
fn the_attempts_of_the_kubelet_and_a_restart_of_serin_do_not_change_the_message() {
    let ended = json!({"terminated": {"reason": "OOMKilled", "exitCode": 137, "message": "the key is hush"}});
    let crash = [
        container(waiting("CrashLoopBackOff", "back-off 10s"), ended.clone()),
        container(json!({"running": {}}), ended.clone()),
        container(ended.clone(), ended),
    ];
    let pull = [waiting("ErrImagePull", "not found"), waiting("ImagePullBackOff", "Back-off pulling image")];
    for (statuses, message) in [
        (crash.to_vec(), "pods of stable crash: container runtime has ended with exit code 137 (OOMKilled)"),
        (pull.map(|state| container(state, json!({}))).to_vec(), "pods of stable cannot pull image bot:2: not found"),
    ] {
        let mut test = with_failed_pod();
        for status in statuses {
            set_status(&test, Kind::POD, "agent-1", status);
            test.run_for(130);
            assert_eq!(test.health(), (AgentHealth::Degraded, message.to_owned()));
            test.restart();
            test.run_for(1);
            assert_eq!(test.condition("PodsReady").unwrap()["message"], message);
        }
    }
}

#[test]
fn an_update_whose_pods_never_get_ready_is_not_healthy() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(30);
    test.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::NeverReady));
    test.write(AGENT, &agent("", STEPS).replace("1.0.0", "2.0.0"));
    test.fetch();
    test.run_for(30);
    assert_eq!(test.health().0, AgentHealth::Progressing);
    test.run_for(600);
    assert_eq!(test.health(), (AgentHealth::Degraded, "the Deployment has exceeded its progress deadline".to_owned()));
    assert_eq!(test.condition("Stalled").unwrap()["reason"], "ProgressDeadlineExceeded");
}

#[test]
fn a_candidate_for_a_first_version_that_never_started_names_the_way_out() {
    let mut test = AgentTest::alone(STEPS);
    test.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::NeverReady));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(90);
    assert!(test.message().ends_with("to replace it with pack 2.0.0 now, run `serin promote`"), "{}", test.message());
    assert_eq!(test.condition("PodsReady").unwrap()["reason"], "PodsNotReady");
}

#[test]
fn an_autoscaler_that_does_not_work_says_why() {
    for (kind, object, condition) in
        [("hpa", Kind::HORIZONTAL_POD_AUTOSCALER, "ScalingActive"), ("keda", Kind::SCALED_OBJECT, "Ready")]
    {
        let mut test = AgentTest::alone(STEPS);
        let autoscaling = format!("autoscaling: {{enabled: true, type: {kind}, keda: {{connectionThreshold: 20}}}}");
        test.write(AGENT, &agent("", STEPS).replace("replicas: 2", &autoscaling));
        test.run_for(30);
        let since = test.clock.now().to_string();
        let failed =
            json!({"type": condition, "status": "False", "message": "no metrics", "lastTransitionTime": since});
        set_status(&test, object.clone(), "agent", json!({"conditions": [failed]}));
        test.run_for(50);
        assert_eq!(test.health().0, AgentHealth::Healthy);
        test.run_for(20);
        assert_eq!(test.health(), (AgentHealth::Degraded, format!("the {} does not scale: no metrics", object.kind)));
        let threshold =
            test.live(object, "agent").unwrap().text("/spec/triggers/0/metadata/threshold").map(str::to_owned);
        assert_eq!(threshold.as_deref(), (kind == "keda").then_some("20"));
    }
}
