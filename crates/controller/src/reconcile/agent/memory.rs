//! The state that a pass over an agent keeps for later passes.

use std::sync::Arc;

use super::clock_jumps::ClockJumps;
use super::credential_digests::CredentialDigests;
use super::measurements::Measurements;
use super::own_writes::OwnWrites;
use super::refused_writes::RefusedWrites;
use super::signing_keys::SigningKeys;
use super::upcoming::UpcomingMeasurements;
use crate::reconcile::follow::app::WorkloadIndex;
use crate::reconcile::follow::memory::FollowMemory;
use crate::reconcile::memory::index_cache::IndexCache;
use crate::telemetry::Metrics;
use serin_api::neighbours::NeighbourIndex;
use serin_base::ids::AgentKey;
use serin_cluster::ClusterReader;
use serin_io::clock::Clock;
use serin_measure::source::MetricSource;

/// The state of [`Task::Agent`](crate::reconcile::Task::Agent).
pub(crate) struct AgentMemory {
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) upcoming: UpcomingMeasurements,
    pub(crate) own_writes: OwnWrites,
    pub(crate) followed: FollowMemory,
    pub(crate) neighbours: IndexCache<NeighbourIndex>,
    pub(crate) workloads: IndexCache<WorkloadIndex>,
    pub(super) clock_jumps: ClockJumps,
    pub(super) credential_digests: CredentialDigests,
    pub(super) refused_writes: RefusedWrites,
    pub(super) signing_keys: SigningKeys,
}

impl AgentMemory {
    pub(crate) fn new(
        metric_source: Arc<dyn MetricSource>,
        cluster: Arc<dyn ClusterReader>,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
    ) -> Self {
        Self {
            measurements: Arc::new(Measurements::new(metric_source, cluster, clock, metrics)),
            upcoming: UpcomingMeasurements::default(),
            own_writes: OwnWrites::default(),
            followed: FollowMemory::default(),
            neighbours: IndexCache::default(),
            workloads: IndexCache::default(),
            clock_jumps: ClockJumps::default(),
            credential_digests: CredentialDigests::default(),
            refused_writes: RefusedWrites::default(),
            signing_keys: SigningKeys::default(),
        }
    }

    /// Forgets a deleted agent.
    pub(super) fn forget(&self, agent: &AgentKey) {
        self.measurements.forget(agent);
        self.refused_writes.forget(agent);
        self.followed.forget(agent);
        self.clock_jumps.forget(agent);
    }

    /// Forgets everything that another leader may have changed.
    pub(crate) fn start_over(&self) {
        self.measurements.clear();
        self.upcoming.clear();
        self.refused_writes.clear();
        self.clock_jumps.clear();
    }
}
