//! Finds other clusters that decide about the same manifests.
//!
//! Each cluster has a [`ClusterRecord`] on its status branch, which all others can read. Serin only
//! reports such a rival. Neither cluster can know which one is right, and a rollback must not wait
//! for that.

use crate::git::{Repository, RepositoryError};
use crate::ids::TreePath;
use crate::reconcile::sources::Source;
use crate::reconcile::status::StatusTarget;
use crate::reconcile::{Controller, PassError};
use crate::report::{ClusterRecord, DecidedDirectory, rival_clusters};
use crate::status_branch::{CLUSTER, DEFAULT_PREFIX, parse};
use crate::telemetry::event;

/// Serin writes no larger records.
const MAX_BYTES: u64 = 1 << 20;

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

/// The records on all status branches with the default prefix.
pub(crate) async fn read_clusters(repository: &dyn Repository) -> Result<Vec<ClusterRecord>, RepositoryError> {
    let mut records = Vec::new();
    for branch in repository.list_branches(DEFAULT_PREFIX).await? {
        let Some(tip) = repository.fetch_branch(&branch).await? else { continue };
        let Some(file) = repository.blob_at(&tip, &TreePath::new(CLUSTER)).await? else { continue };
        let contents = repository.read(&[file], MAX_BYTES).await?.into_iter().flatten().next();
        // A later version of Serin may have written it.
        records.extend(contents.and_then(|contents| parse(&contents).ok()));
    }
    Ok(records)
}
