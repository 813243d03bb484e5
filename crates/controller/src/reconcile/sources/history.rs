//! The objects that an unreadable file may contain: those of its earlier versions, and those that
//! may have been moved into it from other files.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use crate::reconcile::sources::file_loader::FileLoader;
use crate::reconcile::sources::files::ReadFiles;
use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_git::{FileVersion, RepositoryError};
use serin_manifest::FileWords;

/// Reads earlier commits.
pub(super) struct HistoryReader<'a> {
    pub(super) loader: FileLoader<'a>,
    /// The files of the loaded commit.
    pub(super) now: &'a ReadFiles,
    /// The objects of the commits that were read, in files that differ from those in `now`.
    pub(super) commits: BTreeMap<CommitSha, BTreeSet<ObjectKey>>,
}

impl HistoryReader<'_> {
    /// The objects that a file may contain, from its versions, newest first, up to the first one
    /// that can be read. `None`: they exceed the limits.
    pub(super) async fn objects_of(
        &mut self,
        path: &TreePath,
        versions: &[FileVersion],
    ) -> Result<Option<BTreeSet<ObjectKey>>, RepositoryError> {
        let mut objects = BTreeSet::new();
        for FileVersion { blob, parent } in versions {
            let content = self.loader.read(slice::from_ref(blob)).await?.into_iter().next().flatten();
            let words = content.as_deref().map(FileWords::of);
            let Some(file) = self.loader.parse(path, blob, content) else { return Ok(None) };
            objects.extend(file.keys().cloned());
            if !file.may_hide_objects() {
                break;
            }
            if let (Some(words), Some(parent)) = (words, parent) {
                let now = self.now;
                let Some(before) = self.objects_at(parent).await? else { return Ok(None) };
                objects.extend(before.iter().chain(now.objects()).filter(|key| words.may_describe(key)).cloned());
            }
        }
        Ok(Some(objects))
    }

    /// The objects in the files of an earlier commit that differ from the loaded commit. `None`:
    /// the files exceed the limits.
    async fn objects_at(&mut self, commit: &CommitSha) -> Result<Option<&BTreeSet<ObjectKey>>, RepositoryError> {
        if !self.commits.contains_key(commit) {
            let mut objects = BTreeSet::new();
            let files = match self.loader.tree.list(commit).await {
                Ok(snapshot) => self.now.changes_to(&snapshot.files).unread,
                // The commit does not have the directory yet.
                Err(RepositoryError::NotFound { .. }) => BTreeMap::new(),
                Err(RepositoryError::TooLarge { .. }) => return Ok(None),
                Err(error) => return Err(error),
            };
            for (path, blob) in &files {
                let content = self.loader.read(slice::from_ref(blob)).await?.into_iter().next().flatten();
                let Some(file) = self.loader.parse(path, blob, content) else { return Ok(None) };
                objects.extend(file.keys().cloned());
            }
            self.commits.insert(commit.clone(), objects);
        }
        Ok(self.commits.get(commit))
    }
}
