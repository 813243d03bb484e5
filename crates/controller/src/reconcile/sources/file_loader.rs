//! Reads and parses files, within the limits of a source.

use std::collections::BTreeMap;
use std::sync::Arc;

use serin_base::ids::{BlobId, TreePath};
use serin_git::RepositoryError;
use serin_manifest::{LoadedFile, SourceUsage};
use serin_revert::render::ManifestTree;

/// Reads and parses files.
pub(super) struct FileLoader<'a> {
    pub(super) tree: &'a ManifestTree,
    /// Counts the files against the limits.
    pub(super) usage: SourceUsage,
    pub(super) copies: Copies,
}

impl FileLoader<'_> {
    /// The contents of files. `None`: too large.
    pub(super) async fn read(&self, blobs: &[BlobId]) -> Result<Vec<Option<Arc<[u8]>>>, RepositoryError> {
        // Each read opens the mirror.
        if blobs.is_empty() {
            return Ok(Vec::new());
        }
        let limit = self.tree.rules.max_file_bytes.min(self.usage.bytes_left());
        self.tree.read(blobs, u64::try_from(limit).unwrap_or(u64::MAX)).await
    }

    /// Parses a file that was read. `None`: it exceeds the limits of the source.
    pub(super) fn parse(&mut self, path: &TreePath, blob: &BlobId, content: Option<Arc<[u8]>>) -> Option<LoadedFile> {
        let file = match content {
            Some(bytes) if self.usage.allows_contents(&bytes) => {
                self.copies.load(path, blob, || self.usage.load(path, &bytes, &self.tree.rules))
            }
            None if self.usage.allows(self.tree.rules.max_file_bytes) => {
                LoadedFile::too_large(path, self.tree.rules.max_file_bytes)
            }
            Some(_) | None => return None,
        };
        Some(self.usage.add(file))
    }
}

/// Files with the same name and contents in several directories or commits. Each is parsed once.
pub(super) struct Copies(BTreeMap<(String, BlobId), Option<LoadedFile>>);

impl Copies {
    pub(super) fn among<'a>(files: impl IntoIterator<Item = (&'a TreePath, &'a BlobId)>) -> Self {
        let mut counts: BTreeMap<(String, BlobId), usize> = BTreeMap::new();
        for (path, blob) in files {
            *counts.entry((file_name(path), blob.clone())).or_default() += 1;
        }
        Self(counts.into_iter().filter(|(_, count)| *count > 1).map(|(file, _)| (file, None)).collect())
    }

    fn load(&mut self, path: &TreePath, blob: &BlobId, load: impl FnOnce() -> LoadedFile) -> LoadedFile {
        match self.0.get_mut(&(file_name(path), blob.clone())) {
            None => load(),
            Some(Some(first)) => first.copy_at(path),
            Some(first) => first.insert(load()).clone(),
        }
    }
}

fn file_name(path: &TreePath) -> String {
    path.as_str().rsplit('/').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_manifest::load::load_file;
    use serin_manifest::rules::Rules;

    #[test]
    fn files_with_the_same_name_and_contents_are_parsed_once() {
        let files = [("a/x.yaml", "1"), ("b/x.yaml", "1"), ("b/y.yaml", "1"), ("c/x.yaml", "2")];
        let files = files.map(|(path, blob)| (TreePath::new(path), BlobId::new(blob)));
        let mut copies = Copies::among(files.iter().map(|(path, blob)| (path, blob)));
        let mut parsed = Vec::new();
        for (path, blob) in &files {
            let rules = Rules::default();
            let file = copies.load(path, blob, || {
                parsed.push(path.as_str());
                load_file(path, b"kind: [", &rules)
            });
            assert_eq!(file, load_file(path, b"kind: [", &rules));
        }
        assert_eq!(parsed, ["a/x.yaml", "b/y.yaml", "c/x.yaml"]);
    }
}
