//! The output of `serin diff`.

use std::fmt::Write as _;

use serde::Serialize;

use crate::cli::common::paint::Paint;
use crate::cli::diff::entry::{DiffEntry, SyncAction};
use crate::cli::exit::{ExitStatus, Failure};
use serin_base::text::{counted, one_line};

/// All differences. Scripts read it with `-o json`.
#[derive(Debug, Serialize)]
pub(super) struct DiffReport {
    pub(super) summary: DiffSummary,
    pub(super) objects: Vec<DiffEntry>,
    pub(super) notes: Vec<String>,
}

/// The number of objects for each action.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct DiffSummary {
    pub(super) create: usize,
    pub(super) change: usize,
    pub(super) prune: usize,
    pub(super) unchanged: usize,
    pub(super) refused: usize,
    pub(super) unknown: usize,
    /// The number of errors in the manifests.
    pub(super) problems: usize,
}

impl DiffReport {
    pub(super) fn new(objects: Vec<DiffEntry>, unchanged: usize, problems: usize, notes: Vec<String>) -> Self {
        let count = |action| objects.iter().filter(|entry| entry.action == action).count();
        let summary = DiffSummary {
            create: count(SyncAction::Create),
            change: count(SyncAction::Change),
            prune: count(SyncAction::Prune),
            unchanged,
            refused: count(SyncAction::Refused),
            unknown: count(SyncAction::Unknown),
            problems,
        };
        Self { summary, objects, notes }
    }

    /// The exit code. An incomplete comparison is more important than a difference.
    pub(super) fn status(&self) -> ExitStatus {
        let DiffSummary { create, change, prune, unchanged: _, refused, unknown, problems } = self.summary;
        if unknown > 0 {
            ExitStatus::Unavailable
        } else if create + change + prune + refused + problems > 0 {
            ExitStatus::Findings
        } else {
            ExitStatus::Ok
        }
    }

    pub(super) fn json(&self) -> Result<String, Failure> {
        serde_json::to_string_pretty(self).map_err(Failure::internal)
    }

    pub(super) fn text(&self, paint: Paint) -> String {
        let mut text = String::new();
        for entry in &self.objects {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{}", paint.bold(&header(entry)));
            if let Some(reason) = &entry.reason {
                let _ = writeln!(text, "  {}", one_line(reason));
            }
            for line in entry.diff.lines() {
                let _ = writeln!(text, "{}", paint.diff_line(line));
            }
            text.push('\n');
        }
        for note in &self.notes {
            let _ = writeln!(text, "note: {}", one_line(note));
        }
        let _ = writeln!(text, "{}", self.numbers());
        let agents = self.objects.iter().filter_map(|entry| Some((entry, entry.rollout.as_ref()?)));
        for (entry, rollout) in agents {
            let (namespace, name) = (&entry.object.namespace, &entry.object.name);
            let _ = writeln!(text, "agent {namespace}/{name}: {}", one_line(rollout));
        }
        text
    }

    fn numbers(&self) -> String {
        let DiffSummary { create, change, prune, unchanged, refused, unknown, problems } = self.summary;
        if create + change + prune + refused + unknown + problems == 0 {
            return format!("no differences, {unchanged} unchanged");
        }
        let mut parts = vec![
            format!("{create} to create"),
            format!("{change} to change"),
            format!("{prune} to prune"),
            format!("{unchanged} unchanged"),
        ];
        let mut more = |count: usize, text: String| (count > 0).then(|| parts.push(text));
        more(refused, format!("{refused} refused"));
        more(unknown, format!("{unknown} unknown"));
        more(problems, counted(problems, "invalid manifest"));
        parts.join(", ")
    }
}

fn header(entry: &DiffEntry) -> String {
    let place = entry.place().map(|place| format!("  {place}")).unwrap_or_default();
    format!("{} {}{place}", entry.action.as_str(), entry.object)
}
