//! Rendered metrics and log lines.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;

use super::logging::subscriber;
use super::*;
use crate::settings::{LogFormat, LogLevel, LogSettings};
use serin_api::{Pause, Step};
use serin_base::ids::{AgentKey, CommitSha, RolloutId, SourceName, TreePath, Weight};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::ClusterError;
use serin_git::RepositoryError;
use serin_manifest::decision::RollbackReason;
use serin_manifest::load::load_file;
use serin_manifest::rules::Rules;
use serin_manifest::{Desired, assemble};

fn agent(name: &str) -> AgentKey {
    AgentKey::new("shop", name)
}

/// Reports a rollout of `agent` that is rolled back, and a promotion.
fn report_rollouts(agent: &AgentKey, metrics: &Metrics) {
    let rollout = &RolloutId::new("r1");
    let twenty = Weight::new(20).unwrap();
    event::rollout::started(metrics, agent, rollout, "pack 2.0.0", "pack 1.0.0");
    event::rollout::step_started(metrics, agent, rollout, 0, 2, "step 1 of 2: setWeight 20");
    event::rollout::weight_changed(metrics, agent, rollout, twenty, twenty);
    event::rollout::step_completed(metrics, agent, rollout, 0, &Step::SetWeight(twenty), Duration::from_secs(45));
    let pause = Step::Pause(Pause::Indefinite);
    event::rollout::step_completed(metrics, agent, rollout, 1, &pause, Duration::from_secs(300));
    event::rollout::rolled_back(metrics, agent, rollout, "pack 2.0.0", RollbackReason::PodUnhealthy, "rolling back");
    event::rollout::promoted(metrics, agent, rollout, "pack 2.0.1");
}

/// The lines that contain `with`, sorted, because the library has no order of series.
fn lines(metrics: &Metrics, with: &str) -> String {
    let text = metrics.render();
    let mut lines: Vec<&str> = text.lines().filter(|line| line.contains(with)).collect();
    lines.sort_by_key(|line| (!line.starts_with("# HELP"), !line.starts_with('#'), *line));
    lines.join("\n")
}

#[test]
fn the_metrics_of_the_omnia_operator_have_its_names_types_and_labels() {
    let metrics = Metrics::new();
    report_rollouts(&agent("support"), &metrics);
    insta::assert_snapshot!(lines(&metrics, "omnia_rollout"), @r#"
    # HELP omnia_rollout_active 1 while a rollout is active, else 0.
    # HELP omnia_rollout_promotions Completed promotions.
    # HELP omnia_rollout_rollbacks Rollbacks by reason.
    # HELP omnia_rollout_step_duration_seconds Duration of completed steps.
    # HELP omnia_rollout_step_transitions Completed steps.
    # HELP omnia_rollout_traffic_weight Delivered share of traffic in percent.
    # TYPE omnia_rollout_active gauge
    # TYPE omnia_rollout_promotions counter
    # TYPE omnia_rollout_rollbacks counter
    # TYPE omnia_rollout_step_duration_seconds histogram
    # TYPE omnia_rollout_step_transitions counter
    # TYPE omnia_rollout_traffic_weight gauge
    omnia_rollout_active{namespace="shop",agentruntime="support"} 0
    omnia_rollout_promotions_total{namespace="shop",agentruntime="support"} 1
    omnia_rollout_rollbacks_total{namespace="shop",agentruntime="support",reason="analysis_failed"} 0
    omnia_rollout_rollbacks_total{namespace="shop",agentruntime="support",reason="pod_unhealthy"} 1
    omnia_rollout_rollbacks_total{namespace="shop",agentruntime="support",reason="promotion_reverted"} 0
    omnia_rollout_rollbacks_total{namespace="shop",agentruntime="support",reason="routing_changed"} 0
    omnia_rollout_rollbacks_total{namespace="shop",agentruntime="support",reason="secret_changed"} 0
    omnia_rollout_rollbacks_total{namespace="shop",agentruntime="support",reason="superseded"} 0
    omnia_rollout_rollbacks_total{namespace="shop",agentruntime="support",reason="withdrawn"} 0
    omnia_rollout_step_duration_seconds_bucket{le="+Inf",namespace="shop",agentruntime="support",step_type="pause"} 1
    omnia_rollout_step_duration_seconds_bucket{le="+Inf",namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_bucket{le="10.0",namespace="shop",agentruntime="support",step_type="pause"} 0
    omnia_rollout_step_duration_seconds_bucket{le="10.0",namespace="shop",agentruntime="support",step_type="setWeight"} 0
    omnia_rollout_step_duration_seconds_bucket{le="120.0",namespace="shop",agentruntime="support",step_type="pause"} 0
    omnia_rollout_step_duration_seconds_bucket{le="120.0",namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_bucket{le="1800.0",namespace="shop",agentruntime="support",step_type="pause"} 1
    omnia_rollout_step_duration_seconds_bucket{le="1800.0",namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_bucket{le="30.0",namespace="shop",agentruntime="support",step_type="pause"} 0
    omnia_rollout_step_duration_seconds_bucket{le="30.0",namespace="shop",agentruntime="support",step_type="setWeight"} 0
    omnia_rollout_step_duration_seconds_bucket{le="300.0",namespace="shop",agentruntime="support",step_type="pause"} 1
    omnia_rollout_step_duration_seconds_bucket{le="300.0",namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_bucket{le="3600.0",namespace="shop",agentruntime="support",step_type="pause"} 1
    omnia_rollout_step_duration_seconds_bucket{le="3600.0",namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_bucket{le="60.0",namespace="shop",agentruntime="support",step_type="pause"} 0
    omnia_rollout_step_duration_seconds_bucket{le="60.0",namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_bucket{le="600.0",namespace="shop",agentruntime="support",step_type="pause"} 1
    omnia_rollout_step_duration_seconds_bucket{le="600.0",namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_count{namespace="shop",agentruntime="support",step_type="pause"} 1
    omnia_rollout_step_duration_seconds_count{namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_step_duration_seconds_sum{namespace="shop",agentruntime="support",step_type="pause"} 300.0
    omnia_rollout_step_duration_seconds_sum{namespace="shop",agentruntime="support",step_type="setWeight"} 45.0
    omnia_rollout_step_transitions_total{namespace="shop",agentruntime="support",step_type="pause"} 1
    omnia_rollout_step_transitions_total{namespace="shop",agentruntime="support",step_type="setWeight"} 1
    omnia_rollout_traffic_weight{namespace="shop",agentruntime="support",variant="canary"} 0
    omnia_rollout_traffic_weight{namespace="shop",agentruntime="support",variant="stable"} 100
    "#);
}

#[test]
fn the_series_of_a_deleted_agent_are_removed() {
    let metrics = Metrics::new();
    report_rollouts(&agent("gone"), &metrics);
    report_rollouts(&agent("here"), &metrics);
    let before = lines(&metrics, r#"agentruntime="here""#);
    event::rollout::agent_deleted(&metrics, &agent("gone"));
    assert_eq!(lines(&metrics, r#"agentruntime="gone""#), "");
    assert_eq!(lines(&metrics, r#"agentruntime="here""#), before);
    assert!(!before.is_empty());
}

fn one_of_six_is_invalid() -> Desired {
    let map = |name: &str| format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\n");
    let text = ["a", "b", "c", "d", "e", "f"].map(map).join("---\n") + "data: 5\n";
    assemble([load_file(&TreePath::new("a.yaml"), text.as_bytes(), &Rules::default())])
}

#[test]
fn events_update_the_metrics_of_serin() {
    let metrics = Metrics::new();
    let (source, commit) = (&SourceName::new("prod"), &CommitSha::new("c1"));
    let (took, at) = (Duration::from_millis(20), Timestamp::from_second(1_700_000_000).unwrap());
    event::source::fetched(&metrics, source, commit, None, took, at);
    event::source::fetched(&metrics, source, commit, Some(commit), took, at);
    let error = &RepositoryError::Unreachable { address: "https://h/x".into(), why: "no route".into() };
    event::source::fetch_failed(&metrics, source, error, took);
    event::source::manifests_loaded(&metrics, source, commit, &one_of_six_is_invalid(), None);
    let object = &ObjectKey::new(Kind::CONFIG_MAP, "shop", "x");
    event::source::applied(&metrics, source, object, SyncVerb::Create, commit);
    let error = &ClusterError::Unavailable { why: "refused".into() };
    event::source::apply_failed(&metrics, source, object, SyncVerb::Prune, error);
    event::daemon::reconciled(&metrics, "agent", "shop/x", took);
    event::daemon::reconcile_panicked(&metrics, "agent", "shop/x", "index", Duration::from_secs(1), took);
    metrics.sync.set_queue_depth(3);
    metrics.sync.cluster_request("patch", &Kind::DEPLOYMENT, "ok");
    let all = lines(&metrics, "serin_");
    let shown: String = all
        .lines()
        .filter(|line| !line.contains("_bucket") && !line.starts_with("# HELP") && !line.contains("build_info"))
        // The deprecated names share their series with `serin_reconcile*`.
        .filter(|line| !line.contains("serin_pass"))
        .map(|line| format!("{line}\n"))
        .collect();
    insta::assert_snapshot!(shown, @r#"
    # TYPE serin_cluster_requests counter
    # TYPE serin_leader gauge
    # TYPE serin_queue_depth gauge
    # TYPE serin_reconcile_duration_seconds histogram
    # TYPE serin_reconciles counter
    # TYPE serin_settings_valid gauge
    # TYPE serin_source_fetch_duration_seconds histogram
    # TYPE serin_source_fetches counter
    # TYPE serin_source_last_success_timestamp_seconds gauge
    # TYPE serin_source_objects gauge
    # TYPE serin_sync_writes counter
    serin_cluster_requests_total{verb="patch",kind="Deployment.apps",result="ok"} 1
    serin_leader 0
    serin_queue_depth 3
    serin_reconcile_duration_seconds_count{kind="agent"} 2
    serin_reconcile_duration_seconds_sum{kind="agent"} 0.04
    serin_reconciles_total{kind="agent",result="ok"} 1
    serin_reconciles_total{kind="agent",result="panic"} 1
    serin_settings_valid 1
    serin_source_fetch_duration_seconds_count{source="prod"} 3
    serin_source_fetch_duration_seconds_sum{source="prod"} 0.06
    serin_source_fetches_total{source="prod",result="changed"} 1
    serin_source_fetches_total{source="prod",result="unchanged"} 1
    serin_source_fetches_total{source="prod",result="unreachable"} 1
    serin_source_last_success_timestamp_seconds{source="prod"} 1700000000
    serin_source_objects{source="prod",state="invalid"} 1
    serin_source_objects{source="prod",state="valid"} 5
    serin_sync_writes_total{source="prod",verb="create",result="ok"} 1
    serin_sync_writes_total{source="prod",verb="prune",result="unavailable"} 1
    "#);
}

#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

impl io::Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn logged(format: LogFormat, level: LogLevel, is_terminal: bool) -> String {
    let buffer = Buffer::default();
    let writer = buffer.clone();
    let settings = LogSettings { format, level };
    let subscriber = subscriber(&settings, is_terminal, move || writer.clone()).unwrap();
    with_log(subscriber, || report_rollouts(&agent("support"), &Metrics::new()));
    let bytes = buffer.0.lock().clone();
    String::from_utf8(bytes).unwrap()
}

/// With only one subscriber, `tracing` lets the thread that first reaches an event decide whether
/// it is enabled. That can be another test, which has no subscriber.
fn with_log(subscriber: impl tracing::Subscriber + Send + Sync + 'static, run: impl FnOnce()) {
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::default());
    tracing::subscriber::with_default(subscriber, run);
}

#[test]
fn the_log_is_text_on_a_terminal_and_json_elsewhere() {
    let text = logged(LogFormat::Text, LogLevel::Info, false);
    let line = " INFO traffic weight changed agent=shop/support rollout=r1 delivered=20 desired=20";
    assert!(text.contains(line), "{text}");
    assert!(logged(LogFormat::Auto, LogLevel::Info, true).contains("traffic weight changed"));
    for line in logged(LogFormat::Auto, LogLevel::Debug, false).lines() {
        // `Value` would accept a key that appears twice.
        assert_eq!(line.matches(r#""message":"#).count(), 1, "{line}");
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["agent"], "shop/support");
        assert!(line["message"].is_string() && line["timestamp"].is_string());
        for field in ["step", "steps", "delivered", "desired", "seconds"] {
            assert!(line.get(field).is_none_or(serde_json::Value::is_number), "{line}");
        }
    }
}

#[test]
fn a_problem_in_a_manifest_is_logged_once() {
    let buffer = Buffer::default();
    let writer = buffer.clone();
    let settings = LogSettings { format: LogFormat::Text, level: LogLevel::Info };
    let subscriber = subscriber(&settings, false, move || writer.clone()).unwrap();
    let (source, desired) = (SourceName::new("prod"), one_of_six_is_invalid());
    with_log(subscriber, || {
        for (commit, before) in [("c1", None), ("c2", Some(&desired))] {
            event::source::manifests_loaded(&Metrics::new(), &source, &CommitSha::new(commit), &desired, before);
        }
    });
    let text = String::from_utf8(buffer.0.lock().clone()).unwrap();
    assert_eq!(text.matches("loaded manifests").count(), 2, "{text}");
    assert_eq!(text.matches("skipping invalid manifest").count(), 1, "{text}");
}

#[test]
fn values_with_spaces_are_quoted_in_the_text_format() {
    let text = logged(LogFormat::Text, LogLevel::Info, false);
    assert!(
        text.contains(
            r#" WARN rolling back agent=shop/support rollout=r1 candidate="pack 2.0.0" reason="pod unhealthy""#
        ),
        "{text}"
    );
}

#[test]
fn repetitions_are_only_logged_at_debug() {
    assert_eq!(logged(LogFormat::Text, LogLevel::Warn, false).lines().count(), 1);
    assert!(!logged(LogFormat::Text, LogLevel::Info, false).contains("step completed"));
    assert!(logged(LogFormat::Text, LogLevel::Debug, false).contains("DEBUG step completed"));
    let directives = LogLevel::Directives("serin=error".into());
    assert_eq!(logged(LogFormat::Text, directives, false), "");
}

#[test]
fn a_value_from_elsewhere_cannot_begin_a_line_or_control_the_terminal() {
    let buffer = Buffer::default();
    let writer = buffer.clone();
    let settings = LogSettings { format: LogFormat::Text, level: LogLevel::Info };
    let subscriber = subscriber(&settings, false, move || writer.clone()).unwrap();
    let hostile = "\"x\"\n2026-01-01 INFO promoted\u{1b}[2J";
    with_log(subscriber, || {
        tracing::warn!(error = %hostile, version = %"\u{1b}[2J", "{hostile}");
    });
    let text = String::from_utf8(buffer.0.lock().clone()).unwrap();
    assert!(text.ends_with('\n') && !text.trim_end().contains(char::is_control), "{text:?}");
}
