//! Agents that are applied with kubectl, and are not in git.

use serde_json::json;

use crate::e2e::promotion::{assert_never_fewer, assert_passes_through};
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, Site};

/// A site with packs in git, and an agent that was applied with kubectl.
async fn site_with(manifest: &Manifest) -> Site {
    let site = Site::empty().await;
    for version in ["1.0.0", "2.0.0"] {
        site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
    }
    site.clone.commit("packs");
    site.clone.push();
    site.start().await;
    site.apply("agentruntimes", &manifest.object(&site.namespace), "kubectl").await;
    site.until_stable("1.0.0", 4).await;
    site
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_agent_without_git_is_promoted_by_a_patch() {
    let manifest = Manifest::new(&["25", "100"]);
    let site = site_with(&manifest).await;
    let pods = site.watch_pods().await;
    let before = site.tip();
    let candidate = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}});
    site.edit("agentruntimes", AGENT, &json!({"spec": {"rollout": {"candidate": candidate}}})).await;
    site.until_stable("2.0.0", 4).await;
    pods.until_no_candidate().await;
    assert_passes_through(&pods.samples(), &[(0, 4), (1, 3), (4, 0), (0, 4)]);
    assert_never_fewer(&pods.samples(), 4);
    let spec = site.agent().await["spec"].clone();
    assert_eq!(spec["promptPackRef"], json!({"name": "pack", "version": "2.0.0"}));
    assert!(spec["rollout"].get("candidate").is_none(), "{spec}");
    assert_eq!(site.tip(), before, "git is not changed");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_agent_without_git_is_rolled_back_by_a_patch() {
    let manifest = Manifest { progress_deadline: "10s", ..Manifest::new(&["50", "100"]) };
    let site = site_with(&manifest).await;
    site.pods_are("assistant-canary-", Behaviour::Crash).await;
    let candidate = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}});
    site.edit("agentruntimes", AGENT, &json!({"spec": {"rollout": {"candidate": candidate}}})).await;
    site.until("the candidate is out of the spec", || async {
        let agent = site.agent().await;
        agent["status"]["rollout"]["active"] == false && agent["spec"]["rollout"].get("candidate").is_none()
    })
    .await;
    site.until_stable("1.0.0", 4).await;
}
