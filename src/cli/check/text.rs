//! Output for people: each finding as the daemon logs it, and a summary.

use crate::cli::check::CheckReport;
use crate::cli::common::paint::Paint;
use serin_base::text::counted;
use serin_manifest::{Diagnostic, DiagnosticSeverity};

pub(super) fn render(report: &CheckReport, paint: Paint) -> String {
    let findings: String = report.findings.iter().map(|finding| render_finding(finding, paint)).collect();
    let gap = if findings.is_empty() { "" } else { "\n" };
    format!("{findings}{gap}{}\n", summary(report))
}

/// The numbers of errors, warnings, files and objects.
pub(super) fn summary(report: &CheckReport) -> String {
    let counts =
        [(report.count(DiagnosticSeverity::Error), "error"), (report.count(DiagnosticSeverity::Warning), "warning")];
    let found: Vec<String> =
        counts.into_iter().filter(|(number, _)| *number > 0).map(|(number, word)| counted(number, word)).collect();
    let found = if found.is_empty() { "no problems".to_owned() } else { found.join(", ") };
    format!("{found} in {}, {}", counted(report.files, "file"), counted(report.objects, "object"))
}

fn render_finding(finding: &Diagnostic, paint: Paint) -> String {
    let text = finding.render();
    let lines = text.lines().enumerate().map(|(index, line)| match line.split_once('^') {
        _ if index == 0 => paint.bold(line),
        Some((margin, mark)) if index == 2 => {
            let mark = format!("^{mark}");
            format!("{margin}{}", if finding.is_error() { paint.red(&mark) } else { paint.yellow(&mark) })
        }
        _ => line.to_owned(),
    });
    lines.map(|line| line + "\n").collect()
}
