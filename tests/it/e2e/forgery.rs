//! Only Serin can change the state of a rollout, whatever others may write in the cluster.

use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::{Value, json};
use serin_base::object::{FieldManager, Object, Part};
use serin_manifest::apply::owned_fields;

use serin_test_support::manifests::Manifest;
use serin_test_support::omnia_operator::{BINDINGS, POLICIES};
use serin_test_support::site::{AGENT, Site};

const OMNIA: &str = "/apis/omnia.altairalabs.ai/v1alpha1";
const SERIN: &str = "/apis/serin.dev/v1alpha1";

/// A rollout that pauses without an end, and the value of the annotation that resumes it.
async fn paused() -> (Site, String) {
    let manifest = Manifest::new(&["25", "forever", "100"]);
    let site = Site::running(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let token = site.until_resumable().await;
    (site, token)
}

/// Sends a merge patch. Returns whether RBAC allows it.
async fn is_allowed(site: &Site, client: &kube::Client, api: &str, path: &str, patch: &Value) -> bool {
    let (resource, subresource) = path.split_once('/').map_or((path, None), |(name, sub)| (name, Some(sub)));
    let request = kube::core::Request::new(format!("{api}/namespaces/{}/{resource}", site.namespace));
    let (params, patch) = (PatchParams::default(), Patch::Merge(patch));
    let request = match subresource {
        Some(subresource) => request.patch_subresource(subresource, AGENT, &params, &patch),
        None => request.patch(AGENT, &params, &patch),
    };
    match client.request::<Value>(request.expect("a request")).await {
        Ok(_) => true,
        Err(kube::Error::Api(status)) if status.code == 403 => false,
        Err(error) => panic!("{path}: {error}"),
    }
}

/// A status after the last step.
fn forged_status() -> Value {
    json!({"status": {"rollout": {"active": true, "currentStep": 3, "promoting": true}, "activeVersion": "2.0.0"}})
}

fn forged_state() -> Value {
    json!({"status": {"active": {"phase": "AwaitingPromotion", "since": "2026-01-01T00:00:00Z"}}})
}

/// After another sync, the state of the rollout is the same.
async fn assert_unchanged(site: &Site, before: &Value) {
    site.until_synced().await;
    assert_eq!(site.active_rollout().await, *before);
    assert!(site.decisions().is_empty(), "{:?}", site.decisions());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_service_account_of_an_agent_cannot_change_its_rollout() {
    let (site, _) = paused().await;
    let before = site.active_rollout().await;
    let account = format!("system:serviceaccount:{}:{AGENT}-facade", site.namespace);
    let pods = site.plane.client_as(account).await;
    // The pods may write the status of their own agent. Serin corrects it.
    assert!(is_allowed(&site, &pods, OMNIA, "agentruntimes/status", &forged_status()).await);
    assert!(!is_allowed(&site, &pods, OMNIA, "agentruntimes", &json!({"metadata": {"labels": {"a": "b"}}})).await);
    assert!(!is_allowed(&site, &pods, SERIN, "agentrollouts/status", &forged_state()).await);
    assert!(!is_allowed(&site, &pods, SERIN, "agentrollouts", &json!({"metadata": {"labels": {"a": "b"}}})).await);
    assert_unchanged(&site, &before).await;
    site.until_rollout("the status is corrected", |rollout| rollout["currentStep"] == 1).await;
}

/// A user who may do everything with AgentRuntimes, except write their status.
async fn editor(site: &Site) -> kube::Client {
    let role = json!({
        "metadata": {"name": "editor"},
        "rules": [{"apiGroups": ["omnia.altairalabs.ai"], "resources": ["agentruntimes"], "verbs": ["*"]}],
    });
    let binding = json!({
        "metadata": {"name": "editor"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "editor"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "editor"}],
    });
    let rbac = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{}", site.namespace);
    site.plane.create(&format!("{rbac}/roles"), &role).await;
    site.plane.create(&format!("{rbac}/rolebindings"), &binding).await;
    site.plane.client_as("editor".to_owned()).await
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_editor_of_agentruntimes_cannot_change_the_rollout_of_an_agent_in_git() {
    let (site, token) = paused().await;
    let before = site.active_rollout().await;
    let editor = editor(&site).await;

    let old_record = json!({"rollout": {"heading": {"to": "promotion"}}}).to_string();
    let annotations = json!({"serin.dev/rollout": old_record, "serin.dev/resume": token});
    assert!(
        is_allowed(&site, &editor, OMNIA, "agentruntimes", &json!({"metadata": {"annotations": annotations}})).await
    );
    let steps = json!({"spec": {"rollout": {"steps": [{"setWeight": 25}]}}});
    assert!(is_allowed(&site, &editor, OMNIA, "agentruntimes", &steps).await);
    assert!(!is_allowed(&site, &editor, OMNIA, "agentruntimes/status", &forged_status()).await);
    assert!(!is_allowed(&site, &editor, SERIN, "agentrollouts/status", &forged_state()).await);
    assert_unchanged(&site, &before).await;
}

/// Kubernetes does not check the names of field managers.
#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_editor_cannot_skip_steps_under_the_name_of_serins_field_manager() {
    let (site, _) = paused().await;
    let before = site.active_rollout().await;
    let live = Object::from_value(site.agent().await).unwrap();
    let short_pause = json!([{"setWeight": 25}, {"pause": {"duration": "1ms"}}, {"setWeight": 100}]);
    for steps in [json!([{"setWeight": 25}]), short_pause] {
        let mut forged = owned_fields(&live, FieldManager::Sync, Part::Main);
        forged.set(&["spec", "rollout", "steps"], steps);
        let forged = site.apply("agentruntimes", &forged.into_value(), FieldManager::Sync.as_str()).await;
        site.until("Serin changes the spec", || async { site.agent().await["spec"] != forged["spec"] }).await;
        assert_unchanged(&site, &before).await;
        assert_eq!(site.agent().await.get("spec"), live.at("/spec"));
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn with_the_policy_an_editor_can_neither_change_nor_delete_an_agent_in_git() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    let editor = editor(&site).await;
    let label = json!({"metadata": {"labels": {"a": "b"}}});
    let may_edit = || is_allowed(&site, &editor, OMNIA, "agentruntimes", &label);
    site.until("the role has an effect", may_edit).await;

    let mut objects: Vec<Value> =
        serde_saphyr::from_multiple(include_str!("../../../deploy/protect-agents.yaml")).unwrap();
    // Other tests use the same API server.
    objects[1]["spec"]["matchResources"]["namespaceSelector"]["matchLabels"] =
        json!({"kubernetes.io/metadata.name": site.namespace});
    site.plane.create(POLICIES, &objects[0]).await;
    site.plane.create(BINDINGS, &objects[1]).await;
    site.until("the policy has an effect", || async { !may_edit().await }).await;

    let untracked = json!({"metadata": {"annotations": {"serin.dev/tracking": null}}});
    assert!(!is_allowed(&site, &editor, OMNIA, "agentruntimes", &untracked).await);
    let agents = kube::core::Request::new(format!("{OMNIA}/namespaces/{}/agentruntimes", site.namespace));
    let error = editor.request::<Value>(agents.delete(AGENT, &DeleteParams::default()).unwrap()).await.unwrap_err();
    assert!(error.to_string().contains("change its manifest in git"), "{error}");

    site.push(&manifest.version("2.0.0"), "use 2.0.0");
    site.until("Serin applies the commit", || async {
        site.agent().await["spec"]["promptPackRef"]["version"] == "2.0.0"
    })
    .await;
    site.delete("agentruntimes", AGENT).await;
}
