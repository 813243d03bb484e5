//! What people do in git during a rollout, and a cluster that is lost.

use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

const MOVED_FILE: &str = "agents/team/assistant.yaml";

async fn rollout_id(site: &Site) -> String {
    site.active_rollout().await["id"].as_str().unwrap_or_default().to_owned()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn each_edit_of_a_rollout_in_git_has_its_effect() {
    let manifest = Manifest { replicas: 2, ..Manifest::new(&["50", "forever", "100"]) };
    let site = Site::running(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;
    let first = rollout_id(&site).await;

    // A later step changes, and the file moves: the rollout goes on.
    let longer = Manifest { steps: Manifest::new(&["50", "forever", "100", "1s"]).steps, ..manifest.clone() };
    site.push(&longer.candidate("2.0.0"), "one more step");
    site.clone.write(MOVED_FILE, &site.clone.read(AGENT_FILE));
    site.clone.git(&["rm", "--quiet", AGENT_FILE]);
    site.clone.commit("move the manifest");
    site.clone.push();
    site.until_synced().await;
    assert_eq!(rollout_id(&site).await, first);
    assert_eq!(site.active_rollout().await["steps"].as_array().map(Vec::len), Some(4));

    // The current step changes: the rollout starts again.
    let timed = Manifest { steps: Manifest::new(&["50", "1h", "100"]).steps, ..manifest.clone() };
    site.push_file(MOVED_FILE, &timed.candidate("2.0.0").render(&site.namespace), "another pause");
    site.until("another rollout", || async { ![first.clone(), String::new()].contains(&rollout_id(&site).await) })
        .await;

    // The candidate is edited to equal the spec: it is rolled back, and removed from the file.
    site.push_file(MOVED_FILE, &timed.candidate("1.0.0").render(&site.namespace), "back to 1.0.0");
    site.until_decisions(1).await;
    site.until_stable("1.0.0", 2).await;
    assert_eq!(site.server_file(MOVED_FILE), timed.render(&site.namespace));

    // One commit has what several people did: the spec gets the version on trial, and another one is tried.
    site.clone.pull();
    site.push_file(MOVED_FILE, &timed.candidate("2.0.0").render(&site.namespace), "try 2.0.0 again");
    site.until_step(1).await;
    let both = Manifest { version: "2.0.0".to_owned(), ..timed.candidate("3.0.0") };
    let squashed = site.push_file(MOVED_FILE, &both.render(&site.namespace), "accept 2.0.0 and try 3.0.0");
    site.until("3.0.0 is tried next to 2.0.0", || async {
        site.agent().await["status"]["activeVersion"] == "2.0.0" && site.active_rollout().await["stepsDone"] == 1
    })
    .await;

    // A revert of that commit returns to 1.0.0. The candidate from before was promoted, and does not start again.
    site.push_revert(&squashed);
    site.until_decisions(2).await;
    site.until_stable("1.0.0", 2).await;
    assert!(!site.server_file(MOVED_FILE).contains("candidate:"));
}

/// Deletes the agent with everything around it, and starts Serin again, which was killed.
async fn lose_agent(site: &Site) {
    for kind in ["agentruntimes", "promptpacks", "configmaps"] {
        for object in site.list(kind).await {
            site.delete(kind, object["metadata"]["name"].as_str().unwrap()).await;
        }
    }
    site.until("everything is gone", || async {
        site.list("pods").await.is_empty() && site.get("agentrollouts", AGENT).await.is_none()
    })
    .await;
    site.start().await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_lost_cluster_is_restored_from_the_repository() {
    let manifest = Manifest { replicas: 2, progress_deadline: "10s", ..Manifest::new(&["50", "forever", "100"]) };
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;
    site.kill();
    lose_agent(&site).await;

    // The unproven version gets no more than its step allows, and only after stable.
    site.until_step(1).await;
    let samples = pods.samples();
    let restored = samples.iter().rposition(|pods| pods.stable.is_empty()).expect("all pods were lost");
    assert!(samples[restored..].iter().all(|pods| pods.candidate.len() <= 1));

    // The candidate fails, and its rollback does not reach git before the next loss.
    site.install_hook("update", "case $1 in refs/heads/main) exit 1;; esac");
    site.pods_are("assistant-canary-", Behaviour::Crash).await;
    let status = format!("serin/status/{0}:{0}/{AGENT}/status.yaml", site.namespace);
    let is_rejected = || async { site.server_git(&["show", &status]).contains("podUnhealthy") };
    site.until("the status branch has the rejected candidate", is_rejected).await;
    site.kill();
    site.remove_hook("update");
    site.pods_are("assistant-canary-", Behaviour::Ready).await;
    lose_agent(&site).await;
    site.until_decisions(1).await;
    site.until_stable("1.0.0", 2).await;
    assert_eq!(site.decisions(), [format!("roll back {}/{AGENT} from pack 2.0.0", site.namespace)]);
}
