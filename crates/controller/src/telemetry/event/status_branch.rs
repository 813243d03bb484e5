//! The status branch.

use tracing::debug;

use serin_base::ids::{BranchName, CommitSha};

/// `repo` has no credentials in it.
pub(crate) fn pushed(repo: &str, branch: &BranchName, commit: &CommitSha, files: usize) {
    debug!(repo, %branch, %commit, files, "pushed the status");
}
