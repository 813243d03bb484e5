//! The pages, as pure functions of what was read and the time. `templates` has their HTML, in which
//! askama escapes every value.
//!
//! All links are relative, so that a proxy can serve the pages below any path.

mod agent;
mod cases;
mod diff;
mod history;
mod links;
mod list;
mod overview;
mod plot;
mod query;
mod report;
mod responses;
#[cfg(test)]
mod tests;
mod timeline;

use std::sync::Arc;

use askama::Template;
use jiff::Timestamp;

use serin_engine::state::releases::ReleaseOutcome;
use serin_report::PodCounts;
use serin_report::history::RolloutHistory;
use serin_report::releases::ReleaseView;
use serin_report::times::{absolute, distance};
use serin_report::{AgentHealth, RolloutOutcome};

pub use agent::{AgentDetails, AgentPage};
pub use cases::CaseList;
pub(crate) use history::{AgentPast, HistoryPage};
pub use links::RepositoryLinks;
pub(crate) use links::rollout_url;
pub(crate) use list::ListPage;
pub(crate) use overview::AgentOverview;
pub use overview::ListedAgent;
pub(crate) use query::{ListQuery, Paging};
pub use report::{MetricVerdict, ReportPage, ReportVerdict};
pub use responses::ChangeTables;

/// How many problems of sources are on top of a page.
const MAX_WARNINGS: usize = 10;

/// What each page has around its content.
pub struct PageFrame {
    /// The relative address of the list of agents, with a slash at its end.
    pub root: String,
    /// The name of the cluster or of the status branch.
    pub place: String,
    pub now: Timestamp,
    /// `None`: the agents were never read.
    pub overview: Option<Arc<AgentOverview>>,
    /// Why the agents may be old.
    pub outdated: Option<String>,
}

impl PageFrame {
    fn warnings(&self) -> Vec<String> {
        let all = self.overview.as_ref().map_or(&[][..], |overview| &overview.warnings);
        let more = all.len().checked_sub(MAX_WARNINGS).filter(|more| *more > 0);
        all.iter().take(MAX_WARNINGS).cloned().chain(more.map(|more| format!("and {more} more"))).collect()
    }

    /// The status branch that the agents are from, and its last commit.
    fn written(&self) -> Option<(&str, ShownTime)> {
        let (branch, at) = self.overview.as_ref()?.written.as_ref()?;
        Some((branch.as_str(), self.time(at)))
    }

    fn time(&self, at: &Timestamp) -> ShownTime {
        ShownTime { at: *at, absolute: absolute(*at), relative: distance(*at, self.now) }
    }
}

/// A time, as a clock shows it and from now.
struct ShownTime {
    at: Timestamp,
    absolute: String,
    relative: String,
}

/// A state. Its `look` is both a colour and an icon, so that nobody depends on the colour.
#[derive(Clone, Copy)]
struct StateBadge {
    look: &'static str,
    label: &'static str,
}

impl StateBadge {
    const REJECTED: Self = Self { look: "back", label: "Rejected" };

    fn of_release(release: &ReleaseView) -> Self {
        let (look, label) = match release.outcome {
            ReleaseOutcome::InProgress => ("busy", "In progress"),
            ReleaseOutcome::Held => ("busy", "Held"),
            ReleaseOutcome::Promoted => ("good", "Promoted"),
            ReleaseOutcome::Restored => ("good", "Restored"),
            ReleaseOutcome::Applied => ("good", "Applied"),
            ReleaseOutcome::Rejected => return Self::REJECTED,
            ReleaseOutcome::Withdrawn => ("skip", "Withdrawn"),
            ReleaseOutcome::Replaced => ("skip", "Replaced"),
        };
        Self { look, label }
    }

    fn of_health(health: AgentHealth) -> Self {
        let (look, label) = match health {
            AgentHealth::Healthy => ("good", "Healthy"),
            AgentHealth::Progressing => ("busy", "Progressing"),
            AgentHealth::Paused => ("pause", "Paused"),
            AgentHealth::Degraded => ("alert", "Degraded"),
            AgentHealth::Invalid => ("bad", "Invalid"),
        };
        Self { look, label }
    }

    fn of_rollout(rollout: &RolloutHistory) -> Self {
        let (look, label) = match rollout.outcome {
            None => ("busy", "In progress"),
            Some(RolloutOutcome::Promoted) if rollout.revert.is_some() => ("back", "Promoted, then reverted"),
            Some(RolloutOutcome::Promoted) => ("good", "Promoted"),
            Some(outcome @ RolloutOutcome::RolledBack) if outcome.is_replacement(rollout.reason.as_deref()) => {
                ("skip", "Replaced")
            }
            Some(RolloutOutcome::RolledBack) if rollout.in_place => ("alert", "Rejected"),
            Some(RolloutOutcome::RolledBack) => ("back", "Rolled back"),
            Some(RolloutOutcome::Restarted) => ("skip", "Restarted"),
            Some(RolloutOutcome::AgentDeleted) => ("skip", "Agent deleted"),
        };
        Self { look, label }
    }
}

/// Why a rollout was rolled back, or what was not checked before its promotion.
fn cause(rollout: &RolloutHistory) -> String {
    match (&rollout.reason, rollout.cause()) {
        (Some(reason), "") => reason.clone(),
        (Some(reason), cause) => format!("{cause} ({reason})"),
        (None, gaps) => gaps.to_owned(),
    }
}

/// During a rolling update, more pods than wanted can be ready.
fn ready_pods(pods: &PodCounts) -> String {
    let PodCounts { ready, wanted, .. } = pods;
    if ready > wanted {
        format!("{ready} pods ready, {wanted} wanted")
    } else {
        format!("{ready} of {wanted} pods ready")
    }
}

/// Whether a `message` only says what is `awaited`.
fn repeats(message: &str, awaited: &str) -> bool {
    message == awaited || message == format!("waiting for {awaited}")
}

/// A request that has no view.
#[derive(Template)]
#[template(path = "error.html")]
pub(crate) struct ErrorPage<'a> {
    pub(crate) frame: &'a PageFrame,
    pub(crate) title: &'a str,
    pub(crate) message: String,
}
