//! Analyses with a real Prometheus and an HTTP endpoint.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use serin_test_support::manifests::Manifest;
use serin_test_support::metrics::{Prometheus, Scores};
use serin_test_support::site::Site;

const ERROR_RATE: &str = "analysis: { templateName: error-rate, args: [{ name: window, value: 2s }] }";
const ANSWER_QUALITY: &str = "analysis: { templateName: answer-quality }";

/// Starts a site with templates of `examples/analysis`, whose server is `url`, with an interval of
/// one second.
async fn start(site: &Site, manifest: &Manifest, templates: &[(&str, &str, &str)]) {
    for (file, server, url) in templates {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/analysis").join(file);
        let text = fs::read_to_string(path).expect("an example");
        assert!(text.contains(server), "{text}");
        let text =
            text.replace(server, url).replace("namespace: quickstart", &format!("namespace: {}", site.namespace));
        let text = text.replace("interval: 1m", "interval: 1s").replace("interval: 2m", "interval: 1s");
        site.clone.write(&format!("analyses/{file}"), &text);
    }
    site.start_with(manifest).await;
}

fn prometheus_template(prometheus: &Prometheus) -> (&'static str, &'static str, String) {
    ("error-rate.yaml", "http://prometheus.monitoring:9090", prometheus.url())
}

fn score_template(scores: &Scores) -> (&'static str, &'static str, String) {
    ("answer-quality.yaml", "http://scores.quickstart/api/score?variant=candidate", scores.url())
}

/// The rows of the table of measurements in a commit message.
fn measurements(site: &Site, commit: &str) -> Vec<String> {
    let message = site.server_git(&["log", "-1", "--format=%b", commit]);
    let rows = message.lines().skip_while(|line| !line.starts_with("Step   Metric")).skip(1);
    rows.take_while(|line| !line.is_empty()).map(str::to_owned).collect()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_good_candidate_is_promoted_and_a_worse_one_is_rolled_back_by_its_metrics() {
    let site = Site::empty().await;
    let (prometheus, scores) = (Prometheus::start(&site), Scores::start(0.93));
    let manifest = Manifest {
        steps: ["setWeight: 50", ERROR_RATE, ANSWER_QUALITY, "setWeight: 100"].map(str::to_owned).into(),
        ..Manifest::new(&[])
    };
    let ((a, b, c), (d, e, f)) = (prometheus_template(&prometheus), score_template(&scores));
    start(&site, &manifest, &[(a, b, &c), (d, e, &f)]).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let promotion = site.until_decisions(1).await;
    assert_eq!(site.decisions()[0], format!("promote {}/assistant to pack 2.0.0 (was 1.0.0)", site.namespace));
    let rows = measurements(&site, &promotion);
    assert_eq!(
        rows,
        [
            "2      error-rate       result[0] <= 0.05   5        0        0",
            "3      answer-quality   result[0] >= 0.8    3        0        0.93",
        ]
    );
    site.until_stable("2.0.0", 4).await;

    prometheus.fail(20);
    site.clone.pull();
    site.push(&Manifest { version: "2.0.0".to_owned(), ..manifest.candidate("3.0.0") }, "try 3.0.0");
    let rollback = site.until_decisions(2).await;
    assert_eq!(site.decisions()[1], format!("roll back {}/assistant from pack 3.0.0", site.namespace));
    let [row] = &measurements(&site, &rollback)[..] else { panic!("one metric") };
    // One failure is allowed. The second one decides.
    assert!(row.starts_with("2      error-rate   result[0] <= 0.05") && row.contains("   2        0."), "{row}");
    let message = site.server_git(&["log", "-1", "--format=%b", &rollback]);
    assert!(message.contains("Reason: analysis failed."), "{message}");
    site.until_stable("2.0.0", 4).await;
    let runs = "omnia_rollout_analysis_runs_total{";
    let metrics = site.http("/metrics").expect("metrics");
    let lines: Vec<&str> = metrics.lines().filter(|line| line.starts_with(runs)).collect();
    assert_eq!(lines.len(), 3, "{lines:?}");
    assert!(metrics.contains("serin_analysis_threshold{"), "{metrics}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_analysis_waits_for_prometheus_and_then_continues() {
    let site = Site::empty().await;
    let prometheus = Prometheus::start(&site);
    let manifest = Manifest {
        steps: ["setWeight: 50", ERROR_RATE, "setWeight: 100"].map(str::to_owned).into(),
        ..Manifest::new(&[])
    };
    let (a, b, c) = prometheus_template(&prometheus);
    start(&site, &manifest, &[(a, b, &c)]).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_rollout("a metric is measured", |rollout| !rollout["analysis"]["metrics"].is_null()).await;
    prometheus.stop();
    site.until_rollout("the status says that Prometheus does not answer", |rollout| {
        rollout["message"].as_str().is_some_and(|text| text.contains("cannot measure since"))
    })
    .await;
    assert!(site.decisions().is_empty());
    prometheus.resume();
    site.until_decisions(1).await;
    site.until_stable("2.0.0", 4).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_daemon_killed_during_a_measurement_repeats_it_and_counts_it_once() {
    let (site, scores) = (Site::empty().await, Scores::start(0.9));
    let manifest = Manifest {
        steps: ["setWeight: 50", ANSWER_QUALITY, "setWeight: 100"].map(str::to_owned).into(),
        ..Manifest::new(&[])
    };
    let (a, b, c) = score_template(&scores);
    start(&site, &manifest, &[(a, b, &c)]).await;
    scores.hold_after(1);
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    scores.until_held().await;
    let taken = |rollout: &Value| rollout["analysis"]["metrics"][0]["passed"].as_u64();
    assert_eq!(taken(&site.active_rollout().await), Some(1));
    site.kill();
    scores.release();
    scores.set(0.85);
    site.start().await;
    let promotion = site.until_decisions(1).await;
    let row = "2      answer-quality   result[0] >= 0.8   3        0        0.85";
    assert_eq!(measurements(&site, &promotion), [row]);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_verdict_counts_the_requests_since_the_start_of_its_step() {
    let site = Site::empty().await;
    let prometheus = Prometheus::start(&site);
    let metric = json!({
        "name": "errors", "interval": "1s", "successCondition": "result[0] <= 0.05", "verdict": {"maxSamples": 100_000},
        "provider": {"prometheus": {
            "address": prometheus.url(),
            "query": "sum(increase(omnia_agent_requests_total{status='error'}[$__range])) or vector(0)",
            "totalQuery": "sum(increase(omnia_agent_requests_total[$__range]))",
        }},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis",
        "metadata": {"name": "errors", "namespace": site.namespace}, "spec": {"metrics": [metric]},
    });
    site.clone.write("errors.json", &template.to_string());
    let steps = ["setWeight: 50", "analysis: { templateName: errors }", "setWeight: 100"].map(str::to_owned).into();
    let manifest = Manifest { steps, ..Manifest::new(&[]) };
    site.start_with(&manifest).await;
    let ending = |commit: &str| site.server_git(&["log", "-1", "--format=%B", commit]).replace("\n  ", " ");

    prometheus.fail(30);
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let message = ending(&site.until_decisions(1).await);
    assert!(message.starts_with("roll back") && message.contains(", failed"), "{message}");

    // The errors of the first candidate do not count for the second.
    prometheus.fail(0);
    let recent = "sum(increase(omnia_agent_requests_total{status='error'}[1s])) == 0";
    site.until("no request fails", || prometheus.returns_data(recent)).await;
    site.clone.pull();
    site.push(&manifest.candidate("3.0.0"), "try 3.0.0");
    let message = ending(&site.until_decisions(2).await);
    assert!(message.starts_with("promote") && message.contains(" samples, mean 0, passed."), "{message}");
}
