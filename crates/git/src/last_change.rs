//! Finds the commit that has last changed a file.

use std::collections::{BTreeSet, HashMap};

use git2::{Commit, ErrorCode, Oid, Repository};
use parking_lot::Mutex;

use super::LastChange;
use super::difference::differences;
use super::directories::LargeDirectories;
use super::objects::{ReadFailure, find_commit, oid, read_commit, read_tree, sha};
use serin_base::ids::{CommitSha, TreePath};

/// How many commits are searched. Callers look for a change that was fetched just now.
const MAX_COMMITS: usize = if cfg!(test) { 50 } else { 1_000 };

/// How many commits are remembered, in a few megabytes.
const MAX_KNOWN: usize = 10_000;

/// If the paths that a commit has changed are longer in total, it is remembered without them.
const MAX_PATH_BYTES: usize = 2_048;

/// What the commits that were searched have changed. So one walk of the history serves all files.
#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    changes: Mutex<HashMap<Oid, LoggedChange>>,
    pub(super) directories: LargeDirectories,
}

#[derive(Debug)]
struct LoggedChange {
    /// The first parent.
    parent: Oid,
    /// The files and the whole directories that differ from it. `None`: any.
    paths: Option<Box<[TreePath]>>,
}

impl ChangeLog {
    /// Follows the first parent of each merge, as the branch did. `None`: the last commits have not
    /// changed the file, or a shallow repository does not have the commit before. The search ends
    /// at `since`, or without it after [`MAX_COMMITS`].
    pub(super) fn last_change(
        &self,
        repo: &Repository,
        commit: &CommitSha,
        path: &TreePath,
        since: Option<&CommitSha>,
    ) -> Result<Option<LastChange>, ReadFailure> {
        let entry = |id: Oid| -> Result<Option<Oid>, git2::Error> {
            let tree = read_commit(repo, id)?.tree_id();
            if path.as_str().is_empty() {
                return Ok(Some(tree));
            }
            Ok(self.directories.entry_at(repo, tree, path.as_str())?.map(|entry| entry.id))
        };
        let (mut id, end) = (find_commit(repo, commit)?.id(), since.and_then(oid));
        // Searches that run at the same time would all read the same commits.
        let mut known = self.changes.lock();
        for _ in 0..if end.is_some() { usize::MAX } else { MAX_COMMITS } {
            if end == Some(id) {
                break;
            }
            let change = |parent| Ok(Some(LastChange { commit: sha(id), parent }));
            if !known.contains_key(&id) {
                let commit = read_commit(repo, id)?;
                let parent = match commit.parent_ids().next().map(|parent| read_commit(repo, parent)) {
                    Some(Ok(parent)) => parent,
                    Some(Err(error)) if error.code() != ErrorCode::NotFound => return Err(error.into()),
                    _ if repo.is_shallow() => return Ok(None),
                    Some(Err(error)) => return Err(error.into()),
                    None => return change(None),
                };
                if known.len() >= MAX_KNOWN {
                    known.clear();
                }
                known.insert(id, LoggedChange { parent: parent.id(), paths: changed_paths(repo, [&parent, &commit]) });
            }
            let LoggedChange { parent, paths } = &known[&id];
            // A commit can also change only the mode of a file.
            let may_differ = paths.as_ref().is_none_or(|paths| paths.iter().any(|changed| changed.overlaps(path)));
            if may_differ && entry(*parent)? != entry(id)? {
                return change(Some(sha(*parent)));
            }
            id = *parent;
        }
        Ok(None)
    }
}

/// See [`super::Repository::paths_changed_since`]. A later commit may have undone a change, so this
/// compares each commit with its parent.
pub(super) fn paths_changed_since(repo: &Repository, commit: Oid, since: Oid) -> Option<Vec<TreePath>> {
    let mut paths = BTreeSet::new();
    let mut commit = read_commit(repo, commit).ok()?;
    for _ in 0..MAX_COMMITS {
        if commit.id() == since {
            return Some(paths.into_iter().collect());
        }
        let parent = read_commit(repo, commit.parent_ids().next()?).ok()?;
        paths.extend(changed_paths(repo, [&parent, &commit])?);
        commit = parent;
    }
    None
}

fn changed_paths(repo: &Repository, commits: [&Commit<'_>; 2]) -> Option<Box<[TreePath]>> {
    let [before, after] = commits.map(|commit| read_tree(repo, commit.tree_id()).ok());
    let found = differences(repo, "", [&before?, &after?])?;
    let is_short = found.iter().map(|it| it.path.len()).sum::<usize>() <= MAX_PATH_BYTES;
    is_short.then(|| found.into_iter().map(|it| TreePath::new(it.path)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::count_reads;

    /// Commits that write these texts into `a`. Each also changes `other`.
    fn write_commits(repo: &Repository, texts: &[&str]) -> Vec<Oid> {
        let who = git2::Signature::new("Ann", "ann@example.com", &git2::Time::new(60, 0)).unwrap();
        let mut commits: Vec<Oid> = Vec::new();
        for (i, text) in texts.iter().enumerate() {
            let mut files = repo.treebuilder(None).unwrap();
            files.insert("a", repo.blob(text.as_bytes()).unwrap(), 0o100_644).unwrap();
            files.insert("other", repo.blob(&[u8::try_from(i).unwrap()]).unwrap(), 0o100_644).unwrap();
            let tree = repo.find_tree(files.write().unwrap()).unwrap();
            let parent = commits.last().map(|parent| repo.find_commit(*parent).unwrap());
            let parents: Vec<&Commit<'_>> = parent.iter().collect();
            commits.push(repo.commit(None, &who, &who, "x", &tree, &parents).unwrap());
        }
        commits
    }

    /// The numbers of the last commit that changed `a` and of its parent.
    fn found(texts: &[&str]) -> Option<(usize, Option<usize>)> {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
        let commits = write_commits(&repo, texts);
        let number = |commit: &CommitSha| commits.iter().position(|known| sha(*known) == *commit).unwrap();
        let tip = sha(*commits.last().unwrap());
        let change = ChangeLog::default().last_change(&repo, &tip, &TreePath::new("a"), None).unwrap()?;
        Some((number(&change.commit), change.parent.as_ref().map(number)))
    }

    #[test]
    fn later_commits_of_other_files_do_not_count() {
        assert_eq!(found(&["1", "2", "2", "2"]), Some((1, Some(0))));
        assert_eq!(found(&["1", "2", "1"]), Some((2, Some(1))));
        assert_eq!(found(&["1", "1"]), Some((0, None)));
    }

    #[test]
    fn the_changed_paths_include_an_undone_change_and_are_unknown_after_a_force_push() {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
        let commits = write_commits(&repo, &["1", "2", "1", "1"]);
        let between = |since: usize, tip: usize| paths_changed_since(&repo, commits[tip], commits[since]);
        assert_eq!(between(0, 3).unwrap(), ["a", "other"].map(TreePath::new));
        assert_eq!(between(2, 3).unwrap(), [TreePath::new("other")]);
        assert_eq!(between(3, 2), None);
    }

    #[test]
    fn the_search_ends() {
        assert_eq!(found(&[&["1"][..], &["2"; MAX_COMMITS + 1]].concat()), None);
    }

    #[test]
    fn one_walk_finds_the_last_changes_of_all_files() {
        for size in [10, 40] {
            let directory = tempfile::tempdir().unwrap();
            let repo = Repository::init_bare(directory.path()).unwrap();
            let who = git2::Signature::new("Ann", "ann@example.com", &git2::Time::new(60, 0)).unwrap();
            let (mut files, mut commits) = (repo.treebuilder(None).unwrap(), Vec::<Oid>::new());
            for i in 0..size {
                files.insert(i.to_string(), repo.blob(b"x").unwrap(), 0o100_644).unwrap();
                let mut root = repo.treebuilder(None).unwrap();
                root.insert("agents", files.write().unwrap(), 0o040_000).unwrap();
                let tree = repo.find_tree(root.write().unwrap()).unwrap();
                let parent = commits.last().map(|parent| repo.find_commit(*parent).unwrap());
                commits.push(repo.commit(None, &who, &who, "x", &tree, &Vec::from_iter(&parent)).unwrap());
            }
            let (log, tip) = (ChangeLog::default(), sha(commits[size - 1]));
            let found = |path: &str| log.last_change(&repo, &tip, &TreePath::new(path), None).unwrap().unwrap().commit;
            let reads =
                count_reads(|| (0..size).for_each(|i| assert_eq!(found(&format!("agents/{i}")), sha(commits[i]))));
            assert!(reads <= 13 * size, "{reads} reads for {size} files");
            assert_eq!([found("agents"), found("")], [tip.clone(), tip.clone()]);
        }
    }
}
