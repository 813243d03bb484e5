//! The results of `serin doctor`, as text and as JSON.

use std::fmt::Write as _;

use serde::Serialize;

use crate::cli::common::paint::Paint;
use crate::cli::exit::ExitStatus;
use serin_base::chain::Chain;
use serin_base::text::{counted, one_line, without_controls};

/// What a check has found out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum CheckResult {
    Ok,
    Failed,
    /// The result is not known until the daemon runs.
    Unknown,
}

/// One check. Scripts read it with `-o json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct DoctorCheck {
    /// What is checked: `cluster`, `clock`, `crds`, `gateway`, `permissions`, `namespaces`,
    /// `sessions`, `conversations`, `credentials`, `git read`, `git push`, `git host`, `clusters`,
    /// `manifests`, `webhook`, `notification`, `images` or `tool settings`.
    pub(super) check: &'static str,
    pub(super) result: CheckResult,
    pub(super) message: String,
    /// What to do.
    pub(super) hint: Option<String>,
}

impl DoctorCheck {
    pub(super) fn ok(check: &'static str, message: impl Into<String>) -> Self {
        Self { check, result: CheckResult::Ok, message: message.into(), hint: None }
    }

    pub(super) fn failed(check: &'static str, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { check, result: CheckResult::Failed, message: message.into(), hint: Some(hint.into()) }
    }

    pub(super) fn unknown(check: &'static str, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { result: CheckResult::Unknown, ..Self::failed(check, message, hint) }
    }

    /// A check that failed with an error, which may end with a hint. `about` begins the message.
    pub(super) fn error(check: &'static str, about: &str, error: &(dyn std::error::Error + 'static)) -> Self {
        let text = Chain(error).to_string();
        let (message, hint) = match text.split_once("\n  hint: ") {
            Some((message, hint)) => (message, Some(hint.to_owned())),
            None => (text.as_str(), None),
        };
        Self { check, result: CheckResult::Failed, message: format!("{about}{message}"), hint }
    }
}

/// All checks, in the order in which they are printed.
#[derive(Debug, Serialize)]
pub(super) struct DoctorReport {
    pub(super) checks: Vec<DoctorCheck>,
}

impl DoctorReport {
    fn count(&self, result: CheckResult) -> usize {
        self.checks.iter().filter(|check| check.result == result).count()
    }

    /// The exit code.
    pub(super) fn status(&self) -> ExitStatus {
        if self.count(CheckResult::Failed) > 0 { ExitStatus::Findings } else { ExitStatus::Ok }
    }

    pub(super) fn text(&self, paint: Paint) -> String {
        let mut text = String::new();
        let width = self.checks.iter().map(|check| check.check.len()).max().unwrap_or(0);
        for DoctorCheck { check, result, message, hint } in &self.checks {
            let mark = match result {
                CheckResult::Ok => paint.green("ok     "),
                CheckResult::Failed => paint.red("failed "),
                CheckResult::Unknown => paint.yellow("unknown"),
            };
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{mark}   {check:<width$}   {}", one_line(message));
            let lines: Vec<String> = hint.iter().flat_map(|hint| hint.lines()).map(without_controls).collect();
            if !lines.is_empty() {
                let _ = writeln!(text, "  hint: {}", lines.join("\n        "));
            }
        }
        let (failed, unknown) = (self.count(CheckResult::Failed), self.count(CheckResult::Unknown));
        let unknown = if unknown > 0 { format!(", {unknown} unknown") } else { String::new() };
        let _ = writeln!(text, "{}: {failed} failed{unknown}", counted(self.checks.len(), "check"));
        text
    }
}
