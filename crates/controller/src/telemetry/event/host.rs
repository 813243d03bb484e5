//! Pull requests, commit statuses and notifications.

use tracing::{debug, info, warn};

use crate::telemetry::Metrics;
use serin_base::ids::{AgentKey, BranchName, CommitSha, SourceName};
use serin_manifest::decision::Decision;

pub(crate) fn push_refused(metrics: &Metrics, source: &SourceName, branch: &BranchName, reason: &str) {
    metrics.sync.published(source, "refused");
    info!(%source, %branch, reason, "push rejected by the git server, opening pull requests");
}

pub(crate) fn opened(metrics: &Metrics, source: &SourceName, decision: &Decision, url: &str) {
    metrics.sync.published(source, "proposed");
    info!(%source, agent = %decision.agent, outcome = decision.outcome.as_str(), url, "opened a pull request");
}

pub(crate) fn merged(metrics: &Metrics, source: &SourceName, decision: &Decision, url: &str) {
    metrics.sync.published(source, "merged");
    info!(%source, agent = %decision.agent, outcome = decision.outcome.as_str(), url, "merged a pull request");
}

pub(crate) fn closed(source: &SourceName, agent: &AgentKey, url: &str) {
    info!(%source, %agent, url, "closed an obsolete pull request");
}

pub(crate) fn abort_not_signed(source: &SourceName, url: &str) {
    warn!(%source, url, "ignoring a request to abort, because no allowed key has signed a commit that names the rollout");
}

pub(crate) fn not_shown(source: &SourceName, commit: &CommitSha, reason: &str) {
    warn!(%source, %commit, reason, "the git host refuses the status or the comment of a commit");
}

/// The failed reconcile is logged.
pub(crate) fn notified(metrics: &Metrics, recipient: &str, id: &str, is_delivered: bool) {
    metrics.problems.notified(recipient, if is_delivered { "delivered" } else { "failed" });
    debug!(recipient, id, is_delivered, "sent a notification");
}

pub(crate) fn notification_dropped(metrics: &Metrics, recipient: &str, id: &str) {
    metrics.problems.notified(recipient, "dropped");
    warn!(recipient, id, "dropped a notification, because too many wait");
}
