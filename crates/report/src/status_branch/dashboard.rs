//! The dashboard: `README.md` on the status branch.

use std::cmp::Reverse;
use std::fmt::Write as _;

use crate::status::AgentStatus;
use crate::status_branch::{history_path, status_path};
use crate::{AgentHealth, LastOutcome, RolloutStatus};
use serin_base::ids::{AgentKey, ClusterName};
use serin_base::text::counted;

const NONE: &str = "–";

/// The largest number of rows. Git hosts do not show pages of more than some hundred kilobytes, and
/// each changed status writes the whole page.
const MOST_ROWS: usize = 500;

/// The largest number of invalid manifests on the page. Each can have a long message.
const MOST_INVALID: usize = 50;

/// The contents of the dashboard.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Overview {
    /// The number of agents.
    agents: usize,
    /// The number of rollouts in progress.
    rollouts: usize,
    /// The rows of the table, sorted by namespace and name.
    rows: Vec<String>,
    /// Agents that do not exist yet because their manifests are not applied, and why.
    pub invalid: Vec<(AgentKey, String)>,
    /// What else keeps the cluster from being as in git.
    pub problems: Vec<String>,
}

/// If the agents do not fit on one page, those with a rollout in progress come first, then those
/// with the worst health, then those that were rolled back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DashboardRank {
    has_rollout: bool,
    health: AgentHealth,
    was_rolled_back: bool,
}

impl DashboardRank {
    pub fn of(status: &AgentStatus) -> Self {
        Self {
            has_rollout: status.rollout.is_some(),
            health: status.health(),
            was_rolled_back: status.last_outcome.as_ref().is_some_and(|last| last.reason.is_some()),
        }
    }
}

impl Overview {
    /// The overview of all agents.
    #[cfg(test)]
    pub(crate) fn of_agents<'a>(statuses: impl IntoIterator<Item = &'a AgentStatus>) -> Self {
        let mut all: Vec<&AgentStatus> = statuses.into_iter().collect();
        all.sort_by_key(|status| &status.agent);
        Self::of_sorted(all, |status| DashboardRank::of(status), AgentStatus::clone)
    }

    /// The overview of `all` agents, sorted by key. Reads only the statuses that it shows.
    pub fn of_sorted<T>(
        mut all: Vec<T>,
        rank: impl Fn(&T) -> DashboardRank,
        status: impl Fn(T) -> AgentStatus,
    ) -> Self {
        let agents = all.len();
        let rollouts = all.iter().filter(|agent| rank(agent).has_rollout).count();
        all.sort_by_key(|agent| Reverse(rank(agent)));
        let mut shown: Vec<AgentStatus> = all.into_iter().take(MOST_ROWS).map(status).collect();
        shown.sort_by(|a, b| a.agent.cmp(&b.agent));
        Self { agents, rollouts, rows: shown.iter().map(row).collect(), ..Self::default() }
    }
}

/// Renders the page.
pub(super) fn render(cluster: &ClusterName, overview: &Overview) -> String {
    let Overview { agents: count, rollouts, rows, invalid, problems } = overview;
    let mut page = String::new();
    let _ = writeln!(page, "# Rollouts in {}\n", escape(cluster.as_str()));
    for problem in problems.iter().take(MOST_INVALID) {
        let _ = writeln!(page, "**Warning:** {}\n", escape(problem));
    }
    if rows.is_empty() {
        page.push_str("No agents.\n");
    } else {
        let _ = writeln!(page, "{}, {rollouts} with a rollout in progress.\n", counted(count, "agent"));
        if *count > rows.len() {
            let _ = writeln!(
                page,
                "This page shows {MOST_ROWS} of them. For the others, see `<namespace>/<agent>/status.yaml`.\n"
            );
        }
        page.push_str("| agent | status | step | weight | stable | candidate | message | last outcome |\n");
        page.push_str("|---|---|---|---|---|---|---|---|\n");
        for row in rows {
            let _ = writeln!(page, "{row}");
        }
    }
    if !invalid.is_empty() {
        let _ = writeln!(page, "\n{} not applied yet:\n", counted(invalid.len(), "manifest"));
        for (agent, why) in invalid.iter().take(MOST_INVALID) {
            let _ = writeln!(page, "* {}: {}", escape(&agent.to_string()), escape(why));
        }
    }
    page.push_str(
        "\nWeight is the candidate's share of traffic. If the desired weight differs, it follows in brackets.\n\n\
         Written by Serin. Changes to this file are overwritten: edit the config branch instead.\n",
    );
    page
}

fn row(status: &AgentStatus) -> String {
    let text = |text: &Option<String>| text.as_deref().map_or_else(|| NONE.to_owned(), escape);
    let rollout = status.rollout.as_ref();
    let cells = [
        format!("[{}]({})", escape(&status.agent.to_string()), status_path(&status.agent)),
        status.health().to_string(),
        rollout.and_then(RolloutStatus::position).unwrap_or_else(|| NONE.to_owned()),
        rollout.map_or_else(|| NONE.to_owned(), weight),
        text(&status.stable_version),
        status.candidate_label().map_or_else(|| NONE.to_owned(), |label| escape(&label)),
        if status.message.is_empty() { NONE.to_owned() } else { escape(&status.message) },
        status.last_outcome.as_ref().map_or_else(|| NONE.to_owned(), |outcome| last_outcome(status, outcome)),
    ];
    format!("| {} |", cells.join(" | "))
}

fn weight(rollout: &RolloutStatus) -> String {
    let (delivered, desired) = (rollout.delivered_weight, rollout.desired_weight);
    if delivered == desired { format!("{delivered}%") } else { format!("{delivered}% ({desired}%)") }
}

fn last_outcome(status: &AgentStatus, outcome: &LastOutcome) -> String {
    let title = format!(
        "{} {}",
        status.outcome_word(&outcome.outcome, outcome.reason.as_deref()),
        status.name_of(&outcome.rollout, &outcome.candidate)
    );
    let mut cell = format!("[{}]({})", escape(&title), history_path(&status.agent, &outcome.rollout));
    if let Some(reason) = &outcome.reason {
        let _ = write!(cell, ": {}", escape(reason));
    }
    let _ = write!(cell, ", {}", outcome.at.strftime("%Y-%m-%d %H:%M UTC"));
    match &outcome.decision_commit {
        Some(commit) => {
            let _ = write!(cell, ", `{}`", escape(commit.short()));
        }
        None => cell.push_str(", not pushed yet"),
    }
    cell
}

/// Escapes everything that Markdown or HTML would interpret, and line breaks, which end a row.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\\' | '|' | '[' | ']' | '*' | '_' | '`' | '~' => {
                escaped.push('\\');
                escaped.push(c);
            }
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '&' => escaped.push_str("&amp;"),
            c if c.is_whitespace() || c.is_control() => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}
