//! Reads what a commit changes in some files and directories.

use std::collections::{BTreeMap, BTreeSet};

use super::revert::followed::PathCommit;
use crate::git::{Repository, RepositoryError};
use crate::ids::{BlobId, CommitSha, TreePath};

/// A commit with more or larger changed files is not read. This bounds the memory of a search.
const MAX_FILES: usize = 100;
const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_COMMIT_BYTES: usize = 4 << 20;

pub(crate) struct ChangedPaths<'a> {
    pub(crate) repository: &'a dyn Repository,
    pub(crate) paths: &'a [TreePath],
}

impl ChangedPaths<'_> {
    /// The wanted files that differ between two commits.
    pub(crate) async fn between(
        &self,
        before: &CommitSha,
        commit: &CommitSha,
        is_wanted: impl Fn(&TreePath) -> bool,
    ) -> Result<PathCommit, RepositoryError> {
        let blobs = [self.files(before).await?, self.files(commit).await?];
        let mut changed = BTreeSet::from_iter(blobs.iter().flat_map(BTreeMap::keys));
        changed.retain(|file| blobs[0].get(*file) != blobs[1].get(*file) && is_wanted(file));
        let unread = PathCommit { commit: commit.clone(), files: None };
        let mut files = BTreeMap::new();
        let mut bytes = 0;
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
        for path in self.paths {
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
