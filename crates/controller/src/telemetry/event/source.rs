//! From a repository to the cluster: fetched commits, loaded manifests, applied objects.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tracing::{debug, error, info, warn};

use crate::telemetry::{Metrics, SyncVerb};
use serin_api::duration::render_duration;
use serin_base::chain::Chain;
use serin_base::ids::{ClusterName, CommitSha, SourceName};
use serin_base::object::ObjectKey;
use serin_cluster::ClusterError;
use serin_git::RepositoryError;
use serin_manifest::{Desired, Diagnostic};
use serin_report::SourceStatus;

/// How many objects one log line names.
const MAX_NAMES: usize = 10;

/// `before` is `None` for the first fetch of this process.
pub(crate) fn fetched(
    metrics: &Metrics,
    source: &SourceName,
    commit: &CommitSha,
    before: Option<&CommitSha>,
    took: Duration,
    now: Timestamp,
) {
    let is_new = before != Some(commit);
    metrics.sync.fetched(source, if is_new { "changed" } else { "unchanged" }, took);
    metrics.sync.set_last_success(source, now.as_second());
    match before {
        None => info!(%source, %commit, "fetched the repository"),
        Some(before) if is_new => info!(%source, %commit, %before, "fetched a new commit"),
        Some(_) => debug!(%source, %commit, seconds = took.as_secs_f64(), "no new commit"),
    }
}

/// Only counted: the failed reconcile is logged.
pub(crate) fn fetch_failed(metrics: &Metrics, source: &SourceName, error: &RepositoryError, took: Duration) {
    metrics.sync.fetched(source, error.kind(), took);
}

/// The first successful fetch after a failed one.
pub(crate) fn fetch_recovered(source: &SourceName, failing_since: Timestamp) {
    info!(%source, %failing_since, "the repository can be fetched again");
}

/// The server returned a commit from before `pushed`, the last push of Serin. Logged once.
pub(crate) fn older_commit_ignored(source: &SourceName, commit: &CommitSha, pushed: &CommitSha, wait: SignedDuration) {
    let wait = render_duration(wait);
    info!(
        %source, %commit, %pushed,
        "the branch is at an older commit than the last push of Serin; if that is a force push, it takes effect {wait} \
         after the push"
    );
}

/// Objects from invalid manifests are not applied. Logs only diagnostics that the commit loaded
/// `before` did not have.
pub(crate) fn manifests_loaded(
    metrics: &Metrics,
    source: &SourceName,
    commit: &CommitSha,
    desired: &Desired,
    before: Option<&Desired>,
) {
    let (valid, invalid) = (desired.objects.len(), desired.invalid.len());
    metrics.sync.set_objects(source, "valid", valid);
    metrics.sync.set_objects(source, "invalid", invalid);
    info!(%source, %commit, valid, invalid, "loaded manifests");
    // They are sorted.
    let is_new =
        |diagnostic: &&Diagnostic| before.is_none_or(|before| before.diagnostics.binary_search(diagnostic).is_err());
    for diagnostic in desired.diagnostics.iter().filter(is_new) {
        let hint = diagnostic.hint.as_deref();
        if diagnostic.is_foreign() {
            warn!(%source, %commit, %diagnostic, hint, "ignoring a document that is not a Kubernetes object");
        } else if diagnostic.is_error() {
            warn!(%source, %commit, %diagnostic, hint, "skipping invalid manifest; the live object is left unchanged");
        } else {
            warn!(%source, %commit, %diagnostic, hint, "manifest has a warning");
        }
    }
}

pub(crate) fn applied(metrics: &Metrics, source: &SourceName, object: &ObjectKey, verb: SyncVerb, commit: &CommitSha) {
    metrics.sync.wrote(source, verb, "ok");
    info!(%source, %object, %commit, "{}d", verb.as_str());
}

pub(crate) fn apply_failed(
    metrics: &Metrics,
    source: &SourceName,
    object: &ObjectKey,
    verb: SyncVerb,
    error: &ClusterError,
) {
    metrics.sync.wrote(source, verb, error.kind());
    let verb = verb.as_str();
    match error {
        ClusterError::Conflict { .. } | ClusterError::TooManyRequests { .. } => {
            debug!(%source, %object, %error, "{verb} failed, retrying");
        }
        ClusterError::Unavailable { .. } => warn!(%source, %object, %error, "{verb} failed, retrying"),
        _ => error!(%source, %object, %error, "{verb} failed"),
    }
}

/// A policy warns of an object, or only the API server can evaluate it.
pub(crate) fn policy_note(source: &SourceName, object: &ObjectKey, note: &str) {
    warn!(%source, %object, "{note}");
}

/// Logged once, until the reason changes.
pub(crate) fn not_owned(source: &SourceName, object: &ObjectKey, reason: &str) {
    warn!(%source, %object, reason, "not applied: the object is refused, or does not belong to this source");
}

/// Logged once, until the reason changes.
pub(crate) fn pack_in_use(source: &SourceName, object: &ObjectKey, reason: &str) {
    warn!(%source, %object, reason, "not applied: agents use this version of the PromptPack");
}

/// Logged once, until the reason changes.
pub(crate) fn not_pruned(source: &SourceName, object: &ObjectKey, reason: &str) {
    info!(%source, %object, reason, "not pruned, although git does not contain the object any more");
}

pub(crate) fn skipped_changed(source: &SourceName, commit: &CommitSha, change: &str) {
    warn!(%source, commit = commit.short(), change, "a skipped object has changed");
}

/// Nothing is pruned until the next full sync.
pub(crate) fn history_unread(source: &SourceName, error: &RepositoryError) {
    warn!(%source, error = %Chain(error), "cannot read the earlier versions of an unreadable file; not pruning");
}

/// The next rollout of a followed Deployment tries again.
pub(crate) fn history_not_fetched(source: &SourceName, error: &RepositoryError) {
    warn!(%source, error = %Chain(error), "cannot fetch the history of the branch");
}

/// The commit would delete too many objects.
pub(crate) fn prune_stopped(source: &SourceName, commit: &CommitSha, reason: &str) {
    warn!(%source, %commit, reason, "not pruning");
}

/// Logged once, until the clusters change.
pub(crate) fn rivals_found(source: &SourceName, rivals: &[ClusterName]) {
    if let Some((problem, hint)) = SourceStatus::rivalry(rivals) {
        warn!(%source, hint, "{problem}");
    }
}

/// `serin status` shows an old state of the sources.
pub(crate) fn state_not_published(error: &str) {
    warn!(error, "cannot publish the state of the sources for `serin status`, retrying");
}

/// The settings do not contain `source` any more. Logged once, until its objects change.
pub(crate) fn orphaned(source: &str, objects: &BTreeSet<ObjectKey>) {
    let mut names: Vec<String> = objects.iter().take(MAX_NAMES).map(ToString::to_string).collect();
    if objects.len() > MAX_NAMES {
        names.push("...".to_owned());
    }
    let (count, names) = (objects.len(), names.join(", "));
    info!(source, count, objects = names, "source not found in the settings; its objects are left unchanged");
}
