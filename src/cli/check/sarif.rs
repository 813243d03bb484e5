//! SARIF 2.1.0 output, with the properties that GitHub code scanning reads.
//!
//! * <https://docs.oasis-open.org/sarif/sarif/v2.1.0/sarif-v2.1.0.html>
//! * <https://docs.github.com/code-security/reference/code-scanning/sarif-support-for-code-scanning>

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::cli::check::{CheckReport, github};
use serin_manifest::{CheckRule, Diagnostic, DiagnosticSeverity};

/// GitHub rejects a file with more results.
pub(super) const MAX_RESULTS: usize = 25_000;

/// The characters of a path that a URI encodes (RFC 3986).
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(super) fn render(report: &CheckReport) -> String {
    let rules: Vec<Value> = CheckRule::all().map(rule).collect();
    let results: Vec<Value> = report.findings.iter().take(MAX_RESULTS).map(result).collect();
    let log = json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": {"driver": {
                "name": "serin",
                "semanticVersion": env!("CARGO_PKG_VERSION"),
                "rules": rules,
            }},
            "columnKind": "unicodeCodePoints",
            "results": results,
        }],
    });
    serde_json::to_string_pretty(&log).expect("the report has only strings and numbers")
}

fn rule(rule: CheckRule) -> Value {
    let help = match rule.severity() {
        DiagnosticSeverity::Warning => "`serin run` applies the manifest anyway.",
        DiagnosticSeverity::Error => "`serin run` skips a manifest with an error and leaves the live object unchanged.",
    };
    json!({
        "id": rule.as_str(),
        "shortDescription": {"text": rule.summary()},
        "help": {"text": help},
        "defaultConfiguration": {"level": rule.severity().as_str()},
    })
}

fn result(finding: &Diagnostic) -> Value {
    let mut region = json!({"startLine": finding.position.line, "startColumn": finding.position.column});
    if let Some(end) = finding.end_column() {
        region["endColumn"] = end.into();
    }
    json!({
        "ruleId": finding.rule.as_str(),
        "ruleIndex": CheckRule::all().position(|rule| rule == finding.rule),
        "level": finding.severity.as_str(),
        "message": {"text": github::message(finding)},
        "locations": [{"physicalLocation": {
            "artifactLocation": {"uri": uri(finding.file.as_str())},
            "region": region,
        }}],
    })
}

/// The path as a URI, relative to the root of the repository if the file is in it.
fn uri(path: &str) -> String {
    let scheme = if path.starts_with('/') { "file://" } else { "" };
    format!("{scheme}{}", utf8_percent_encode(path, ENCODED))
}
