//! Finds other clusters that decide about the same manifests.
//!
//! Each cluster has a [`ClusterRecord`] on its status branch, which all others can read. Serin only
//! reports such a rival. Neither cluster can know which one is right, and a rollback must not wait
//! for that.

use crate::reconcile::sources::Source;
use crate::reconcile::status::StatusTarget;
use crate::reconcile::{Controller, PassError};
use crate::status_reader::read_clusters;
use crate::telemetry::event;
use serin_report::{ClusterRecord, DecidedDirectory, rival_clusters};

impl Controller {
    /// The record of this cluster for the status branch.
    pub(super) fn cluster_record(&self, target: &StatusTarget<'_>) -> ClusterRecord {
        let sources = target.sources.iter().filter_map(|source| self.sources.get(source));
        let decides = sources.filter_map(|source| source.decided_directory()).collect();
        ClusterRecord::new(&self.options.cluster_name, decides, self.clock.now())
    }

    /// Finds the other clusters that decide about manifests of these sources.
    pub(super) async fn find_rivals(&self, target: &StatusTarget<'_>) -> Result<(), PassError> {
        let sources = target.sources.iter().filter_map(|source| self.sources.get(source));
        let deciding: Vec<(&Source, DecidedDirectory)> =
            sources.filter_map(|source| Some((&**source, source.decided_directory()?))).collect();
        let now = self.clock.now();
        if deciding.is_empty() || !self.status.branches.must_find_rivals(&target.pass, now) {
            return Ok(());
        }
        let records = read_clusters(&*target.writer.repository).await?;
        for (source, directory) in deciding {
            let rivals = rival_clusters(&self.options.cluster_name, &directory, &records, now);
            let is_news = *source.rivals.lock() != rivals;
            if is_news && !rivals.is_empty() {
                event::source::rivals_found(&source.options.name, &rivals);
            }
            *source.rivals.lock() = rivals;
        }
        self.status.branches.found_rivals(&target.pass, now);
        Ok(())
    }
}
