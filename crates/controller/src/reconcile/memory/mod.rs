//! State that the tasks share between their passes. It can be lost at any time.

pub(crate) mod agent_cache;
pub(crate) mod applied;
pub(crate) mod branches;
pub(crate) mod cached_status;
pub(crate) mod copies;
mod drift;
pub(crate) mod index_cache;
pub mod reference_index;
pub(crate) mod synced_tools;

use std::sync::Arc;

use jiff::Timestamp;

use crate::reconcile::memory::agent_cache::AgentCache;
use crate::reconcile::memory::applied::AppliedCommits;
use crate::reconcile::memory::branches::StatusBranches;
use crate::reconcile::sources::Source;

/// The contents of the status branches, and the data that is still to be written to them.
pub struct StatusMemory {
    pub cache: AgentCache,
    pub(super) branches: StatusBranches,
    pub(super) applied: AppliedCommits,
    pub(super) tools: synced_tools::SyncedTools,
    pub(super) drift: drift::RecentDrift,
    /// See `ClusterRecord::identity`.
    pub(super) identity: tokio::sync::OnceCell<std::collections::BTreeSet<String>>,
}

impl StatusMemory {
    pub(super) fn new(sources: &[Arc<Source>]) -> Self {
        Self {
            cache: AgentCache::default(),
            branches: StatusBranches::new(sources),
            applied: AppliedCommits::default(),
            tools: synced_tools::SyncedTools::default(),
            drift: drift::RecentDrift::default(),
            identity: tokio::sync::OnceCell::new(),
        }
    }
}

/// When a wait has begun. It begins `now` if it has not begun yet, or if the clock was set back.
fn start_of_wait(since: &mut Option<Timestamp>, now: Timestamp) -> Timestamp {
    *since.insert(since.map_or(now, |since| since.min(now)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::ids::AgentKey;

    #[test]
    fn a_deferred_write_is_due_after_its_delay_although_the_clock_was_set_back() {
        let (cache, agent) = (AgentCache::default(), AgentKey::new("shop", "bot"));
        let at = |second| Timestamp::from_second(second).unwrap();
        assert_eq!(cache.deferred_until(&agent, true, at(5_000)), Some(at(5_003)));
        assert_eq!(cache.deferred_until(&agent, true, at(1_000)), Some(at(1_003)));
        assert_eq!(cache.deferred_until(&agent, true, at(1_003)), None);
    }
}
