//! Reads what a commit changes in some files and directories.

use std::collections::BTreeMap;

use imbl::OrdMap;

use super::edits::{FileChange, PathCommit};
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_git::{Repository, RepositoryError, Snapshot};

/// A commit with more or larger changed files is not read. This bounds the memory of a search.
pub(super) const MAX_FILES: usize = 100;
pub(super) const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_COMMIT_BYTES: usize = 4 << 20;

pub struct ChangedPaths<'a> {
    pub repository: &'a dyn Repository,
    pub paths: &'a [TreePath],
}

impl ChangedPaths<'_> {
    /// The wanted files that differ between two commits.
    pub async fn between(
        &self,
        before: &CommitSha,
        commit: &CommitSha,
        is_wanted: impl Fn(&TreePath) -> bool,
    ) -> Result<PathCommit, RepositoryError> {
        let mut changed = self.blobs_between(before, commit).await?;
        changed.retain(|file, _| is_wanted(file));
        let unread = PathCommit::new(commit.clone(), None);
        if changed.len() > MAX_FILES {
            return Ok(unread);
        }
        let mut files = BTreeMap::new();
        let mut bytes = 0;
        for (file, blobs) in changed {
            let mut change = FileChange::default();
            for (text, blob) in [(&mut change.before, blobs.before), (&mut change.after, blobs.after)] {
                let Some(blob) = blob else { continue };
                *text = self.repository.read(&[blob], MAX_FILE_BYTES).await?.pop().flatten();
                bytes += text.as_ref().map_or(MAX_COMMIT_BYTES, |text| text.len());
            }
            if bytes >= MAX_COMMIT_BYTES {
                return Ok(unread);
            }
            files.insert(file, change);
        }
        Ok(PathCommit::new(unread.commit, Some(files)))
    }

    /// All files that differ between two commits, without their content.
    pub async fn blobs_between(
        &self,
        before: &CommitSha,
        commit: &CommitSha,
    ) -> Result<BTreeMap<TreePath, FileChange<Option<BlobId>>>, RepositoryError> {
        let before = self.files(before).await?.files;
        let after = self.files(commit).await?.files;
        let changed = before.keys().chain(after.keys()).filter(|file| before.get(*file) != after.get(*file));
        let blobs = |file| FileChange { before: before.get(file).cloned(), after: after.get(file).cloned() };
        Ok(changed.map(|file| (file.clone(), blobs(file))).collect())
    }

    /// A symbolic link or a submodule that `commit` changes. Serin cannot write these.
    pub async fn changed_link(
        &self,
        parent: &CommitSha,
        commit: &CommitSha,
    ) -> Result<Option<TreePath>, RepositoryError> {
        let mut links = self.files(parent).await?.skipped;
        links.extend(self.files(commit).await?.skipped);
        for link in links.into_keys() {
            let last = self.repository.last_change_since(commit, &link, parent).await?;
            if last.is_some_and(|last| last.commit == *commit) {
                return Ok(Some(link));
            }
        }
        Ok(None)
    }

    pub async fn files(&self, commit: &CommitSha) -> Result<Snapshot, RepositoryError> {
        let mut all = Snapshot { commit: commit.clone(), files: OrdMap::new(), skipped: BTreeMap::new() };
        for path in self.paths {
            if let Some(blob) = self.repository.blob_at(commit, path).await? {
                all.files.insert(path.clone(), blob);
                continue;
            }
            let snapshot = match self.repository.snapshot(commit, path).await {
                Err(RepositoryError::NotFound { .. }) => continue,
                snapshot => snapshot?,
            };
            all.files = all.files.union(snapshot.files);
            all.skipped.extend(snapshot.skipped);
        }
        Ok(all)
    }
}
