//! The commands that read a cluster, and the controller's reaction to a bad release.
//!
//! The namespace also has 100 unrelated Deployments and ConfigMaps. The app's ConfigMap has a
//! generated YAML file of 51 KiB, in which each release changes every value.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use axum::Router;
use futures::StreamExt as _;
use serde_json::{Value, json};
use serin_test_support::control_plane::{User, tool};
use serin_test_support::http_server::HttpServer;
use serin_test_support::manifests::app;
use serin_test_support::process::serin_binary;
use serin_test_support::site::{AGENT, Site};

use crate::agents;
use crate::common::{Goal, now, patiently};
use crate::timed::{Place, Rows, cpu_of_process};

const CATALOG: &str = "apps/catalog.yaml";

pub(crate) async fn measure(rows: &mut Rows<'_>) {
    let site = Site::alone().await;
    let score = Arc::new(AtomicU8::new(0));
    let served = Arc::clone(&score);
    let answer = move || async move { served.load(Ordering::Relaxed).to_string() };
    let scores = HttpServer::start(0, None, Router::new().fallback(answer));
    install(&site, scores.port, rows.scale).await;
    let place = Place { directory: site.clone.directory().to_owned(), kubeconfig: site.plane.kubeconfig(User::Admin) };
    let (namespace, agent) = (&site.namespace, format!("{}/{AGENT}", site.namespace));
    let kubectl = place.cpu(&tool("kubectl").to_string_lossy(), &format!("get deployments,configmaps -n {namespace}"));
    let fetch = place.cpu("git", "fetch");

    let before = cpu_of_process(&site.process().to_string());
    release(&site, 2, rows.scale).await;
    let wait = place.start(&serin_binary().to_string_lossy(), "wait --timeout=5m");
    let wait = tokio::task::spawn_blocking(move || (wait.finish_with(1, "rolled back"), now()));
    let is_rejected = |rollout: Value| rollout["status"]["rejected"].is_array();
    patiently(0, "a verdict", || async { site.get("agentrollouts", AGENT).await.is_some_and(is_rejected) }).await;
    let rejected_at = now();
    let (_, ended_at) = wait.await.expect("no panic");
    assert_eq!(site.server_file(CATALOG).trim(), catalog(1, rows.scale).trim());
    let reaction = cpu_of_process(&site.process().to_string()) - before;
    rows.add_time(
        "run: a bad release and its revert",
        reaction,
        Some(place.cpu("git", "diff HEAD~")),
        Goal::AtMost(2.0),
    );
    rows.add_time("wait: real time after the verdict", (ended_at - rejected_at).as_secs_f64(), None, Goal::AtMost(3.0));

    site.clone.pull();
    apply(&site, 1, rows.scale).await;
    agents::until_quiet(&site).await;
    let mut time = |command: &str, words: &str, baseline: f64| {
        let arguments = command.replace("AGENT", &agent).replace("NAMESPACE", namespace).replace("REPO", &site.repo());
        rows.add(command, place.serin(&arguments, words), Some(baseline), Goal::AtMost(1.0));
    };
    time("wait AGENT --in-cluster", "", kubectl);
    time("retry AGENT --dry-run", "", fetch);
    score.store(1, Ordering::Relaxed);
    release(&site, 3, 1).await;
    let is_paused = |agent: Value| agent["status"]["rollout"]["currentStep"] == 2;
    patiently(0, "the pause", || async { site.get("agentruntimes", AGENT).await.is_some_and(is_paused) }).await;
    patiently(0, "its status", || async {
        site.clone.git(&["fetch"]);
        site.clone
            .git(&["show", &format!("origin/serin/status/{namespace}:{agent}/status.yaml")])
            .contains("isPaused: true")
    })
    .await;
    for command in ["resume", "promote", "abort"] {
        time(&format!("{command} AGENT --dry-run"), "", fetch);
    }
    for (command, words) in [
        ("status -n NAMESPACE", AGENT),
        ("status AGENT", AGENT),
        ("history AGENT", "rejected"),
        ("diff serin --default-namespace=NAMESPACE", ""),
        (
            "doctor --repo=REPO --path=serin --cluster-name=NAMESPACE --default-namespace=NAMESPACE --lease-namespace=NAMESPACE",
            "",
        ),
        ("suspend AGENT", ""),
        ("unsuspend AGENT --yes", ""),
    ] {
        time(command, words, kubectl);
    }
    let page = place.serve_page("ui", AGENT).await;
    site.terminate().await;
    time("leave serin --dry-run --default-namespace=NAMESPACE", "", kubectl);
    place.cpu("git", "rm -r serin");
    time("init --follow --deployment=other-0 -n NAMESPACE", "other-0", kubectl);
    rows.add("ui, to its first page", page, Some(kubectl), Goal::AtMost(1.0));
}

async fn install(site: &Site, scores_port: u16, scale: usize) {
    let create = async |name: String| {
        for (path, mut object) in app(&site.namespace, &name, "1.0.0") {
            // With the same image, they would be parts of the app.
            if let Some(image) = object.pointer_mut("/spec/template/spec/containers/0/image") {
                *image = format!("{name}:1.0.0").into();
            }
            if object["kind"] != "Service" || name == AGENT || name == "other-0" {
                site.plane.create(&path, &object).await;
            }
        }
    };
    let names = (0..100 * scale).map(|number| format!("other-{number}")).chain([AGENT.to_owned()]);
    futures::stream::iter(names).for_each_concurrent(16, create).await;
    apply(site, 1, scale).await;
    let manifest = |kind: &str, spec: Value| json!({"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": kind, "metadata": {"name": AGENT}, "spec": spec});
    let metric = json!({
        "name": "score", "interval": "10s", "count": 1, "successCondition": "result[0] == 1",
        "provider": {"web": {"url": format!("http://127.0.0.1:{scores_port}/")}},
    });
    let spec = json!({
        "workloadRef": {"kind": "Deployment", "name": AGENT, "follow": {"revertPaths": [CATALOG]}},
        "runtime": {"replicas": 2},
        "rollout": {"steps": [{"setWeight": 0}, {"analysis": {"templateName": AGENT}}, {"pause": {}}]},
    });
    let analysis = manifest("RolloutAnalysis", json!({"metrics": [metric]}));
    site.clone.write(CATALOG, &catalog(1, scale));
    site.clone.push_file("serin/agent.yaml", &format!("{analysis}\n---\n{}", manifest("AgentRuntime", spec)), "an app");
    agents::start_from(site, &site.repo(), vec!["--path=serin".to_owned()]).await;
    patiently(0, "stable", || async { site.replicas(&format!("{AGENT}-stable")).await == Some((2, 2)) }).await;
    agents::until_at_rest(site, 1).await;
}

fn catalog(version: usize, scale: usize) -> String {
    let entry = |number: usize| {
        let value = (number * 31 + version).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        format!("article-{number:05}: ships in {} days as {value:016x}\n", 10_000 + value % 90_000)
    };
    (0..950 * scale).map(entry).collect()
}

async fn apply(site: &Site, version: usize, scale: usize) {
    site.edit("configmaps", AGENT, &json!({"data": {"catalog.yaml": catalog(version, scale)}})).await;
}

async fn release(site: &Site, version: usize, scale: usize) {
    site.clone.pull();
    site.clone.push_file(CATALOG, &catalog(version, scale), "a new catalog");
    apply(site, version, scale).await;
}
