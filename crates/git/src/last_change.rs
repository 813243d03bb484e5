//! Runs the search of `change_search` in a repository, and remembers what its commits change.

use std::collections::{BTreeSet, HashMap, HashSet};

use git2::{Commit, ErrorCode, Oid, Repository};
use parking_lot::Mutex;

use super::LastChange;
use super::change_search::{self, CommitGraph, MAX_RECENT, SearchEnd};
use super::difference::differences;
use super::directories::LargeDirectories;
use super::objects::{ReadFailure, find_commit, oid, read_commit, read_tree, sha};
use serin_base::ids::{CommitSha, TreePath};

/// How many commits are remembered, in about 30 MB. Only an app whose last change is that long ago
/// needs so many.
const MAX_KNOWN: usize = 150_000;

/// If the paths that a commit has changed are longer in total, it is remembered without them.
const MAX_PATH_BYTES: usize = 2_048;

/// What the commits that were searched have changed. So one walk of the history serves all files.
#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    changes: Mutex<HashMap<Oid, Box<[ChangeFromParent]>>>,
    pub(super) directories: LargeDirectories,
}

#[derive(Debug)]
struct ChangeFromParent {
    parent: Oid,
    /// The files and the whole directories that differ from it. `None`: any.
    paths: Option<Box<[TreePath]>>,
}

impl ChangeLog {
    /// See [`super::Repository::last_change_in`].
    pub(super) fn last_change(
        &self,
        repo: &Repository,
        commit: &CommitSha,
        paths: &[TreePath],
        end: &SearchEnd,
    ) -> Result<Option<LastChange>, ReadFailure> {
        let tip = find_commit(repo, commit)?.id();
        // Searches that run at the same time would all read the same commits.
        let known = &mut *self.changes.lock();
        let since = end.since().and_then(oid);
        let mut search = PathSearch { repo, directories: &self.directories, known, paths, tip, since, new: None };
        let found = change_search::last_change(&mut search, tip, end)?;
        Ok(found.map(|found| LastChange::new(sha(found.commit), found.parents.into_iter().map(sha))))
    }
}

struct PathSearch<'a> {
    repo: &'a Repository,
    directories: &'a LargeDirectories,
    known: &'a mut HashMap<Oid, Box<[ChangeFromParent]>>,
    paths: &'a [TreePath],
    tip: Oid,
    since: Option<Oid>,
    /// The commits after `since`. They are listed at the first merge, whose branch can bypass it.
    new: Option<HashSet<Oid>>,
}

impl PathSearch<'_> {
    /// `None`: a shallow repository lacks the parents.
    fn read_changes(&self, id: Oid) -> Result<Option<Box<[ChangeFromParent]>>, git2::Error> {
        let commit = read_commit(self.repo, id)?;
        if commit.parent_count() == 0 && self.repo.is_shallow() {
            return Ok(None);
        }
        let mut changes = Vec::new();
        for parent in commit.parent_ids() {
            let before = match read_commit(self.repo, parent) {
                Err(error) if error.code() == ErrorCode::NotFound && self.repo.is_shallow() => return Ok(None),
                before => before?,
            };
            changes.push(ChangeFromParent { parent, paths: changed_paths(self.repo, [&before, &commit]) });
        }
        Ok(Some(changes.into()))
    }

    fn entry(&self, commit: Oid, path: &TreePath) -> Result<Option<Oid>, git2::Error> {
        let tree = read_commit(self.repo, commit)?.tree_id();
        if path.as_str().is_empty() {
            return Ok(Some(tree));
        }
        Ok(self.directories.entry_at(self.repo, tree, path.as_str())?.map(|entry| entry.id))
    }
}

impl CommitGraph for PathSearch<'_> {
    type Id = Oid;
    type Error = git2::Error;

    fn parents(&mut self, commit: &Oid) -> Result<Option<Vec<Oid>>, git2::Error> {
        if !self.known.contains_key(commit) {
            let Some(changes) = self.read_changes(*commit)? else { return Ok(None) };
            if self.known.len() >= MAX_KNOWN {
                self.known.clear();
            }
            self.known.insert(*commit, changes);
        }
        let parents = Vec::from_iter(self.known[commit].iter().map(|change| change.parent));
        if let Some(since) = self.since.filter(|_| parents.len() > 1 && self.new.is_none()) {
            self.new = commits_after(self.repo, self.tip, since).ok().map(|new| new.flatten().collect());
        }
        Ok(Some(parents))
    }

    fn differs(&mut self, commit: &Oid, parent: &Oid) -> Result<bool, git2::Error> {
        let change = self.known[commit].iter().find(|change| change.parent == *parent);
        let changed = change.and_then(|change| change.paths.as_ref());
        for path in self.paths {
            // A commit can also change only the mode of a file.
            let may_differ = changed.is_none_or(|changed| changed.iter().any(|changed| changed.overlaps(path)));
            if may_differ && self.entry(*parent, path)? != self.entry(*commit, path)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_past_end(&mut self, commit: &Oid) -> bool {
        self.since == Some(*commit) || self.new.as_ref().is_some_and(|new| !new.contains(commit))
    }

    fn is_ancestor(&mut self, commit: &Oid, of: &Oid) -> bool {
        self.repo.graph_descendant_of(*of, *commit).unwrap_or(false)
    }
}

/// The commits that `tip` contains, and `since` does not.
fn commits_after(repo: &Repository, tip: Oid, since: Oid) -> Result<git2::Revwalk<'_>, git2::Error> {
    let mut walk = repo.revwalk()?;
    walk.push(tip)?;
    walk.hide(since)?;
    Ok(walk)
}

/// See [`super::Repository::paths_changed_since`]. A later commit may have undone a change, so this
/// compares each commit with a parent. A merge changes only what differs from all of its parents.
pub(super) fn paths_changed_since(repo: &Repository, commit: Oid, since: Oid) -> Option<Vec<TreePath>> {
    if commit != since && !repo.graph_descendant_of(commit, since).ok()? {
        return None;
    }
    let mut paths = BTreeSet::new();
    for (count, id) in commits_after(repo, commit, since).ok()?.enumerate() {
        let commit = read_commit(repo, id.ok()?).ok().filter(|_| count < MAX_RECENT)?;
        let parent = read_commit(repo, commit.parent_ids().next()?).ok()?;
        paths.extend(changed_paths(repo, [&parent, &commit])?);
    }
    Some(paths.into_iter().collect())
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
        let change =
            ChangeLog::default().last_change(&repo, &tip, &[TreePath::new("a")], &SearchEnd::Recent).unwrap()?;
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
    fn the_order_of_the_parents_of_a_merge_makes_no_difference() {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
        // The last commit undoes a change, so both parents have the same file.
        let commits =
            Vec::from_iter(write_commits(&repo, &["1", "2", "1"]).into_iter().map(|id| repo.find_commit(id).unwrap()));
        let (old, undone) = (&commits[0], &commits[2]);
        for parents in [[old, undone], [undone, old]] {
            let merge =
                repo.commit(None, &old.author(), &old.author(), "merge", &undone.tree().unwrap(), &parents).unwrap();
            let found = ChangeLog::default().last_change(&repo, &sha(merge), &[TreePath::new("a")], &SearchEnd::Recent);
            assert_eq!(found.unwrap().unwrap().commit, sha(undone.id()));
        }
    }

    #[test]
    fn the_search_ends() {
        assert_eq!(found(&[&["1"][..], &["2"; MAX_RECENT + 1]].concat()), None);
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
            let found = |path: &str| {
                log.last_change(&repo, &tip, &[TreePath::new(path)], &SearchEnd::Recent).unwrap().unwrap().commit
            };
            let reads =
                count_reads(|| (0..size).for_each(|i| assert_eq!(found(&format!("agents/{i}")), sha(commits[i]))));
            assert!(reads <= 13 * size, "{reads} reads for {size} files");
            assert_eq!([found("agents"), found("")], [tip.clone(), tip.clone()]);
        }
    }
}
