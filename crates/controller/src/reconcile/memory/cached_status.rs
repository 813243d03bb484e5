//! The last status of an agent, compressed to save memory.

use std::sync::Arc;

use serin_api::conditions::ConditionType;
use serin_base::ids::{AgentKey, CommitSha};
use serin_base::packed::PackedValue;
use serin_report::status::AgentStatus;
use serin_report::status_branch::DashboardRank;

/// A compressed [`AgentStatus`], with uncompressed copies of the frequently read fields.
#[derive(PartialEq, Eq)]
pub(crate) struct CachedStatus {
    pub(crate) agent: AgentKey,
    pub(super) config_commit: Option<CommitSha>,
    /// Whether it says that the manifest is not applied.
    pub(super) shows_sync_problem: bool,
    /// See [`AgentStatus::shows_failure`].
    pub(super) shows_failure: bool,
    pub(super) rank: DashboardRank,
    whole: PackedValue<AgentStatus>,
}

impl CachedStatus {
    /// Shared, so that a commit of all statuses needs no copy of them.
    pub(crate) fn new(status: &AgentStatus) -> Arc<Self> {
        let synced = ConditionType::Synced.to_string();
        Arc::new(Self {
            agent: status.agent.clone(),
            config_commit: status.config_commit.clone(),
            shows_sync_problem: status.conditions.iter().any(|condition| condition.kind == synced),
            shows_failure: status.shows_failure(),
            rank: DashboardRank::of(status),
            whole: PackedValue::new(status),
        })
    }

    pub(crate) fn unpack(&self) -> AgentStatus {
        self.whole.unpack()
    }
}
