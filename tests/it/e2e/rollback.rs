//! Rollbacks: by a revert, and because pods fail.

use crate::e2e::promotion::assert_never_fewer;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

const CANDIDATE_PODS: &str = "assistant-canary-";

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_revert_at_full_weight_restores_stable_before_it_deletes_the_candidate() {
    let manifest = Manifest::new(&["100", "10m"]);
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    let commit = site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;
    site.until("all pods are the candidate's", || async { pods.last().candidate.len() == 4 }).await;
    site.push_revert(&commit);
    site.until_stable("1.0.0", 4).await;
    // Stable takes the traffic with half of the pods.
    assert_never_fewer(&pods.samples(), 2);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_reverted_promotion_restores_the_old_version_and_removes_the_candidate() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let promotion = site.until_decisions(1).await;
    site.until_stable("2.0.0", 4).await;
    site.push_revert(&promotion);
    site.until_decisions(2).await;
    site.until_stable("1.0.0", 4).await;
    assert_eq!(site.decisions()[1], format!("roll back {}/{AGENT} from pack 2.0.0", site.namespace));
    assert_eq!(site.server_file(AGENT_FILE), manifest.render(&site.namespace));
    assert!(site.get("deployments", "assistant-canary").await.is_none());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_candidate_with_crashing_pods_is_rolled_back_and_starts_again_only_after_a_revert() {
    let manifest = Manifest { progress_deadline: "10s", ..Manifest::new(&["50", "100"]) };
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    site.pods_are(CANDIDATE_PODS, Behaviour::Crash).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let rollback = site.until_decisions(1).await;
    site.until_stable("1.0.0", 4).await;
    assert_eq!(site.decisions(), [format!("roll back {}/{AGENT} from pack 2.0.0", site.namespace)]);
    let file = site.server_file(AGENT_FILE);
    assert!(!file.contains("candidate:"), "{file}");
    assert!(pods.samples().iter().all(|pods| pods.candidate.is_empty() && pods.stable.len() == 4));

    site.restart().await;
    site.until_synced().await;
    assert_eq!((site.count_rollouts().await, site.decisions().len()), (1, 1));
    assert!(site.get("deployments", "assistant-canary").await.is_none());

    // The revert of the rollback starts the candidate again.
    site.pods_are(CANDIDATE_PODS, Behaviour::Ready).await;
    site.push_revert(&rollback);
    site.until_decisions(2).await;
    site.until_stable("2.0.0", 4).await;
    assert_eq!(site.count_rollouts().await, 2);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn with_manual_rollback_a_failed_candidate_stays_until_a_person_removes_it() {
    let manifest = Manifest { progress_deadline: "2s", rollback: "manual", ..Manifest::new(&["25", "100"]) };
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    site.pods_are(CANDIDATE_PODS, Behaviour::NeverReady).await;
    let commit = site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_rollout("the status asks for a person", |rollout| {
        rollout["message"].as_str().is_some_and(|text| text.contains("set rollback.mode to automatic"))
    })
    .await;
    assert_eq!(site.condition(AGENT, "RolloutActive").await["reason"], "ProgressDeadlineExceeded");
    site.until_synced().await;
    assert_eq!(site.replicas("assistant-canary").await, Some((1, 0)));
    assert_eq!((site.active_rollout().await["stepsDone"].as_u64(), site.decisions().len()), (Some(0), 0));
    site.push_revert(&commit);
    site.until_stable("1.0.0", 4).await;
    assert!(site.decisions().is_empty());
    assert!(pods.samples().iter().all(|pods| pods.stable.len() == 4), "no weight on pods that were never ready");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollback_without_git_is_committed_later() {
    let manifest = Manifest { progress_deadline: "10s", ..Manifest::new(&["50", "10m"]) };
    let site = Site::running(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;
    site.server.stop();
    site.pods_are(CANDIDATE_PODS, Behaviour::Crash).await;
    let is_gone = || async {
        site.active_rollout().await.is_null() && site.get("deployments", "assistant-canary").await.is_none()
    };
    site.until("the candidate is rolled back", is_gone).await;
    // The candidate is still in the spec, because it is still in git.
    assert_eq!(site.agent().await["spec"]["rollout"]["candidate"]["promptPackRef"]["version"], "2.0.0");
    site.pods_are(CANDIDATE_PODS, Behaviour::Ready).await;
    site.restart().await;
    site.until("a fetch has failed", || async { site.log().contains("cannot fetch") }).await;
    site.edit("agentruntimes", AGENT, &serde_json::json!({"metadata": {"labels": {"touched": "yes"}}})).await;
    site.server.resume();
    site.announce();
    site.until_decided("1.0.0").await;
    assert_eq!(site.count_rollouts().await, 1);
}
