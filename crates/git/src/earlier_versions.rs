//! Finds the earlier versions of files.

use std::collections::BTreeMap;

use git2::{Commit, ErrorCode, ObjectType, Oid, Repository, Tree};

use super::objects::{ReadFailure, entry_at, find_commit, is_too_large, read_commit, read_tree, sha};
use super::{FileVersion, FileVersions};
use serin_base::ids::{BlobId, CommitSha, TreePath};

/// How many paths are searched, in all commits together. A million searches take about ten seconds.
const MAX_SEARCHES: usize = if cfg!(test) { 100 } else { 1_000_000 };

/// The versions that each file had since it was last created, newest first. At a merge, it follows
/// the parent that these versions come from. A path is missing in the result if it was a directory,
/// or if its history is too long.
///
/// Also returns whether the history is complete. In a shallow repository, it may end too early;
/// files that existed until then are missing in the result.
pub(super) fn earlier_versions(
    repo: &Repository,
    commit: &CommitSha,
    paths: &[TreePath],
) -> Result<(FileVersions, bool), ReadFailure> {
    let (commit, mut found) = (find_commit(repo, commit)?, FileVersions::new());
    match search(repo, commit, paths, &mut found) {
        Err(error) if error.code() == ErrorCode::NotFound && repo.is_shallow() => Ok((found, false)),
        Err(error) if is_too_large(&error) => Ok((found, true)),
        result => Ok((found, result?)),
    }
}

/// Adds to `found`. Returns whether the history is complete.
fn search<'r>(
    repo: &'r Repository,
    mut commit: Commit<'r>,
    paths: &[TreePath],
    found: &mut FileVersions,
) -> Result<bool, git2::Error> {
    let mut open: BTreeMap<&TreePath, Vec<FileVersion>> = paths.iter().map(|path| (path, Vec::new())).collect();
    let (mut last_tree, mut searches) = (None, 0);
    while !open.is_empty() && searches < MAX_SEARCHES {
        searches += open.len();
        if last_tree.replace(commit.tree_id()) != Some(commit.tree_id()) {
            let tree = read_tree(repo, commit.tree_id())?;
            for (path, mut versions) in std::mem::take(&mut open) {
                let entry = entry_at(repo, &tree, path.as_str())?;
                let blob = entry.as_ref().map(|entry| BlobId::new(entry.id().to_string()));
                let is_unchanged = versions.last().is_some_and(|last| Some(&last.blob) == blob.as_ref());
                if let Some(last) = versions.last_mut().filter(|_| !is_unchanged) {
                    last.parent.get_or_insert_with(|| sha(commit.id()));
                }
                let (Some(entry), Some(blob)) = (entry, blob) else {
                    found.insert(path.clone(), versions);
                    continue;
                };
                match entry.kind() {
                    Some(ObjectType::Tree) => continue,
                    Some(ObjectType::Blob) if !is_unchanged => versions.push(FileVersion { blob, parent: None }),
                    // Unchanged, or a submodule, which has no files in this repository.
                    _ => {}
                }
                open.insert(path, versions);
            }
        }
        let Some(parent) = parent_with_files(repo, &commit, open.keys().copied())? else {
            if repo.is_shallow() {
                return Ok(false);
            }
            found.extend(open.into_iter().map(|(path, versions)| (path.clone(), versions)));
            break;
        };
        commit = read_commit(repo, parent)?;
    }
    Ok(true)
}

/// The parent that shares the most `paths` with a `commit`, and of those the newest.
fn parent_with_files<'p>(
    repo: &Repository,
    commit: &Commit<'_>,
    paths: impl Iterator<Item = &'p TreePath> + Clone,
) -> Result<Option<Oid>, git2::Error> {
    if commit.parent_count() < 2 {
        return Ok(commit.parent_ids().next());
    }
    let id_at = |tree: &Tree<'_>, path: &TreePath| Some(entry_at(repo, tree, path.as_str()).ok()??.id());
    let own = read_tree(repo, commit.tree_id())?;
    let mut ranked = Vec::new();
    for id in commit.parent_ids().rev() {
        let parent = read_commit(repo, id)?;
        let tree = read_tree(repo, parent.tree_id())?;
        let shared = paths.clone().filter(|path| id_at(&tree, path) == id_at(&own, path)).count();
        ranked.push(((shared, parent.time().seconds()), id));
    }
    Ok(ranked.into_iter().max_by_key(|(rank, _)| *rank).map(|(_, id)| id))
}

#[cfg(test)]
mod tests {

    use super::*;

    /// The contents of the versions of `prod/a`, after commits with these entries. `None`: they are
    /// not known.
    fn versions(entries: &[Entry]) -> Option<Vec<String>> {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
        let who = git2::Signature::new("Ann", "ann@example.com", &git2::Time::new(60, 0)).unwrap();
        let (path, mut tip) = (TreePath::new("prod/a"), None);
        for entry in entries {
            let mut files = repo.treebuilder(None).unwrap();
            let entry = match entry {
                Entry::Missing => None,
                Entry::File(text) => Some((repo.blob(text.as_bytes()).unwrap(), 0o100_644)),
                Entry::Directory => Some((files.write().unwrap(), 0o040_000)),
                Entry::Submodule => Some((Oid::from_str(&"1".repeat(40)).unwrap(), 0o160_000)),
            };
            entry.iter().for_each(|(id, mode)| drop(files.insert("a", *id, *mode).unwrap()));
            let mut root = repo.treebuilder(None).unwrap();
            root.insert("prod", files.write().unwrap(), 0o040_000).unwrap();
            let tree = repo.find_tree(root.write().unwrap()).unwrap();
            let parent = tip.map(|tip| repo.find_commit(tip).unwrap());
            tip = Some(repo.commit(None, &who, &who, "x", &tree, &parent.iter().collect::<Vec<_>>()).unwrap());
        }
        let tip = CommitSha::new(tip.unwrap().to_string());
        let (mut found, is_complete) = earlier_versions(&repo, &tip, std::slice::from_ref(&path)).unwrap();
        assert!(is_complete);
        let text = |version: FileVersion| {
            let parent =
                version.parent.map(|parent| repo.find_commit(Oid::from_str(parent.as_str()).unwrap()).unwrap());
            let entry = parent.and_then(|parent| parent.tree().unwrap().get_path("prod/a".as_ref()).ok());
            assert_ne!(entry.map(|entry| entry.id().to_string()).as_deref(), Some(version.blob.as_str()));
            let blob = repo.find_blob(Oid::from_str(version.blob.as_str()).unwrap()).unwrap();
            String::from_utf8(blob.content().to_vec()).unwrap()
        };
        Some(found.remove(&path)?.into_iter().map(text).collect())
    }

    #[derive(Clone)]
    enum Entry {
        Missing,
        File(&'static str),
        Directory,
        Submodule,
    }

    #[test]
    fn the_versions_go_back_to_the_creation_of_the_file() {
        use Entry::{Directory, File, Missing, Submodule};
        let files = [File("first"), Missing, File("second"), File("second"), File("third")];
        assert_eq!(versions(&files).unwrap(), ["third", "second"]);
        assert_eq!(versions(&[Missing, Submodule]).unwrap(), [""; 0]);
        assert_eq!(versions(&[File("first"), Submodule]).unwrap(), ["first"]);
        assert_eq!(versions(&[Directory, Submodule]), None);
    }

    #[test]
    fn a_long_history_is_not_searched_to_its_end() {
        assert!(versions(&vec![Entry::File("same"); MAX_SEARCHES]).is_some());
        assert_eq!(versions(&vec![Entry::File("same"); MAX_SEARCHES + 1]), None);
    }
}
