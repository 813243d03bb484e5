//! Compares two trees, and reads only the directories that differ.

use std::cmp::Ordering;

use git2::{ObjectType, Repository, Tree, TreeEntry};

use super::objects::read_tree;

/// [`TreeComparison::compare`] is recursive, and no checkout has paths this deep.
pub(super) const MAX_DEPTH: usize = 256;

/// If the directories that differ have more entries, the differences could need too much memory.
const MAX_ENTRIES: usize = 30_000;

/// A file or a whole directory that was added, changed or removed.
pub(super) struct TreeDifference {
    /// The directory that has it.
    pub(super) directory: String,
    /// The number of directories between that one and the compared trees.
    pub(super) depth: usize,
    pub(super) path: String,
    /// `None`: it was removed.
    pub(super) after: Option<TreeEntry<'static>>,
}

/// The differences between two versions of `directory`. `None`: the directories that differ have
/// more than [`MAX_ENTRIES`], or one of them is damaged.
pub(super) fn differences(repo: &Repository, directory: &str, trees: [&Tree<'_>; 2]) -> Option<Vec<TreeDifference>> {
    let mut comparison = TreeComparison { repo, entries_left: MAX_ENTRIES, found: Vec::new() };
    comparison.compare(directory, trees, 0)?;
    Some(comparison.found)
}

/// The path of an entry in a directory.
pub(super) fn path_of(directory: &str, entry: &TreeEntry<'_>) -> String {
    let name = String::from_utf8_lossy(entry.name_bytes());
    if directory.is_empty() { name.into_owned() } else { format!("{directory}/{name}") }
}

/// The longest path that Linux opens. Each difference has a copy of the path of its directory.
const MAX_PATH_LENGTH: usize = 4_096;

struct TreeComparison<'r> {
    repo: &'r Repository,
    entries_left: usize,
    found: Vec<TreeDifference>,
}

impl TreeComparison<'_> {
    fn compare(&mut self, directory: &str, trees: [&Tree<'_>; 2], depth: usize) -> Option<()> {
        self.entries_left = self.entries_left.checked_sub(trees[0].len().max(trees[1].len()))?;
        let is_sorted = |tree: &&Tree<'_>| tree.iter().is_sorted_by(|a, b| a < b);
        if depth > MAX_DEPTH || directory.len() > MAX_PATH_LENGTH || !trees.iter().all(is_sorted) {
            return None;
        }
        let [mut before, mut after] = trees.map(|tree| tree.iter().peekable());
        loop {
            let (old, new) = match before.peek().zip(after.peek()).map(|(old, new)| old.cmp(new)) {
                Some(Ordering::Less) => (before.next(), None),
                Some(Ordering::Greater) => (None, after.next()),
                Some(Ordering::Equal) | None => (before.next(), after.next()),
            };
            let Some(entry) = new.as_ref().or(old.as_ref()) else { return Some(()) };
            match old.as_ref().zip(new.as_ref()) {
                Some((old, new)) if (old.id(), old.filemode()) == (new.id(), new.filemode()) => {}
                // The order of git never takes a file and a directory for the same entry.
                Some((old, new)) if new.kind() == Some(ObjectType::Tree) => {
                    let trees = [&read_tree(self.repo, old.id()).ok()?, &read_tree(self.repo, new.id()).ok()?];
                    self.compare(&path_of(directory, new), trees, depth + 1)?;
                }
                Some(_) | None => self.found.push(TreeDifference {
                    directory: directory.to_owned(),
                    depth,
                    path: path_of(directory, entry),
                    after: new.as_ref().map(TreeEntry::to_owned),
                }),
            }
        }
    }
}
