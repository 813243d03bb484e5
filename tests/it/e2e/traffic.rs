//! Clients in a mesh lose no request and no WebSocket while Serin rolls out candidates. Each pod
//! answers with its track and version, and the proxy of the clients follows each change late.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::cohorts::{HEADERS, Users, next_pause};
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::mesh::Mesh;
use serin_test_support::mesh::client::{Answer, MeshClient, SteadyRequests, WebSocket, shares};
use serin_test_support::site::Site;
use serin_test_support::until;

/// With this seed, the proxy follows the first weight long before it knows the candidate's pod.
const WEIGHT_BEFORE_POD: u64 = 83;

/// A site in a mesh, whose pods are ready this long after their start.
async fn in_mesh(manifest: &Manifest, pods_need: Duration) -> Site {
    let site = Site::in_mesh().await;
    site.pods_are("", Behaviour::ReadyAfter(pods_need)).await;
    site.start_with(manifest).await;
    site
}

/// Sends 10 000 requests. Asserts that these pods get their share in percent, and that each request
/// has the header with the variant.
async fn assert_shares(mesh: &Mesh, expected: &[(&str, f64)]) {
    mesh.until_current().await;
    let answers = mesh.client().send("/", &BTreeMap::new(), 10_000).await;
    for answer in &answers {
        let variant = if answer.pod().starts_with("canary ") { "candidate" } else { "stable" };
        assert_eq!((answer.status, answer.received("x-omnia-variant").as_deref()), (200, Some(variant)), "{answer:?}");
    }
    let shares = shares(&answers, Answer::pod);
    let is_close = |(pod, share): &(&str, f64)| (shares.get(pod).unwrap_or(&0.0) - share).abs() < 3.0;
    assert!(expected.iter().all(is_close), "{shares:?} instead of {expected:?}\n{}", mesh.timeline());
}

/// Creates the Istio objects of the user. Their route `chat` is for `path`.
async fn add_routes(site: &Site, path: &str) {
    let host = format!("assistant.{}.svc.cluster.local", site.namespace);
    let destination = |subset: &str, weight: u32| {
        let variant = if subset == "canary" { "candidate" } else { "stable" };
        let headers = json!({"request": {"set": {"x-omnia-variant": variant}}});
        json!({"destination": {"host": host, "subset": subset}, "weight": weight, "headers": headers})
    };
    let split = json!([destination("stable", 100), destination("canary", 0)]);
    let subset = |name: &str| json!({"name": name, "labels": {"omnia.altairalabs.ai/track": name}});
    let chat = json!({"name": "chat", "match": [{"uri": {"prefix": path}}], "route": split});
    let objects = [
        (
            "VirtualService",
            "virtualservices",
            json!({"hosts": [host], "http": [chat, {"name": "rest", "route": split}]}),
        ),
        ("DestinationRule", "destinationrules", json!({"host": host, "subsets": [subset("stable"), subset("canary")]})),
    ];
    for (kind, plural, spec) in objects {
        let object = json!({
            "apiVersion": "networking.istio.io/v1", "kind": kind, "spec": spec,
            "metadata": {"name": "web", "namespace": site.namespace},
        });
        site.apply(plural, &object, "kubectl").await;
    }
}

#[track_caller]
fn assert_none_failed(requests: &SteadyRequests, mesh: &Mesh) {
    let failures = requests.failures();
    assert!(failures.is_empty(), "{} requests failed:\n{}\n{}", failures.len(), failures.join("\n"), mesh.timeline());
}

#[track_caller]
fn assert_open(sockets: &mut [WebSocket]) {
    assert!(sockets.iter_mut().all(WebSocket::is_open), "a WebSocket was cut");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn each_step_delivers_its_weight() {
    let steps = ["10", "forever", "50", "forever", "100", "forever"];
    let manifest = Manifest { routing: "mesh", ..Manifest::new(&steps) };
    let site = in_mesh(&manifest, Duration::ZERO).await;
    let mesh = Mesh::start(&site, WEIGHT_BEFORE_POD).await;
    let requests = mesh.client().keep_sending();
    let mut sockets = vec![mesh.client().open_websocket()];

    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let mut last_pause = String::new();
    for weight in [10.0, 50.0, 100.0] {
        last_pause = next_pause(&site, &last_pause).await;
        assert_shares(&mesh, &[("stable 1.0.0", 100.0 - weight), ("canary 2.0.0", weight)]).await;
        sockets.push(mesh.client().open_websocket());
        // Until the promotion, no pod with a WebSocket is removed.
        assert_open(&mut sockets);
        assert_none_failed(&requests, &mesh);
        site.push(&manifest.candidate("2.0.0").resume(&last_pause), "resume");
    }
    // Pods with open conversations stay, although their traffic has moved.
    let waits = |rollout: &Value| rollout["message"].as_str().is_some_and(|text| text.contains("open connections"));
    site.until_rollout("the promotion waits for the WebSockets", waits).await;
    assert_open(&mut sockets);
    drop(sockets);
    site.until_decided("2.0.0").await;
    assert_shares(&mesh, &[("stable 2.0.0", 100.0)]).await;
    assert_none_failed(&requests, &mesh);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn routes_of_the_user_deliver_the_weight_and_keep_a_user_at_a_pod() {
    let routing = "external
      istio:
        virtualService: { name: web, routes: [chat] }
        destinationRule: { name: web }
    stickySession: { hashOn: x-user-id }";
    let site = in_mesh(&Manifest::new(&["forever"]), Duration::ZERO).await;
    add_routes(&site, "/chat").await;
    let mesh = Mesh::start(&site, WEIGHT_BEFORE_POD).await;
    let requests = mesh.client().keep_sending();
    let manifest = Manifest { routing, ..Manifest::new(&["30", "forever"]) };
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_resumable().await;
    mesh.until_current().await;
    let answers = mesh.client().send("/chat", &BTreeMap::new(), 10_000).await;
    let share = shares(&answers, Answer::pod).get("canary 2.0.0").copied().unwrap_or(0.0);
    assert!((share - 30.0).abs() < 3.0, "{share}\n{}", mesh.timeline());
    let others = mesh.client().send("/", &BTreeMap::new(), 1_000).await;
    assert!(others.iter().all(|answer| answer.pod() == "stable 1.0.0"));
    site.push(&manifest, "remove the candidate");
    site.until_stable("1.0.0", 4).await;
    site.until("the rollout is over", || async { site.active_rollout().await.is_null() }).await;
    mesh.until_current().await;
    assert_none_failed(&requests, &mesh);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn no_user_goes_back_while_the_weight_grows_in_the_mesh() {
    let site = in_mesh(&Manifest { replicas: 2, ..Manifest::new(&["forever"]) }, Duration::ZERO).await;
    assert_cohorts(&site, "mesh").await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn no_user_goes_back_while_the_weight_grows_in_routes_of_the_user() {
    let site = in_mesh(&Manifest { replicas: 2, ..Manifest::new(&["forever"]) }, Duration::ZERO).await;
    add_routes(&site, "/").await;
    let written = site.get("virtualservices", "web").await.unwrap()["spec"].take();
    let istio = "istio: { virtualService: { name: web, routes: [chat] }, destinationRule: { name: web } }";
    assert_cohorts(&site, &format!("external\n      {istio}")).await;
    assert_eq!(site.get("virtualservices", "web").await.unwrap()["spec"], written);
}

/// Takes a candidate to 50 % with this routing mode, and withdraws it.
async fn assert_cohorts(site: &Site, mode: &str) {
    let steps = ["0", "forever", "1", "forever", "10", "forever", "50", "forever"];
    let manifest = Manifest { replicas: 2, routing: format!("{mode}{HEADERS}").leak(), ..Manifest::new(&steps) };
    let mesh = Mesh::start(site, WEIGHT_BEFORE_POD).await;
    let (users, requests) = (Users::new(site, mesh.client()), mesh.client().keep_sending());
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let mut pause = next_pause(site, "").await;
    mesh.until_current().await;
    users.until_preview().await;
    for weight in [1.0, 10.0, 50.0] {
        site.push(&manifest.candidate("2.0.0").resume(&pause), "resume");
        users.until_weight(weight).await;
        pause = next_pause(site, &pause).await;
    }
    site.push(&manifest, "remove the candidate");
    users.until_rolled_back().await;
    site.until_stable("1.0.0", 2).await;
    assert_none_failed(&requests, &mesh);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_promotion_with_slow_pods_and_kills_loses_no_request() {
    let manifest = Manifest { routing: "mesh", ..Manifest::new(&["50", "100"]) };
    let site = in_mesh(&manifest, Duration::from_secs(2)).await;
    let mesh = Mesh::start(&site, WEIGHT_BEFORE_POD).await;
    let requests = mesh.client().keep_sending();

    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until("the rollout starts", || async { !site.active_rollout().await.is_null() }).await;
    kill_after_each_change(&site).await;
    site.until_decided("2.0.0").await;
    mesh.until_current().await;
    assert_none_failed(&requests, &mesh);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollback_with_slow_pods_and_kills_loses_no_request() {
    let manifest = Manifest { routing: "mesh", ..Manifest::new(&["50", "forever"]) };
    let site = in_mesh(&manifest, Duration::from_secs(2)).await;
    let mesh = Mesh::start(&site, WEIGHT_BEFORE_POD).await;
    let requests = mesh.client().keep_sending();

    let candidate = site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_resumable().await;
    mesh.until_current().await;
    site.push_revert(&candidate);
    kill_after_each_change(&site).await;
    site.until_stable("1.0.0", 4).await;
    mesh.until_current().await;
    assert_none_failed(&requests, &mesh);
}

/// Kills the daemon after each change of the rollout, and starts it again, until the rollout ends.
async fn kill_after_each_change(site: &Site) {
    let mut known = site.active_rollout().await;
    while !known.is_null() {
        site.until("another state", || async { site.active_rollout().await != known }).await;
        site.restart().await;
        known = site.active_rollout().await;
    }
}

#[tokio::test]
async fn steady_requests_count_each_refused_connection_as_a_failure() {
    // The socket reserves the port, and does not listen.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let requests = MeshClient::new(socket.local_addr().unwrap().port(), "assistant".to_owned()).keep_sending();
    until("two requests have failed", || async { requests.failures().len() >= 2 }).await;
}
