//! What the passes over agents keep for the next ones.

use std::sync::Arc;

use crate::clock::Clock;
use crate::cluster::ClusterReader;
use crate::ids::AgentKey;
use crate::measure::MetricSource;
use crate::telemetry::Metrics;

use super::credential_digests::CredentialDigests;
use super::measurements::Measurements;
use super::reference_index::ReferenceIndex;
use super::refused_writes::RefusedWrites;
use super::signing_keys::SigningKeys;

/// The state of [`Task::Agent`](crate::reconcile::Task::Agent). Other tasks see only what wakes an
/// agent.
pub(crate) struct AgentMemory {
    pub(crate) reference_index: ReferenceIndex,
    pub(crate) measurements: Arc<Measurements>,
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
            reference_index: ReferenceIndex::default(),
            measurements: Arc::new(Measurements::new(metric_source, cluster, clock, metrics)),
            credential_digests: CredentialDigests::default(),
            refused_writes: RefusedWrites::default(),
            signing_keys: SigningKeys::default(),
        }
    }

    /// Forgets a deleted agent.
    pub(super) fn forget(&self, agent: &AgentKey) {
        self.reference_index.remove(agent);
        self.measurements.forget(agent);
        self.refused_writes.forget(agent);
    }

    /// Forgets everything that another leader may have changed.
    pub(crate) fn start_over(&self) {
        self.reference_index.clear();
        self.measurements.clear();
        self.refused_writes.clear();
    }
}
