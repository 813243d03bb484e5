//! A chart moves from Helm or kubectl to Serin and back, on a real API server.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::cli::program::{Output, serin_in};
use serin_test_support::control_plane::{User, assets, tool};
use serin_test_support::helm::{create_with_worker, rename_source};
use serin_test_support::site::{AGENT, Site};

const OBJECTS: [(&str, &str, &str); 5] = [
    ("deployments", "Deployment", AGENT),
    ("deployments", "Deployment", "assistant-worker"),
    ("services", "Service", AGENT),
    ("serviceaccounts", "ServiceAccount", AGENT),
    ("configmaps", "ConfigMap", "prompt"),
];
const VALUES: &str =
    "volumes: [{name: prompt, configMap: {name: prompt}}]\nreplicaCount: 2\nresources: {requests: {cpu: 0.1}}\n";
/// What the cluster has and git lacks. The probe cannot be merged with the one in git.
const ONLY_LIVE: &str =
    "--set nodeSelector.pool=gpu,service.type=NodePort,livenessProbe.httpGet=null,livenessProbe.tcpSocket.port=80";

/// Runs Helm or kubectl in the clone.
fn as_admin(site: &Site, program: &Path, arguments: &str) -> String {
    let mut command = Command::new(program);
    command
        .current_dir(site.clone.directory())
        .env("KUBECONFIG", site.plane.kubeconfig(User::Admin))
        .env("HOME", &site.directory);
    let output = command.args(arguments.split_whitespace()).args(["-n", &site.namespace]).output().unwrap();
    assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn with_init_values(site: &Site, arguments: &[&str]) -> Output {
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let flags = [".", "--config=.serin-values.yaml", &kubeconfig];
    serin_in(site.clone.directory(), &[arguments, &flags].concat())
}

/// The lines of each object, without the fields that only the server or its controllers set.
async fn live_lines(site: &Site) -> Vec<String> {
    let mut all = Vec::new();
    for (plural, _, name) in OBJECTS {
        let mut object = site.get(plural, name).await.unwrap();
        object["status"] = Value::Null;
        object["metadata"]
            .as_object_mut()
            .unwrap()
            .retain(|name, _| ["labels", "annotations"].contains(&name.as_str()));
        object["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"] = Value::Null;
        // Only the controller knows its Lease.
        object["metadata"]["annotations"]["serin.dev/installation"] = Value::Null;
        all.push(serde_saphyr::to_string(&object).unwrap());
    }
    all
}

/// How often each line is added or removed. Leaves out values that nobody can know before.
fn net_changes<'a>(
    added: impl Iterator<Item = &'a str>,
    removed: impl Iterator<Item = &'a str>,
) -> BTreeMap<&'a str, i32> {
    let mut counts = BTreeMap::new();
    added
        .map(|line| (line, 1))
        .chain(removed.map(|line| (line, -1)))
        .for_each(|(line, count)| *counts.entry(line).or_default() += count);
    let unknown = ["serin.dev/controller", "applied", "/revision", "annotations:"];
    counts.retain(|line: &&str, count| *count != 0 && !unknown.iter().any(|it| line.contains(it)));
    counts
}

/// `deploy` installs or upgrades the chart with more flags.
async fn adopt_and_leave(deploy: impl Fn(&Site, &str)) {
    let (site, kubectl) = (Site::empty().await, tool("kubectl"));
    create_with_worker(&site.clone.path(AGENT));
    site.clone.write("prod.yaml", VALUES);
    let output =
        serin_in(site.clone.directory(), &["init", "-n", &site.namespace, "-f=prod.yaml", "--deployment", AGENT]);
    assert!(
        output.code == 0 && output.stderr.contains("\"assistant-worker\" shares the image and ConfigMap"),
        "{}{}",
        output.stdout,
        output.stderr
    );
    rename_source(&site.clone, &site.namespace);
    site.clone.push_file("prod.yaml", VALUES, "roll out with Serin");
    deploy(&site, "");
    let shown = with_init_values(&site, &["diff"]).stdout;
    assert!(shown.lines().last().unwrap().contains("git matches what runs"), "{shown}");

    deploy(&site, ONLY_LIVE);
    for change in [
        "set env deploy --all BY_HAND=1",
        "scale deploy --all --replicas=3",
        "label service assistant team=a",
        "delete secret -l owner=helm",
        "annotate deploy assistant serin.dev/handed-over=true",
    ] {
        as_admin(&site, &kubectl, change);
    }
    let (before, output) = (live_lines(&site).await, with_init_values(&site, &["diff", "-o=json"]));
    let diff: Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
    assert!(
        output.stdout.contains("without a test: ") && output.stdout.contains("spec.template.spec.nodeSelector"),
        "{}",
        output.stdout
    );

    let mut settings =
        serde_saphyr::from_str::<Value>(&site.clone.read(".serin-values.yaml")).unwrap()["settings"].take();
    (settings["sources"][0]["repo"], settings["kubernetes"]) =
        (site.repo().into(), json!({"namespaces": [site.namespace]}));
    site.start_with_settings(&settings.to_string()).await;
    site.until("the agent is adopted", || async {
        site.list("agentrollouts").await.iter().any(|it| it["status"]["stable"].is_object())
    })
    .await;
    for (((_, kind, name), before), after) in OBJECTS.iter().zip(&before).zip(live_lines(&site).await) {
        let is_it = |it: &&Value| {
            it["object"]
                .as_str()
                .is_some_and(|it| it.split([' ', '.']).next() == Some(kind) && it.ends_with(&format!("/{name}")))
        };
        let entry = diff["objects"].as_array().unwrap().iter().find(is_it).unwrap();
        let lines = |sign| {
            entry["diff"]
                .as_str()
                .unwrap_or_else(|| panic!("{entry}"))
                .lines()
                .filter_map(move |line| line.strip_prefix(sign))
        };
        assert_eq!(net_changes(lines('+'), lines('-')), net_changes(after.lines(), before.lines()), "{kind} {name}");
    }

    assert!(with_init_values(&site, &["leave"]).stderr.contains("still belongs to the agent"));
    site.clone.git(&["rm", "-r", "serin"]);
    site.push_file("prod.yaml", VALUES, "remove the agent");
    site.until("the agent is gone", || async { site.list("agentruntimes").await.is_empty() }).await;
    assert!(with_init_values(&site, &["leave"]).stderr.contains("still follows the source"));
    site.terminate().await;
    for count in ["released 5 objects", "released 0 objects"] {
        let output = with_init_values(&site, &["leave"]);
        assert!(output.code == 0 && output.stdout.contains(count), "{}{}", output.stdout, output.stderr);
    }
    // With an autoscaler, the chart has no `replicas`.
    deploy(&site, "--set autoscaling.enabled=true");
    assert_eq!(site.replicas(AGENT).await.unwrap().0, 2);
    site.clone.write("assistant/Chart.yaml", "{apiVersion: v2, name: assistant, version: 2.0.0, appVersion: next}");
    deploy(&site, "");
    assert!(
        live_lines(&site).await[..2].iter().all(|text| text.contains("nginx:next") && !text.contains("prompt-serin"))
    );
}

fn upgrade(site: &Site, helm: &Path, flags: &str) {
    as_admin(site, helm, &format!("upgrade --install assistant ./assistant -f prod.yaml {flags}"));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn diff_foretells_the_adoption_from_helm_4_and_helm_works_again_afterwards() {
    adopt_and_leave(|site, flags| upgrade(site, &assets().join("helm"), flags)).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn diff_foretells_the_adoption_from_helm_3_and_helm_works_again_afterwards() {
    adopt_and_leave(|site, flags| upgrade(site, &tool("helm-3"), flags)).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn diff_foretells_the_adoption_from_kubectl_and_kubectl_works_again_afterwards() {
    adopt_and_leave(|site, flags| {
        let file = site.directory.join("rendered.yaml");
        let template = format!("template assistant ./assistant -f prod.yaml --skip-tests {flags}");
        std::fs::write(&file, as_admin(site, &assets().join("helm"), &template)).unwrap();
        as_admin(site, &tool("kubectl"), &format!("apply -f {}", file.display()));
    })
    .await;
}
