//! Lists the files below a directory of a commit, without reading them.

use std::collections::BTreeMap;

use git2::{ObjectType, Oid, Repository, Tree, TreeEntry};
use imbl::OrdMap;
use parking_lot::Mutex;

use super::difference::{MAX_DEPTH, differences, path_of};
use super::objects::{ReadFailure, directory_at, entry_at, read_tree, resolve_link};
use super::{Snapshot, has_ending};
use serin_base::commit::SkippedEntry;
use serin_base::ids::{BlobId, CommitSha, TreePath};

/// A tree can name the same subtree many times: a commit of ten kilobytes can have more files than
/// memory can hold. A million files take about a second and 150 MB, with short paths.
const MAX_ENTRIES: usize = 1_000_000;

/// The length of all paths. Names can have 64 KB, and each path repeats those of its directories.
const MAX_PATH_BYTES: usize = 256 << 20;

/// The longest path that Linux follows.
pub(super) const MAX_LINK_LENGTH: usize = 4_096;

/// Lists only files with one of these endings, in any case. `None`: all files.
pub(super) type Endings = Option<&'static [&'static str]>;

/// The last listing of a mirror. Most commits change few files, so most directories are not
/// read again.
#[derive(Debug, Default)]
pub(super) struct LastListing(Mutex<Option<(TreePath, Endings, Listed)>>);

impl LastListing {
    /// The files below `directory`.
    pub(super) fn list(
        &self,
        repo: &Repository,
        commit: &CommitSha,
        directory: &TreePath,
        endings: Endings,
    ) -> Result<Snapshot, ReadFailure> {
        let path = directory.as_str().trim_matches('/');
        let (root, tree) = directory_at(repo, commit, path)?;
        // Whether a link is broken depends on files outside of the directory.
        let last = self.0.lock().clone();
        let last = last.filter(|(at, of, last)| (at, *of) == (directory, endings) && last.snapshot.skipped.is_empty());
        let changed = last
            .zip(tree.as_ref())
            .and_then(|((_, _, listed), tree)| Listing { repo, root: &root, endings, listed }.with_changes(path, tree));
        let mut listed = match changed {
            Some(listed) => listed,
            None => {
                let snapshot = Snapshot { commit: commit.clone(), files: OrdMap::new(), skipped: BTreeMap::new() };
                let listed = Listed { snapshot, entries: 0, path_bytes: 0 };
                let mut listing = Listing { repo, root: &root, endings, listed };
                tree.iter().try_for_each(|tree| listing.add(path, tree, 0))?;
                listing.listed
            }
        };
        listed.snapshot.commit = commit.clone();
        *self.0.lock() = Some((directory.clone(), endings, listed.clone()));
        Ok(listed.snapshot)
    }
}

/// The files so far. The counts never fall, so a whole listing decides about the limits.
#[derive(Clone, Debug)]
struct Listed {
    snapshot: Snapshot,
    /// The number of files and directories, also of files with other endings.
    entries: usize,
    /// The length of their paths.
    path_bytes: usize,
}

struct Listing<'r> {
    repo: &'r Repository,
    root: &'r Tree<'r>,
    endings: Endings,
    listed: Listed,
}

impl Listing<'_> {
    /// The files of `tree`, which is another version of the listed `directory`. `None`: only a
    /// whole listing can tell them.
    fn with_changes(mut self, directory: &str, tree: &Tree<'_>) -> Option<Listed> {
        let before = directory_at(self.repo, &self.listed.snapshot.commit, directory).ok()?.1?;
        let found = differences(self.repo, directory, [&before, tree])?;
        // A file can take the place of a directory, so all removals come first.
        let files = &mut self.listed.snapshot.files;
        for difference in &found {
            let inside = format!("{}/", difference.path);
            let below = files.range(TreePath::new(&inside)..).take_while(|(it, _)| it.as_str().starts_with(&inside));
            let removed = Vec::from_iter(below.map(|(path, _)| path.clone()).chain([TreePath::new(&difference.path)]));
            removed.iter().for_each(|path| drop(files.remove(path)));
        }
        for difference in found {
            difference
                .after
                .iter()
                .try_for_each(|it| self.add_entry(&difference.directory, it, difference.depth))
                .ok()?;
        }
        Some(self.listed)
    }

    /// Adds the entries of a directory.
    fn add(&mut self, directory: &str, tree: &Tree<'_>, depth: usize) -> Result<(), ReadFailure> {
        if depth > MAX_DEPTH {
            return Err(ReadFailure::TooLarge(format!("directories are nested deeper than {MAX_DEPTH} levels")));
        }
        tree.iter().try_for_each(|entry| self.add_entry(directory, &entry, depth))
    }

    fn add_entry(&mut self, directory: &str, entry: &TreeEntry<'_>, depth: usize) -> Result<(), ReadFailure> {
        let path = path_of(directory, entry);
        self.listed.entries += 1;
        self.listed.path_bytes += path.len();
        if self.listed.entries > MAX_ENTRIES {
            return Err(ReadFailure::TooLarge(format!("more than {MAX_ENTRIES} files and directories")));
        }
        if self.listed.path_bytes > MAX_PATH_BYTES {
            return Err(ReadFailure::TooLarge(format!("the paths of all files have more than {MAX_PATH_BYTES} bytes")));
        }
        let skipped = match entry.kind() {
            _ if entry.name().is_err() => SkippedEntry::NonUtf8Name,
            Some(ObjectType::Tree) => return self.add(&path, &read_tree(self.repo, entry.id())?, depth + 1),
            Some(ObjectType::Commit) => SkippedEntry::Submodule,
            _ if entry.filemode() == SYMLINK => self.resolve_link(directory, entry.id())?,
            _ => {
                if self.endings.is_none_or(|endings| has_ending(&path, endings)) {
                    self.listed.snapshot.files.insert(TreePath::new(path), BlobId::new(entry.id().to_string()));
                }
                return Ok(());
            }
        };
        self.listed.snapshot.skipped.insert(TreePath::new(path), skipped);
        Ok(())
    }

    /// The kind of a symbolic link in `directory`. The blob `id` contains its target.
    fn resolve_link(&self, directory: &str, id: Oid) -> Result<SkippedEntry, ReadFailure> {
        let odb = self.repo.odb()?;
        if odb.read_header(id)?.0 > MAX_LINK_LENGTH {
            return Ok(SkippedEntry::BrokenSymlink);
        }
        let object = odb.read(id)?;
        let target = std::str::from_utf8(object.data()).ok().and_then(|target| resolve_link(directory, target));
        let kind = match target.as_deref() {
            None => None,
            Some("") => Some(ObjectType::Tree),
            Some(target) => entry_at(self.repo, self.root, target)?.and_then(|entry| entry.kind()),
        };
        Ok(match kind {
            Some(ObjectType::Tree) => SkippedEntry::DirectorySymlink,
            Some(ObjectType::Blob) => SkippedEntry::Symlink,
            _ => SkippedEntry::BrokenSymlink,
        })
    }
}

const SYMLINK: i32 = 0o120_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::count_reads;

    const REGULAR: i32 = 0o100_644;
    const DIRECTORY: i32 = 0o040_000;

    /// A bare repository with a commit of the tree that `make` returns.
    fn repository(make: impl FnOnce(&Repository) -> Oid) -> (tempfile::TempDir, Repository, CommitSha) {
        let directory = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(directory.path()).unwrap();
        let tree = make(&repository);
        let who = git2::Signature::new("a", "a@example.com", &git2::Time::new(0, 0)).unwrap();
        let tree = repository.find_tree(tree).unwrap();
        let commit = repository.commit(None, &who, &who, "x", &tree, &[]).unwrap();
        drop(tree);
        (directory, repository, CommitSha::new(commit.to_string()))
    }

    fn tree(repository: &Repository, entries: &[(&str, Oid, i32)]) -> Oid {
        let mut builder = repository.treebuilder(None).unwrap();
        for (name, id, mode) in entries {
            builder.insert(name, *id, *mode).unwrap();
        }
        builder.write().unwrap()
    }

    #[test]
    #[ignore = "slow"]
    fn a_small_commit_with_more_files_than_fit_into_memory_is_refused() {
        let (_directory, repository, commit) = repository(|repository| {
            let blob = repository.blob(b"x").unwrap();
            let names: Vec<String> = (0..100).map(|i| format!("f{i}")).collect();
            let files: Vec<_> = names.iter().map(|name| (name.as_str(), blob, REGULAR)).collect();
            // 10^10 files in five small trees.
            (0..4).fold(tree(repository, &files), |below, _| {
                let directories: Vec<_> = names.iter().map(|name| (name.as_str(), below, DIRECTORY)).collect();
                tree(repository, &directories)
            })
        });
        let failure = LastListing::default().list(&repository, &commit, &TreePath::new(""), None).unwrap_err();
        assert!(
            matches!(&failure, ReadFailure::TooLarge(why) if why == "more than 1000000 files and directories"),
            "{failure:?}"
        );
        // A directory of it that is small enough can be listed.
        assert_eq!(
            LastListing::default().list(&repository, &commit, &TreePath::new("f1/f2/f3"), None).unwrap().files.len(),
            10_000
        );
    }

    #[test]
    #[ignore = "slow"]
    fn a_small_commit_with_more_directories_than_can_be_read_is_refused() {
        let (_directory, repository, commit) = repository(|repository| {
            let names: Vec<String> = (0..10).map(|i| format!("d{i}")).collect();
            // 10^12 directories without a file.
            (0..12).fold(tree(repository, &[]), |below, _| {
                let directories: Vec<_> = names.iter().map(|name| (name.as_str(), below, DIRECTORY)).collect();
                tree(repository, &directories)
            })
        });
        let failure = LastListing::default().list(&repository, &commit, &TreePath::new(""), None).unwrap_err();
        assert!(matches!(&failure, ReadFailure::TooLarge(why) if why.starts_with("more than 1000000")), "{failure:?}");
    }

    #[test]
    fn directories_that_are_nested_too_deep_are_refused() {
        let (_directory, repository, commit) = repository(|repository| {
            let blob = repository.blob(b"x").unwrap();
            (0..5_000).fold(tree(repository, &[("f", blob, REGULAR)]), |below, _| {
                tree(repository, &[("d", below, DIRECTORY)])
            })
        });
        let failure = LastListing::default().list(&repository, &commit, &TreePath::new(""), None).unwrap_err();
        assert!(matches!(&failure, ReadFailure::TooLarge(why) if why.contains("deeper than 256")), "{failure:?}");
    }

    #[test]
    fn a_listing_is_the_same_whichever_commit_was_listed_before() {
        let (_directory, repository, _) = repository(|repository| tree(repository, &[]));
        let blob = |text: &str| repository.blob(text.as_bytes()).unwrap();
        let commit = |below: &[(&str, Oid, i32)], beside: &str| {
            let root = [("a", tree(&repository, below), DIRECTORY), (beside, blob("x"), REGULAR)];
            let root = repository.find_tree(tree(&repository, &root)).unwrap();
            let who = git2::Signature::new("a", "a@example.com", &git2::Time::new(0, 0)).unwrap();
            CommitSha::new(repository.commit(None, &who, &who, "x", &root, &[]).unwrap().to_string())
        };
        let nested = |text| tree(&repository, &[("c.yaml", blob(text), REGULAR), ("d.txt", blob(text), REGULAR)]);
        let commits = [
            commit(&[("b.yaml", blob("1"), REGULAR)], "z"),
            commit(&[("b.yaml", blob("2"), REGULAR)], "z"),
            commit(&[("b.yaml", blob("1"), REGULAR), ("new.yaml", blob("1"), REGULAR)], "z"),
            commit(&[("renamed.yaml", blob("1"), REGULAR)], "z"),
            commit(&[("b.yaml", nested("1"), DIRECTORY)], "z"),
            commit(&[("b.yaml", nested("2"), DIRECTORY)], "z"),
            commit(&[("b", nested("1"), DIRECTORY), ("b.yaml", blob("1"), REGULAR)], "z"),
            commit(&[("b.yaml", blob("../z"), SYMLINK)], "z"),
            commit(&[("b.yaml", blob("../z"), SYMLINK)], "other"),
        ];
        let questions: [(&str, Endings); 3] = [("", None), ("a", None), ("a", Some(&[".yaml"]))];
        let all: Vec<_> = commits.iter().flat_map(|commit| questions.map(|question| (commit, question))).collect();
        for pair in all.iter().flat_map(|first| all.iter().map(move |second| [first, second])) {
            let last = LastListing::default();
            for (commit, (directory, endings)) in pair {
                let directory = TreePath::new(*directory);
                let listed = last.list(&repository, commit, &directory, *endings).unwrap();
                assert_eq!(
                    listed,
                    LastListing::default().list(&repository, commit, &directory, *endings).unwrap(),
                    "{pair:?}"
                );
            }
        }
    }

    #[test]
    fn an_added_file_costs_the_same_reads_among_any_number_of_directories() {
        let reads = [10, 200].map(|size| {
            let (_directory, repository, _) = repository(|repository| tree(repository, &[]));
            let who = git2::Signature::new("a", "a@example.com", &git2::Time::new(0, 0)).unwrap();
            let commit = |size: usize| {
                let file = ("a.yaml", repository.blob(b"x").unwrap(), REGULAR);
                let names = Vec::from_iter((0..size).map(|i| format!("d{i}")));
                let all = Vec::from_iter(names.iter().map(|it| (it.as_str(), tree(&repository, &[file]), DIRECTORY)));
                let root = repository.find_tree(tree(&repository, &all)).unwrap();
                CommitSha::new(repository.commit(None, &who, &who, "x", &root, &[]).unwrap().to_string())
            };
            let last = LastListing::default();
            let list = |size| last.list(&repository, &commit(size), &TreePath::new(""), None).unwrap().files.len();
            list(size);
            count_reads(|| assert_eq!(list(size + 1), size + 1))
        });
        assert!(reads[0] == reads[1] && reads[0] < 10, "{reads:?}");
    }

    #[test]
    fn only_files_with_the_wanted_endings_are_listed() {
        let (_directory, repository, commit) = repository(|repository| {
            let (file, link) = (repository.blob(b"x").unwrap(), repository.blob(b"../b.YAML").unwrap());
            let below = tree(repository, &[("c.yaml", file, REGULAR), ("link", link, SYMLINK)]);
            tree(repository, &[("a", below, DIRECTORY), ("b.YAML", file, REGULAR), ("d.txt", file, REGULAR)])
        });
        let listed = |root, endings| {
            let snapshot = LastListing::default().list(&repository, &commit, &TreePath::new(root), endings).unwrap();
            assert_eq!(snapshot.skipped, BTreeMap::from([(TreePath::new("a/link"), SkippedEntry::Symlink)]));
            snapshot.files.keys().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(listed("", None), ["a/c.yaml", "b.YAML", "d.txt"]);
        assert_eq!(listed("", Some(&[".yaml"])), ["a/c.yaml", "b.YAML"]);
        assert_eq!(listed("a", None), ["a/c.yaml"]);
    }
}
