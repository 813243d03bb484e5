//! A source with the rights of a ServiceAccount, which is all that it can do.

use serde_json::{Value, json};

use crate::cli::program::serin;
use serin_test_support::control_plane::User;
use serin_test_support::manifests::{Manifest, config_map, pack};
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// What Serin writes itself.
const OWN: [&str; 4] = ["agentrollouts", "agentrollouts/status", "agentruntimes/status", "events"];

/// The resources that only the tenant may write. Serin writes one ConfigMap in the namespace of its
/// Lease, which is the same one here.
const OF_TENANT: [&str; 10] = [
    "apps/deployments",
    "/services",
    "/serviceaccounts",
    "rbac.authorization.k8s.io/roles",
    "rbac.authorization.k8s.io/rolebindings",
    "omnia.altairalabs.ai/agentruntimes",
    "omnia.altairalabs.ai/promptpacks",
    "omnia.altairalabs.ai/rolloutanalyses",
    "omnia.altairalabs.ai/providers",
    "omnia.altairalabs.ai/toolregistries",
];

/// Creates the objects of `deploy/tenant.yaml` in the namespace of the site, with the rights for
/// which `is_granted` returns true.
async fn create_tenant(site: &Site, is_granted: impl Fn(&Value) -> bool) {
    let text = include_str!("../../../deploy/tenant.yaml")
        .replace("namespace: shop", &format!("namespace: {}", site.namespace));
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).expect("YAML");
    for mut object in objects {
        if let Some(rules) = object["rules"].as_array_mut() {
            rules.retain(&is_granted);
        }
        for subject in object["subjects"].as_array_mut().into_iter().flatten() {
            if subject["name"] == "serin" {
                *subject = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": User::Serin.name()});
            }
        }
        let (group, plural) = match object["kind"].as_str().expect("a kind") {
            "ServiceAccount" => ("/api/v1", "serviceaccounts"),
            "Role" => ("/apis/rbac.authorization.k8s.io/v1", "roles"),
            _ => ("/apis/rbac.authorization.k8s.io/v1", "rolebindings"),
        };
        site.plane.create(&format!("{group}/namespaces/{}/{plural}", site.namespace), &object).await;
    }
}

/// Starts the daemon with the tenant, and with one running agent in git.
async fn start(site: &Site, manifest: &Manifest) {
    for version in ["1.0.0", "2.0.0"] {
        site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
    }
    site.clone.push_file(AGENT_FILE, &manifest.render(&site.namespace), "an agent");
    site.take_write_rights(&OF_TENANT).await;
    site.start_with_settings(&format!(
        "clusterName: {0}\nkubernetes: {{ namespaces: [{0}] }}\nsources:\n- name: config\n  repo: {1}\n  defaultNamespace: {0}\n  \
         serviceAccount: deployer\n  kinds: ['*.omnia.altairalabs.ai', ConfigMap, RoleBinding.rbac.authorization.k8s.io]\n",
        site.namespace,
        site.repo(),
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_whole_rollout_works_with_the_rights_of_the_tenant() {
    let site = Site::empty().await;
    create_tenant(&site, |_| true).await;
    let manifest = Manifest::new(&["50", "100"]);
    start(&site, &manifest).await;
    site.until_stable("1.0.0", 4).await;
    let mut by_hand = manifest.candidate("2.0.0").object(&site.namespace);
    by_hand["metadata"]["name"] = "by-hand".into();
    site.apply("agentruntimes", &by_hand, "kubectl").await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decisions(1).await;
    site.until("the promotion is complete", || async {
        site.agent().await["status"]["activeVersion"] == "2.0.0" && site.active_rollout().await.is_null()
    })
    .await;
    site.until("the agent without a source is promoted too", || async {
        let agent = site.get("agentruntimes", "by-hand").await.expect("applied above");
        agent["spec"]["promptPackRef"]["version"] == "2.0.0" && agent["status"]["activeVersion"] == "2.0.0"
    })
    .await;

    let tenant = format!("system:serviceaccount:{}:deployer", site.namespace);
    let requests = site.requests();
    let writes: Vec<_> = requests.iter().filter(|request| request.is_write()).collect();
    for write in &writes {
        let is_own = OWN.contains(&write.resource().as_str()) || write.name() == "serin-sources";
        let expected = if is_own { "" } else { &tenant };
        // Other errors are allowed: Serin tries again after a conflict with another writer.
        assert_eq!((write.impersonated(), write.is_denied()), (expected, false), "{write:?}");
    }
    for resource in ["agentruntimes", "deployments", "roles", "agentrollouts/status"] {
        assert!(writes.iter().any(|write| write.resource() == resource), "{resource}");
    }
    assert!(requests.iter().filter(|request| !request.is_write()).all(|request| request.impersonated().is_empty()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_repository_cannot_do_more_than_its_tenant() {
    let site = Site::empty().await;
    create_tenant(&site, |rule| rule["resources"] != json!(["deployments"])).await;
    let escape = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": "escape", "namespace": site.namespace},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "deployer", "namespace": site.namespace}],
    });
    site.clone.write("escape.yaml", &escape.to_string());
    start(&site, &Manifest::new(&["100"])).await;
    let user = format!("User \\\"system:serviceaccount:{}:deployer\\\" cannot patch resource", site.namespace);
    let user = user.replace("\\\"", "\"");
    let is_said = |condition: &Value| condition["message"].as_str().is_some_and(|message| message.contains(&user));
    site.until("the agent says which right is missing", || async {
        let conditions = site.agent().await["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.iter().any(is_said)
    })
    .await;
    site.until("the log reports the RoleBinding", || async {
        site.log().contains("attempting to grant RBAC permissions")
    })
    .await;
    assert_eq!(site.replicas(AGENT).await, None);
    assert!(site.get("rolebindings", "escape").await.is_none());

    // The source has other rights, so the rest of it is applied.
    site.push_file("map.yaml", &config_map(&site.namespace, "allowed", "value"), "a map");
    site.until("it is applied", || async { site.get("configmaps", "allowed").await.is_some() }).await;

    let settings = format!("--config={}", site.directory.join("serin.yaml").display());
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Serin).display());
    let mirrors = format!("--mirror-dir={}", site.directory.join("doctor").display());
    let output = serin(&["doctor", &settings, &kubeconfig, &mirrors]);
    let failed: Vec<&str> = output.stdout.lines().filter(|line| line.starts_with("failed    permissions")).collect();
    let [failed] = &failed[..] else { panic!("{}{}", output.stdout, output.stderr) };
    assert!(failed.contains("deployer may not create, delete, patch deployments in namespace"), "{failed}");
}
