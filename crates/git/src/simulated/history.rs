//! The blobs, commits, branches and tags of the simulated remote.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use imbl::OrdMap;
use jiff::{SignedDuration, Timestamp};
use sha2::{Digest, Sha256};

use crate::change_search::{self, CommitGraph};
use crate::{Author, LastChange, NewCommit, SearchEnd};
use serin_base::ids::{BlobId, BranchName, CommitSha, TreePath};
use serin_base::text::hex;

/// A commit as `git log` shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedCommit {
    /// Its id.
    pub sha: CommitSha,
    /// Its parent. `None`: the first commit.
    pub parent: Option<CommitSha>,
    /// The second parent of a merge.
    pub merged: Option<CommitSha>,
    pub message: String,
    /// Author and committer.
    pub author: Author,
    /// The time of the commit, in whole seconds.
    pub at: Timestamp,
}

impl LoggedCommit {
    pub fn parents(&self) -> impl Iterator<Item = &CommitSha> {
        self.parent.iter().chain(&self.merged)
    }

    /// The first line of the message.
    pub fn subject(&self) -> &str {
        self.message.lines().next().unwrap_or_default()
    }
}

#[derive(Debug)]
pub(super) struct Commit {
    pub(super) logged: LoggedCommit,
    pub(super) tree: OrdMap<TreePath, BlobId>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct History {
    blobs: BTreeMap<BlobId, Arc<[u8]>>,
    commits: BTreeMap<CommitSha, Arc<Commit>>,
    branches: BTreeMap<BranchName, CommitSha>,
    tags: BTreeMap<String, CommitSha>,
    /// The time of the last commit of a person, in seconds after [`START`].
    seconds: i64,
}

impl History {
    pub(super) fn tip(&self, branch: &BranchName) -> Option<CommitSha> {
        self.branches.get(branch).cloned()
    }

    pub(super) fn branches(&self) -> impl Iterator<Item = &BranchName> {
        self.branches.keys()
    }

    pub(super) fn tag(&self, tag: &str) -> Option<CommitSha> {
        self.tags.get(tag).cloned()
    }

    pub(super) fn commit(&self, sha: &CommitSha) -> Option<Arc<Commit>> {
        self.commits.get(sha).cloned()
    }

    pub(super) fn blob(&self, id: &BlobId) -> Option<Arc<[u8]>> {
        self.blobs.get(id).cloned()
    }

    pub(super) fn move_branch(&mut self, branch: &BranchName, to: &CommitSha) {
        self.branches.insert(branch.clone(), to.clone());
    }

    pub(super) fn delete_branch(&mut self, branch: &BranchName) {
        self.branches.remove(branch);
    }

    pub(super) fn set_tag(&mut self, tag: &str, to: &CommitSha) {
        self.tags.insert(tag.to_owned(), to.clone());
    }

    /// The commit and its first parents, newest first.
    pub(super) fn log(&self, from: &CommitSha) -> impl Iterator<Item = Arc<Commit>> {
        std::iter::successors(self.commit(from), |commit| self.commit(commit.logged.parent.as_ref()?))
    }

    /// Adds the commit and its ancestors to `fetched`.
    pub(super) fn fetch(&self, from: &CommitSha, fetched: &mut BTreeSet<CommitSha>) {
        let mut open = vec![from];
        while let Some(sha) = open.pop() {
            if let Some(commit) = self.commits.get(sha)
                && fetched.insert(sha.clone())
            {
                open.extend(commit.logged.parents());
            }
        }
    }

    pub(super) fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> bool {
        let mut open = vec![tip];
        let mut merges = BTreeSet::new();
        while let Some(found) = open.pop().and_then(|sha| self.commits.get(sha)) {
            let logged = &found.logged;
            if logged.sha == *commit {
                return true;
            }
            if logged.merged.is_none() || merges.insert(&logged.sha) {
                open.extend(logged.parents());
            }
        }
        false
    }

    /// See [`crate::Repository::last_change_in`].
    pub(super) fn last_change(&self, commit: &CommitSha, paths: &[TreePath], end: SearchEnd) -> Option<LastChange> {
        let mut search = PathSearch { history: self, paths, since: end.since() };
        let Ok(found) = change_search::last_change(&mut search, commit, &SearchEnd::FirstCommit);
        found.map(|found| LastChange::new(found.commit.clone(), found.parents.into_iter().cloned()))
    }

    /// The time for the next commit of a person, a minute after the last. Does not depend on the
    /// clock of the daemon.
    pub(super) fn next_time(&mut self) -> Timestamp {
        self.seconds += 60;
        Timestamp::UNIX_EPOCH + SignedDuration::from_secs(START + self.seconds)
    }

    /// Creates a commit without moving a branch. The same parent and contents give the same id.
    pub(super) fn add(&mut self, parent: Option<&CommitSha>, new: &NewCommit) -> CommitSha {
        self.add_merge(parent, None, new)
    }

    /// Like [`Self::add`]. The edits apply to the first parent.
    pub(super) fn add_merge(
        &mut self,
        parent: Option<&CommitSha>,
        merged: Option<&CommitSha>,
        new: &NewCommit,
    ) -> CommitSha {
        let mut tree = parent.and_then(|sha| self.commit(sha)).map(|commit| commit.tree.clone()).unwrap_or_default();
        let mut id = Sha256::new();
        let mut feed = |bytes: &[u8]| {
            id.update(u64::try_from(bytes.len()).unwrap_or(u64::MAX).to_be_bytes());
            id.update(bytes);
        };
        // Git stores whole seconds.
        let at = Timestamp::from_second(new.at.as_second()).unwrap_or(Timestamp::UNIX_EPOCH);
        feed(parent.map_or("", CommitSha::as_str).as_bytes());
        merged.into_iter().for_each(|merged| feed(merged.as_str().as_bytes()));
        feed(new.author.name.as_bytes());
        feed(new.author.email.as_bytes());
        feed(&at.as_second().to_be_bytes());
        feed(new.message.as_bytes());
        for (path, contents) in &new.edits {
            feed(path.as_str().as_bytes());
            match contents {
                Some(contents) => {
                    let blob = BlobId::new(object_id(&Sha256::digest(contents)));
                    feed(blob.as_str().as_bytes());
                    self.blobs.entry(blob.clone()).or_insert_with(|| Arc::from(contents.as_slice()));
                    tree.insert(path.clone(), blob);
                }
                None => {
                    feed(b"");
                    tree.remove(path);
                }
            }
        }
        let sha = CommitSha::new(object_id(&id.finalize()));
        let logged = LoggedCommit {
            sha: sha.clone(),
            parent: parent.cloned(),
            merged: merged.cloned(),
            message: new.message.clone(),
            author: new.author.clone(),
            at,
        };
        self.commits.insert(sha.clone(), Arc::new(Commit { logged, tree }));
        sha
    }
}

struct PathSearch<'a> {
    history: &'a History,
    paths: &'a [TreePath],
    since: Option<&'a CommitSha>,
}

impl<'a> CommitGraph for PathSearch<'a> {
    type Id = &'a CommitSha;
    type Error = Infallible;

    fn parents(&mut self, commit: &Self::Id) -> Result<Option<Vec<Self::Id>>, Infallible> {
        Ok(self.history.commits.get(*commit).map(|commit| commit.logged.parents().collect()))
    }

    fn differs(&mut self, commit: &Self::Id, parent: &Self::Id) -> Result<bool, Infallible> {
        let files = |commit: &CommitSha, path: &'a TreePath| {
            let from_path = self.history.commits[commit].tree.range(path.clone()..);
            from_path
                .take_while(|(file, _)| file.as_str().starts_with(path.as_str()))
                .filter(|(file, _)| path.overlaps(file))
        };
        Ok(self.paths.iter().any(|path| files(commit, path).ne(files(parent, path))))
    }

    fn is_past_end(&mut self, commit: &Self::Id) -> bool {
        self.since == Some(commit)
    }

    fn is_ancestor(&mut self, commit: &Self::Id, of: &Self::Id) -> bool {
        self.history.contains(of, commit)
    }
}

/// 2026-01-01T00:00:00Z in seconds since 1970.
const START: i64 = 1_767_225_600;

/// 40 hex digits, as in git.
fn object_id(digest: &[u8]) -> String {
    hex(&digest[..20])
}
