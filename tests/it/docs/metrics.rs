//! `docs/reference/monitoring.md` has the metrics that `crates/controller/src/telemetry` registers.
//!
//! The tests read the code, because `/metrics` leaves out a metric until it has a series.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::{code_spans, find_all, page, product_code, rows, section};

/// The labels that `AgentFamily` adds.
const OF_AGENT: [&str; 2] = ["namespace", "agentruntime"];

struct Registered {
    /// Its Rust type, such as `Family<Labels<2>, Counter>`.
    family: String,
    /// The code of its file.
    code: String,
}

impl Registered {
    fn kind(&self) -> String {
        find_all("(Counter|Gauge|Histogram)", &self.family).concat().to_lowercase()
    }

    fn label_count(&self) -> usize {
        find_all(r"<(\d+)", &self.family).first().map_or(0, |count| count.parse().unwrap())
    }
}

fn registered() -> BTreeMap<String, Registered> {
    let files = product_code("crates/controller/src/telemetry");
    let all = files.concat();
    let call = Regex::new(r#"\.register\(\s*"(\w+)",[^;]*?(\w+)(?:\.clone\(\)|\.family\(\))?,?\s*\);"#).unwrap();
    let mut metrics = BTreeMap::new();
    for code in &files {
        let owner = find_all(r"struct (\w*Metrics)", code).concat();
        let prefix = find_all(&format!(r#"= {owner}::register\(\w+\.sub_registry_with_prefix\("(\w+)""#), &all);
        for (_, [name, variable]) in call.captures_iter(code).map(|found| found.extract()) {
            // The type is that of a field, or of a local variable.
            let declared = format!(r"\b{variable}(?::| =) (.*(?:Counter|Gauge|Histogram)\b)");
            let family = find_all(&declared, code).first().copied().unwrap_or_default().to_owned();
            let metric = Registered { family, code: code.clone() };
            let suffix = if metric.kind() == "counter" { "_total" } else { "" };
            metrics.insert(format!("{}_{name}{suffix}", prefix.first().unwrap_or(&"serin")), metric);
        }
    }
    metrics
}

fn names<'a>(rows: &[Vec<&'a str>], column: usize) -> BTreeSet<&'a str> {
    rows.iter().map(|row| row[column].trim_matches('`')).collect()
}

#[test]
fn the_reference_has_exactly_the_metrics_that_serin_registers() {
    let (page, registered) = (section("reference/monitoring.md", "Metrics"), registered());
    let current = rows(&page);
    let registered: BTreeSet<&str> = registered.keys().map(String::as_str).collect();
    assert_eq!(names(&current, 0), registered);
}

#[test]
fn the_reference_has_the_type_and_the_labels_of_each_metric() {
    let (page, registered) = (section("reference/monitoring.md", "Metrics"), registered());
    for row in rows(&page) {
        let (name, labels) = (row[0].trim_matches('`'), code_spans(row[2]));
        let metric = &registered[name];
        assert_eq!((row[1], labels.len()), (metric.kind().as_str(), metric.label_count()), "{name}");
        for label in labels.iter().filter(|label| !OF_AGENT.contains(label)) {
            assert!(metric.code.contains(&format!("\"{label}\", ")), "{name} has no label {label}");
        }
    }
}

#[test]
fn the_page_on_monitoring_has_exactly_the_shipped_alerts() {
    let page = page("reference/monitoring.md");
    let shipped = find_all(r"alert: (\w+)", include_str!("../../../deploy/monitoring/alerts.yaml"));
    assert_eq!(find_all(r"(?m)^\| `(Serin\w+)`", &page), shipped);
}

#[test]
fn each_alert_links_to_a_section_of_the_runbook() {
    let runbook = page("guides/runbook.md");
    for alert in include_str!("../../../deploy/monitoring/alerts.yaml").split("- alert: ").skip(1) {
        let sections = find_all(r"runbook_url: docs/guides/runbook.md(#\S+)", alert);
        assert!(sections.iter().any(|section| runbook.contains(&format!("]({section})"))), "{alert}");
    }
}
