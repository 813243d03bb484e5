//! Mistakes that another operator makes in the same control plane.

use serde_json::{Value, json};

use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

const CANDIDATE_PODS: &str = "assistant-canary-";

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_end_of_a_pause_replaces_no_pods() {
    let manifest = Manifest::new(&["50", "700ms", "50", "100"]);
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    let samples = pods.samples();
    let delivered = samples.iter().position(|pods| pods.candidate.len() == 2).expect("half of the pods");
    let proven = &samples[delivered].candidate;
    let handed_over = samples.iter().position(|pods| pods.candidate.len() == 4).expect("all pods");
    assert!(delivered < handed_over);
    for pods in &samples[delivered..=handed_over] {
        assert!(pods.candidate.is_superset(proven), "{pods:?} has not all of {proven:?}");
    }
}

/// Applies a manifest, like another GitOps tool with an old revision.
async fn reapply(site: &Site, manifest: &Manifest) {
    let object = manifest.object(&site.namespace);
    site.apply("agentruntimes", &object, "another-tool").await;
}

async fn until_candidate_is(site: &Site, candidate: &Value) {
    site.until("the spec is corrected", || async {
        let spec = site.agent().await["spec"].clone();
        spec["rollout"].get("candidate").unwrap_or(&Value::Null) == candidate
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_old_manifest_that_another_tool_applies_does_not_affect_a_promotion() {
    let manifest = Manifest::new(&["50", "100"]);
    let site = Site::running(&manifest).await;
    let old = manifest.candidate("2.0.0");
    site.push(&old, "try 2.0.0");
    site.until_decided("2.0.0").await;
    let pods = site.watch_pods().await;
    for _ in 0..3 {
        reapply(&site, &old).await;
        site.until("the drift is corrected", || async {
            site.agent().await["spec"]["promptPackRef"]["version"] == "2.0.0"
        })
        .await;
        until_candidate_is(&site, &Value::Null).await;
    }
    site.until_synced().await;
    site.until_stable("2.0.0", 4).await;
    assert_eq!(site.count_rollouts().await, 1);
    assert_eq!(site.decisions().len(), 1);
    let samples = pods.samples();
    assert_eq!(samples.len(), 1, "no pod has changed: {samples:?}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_old_manifest_that_another_tool_applies_does_not_start_a_rejected_candidate() {
    let manifest = Manifest { progress_deadline: "10s", ..Manifest::new(&["50", "100"]) };
    let site = Site::running(&manifest).await;
    site.pods_are(CANDIDATE_PODS, Behaviour::Crash).await;
    let old = manifest.candidate("2.0.0");
    site.push(&old, "try 2.0.0");
    site.until_decided("1.0.0").await;
    let pods = site.watch_pods().await;
    for _ in 0..3 {
        reapply(&site, &old).await;
        until_candidate_is(&site, &Value::Null).await;
    }
    site.until_synced().await;
    assert_eq!(site.count_rollouts().await, 1);
    assert_eq!(site.decisions().len(), 1);
    assert_eq!(pods.samples().len(), 1, "no pod has changed");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_old_manifest_that_another_tool_applies_does_not_end_a_rollout() {
    let manifest = Manifest::new(&["50", "forever", "100"]);
    let site = Site::running(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_resumable().await;
    let before = site.active_rollout().await;
    let pods = site.watch_pods().await;
    let candidate = site.agent().await["spec"]["rollout"]["candidate"].clone();
    for _ in 0..3 {
        reapply(&site, &manifest).await;
        site.edit("agentruntimes", AGENT, &json!({"spec": {"rollout": {"candidate": null}}})).await;
        until_candidate_is(&site, &candidate).await;
    }
    site.until_synced().await;
    assert_eq!(site.active_rollout().await, before);
    assert_eq!(pods.samples().len(), 1, "no pod has changed");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_healthy_rollout_has_no_failed_status_and_no_conflicts() {
    let manifest = Manifest::new(&["25", "200ms", "50", "100"]);
    let site = Site::running(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    assert_eq!(site.server_file(AGENT_FILE).matches("candidate").count(), 0);
    let requests = site.requests();
    let written = requests.iter().filter(|request| request.resource() == "agentruntimes/status");
    let phases: Vec<_> = written.filter_map(|request| request.body()?["status"]["phase"].as_str()).collect();
    assert!(phases.contains(&"Running") && !phases.contains(&"Failed"), "{phases:?}");
    let refused: Vec<_> = requests
        .iter()
        // Serin reads an object before it creates it.
        .filter(|request| request.code() >= 400 && (request.is_write() || request.code() != 404))
        .map(|request| format!("{} {} {}: {}", request.verb(), request.resource(), request.name(), request.code()))
        .collect();
    assert!(refused.is_empty(), "{refused:?}");
}
