//! What the simulated cluster assumes about pods with faults. Each case runs on the simulated cluster
//! and on a real node.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterReader as _;
use serin_cluster::simulated::SimulatedCluster;
use serin_io::clock::SimulatedClock;

use super::support::cluster::{Namespace, pod_spec};
use super::support::faulty::Fault;

/// The namespace in the simulated cluster.
const NAMESPACE: &str = "pods";

enum AnyCluster {
    Simulated(Box<SimulatedCluster>, Arc<SimulatedClock>),
    Real(Box<Namespace>),
}

/// What is wrong with the pods of a Deployment.
#[derive(Clone, Copy)]
enum Trouble {
    Crash,
    Hang,
    Flap,
    SlowStart,
    SlowEnd,
    NoRoom,
}

impl Trouble {
    /// The fields of the container on a real node, and the object that has the same effect in the
    /// simulated cluster.
    fn causes(self) -> (Value, Value) {
        let fault = |real: Fault, spec: Value| {
            let simulated = json!({"apiVersion": "simulation.serin.dev/v1alpha1", "kind": "PodFault", "spec": spec});
            (json!({"env": [real.variable()]}), simulated)
        };
        match self {
            Self::Crash => fault(Fault::ExitAfter(10), json!({"failure": "crash", "failsAfter": 10})),
            Self::Hang => fault(Fault::HangAfter(10), json!({"failure": "hang", "failsAfter": 10, "downFor": 10})),
            Self::Flap => fault(Fault::Flap(10), json!({"failure": "flap", "failsAfter": 10, "downFor": 10})),
            Self::SlowStart => fault(Fault::SlowStart(10), json!({"startsIn": 10})),
            Self::SlowEnd => fault(Fault::SlowEnd(15), json!({"endsIn": 15})),
            Self::NoRoom => (
                json!({"resources": {"limits": {"example.com/missing": "1"}}}),
                json!({"apiVersion": "v1", "kind": "Node", "status": {"allocatable": {"pods": "0"}}}),
            ),
        }
    }
}

impl AnyCluster {
    async fn create(&self, plural: &str, object: Value) {
        match self {
            Self::Real(namespace) => drop(namespace.apply(plural, &object, "test").await),
            Self::Simulated(cluster, _) => {
                let mut object = Object::from_value(object).unwrap();
                if plural != "nodes" {
                    object.set(&["metadata", "namespace"], NAMESPACE);
                }
                cluster.create("test", &object).unwrap();
                cluster.edit("test", &object.key(), |live| live.merge(&object.clone().into_value())).unwrap();
            }
        }
    }

    /// Creates a Deployment with one pod.
    async fn deploy(&self, name: &str, trouble: Trouble) {
        let (mut container, mut cause) = trouble.causes();
        if let Self::Simulated(..) = self {
            cause["metadata"] = json!({"name": name});
            self.create(if cause["kind"] == "Node" { "nodes" } else { "podfaults" }, cause).await;
        }
        let probe =
            |failures: u32| json!({"httpGet": {"port": 8080}, "periodSeconds": 1, "failureThreshold": failures});
        container["readinessProbe"] = probe(2);
        if let Trouble::Hang = trouble {
            (container["startupProbe"], container["livenessProbe"]) = (probe(240), probe(10));
        }
        let mut spec = pod_spec(container);
        spec["terminationGracePeriodSeconds"] = if let Trouble::Hang = trouble { 2 } else { 30 }.into();
        let labels = json!({"app": name});
        let template = json!({"metadata": {"labels": labels}, "spec": spec});
        let spec = json!({"replicas": 1, "selector": {"matchLabels": labels}, "template": template});
        let deployment =
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec});
        self.create("deployments", deployment).await;
    }

    async fn scale(&self, name: &str, replicas: u32) {
        let patch = json!({"spec": {"replicas": replicas}});
        match self {
            Self::Real(namespace) => drop(namespace.edit("deployments", name, &patch).await),
            Self::Simulated(cluster, _) => {
                let key = ObjectKey::new(Kind::DEPLOYMENT, NAMESPACE, name);
                cluster.edit("test", &key, |live| live.merge(&patch)).unwrap();
            }
        }
    }

    /// A Deployment and its pod. Null: there is none.
    async fn read(&self, name: &str) -> (Value, Value) {
        let (deployment, pods) = match self {
            Self::Real(namespace) => (namespace.get("deployments", name).await, namespace.list("pods").await),
            Self::Simulated(cluster, _) => {
                let value = |object: Arc<Object>| Arc::unwrap_or_clone(object).into_value();
                let pods = cluster.list_labelled(&Kind::POD, Some(NAMESPACE), ("app", name)).await.unwrap();
                let deployment = cluster.live(&ObjectKey::new(Kind::DEPLOYMENT, NAMESPACE, name));
                (deployment.map(value), pods.into_iter().map(value).collect())
            }
        };
        let pod = pods.into_iter().find(|pod| pod["metadata"]["labels"]["app"] == name);
        (deployment.unwrap_or_default(), pod.unwrap_or_default())
    }

    /// Waits until `holds` is true for a Deployment and its pod, and returns them.
    async fn until(&self, name: &str, what: &str, holds: impl Fn(&Value, &Value) -> bool) -> (Value, Value) {
        let probe = || async { Some(self.read(name).await).filter(|(deployment, pod)| holds(deployment, pod)) };
        let (cluster, clock) = match self {
            Self::Real(namespace) => return namespace.eventually(what, probe).await,
            Self::Simulated(cluster, clock) => (cluster, clock),
        };
        for _ in 0..240 {
            cluster.advance();
            if let Some(found) = probe().await {
                return found;
            }
            clock.advance(SignedDuration::from_secs(1));
        }
        panic!("waited in vain: {what}; last seen: {:?}", self.read(name).await);
    }

    async fn until_ready(&self, name: &str) -> Value {
        self.until(name, "the pod is ready", |deployment, pod| is_ready(pod) && available(deployment) == 1).await.1
    }

    async fn until_unready(&self, name: &str) -> Value {
        self.until(name, "the pod is not ready", |deployment, pod| !is_ready(pod) && available(deployment) == 0).await.1
    }
}

fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

fn is_ready(pod: &Value) -> bool {
    condition(pod, "Ready")["status"] == "True"
}

fn available(deployment: &Value) -> u64 {
    deployment["status"]["availableReplicas"].as_u64().unwrap_or(0)
}

fn container(pod: &Value) -> &Value {
    &pod["status"]["containerStatuses"][0]
}

fn time(value: &Value) -> Timestamp {
    value.as_str().unwrap().parse().unwrap()
}

fn changed(pod: &Value, kind: &str) -> Timestamp {
    time(&condition(pod, kind)["lastTransitionTime"])
}

async fn a_pod_that_crashes_is_restarted_and_then_backs_off(cluster: &AnyCluster) {
    cluster.deploy("a", Trouble::Crash).await;
    cluster.until_ready("a").await;
    let backs_off = |deployment: &Value, pod: &Value| {
        container(pod)["restartCount"] == 1
            && container(pod)["state"]["running"].is_null()
            && available(deployment) == 0
    };
    let (deployment, pod) = cluster.until("a", "the container has ended twice", backs_off).await;
    let end = &container(&pod)["lastState"]["terminated"];
    assert_eq!((&end["exitCode"], &end["reason"], is_ready(&pod)), (&json!(1), &json!("Error"), false));
    // The Deployment was complete, so its deadline no longer applies.
    assert_eq!(condition(&deployment, "Progressing")["reason"], "NewReplicaSetAvailable");
}

async fn a_pod_that_hangs_loses_its_readiness_before_it_is_killed(cluster: &AnyCluster) {
    cluster.deploy("a", Trouble::Hang).await;
    cluster.until_ready("a").await;
    let down = cluster.until_unready("a").await;
    assert_eq!((&container(&down)["restartCount"], &container(&down)["ready"]), (&json!(0), &json!(false)));
    let (_, pod) = cluster.until("a", "it has restarted", |_, pod| container(pod)["restartCount"] == 1).await;
    let end = &container(&pod)["lastState"]["terminated"];
    assert_eq!((&end["exitCode"], &end["reason"]), (&json!(137), &json!("Error")));
    assert!(time(&end["finishedAt"]) > changed(&down, "Ready"));
}

async fn a_pod_that_flaps_shows_it_only_in_the_time_of_its_condition(cluster: &AnyCluster) {
    cluster.deploy("a", Trouble::Flap).await;
    let first = cluster.until_ready("a").await;
    let down = cluster.until_unready("a").await;
    assert!(changed(&down, "Ready") > changed(&down, "Initialized"));
    let second = cluster.until_ready("a").await;
    assert!(changed(&second, "Ready") > changed(&first, "Ready"));
    assert_eq!(container(&second)["restartCount"], 0);
}

async fn a_pod_that_starts_slowly_has_not_been_ready_since_it_was_initialized(cluster: &AnyCluster) {
    cluster.deploy("a", Trouble::SlowStart).await;
    let (_, pod) = cluster.until("a", "it runs", |_, pod| container(pod)["state"]["running"].is_object()).await;
    assert!(!is_ready(&pod) && changed(&pod, "Ready") <= changed(&pod, "Initialized"), "{pod}");
    cluster.until_ready("a").await;
}

async fn a_pod_that_terminates_counts_for_its_quota_and_not_for_its_deployment(cluster: &AnyCluster) {
    let spec = json!({"hard": {"pods": "1"}});
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "pods"}, "spec": spec});
    cluster.create("resourcequotas", quota).await;
    cluster.deploy("a", Trouble::SlowEnd).await;
    cluster.until_ready("a").await;
    cluster.scale("a", 0).await;
    let (_, pod) = cluster.until("a", "it has no pods", |it, _| it["status"]["replicas"].is_null()).await;
    assert!(pod["metadata"]["deletionTimestamp"].is_string(), "{pod}");
    cluster.deploy("b", Trouble::SlowEnd).await;
    let refusal = |deployment: &Value| condition(deployment, "ReplicaFailure")["message"].as_str().map(str::to_owned);
    let (refused, _) = cluster.until("b", "its pod is refused", |it, _| refusal(it).is_some()).await;
    assert!(refusal(&refused).unwrap().contains("exceeded quota"));
    cluster.scale("b", 0).await;
    cluster.until("b", "nothing is refused", |it, _| refusal(it).is_none()).await;
    cluster.until("a", "its pod is gone", |_, pod| pod.is_null()).await;
    cluster.scale("b", 1).await;
    cluster.until_ready("b").await;
}

async fn a_pod_without_room_is_unschedulable_and_counts_for_its_deployment(cluster: &AnyCluster) {
    cluster.deploy("a", Trouble::NoRoom).await;
    let is_pending =
        |it: &Value, pod: &Value| it["status"]["replicas"] == 1 && condition(pod, "PodScheduled").is_object();
    let (_, pod) = cluster.until("a", "the scheduler has seen it", is_pending).await;
    let scheduled = condition(&pod, "PodScheduled");
    assert_eq!((&scheduled["status"], &scheduled["reason"]), (&json!("False"), &json!("Unschedulable")));
    assert_eq!(container(&pod), &Value::Null);
}

macro_rules! cases {
    ($($case:ident),*) => {
        #[tokio::test]
        async fn the_simulated_cluster_keeps_the_contract() {
            $(
                let clock = Arc::new(SimulatedClock::starting_at(Timestamp::UNIX_EPOCH));
                $case(&AnyCluster::Simulated(Box::new(SimulatedCluster::new(clock.clone())), clock)).await;
            )*
        }

        #[tokio::test]
        #[ignore = "needs a node"]
        async fn a_real_node_keeps_the_contract() {
            tokio::join!($(async { $case(&AnyCluster::Real(Box::new(Namespace::create("contract").await))).await }),*);
        }
    };
}

cases!(
    a_pod_that_crashes_is_restarted_and_then_backs_off,
    a_pod_that_hangs_loses_its_readiness_before_it_is_killed,
    a_pod_that_flaps_shows_it_only_in_the_time_of_its_condition,
    a_pod_that_starts_slowly_has_not_been_ready_since_it_was_initialized,
    a_pod_that_terminates_counts_for_its_quota_and_not_for_its_deployment,
    a_pod_without_room_is_unschedulable_and_counts_for_its_deployment
);
