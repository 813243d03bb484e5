//! Serin beside the Omnia operator.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use serin_api::names::OPERATOR_FINALIZER;

use crate::cli::doctor::{doctor, results};
use serin_test_support::control_plane::User;
use serin_test_support::helm::{objects, render};
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::omnia_operator::{OmniaOperator, keep_away};
use serin_test_support::session_api::SessionApi;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

const REPLICAS: u64 = 4;

/// A site with the packs, an operator, and two agents of it that were applied with kubectl.
async fn site_of_operator(manifest: &Manifest) -> (Site, OmniaOperator) {
    let site = Site::empty().await;
    for version in ["1.0.0", "2.0.0"] {
        site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
    }
    site.clone.commit("packs");
    site.clone.push();
    let operator = OmniaOperator::start(&site).await;
    site.apply("agentruntimes", &manifest.object(&site.namespace), "kubectl").await;
    let other = Manifest { name: "other".into(), ..manifest.clone() };
    site.apply("agentruntimes", &other.object(&site.namespace), "kubectl").await;
    for agent in [AGENT, "other"] {
        site.until("the operator runs the agents", || async {
            site.replicas(agent).await == Some((REPLICAS, REPLICAS))
        })
        .await;
    }
    (site, operator)
}

async fn pods(site: &Site, agent: &str) -> BTreeSet<String> {
    let of_agent = |pod: &Value| pod["metadata"]["labels"]["app.kubernetes.io/instance"] == agent;
    let pods = site.list("pods").await.into_iter().filter(of_agent);
    pods.map(|pod| pod["metadata"]["name"].as_str().expect("a name").to_owned()).collect()
}

async fn has_finalizer(site: &Site) -> bool {
    let agent = site.agent().await;
    agent["metadata"]["finalizers"].as_array().is_some_and(|all| all.iter().any(|one| one == OPERATOR_FINALIZER))
}

fn writers(object: &Value) -> BTreeSet<&str> {
    let entries = object["metadata"]["managedFields"].as_array().expect("a list").iter();
    entries.filter(|entry| entry["subresource"].is_null()).map(|entry| entry["manager"].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn an_agent_moves_from_the_operator_to_serin_and_back_without_a_restart() {
    let manifest = Manifest::new(&["50", "100"]);
    let (site, _operator) = site_of_operator(&manifest).await;
    keep_away(&site).await;
    let (before, others) = (pods(&site, AGENT).await, pods(&site, "other").await);

    let text = manifest
        .render(&site.namespace)
        .replace("  annotations:\n", "  annotations:\n    serin.dev/on-delete: release\n");
    site.clone.push_file(AGENT_FILE, &text, "Serin takes the agent over");
    site.start().await;
    site.until_stable("1.0.0", REPLICAS).await;
    assert_eq!(pods(&site, AGENT).await, before);
    assert!(!has_finalizer(&site).await);
    let deployment = site.get("deployments", AGENT).await.unwrap();
    assert_eq!(writers(&deployment), BTreeSet::from(["serin-rollout"]));
    let service = site.get("services", AGENT).await.unwrap();
    let ports: Vec<&Value> = service["spec"]["ports"].as_array().unwrap().iter().map(|port| &port["name"]).collect();
    assert_eq!(ports, ["facade", "facade-mgmt"]);

    site.clone.pull();
    site.clone.git(&["rm", AGENT_FILE]);
    site.clone.commit("the operator gets the agent back");
    site.clone.push();
    site.announce();
    site.until("the agent is the operator's again", || has_finalizer(&site)).await;
    site.until("Serin has forgotten it", || async { site.get("agentrollouts", AGENT).await.is_none() }).await;
    assert_eq!(pods(&site, AGENT).await, before);
    assert_eq!(pods(&site, "other").await, others);
    let other = site.get("deployments", "other").await.unwrap();
    assert_eq!(writers(&other), BTreeSet::from(["manager"]));
    assert!(!site.log().contains("was rejected"), "{}", site.log());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn serin_changes_nothing_until_the_operator_is_kept_away_and_then_rolls_out() {
    let manifest = Manifest::new(&["50", "100"]);
    let (site, _operator) = site_of_operator(&manifest).await;
    let before = pods(&site, AGENT).await;
    site.clone.push_file(AGENT_FILE, &manifest.render(&site.namespace), "Serin takes the agent over");
    site.start().await;
    site.until("the condition names the policy", || async {
        let condition = site.condition(AGENT, "Synced").await;
        condition["reason"] == "ManagedByOperator"
            && condition["message"].as_str().is_some_and(|message| message.ends_with("apply deploy/omnia/policy.yaml"))
    })
    .await;
    let deployment = site.get("deployments", AGENT).await.unwrap();
    assert_eq!(writers(&deployment), BTreeSet::from(["manager"]));

    keep_away(&site).await;
    site.until_stable("1.0.0", REPLICAS).await;
    assert_eq!(pods(&site, AGENT).await, before);
    assert_eq!(site.condition(AGENT, "Synced").await, json!(null));

    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until("the candidate is promoted", || async {
        site.agent().await["status"]["activeVersion"] == "2.0.0" && site.active_rollout().await.is_null()
    })
    .await;
    let deployment = site.get("deployments", AGENT).await.unwrap();
    let facade = &deployment["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(facade["lifecycle"], json!({"preStop": {"sleep": {"seconds": 30}}}));
    assert!(!facade["env"].to_string().contains("OMNIA_TRACING_ENABLED"), "{facade}");
}

const WORKSPACES: &str = "/apis/omnia.altairalabs.ai/v1alpha1/workspaces";

/// Creates a Workspace for the namespace of the site, and what the chart has for it.
async fn create_workspace(site: &Site, session_api: &str) -> String {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "workspaces.omnia.altairalabs.ai"},
        "spec": {
            "group": "omnia.altairalabs.ai", "scope": "Cluster",
            "names": {"kind": "Workspace", "plural": "workspaces"},
            "versions": [{"name": "v1alpha1", "served": true, "storage": true, "schema": schema}],
        },
    });
    site.plane.install_crd(&crd).await;
    let (name, namespace) = (format!("of-{}", site.namespace), &site.namespace);
    let workspace = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "Workspace", "metadata": {"name": name},
        "spec": {
            "namespace": {"name": namespace},
            "runtime": {"podLabels": {"cloud": "identity"}},
            "services": [{"name": "default", "evalWorker": {"enabled": true}}],
        },
        "status": {"services": [{"name": "default", "sessionURL": session_api}]},
    });
    site.plane.create(WORKSPACES, &workspace).await;
    // What the operator creates for each Workspace.
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
        "metadata": {"name": format!("omnia-workspace-{name}-reader")},
        "rules": [{"apiGroups": ["omnia.altairalabs.ai"], "resources": ["workspaces"], "resourceNames": [name], "verbs": ["get"]}],
    });
    site.plane.create("/apis/rbac.authorization.k8s.io/v1/clusterroles", &role).await;
    let setting = format!("--set=workspaces[0].name={name},workspaces[0].namespace={namespace}");
    let is_for_workspaces = |object: &Value| {
        object["metadata"]["namespace"] == **namespace
            || object["metadata"]["name"].as_str().is_some_and(|name| name.starts_with("serin-workspace"))
    };
    for mut object in objects(&render(&[&setting]).expect("a chart")).into_iter().filter(is_for_workspaces) {
        if object["subjects"][0]["name"] == "serin" {
            object["subjects"] = json!([{"kind": "User", "name": User::Serin.name()}]);
        }
        let (version, kind) = (object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap().to_lowercase());
        let root = if version == "v1" { "/api/v1".to_owned() } else { format!("/apis/{version}") };
        let scope =
            object["metadata"]["namespace"].as_str().map_or_else(String::new, |name| format!("/namespaces/{name}"));
        let plural = if kind == "networkpolicy" { "networkpolicies".to_owned() } else { format!("{kind}s") };
        site.plane.create(&format!("{root}{scope}/{plural}"), &object).await;
    }
    name
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn an_agent_in_a_workspace_finds_its_session_api() {
    let site = Site::empty().await;
    let workspace = create_workspace(&site, "").await;
    let manifest = Manifest::new(&["100"]);
    site.start_with(&manifest).await;
    let template = site.get("deployments", AGENT).await.unwrap()["spec"]["template"].clone();
    assert_eq!(template["metadata"]["labels"]["cloud"], "identity");
    for container in template["spec"]["containers"].as_array().unwrap() {
        let value = |name: &str| {
            let variable = container["env"].as_array().unwrap().iter().find(|variable| variable["name"] == name);
            variable.map(|variable| variable["value"].clone()).unwrap_or_default()
        };
        assert_eq!(value("OMNIA_WORKSPACE_NAME"), *workspace);
        assert_eq!(value("SESSION_API_TOKEN_PATH"), "/var/run/secrets/omnia/session-api/token");
    }
    let volumes = template["spec"]["volumes"].as_array().unwrap();
    let token = volumes.iter().find(|volume| volume["name"] == "session-api-token").expect("a token");
    assert_eq!(token["projected"]["sources"][0]["serviceAccountToken"]["audience"], "omnia-session-api");

    let account = format!("system:serviceaccount:{}:{AGENT}-facade", site.namespace);
    let client = site.plane.client_as(account).await;
    let get = |name: &str| kube::core::Request::new(WORKSPACES).get(name, &kube::api::GetParams::default()).unwrap();
    let own: Value = client.request(get(&workspace)).await.expect("the right to read its own Workspace");
    assert_eq!(own["spec"]["namespace"]["name"], *site.namespace);
    assert!(client.request::<Value>(get("another")).await.is_err_and(|error| error.to_string().contains("cannot get")));

    let worker = "arena-eval-worker-default";
    assert!(site.get("deployments", worker).await.is_none());
    let labels = json!({
        "app.kubernetes.io/managed-by": "omnia-operator", "app.kubernetes.io/component": "session-api",
        "omnia.altairalabs.ai/workspace": workspace, "omnia.altairalabs.ai/service-group": "default",
    });
    let server = json!({"name": "api", "image": "omnia-session-api:1", "args": ["--redis-url=redis://redis:6379"]});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": format!("session-{workspace}-default"), "labels": labels},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [server]}},
        },
    });
    site.apply("deployments", &deployment, "manager").await;
    let text = manifest.render(&site.namespace).replace("\nspec:\n", "\nspec:\n  evals: { enabled: true }\n");
    site.push_file(AGENT_FILE, &text, "evaluate sessions");
    site.until("the eval worker runs", || async { site.replicas(worker).await == Some((1, 1)) }).await;
    let deployment = site.get("deployments", worker).await.unwrap();
    assert_eq!(deployment["spec"]["template"]["spec"]["containers"][0]["image"], "omnia-eval-worker:1");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_candidate_with_a_bad_evaluation_is_rolled_back_and_the_commit_names_the_session() {
    let site = Site::empty().await;
    let session_api = SessionApi::start(&site.namespace);
    create_workspace(&site, &session_api.url()).await;
    site.clone.write(
        "quality.yaml",
        &format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\n\
         kind: RolloutAnalysis\n\
         metadata: {{ name: quality, namespace: {} }}\n\
         spec:\n\
         \x20 metrics:\n\
         \x20   - name: quality\n\
         \x20     interval: 1s\n\
         \x20     count: 1\n\
         \x20     successCondition: result[0] >= 0.8\n\
         \x20     provider: {{ arenaEval: {{ evalDef: quality }} }}\n",
            site.namespace,
        ),
    );
    let steps = ["setWeight: 50", "analysis: { templateName: quality }", "setWeight: 100"].map(str::to_owned).into();
    let manifest = Manifest { steps, ..Manifest::new(&[]) };
    site.start_with(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let rollback = site.until_decisions(1).await;
    let message = site.server_git(&["log", "-1", "--format=%B", &rollback]);
    assert!(message.starts_with(&format!("roll back {}/{AGENT} from pack 2.0.0", site.namespace)), "{message}");
    assert!(message.contains("- quality: 1 session failed: s3."), "{message}");

    let check_sessions = || results(&doctor(&site, User::Serin, &["-o", "json"]), "sessions");
    let answers = format!("Workspace of-{}: {} answers", site.namespace, session_api.url());
    assert_eq!(check_sessions(), [("ok".to_owned(), answers)]);

    session_api.forbid();
    let [(result, message)] = &check_sessions()[..] else { panic!("one session-api") };
    assert!(result == "failed" && message.ends_with("HTTP status 403 Forbidden"), "{result}: {message}");
}
