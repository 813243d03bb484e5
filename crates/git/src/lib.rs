//! Git repositories: reads the files of commits, and pushes new commits.
//!
//! [`Repository`] has three implementations: [`mirror`] of a remote, [`checkout`] of a clone on
//! this machine, and [`simulated`]. The git program fetches and pushes; git2 reads files and
//! creates commits. Only this crate names git2.
//!
//! `signature` and `remote` decide whose commits are applied.
//!
//! [`host`] has the APIs and the webhooks of git hosts.

#![cfg_attr(test, expect(clippy::disallowed_methods, reason = "tests read the git objects that they have written"))]

pub mod host;

mod access;
mod address;
mod change_search;
pub mod checkout;
mod command;
mod commit;
mod difference;
mod directories;
mod earlier_versions;
mod environment;
mod error;
mod failure;
mod format;
mod ignore_file;
mod ignored_paths;
mod last_change;
mod listing;
mod local;
mod merge;
pub mod mirror;
mod objects;
mod proposal;
mod remote;
mod revision;
mod signature;
pub mod simulated;
pub mod working_tree;

pub use access::{Access, Proxy, Secret, SecretLocation, TokenScheme};
pub use address::RepoAddress;
pub use address::{Protocol, is_same_repository};
pub use change_search::SearchEnd;
pub use command::NetworkLimits;
pub use command::{ChildFailure, run as run_limited};
pub use commit::trailer_of;
pub use error::RepositoryError;
pub use ignore_file::IgnoreFiles;
pub use merge::merge_file;
pub use proposal::TokenIssuer;
pub use proposal::{Proposal, ProposedCommit};
pub use revision::{Revision, Snapshot};

use std::collections::BTreeMap;
use std::slice::from_ref;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::BoxStream;
use jiff::Timestamp;

use serin_base::commit::CommitInfo;
use serin_base::ids::{BlobId, BranchName, CommitSha, TreePath};

/// The author and committer of a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Author {
    pub name: String,
    /// E-mail address.
    pub email: String,
}

/// A commit to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewCommit {
    /// The message with its trailers.
    pub message: String,
    /// Author and committer.
    pub author: Author,
    /// The time of the commit.
    pub at: Timestamp,
    /// The new contents of files. `None` deletes the file.
    pub edits: BTreeMap<TreePath, Option<Vec<u8>>>,
}

/// Commits to push to a branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    pub branch: BranchName,
    /// The tip that the branch must have, and the parent of the first commit. `None`: the branch
    /// must not exist, and the first commit has no parent.
    pub expected_tip: Option<CommitSha>,
    /// The commits, oldest first. At least one.
    pub commits: Vec<NewCommit>,
}

/// The outcome of a [`Publication`]. None of them is an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishOutcome {
    /// The commits are on the branch. Their ids, oldest first.
    Published(Vec<CommitSha>),
    /// The branch does not have the expected tip. Nothing was pushed.
    RemoteMoved {
        /// The tip of the branch, if known.
        found: Option<CommitSha>,
    },
    /// The server refused the push: a protected branch, a hook or a missing permission.
    Refused {
        /// The message of the server.
        why: String,
    },
}

/// One version of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileVersion {
    /// Its contents.
    pub blob: BlobId,
    /// The parent of the commit that wrote it. `None`: the first commit has no parent.
    pub parent: Option<CommitSha>,
}

/// The commit that has last changed a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastChange {
    pub commit: CommitSha,
    /// Its parent. `None`: the first commit has no parent.
    pub parent: Option<CommitSha>,
    /// The other parents of a merge. The files differ from each of them.
    pub merged: Vec<CommitSha>,
}

impl LastChange {
    pub fn new(commit: CommitSha, parents: impl IntoIterator<Item = CommitSha>) -> Self {
        let mut parents = parents.into_iter();
        Self { commit, parent: parents.next(), merged: parents.collect() }
    }

    pub fn parents(&self) -> impl Iterator<Item = &CommitSha> {
        self.parent.iter().chain(&self.merged)
    }
}

/// The versions of files, newest first.
pub type FileVersions = BTreeMap<TreePath, Vec<FileVersion>>;

/// A search in the changes of a file usually ends at the first or the second one.
const MAX_CHANGES: usize = 1_000;

/// A git repository, of which one revision is followed.
#[async_trait]
pub trait Repository: Send + Sync + 'static {
    /// How many changes of a file a search reads.
    fn max_changes(&self) -> usize {
        MAX_CHANGES
    }

    /// The address without credentials.
    fn address(&self) -> String;

    /// Fetches the followed revision, and returns its commit. Takes one round trip if nothing has
    /// changed.
    async fn fetch(&self) -> Result<CommitSha, RepositoryError>;

    /// The tip of a branch. Fetches the branch, unless it is the followed one. `None`: branch not
    /// found.
    async fn fetch_branch(&self, branch: &BranchName) -> Result<Option<CommitSha>, RepositoryError>;

    /// Checks the signature of a followed commit, if signatures are required.
    ///
    /// # Errors
    /// [`RepositoryError::Unsigned`] if no allowed key has signed it.
    async fn verify(&self, _commit: &CommitSha) -> Result<(), RepositoryError> {
        Ok(())
    }

    /// The branches whose names begin with `prefix`, which ends at a slash. A remote may return
    /// only the last fifty.
    async fn list_branches(&self, prefix: &str) -> Result<Vec<BranchName>, RepositoryError>;

    /// The file at a path of a commit. `None`: there is none.
    async fn blob_at(&self, commit: &CommitSha, path: &TreePath) -> Result<Option<BlobId>, RepositoryError>;

    /// The target of a symbolic link that a snapshot has skipped.
    #[doc(hidden)]
    async fn link_target(&self, commit: &CommitSha, link: &TreePath) -> Result<Option<String>, RepositoryError> {
        committed_link_target(self, commit, link).await
    }

    /// The regular files below the directory `root` at `commit`. An empty `root` means all files.
    /// There are none if only earlier commits have the directory.
    async fn snapshot(&self, commit: &CommitSha, root: &TreePath) -> Result<Snapshot, RepositoryError>;

    /// Like [`Self::snapshot`], with only the files whose names end in one of `endings`, which are
    /// in lower case. Saves memory in repositories with many other files.
    ///
    /// # Errors
    /// As [`Self::snapshot`].
    async fn snapshot_of(
        &self,
        commit: &CommitSha,
        root: &TreePath,
        endings: &'static [&'static str],
    ) -> Result<Snapshot, RepositoryError> {
        let mut snapshot = self.snapshot(commit, root).await?;
        snapshot.files = snapshot.files.into_iter().filter(|(path, _)| has_ending(path.as_str(), endings)).collect();
        Ok(snapshot)
    }

    /// The contents of blobs, in the order of `blobs`. `None`: larger than `limit` bytes.
    async fn read(&self, blobs: &[BlobId], limit: u64) -> Result<Vec<Option<Arc<[u8]>>>, RepositoryError>;

    /// The versions that the files at `paths` had up to `commit` since they were last created. A
    /// path is missing in the answer if it was a directory, or if its history is too long or not
    /// complete.
    async fn earlier_versions(&self, commit: &CommitSha, paths: &[TreePath]) -> Result<FileVersions, RepositoryError>;

    /// The last commit up to `commit` that has changed one of the files or directories at `paths`.
    /// A merge counts only if they differ from all of its parents. `None`: it is before the `end`,
    /// or a shallow repository lacks it.
    async fn last_change_in(
        &self,
        commit: &CommitSha,
        paths: &[TreePath],
        end: SearchEnd,
    ) -> Result<Option<LastChange>, RepositoryError>;

    /// The last change of one path among the recent commits.
    async fn last_change(&self, commit: &CommitSha, path: &TreePath) -> Result<Option<LastChange>, RepositoryError> {
        self.last_change_in(commit, from_ref(path), SearchEnd::Recent).await
    }

    /// The last change of one path after `since`, or an older one. For a merge, its `parent`
    /// contains `since` if one does.
    async fn last_change_since(
        &self,
        commit: &CommitSha,
        path: &TreePath,
        since: &CommitSha,
    ) -> Result<Option<LastChange>, RepositoryError> {
        let mut found = self.last_change_in(commit, from_ref(path), SearchEnd::Since(since.clone())).await?;
        if let Some(LastChange { parent: Some(parent), merged, .. }) = &mut found {
            for other in merged {
                if !self.contains(parent, since).await? && self.contains(other, since).await? {
                    std::mem::swap(parent, other);
                }
            }
        }
        Ok(found)
    }

    /// Fetches the commits that a shallow repository lacks.
    #[doc(hidden)]
    async fn fetch_history(&self) -> Result<(), RepositoryError> {
        Ok(())
    }

    /// The files and directories that the commits after `since` have changed, up to `commit`.
    /// `None`: there are too many, or `commit` does not contain `since`.
    #[doc(hidden)]
    async fn paths_changed_since(&self, _commit: &CommitSha, _since: &CommitSha) -> Option<Vec<TreePath>> {
        None
    }

    /// The value of a trailer in the message of a commit. If the message does not have it and the
    /// commit is by `author`, the message of its first parent counts, and so on.
    async fn trailer(
        &self,
        commit: &CommitSha,
        name: &'static str,
        author: &str,
    ) -> Result<Option<String>, RepositoryError>;

    /// Subject, author and time of a commit. `None`: commit not found.
    async fn commit_info(&self, _commit: &CommitSha) -> Result<Option<CommitInfo>, RepositoryError> {
        Ok(None)
    }

    /// The message of a commit, and for a merge also those of the merged tips.
    #[doc(hidden)]
    async fn commit_messages(&self, commit: &CommitSha) -> Result<Vec<String>, RepositoryError> {
        Ok(Vec::from_iter(self.commit_info(commit).await?.map(|info| info.subject)))
    }

    /// The fetched object whose hash begins with `prefix`, if there is exactly one.
    #[doc(hidden)]
    async fn expand_hash(&self, _prefix: &str) -> Result<Option<CommitSha>, RepositoryError> {
        Ok(None)
    }

    /// Whether `commit` is `tip` or an ancestor of it. `false` if one of them is unknown.
    async fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> Result<bool, RepositoryError>;

    /// Pushes commits to a branch if it has the expected tip. Never merges, never forces.
    ///
    /// After an error other than [`RepositoryError::Commit`], the push may have arrived. The next
    /// fetch shows it.
    async fn publish(&self, publication: &Publication) -> Result<PublishOutcome, RepositoryError>;

    /// Fetches the branch of a pull request, and reads its last commit. `None`: branch not found.
    async fn read_proposal(&self, _branch: &BranchName) -> Result<Option<ProposedCommit>, RepositoryError> {
        Ok(None)
    }

    /// Replaces the branch of a pull request, if it has the expected tip.
    async fn propose(&self, _proposal: &Proposal) -> Result<PublishOutcome, RepositoryError> {
        Ok(PublishOutcome::Refused { why: "the repository is read-only".to_owned() })
    }

    /// Deletes the branch of a pull request, if it is at `tip`. Returns whether it has.
    async fn delete_proposal(&self, _branch: &BranchName, _tip: &CommitSha) -> Result<bool, RepositoryError> {
        Ok(false)
    }

    /// Yields when the followed revision may have moved. Only a repository on this machine notices
    /// that. Never ends.
    fn changes(&self) -> BoxStream<'static, ()>;
}

async fn committed_link_target(
    repository: &(impl Repository + ?Sized),
    commit: &CommitSha,
    link: &TreePath,
) -> Result<Option<String>, RepositoryError> {
    let blob = repository.blob_at(commit, link).await?;
    let target = repository.read(blob.as_slice(), listing::MAX_LINK_LENGTH as u64).await?.pop().flatten();
    Ok(target.and_then(|target| String::from_utf8(target.to_vec()).ok()))
}

fn has_ending(name: &str, endings: &[&str]) -> bool {
    let name = name.to_ascii_lowercase();
    endings.iter().any(|ending| name.ends_with(ending))
}

/// Whether git accepts a full reference name, such as `refs/heads/main`.
pub fn is_ref_name(name: &str) -> bool {
    git2::Reference::is_valid_name(name)
}
