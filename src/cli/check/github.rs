//! Output for GitHub Actions: workflow commands that annotate a pull request.
//!
//! <https://docs.github.com/actions/reference/workflow-commands-for-github-actions>

use crate::cli::check::{CheckReport, text};
use serin_base::text::without_controls;
use serin_manifest::Diagnostic;

pub(super) fn render(report: &CheckReport) -> String {
    let mut commands: String = report.findings.iter().map(command).collect();
    commands.push_str(&text::summary(report));
    commands.push('\n');
    commands
}

fn command(finding: &Diagnostic) -> String {
    let place = finding.position;
    // GitHub's end column is the last character, ours is the one after it.
    let end = finding.end_column().map(|end| format!(",endColumn={}", end.saturating_sub(1).max(place.column)));
    let properties = format!(
        "file={},line={},col={}{},title={}",
        escape_property(finding.file.as_str()),
        place.line,
        place.column,
        end.unwrap_or_default(),
        escape_property(&format!("serin {}", finding.rule.as_str()))
    );
    format!("::{} {properties}::{}\n", finding.severity.as_str(), escape(&message(finding)))
}

pub(super) fn message(finding: &Diagnostic) -> String {
    let field = if finding.field.is_empty() { String::new() } else { format!("{}: ", finding.field) };
    let hint = finding.hint.as_ref().map(|hint| format!("\nhint: {hint}")).unwrap_or_default();
    format!("{field}{}{hint}", finding.message)
}

/// Escapes the characters that would end the command, and removes other control characters.
fn escape(text: &str) -> String {
    let text = text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    without_controls(&text)
}

/// Escapes the characters that would end a property too.
fn escape_property(text: &str) -> String {
    escape(text).replace(':', "%3A").replace(',', "%2C")
}
