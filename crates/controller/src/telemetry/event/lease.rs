//! Leader election.

use tracing::{info, warn};

use serin_base::ids::{CommitSha, SourceName};
use serin_base::object::ObjectKey;
use serin_cluster::ClusterError;

pub(crate) fn acquired(lease: &ObjectKey, identity: &str, transitions: u32) {
    info!(%lease, identity, transitions, "acquired the lease, this process leads");
}

pub(crate) fn held_by_other(lease: &ObjectKey, holder: &str) {
    // An identity is the name of a pod or a host, and a suffix.
    let leader = holder.rsplit_once('_').map_or(holder, |(host, _)| host);
    info!(%lease, leader, holder, "this replica is a standby and only fetches; rollouts are in the log of the leader");
}

/// Without this line, the log of a standby would look like that of a leader that ignores commits.
pub(crate) fn left_to_leader(source: &SourceName, commit: &CommitSha) {
    info!(%source, %commit, "this replica is a standby; only the leader applies this commit");
}

pub(crate) fn lost(lease: &ObjectKey, reason: &str) {
    warn!(%lease, reason, "lost the lease, standing by");
}

/// Logged once for each error.
pub(crate) fn unavailable(lease: &ObjectKey, error: &str) {
    warn!(%lease, error, "cannot acquire or renew the lease, retrying");
}

pub(crate) fn fetch_not_requested(lease: &ObjectKey, error: &ClusterError) {
    warn!(%lease, %error, "cannot forward the webhook to the leader; the leader fetches at its next poll");
}

pub(crate) fn released(lease: &ObjectKey) {
    info!(%lease, "released the lease");
}

pub(crate) fn release_failed(lease: &ObjectKey, error: &ClusterError) {
    warn!(%lease, %error, "cannot release the lease; other processes wait until it expires");
}
