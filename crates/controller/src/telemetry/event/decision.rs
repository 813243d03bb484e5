//! Decisions on their way to the config branch.

use tracing::{error, info, warn};

use crate::telemetry::Metrics;
use serin_base::ids::{BranchName, CommitSha, RolloutId, SourceName};
use serin_git::RepositoryError;
use serin_manifest::decision::{Decision, Outcome};

fn rollout(decision: &Decision) -> Option<&str> {
    decision.rollout.as_ref().map(RolloutId::as_str)
}

pub(crate) fn pushed(metrics: &Metrics, source: &SourceName, decision: &Decision, commit: &CommitSha) {
    metrics.sync.published(source, "published");
    let (agent, rollout) = (&decision.agent, rollout(decision));
    match decision.outcome {
        Outcome::Promoted => info!(%source, %agent, rollout, %commit, "pushed the promotion"),
        Outcome::RolledBack(_) | Outcome::Reverted(_) => {
            info!(%source, %agent, rollout, %commit, "pushed the rollback");
        }
        Outcome::Triggered(_) => info!(%source, %agent, candidate = decision.title, %commit, "pushed a new candidate"),
        Outcome::FollowsBase => info!(%source, %agent, %commit, "removed a patch that hid the base"),
        Outcome::Settled => info!(%source, %agent, %commit, "removed a candidate that equals the spec"),
    }
}

/// The branch is not at `expected` any more.
pub(crate) fn branch_moved(metrics: &Metrics, source: &SourceName, branch: &BranchName, expected: &CommitSha) {
    metrics.sync.published(source, "raced");
    info!(%source, %branch, %expected, "the branch has new commits, deciding again");
}

/// The git server rejected the push, for example by a hook or a protected branch.
pub(crate) fn push_rejected(metrics: &Metrics, source: &SourceName, branch: &BranchName, reason: &str) {
    metrics.sync.published(source, "refused");
    error!(%source, %branch, reason, "push rejected by the git server, retrying");
}

/// Only counted: the failed reconcile is logged.
pub(crate) fn push_failed(metrics: &Metrics, source: &SourceName, error: &RepositoryError) {
    metrics.sync.published(source, error.kind());
}

/// The manifest cannot be edited automatically. Logged once for each commit.
pub(crate) fn blocked(decision: &Decision, reason: &str) {
    let (Decision { agent, outcome, .. }, rollout) = (decision, rollout(decision));
    error!(%agent, rollout, outcome = outcome.as_str(), reason, "the decision is blocked, and needs a person");
}

/// The decision itself is committed.
pub(crate) fn not_annotated(decision: &Decision, reason: &str) {
    let (Decision { agent, .. }, rollout) = (decision, rollout(decision));
    warn!(%agent, rollout, reason, "cannot add an annotation about the decision to the manifest");
}

/// The manifest has changed since the decision.
pub(crate) fn dropped(decision: &Decision, reason: &str) {
    let (Decision { agent, outcome, .. }, rollout) = (decision, rollout(decision));
    info!(%agent, rollout, outcome = outcome.as_str(), reason, "not committed, because the manifest has changed");
}
