//! Fields of Serin in a cluster whose CRD is that of Omnia, which lacks them.

use serde_json::{Value, json};

use crate::cli::program::serin;
use crate::support::control_plane::{ControlPlane, User};
use crate::support::foreign_crds::published;
use crate::support::manifests::Manifest;
use crate::support::site::{AGENT, AGENT_FILE, Site};

/// Omnia's CRD of AgentRuntimes from the directory in `SERIN_TEST_CRDS`, or else Serin's with the
/// same limits.
fn crd_of_omnia() -> Value {
    if let Some(text) = published("omnia.altairalabs.ai_agentruntimes.yaml") {
        return serde_saphyr::from_str(&text).unwrap();
    }
    let (_, text) = serin::api::crds::all().into_iter().find(|(name, _)| *name == "agentruntimes.yaml").unwrap();
    let mut crd: Value = serde_saphyr::from_str(text).unwrap();
    let spec = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    // Otherwise the API server drops an unknown field below `spec`, and does not refuse it.
    spec.as_object_mut().unwrap().remove("x-kubernetes-preserve-unknown-fields");
    let text = json!({"type": "string"});
    spec["properties"]["framework"] = json!({"type": "object", "properties": {"type": text, "image": text}});
    spec["x-kubernetes-validations"] = json!([{"rule": "self.facades.all(f, f.type != 'custom' || has(f.image))"}]);
    crd
}

fn standalone(site: &Site, manifest: &Manifest, health_path: &str) -> String {
    let framework =
        format!("  framework: {{ type: custom, image: 'bot:1', standalone: {{ healthPath: {health_path} }} }}\n");
    manifest.render(&site.namespace).replace("type: websocket", "type: custom") + &framework
}

/// The paths of the readiness probes of all containers of stable.
async fn health_paths(site: &Site) -> Vec<Value> {
    let deployment = site.get("deployments", AGENT).await.unwrap_or_default();
    let containers = deployment["spec"]["template"]["spec"]["containers"].as_array().cloned().unwrap_or_default();
    containers.iter().map(|container| container["readinessProbe"]["httpGet"]["path"].clone()).collect()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_standalone_agent_runs_from_git_although_the_crd_lacks_its_field() {
    let plane = ControlPlane::start_private();
    plane.install_crd(&crd_of_omnia()).await;
    let site = Site::owning(plane).await;
    let manifest = Manifest::new(&["50", "100"]);
    site.start_with(&manifest).await;
    site.push_file(AGENT_FILE, &standalone(&site, &manifest, "/up"), "run our own container");
    site.until("one container", || async { health_paths(&site).await == ["/up"] }).await;
    assert_eq!(site.agent().await["spec"]["framework"].get("standalone"), None);

    // A change of only this field reaches the pods, and `serin diff` sees it.
    let diff = || {
        let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
        serin(&["diff", site.clone.directory().to_str().unwrap(), &kubeconfig, "--allow-namespace", &site.namespace])
    };
    assert_eq!(diff().stdout, "no differences, 7 unchanged\n");
    site.clone.write(AGENT_FILE, &standalone(&site, &manifest, "/ready"));
    let output = diff().stdout;
    assert!(output.contains("updates the pods of the stable version"), "{output}");
    site.push_file(AGENT_FILE, &standalone(&site, &manifest.candidate("2.0.0"), "/ready"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    assert_eq!(health_paths(&site).await, ["/ready"]);

    // Without a valid manifest, the field is unknown after a restart.
    let generation = || async { site.get("deployments", AGENT).await.unwrap()["metadata"]["generation"].clone() };
    let before = generation().await;
    site.kill();
    site.clone.pull();
    site.push_file(AGENT_FILE, &standalone(&site, &manifest.version("2.0.0"), "no-slash"), "a mistake");
    site.start().await;
    site.until("the status says that the field is unknown", || async {
        let message = site.condition(AGENT, "DeploymentReady").await["message"].clone();
        message.as_str().is_some_and(|message| message.contains("the installed CRD has no spec.framework.standalone"))
    })
    .await;
    assert_eq!(generation().await, before);
}
