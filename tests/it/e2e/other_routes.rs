//! Requests through a real Envoy, while other teams have Istio objects for the agent's Service.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::mesh::Mesh;
use serin_test_support::mesh::client::{Answer, shares};
use serin_test_support::mesh::istio::Caller;
use serin_test_support::rights;
use serin_test_support::site::{AGENT, Site};

async fn create(site: &Site, namespace: &str, kind: &str, spec: Value) {
    let object =
        json!({"apiVersion": "networking.istio.io/v1", "kind": kind, "metadata": {"name": "theirs"}, "spec": spec});
    let path = format!("/apis/networking.istio.io/v1/namespaces/{namespace}/{}s", kind.to_lowercase());
    site.plane.create(&path, &object).await;
}

/// Asserts that no request fails.
async fn share_of_candidate(mesh: &Mesh) -> f64 {
    mesh.until_current().await;
    let answers = mesh.client().send("/", &BTreeMap::new(), 1000).await;
    assert_eq!(answers.iter().filter(|answer| answer.status != 200).count(), 0, "{}", mesh.timeline());
    shares(&answers, Answer::pod).get("canary 2.0.0").copied().unwrap_or(0.0)
}

async fn assert_not_enforced(site: &Site, words: &str) {
    assert_eq!(site.rollout().await["trafficWeightEnforced"], false);
    let condition = site.condition(AGENT, "TrafficRouting").await.to_string();
    assert!(condition.contains(words), "{condition}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rule_in_the_namespace_of_a_caller_fails_no_request() {
    let site = Site::in_mesh().await;
    let other = site.plane.namespace().await;
    rights::grant(site.plane, &other).await;
    create(&site, &other, "DestinationRule", json!({"host": "*.svc.cluster.local"})).await;
    for version in ["1.0.0", "2.0.0"] {
        site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
    }
    site.push(&Manifest { routing: "mesh", ..Manifest::new(&["50", "forever"]) }.candidate("2.0.0"), "try 2.0.0");
    site.start_with_flags(&[&format!("--repo={}", site.repo()), &format!("--watch-namespace={other}")]).await;
    site.until_resumable().await;

    let mesh = Mesh::start_as(&site, 1, Caller { namespace: Some(other.clone()), gateway: None }).await;
    assert!((35.0..65.0).contains(&share_of_candidate(&mesh).await));
    assert_not_enforced(&site, &format!("DestinationRule {other}/theirs")).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_weight_that_the_users_of_a_gateway_do_not_get_is_not_reported_as_enforced() {
    let site = Site::in_mesh().await;
    let routes =
        json!({"hosts": [AGENT], "gateways": ["edge"], "http": [{"route": [{"destination": {"host": AGENT}}]}]});
    create(&site, &site.namespace, "VirtualService", routes).await;
    let manifest = Manifest { replicas: 2, routing: "mesh", ..Manifest::new(&["10", "forever"]) };
    site.start_with(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;

    let mesh = Mesh::start_as(&site, 1, Caller { namespace: None, gateway: Some("edge".to_owned()) }).await;
    assert!(share_of_candidate(&mesh).await > 20.0);
    assert_not_enforced(&site, &format!("VirtualService {}/theirs", site.namespace)).await;
    assert_not_enforced(&site, "not checked: DestinationRules and routes in other namespaces").await;
}
