//! The page with the rollouts of an agent.

use askama::Template;

use crate::ui::page::links::{TextPiece, agent_path, message_pieces, rollout_path};
use crate::ui::page::{PageFrame, Paging, StateBadge, cause};
use serin_base::ids::AgentKey;
use serin_report::AgentHealth;
use serin_report::history::RolloutHistory;
use serin_report::times::span;

/// Some rollouts of an agent, newest first.
pub(crate) struct AgentPast {
    /// `None`: the agent was deleted.
    pub(crate) health: Option<AgentHealth>,
    pub(crate) rollouts: Vec<RolloutHistory>,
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
}

fn took(rollout: &RolloutHistory) -> Option<String> {
    Some(span(rollout.ended_at?.duration_since(rollout.started_at)))
}
