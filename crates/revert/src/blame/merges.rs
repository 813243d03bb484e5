//! Turns a history with merges into a line of commits, as a rebase would. The other rules then need
//! not know about branches.

use std::collections::BTreeMap;

use super::edits::{FileChange, FileText, PathCommit, edits_between};
use super::undo::undo;
use serin_base::ids::TreePath;

impl PathCommit {
    /// A merge, from its differences to each parent. It has no edits, because those belong to the
    /// merged commits.
    pub fn of_merge(first: Self, others: Vec<Self>) -> Self {
        let mut files = first.files;
        for other in others {
            files = files.zip(other.files).map(|(files, more)| files.into_iter().chain(more).collect());
        }
        for change in files.iter_mut().flat_map(BTreeMap::values_mut) {
            change.before.clone_from(&change.after);
        }
        Self::new(first.commit, files)
    }
}

/// Gives each of these `commits` the files that the next one starts from. They come newest first,
/// and each before its parents. A merge with edits of its own, such as a resolved conflict, becomes
/// unread, and so is a suspect that only a person may revert.
pub fn rebase(commits: &mut [PathCommit]) {
    // The files that differ from those of the next commit, with the index of the merge that has
    // made them.
    let mut merged = BTreeMap::<TreePath, (usize, FileText)>::new();
    for (index, commit) in commits.iter_mut().enumerate() {
        let mut has_conflict = false;
        for (file, change) in commit.files.iter_mut().flatten() {
            if change.before == change.after {
                change.after = merged.entry(file.clone()).or_insert((index, change.after.clone())).1.clone();
                change.before.clone_from(&change.after);
                continue;
            }
            let Some((_, text)) = merged.get_mut(file) else { continue };
            let Some(before) = undo(file, text, change) else {
                has_conflict = true;
                continue;
            };
            let has_reached_base = edits_between(file, &before, &change.before).is_empty();
            *change = FileChange { after: std::mem::replace(text, before.clone()), before };
            if has_reached_base {
                merged.remove(file);
            }
        }
        if has_conflict {
            commit.files = None;
        }
    }
    for (index, _) in merged.into_values() {
        commits[index].files = None;
    }
    // The files have changed, so discard the edits that each commit has cached.
    for commit in commits {
        *commit = PathCommit::new(commit.commit.clone(), commit.files.take());
    }
}
