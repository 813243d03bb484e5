//! The dashboard and the alerts of `deploy/monitoring`, with a real Prometheus.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use serin_test_support::manifests::{Manifest, config_map};
use serin_test_support::metrics::{Prometheus, Scores};
use serin_test_support::process;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

fn read(file: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).expect("a file")
}

/// The queries of all panels and variables, for one agent.
fn dashboard_queries(namespace: &str) -> Vec<String> {
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")).expect("JSON");
    let list = |value: &Value| value.as_array().expect("a list").clone();
    let panels = list(&dashboard["panels"]).into_iter().flat_map(|panel| list(&panel["targets"]));
    let panels = panels.map(|target| target["expr"].as_str().expect("a query").to_owned());
    let variables = list(&dashboard["templating"]["list"]).into_iter().filter(|variable| variable["type"] == "query");
    let variables = variables.map(|variable| {
        let query = variable["query"]["query"].as_str().expect("a query");
        let (series, label) = query.strip_prefix("label_values(").unwrap().rsplit_once(", ").unwrap();
        format!("count by ({}) ({series})", label.strip_suffix(')').unwrap())
    });
    let values = [("$namespace", namespace), ("$agent", AGENT), ("$__rate_interval", "2s"), ("$__range", "1m")];
    let set = |query: String| values.iter().fold(query, |query, (name, value)| query.replace(name, value));
    panels.chain(variables).map(set).collect()
}

/// The expressions of the alerts by name. The windows are shorter than in the file.
fn alerts() -> BTreeMap<String, String> {
    let rule: Value = serde_saphyr::from_str(&read("deploy/monitoring/alerts.yaml")).expect("YAML");
    let file = process::scratch("alerts").join("rules.yaml");
    fs::write(&file, rule["spec"].to_string()).expect("a file");
    let checked = Command::new("promtool").args(["check", "rules"]).arg(file).output().expect("promtool");
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    let rules = rule["spec"]["groups"][0]["rules"].as_array().expect("a list");
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    rules.iter().map(|rule| (text(&rule["alert"]), text(&rule["expr"]).replace("[15m]", "[5s]"))).collect()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_dashboard_shows_a_rollout_and_each_alert_fires() {
    let (site, scores) = (Site::empty().await, Scores::start(0.93));
    let prometheus = Prometheus::start_for(&site);
    let alerts = alerts();
    assert_eq!(alerts.len(), 9, "this test or the next one has to test new alerts");
    let until_alert = async |name: &str| {
        site.until(name, || prometheus.returns_data(&alerts[name])).await;
    };
    let template = read("examples/analysis/answer-quality.yaml")
        .replace("http://scores.quickstart/api/score?variant=candidate", &scores.url())
        .replace("namespace: quickstart", &format!("namespace: {}", site.namespace))
        .replace("interval: 2m", "interval: 1s");
    let analysis = "analysis: { templateName: answer-quality }";
    let manifest = Manifest {
        steps: ["setWeight: 50", analysis, "pause: {}", analysis].map(str::to_owned).into(),
        ..Manifest::new(&[])
    };
    site.start_with(&manifest).await;

    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    // The RolloutAnalysis does not exist yet.
    until_alert("SerinCannotMeasure").await;
    site.push_file("analysis.yaml", &template, "an analysis");
    let token = site.until_resumable().await;
    until_alert("SerinRolloutWaitsForPerson").await;

    site.push_file("broken.yaml", "kind: [", "a mistake");
    until_alert("SerinSourceProblem").await;

    // The second analysis fails, and the git server rejects the rollback.
    scores.set(0.5);
    let resumed = manifest.candidate("2.0.0").resume(&token);
    site.clone.push_file(AGENT_FILE, &resumed.render(&site.namespace), "resume");
    site.install_hook("update", "case $1 in refs/heads/main) exit 1;; esac");
    site.announce();
    until_alert("SerinDecisionNotPushed").await;
    until_alert("SerinAgentProblem").await;
    for query in dashboard_queries(&site.namespace) {
        site.until(&query, || prometheus.has_returned_data(&query)).await;
    }

    let of_candidate = "omnia_agent_requests_total{track='canary', variant='candidate'}";
    assert!(prometheus.returns_data(of_candidate).await);

    let metadata = serde_json::json!({"name": AGENT, "annotations": {"serin.dev/suspend": "true"}});
    let suspended = serde_json::json!({"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime", "metadata": metadata});
    site.apply("agentruntimes", &suspended, "kubectl").await;
    until_alert("SerinAgentSuspended").await;

    site.server.stop();
    site.announce();
    until_alert("SerinFetchFailing").await;
    // This alert also fires if Prometheus knows nothing about Serin.
    assert!(!prometheus.returns_data(&alerts["SerinNoLeader"]).await);
    site.kill();
    until_alert("SerinNoLeader").await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn invalid_settings_fire_an_alert() {
    let site = Site::empty().await;
    site.clone.push_file("map.yaml", &config_map(&site.namespace, "first", "value"), "a map");
    let settings = format!(
        "kubernetes: {{ namespaces: [{}] }}\nsources: [{{ name: config, repo: '{}' }}]\n",
        site.namespace,
        site.repo()
    );
    site.start_with_settings(&settings).await;
    let prometheus = Prometheus::start_for(&site);
    let alert = &alerts()["SerinSettingsInvalid"];
    site.until("a scrape", || prometheus.returns_data("serin_settings_valid == 1")).await;
    assert!(!prometheus.returns_data(alert).await);
    site.write_settings(&(settings + "workers: many\n"));
    site.until("the alert", || prometheus.returns_data(alert)).await;
}

#[test]
#[ignore = "needs promtool"]
fn the_alerts_on_followed_deployments_fire_only_for_apps_that_lack_pods() {
    // The desired and the available replicas, minute by minute.
    let deployments = [
        ("testing-stable", "2x30", "2x30"),
        ("testing-canary", "1x30", "0x30"),
        ("taken-over-stable", "0x30", "0x30"),
        ("taken-over-canary", "2x30", "2x30"),
        ("stopped-stable", "2 0x29", "2 0x29"),
        ("crashing-stable", "2x30", "0x30"),
        ("short-stable", "2x30", "1x30"),
        ("rebuilt-stable", "2 stale", "2 stale"),
    ];
    let originals = ["testing", "taken-over", "stopped", "crashing", "short", "rebuilt", "not-followed"];
    let mut series = Vec::new();
    for (name, desired, available) in deployments.into_iter().chain(originals.map(|name| (name, "0x30", "0x30"))) {
        for (metric, values) in [("spec_replicas", desired), ("status_replicas_available", available)] {
            let labelled = format!("kube_deployment_{metric}{{namespace='shop', deployment='{name}'}}");
            series.push(serde_json::json!({"series": labelled, "values": values}));
        }
    }
    let expected =
        [("SerinAppUnavailable", ["crashing", "rebuilt"]), ("SerinAppReplicasMissing", ["crashing", "short"])];
    let checks = expected.map(|(alert, apps)| {
        let samples = apps.map(|app| serde_json::json!({"labels": format!("{{deployment='{app}'}}"), "value": 1}));
        let firing = format!("count by (deployment) (ALERTS{{alertname='{alert}', alertstate='firing'}})");
        serde_json::json!({"expr": firing, "eval_time": "20m", "exp_samples": samples})
    });
    let test = serde_json::json!({"interval": "1m", "input_series": series, "promql_expr_test": checks});
    let rule: Value = serde_saphyr::from_str(&read("deploy/monitoring/alerts.yaml")).expect("YAML");
    let directory = process::scratch("followed-alerts");
    fs::write(directory.join("rules.yaml"), rule["spec"].to_string()).expect("a file");
    let file = directory.join("test.yaml");
    fs::write(&file, serde_json::json!({"rule_files": ["rules.yaml"], "tests": [test]}).to_string()).expect("a file");
    let tested = Command::new("promtool").args(["test", "rules"]).arg(file).output().expect("promtool");
    assert!(tested.status.success(), "{tested:?}");
}
