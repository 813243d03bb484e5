//! Revisions of a repository, and the files of a commit, as plain data.

use std::collections::BTreeMap;
use std::fmt;

use imbl::OrdMap;

use serin_base::commit::SkippedEntry;
use serin_base::ids::{BlobId, BranchName, CommitSha, TreePath};

/// The revision that a source follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Revision {
    /// A branch. Decisions can be committed to branches only.
    Branch(BranchName),
    /// A tag, by its short name.
    Tag(String),
    /// One commit.
    Commit(CommitSha),
}

impl Revision {
    /// The full name of the ref, such as `refs/heads/main`. `None`: a commit has no ref.
    pub(super) fn ref_name(&self) -> Option<String> {
        match self {
            Self::Branch(branch) => Some(format!("refs/heads/{branch}")),
            Self::Tag(tag) => Some(format!("refs/tags/{tag}")),
            Self::Commit(_) => None,
        }
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Branch(branch) => write!(f, "branch \"{branch}\""),
            Self::Tag(tag) => write!(f, "tag \"{tag}\""),
            Self::Commit(commit) => write!(f, "commit {commit}"),
        }
    }
}

/// The files below a directory at one commit: names and ids, without contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    pub commit: CommitSha,
    /// Regular files, by path from the root of the repository.
    pub files: OrdMap<TreePath, BlobId>,
    /// Entries that Serin does not read.
    pub skipped: BTreeMap<TreePath, SkippedEntry>,
}
