//! Istio splits the traffic. The API server has the CRDs of Istio, but there are no proxies.

use serde_json::json;

use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, Site};

/// The candidate's share in the VirtualService.
async fn routed(site: &Site) -> Option<u64> {
    let routes = site.get("virtualservices", &format!("{AGENT}-rollout")).await?;
    routes.pointer("/spec/http/0/route/1/weight")?.as_u64()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_candidate_gets_its_weights_from_istio_and_is_promoted() {
    let manifest = Manifest { routing: "mesh", ..Manifest::new(&["10", "forever", "100"]) };
    let site = Site::in_mesh().await;
    site.start_with(&manifest).await;
    site.until("the routes exist", || async { routed(&site).await == Some(0) }).await;

    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let token = site.until_resumable().await;
    assert_eq!(routed(&site).await, Some(10));
    assert_eq!(site.replicas("assistant-canary").await.map(|(wanted, _)| wanted), Some(1));
    let status = site.rollout().await;
    assert_eq!((&status["trafficRoutingMode"], &status["trafficWeightEnforced"]), (&json!("mesh"), &json!(true)));
    // Serin watches only this namespace.
    let condition = site.condition(AGENT, "TrafficRouting").await;
    assert!(
        condition["status"] == "True" && condition["message"].to_string().contains("other namespaces"),
        "{condition}"
    );

    // Somebody sends all traffic to the candidate.
    let edit = json!({"spec": {"http": [{"route": [{"destination": {"host": "elsewhere"}}]}], "gateways": ["theirs"]}});
    site.edit("virtualservices", &format!("{AGENT}-rollout"), &edit).await;
    site.until("the edit is corrected", || async {
        let routes = site.get("virtualservices", &format!("{AGENT}-rollout")).await.expect("the routes");
        routed(&site).await == Some(10) && routes["spec"]["gateways"].is_null()
    })
    .await;

    site.push(&manifest.candidate("2.0.0").resume(&token), "resume");
    site.until_decided("2.0.0").await;
    site.until("all traffic is on stable", || async { routed(&site).await == Some(0) }).await;
}
