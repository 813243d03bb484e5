//! RBAC rights are missing, or are revoked in the middle of a rollout.

use serde_json::json;

use crate::e2e::promotion::assert_never_fewer;
use serin_test_support::manifests::{Manifest, config_map};
use serin_test_support::site::{AGENT_FILE, Site};

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollout_continues_after_all_rights_were_revoked_and_granted_again() {
    let manifest = Manifest::new(&["50", "forever", "100"]);
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let token = site.until_resumable().await;
    let binding = site.get("rolebindings", "serin").await.expect("granted");
    site.expect_denials();
    site.delete("rolebindings", "serin").await;
    site.until("it cannot renew the Lease", || async { !site.leads() }).await;
    site.push(&manifest.candidate("2.0.0").resume(&token), "resume");
    let given = json!({"metadata": {"name": "serin"}, "roleRef": binding["roleRef"], "subjects": binding["subjects"]});
    let path = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{}/rolebindings", site.namespace);
    site.plane.create(&path, &given).await;
    site.until_decided("2.0.0").await;
    assert_eq!(site.count_rollouts().await, 1);
    assert_never_fewer(&pods.samples(), 4);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_missing_right_to_write_is_reported_and_the_rollout_waits_for_it() {
    let manifest = Manifest::new(&["50", "forever", "100"]);
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let token = site.until_resumable().await;
    site.take_write_rights(&["apps/deployments", "/configmaps"]).await;
    let map = config_map(&site.namespace, "more", "value");
    site.clone.write("more.yaml", &map);
    site.push(&manifest.candidate("2.0.0").resume(&token), "resume");
    let missing = format!("not allowed to patch Deployment.apps in namespace \"{}\"", site.namespace);
    let is_said = |text: &serde_json::Value| text.as_str().is_some_and(|text| text.contains(&missing));
    site.until_rollout("the status reports the right", |rollout| is_said(&rollout["message"])).await;
    let of_map = "not allowed to patch ConfigMap in namespace";
    site.until("the log reports the other right", || async { site.log().contains(of_map) }).await;
    assert!(site.leads());
    assert_eq!(site.replicas("assistant-canary").await, Some((2, 2)));
    assert!(site.decisions().is_empty());

    site.give_rights_back().await;
    site.until_decided("2.0.0").await;
    site.until("the ConfigMap is applied", || async { site.get("configmaps", "more").await.is_some() }).await;
    assert_eq!(site.count_rollouts().await, 1);
    assert_never_fewer(&pods.samples(), 4);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_missing_right_to_list_is_logged_and_the_daemon_waits_for_it() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    site.kill();
    site.take_all_rights(&["omnia.altairalabs.ai/promptpacks"]).await;
    let daemon = site.start_second();
    let missing = "not allowed to list PromptPack.omnia.altairalabs.ai in namespace";
    site.until("the log reports it", || async { daemon.log().contains(missing) }).await;
    assert!(!daemon.is_ready());
    site.give_rights_back().await;
    site.until("it is ready", || async { daemon.is_ready() }).await;
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    daemon.process.signal("HUP");
    site.until_decided("2.0.0").await;
}
