//! Pushes by people and other tools.

use std::collections::BTreeMap;

use super::remote::SimulatedRemote;
use crate::{Author, NewCommit};
use serin_base::ids::{BranchName, CommitSha, TreePath};

/// A person who pushes to the simulated remote. These pushes always succeed.
#[derive(Clone, Debug)]
pub struct SimulatedPerson {
    pub(super) remote: SimulatedRemote,
    pub(super) author: Author,
}

/// Why a commit cannot be reverted.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum RevertError {
    /// The branch does not exist.
    #[error("branch \"{branch}\" not found")]
    NoBranch { branch: BranchName },
    /// The commit does not exist.
    #[error("commit {commit} not found")]
    NoCommit { commit: CommitSha },
    /// A later commit changed the same file.
    #[error("{path} has changed since commit {commit}")]
    Conflict {
        /// The file.
        path: TreePath,
        /// The commit to revert.
        commit: CommitSha,
    },
}

impl SimulatedPerson {
    /// Pushes a commit with new contents of files. `None` deletes a file. Creates the branch if
    /// necessary.
    pub fn commit(
        &self,
        branch: &BranchName,
        edits: BTreeMap<TreePath, Option<Vec<u8>>>,
        message: impl Into<String>,
    ) -> CommitSha {
        let message = message.into();
        self.remote.push(|history| {
            let at = history.next_time();
            let new = NewCommit { message, author: self.author.clone(), at, edits };
            let sha = history.add(history.tip(branch).as_ref(), &new);
            history.move_branch(branch, &sha);
            sha
        })
    }

    /// Pushes a commit that writes one file.
    pub fn write(&self, branch: &BranchName, path: &str, text: &str) -> CommitSha {
        let edits = BTreeMap::from([(TreePath::new(path), Some(text.as_bytes().to_vec()))]);
        self.commit(branch, edits, format!("write {path}"))
    }

    /// Pushes the revert of a commit.
    ///
    /// # Errors
    /// If the branch or the commit does not exist, or a later commit changed the same file. Git may
    /// be able to merge such a file.
    pub fn revert(&self, branch: &BranchName, commit: &CommitSha) -> Result<CommitSha, RevertError> {
        self.remote.push(|history| {
            let tip = history.tip(branch).ok_or_else(|| RevertError::NoBranch { branch: branch.clone() })?;
            let no_commit = || RevertError::NoCommit { commit: commit.clone() };
            let after = history.commit(commit).ok_or_else(no_commit)?;
            let now = history.commit(&tip).ok_or_else(no_commit)?;
            let before = after.logged.parent.as_ref().and_then(|parent| history.commit(parent));
            let before = before.map(|commit| commit.tree.clone()).unwrap_or_default();
            let mut edits = BTreeMap::new();
            for path in before.keys().chain(after.tree.keys()) {
                if before.get(path) == after.tree.get(path) {
                    continue;
                }
                if now.tree.get(path) != after.tree.get(path) {
                    return Err(RevertError::Conflict { path: path.clone(), commit: commit.clone() });
                }
                let contents = before.get(path).and_then(|blob| history.blob(blob)).map(|bytes| bytes.to_vec());
                edits.insert(path.clone(), contents);
            }
            let subject = after.logged.subject();
            let message = format!("Revert \"{subject}\"\n\nThis reverts commit {commit}.\n");
            let new = NewCommit { message, author: self.author.clone(), at: history.next_time(), edits };
            let sha = history.add(Some(&tip), &new);
            history.move_branch(branch, &sha);
            Ok(sha)
        })
    }

    /// Pushes a merge of two commits. The `edits` apply to the `first` one.
    pub fn merge(
        &self,
        branch: &BranchName,
        first: &CommitSha,
        second: &CommitSha,
        edits: BTreeMap<TreePath, Option<Vec<u8>>>,
    ) -> CommitSha {
        self.remote.push(|history| {
            let message = format!("Merge commit '{}'", second.short());
            let new = NewCommit { message, author: self.author.clone(), at: history.next_time(), edits };
            let sha = history.add_merge(Some(first), Some(second), &new);
            history.move_branch(branch, &sha);
            sha
        })
    }

    /// Moves a branch to any commit.
    pub fn force_push(&self, branch: &BranchName, to: &CommitSha) {
        self.remote.push(|history| history.move_branch(branch, to));
    }

    /// Deletes a branch.
    pub fn delete_branch(&self, branch: &BranchName) {
        self.remote.push(|history| history.delete_branch(branch));
    }

    /// Creates or moves a tag.
    pub fn tag(&self, tag: &str, to: &CommitSha) {
        self.remote.push(|history| history.set_tag(tag, to));
    }
}
