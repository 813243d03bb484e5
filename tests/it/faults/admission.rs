//! Admission webhooks and policies that deny objects of a rollout, or do not answer.

use serde_json::json;

use crate::e2e::promotion::assert_never_fewer;
use serin_test_support::admission::{Admission, WEBHOOKS};
use serin_test_support::manifests::{Manifest, config_map};
use serin_test_support::middleman::Middleman;
use serin_test_support::site::Site;

/// The message of the webhook. It contains "cannot", as errors of RBAC do.
const DENIAL: &str = "this pack cannot go live on a Friday";

/// Creates a webhook for new Deployments that does not answer. Returns its name.
async fn create_hanging_webhook(site: &Site, silent: &Middleman, failure_policy: &str, timeout_seconds: u32) -> String {
    let name = format!("hangs-{}", site.namespace);
    let webhook = json!({
        "metadata": {"name": name},
        "webhooks": [{
            "name": "hangs.serin.dev",
            "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "failurePolicy": failure_policy, "timeoutSeconds": timeout_seconds,
            "clientConfig": {"url": format!("https://{}/", silent.authority())},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": site.namespace}},
            "rules": [{"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["deployments"]}],
        }],
    });
    site.plane.create(WEBHOOKS, &webhook).await;
    name
}

/// The API server ignores the webhook after 10 s, the default of Kubernetes.
#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_hanging_webhook_that_may_be_ignored_only_delays_a_rollout() {
    let manifest = Manifest::new(&["50", "100"]);
    let site = Site::running(&manifest).await;
    let silent = Middleman::silent();
    let name = create_hanging_webhook(&site, &silent, "Ignore", 10).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    site.plane.delete(WEBHOOKS, &name).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollout_waits_for_a_hanging_webhook() {
    let manifest = Manifest::new(&["50", "100"]);
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    let silent = Middleman::silent();
    let name = create_hanging_webhook(&site, &silent, "Fail", 1).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until("the server's words are in the log", || async { site.log().contains("hangs.serin.dev") }).await;
    assert!(site.get("deployments", "assistant-canary").await.is_none());
    assert!(site.decisions().is_empty());
    site.plane.delete(WEBHOOKS, &name).await;
    site.until_decided("2.0.0").await;
    assert_never_fewer(&pods.samples(), 4);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_denial_is_reported_delays_no_other_object_and_is_retried() {
    let manifest = Manifest::new(&["50", "100"]);
    let site = Site::running(&manifest).await;
    let other = Manifest { name: "other".into(), ..manifest.clone() };
    site.push_file("agents/other.yaml", &other.render(&site.namespace), "another agent");
    site.until("the other agent has its pods", || async { site.replicas("other").await == Some((4, 4)) }).await;
    let pods = site.watch_pods().await;
    let webhook =
        Admission::over(site.plane, &site.namespace, &["apps/deployments", "omnia.altairalabs.ai/agentruntimes"]).await;
    site.until("the server asks the webhook", || async {
        site.edit("deployments", "assistant", &json!({"metadata": {"labels": {"asked": "yes"}}})).await;
        site.edit("deployments", "assistant", &json!({"metadata": {"labels": {"asked": null}}})).await;
        webhook.asked() > 0
    })
    .await;
    // Deny the candidate's Deployment of one agent, and the new spec of the other.
    webhook.deny(|object| {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let is_candidate = object["kind"] == "Deployment" && name == "assistant-canary";
        let is_tried = name == "other" && object["spec"]["rollout"]["candidate"].is_object();
        (is_candidate || is_tried).then_some(DENIAL)
    });
    let map = config_map(&site.namespace, "more", "value");
    site.clone.pull();
    site.clone.write("more.yaml", &map);
    site.clone.write("agents/other.yaml", &other.candidate("2.0.0").render(&site.namespace));
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_rollout("the status says why", |rollout| {
        rollout["message"].as_str().is_some_and(|text| text.contains(DENIAL))
    })
    .await;
    site.until("the rest is applied", || async { site.get("configmaps", "more").await.is_some() }).await;
    site.until("the other one's status says why", || async {
        let condition = site.condition("other", "RolloutActive").await;
        condition["message"]
            .as_str()
            .is_some_and(|text| text.starts_with("the manifest in git is not applied") && text.contains(DENIAL))
    })
    .await;
    assert!(site.get("deployments", "assistant-canary").await.is_none());
    assert!(site.decisions().is_empty());

    webhook.allow();
    site.until_decisions(2).await;
    site.until_stable("2.0.0", 4).await;
    site.until("the other one's status does not say it any more", || async {
        !site.get("agentruntimes", "other").await.expect("the other agent")["status"].to_string().contains(DENIAL)
    })
    .await;
    webhook.remove().await;
    assert_never_fewer(&pods.samples(), 4);
}
