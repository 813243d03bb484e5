//! Outages of the control plane. These tests have a control plane of their own.

use serde_json::json;
use serin_test_support::control_plane::ControlPlane;

use serin_test_support::manifests::{Manifest, config_map};
use serin_test_support::site::Site;

const UNREACHABLE: &str = "the API server is unavailable";

/// How often the daemon has logged that the API server is unreachable.
fn errors(site: &Site) -> usize {
    site.log().matches(UNREACHABLE).count()
}

/// Stops the API server until the daemon has noticed, and starts it again.
async fn outage(site: &Site) {
    let before = errors(site);
    site.plane.stop_api_server();
    // During a pause, only the renewal of the Lease notices it.
    site.until("the daemon has noticed", || async { errors(site) > before }).await;
    site.plane.start_api_server().await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn rollouts_survive_outages_of_the_api_server_in_every_phase() {
    let manifest = Manifest::new(&["50", "forever", "100"]);
    let site = Site::alone().await;
    site.start_with(&manifest).await;

    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until("the rollout has begun", || async { site.active_rollout().await.is_object() }).await;
    outage(&site).await;
    let token = site.until_resumable().await;
    let started = site.active_rollout().await["startedAt"].clone();
    outage(&site).await;
    site.plane.restart_etcd();
    site.push(&manifest.candidate("2.0.0").resume(&token), "resume");
    site.until_decisions(1).await;
    outage(&site).await;
    site.until_stable("2.0.0", 4).await;
    assert_eq!(site.count_rollouts().await, 1);
    assert!(started.is_string());

    let next = Manifest { version: "2.0.0".into(), ..manifest };
    site.clone.pull();
    let commit = site.push(&next.candidate("3.0.0"), "try 3.0.0");
    site.until_step(1).await;
    site.push_revert(&commit);
    site.until("the rollback has begun", || async {
        let condition = site.condition("assistant", "RolloutActive").await;
        condition["reason"] == "RollingBack" || site.active_rollout().await.is_null()
    })
    .await;
    outage(&site).await;
    site.until_stable("2.0.0", 4).await;
    assert_eq!((site.decisions().len(), site.count_rollouts().await), (1, 2));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn agents_are_created_again_after_their_crd_was_deleted() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::alone().await;
    site.start_with(&manifest).await;
    let uid = site.agent().await["metadata"]["uid"].clone();
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    site.plane.delete(crds, "agentruntimes.omnia.altairalabs.ai").await;
    site.until("the agent is gone", || async { site.get("agentruntimes", "assistant").await.is_none() }).await;
    let plane: &ControlPlane = site.plane;
    plane.install_serin_crds().await;
    site.until("the agent is back", || async {
        let agent = site.agent().await;
        agent["metadata"]["uid"].is_string() && agent["metadata"]["uid"] != uid
    })
    .await;
    site.until_stable("1.0.0", 4).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_cluster_equals_git_again_after_etcd_was_restored() {
    let site = Site::alone().await;
    site.start_with(&Manifest::new(&["100"])).await;
    let value = async |name: &str| site.get("configmaps", name).await.map(|map| map["data"].to_string());
    let push = async |name: &str, text: &str| {
        site.push_file(&format!("{name}.yaml"), &config_map(&site.namespace, name, text), name);
        site.until("it is applied", || async { value(name).await.is_some_and(|data| data.contains(text)) }).await;
    };
    push("changed", "before").await;
    site.plane.save_etcd();
    push("changed", "after").await;
    // The restored etcd needs minutes to reach these versions again.
    let busy = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "busy"}});
    site.apply("configmaps", &busy, "somebody").await;
    for count in 0..500 {
        site.edit("configmaps", "busy", &json!({"data": {"count": count.to_string()}})).await;
    }
    push("added", "new").await;

    site.plane.restore_etcd().await;
    site.until("both are as in git", || async {
        value("added").await.is_some() && value("changed").await.is_some_and(|data| data.contains("after"))
    })
    .await;
}
