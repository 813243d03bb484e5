//! Simulated time, faults and delayed reads, which the contract suite cannot test on a real
//! cluster.

use futures::FutureExt as _;
use futures::executor::block_on;
use serde_json::json;

use super::store::DEFAULT_READY;
use super::*;
use serin_base::object::{Expect, FieldManager};
use serin_io::clock::SimulatedClock;

struct TestCluster {
    clock: Arc<SimulatedClock>,
    cluster: SimulatedCluster,
}

const SECOND: SignedDuration = SignedDuration::from_secs(1);

impl TestCluster {
    fn new() -> Self {
        let clock = Arc::new(SimulatedClock::starting_at(Timestamp::UNIX_EPOCH));
        let cluster = SimulatedCluster::new(Arc::clone(&clock) as Arc<dyn Clock>);
        Self { clock, cluster }
    }

    fn pass(&self, time: SignedDuration) -> Option<Timestamp> {
        self.clock.advance(time);
        self.cluster.advance()
    }

    fn apply(&self, object: &Object) -> Result<Arc<Object>, ClusterError> {
        let expect = self.cluster.live(&object.key()).and_then(|live| live.uid()).map_or(Expect::Absent, Expect::Uid);
        let object = object.clone();
        block_on(self.cluster.apply(&Apply { object, manager: FieldManager::Rollout, expect, part: Part::Main }))
    }

    fn status(&self, name: &str) -> Value {
        let live = self.cluster.live(&deployment_key(name)).expect("a deployment");
        live.at("/status").cloned().unwrap_or_default()
    }

    fn available(&self) -> Vec<String> {
        let mut names: Vec<String> =
            self.cluster.pods().into_iter().filter(|pod| pod.is_available).map(|pod| pod.name).collect();
        names.sort();
        names
    }
}

fn config(name: &str, value: &str) -> Object {
    let mut object = Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "n", name));
    object.set(&["data", "x"], value);
    object
}

fn deployment_key(name: &str) -> ObjectKey {
    ObjectKey::new(Kind::DEPLOYMENT, "n", name)
}

fn deployment(replicas: u32, version: &str) -> Object {
    let mut object = Object::bare(&deployment_key("a"));
    let template =
        json!({"metadata": {"labels": {"v": version}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    object.set(&["spec"], json!({"replicas": replicas, "selector": {"matchLabels": {}}, "template": template}));
    object
}

fn unavailable() -> ClusterError {
    ClusterError::Unavailable { why: "injected".into() }
}

#[test]
fn controllers_run_only_in_advance() {
    let test = TestCluster::new();
    test.apply(&deployment(2, "1")).unwrap();
    assert_eq!(test.status("a"), Value::Null);
    let next = test.cluster.advance();
    assert_eq!(next, Some(Timestamp::UNIX_EPOCH + DEFAULT_READY));
    assert_eq!((&test.status("a")["replicas"], &test.status("a")["availableReplicas"]), (&json!(2), &Value::Null));
    test.pass(DEFAULT_READY);
    assert_eq!(test.status("a")["availableReplicas"], 2);
    assert_eq!(test.cluster.advance(), None);
}

#[test]
fn one_long_step_has_the_same_result_as_many_small_ones() {
    let run = |steps: i32, step: SignedDuration| {
        let test = TestCluster::new();
        test.apply(&deployment(4, "1")).unwrap();
        test.pass(DEFAULT_READY);
        test.apply(&deployment(4, "2")).unwrap();
        for _ in 0..steps {
            test.pass(step);
        }
        (test.status("a"), test.available())
    };
    assert_eq!(run(1, SECOND * 60), run(60, SECOND));
}

#[test]
fn a_reverted_template_keeps_its_old_pods() {
    let test = TestCluster::new();
    test.apply(&deployment(4, "1")).unwrap();
    test.pass(DEFAULT_READY);
    test.apply(&deployment(4, "2")).unwrap();
    test.cluster.advance();
    test.apply(&deployment(4, "1")).unwrap();
    test.pass(SECOND * 10);
    let first_ones = test.available().iter().filter(|name| !name.contains("a-2")).count();
    assert_eq!(first_ones, 4, "{:?}", test.available());
    assert!(test.available().iter().any(|name| name.ends_with("-1")), "a pod of the start is still there");
}

#[test]
fn pods_that_are_not_ready_are_removed_first() {
    let test = TestCluster::new();
    test.apply(&deployment(3, "1")).unwrap();
    test.pass(DEFAULT_READY);
    assert_eq!(test.cluster.fail_pods(&deployment_key("a"), PodCount::AtMost(1)), 1);
    test.cluster.advance();
    let healthy = test.available();
    assert_eq!((healthy.len(), &test.status("a")["unavailableReplicas"]), (2, &json!(1)));
    test.apply(&deployment(2, "1")).unwrap();
    test.cluster.advance();
    assert_eq!(test.available(), healthy);
}

#[test]
fn the_available_condition_follows_failures_and_recovery() {
    let test = TestCluster::new();
    let condition = || test.status("a")["conditions"][1]["status"].clone();
    test.apply(&deployment(4, "1")).unwrap();
    test.pass(DEFAULT_READY);
    assert_eq!(condition(), "True");
    test.cluster.fail_pods(&deployment_key("a"), PodCount::All);
    test.cluster.advance();
    assert_eq!(condition(), "False");
    // The progress deadline does not apply to a complete Deployment.
    test.pass(SECOND * 10_000);
    assert_eq!(test.status("a")["conditions"][0]["reason"], "NewReplicaSetAvailable");
    test.cluster.recover_pods(&deployment_key("a"));
    test.cluster.advance();
    assert_eq!(condition(), "True");
}

#[test]
fn the_progress_deadline_is_exact() {
    let test = TestCluster::new();
    test.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::NeverReady));
    test.apply(&deployment(2, "1")).unwrap();
    let reason = || test.status("a")["conditions"][0]["reason"].clone();
    test.cluster.advance();
    test.pass(SECOND * 599);
    assert_eq!(reason(), "ReplicaSetUpdated");
    test.pass(SECOND);
    assert_eq!(reason(), "ProgressDeadlineExceeded");
    test.cluster.recover_pods(&deployment_key("a"));
    test.cluster.advance();
    assert_eq!(reason(), "NewReplicaSetAvailable");
}

#[test]
fn a_write_whose_answer_is_lost_is_stored() {
    let test = TestCluster::new();
    test.cluster.inject_faults(Box::new(|_| ClusterFault::FailAfter(unavailable())));
    assert_eq!(test.apply(&config("a", "1")), Err(unavailable()));
    assert!(test.cluster.live(&config("a", "1").key()).is_some());
    test.cluster.inject_faults(Box::new(|_| ClusterFault::FailBefore(unavailable())));
    assert_eq!(test.apply(&config("b", "1")), Err(unavailable()));
    assert!(test.cluster.live(&config("b", "1").key()).is_none());
    test.cluster.clear_faults();
    test.apply(&config("b", "1")).unwrap();
}

#[test]
fn the_fault_rule_is_called_once_for_each_call() {
    let test = TestCluster::new();
    let calls = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&calls);
    test.cluster.inject_faults(Box::new(move |call| {
        seen.lock().push((call.verb, call.key.to_string()));
        ClusterFault::None
    }));
    test.apply(&config("a", "1")).unwrap();
    block_on(test.cluster.get(&config("a", "1").key())).unwrap();
    let apply = Verb::Apply(FieldManager::Rollout, Part::Main);
    assert_eq!(*calls.lock(), [(apply, "ConfigMap n/a".into()), (Verb::Get, "ConfigMap n/a".into())]);
}

#[test]
fn after_a_crash_every_call_fails_until_the_process_is_started_again() {
    for (crash, is_written) in [(ClusterFault::CrashBefore, false), (ClusterFault::CrashAfter, true)] {
        let test = TestCluster::new();
        let mut changes = test.cluster.changes();
        test.cluster.inject_faults(Box::new(move |_| crash.clone()));
        test.apply(&config("a", "1")).unwrap_err();
        test.cluster.clear_faults();
        assert!(test.cluster.is_crashed());
        test.apply(&config("b", "1")).unwrap_err();
        test.cluster.restart();
        test.apply(&config("b", "1")).unwrap();
        assert_eq!(test.cluster.live(&config("a", "1").key()).is_some(), is_written);
        while changes.next().now_or_never().expect("the old stream has ended").is_some() {}
    }
}

#[test]
fn delayed_reads_show_old_states_and_own_writes() {
    let test = TestCluster::new();
    let read = |name: &str| {
        let live = block_on(test.cluster.get(&config(name, "").key())).unwrap();
        live.map(|live| live.text("/data/x").unwrap_or_default().to_owned())
    };
    test.apply(&config("a", "1")).unwrap();
    test.cluster.set_lag(100);
    let edit = |value: &'static str| {
        test.cluster.edit("a-person", &config("a", "").key(), |object| object.set(&["data", "x"], value)).unwrap();
    };
    edit("2");
    assert_eq!(read("a").as_deref(), Some("1"));
    test.cluster.create("a-person", &config("b", "1")).unwrap();
    assert_eq!(read("b"), None);
    assert_eq!(block_on(test.cluster.list(&Kind::CONFIG_MAP, Some("n"))).unwrap().len(), 1);
    test.apply(&config("a", "3")).unwrap();
    assert_eq!(read("a").as_deref(), Some("3"));
    edit("4");
    assert_eq!(read("a").as_deref(), Some("3"));
    test.cluster.delete_by_hand("a-person", &config("a", "").key());
    assert_eq!(read("a").as_deref(), Some("3"));
    test.cluster.catch_up();
    assert_eq!((read("a"), read("b").as_deref()), (None, Some("1")));
}

#[test]
fn a_notification_comes_when_readers_see_the_change() {
    let test = TestCluster::new();
    let mut changes = test.cluster.changes();
    test.cluster.set_lag(1);
    test.cluster.create("a-person", &config("a", "1")).unwrap();
    assert!(changes.next().now_or_never().is_none());
    test.cluster.create("a-person", &config("b", "1")).unwrap();
    assert_eq!(changes.next().now_or_never(), Some(Some(config("a", "").key())));
    assert!(changes.next().now_or_never().is_none());
    test.cluster.catch_up();
    assert_eq!(changes.next().now_or_never(), Some(Some(config("b", "").key())));
}

#[test]
fn a_resync_repeats_a_lost_notification() {
    let test = TestCluster::new();
    let mut changes = test.cluster.changes();
    test.cluster.lose_notifications(Box::new(|_| Delivery::Lost));
    test.apply(&config("a", "1")).unwrap();
    assert!(changes.next().now_or_never().is_none());
    test.cluster.resync(&Kind::CONFIG_MAP);
    assert_eq!(changes.next().now_or_never(), Some(Some(config("a", "").key())));
}

#[test]
fn a_write_without_a_change_is_logged_and_notifies_nobody() {
    let test = TestCluster::new();
    test.apply(&config("a", "1")).unwrap();
    let mut changes = test.cluster.changes();
    test.apply(&config("a", "1")).unwrap();
    assert!(changes.next().now_or_never().is_none());
    let effects: Vec<_> = test.cluster.write_log().into_iter().map(|record| record.effect).collect();
    assert_eq!(effects, [WriteEffect::Changed, WriteEffect::Nothing]);
}

#[test]
fn a_refused_object_is_not_stored() {
    let test = TestCluster::new();
    test.cluster.set_admission(Box::new(|object| match object.text("/data/x") {
        Some("bad") => Err("data.x: bad".into()),
        _ => Ok(()),
    }));
    let error = test.apply(&config("a", "bad")).unwrap_err();
    assert_eq!(error.to_string(), "ConfigMap n/a was rejected: data.x: bad");
    assert!(test.cluster.all_objects().is_empty());
}

#[test]
fn a_deleted_object_stays_until_its_finalizer_is_removed() {
    let test = TestCluster::new();
    let mut object = config("a", "1");
    object.set(&["metadata", "finalizers"], json!(["x/y"]));
    let live = test.apply(&object).unwrap();
    block_on(test.cluster.delete(&live.key(), &live.uid().unwrap())).unwrap();
    assert!(test.cluster.live(&live.key()).unwrap().is_terminating());
    test.apply(&config("a", "1")).unwrap();
    assert!(test.cluster.live(&live.key()).is_none());
}

#[test]
fn dependents_of_dependents_are_deleted_with_the_owner() {
    let test = TestCluster::new();
    let mut owner = test.apply(&config("a", "1")).unwrap();
    for name in ["b", "c"] {
        let mut object = config(name, "1");
        let reference = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": owner.name(), "uid": owner.uid().unwrap().as_str()}]);
        object.set(&["metadata", "ownerReferences"], reference);
        owner = test.apply(&object).unwrap();
    }
    test.cluster.delete_by_hand("a-person", &config("a", "").key());
    assert_eq!(test.cluster.all_objects().len(), 2);
    test.cluster.advance();
    assert!(test.cluster.all_objects().is_empty());
}

#[test]
fn a_recreated_deployment_has_no_old_pods() {
    let test = TestCluster::new();
    test.apply(&deployment(1, "1")).unwrap();
    test.pass(DEFAULT_READY);
    test.cluster.delete_by_hand("a-person", &deployment_key("a"));
    test.apply(&deployment(1, "1")).unwrap();
    test.cluster.advance();
    assert!(test.available().is_empty());
}

#[test]
fn a_broken_watch_is_not_current_and_notifies_only_of_own_writes() {
    let test = TestCluster::new();
    test.apply(&deployment(1, "1")).unwrap();
    test.pass(DEFAULT_READY);
    let mut changes = test.cluster.changes();
    let mut count = || std::iter::from_fn(|| changes.next().now_or_never().flatten()).count();
    test.cluster.stop_watching(&Kind::DEPLOYMENT);
    assert!(!test.cluster.is_current(&Kind::DEPLOYMENT, "prod"));
    assert!(test.cluster.is_current(&Kind::CONFIG_MAP, "prod"));
    let change = |object: &mut Object| object.set(&["metadata", "labels", "a"], "b");
    test.cluster.edit("a-person", &deployment_key("a"), change).unwrap();
    assert_eq!(count(), 0);
    test.apply(&deployment(2, "1")).unwrap();
    assert_eq!(count(), 1);
    test.cluster.start_watching(&Kind::DEPLOYMENT);
    assert!(test.cluster.is_current(&Kind::DEPLOYMENT, "prod"));
    test.cluster.delete_by_hand("a-person", &deployment_key("a"));
    assert!(count() > 0);
}
