//! Finds other clusters that decide about the same manifests.
//!
//! Each cluster has a [`ClusterRecord`] on its status branch, which all others can read. Serin only
//! reports such a rival. Neither cluster can know which one is right, and a rollback must not wait
//! for that. A status branch, however, has only one writer, and the first one keeps it.

use std::collections::BTreeSet;

use crate::reconcile::sources::Source;
use crate::reconcile::status::StatusTarget;
use crate::reconcile::{Controller, PassError};
use crate::status_reader::read_cluster;
use crate::status_reader::read_clusters;
use crate::telemetry::event;
use serin_base::ids::CommitSha;
use serin_base::object::{Kind, ObjectKey, short_hash};
use serin_cluster::ClusterError;
use serin_manifest::Namespaces;
use serin_report::{ClusterRecord, DecidedDirectory, rival_clusters};

/// How many namespaces identify a cluster. Each costs a request.
const MAX_NAMESPACES: usize = 4;

impl Controller {
    /// The record of this cluster for the status branch.
    pub(super) fn cluster_record(&self, target: &StatusTarget<'_>, identity: &BTreeSet<String>) -> ClusterRecord {
        let sources = target.sources.iter().filter_map(|source| self.sources.get(source));
        let decides = sources.filter_map(|source| source.decided_directory()).collect();
        let record = ClusterRecord::new(&self.options.cluster_name, decides, self.clock.now());
        record.with_identity(identity.clone())
    }

    /// See [`ClusterRecord::identity`]. It is read once.
    pub(super) async fn identity(&self) -> Result<&BTreeSet<String>, PassError> {
        let read = async || {
            let mut identity = BTreeSet::new();
            let Some(installation) = &self.options.installation else { return Ok(identity) };
            let namespaces = match &self.options.namespaces {
                Namespaces::Any => vec!["kube-system"],
                only @ Namespaces::Only(_) => only.names(),
            };
            let namespaces = namespaces.into_iter().take(MAX_NAMESPACES);
            let keys = namespaces.map(|name| ObjectKey::new(Kind::NAMESPACE, "", name));
            for key in keys.chain([installation.lease.clone()]) {
                let uid = match self.cluster.get(&key).await {
                    Err(ClusterError::Forbidden { .. }) => None,
                    found => found?.and_then(|object| object.uid()),
                };
                identity.extend(uid.map(|uid| short_hash(format!("{installation} {uid}").as_bytes())));
            }
            Ok(identity)
        };
        self.status.identity.get_or_try_init(read).await
    }

    /// Refuses a status branch whose `tip` another installation has written.
    pub(super) async fn check_writer(&self, target: &StatusTarget<'_>, tip: &CommitSha) -> Result<(), PassError> {
        let identity = self.identity().await?;
        if identity.is_empty() || self.status.branches.is_at(&target.pass, tip) {
            return Ok(());
        }
        let record = read_cluster(&*target.writer.repository, tip).await?;
        if record.is_some_and(|record| record.is_of_other(identity, self.clock.now())) {
            return Err(PassError::SharedStatusBranch { branch: target.branch.clone() });
        }
        Ok(())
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
