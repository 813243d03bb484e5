//! The output of `serin preview`.

use std::fmt::Write as _;

use jiff::SignedDuration;
use serde::Serialize;

use crate::cli::common::paint::Paint;
use crate::cli::common::rollout_row::{STEP_WIDTH, header};
use crate::cli::preview::simulate::{Moment, PreviewEvent};
use serin_api::duration::render_duration;
use serin_base::ids::AgentKey;
use serin_base::text::{counted, one_line};
use serin_controller::simulation::indented;
use serin_report::preset::ResolvedPreset;

/// What a push does. Scripts read it with `-o json`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PreviewReport {
    pub(super) objects: Vec<ChangedObject>,
    /// What is wrong with the manifests, a line each.
    pub(super) problems: Vec<String>,
    pub(super) agents: Vec<AgentPreview>,
    /// The other agents that the push can change.
    pub(super) not_simulated: Vec<AgentKey>,
    /// What the preview does not consider, and where its data come from.
    pub(super) notes: Vec<String>,
}

/// An object whose manifest is new, changed or deleted.
#[derive(Debug, Serialize)]
pub(super) struct ChangedObject {
    pub(super) change: Change,
    pub(super) object: String,
}

/// How an object changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Change {
    New,
    Changed,
    Deleted,
    /// Serin does not apply the change, because of an error.
    Refused,
}

/// What a push does to one agent.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AgentPreview {
    pub(super) agent: AgentKey,
    /// What happens, if all pods become available soon and all measurements pass. Empty: the agent
    /// is deleted, or does not change.
    pub(super) timeline: Vec<Moment>,
    /// The time until the last change, in seconds.
    pub(super) earliest_end: i64,
    /// Like `earliest_end`, if each pod takes almost as long as it may.
    pub(super) latest_end: i64,
    /// The last message of the agent, or why it does not change.
    pub(super) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preset: Option<ResolvedPreset>,
    /// What no analysis of its rollout checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) gaps: Option<String>,
}

impl PreviewReport {
    /// The report for people.
    pub(super) fn text(&self, paint: Paint) -> String {
        let mut text = String::new();
        let _ = writeln!(text, "{}", self.summary());
        for ChangedObject { change, object } in &self.objects {
            let note = if *change == Change::Refused { " is not applied" } else { "" };
            let _ = writeln!(text, "  {} {object}{note}", change.sign());
        }
        for agent in &self.agents {
            let _ = writeln!(text, "\n{}\n\n{}", paint.bold(&agent.agent.to_string()), agent.text(paint));
        }
        text.extend(self.rest().map(|rest| format!("\n{rest}\n")));
        text
    }

    /// Which agents are missing in the report.
    fn rest(&self) -> Option<String> {
        let first = self.not_simulated.first()?;
        let others = match self.not_simulated.len() - 1 {
            0 => String::new(),
            number => format!(" and {}", counted(number, "other agent")),
        };
        Some(format!("not simulated: {first}{others}; to include them, increase --limit"))
    }

    /// The report as a comment of a pull request.
    pub(super) fn markdown(&self) -> String {
        let mut text = format!("**{}**\n\n", self.summary());
        for ChangedObject { change, object } in &self.objects {
            let _ = writeln!(text, "* {} `{object}`", change.word());
        }
        if !self.problems.is_empty() {
            let _ = write!(text, "\n{}", fenced(&self.problems.join("\n")));
        }
        for agent in &self.agents {
            let _ = write!(text, "\n### {}\n\n{}", agent.agent, fenced(&agent.text(Paint::Plain)));
        }
        text.extend(self.rest().map(|rest| format!("\n{rest}\n")));
        if !self.notes.is_empty() {
            let _ = write!(text, "\nNotes:\n\n{}", fenced(&self.notes.join("\n")));
        }
        text
    }

    fn summary(&self) -> String {
        let agents = self.agents.len() + self.not_simulated.len();
        let no_changes = if self.problems.is_empty() { "no manifest changes" } else { "no valid manifest changes" };
        match (self.objects.len(), agents) {
            (0, 0) => no_changes.to_owned(),
            (0, _) => format!("{} previewed; {no_changes} in the files that Serin applies", counted(agents, "agent")),
            (objects, 0) => format!("{} changed, no agent affected", counted(objects, "manifest")),
            (objects, _) => format!("{} changed, {} affected", counted(objects, "manifest"), counted(agents, "agent")),
        }
    }
}

/// A code block. Its texts come from files, so they must not end it.
fn fenced(text: &str) -> String {
    let runs = text.split(|c| c != '`').map(str::len);
    let fence = "`".repeat(runs.max().unwrap_or_default().max(2) + 1);
    format!("{fence}text\n{}\n{fence}\n", text.trim_end())
}

impl Change {
    fn sign(self) -> char {
        match self {
            Self::New => '+',
            Self::Changed => '~',
            Self::Deleted => '-',
            Self::Refused => '!',
        }
    }

    fn word(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Changed => "changed",
            Self::Deleted => "deleted",
            Self::Refused => "not applied",
        }
    }
}

impl AgentPreview {
    pub(super) fn without_timeline(agent: AgentKey, message: String) -> Self {
        Self { agent, timeline: Vec::new(), earliest_end: 0, latest_end: 0, message, preset: None, gaps: None }
    }

    fn text(&self, paint: Paint) -> String {
        let preset = self.preset.as_ref().map(|it| one_line(&format!("preset {it}")) + "\n\n").unwrap_or_default();
        if self.timeline.is_empty() {
            return preset + &one_line(&self.message);
        }
        let gaps = self.gaps.as_ref().map(|gaps| format!("{gaps}\n\n")).unwrap_or_default();
        format!("{preset}{gaps}{}\n{}", self.timeline(paint), self.end())
    }

    fn timeline(&self, paint: Paint) -> String {
        let steps = self.timeline.iter().filter_map(|moment| match &moment.event {
            PreviewEvent::Rollout(row) => Some(row.step.chars().count()),
            _ => None,
        });
        let step_width = steps.max().unwrap_or_default().max(STEP_WIDTH);
        let mut text = format!("  {}\n", paint.dim(&header(step_width)));
        for Moment { seconds, event } in &self.timeline {
            let time = paint.dim(&format!("{:>8}", render_duration(SignedDuration::from_secs(*seconds))));
            match event {
                PreviewEvent::Rollout(row) => {
                    let _ = writeln!(text, "{time}  {}", row.render(paint, step_width));
                }
                PreviewEvent::Commit { subject, diff } => {
                    let _ = writeln!(text, "{time}  {}", paint.green(&format!("◆ commit by Serin: {subject}")));
                    text.push_str(&indented(diff));
                }
                PreviewEvent::Edit { title } => _ = writeln!(text, "{time}  rolls out {}", one_line(title)),
                PreviewEvent::Measurements(metric) => _ = writeln!(text, "{time}  {}", metric.in_step()),
                PreviewEvent::Background(metric) => _ = writeln!(text, "{time}  {}", metric.in_background()),
                PreviewEvent::Resume { step } => {
                    let _ = writeln!(
                        text,
                        "{time}  step {step} is paused until `serin resume`, which the preview runs at once"
                    );
                }
            }
        }
        text
    }

    fn end(&self) -> String {
        if self.latest_end == 0 && !self.message.is_empty() {
            return one_line(&self.message);
        }
        let time = |seconds| render_duration(SignedDuration::from_secs(seconds));
        let (earliest, latest) = (time(self.earliest_end), time(self.latest_end));
        let message = if self.message.is_empty() { String::new() } else { format!(": {}", one_line(&self.message)) };
        let slowly =
            if earliest == latest { String::new() } else { format!(", or up to {latest} if pods start slowly") };
        format!("Ends after {earliest}{slowly}{message}")
    }
}
