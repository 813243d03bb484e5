//! Opens the mirror, and replaces a damaged one.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use git2::Oid;
use parking_lot::Mutex;

use super::directory::{MirrorDirectory, is_sound};
use crate::error::GitFailure;
use crate::objects::ReadFailure;
use crate::remote::Remote;
use crate::{RepositoryError, Revision};
use serin_base::ids::BranchName;

#[derive(Debug)]
pub(super) struct MirrorStore {
    pub(super) remote: Remote,
    pub(super) revision: Revision,
    pub(super) directory: MirrorDirectory,
    /// Locked by the call that changes the mirror.
    pub(super) writer: Arc<tokio::sync::Mutex<()>>,
    /// The mirror was replaced, and lacks commits that callers know.
    is_incomplete: AtomicBool,
    /// Whether this process has tried a clone for the history.
    pub(super) has_cloned: AtomicBool,
    /// Branches that were fetched or published, beside the revision. A new mirror needs them too.
    pub(super) branches: Mutex<BTreeSet<BranchName>>,
}

impl MirrorStore {
    pub(super) fn open(remote: Remote, revision: Revision, directory: &Path) -> Result<Self, RepositoryError> {
        let directory = MirrorDirectory::lock(directory, &remote.address)?;
        let store = Self {
            remote,
            revision,
            directory,
            writer: Arc::default(),
            is_incomplete: AtomicBool::new(false),
            has_cloned: AtomicBool::new(false),
            branches: Mutex::default(),
        };
        store.open_or_create().map_err(|failure| store.error(failure))?;
        // No caller knows a commit yet.
        store.is_incomplete.store(false, Ordering::Release);
        Ok(store)
    }

    /// The error for callers. Errors of this machine name the directory.
    pub(super) fn error(&self, failure: GitFailure) -> RepositoryError {
        let mut error = failure.into_error(&self.remote.address);
        if let RepositoryError::Mirror { why, .. } | RepositoryError::Commit { why, .. } = &mut error {
            self.directory.add_path(why);
        }
        error
    }

    /// Runs `work` on the mirror. If the mirror is damaged, replaces it and runs `work` again.
    pub(super) fn repairing<T>(
        &self,
        work: impl Fn(&git2::Repository) -> Result<T, GitFailure>,
    ) -> Result<T, GitFailure> {
        match self.open_complete().and_then(|mirror| work(&mirror)) {
            Err(failure) if failure.is_damage() => work(&self.replace()?),
            result => result,
        }
    }

    /// Repeats a read that found damage. If it finds damage again, replaces the mirror and reads
    /// once more.
    pub(super) fn read_again<T>(
        &self,
        work: impl Fn(&git2::Repository) -> Result<T, ReadFailure>,
    ) -> Result<Result<T, ReadFailure>, GitFailure> {
        match work(&self.open_complete()?) {
            Err(ReadFailure::Damage(_)) => Ok(work(&self.replace()?)),
            result => Ok(result),
        }
    }

    /// Whether the mirror lacks history, apart from that of branches that Serin only writes.
    pub(super) fn is_shallow(&self) -> bool {
        let ends = self.directory.ends_of_history();
        let count_of_others = || {
            let mirror = self.directory.repository()?;
            let mut walk = mirror.revwalk()?;
            self.other_tips(&mirror)?.into_iter().try_for_each(|tip| walk.push(tip))?;
            walk.hide_ref(&self.tracked_refs().1)?;
            Ok::<_, git2::Error>(walk.flatten().filter(|commit| ends.contains(&commit.to_string())).count())
        };
        ends.lines().count() > count_of_others().unwrap_or_default()
    }

    /// The tips of the branches that are not followed.
    pub(super) fn other_tips(&self, mirror: &git2::Repository) -> Result<Vec<Oid>, git2::Error> {
        let (_, tracked) = self.tracked_refs();
        let refs = mirror.references_glob("refs/serin/heads/*")?;
        Ok(refs.flatten().filter(|found| found.name() != Ok(&tracked)).filter_map(|found| found.target()).collect())
    }

    pub(super) fn is_complete(&self, mirror: &git2::Repository) -> bool {
        !self.is_incomplete.load(Ordering::Acquire) && is_sound(mirror)
    }

    fn open_or_create(&self) -> Result<git2::Repository, GitFailure> {
        match self.directory.open(&self.remote.address)? {
            Some(mirror) => Ok(mirror),
            None => self.create(),
        }
    }

    fn create(&self) -> Result<git2::Repository, GitFailure> {
        self.is_incomplete.store(true, Ordering::Release);
        self.directory.create(&self.remote.address)
    }

    fn open_complete(&self) -> Result<git2::Repository, GitFailure> {
        let mirror = self.open_or_create()?;
        if self.is_incomplete.load(Ordering::Acquire) {
            self.fetch_all(&mirror)?;
        }
        Ok(mirror)
    }

    fn replace(&self) -> Result<git2::Repository, GitFailure> {
        let mirror = self.create()?;
        self.fetch_all(&mirror)?;
        Ok(mirror)
    }

    /// Fetches everything that the previous mirror had.
    fn fetch_all(&self, mirror: &git2::Repository) -> Result<(), GitFailure> {
        match self.fetch_revision(mirror) {
            // Other branches can still be read when the followed one was deleted.
            Ok(_) | Err(GitFailure::Known(RepositoryError::NotFound { .. } | RepositoryError::Empty { .. })) => {}
            Err(failure) => return Err(failure),
        }
        let branches = self.branches.lock().clone();
        for branch in branches {
            self.fetch_branch(mirror, &branch)?;
        }
        self.is_incomplete.store(false, Ordering::Release);
        Ok(())
    }
}
