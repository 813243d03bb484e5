//! The commits that a wait is about, and how they relate to those in a status.

use std::sync::Arc;

use crate::cli::common::clone::UserClone;
use crate::cli::exit::Failure;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_engine::status::details::{CommitDetails, CommitProgress, ReleaseDetails};
use serin_git::Repository;

/// The questions that a [`Repository`] answers only up to a limit.
pub trait GitLog {
    /// The last fetched commit of a branch.
    fn fetched_tip(&self, branch: &BranchName) -> Result<CommitSha, Failure>;

    /// The first parents of `tip` that change a `path`, newest first. An empty path means any.
    fn commits(&self, since: Option<&CommitSha>, tip: &CommitSha, path: &str) -> Result<Vec<CommitSha>, Failure>;

    /// The files and submodules that differ between two commits.
    fn changed_files(&self, since: &CommitSha, commit: &CommitSha) -> Result<Vec<TreePath>, Failure>;
}

impl GitLog for UserClone {
    fn fetched_tip(&self, branch: &BranchName) -> Result<CommitSha, Failure> {
        self.read(&["rev-parse", &self.tracking(branch.as_str())]).map(CommitSha::new)
    }

    fn commits(&self, since: Option<&CommitSha>, tip: &CommitSha, path: &str) -> Result<Vec<CommitSha>, Failure> {
        let range = since.map_or_else(|| tip.to_string(), |since| format!("{since}..{tip}"));
        let listed =
            self.read(&["rev-list", "--first-parent", &range, "--", if path.is_empty() { "." } else { path }])?;
        Ok(listed.lines().map(CommitSha::new).collect())
    }

    fn changed_files(&self, since: &CommitSha, commit: &CommitSha) -> Result<Vec<TreePath>, Failure> {
        let listed = self.read(&["diff-tree", "-r", "--name-only", "-z", since.as_str(), commit.as_str()])?;
        Ok(listed.split_terminator('\0').map(TreePath::new).collect())
    }
}

#[derive(Clone)]
pub struct AwaitedCommits {
    pub repository: Arc<dyn Repository>,
    /// The commit before the awaited ones.
    pub base: Option<CommitSha>,
    /// The last awaited one.
    pub commit: CommitSha,
}

impl AwaitedCommits {
    /// `false` also if the clone lacks one of them.
    pub(super) async fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> bool {
        self.repository.contains(tip, commit).await == Ok(true)
    }

    /// Whether a commit is the last awaited one, or a later one.
    pub(super) async fn is_in(&self, later: Option<&CommitSha>) -> bool {
        let Some(later) = later else { return false };
        self.contains(later, &self.commit).await
    }

    pub(super) async fn is_awaited(&self, other: &CommitSha) -> bool {
        let Some(base) = &self.base else { return *other == self.commit };
        self.contains(&self.commit, other).await && !self.contains(base, other).await
    }

    /// Whether a commit is an awaited one, or a later one.
    pub(super) async fn is_after_base(&self, other: Option<&CommitSha>) -> bool {
        let Some(found) = other else { return false };
        self.is_awaited(found).await || self.is_in(other).await
    }

    /// The oldest of the `listed` commits that contains a `commit`. They are newest first.
    pub(super) async fn first_with<'a>(
        &self,
        listed: &'a [CommitDetails],
        commit: &CommitSha,
    ) -> Option<&'a CommitDetails> {
        for entry in listed.iter().rev() {
            if self.contains(&entry.commit, commit).await {
                return Some(entry);
            }
        }
        None
    }

    /// The listed commit with which the tool has first deployed the last awaited one.
    pub(super) async fn first_deployment<'a>(&self, release: &'a ReleaseDetails) -> Option<&'a CommitDetails> {
        let is_deployed = |entry: &&CommitDetails| !matches!(entry.progress, CommitProgress::Pending { .. });
        let of_paths = self.first_with(&release.commits, &self.commit).await.filter(is_deployed);
        let of_others = self.first_with(&release.other_commits, &self.commit).await;
        match (of_paths, of_others) {
            (Some(one), Some(other)) if self.contains(&one.commit, &other.commit).await => of_others,
            _ => of_paths.or(of_others),
        }
    }
}
