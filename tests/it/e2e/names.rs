//! Another owner has an object with a name that an agent needs.

use serde_json::{Value, json};

use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// A Deployment of another owner, with two pods.
async fn foreign_deployment(site: &Site, name: &str) -> Value {
    let labels = json!({"app": "theirs"});
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "replicas": 2,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [{"name": "main", "image": "example.com/main:1"}]},
            },
        },
    });
    site.apply("deployments", &deployment, "somebody").await
}

async fn assert_untouched(site: &Site, before: &Value) {
    let name = before["metadata"]["name"].as_str().expect("a name");
    let after = site.get("deployments", name).await.expect("it still exists");
    assert_eq!(after["metadata"]["uid"], before["metadata"]["uid"]);
    assert_eq!(after["metadata"]["generation"], before["metadata"]["generation"]);
    let managers: Vec<_> = after["metadata"]["managedFields"].as_array().expect("a list").iter().collect();
    assert!(
        managers.iter().all(|entry| !entry["manager"].as_str().expect("a name").starts_with("serin")),
        "{managers:?}"
    );
    assert_eq!(after["metadata"]["ownerReferences"], Value::Null);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_deployment_of_another_owner_with_the_name_of_the_agent_is_reported_and_not_changed() {
    let site = Site::empty().await;
    let theirs = foreign_deployment(&site, AGENT).await;
    site.clone.write("pack.yaml", &pack(&site.namespace, "1.0.0"));
    site.clone.push_file(AGENT_FILE, &Manifest::new(&["100"]).render(&site.namespace), "an agent");
    site.start().await;
    site.until("the condition reports it", || async {
        site.condition(AGENT, "DeploymentReady").await["reason"] == "NameTaken"
    })
    .await;
    let condition = site.condition(AGENT, "DeploymentReady").await;
    let message = condition["message"].as_str().unwrap();
    assert!(message.contains("/assistant already exists and does not belong to this agent"), "{message}");
    assert_eq!(site.agent().await["status"]["phase"], "Failed");
    assert_untouched(&site, &theirs).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_deployment_of_another_owner_with_the_name_of_the_candidate_stops_the_rollout() {
    let manifest = Manifest::new(&["50", "100"]);
    let site = Site::running(&manifest).await;
    let theirs = foreign_deployment(&site, "assistant-canary").await;
    let commit = site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_rollout("the message reports it", |rollout| {
        rollout["message"].as_str().is_some_and(|text| text.contains("/assistant-canary already exists"))
    })
    .await;
    assert_eq!(site.rollout().await["active"], false);
    site.push_revert(&commit);
    site.until_synced().await;
    assert_untouched(&site, &theirs).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_agent_with_the_name_of_another_agents_candidate_keeps_its_pods() {
    let manifest = Manifest { replicas: 2, ..Manifest::new(&["50", "100"]) };
    let site = Site::running(&manifest).await;
    // In git, the loader would refuse this name.
    let namesake = Manifest { name: "assistant-canary".into(), ..manifest.clone() };
    site.apply("agentruntimes", &namesake.object(&site.namespace), "kubectl").await;
    site.until("it runs", || async { site.replicas("assistant-canary").await == Some((2, 2)) }).await;
    let before = site.get("deployments", "assistant-canary").await.unwrap();
    let commit = site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_rollout("the message reports it", |rollout| {
        rollout["message"]
            .as_str()
            .is_some_and(|text| text.contains("name assistant-canary is already used by AgentRuntime"))
    })
    .await;
    site.push_revert(&commit);
    site.until_synced().await;
    let after = site.get("deployments", "assistant-canary").await.unwrap();
    assert_eq!(after["metadata"]["uid"], before["metadata"]["uid"]);
    assert_eq!(after["metadata"]["generation"], before["metadata"]["generation"]);
    assert_eq!(site.replicas("assistant-canary").await, Some((2, 2)));
}
