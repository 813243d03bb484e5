//! The manifests of a source in any commit: the files in git, or those that a build makes of them.

use std::slice::from_ref;
use std::sync::Arc;

use crate::render::{BuiltCommits, Overlay};
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_git::{FileVersions, IgnoreFiles, LastChange, Repository, RepositoryError, Snapshot};
use serin_manifest::MANIFEST_EXTENSIONS;
use serin_manifest::rules::Rules;

/// The files that are read: manifests, and `.serinignore`.
const READ_ENDINGS: &[&str] =
    &[MANIFEST_EXTENSIONS[0], MANIFEST_EXTENSIONS[1], MANIFEST_EXTENSIONS[2], IgnoreFiles::NAME];

/// Its methods are those of a [`Repository`].
pub struct ManifestTree {
    pub repository: Arc<dyn Repository>,
    root: TreePath,
    pub rules: Rules,
    pub(super) built: Option<BuiltCommits>,
}

impl ManifestTree {
    pub fn new(repository: Arc<dyn Repository>, root: &TreePath, rules: &Rules) -> Self {
        let built = BuiltCommits::of(&repository, root, rules);
        Self { repository, root: root.clone(), built, rules: rules.clone() }
    }

    pub fn is_built(&self) -> bool {
        self.built.is_some()
    }

    /// Takes over the builds of another source.
    pub fn reuse(&self, other: &Self) {
        self.built.iter().zip(&other.built).for_each(|(own, other)| own.reuse(other));
    }

    /// `None`: the source is not built.
    pub async fn overlay(&self, commit: &CommitSha) -> Result<Option<Overlay>, RepositoryError> {
        let Some(built) = &self.built else { return Ok(None) };
        built.overlay(commit).await.map(Some)
    }

    /// All files that can have manifests.
    pub async fn snapshot(&self, commit: &CommitSha) -> Result<Snapshot, RepositoryError> {
        match &self.built {
            Some(built) => Ok(built.at(commit).await?.snapshot(commit)),
            None => self.repository.snapshot_of(commit, &self.root, MANIFEST_EXTENSIONS).await,
        }
    }

    /// The files that are loaded: not those that a `.serinignore` names.
    pub async fn list(&self, commit: &CommitSha) -> Result<Snapshot, RepositoryError> {
        if self.built.is_some() {
            return self.snapshot(commit).await;
        }
        IgnoreFiles::apply(&*self.repository, self.repository.snapshot_of(commit, &self.root, READ_ENDINGS).await?)
            .await
    }

    pub async fn read(&self, blobs: &[BlobId], limit: u64) -> Result<Vec<Option<Arc<[u8]>>>, RepositoryError> {
        let Some(built) = &self.built else { return self.repository.read(blobs, limit).await };
        blobs.iter().map(|blob| Ok(Some(built.read(blob)?).filter(|text| text.len() as u64 <= limit))).collect()
    }

    /// `None` if the file is larger than a manifest may be.
    pub async fn read_file(&self, blob: &BlobId) -> Result<Option<Arc<[u8]>>, RepositoryError> {
        Ok(self.read(from_ref(blob), self.rules.max_file_bytes as u64).await?.pop().flatten())
    }

    pub async fn blob_at(&self, commit: &CommitSha, path: &TreePath) -> Result<Option<BlobId>, RepositoryError> {
        match &self.built {
            Some(built) => built.file_at(commit, path).await,
            None => self.repository.blob_at(commit, path).await,
        }
    }

    pub async fn earlier_versions(
        &self,
        commit: &CommitSha,
        paths: &[TreePath],
    ) -> Result<FileVersions, RepositoryError> {
        let Some(built) = &self.built else { return self.repository.earlier_versions(commit, paths).await };
        let mut found = FileVersions::new();
        for path in paths {
            found.insert(path.clone(), built.versions(commit, path).await?);
        }
        Ok(found)
    }

    /// With `since`, as [`Repository::last_change_since`].
    pub async fn last_change(
        &self,
        commit: &CommitSha,
        path: &TreePath,
        since: Option<&CommitSha>,
    ) -> Result<Option<LastChange>, RepositoryError> {
        match (&self.built, since) {
            (Some(built), _) => built.last_change(commit, path, since).await,
            (None, Some(since)) => self.repository.last_change_since(commit, path, since).await,
            (None, None) => self.repository.last_change(commit, path).await,
        }
    }
}
