//! [`ApiServer`] on a real control plane: watches, RBAC, missing CRDs, outages, races with other
//! clients, and the number of requests.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt as _;
use serde_json::{Value, json};
use serin_base::ids::Uid;
use serin_base::object::{Apply, EventRecord, EventType, Expect, FieldManager, Kind, Object, ObjectKey, Part};
use serin_cluster::api_server::{
    ApiServer, ApiServerOptions, Connection, RequestObserver, RequestOutcome, WatchState, WatchedKind,
};
use serin_cluster::{Cluster, ClusterError, ClusterReader as _};
use serin_manifest::Namespaces;

use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::{eventually, until};

/// A kind that no other test installs.
fn gadget() -> Kind {
    Kind::from_api_version("test.serin.dev/v1", "Gadget")
}

fn gadget_crd() -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "gadgets.test.serin.dev"},
        "spec": {
            "group": "test.serin.dev",
            "scope": "Namespaced",
            "names": {"kind": "Gadget", "plural": "gadgets", "singular": "gadget"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {
                    "type": "object", "x-kubernetes-preserve-unknown-fields": true,
                }},
            }],
        },
    })
}

async fn connect(plane: &ControlPlane, user: User, options: ApiServerOptions) -> ApiServer {
    let connection = Connection::Kubeconfig { path: Some(plane.kubeconfig(user)), context: None };
    ApiServer::connect(&connection, options).await.expect("a usable kubeconfig")
}

/// Watches ConfigMaps and Deployments of one namespace, as the admin.
async fn connect_to(plane: &ControlPlane, namespace: &str) -> ApiServer {
    let watches = vec![WatchedKind::all(Kind::CONFIG_MAP), WatchedKind::all(Kind::DEPLOYMENT)];
    let namespaces = Namespaces::Only(vec![namespace.into()]);
    let cluster =
        connect(plane, User::Admin, ApiServerOptions { namespaces, ..ApiServerOptions::watching(watches) }).await;
    cluster.ready().await;
    cluster
}

fn config_map(namespace: &str, name: &str, data: Value) -> Object {
    let mut object = Object::bare(&key(namespace, name));
    object.set(&["data"], data);
    object
}

fn key(namespace: &str, name: &str) -> ObjectKey {
    ObjectKey::new(Kind::CONFIG_MAP, namespace, name)
}

fn write(object: Object, expect: Expect) -> Apply {
    Apply { object, manager: FieldManager::Rollout, expect, part: Part::Main }
}

async fn create(cluster: &ApiServer, object: Object) -> Arc<Object> {
    cluster.apply(&write(object, Expect::Absent)).await.expect("a creation")
}

fn uid(object: &Object) -> Uid {
    object.uid().expect("an object from the server has one")
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_read_is_never_older_than_our_last_write() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let cluster = connect_to(plane, &namespace).await;
    let key = key(&namespace, "counter");
    let mut live = create(&cluster, config_map(&namespace, "counter", json!({"n": "0"}))).await;
    for n in 1..50 {
        let next = config_map(&namespace, "counter", json!({"n": n.to_string()}));
        live = cluster.apply(&write(next, Expect::Uid(uid(&live)))).await.expect("an update");
        assert_eq!(cluster.get(&key).await, Ok(Some(live.clone())));
        tokio::task::yield_now().await;
    }
    cluster.delete(&key, &uid(&live)).await.expect("a deletion");
    assert_eq!(cluster.get(&key).await, Ok(None));
    let again = create(&cluster, config_map(&namespace, "counter", json!({"n": "again"}))).await;
    assert_eq!(cluster.get(&key).await, Ok(Some(again)));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_cluster_scoped_object_is_refused() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let cluster = connect_to(plane, &namespace).await;
    let key = ObjectKey::new(Kind::from_api_version("node.k8s.io/v1", "RuntimeClass"), &namespace, "gvisor");
    let mut object = Object::bare(&key);
    object.set(&["handler"], "runsc");
    let apply = write(object, Expect::Absent);
    for answer in [cluster.preview(&apply).await, cluster.apply(&apply).await] {
        let error = answer.expect_err("a cluster-scoped kind").to_string();
        assert!(error.contains("cluster-scoped objects are not supported"), "{error}");
    }
    assert_eq!(cluster.get(&key).await, Ok(None));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_lost_race_leaves_no_fields_on_the_object_of_another_client() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let theirs = json!({"metadata": {"name": "raced"}, "data": {"theirs": "1"}});
    let path = format!("/api/v1/namespaces/{namespace}/configmaps");
    let is_done = AtomicBool::new(false);
    // Creates their object after Serin has seen that the name is free, and before Serin creates its
    // own.
    let observer: RequestObserver = Arc::new(move |request: &RequestOutcome<'_>| {
        if request.verb != "get" || request.result != "not_found" || is_done.swap(true, Ordering::SeqCst) {
            return;
        }
        let (path, theirs) = (path.clone(), theirs.clone());
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(plane.create(&path, &theirs));
        });
        thread.join().expect("created");
    });
    let options = ApiServerOptions { observer: Some(observer), ..ApiServerOptions::watching(vec![]) };
    let cluster = connect(plane, User::Admin, options).await;
    let ours = config_map(&namespace, "raced", json!({"ours": "1"}));
    let error = cluster.apply(&write(ours, Expect::Absent)).await.expect_err("the race is lost");
    assert_eq!(error, ClusterError::Exists { key: key(&namespace, "raced") });
    let live = cluster.get(&key(&namespace, "raced")).await.expect("a read").expect("their object");
    assert_eq!(live.at("/data"), Some(&json!({"theirs": "1"})));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn of_two_processes_that_create_an_object_the_second_changes_nothing() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let process = || connect(plane, User::Admin, ApiServerOptions::watching(vec![]));
    let (one, other) = (process().await, process().await);
    for round in 0..20 {
        let creation = |x: &str| write(config_map(&namespace, &format!("a-{round}"), json!({"x": x})), Expect::Absent);
        let (first, second) = (creation("one"), creation("other"));
        let (made, refused) = match futures::join!(one.apply(&first), other.apply(&second)) {
            (Ok(made), Err(refused)) | (Err(refused), Ok(made)) => (made, refused),
            both => panic!("{both:?}"),
        };
        assert_eq!(refused, ClusterError::Exists { key: made.key() });
        let live = one.get(&made.key()).await.expect("a read").expect("the object");
        assert_eq!((live.at("/data"), live.resource_version()), (made.at("/data"), made.resource_version()));
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_reader_that_lags_behind_gets_the_key_of_every_change_and_no_other() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let cluster = connect_to(plane, &namespace).await;
    create(&cluster, config_map(&namespace, "unchanged", json!({}))).await;
    let deleted = create(&cluster, config_map(&namespace, "deleted", json!({}))).await;
    let changes = cluster.changes();
    cluster.delete(&deleted.key(), &uid(&deleted)).await.expect("a deletion");
    let mut live = create(&cluster, config_map(&namespace, "one", json!({"n": "0"}))).await;
    create(&cluster, config_map(&namespace, "two", json!({}))).await;
    for n in 0..1100 {
        let next = config_map(&namespace, "one", json!({"n": format!("x{n}")}));
        live = cluster.apply(&write(next, Expect::Uid(uid(&live)))).await.expect("an update");
    }
    let names: Vec<String> = changes.take(1000).map(|key| key.name).collect().await;
    let is_reported = |name: &str| names.iter().any(|reported| reported == name);
    assert_eq!(["deleted", "one", "two", "unchanged"].map(is_reported), [true, true, true, false]);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_missing_namespace_is_not_found_and_a_wrong_object_names_its_fields() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let cluster = connect_to(plane, &namespace).await;
    let lost = write(config_map("no-such-namespace", "lost", json!({})), Expect::Absent);
    let error = cluster.apply(&lost).await.expect_err("no namespace");
    assert!(matches!(error, ClusterError::NotFound { .. }), "{error}");

    let mut wrong = Object::bare(&ObjectKey::new(Kind::DEPLOYMENT, &namespace, "wrong"));
    wrong.set(&["spec", "replicas"], -1);
    let error = cluster.apply(&write(wrong.clone(), Expect::Absent)).await.expect_err("no such Deployment");
    let ClusterError::Invalid { why, .. } = &error else { panic!("{error}") };
    assert!(why.contains("spec.replicas") && why.contains("spec.selector"), "{why}");

    wrong.set(&["spec", "replicas"], "many");
    let error = cluster.apply(&write(wrong, Expect::Absent)).await.expect_err("not a number");
    assert!(matches!(error, ClusterError::Invalid { .. }), "{error}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_forbidden_request_names_the_verb_and_the_kind() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let options = ApiServerOptions::watching(vec![WatchedKind::all(Kind::DEPLOYMENT)]);
    let cluster = connect(plane, User::Nobody, options).await;
    let error = cluster.list(&Kind::DEPLOYMENT, None).await.expect_err("not allowed");
    let ClusterError::Forbidden { verb, kind, .. } = &error else { panic!("{error}") };
    assert_eq!((*verb, kind), ("list", &Kind::DEPLOYMENT));
    let state = cluster.watch_states().remove(0);
    assert!(matches!(state, WatchState::Failing(ClusterError::Forbidden { .. })), "{state:?}");
    let create = write(config_map(&namespace, "x", json!({})), Expect::Absent);
    let error = cluster.apply(&create).await.expect_err("not allowed");
    assert!(matches!(error, ClusterError::Forbidden { .. }), "{error}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_crd_can_be_installed_and_removed_at_any_time() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let watches = vec![WatchedKind::all(gadget()), WatchedKind::all(Kind::PROVIDER)];
    let options = ApiServerOptions { recheck: Duration::from_millis(100), ..ApiServerOptions::watching(watches) };
    let cluster = connect(plane, User::Admin, options).await;
    cluster.ready().await;
    let missing = ClusterError::NotServed { kind: gadget() };
    assert_eq!(cluster.serves(&gadget()).await, Ok(false));
    assert_eq!(cluster.list(&gadget(), None).await, Err(missing.clone()));
    let mut changes = cluster.changes();

    plane.install_crd(&gadget_crd()).await;
    until("the kind is served", || async { cluster.serves(&gadget()).await == Ok(true) }).await;
    until("the kind is listed", || async { cluster.list(&gadget(), None).await == Ok(vec![]) }).await;
    let mut object = Object::bare(&ObjectKey::new(gadget(), &namespace, "one"));
    object.set(&["spec", "size"], 1);
    let live = create(&cluster, object.clone()).await;
    assert_eq!(changes.next().await, Some(object.key()));
    object.set(&["status", "phase"], "Good");
    let status = Apply { part: Part::Status, ..write(object.clone(), Expect::Uid(uid(&live))) };
    let live = cluster.apply(&status).await.expect("a status");
    assert_eq!((live.text("/status/phase"), live.integer("/spec/size")), (Some("Good"), Some(1)));

    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    let delete = kube::core::Request::new(crds)
        .delete("gadgets.test.serin.dev", &kube::api::DeleteParams::default())
        .expect("a request");
    plane.client(User::Admin).await.request::<Value>(delete).await.expect("the CRD goes");
    until("the kind is gone", || async { cluster.list(&gadget(), None).await == Err(missing.clone()) }).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn objects_without_the_watched_label_are_hidden() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let watches = vec![WatchedKind::labelled(Kind::CONFIG_MAP, ("seen", "yes"))];
    let cluster = connect(plane, User::Admin, ApiServerOptions::watching(watches)).await;
    cluster.ready().await;
    let mut labelled = config_map(&namespace, "with", json!({}));
    labelled.set(&["metadata", "labels", "seen"], "yes");
    let live = create(&cluster, labelled.clone()).await;
    create(&cluster, config_map(&namespace, "without", json!({}))).await;
    let names = || async {
        let objects = cluster.list(&Kind::CONFIG_MAP, Some(&namespace)).await.expect("a list");
        objects.iter().map(|object| object.name().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(names().await, ["with"]);
    let without = key(&namespace, "without");
    assert_eq!(cluster.get(&without).await, Ok(None));
    assert!(cluster.get_unfiltered(&without).await.expect("a read").is_some(), "it exists without the label");
    labelled.set(&["metadata", "labels", "seen"], "no");
    cluster.apply(&write(labelled, Expect::Uid(uid(&live)))).await.expect("another label");
    assert!(names().await.is_empty());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn free_names_are_known_from_a_few_reads_and_one_list() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let path = format!("/api/v1/namespaces/{namespace}/configmaps");
    for name in ["taken-3", "taken-40"] {
        let metadata = json!({"name": name, "labels": {"seen": "no"}});
        plane.create(&path, &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})).await;
    }
    let counts: Arc<Mutex<BTreeMap<&'static str, usize>>> = Arc::default();
    let watches = vec![WatchedKind::labelled(Kind::CONFIG_MAP, ("seen", "yes"))];
    let counted = Arc::clone(&counts);
    let observer: Option<RequestObserver> = Some(Arc::new(move |request: &RequestOutcome<'_>| {
        *counted.lock().expect("a lock").entry(request.verb).or_default() += 1;
    }));
    let cluster =
        connect(plane, User::Admin, ApiServerOptions { observer, ..ApiServerOptions::watching(watches) }).await;
    cluster.ready().await;
    until("the cache of the server has both", || async {
        cluster
            .list_labelled_from_cache(&Kind::CONFIG_MAP, Some(&namespace), ("seen", "no"))
            .await
            .expect("a list")
            .len()
            == 2
    })
    .await;
    let (before, mark) = (counts.lock().expect("a lock").clone(), plane.audit_mark());
    let reads = (0..50).flat_map(|i| [format!("free-{i}"), format!("taken-{i}")]);
    let reads = reads.map(|name| {
        let (cluster, key) = (&cluster, key(&namespace, &name));
        async move { cluster.get_unfiltered(&key).await.expect("a read").map(|_| name) }
    });
    let found: Vec<String> = futures::future::join_all(reads).await.into_iter().flatten().collect();
    assert_eq!(found, ["taken-3", "taken-40"]);
    let since = |verb| {
        let now = counts.lock().expect("a lock").get(verb).copied().unwrap_or_default();
        now - before.get(verb).copied().unwrap_or_default()
    };
    assert!(since("get") <= 12, "{} reads", since("get"));
    assert!((1..=3).contains(&since("list")), "{} lists", since("list"));
    let lists = serin_test_support::eventually("the list is in the audit log", || async {
        let lists = plane.audit_since(mark).into_iter().filter(|it| it.verb() == "list" && it.namespace() == namespace);
        Some(Vec::from_iter(lists)).filter(|lists| !lists.is_empty())
    })
    .await;
    assert!(lists.iter().all(|list| list.uri().contains("resourceVersion=0")), "a list from etcd: {lists:?}");
    // A free name may be taken later.
    let mut ours = config_map(&namespace, "free-1", json!({}));
    create(&cluster, ours.clone()).await;
    assert!(cluster.get_unfiltered(&key(&namespace, "free-1")).await.expect("a read").is_some());
    ours.set(&["metadata", "name"], "taken-40");
    let refused = cluster.apply(&write(ours, Expect::Absent)).await;
    assert_eq!(refused, Err(ClusterError::Exists { key: key(&namespace, "taken-40") }));
    plane.create(&path, &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "free-2"}})).await;
    until("a name that was taken meanwhile is seen", || async {
        cluster.get_unfiltered(&key(&namespace, "free-2")).await.expect("a read").is_some()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_forbidden_optional_kind_does_not_delay_the_start() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let key = ObjectKey::new(Kind::SECRET, &namespace, "key");
    let path = format!("/api/v1/namespaces/{namespace}/secrets");
    plane.create(&path, &json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}})).await;
    let labelled = || WatchedKind::labelled(Kind::SECRET, ("serin.test/credential", "yes")).optional();
    let options = || ApiServerOptions {
        namespaces: Namespaces::Only(vec![namespace.clone()]),
        ..ApiServerOptions::watching(vec![labelled()])
    };
    let nobody = connect(plane, User::Nobody, options()).await;
    nobody.ready().await;
    for answer in [nobody.get(&key).await, nobody.get_unfiltered(&key).await] {
        assert!(matches!(answer, Err(ClusterError::Forbidden { .. })), "{answer:?}");
    }
    // The watch hides the Secret, because it does not have the label.
    let admin = connect(plane, User::Admin, options()).await;
    admin.ready().await;
    assert_eq!(admin.get(&key).await, Ok(None));
    assert!(admin.get_unfiltered(&key).await.expect("a read").is_some());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn events_are_recorded() {
    let plane = ControlPlane::shared();
    let namespace = plane.namespace().await;
    let cluster = connect_to(plane, &namespace).await;
    let about = create(&cluster, config_map(&namespace, "about", json!({}))).await;
    let event = |message: &str| EventRecord {
        about: about.key(),
        uid: uid(&about),
        event_type: EventType::Warning,
        reason: "CandidateFailed",
        message: message.into(),
    };
    for message in ["one", "two"] {
        cluster.record(&event(message)).await.expect("an event");
    }
    let kind = Kind::from_api_version("events.k8s.io/v1", "Event");
    let events = cluster.list(&kind, Some(&namespace)).await.expect("a list");
    let of_us = events.iter().filter(|event| event.text("/reportingController") == Some("serin.dev/serin"));
    let mut seen: Vec<_> = of_us.map(|event| event.text("/note")).collect();
    seen.sort_unstable();
    assert_eq!(seen, [Some("one"), Some("two")]);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_quiet_cluster_gets_one_list_and_one_watch_for_each_kind() {
    let plane = ControlPlane::start_private();
    let mark = plane.audit_mark();
    let watches =
        vec![WatchedKind::all(Kind::DEPLOYMENT), WatchedKind::all(Kind::CONFIG_MAP), WatchedKind::all(Kind::PROVIDER)];
    let cluster = connect(&plane, User::Admin, ApiServerOptions::watching(watches)).await;
    cluster.ready().await;
    let namespace = plane.namespace().await;
    let others = connect_to(&plane, &namespace).await;
    let live = create(&others, config_map(&namespace, "seen", json!({}))).await;
    until("the watch works", || async { cluster.get(&live.key()).await == Ok(Some(live.clone())) }).await;
    for _ in 0..100 {
        cluster.list(&Kind::CONFIG_MAP, None).await.expect("a list");
        cluster.get(&live.key()).await.expect("a read");
        assert_eq!(cluster.serves(&Kind::PROVIDER).await, Ok(false));
    }
    let agent = concat!("serin/", env!("CARGO_PKG_VERSION"));
    // A watch is logged when it ends.
    drop((cluster, others));
    let ended = || async {
        let events = plane.audit_since(mark).into_iter();
        let ours: Vec<_> = events.filter(|event| event.user_agent() == agent).collect();
        (ours.iter().filter(|event| event.verb() == "watch").count() == 4).then_some(ours)
    };
    let ours = eventually("the watches are logged", ended).await;
    let count = |verb: &str, resource: &str| {
        ours.iter().filter(|event| event.verb() == verb && event.resource() == resource).count()
    };
    // Two clusters were connected: one to everything, one to the namespace, which created an
    // object.
    assert_eq!((count("list", "deployments"), count("watch", "deployments")), (2, 2));
    assert_eq!((count("list", "configmaps"), count("watch", "configmaps")), (2, 2));
    assert_eq!((count("get", "configmaps"), count("patch", "configmaps")), (0, 1));
    let discovery = ours.iter().filter(|event| event.resource().is_empty()).count();
    assert_eq!(discovery, 5, "one per group and version: apps, core, omnia; apps, core");
    assert_eq!(ours.len(), 8 + 1 + 5);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn reads_continue_during_an_outage_and_changes_arrive_after_it() {
    let plane = ControlPlane::start_private();
    let namespace = plane.namespace().await;
    let cluster = connect_to(&plane, &namespace).await;
    let live = create(&cluster, config_map(&namespace, "kept", json!({"a": "1"}))).await;
    plane.stop_api_server();
    assert_eq!(cluster.get(&live.key()).await, Ok(Some(live.clone())));
    let next = write(config_map(&namespace, "kept", json!({"a": "2"})), Expect::Uid(uid(&live)));
    let error = cluster.apply(&next).await.expect_err("nobody answers");
    until("it is noticed", || async {
        cluster.watch_states().iter().all(|state| matches!(state, WatchState::Stale(_)))
    })
    .await;
    assert!(matches!(error, ClusterError::Unavailable { .. }), "{error}");
    // Reads count as current during the grace period.
    until("what is known is old", || async { !cluster.is_current(&Kind::CONFIG_MAP, &namespace) }).await;
    let fresh =
        connect(&plane, User::Admin, ApiServerOptions::watching(vec![WatchedKind::all(Kind::CONFIG_MAP)])).await;
    let error = fresh.get(&live.key()).await.expect_err("never listed");
    assert!(matches!(error, ClusterError::Unavailable { .. }), "{error}");

    plane.start_api_server().await;
    let other = connect_to(&plane, &namespace).await;
    let changed = other.apply(&next).await.expect("the server is back");
    until("the change arrives", || async { cluster.get(&live.key()).await == Ok(Some(changed.clone())) }).await;
    assert!(cluster.watch_states().contains(&WatchState::Synced));
    until("it is known as it is", || async { cluster.is_current(&Kind::CONFIG_MAP, &namespace) }).await;
    fresh.ready().await;
    assert_eq!(fresh.get(&live.key()).await, Ok(Some(changed)));
}
