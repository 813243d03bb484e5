//! The built files of any commit, and when they have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Overlay;
use super::builder::{Builder, blocking};
use super::inputs::BuildInputs;
use super::output::Build;
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_git::{FileVersion, LastChange, Repository, RepositoryError};
use serin_manifest::rules::Rules;

/// The limits on commits and on builds for a search that has no commit to stop at.
const MAX_COMMITS: usize = 200;
const MAX_BUILDS: usize = 20;

/// How many commits are remembered with their builds.
const MAX_KNOWN: usize = 2000;

/// The builds of a directory in the commits of a repository.
pub struct BuiltCommits {
    repository: Arc<dyn Repository>,
    root: TreePath,
    rules: Rules,
    builder: Mutex<Arc<Builder>>,
    known: Mutex<BTreeMap<CommitSha, Weak<Build>>>,
}

/// A build, and the commit since which it has had its inputs.
pub(crate) struct BuiltVersion {
    pub(super) build: Arc<Build>,
    pub(super) change: LastChange,
}

/// The state of a search from newer to older commits.
struct Search<'a> {
    next: Option<CommitSha>,
    since: Option<&'a CommitSha>,
    commits: usize,
    builds: BTreeSet<BlobId>,
}

impl BuiltCommits {
    /// `None`: the files of the source are its manifests.
    pub fn of(repository: &Arc<dyn Repository>, root: &TreePath, rules: &Rules) -> Option<Self> {
        rules.build.is_some().then(|| Self {
            repository: Arc::clone(repository),
            root: root.clone(),
            rules: rules.clone(),
            builder: Mutex::default(),
            known: Mutex::default(),
        })
    }

    /// The build of a commit, for edits.
    pub async fn overlay(&self, commit: &CommitSha) -> Result<Overlay, RepositoryError> {
        Ok(Overlay { build: self.at(commit).await?, builder: self.builder() })
    }

    fn builder(&self) -> Arc<Builder> {
        Arc::clone(&self.builder.lock())
    }

    /// Takes over the builds of another source. Does not take its map of commits, where a commit
    /// may stand for another working tree.
    pub(crate) fn reuse(&self, others: &Self) {
        *self.builder.lock() = others.builder();
    }

    /// The build of a commit, which may have failed.
    pub(crate) async fn at(&self, commit: &CommitSha) -> Result<Arc<Build>, RepositoryError> {
        if let Some(known) = self.known.lock().get(commit).and_then(Weak::upgrade) {
            return Ok(known);
        }
        let inputs = BuildInputs::read(&*self.repository, commit, &self.root, &self.rules).await?;
        let builder = self.builder();
        let build = blocking(move || builder.build(inputs)).await.map_err(|why| self.error(why))?;
        let mut known = self.known.lock();
        if known.len() >= MAX_KNOWN {
            known.clear();
        }
        known.insert(commit.clone(), Arc::downgrade(&build));
        Ok(build)
    }

    /// The error for a program that cannot run.
    pub(crate) fn error(&self, why: String) -> RepositoryError {
        RepositoryError::Build { address: self.repository.address(), why }
    }

    /// The contents of a built file.
    pub(crate) fn read(&self, id: &BlobId) -> Result<Arc<[u8]>, RepositoryError> {
        self.builder().text(id).ok_or_else(|| self.error("an earlier build is no longer known".to_owned()))
    }

    /// A built file of a commit. `None`: there is none.
    pub(crate) async fn file_at(&self, commit: &CommitSha, path: &TreePath) -> Result<Option<BlobId>, RepositoryError> {
        match self.at(commit).await {
            Ok(build) => Ok(build.files.get(path).map(|file| file.id.clone())),
            // The commit does not have the directory yet.
            Err(RepositoryError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// As [`Repository::last_change_since`], for a built file.
    pub(crate) async fn last_change(
        &self,
        commit: &CommitSha,
        path: &TreePath,
        since: Option<&CommitSha>,
    ) -> Result<Option<LastChange>, RepositoryError> {
        let mut search = Search::new(commit, since);
        while let Some(BuiltVersion { build, change }) = self.next(&mut search).await? {
            let Some(parent) = &change.parent else { return Ok(Some(change)) };
            if self.file_at(parent, path).await?.as_ref() != build.files.get(path).map(|file| &file.id) {
                return Ok(Some(change));
            }
        }
        Ok(None)
    }

    /// The versions of a built file, newest first, as far as the limits allow.
    pub(crate) async fn versions(
        &self,
        commit: &CommitSha,
        path: &TreePath,
    ) -> Result<Vec<FileVersion>, RepositoryError> {
        let (mut search, mut versions) = (self.search_all(commit).await?, Vec::<FileVersion>::new());
        while let Some(BuiltVersion { build, change }) = self.next(&mut search).await? {
            match (build.files.get(path), versions.last_mut()) {
                (Some(file), Some(last)) if last.blob == file.id => last.parent = change.parent,
                (Some(file), _) => versions.push(FileVersion { blob: file.id.clone(), parent: change.parent }),
                (None, _) if build.failure.is_some() => {}
                (None, _) => return Ok(versions),
            }
        }
        // Remove the last parent, so that no caller searches beyond the limits.
        versions.last_mut().into_iter().for_each(|oldest| oldest.parent = None);
        Ok(versions)
    }

    /// The build of `commit` and those before it, up to the first that `is_last` or to the limits.
    pub(super) async fn recent(
        &self,
        commit: &CommitSha,
        is_last: impl Fn(&Build) -> bool,
    ) -> Result<Vec<BuiltVersion>, RepositoryError> {
        let (mut search, mut found) = (self.search_all(commit).await?, Vec::<BuiltVersion>::new());
        while !found.last().is_some_and(|it| is_last(&it.build))
            && let Some(version) = self.next(&mut search).await?
        {
            // Of several commits with the same inputs, the oldest has made them.
            found.pop_if(|newer| newer.build.id == version.build.id);
            found.push(version);
        }
        Ok(found)
    }

    /// Starts a search that has no commit to stop at. This fetches the history of a shallow mirror.
    async fn search_all(&self, commit: &CommitSha) -> Result<Search<'static>, RepositoryError> {
        let file = self.at(commit).await?.inputs.entry_file();
        self.repository.earlier_versions(commit, from_ref(&file)).await?;
        Ok(Search::new(commit, None))
    }

    /// The next older commit that may have changed the inputs.
    async fn next(&self, search: &mut Search<'_>) -> Result<Option<BuiltVersion>, RepositoryError> {
        let Some(from) = search.next.take() else { return Ok(None) };
        let is_over = match search.since {
            Some(since) => self.repository.contains(since, &from).await?,
            None => search.commits >= MAX_COMMITS || search.builds.len() >= MAX_BUILDS,
        };
        let build = match is_over {
            true => return Ok(None),
            false => match self.at(&from).await {
                Err(RepositoryError::NotFound { .. }) => return Ok(None),
                build => build?,
            },
        };
        // A failed build may lack a file in any directory.
        let directory = if build.failure.is_some() { TreePath::new("") } else { build.inputs.common_directory() };
        let change = match search.since {
            Some(since) => self.repository.last_change_since(&from, &directory, since).await?,
            None => self.repository.last_change(&from, &directory).await?,
        };
        search.commits += 1;
        search.builds.insert(build.id.clone());
        search.next = change.as_ref().and_then(|change| change.parent.clone());
        Ok(change.map(|change| BuiltVersion { build, change }))
    }
}

impl<'a> Search<'a> {
    fn new(from: &CommitSha, since: Option<&'a CommitSha>) -> Self {
        Self { next: Some(from.clone()), since, commits: 0, builds: BTreeSet::new() }
    }
}
