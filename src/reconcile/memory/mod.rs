//! State that the tasks share between their passes. It can be lost at any time.

pub(crate) mod agent_cache;
pub(crate) mod applied;
pub(crate) mod branches;
pub(crate) mod reference_index;

use std::sync::Arc;

use crate::reconcile::memory::agent_cache::AgentCache;
use crate::reconcile::memory::applied::AppliedCommits;
use crate::reconcile::memory::branches::StatusBranches;
use crate::reconcile::source::Source;

/// The contents of the status branches, and the data that is still to be written to them.
pub(super) struct StatusMemory {
    pub(super) cache: AgentCache,
    pub(super) branches: StatusBranches,
    pub(super) applied: AppliedCommits,
}

impl StatusMemory {
    pub(super) fn new(sources: &[Arc<Source>]) -> Self {
        Self {
            cache: AgentCache::default(),
            branches: StatusBranches::new(sources),
            applied: AppliedCommits::default(),
        }
    }
}
