//! Fields of Serin in a cluster whose CRD is that of Omnia, which lacks them.

use serde_json::{Value, json};

use crate::cli::program::serin;
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::foreign_crds::published;
use serin_test_support::git_server::Protocol;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// Omnia's CRD of AgentRuntimes from the directory in `SERIN_TEST_CRDS`, or else Serin's with the
/// same limits.
fn crd_of_omnia() -> Value {
    if let Some(text) = published("omnia.altairalabs.ai_agentruntimes.yaml") {
        return serde_saphyr::from_str(&text).unwrap();
    }
    let (_, text) = serin_api::crds::all().into_iter().find(|(name, _)| *name == "agentruntimes.yaml").unwrap();
    let mut crd: Value = serde_saphyr::from_str(text).unwrap();
    let spec = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    // Otherwise the API server drops an unknown field below `spec`, and does not refuse it.
    spec.as_object_mut().unwrap().remove("x-kubernetes-preserve-unknown-fields");
    let text = json!({"type": "string"});
    spec["properties"]["framework"] = json!({"type": "object", "properties": {"type": text, "image": text}});
    spec["x-kubernetes-validations"] = json!([{"rule": "self.facades.all(f, f.type != 'custom' || has(f.image))"}]);
    crd
}

fn crd_without_conversations() -> Value {
    let mut crd = earlier_crd("rolloutanalyses.yaml", "spec/properties/metrics/items", &["verdict"]);
    let metric = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["metrics"]
        ["items"];
    metric["x-kubernetes-validations"] = json!([]);
    metric["required"].as_array_mut().unwrap().push("count".into());
    metric["properties"]["provider"]["properties"].as_object_mut().unwrap().remove("conversation");
    crd
}

fn standalone(site: &Site, manifest: &Manifest, health_path: &str) -> String {
    let framework =
        format!("  framework: {{ type: custom, image: 'bot:1', standalone: {{ healthPath: {health_path} }} }}\n");
    let of_0_2_0 = "  podOverrides: { enableServiceLinks: true }\n  runtime:\n    minAvailable: 1\n";
    manifest.render(&site.namespace).replace("type: websocket", "type: custom").replace("  runtime:\n", of_0_2_0)
        + &framework
}

/// The paths of the readiness probes of all containers of stable.
async fn health_paths(site: &Site) -> Vec<Value> {
    let deployment = site.get("deployments", AGENT).await.unwrap_or_default();
    let containers = deployment["spec"]["template"]["spec"]["containers"].as_array().cloned().unwrap_or_default();
    containers.iter().map(|container| container["readinessProbe"]["httpGet"]["path"].clone()).collect()
}

/// One test, so that the cases share a control plane that stops after them.
#[tokio::test]
#[ignore = "needs a control plane"]
async fn agents_run_from_git_although_omnias_crds_lack_their_fields() {
    let plane = ControlPlane::start_private();
    plane.install_crd(&crd_of_omnia()).await;
    plane.install_crd(&crd_without_conversations()).await;
    let site = Site::owning(plane).await;
    conversations_and_verdicts_run_from_git(&Site::on(site.plane, Protocol::Git).await).await;
    a_standalone_agent_runs_from_git(&site).await;
}

async fn a_standalone_agent_runs_from_git(site: &Site) {
    let manifest = Manifest::new(&["50", "100"]);
    site.start_with(&manifest).await;
    site.push_file(AGENT_FILE, &standalone(site, &manifest, "/up"), "run our own container");
    site.until("one container", || async { health_paths(site).await == ["/up"] }).await;
    assert_eq!(site.agent().await["spec"]["framework"].get("standalone"), None);

    // A change of only this field reaches the pods, and `serin diff` sees it.
    let diff = || {
        let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
        serin(&["diff", site.clone.directory().to_str().unwrap(), &kubeconfig, "--allow-namespace", &site.namespace])
    };
    assert_eq!(diff().stdout, "no differences, 7 unchanged\n");
    site.clone.write(AGENT_FILE, &standalone(site, &manifest, "/ready"));
    let output = diff().stdout;
    assert!(output.contains("updates the pods of the stable version"), "{output}");
    site.push_file(AGENT_FILE, &standalone(site, &manifest.candidate("2.0.0"), "/ready"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    assert_eq!(health_paths(site).await, ["/ready"]);
    assert_eq!(site.get("poddisruptionbudgets", AGENT).await.unwrap()["spec"]["minAvailable"], 1);
    let stable = site.get("deployments", AGENT).await.unwrap();
    assert_eq!(stable["spec"]["template"]["spec"].get("enableServiceLinks"), None);

    // Without a valid manifest, the field is unknown after a restart.
    let generation = || async { site.get("deployments", AGENT).await.unwrap()["metadata"]["generation"].clone() };
    let before = generation().await;
    site.kill();
    site.clone.pull();
    site.push_file(AGENT_FILE, &standalone(site, &manifest.version("2.0.0"), "no-slash"), "a mistake");
    site.start().await;
    site.until("the status says that the field is unknown", || async {
        let message = site.condition(AGENT, "DeploymentReady").await["message"].clone();
        message.as_str().is_some_and(|message| message.contains("the installed CRD has no spec.framework.standalone"))
    })
    .await;
    assert_eq!(generation().await, before);
}

/// A CRD of Serin without some fields, as 0.1.0 has it.
fn earlier_crd(file: &str, parent: &str, fields: &[&str]) -> Value {
    let (_, text) = serin_api::crds::all().into_iter().find(|(name, _)| *name == file).unwrap();
    let mut crd: Value = serde_saphyr::from_str(text).unwrap();
    let schema = format!("/spec/versions/0/schema/openAPIV3Schema/properties/{parent}/properties");
    let properties = crd.pointer_mut(&schema).unwrap().as_object_mut().unwrap();
    fields.iter().for_each(|field| drop(properties.remove(*field).unwrap()));
    crd
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_background_analysis_runs_from_git_although_the_crds_lack_its_fields() {
    let plane = ControlPlane::start_private();
    // The API server drops the unknown field of the first, and refuses those of the second.
    plane.install_crd(&earlier_crd("agentruntimes.yaml", "spec/properties/rollout", &["backgroundAnalysis"])).await;
    let fields = ["initialDelay", "dryRun"];
    plane.install_crd(&earlier_crd("rolloutanalyses.yaml", "spec/properties/metrics/items", &fields)).await;
    let site = Site::owning(plane).await;
    let manifest = Manifest::new(&["50", "100"]);
    site.start_with(&manifest).await;
    let metric = |fields: &str| {
        format!(
            "{{{fields}, interval: 1s, count: 1, successCondition: 'result[0] < 1', provider: {{web: {{url: 'http://127.0.0.1:1/'}}}}}}"
        )
    };
    let (dry_run, late) = (metric("name: tone, dryRun: true"), metric("name: errors, initialDelay: 1h"));
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: quality, namespace: {}}}\n\
         spec: {{metrics: [{dry_run}, {late}]}}\n",
        site.namespace
    );
    site.push_file("agents/quality.yaml", &template, "an analysis");
    let watched =
        manifest.candidate("2.0.0").render(&site.namespace) + "    backgroundAnalysis: [{templateName: quality}]\n";
    site.push_file(AGENT_FILE, &watched, "try 2.0.0");
    let waits =
        |rollout: &Value| rollout["message"] == "all steps completed: waiting for the first measurement of errors";
    site.until_rollout("the promotion waits for the delay", waits).await;
    assert_eq!(
        site.agent().await["metadata"]["annotations"]["serin.dev/omitted-fields"].as_str().map(|it| &it[..31]),
        Some("spec.rollout.backgroundAnalysis")
    );

    // The state cannot come from git.
    site.plane.change_crd(&earlier_crd("agentrollouts.yaml", "status", &["background"])).await;
    site.until("the API server drops the field", || async {
        site.get("agentrollouts", AGENT).await.unwrap()["status"].get("background").is_none()
    })
    .await;
    site.push_file(AGENT_FILE, &watched.replace("2.0.0", "3.0.0"), "try 3.0.0");
    let is_told = |rollout: &Value| {
        rollout["message"].as_str().is_some_and(|it| it.contains("the installed CRD has no status.background"))
    };
    site.until_rollout("the status names the CRD", is_told).await;
}

async fn conversations_and_verdicts_run_from_git(site: &Site) {
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: smoke, namespace: {}}}\n\
         spec: {{metrics: [{{name: smoke, interval: 1s, successCondition: 'result[0] > 0.8', verdict: {{}}, provider: \
         {{conversation: {{secretRef: {{name: login}}, tests: [{{turns: [{{message: hi}}]}}]}}}}}}]}}\n",
        site.namespace
    );
    site.clone.write("agents/smoke.yaml", &template);
    let steps = ["setWeight: 0", "analysis: { templateName: smoke }"].map(str::to_owned).into();
    let manifest = Manifest { steps, ..Manifest::new(&[]) };
    site.start_with(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let needs_secret = |rollout: &Value| rollout["message"].as_str().is_some_and(|it| it.ends_with("login not found"));
    site.until_rollout("the conversations need their credential", needs_secret).await;
    assert_eq!(site.get("rolloutanalyses", "smoke").await.unwrap()["spec"]["metrics"][0]["provider"], json!({}));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn what_an_agent_waits_for_moves_to_its_state_if_the_crd_drops_the_field() {
    let plane = ControlPlane::start_private();
    plane.install_crd(&earlier_crd("agentruntimes.yaml", "status/properties/rollout", &["waitsFor"])).await;
    let site = Site::owning(plane).await;
    let manifest = Manifest::new(&["50", "forever"]);
    site.start_with(&manifest).await;
    site.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    site.until("the summary has the value", || async {
        site.get("agentrollouts", AGENT).await.unwrap()["status"]["summary"]["waitsFor"]["reason"] == "Resume"
    })
    .await;
    let rollout = site.until_rollout("the pause", |rollout| rollout["currentStep"] == 1).await;
    assert_eq!(rollout["waitsFor"], Value::Null);
}
