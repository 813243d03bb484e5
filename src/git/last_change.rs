//! Finds the commit that has last changed a file.

use git2::{Commit, ErrorCode, Oid, Repository};

use super::LastChange;
use super::objects::{ReadFailure, entry_at, find_commit, oid, read_commit, read_tree, sha};
use crate::ids::{CommitSha, TreePath};

/// How many commits are searched. Callers look for a change that was fetched just now.
const MAX_COMMITS: usize = if cfg!(test) { 5 } else { 1_000 };

/// Follows the first parent of each merge, as the branch did. `None`: the last commits have not
/// changed the file, or a shallow repository does not have the commit before. The search ends
/// at `since`, or without it after [`MAX_COMMITS`].
pub(super) fn last_change(
    repo: &Repository,
    commit: &CommitSha,
    path: &TreePath,
    since: Option<&CommitSha>,
) -> Result<Option<LastChange>, ReadFailure> {
    let entry = |commit: &Commit<'_>| -> Result<Option<Oid>, git2::Error> {
        if path.as_str().is_empty() {
            return Ok(Some(commit.tree_id()));
        }
        let tree = read_tree(repo, commit.tree_id())?;
        Ok(entry_at(repo, &tree, path.as_str())?.map(|entry| entry.id()))
    };
    let mut commit = find_commit(repo, commit)?;
    let current = entry(&commit)?;
    let end = since.and_then(oid);
    for _ in 0..if end.is_some() { usize::MAX } else { MAX_COMMITS } {
        if end == Some(commit.id()) {
            break;
        }
        let change = |parent| Ok(Some(LastChange { commit: sha(commit.id()), parent }));
        let parent = match commit.parent_ids().next().map(|parent| read_commit(repo, parent)) {
            Some(Ok(parent)) => parent,
            Some(Err(error)) if error.code() != ErrorCode::NotFound => return Err(error.into()),
            _ if repo.is_shallow() => return Ok(None),
            Some(Err(error)) => return Err(error.into()),
            None => return change(None),
        };
        if entry(&parent)? != current {
            return change(Some(sha(parent.id())));
        }
        commit = parent;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of the last commit that changed `a` and of its parent, after commits that write
    /// these texts into it.
    fn found(texts: &[&str]) -> Option<(usize, Option<usize>)> {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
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
        let number = |commit: &CommitSha| commits.iter().position(|known| sha(*known) == *commit).unwrap();
        let tip = sha(*commits.last().unwrap());
        let change = last_change(&repo, &tip, &TreePath::new("a"), None).unwrap()?;
        Some((number(&change.commit), change.parent.as_ref().map(number)))
    }

    #[test]
    fn later_commits_of_other_files_do_not_count() {
        assert_eq!(found(&["1", "2", "2", "2"]), Some((1, Some(0))));
        assert_eq!(found(&["1", "2", "1"]), Some((2, Some(1))));
        assert_eq!(found(&["1", "1"]), Some((0, None)));
    }

    #[test]
    fn the_search_ends() {
        assert_eq!(found(&["1", "2", "2", "2", "2", "2", "2"]), None);
    }
}
