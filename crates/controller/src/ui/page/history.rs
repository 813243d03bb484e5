//! The page with the releases and the rollouts of an agent.

use askama::Template;

use crate::ui::page::links::{TextPiece, agent_path, message_pieces, rollout_path};
use crate::ui::page::{PageFrame, Paging, StateBadge, cause};
use serin_base::ids::AgentKey;
use serin_base::text::without_controls;
use serin_measurement::profile::ProfileFigure;
use serin_report::AgentHealth;
use serin_report::history::RolloutHistory;
use serin_report::releases::ReleaseView;
use serin_report::times::span;

/// Some rollouts of an agent, newest first.
pub(crate) struct AgentPast {
    /// `None`: the agent was deleted.
    pub(crate) health: Option<AgentHealth>,
    pub(crate) rollouts: Vec<RolloutHistory>,
    /// Oldest first. Only the first page has them.
    pub(crate) releases: Vec<ReleaseView>,
    pub(crate) paging: Paging,
    /// What could not be read.
    pub(crate) notes: Vec<String>,
}

#[derive(Template)]
#[template(path = "history.html")]
pub(crate) struct HistoryPage<'a> {
    frame: &'a PageFrame,
    agent: &'a AgentKey,
    health: Option<StateBadge>,
    past: &'a AgentPast,
}

impl<'a> HistoryPage<'a> {
    pub(crate) fn new(frame: &'a PageFrame, agent: &'a AgentKey, past: &'a AgentPast) -> Self {
        Self { frame, agent, health: past.health.map(StateBadge::of_health), past }
    }

    /// A figure that no release has is left out.
    fn plots(&self) -> Vec<FigurePlot> {
        ProfileFigure::ALL.into_iter().filter_map(|figure| FigurePlot::new(figure, &self.past.releases)).collect()
    }
}

/// The size of the picture, and the number of bars that have room for a label.
const WIDTH: f64 = 400.0;
const HEIGHT: f64 = 85.0;
const MAX_LABELS: usize = 16;

struct FigurePlot {
    title: &'static str,
    highest: String,
    bars: Vec<FigureBar>,
}

struct FigureBar {
    release: u64,
    value: String,
    look: &'static str,
    has_label: bool,
    x: f64,
    width: f64,
    height: f64,
}

impl FigurePlot {
    fn new(figure: ProfileFigure, releases: &[ReleaseView]) -> Option<Self> {
        let measured = Vec::from_iter(releases.iter().filter_map(|release| Some((release, release.value(figure)?))));
        let highest = measured.iter().map(|(_, value)| *value).reduce(f64::max).filter(|highest| *highest > 0.0)?;
        let step = WIDTH / measured.len().max(MAX_LABELS / 2) as f64;
        let bar = |(index, (release, value)): (usize, &(&ReleaseView, f64))| {
            let is_large = release.large_changes.contains(&figure);
            FigureBar {
                release: release.release,
                value: figure.show(*value),
                look: if is_large {
                    "pause"
                } else if release.outcome.went_live() {
                    "busy"
                } else {
                    "skip"
                },
                has_label: is_large || measured.len() <= MAX_LABELS,
                x: (index as f64 + 0.15) * step,
                width: 0.7 * step,
                // A figure that has fallen to zero must stay visible.
                height: (HEIGHT * value / highest).max(3.0),
            }
        };
        let title = match figure {
            ProfileFigure::Tokens => "Tokens per case",
            ProfileFigure::Latency => "Latency per case",
            ProfileFigure::Sources => "Sources per case",
            ProfileFigure::Tools => "Cases with tools",
        };
        Some(Self { title, highest: figure.show(highest), bars: measured.iter().enumerate().map(bar).collect() })
    }
}

/// The name and the value of each figure, and whether it has changed much.
fn figures(release: &ReleaseView) -> [(&'static str, String, bool); 4] {
    ProfileFigure::ALL.map(|it| (it.name(), release.shown(it).unwrap_or_default(), release.large_changes.contains(&it)))
}

fn took(rollout: &RolloutHistory) -> Option<String> {
    Some(span(rollout.ended_at?.duration_since(rollout.started_at)))
}
