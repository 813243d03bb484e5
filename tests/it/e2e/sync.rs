//! Objects in git are applied to the cluster, and kept as in git.

use std::time::Duration;

use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::cli::program::serin;
use serin_test_support::control_plane::User;
use serin_test_support::manifests::{Manifest, config_map};
use serin_test_support::process;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

async fn value_of(site: &Site, name: &str) -> Value {
    site.get("configmaps", name).await.map_or(Value::Null, |map| map["data"]["key"].clone())
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn objects_are_created_corrected_and_pruned_and_fields_of_others_stay() {
    let site = Site::empty().await;
    site.clone.push_file("a.yaml", &config_map(&site.namespace, "one", "first"), "one");
    site.apply(
        "configmaps",
        &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "theirs"}, "data": {"key": "theirs"}}),
        "somebody",
    )
    .await;
    site.start().await;
    site.until("it is created", || async { value_of(&site, "one").await == "first" }).await;

    // Another manager changes one of our fields, and adds others.
    let theirs = json!({
        "metadata": {"labels": {"team": "shop"}, "annotations": {"note": "kept"}},
        "data": {"key": "drifted", "extra": "kept"},
    });
    site.edit("configmaps", "one", &theirs).await;
    site.until("the drift is corrected", || async { value_of(&site, "one").await == "first" }).await;
    let live = site.get("configmaps", "one").await.unwrap();
    assert_eq!(live["data"]["extra"], "kept");
    assert_eq!(
        (&live["metadata"]["labels"]["team"], &live["metadata"]["annotations"]["note"]),
        (&"shop".into(), &"kept".into())
    );

    site.push_file("a.yaml", &config_map(&site.namespace, "one", "second"), "change one");
    site.until("it is changed", || async { value_of(&site, "one").await == "second" }).await;
    let live = site.get("configmaps", "one").await.unwrap();
    assert_eq!(live["metadata"]["labels"]["team"], "shop");
    assert_eq!(live["data"]["extra"], "kept");

    site.delete("configmaps", "one").await;
    site.until("it is created again", || async { value_of(&site, "one").await == "second" }).await;

    site.push_file("a.yaml", &config_map(&site.namespace, "two", "only"), "two instead of one");
    site.until("one is pruned", || async {
        value_of(&site, "two").await == "only" && site.get("configmaps", "one").await.is_none()
    })
    .await;
    assert_eq!(value_of(&site, "theirs").await, "theirs");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_unreadable_file_changes_nothing_and_the_others_are_applied() {
    let site = Site::empty().await;
    site.clone.write("a.yaml", &config_map(&site.namespace, "one", "first"));
    site.clone.write("b.yaml", &config_map(&site.namespace, "two", "first"));
    site.clone.write("c.yaml", &config_map(&site.namespace, "three", "first"));
    site.clone.commit("three maps");
    site.clone.push();
    site.start().await;
    site.until("all are there", || async { value_of(&site, "three").await == "first" }).await;

    site.clone.write("a.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: one\n");
    site.clone.write("b.yaml", &config_map(&site.namespace, "two", "second"));
    std::fs::remove_file(site.clone.path("c.yaml")).unwrap();
    site.clone.commit("a mistake in a");
    site.clone.push();
    site.announce();
    site.until("b is applied", || async { value_of(&site, "two").await == "second" }).await;
    site.until("the file is named in the log", || async { site.log().contains("a.yaml:") }).await;
    assert_eq!(value_of(&site, "one").await, "first");
    // The unreadable file can only contain the objects of its earlier versions.
    site.until("c is pruned", || async { site.get("configmaps", "three").await.is_none() }).await;
    assert_eq!(value_of(&site, "one").await, "first");

    site.push_file("a.yaml", &config_map(&site.namespace, "one", "second"), "correct it");
    site.until("the correction is applied", || async { value_of(&site, "one").await == "second" }).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_invalid_agent_stays_unchanged_and_other_objects_are_applied() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    let wrong = manifest.candidate("2.0.0").render(&site.namespace).replace("setWeight: 100", "setWieght: 100");
    site.clone.write(AGENT_FILE, &wrong);
    site.push_file("beside.yaml", &config_map(&site.namespace, "beside", "applied"), "a typing mistake");
    site.until("the neighbour is applied", || async { value_of(&site, "beside").await == "applied" }).await;
    site.until("the mistake is explained", || async { site.log().contains("did you mean `setWeight`") }).await;
    let agent = site.agent().await;
    assert!(agent["spec"]["rollout"].get("candidate").is_none());
    assert_eq!(site.replicas(AGENT).await, Some((4, 4)));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_agent_that_is_deleted_in_git_is_deleted_with_its_workloads() {
    let manifest = Manifest::new(&["50", "10m"]);
    let site = Site::running(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;
    std::fs::remove_file(site.clone.path(AGENT_FILE)).unwrap();
    site.clone.commit("no agent any more");
    site.clone.push();
    site.announce();
    site.until("everything is gone", || async {
        site.agent().await.is_null()
            && site.list("deployments").await.is_empty()
            && site.list("pods").await.is_empty()
            && site.list("services").await.is_empty()
    })
    .await;
}

/// How long no request may be sent.
const QUIET: Duration = Duration::from_secs(20);

/// The requests of the daemon within `time`, without renewed watches.
async fn requests_within(site: &Site, time: Duration) -> Vec<String> {
    let mark = site.plane.audit_mark();
    tokio::time::sleep(time).await;
    let requests = site.requests_since(mark).into_iter().filter(|request| request.verb() != "watch");
    requests.map(|request| format!("{} {} {}", request.verb(), request.resource(), request.name())).collect()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_idle_daemon_sends_no_requests() {
    let site = Site::running(&Manifest::new(&["50", "100"])).await;
    // The tasks after the start end first.
    site.until("a second without requests", || async {
        requests_within(&site, Duration::from_secs(1)).await.is_empty()
    })
    .await;
    let requests = requests_within(&site, QUIET).await;
    assert!(requests.is_empty(), "{requests:?}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_agent_reports_why_its_manifest_is_not_applied() {
    let manifest = Manifest::new(&["50", "100"]);
    let site = Site::running(&manifest).await;
    assert_eq!(site.condition(AGENT, "Synced").await, Value::Null);
    site.push(&Manifest::new(&["50", "101"]), "a slip of the finger");
    let said = site
        .eventually("the agent reports it", || async {
            Some(site.condition(AGENT, "Synced").await).filter(|condition| !condition.is_null())
        })
        .await;
    assert_eq!((&said["status"], &said["reason"]), (&"False".into(), &"ManifestInvalid".into()));
    let why = said["message"].as_str().unwrap();
    assert!(why.starts_with(&format!("{AGENT_FILE}:")) && why.contains("spec.rollout.steps[1].setWeight"), "{why}");
    let kubeconfig = site.plane.kubeconfig(User::Admin).display().to_string();
    let name = format!("{}/{AGENT}", site.namespace);
    let page =
        tokio::task::spawn_blocking(move || serin(&["status", "--kubeconfig", &kubeconfig, &name])).await.unwrap();
    assert!(page.stdout.contains("ManifestInvalid") && page.stdout.contains(AGENT_FILE), "{}", page.stdout);
    // A restart does not change the condition.
    site.restart().await;
    site.until_synced().await;
    assert_eq!(site.condition(AGENT, "Synced").await, said);
    let from_git = ["status", "--from-git", "--repo", &site.repo(), "--cluster-name", &site.namespace, AGENT]
        .map(str::to_owned)
        .into_iter()
        .chain([format!("--mirror-dir={}", process::scratch("status-mirror").display())]);
    let from_git: Vec<String> = from_git.collect();
    site.until("it is on the status branch", || {
        let from_git = from_git.clone();
        let ask = move || serin(&from_git.iter().map(String::as_str).collect::<Vec<_>>());
        async { tokio::task::spawn_blocking(ask).await.unwrap().stdout.contains("ManifestInvalid") }
    })
    .await;
    site.push(&manifest, "corrected");
    site.until("the condition is removed", || async { site.condition(AGENT, "Synced").await.is_null() }).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_values_of_a_refused_secret_are_not_logged() {
    const VALUE: &str = "hush-0123456789";
    let site = Site::empty().await;
    let role = json!({"metadata": {"name": "secrets"}, "rules": [
        {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "list", "watch", "create", "patch", "delete"]},
    ]});
    site.plane.create("/apis/rbac.authorization.k8s.io/v1/clusterroles", &role).await;
    let binding = json!({
        "metadata": {"name": "secrets"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "secrets"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": User::Serin.name()}],
    });
    let bindings = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{}/rolebindings", site.namespace);
    site.plane.create(&bindings, &binding).await;
    let secret = format!(
        "apiVersion: v1\nkind: Secret\nmetadata:\n  name: key\n  namespace: {}\nstringData:\n  key: [{VALUE}]\n",
        site.namespace,
    );
    // The server's answer has the value.
    let object = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}, "stringData": {"key": [VALUE]},
    });
    let secrets = format!("/api/v1/namespaces/{}/secrets", site.namespace);
    let request = kube::core::Request::new(secrets).patch("key", &PatchParams::apply("me"), &Patch::Apply(object));
    let admin = site.plane.client(User::Admin).await;
    let refusal = admin.request::<Value>(request.unwrap()).await.unwrap_err().to_string();
    assert!(refusal.contains(VALUE), "{refusal}");

    site.clone.write("secret.yaml", &secret);
    site.clone.write("map.yaml", &config_map(&site.namespace, "one", "first"));
    site.clone.commit("a secret that the server does not take");
    site.clone.push();
    site.start_with_settings(&format!(
        "clusterName: {0}\nkubernetes: {{namespaces: [{0}]}}\nsources:\n- name: config\n  repo: {1}\n  kinds: [Secret, ConfigMap]\n",
        site.namespace,
        site.repo(),
    ))
    .await;
    site.until("it is refused", || async { site.log().contains("message hidden, because it may contain values") })
        .await;
    site.until("the rest is applied", || async { value_of(&site, "one").await == "first" }).await;
    let all =
        ["/metrics", "/healthz", "/readyz"].map(|path| site.http(path).unwrap_or_default()).concat() + &site.log();
    assert!(!all.contains(VALUE), "{all}");
}
