//! Reads the commits that have changed the `revertPaths` of an agent.

use std::collections::{BTreeMap, BTreeSet};

use crate::git::{LastChange, Repository, RepositoryError};
use crate::ids::{BlobId, CommitSha, TreePath};
use crate::manifest::Desired;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::render::blame::{GuiltyEdits, LiveChange, PathCommit, PathHistory};
use crate::rollout::state::followed::DeployRecord;

/// How many commits are read. Older ones are not reverted.
const MAX_COMMITS: usize = 20;

/// A commit with more or larger changed files is not reverted. This bounds the memory of a search.
const MAX_FILES: usize = 100;
const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_COMMIT_BYTES: usize = 4 << 20;

/// The `revertPaths` of an agent in a repository.
pub(crate) struct RevertPaths<'a> {
    pub(crate) repository: &'a dyn Repository,
    pub(crate) paths: Vec<TreePath>,
    /// Serin's own manifests, whose files the other tool does not render.
    own: &'a Desired,
}

impl<'a> RevertPaths<'a> {
    pub(crate) fn new(source: &'a Source, loaded: &'a LoadedCommit, paths: Vec<TreePath>) -> Self {
        Self { repository: &*source.repository, paths, own: &loaded.desired }
    }

    /// The last commit up to `tip` that has changed one of them. The search may end at `since`.
    pub(crate) async fn last_change(
        &self,
        tip: &CommitSha,
        since: Option<&CommitSha>,
    ) -> Result<Option<LastChange>, RepositoryError> {
        let mut newest: Option<LastChange> = None;
        for path in &self.paths {
            let end = newest.as_ref().map(|it| &it.commit).or(since);
            let found = match end {
                Some(end) => self.repository.last_change_since(tip, path, end).await?,
                None => self.repository.last_change(tip, path).await?,
            };
            if let Some(found) = found
                && !self.is_in(end, &found.commit).await?
            {
                newest = Some(found);
            }
        }
        Ok(newest)
    }

    /// Whether `tip` is known, and contains `commit`.
    pub(crate) async fn is_in(&self, tip: Option<&CommitSha>, commit: &CommitSha) -> Result<bool, RepositoryError> {
        match tip {
            Some(tip) => self.repository.contains(tip, commit).await,
            None => Ok(false),
        }
    }

    /// The history up to `tip`. If the `record` has the commit of its version, no later one counts.
    pub(crate) async fn history(&self, tip: &CommitSha, record: &DeployRecord) -> Result<PathHistory, RepositoryError> {
        let (mut commits, mut from) = (Vec::new(), Some(tip.clone()));
        while commits.len() < MAX_COMMITS
            && let Some(tip) = from.take()
            && let Some(LastChange { commit, parent: Some(parent) }) = self.last_change(&tip, None).await?
        {
            commits.push(self.changes(&parent, &commit).await?);
            from = Some(parent);
        }
        let mut ages = [None; 4];
        for (age, known) in ages.iter_mut().zip([&record.commit, &record.revision, &record.good, &record.stable]) {
            for (index, it) in commits.iter().enumerate() {
                if age.is_none() && self.is_in(known.as_ref(), &it.commit).await? {
                    *age = Some(index);
                }
            }
        }
        let [commit, revision, good, stable] = ages;
        let end = stable.unwrap_or(commits.len());
        Ok(PathHistory {
            commits,
            possible: commit.unwrap_or(0)..end,
            deployed: revision.unwrap_or(end)..good.unwrap_or(end).min(end),
        })
    }

    /// The edits in the `history` behind a `change`, or a message that lists the suspects.
    pub(crate) async fn blame(
        &self,
        history: &PathHistory,
        record: &DeployRecord,
        change: &LiveChange,
    ) -> Result<Result<GuiltyEdits, String>, RepositoryError> {
        let (guilty, revision) = match (history.blame(change), &record.revision) {
            (Ok(guilty), Some(revision)) if guilty.are_inferred(change) => (guilty, revision),
            (result, _) => return Ok(result),
        };
        // The tool may render files that `revertPaths` lacks, such as a shared chart.
        let everything = Self { paths: vec![TreePath::new("")], ..*self };
        let rival = match everything.history(revision, record).await {
            Err(RepositoryError::TooLarge { .. } | RepositoryError::NotFound { .. }) => None,
            all => all?.rival_of(&guilty, change),
        };
        Ok(rival.map_or(Ok(guilty), Err))
    }

    /// The commit up to `tip` that has undone the version of a `record`, if that is known.
    pub(crate) async fn revert_of(
        &self,
        tip: &CommitSha,
        record: &DeployRecord,
    ) -> Result<Option<CommitSha>, RepositoryError> {
        if record.commit.is_none() {
            return Ok(None);
        }
        match self.history(tip, record).await {
            Err(RepositoryError::TooLarge { .. }) => Ok(None),
            history => Ok(history?.first_revert().cloned()),
        }
    }

    /// The files that differ between two commits.
    pub(crate) async fn changes(&self, before: &CommitSha, commit: &CommitSha) -> Result<PathCommit, RepositoryError> {
        let blobs = [self.files(before).await?, self.files(commit).await?];
        let mut changed = BTreeSet::from_iter(blobs.iter().flat_map(BTreeMap::keys));
        changed.retain(|file| {
            blobs[0].get(*file) != blobs[1].get(*file) && self.own.objects.values().all(|it| it.file != **file)
        });
        let (unread, mut files, mut bytes) = (PathCommit { commit: commit.clone(), files: None }, BTreeMap::new(), 0);
        for &file in &changed {
            let mut texts = [None, None];
            for (text, blobs) in texts.iter_mut().zip(&blobs) {
                let Some(blob) = blobs.get(file) else { continue };
                *text = self.repository.read(std::slice::from_ref(blob), MAX_FILE_BYTES).await?.pop().flatten();
                bytes += text.as_ref().map_or(MAX_COMMIT_BYTES, |text| text.len());
            }
            if bytes >= MAX_COMMIT_BYTES || changed.len() > MAX_FILES {
                return Ok(unread);
            }
            files.insert(file.clone(), texts);
        }
        Ok(PathCommit { files: Some(files), ..unread })
    }

    async fn files(&self, commit: &CommitSha) -> Result<BTreeMap<TreePath, BlobId>, RepositoryError> {
        let mut files = BTreeMap::new();
        for path in &self.paths {
            if let Some(blob) = self.repository.blob_at(commit, path).await? {
                files.insert(path.clone(), blob);
                continue;
            }
            match self.repository.snapshot(commit, path).await {
                Err(RepositoryError::NotFound { .. }) => {}
                snapshot => files.extend(snapshot?.files),
            }
        }
        Ok(files)
    }
}
