//! The branches of pull requests. Each has one commit on top of the config branch, which Serin
//! replaces.

use std::collections::BTreeMap;

use async_trait::async_trait;
use git2::{Oid, Repository};
use jiff::Timestamp;

use super::objects::{read_commit, read_tree, sha};
use super::{Author, NewCommit, Secret};
use serin_base::ids::{BranchName, CommitSha, TreePath};

/// A commit that changes more is not one of Serin, so its files are not read.
const MAX_BYTES: usize = 64 << 20;

/// A commit to put on a branch, instead of what the branch has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub branch: BranchName,
    /// The tip that the branch must have. `None`: it must not exist.
    pub expected_tip: Option<CommitSha>,
    /// The parent of the commit, on the followed branch.
    pub base: CommitSha,
    pub commit: NewCommit,
}

/// The last commit of a branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProposedCommit {
    pub id: CommitSha,
    /// Its parent. `None`: it has none or several.
    pub base: Option<CommitSha>,
    /// The commit, with its committer as the author. It has no edits if they are too large.
    pub commit: NewCommit,
    /// Whether an allowed key has signed it, or no signature is required.
    pub is_verified: bool,
}

/// Issues tokens that expire, such as those of a GitHub App.
#[async_trait]
pub trait TokenIssuer: std::fmt::Debug + Send + Sync {
    /// A token that is valid for some more minutes.
    async fn token(&self) -> Result<Secret, String>;
}

/// Reads a commit with the files that it changes.
pub(super) fn read(repo: &Repository, id: Oid, is_verified: bool) -> Result<ProposedCommit, git2::Error> {
    let found = read_commit(repo, id)?;
    let base = found.parent_ids().next().filter(|_| found.parent_count() == 1);
    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let committer = found.committer();
    let commit = NewCommit {
        message: lossy(found.message_bytes()),
        author: Author { name: lossy(committer.name_bytes()), email: lossy(committer.email_bytes()) },
        at: Timestamp::from_second(found.time().seconds()).unwrap_or_default(),
        edits: base.and_then(|base| edits(repo, base, found.tree_id())).unwrap_or_default(),
    };
    Ok(ProposedCommit { id: sha(id), base: base.map(sha), commit, is_verified })
}

/// The files that `tree` adds or changes. `None`: they are too large, or the commit also deletes a
/// file or changes a mode.
#[expect(clippy::disallowed_methods, reason = "the size is checked")]
fn edits(repo: &Repository, base: Oid, tree: Oid) -> Option<BTreeMap<TreePath, Option<Vec<u8>>>> {
    let before = read_tree(repo, read_commit(repo, base).ok()?.tree_id()).ok()?;
    let diff = repo.diff_tree_to_tree(Some(&before), Some(&read_tree(repo, tree).ok()?), None).ok()?;
    let (odb, mut edits, mut bytes) = (repo.odb().ok()?, BTreeMap::new(), 0);
    for delta in diff.deltas() {
        let (old, new) = (delta.old_file(), delta.new_file());
        let usual = if old.exists() { old.mode() } else { git2::FileMode::Blob };
        bytes += odb.read_header(new.id()).ok()?.0;
        if bytes > MAX_BYTES || new.mode() != usual {
            return None;
        }
        edits.insert(TreePath::new(new.path()?.to_str()?), Some(repo.find_blob(new.id()).ok()?.content().to_vec()));
    }
    Some(edits)
}
