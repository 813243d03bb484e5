//! Walks the history of one file, from newer to older commits.

use std::sync::Arc;

use super::tree::ManifestTree;
use serin_api::version::content::ContentItem;
use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::Object;
use serin_git::{LastChange, RepositoryError};
use serin_manifest::load::load_file;

/// The limit for a built file without a commit to stop at, because each change takes a build.
const MAX_BUILT_CHANGES: usize = 100;

/// The limit for a walk that always runs to its end, or that reads whole commits.
const RECENT_CHANGES: usize = 20;

/// A position in the history of a file. A caller can move it, for example to follow a rename.
pub struct FileWalk<'a> {
    tree: &'a ManifestTree,
    pub file: TreePath,
    /// The next version is the one in this commit. `None`: the walk has ended.
    pub from: Option<CommitSha>,
    /// The walk ends at this commit.
    pub since: Option<&'a CommitSha>,
    changes: usize,
    limit: usize,
    may_fetch: bool,
}

impl<'a> FileWalk<'a> {
    /// Walks the commits that the repository has locally.
    pub fn new(tree: &'a ManifestTree, file: &TreePath, tip: &CommitSha) -> Self {
        let limit = if tree.is_built() { MAX_BUILT_CHANGES } else { tree.repository.max_changes() };
        Self { tree, file: file.clone(), from: Some(tip.clone()), since: None, changes: 0, limit, may_fetch: false }
    }

    /// Fetches the history if the walk reaches the end of a shallow mirror.
    pub fn deepening(self) -> Self {
        Self { may_fetch: true, ..self }
    }

    pub fn recent(self) -> Self {
        Self { limit: RECENT_CHANGES, ..self }
    }

    pub fn since(self, since: &'a CommitSha) -> Self {
        Self { since: Some(since), limit: self.tree.repository.max_changes(), ..self }
    }

    /// Why the walk has ended before the history did.
    pub fn gap(&self) -> Option<String> {
        (self.changes > self.limit).then(|| format!("{} has changed more than {} times since", self.file, self.limit))
    }

    /// The next version. `None`: the file is missing or too large. Unlike [`Self::step`], this does
    /// not search for its commit, which can be a thousand commits away.
    pub async fn peek(&self) -> Result<Option<Arc<[u8]>>, RepositoryError> {
        let Some(from) = &self.from else { return Ok(None) };
        let Some(blob) = self.tree.blob_at(from, &self.file).await? else { return Ok(None) };
        self.tree.read_file(&blob).await
    }

    /// Moves past the next version, and returns the commit that has written or deleted it.
    pub async fn step(&mut self) -> Result<Option<LastChange>, RepositoryError> {
        let Some(from) = self.from.take() else { return Ok(None) };
        if self.is_past_end(&from).await? {
            return Ok(None);
        }
        let mut change = self.tree.last_change(&from, &self.file, self.since).await?;
        if change.is_none() && std::mem::take(&mut self.may_fetch) {
            self.deepen(&from).await?;
            change = self.tree.last_change(&from, &self.file, self.since).await?;
        }
        let Some(change) = change else { return Ok(None) };
        if self.is_past_end(&change.commit).await? {
            return Ok(None);
        }
        self.changes += 1;
        let change = (self.changes <= self.limit).then_some(change);
        self.from = change.as_ref().and_then(|change| change.parent.clone());
        Ok(change)
    }

    /// Continues at an earlier commit. The last step does not count against the limit.
    pub fn skip_to(&mut self, commit: CommitSha) {
        (self.from, self.changes) = (Some(commit), self.changes.saturating_sub(1));
    }

    pub async fn is_past_end(&self, commit: &CommitSha) -> Result<bool, RepositoryError> {
        let Some(since) = self.since else { return Ok(false) };
        self.tree.repository.contains(since, commit).await
    }

    /// A mirror fetches its history for the versions of a file that exists. This one may not.
    async fn deepen(&self, commit: &CommitSha) -> Result<(), RepositoryError> {
        let other = self.tree.snapshot(commit).await.ok().and_then(|all| all.files.keys().next().cloned());
        let files = Vec::from_iter(other.into_iter().chain([self.file.clone()]));
        self.tree.earlier_versions(commit, &files).await.map(drop)
    }
}

impl ManifestTree {
    /// The last manifest up to the commit `tip` that had this content.
    pub async fn find_content(
        &self,
        tip: &CommitSha,
        item: &ContentItem,
    ) -> Result<Option<Arc<Object>>, RepositoryError> {
        let (mut walk, key) = (FileWalk::new(self, &item.file, tip).deepening(), item.key());
        loop {
            let file = walk.peek().await?.map(|text| load_file(&item.file, &text, &self.rules));
            let found = file.and_then(|file| file.valid_objects().find(|it| it.is_named_by(&key) && item.is_in(it)));
            if found.is_some() || walk.step().await?.is_none() {
                return Ok(found);
            }
        }
    }
}
