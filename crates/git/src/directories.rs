//! Finds the entry at a path of a commit, and remembers large directories.
//!
//! libgit2 inflates, hashes and parses a whole directory to find one entry. If each agent has an
//! entry there, one lookup for each agent would take quadratic time.

use std::collections::HashMap;

use git2::{ObjectType, Oid, Repository, TreeEntry};
use parking_lot::Mutex;

use super::objects::{ReadFailure, find_commit, read_tree};
use serin_base::ids::{BlobId, CommitSha};

/// A smaller directory takes less time to read than the repository takes to open.
const MIN_ENTRIES: usize = 100;

/// The maximum number of cached entries. This limits the cache to a few megabytes.
const MAX_ENTRIES: usize = 50_000;

/// Directories by their hash, so none can become outdated.
#[derive(Debug, Default)]
pub(super) struct LargeDirectories(Mutex<HashMap<Oid, EntriesByName>>);

type EntriesByName = HashMap<Box<[u8]>, DirectoryEntry>;

#[derive(Clone, Copy, Debug)]
pub(super) struct DirectoryEntry {
    pub(super) id: Oid,
    kind: Option<ObjectType>,
}

impl DirectoryEntry {
    fn of(entry: &TreeEntry<'_>) -> Self {
        Self { id: entry.id(), kind: entry.kind() }
    }
}

impl LargeDirectories {
    /// The file at a path of a commit. `None`: there is none.
    pub(super) fn blob_at(
        &self,
        repo: &Repository,
        commit: &CommitSha,
        path: &str,
    ) -> Result<Option<BlobId>, ReadFailure> {
        let found = self.entry_at(repo, find_commit(repo, commit)?.tree_id(), path)?;
        let blob = found.filter(|entry| entry.kind == Some(ObjectType::Blob));
        Ok(blob.map(|entry| BlobId::new(entry.id.to_string())))
    }

    /// The entry at `path` below the tree `root`.
    pub(super) fn entry_at(
        &self,
        repo: &Repository,
        root: Oid,
        path: &str,
    ) -> Result<Option<DirectoryEntry>, git2::Error> {
        let mut entry = Some(DirectoryEntry { id: root, kind: Some(ObjectType::Tree) });
        for name in path.split('/') {
            let Some(DirectoryEntry { id, kind: Some(ObjectType::Tree) }) = entry else { return Ok(None) };
            entry = self.entry_in(repo, id, name.as_bytes())?;
        }
        Ok(entry)
    }

    fn entry_in(&self, repo: &Repository, directory: Oid, name: &[u8]) -> Result<Option<DirectoryEntry>, git2::Error> {
        if let Some(entries) = self.0.lock().get(&directory) {
            return Ok(entries.get(name).copied());
        }
        let tree = read_tree(repo, directory)?;
        if (MIN_ENTRIES..=MAX_ENTRIES).contains(&tree.len()) {
            let entries = tree.iter().map(|entry| (entry.name_bytes().into(), DirectoryEntry::of(&entry)));
            self.remember(directory, entries.collect());
        }
        let found = tree.iter().rfind(|entry| entry.name_bytes() == name);
        Ok(found.as_ref().map(DirectoryEntry::of))
    }

    fn remember(&self, directory: Oid, entries: EntriesByName) {
        let mut known = self.0.lock();
        if known.values().map(HashMap::len).sum::<usize>() + entries.len() > MAX_ENTRIES {
            known.clear();
        }
        known.insert(directory, entries);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::count_reads;

    #[test]
    fn a_large_directory_is_read_once_for_all_of_its_files() {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
        let names = Vec::from_iter((0..MIN_ENTRIES).map(|number| number.to_string()));
        let blob = |name: &str| repo.blob(name.as_bytes()).unwrap();
        let mut files = repo.treebuilder(None).unwrap();
        for name in &names {
            files.insert(name, blob(name), 0o100_644).unwrap();
        }
        let root = files.write().unwrap();
        let directories = LargeDirectories::default();
        let found = |path: &str| directories.entry_at(&repo, root, path).unwrap().map(|entry| entry.id);
        assert_eq!(count_reads(|| names.iter().for_each(|name| assert_eq!(found(name), Some(blob(name))))), 1);
        assert_eq!(["missing", "1/below", "1\0", ""].map(found), [None; 4]);
    }
}
