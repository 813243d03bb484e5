//! JSON output. Fields may be added. Any other change needs a new version.

use serde::Serialize;

use crate::cli::check::CheckReport;
use serin_manifest::{Diagnostic, DiagnosticSeverity};

const VERSION: u32 = 1;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonReport<'a> {
    version: u32,
    files: usize,
    objects: usize,
    errors: usize,
    warnings: usize,
    findings: Vec<Finding<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Finding<'a> {
    rule: &'a str,
    severity: &'a str,
    file: &'a str,
    /// From 1.
    line: u32,
    /// From 1, in characters.
    column: u32,
    /// The column after the last character. `null` if the finding has no text in the file.
    end_column: Option<u32>,
    /// Such as `AgentRuntime shop/support-agent`.
    object: Option<String>,
    /// Such as `spec.rollout.steps[1].setWeight`. Empty if the finding is about the whole document.
    field: &'a str,
    message: &'a str,
    hint: Option<&'a str>,
}

pub(super) fn render(report: &CheckReport) -> String {
    let document = JsonReport {
        version: VERSION,
        files: report.files,
        objects: report.objects,
        errors: report.count(DiagnosticSeverity::Error),
        warnings: report.count(DiagnosticSeverity::Warning),
        findings: report.findings.iter().map(finding).collect(),
    };
    serde_json::to_string_pretty(&document).expect("the report has only strings and numbers")
}

fn finding(diagnostic: &Diagnostic) -> Finding<'_> {
    Finding {
        rule: diagnostic.rule.as_str(),
        severity: diagnostic.severity.as_str(),
        file: diagnostic.file.as_str(),
        line: diagnostic.position.line,
        column: diagnostic.position.column,
        end_column: diagnostic.end_column(),
        object: diagnostic.object.as_ref().map(ToString::to_string),
        field: &diagnostic.field,
        message: &diagnostic.message,
        hint: diagnostic.hint.as_deref(),
    }
}
