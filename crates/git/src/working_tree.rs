//! The files of a working tree, as a commit would contain them.
//!
//! `serin check` and `serin diff` read them before the commit. Ignored files are left out, unless
//! they are tracked or named by the user. Paths start at the root of the repository, as in the
//! messages of the daemon.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};

use git2::{ErrorCode, Repository};

use super::difference::MAX_DEPTH;
use super::format::{has_unknown_format, in_known_format};
use super::ignored_paths::ignored_in;
use super::objects::resolve_link;
use serin_base::commit::SkippedEntry;
use serin_base::ids::TreePath;

/// The files of a working tree.
#[derive(Debug, Default)]
pub struct WorkingTreeFiles {
    /// The absolute paths of regular files, by path from the root.
    pub files: BTreeMap<TreePath, PathBuf>,
    /// Entries that Serin does not read.
    pub skipped: BTreeMap<TreePath, SkippedEntry>,
}

/// Why a path cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum WorkingTreeError {
    /// The path does not exist.
    #[error("{path} not found")]
    Missing { path: String },
    /// The path is a symbolic link.
    #[error("{path} is a symbolic link, which is not followed\n  hint: use the path of its target")]
    Link { path: String },
    /// The path is a device, a pipe or a socket.
    #[error("{path} is neither a file nor a directory")]
    Special { path: String },
    /// Directories are nested too deep.
    #[error("{path} is nested deeper than {MAX_DEPTH} directories")]
    TooDeep { path: String },
    /// The repository cannot be opened.
    #[error("cannot open the repository {path}: {why}")]
    Repository {
        /// Its directory.
        path: String,
        /// The cause, with a hint if there is one.
        why: String,
    },
    /// The file or directory cannot be read.
    #[error("cannot read {path}")]
    Read {
        path: String,
        /// The cause.
        source: io::Error,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RepositoryKind {
    None,
    Readable,
    /// libgit2 cannot open it.
    OfUnknownFormat,
}

/// The working tree of a repository, or a directory without one.
pub struct WorkingTree {
    root: PathBuf,
    repository: RepositoryKind,
    /// Whether a listing continues after an inner directory that cannot be read.
    skips_unreadable: bool,
}

impl WorkingTree {
    /// The working tree that contains `here`, or `here` itself if there is none.
    ///
    /// # Errors
    /// If the repository cannot be opened.
    pub fn around(here: &Path) -> Result<Self, WorkingTreeError> {
        let canonical = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_path_buf());
        let (here, discovered) = (canonical(here), Repository::discover(here).and_then(in_known_format));
        if discovered.as_ref().is_err_and(has_unknown_format)
            && let Some(root) = here.ancestors().find(|directory| directory.join(".git").exists())
        {
            let repository = RepositoryKind::OfUnknownFormat;
            return Ok(Self { root: root.to_path_buf(), repository, skips_unreadable: false });
        }
        let repository = opened(&here, discovered)?.filter(|found| !found.is_bare());
        let root = repository.as_ref().and_then(Repository::workdir).map_or(here, canonical);
        let repository = if repository.is_some() { RepositoryKind::Readable } else { RepositoryKind::None };
        Ok(Self { root, repository, skips_unreadable: false })
    }

    /// Whether the directory is the root of a repository.
    pub fn is_repository(&self) -> bool {
        self.repository != RepositoryKind::None
    }

    /// Whether Serin can read only the files of the repository, and not its commits.
    pub fn has_unreadable_commits(&self) -> bool {
        self.repository == RepositoryKind::OfUnknownFormat
    }

    /// The directory that paths start at.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Adds the files at or below `path` to `listing`.
    ///
    /// # Errors
    /// If `path` is neither a file nor a directory, or cannot be read.
    pub fn list(&self, path: &Path, listing: &mut WorkingTreeFiles) -> Result<(), WorkingTreeError> {
        let metadata = metadata(path)?;
        if metadata.is_symlink() {
            return Err(WorkingTreeError::Link { path: shown(path) });
        }
        let place = fs::canonicalize(path).map_err(|source| WorkingTreeError::Read { path: shown(path), source })?;
        if metadata.is_file() {
            listing.files.insert(self.name(&place), place);
            Ok(())
        } else if metadata.is_dir() {
            let is_in_repository = self.is_repository() && place.starts_with(&self.root);
            let ignored = if is_in_repository { ignored_in(&place) } else { BTreeSet::new() };
            self.descend(&place, &ignored, 0, listing)
        } else {
            Err(WorkingTreeError::Special { path: shown(path) })
        }
    }

    pub fn skipping_unreadable(self) -> Self {
        Self { skips_unreadable: true, ..self }
    }

    fn descend(
        &self,
        directory: &Path,
        ignored: &BTreeSet<PathBuf>,
        depth: usize,
        listing: &mut WorkingTreeFiles,
    ) -> Result<(), WorkingTreeError> {
        if depth > MAX_DEPTH {
            return Err(WorkingTreeError::TooDeep { path: shown(directory) });
        }
        let failed = |source| WorkingTreeError::Read { path: shown(directory), source };
        for entry in fs::read_dir(directory).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let (place, kind) = (entry.path(), entry.file_type().map_err(failed)?);
            if entry.file_name() == ".git" || ignored.contains(&place) {
                continue;
            }
            let name = self.name(&place);
            if entry.file_name().to_str().is_none() {
                listing.skipped.insert(name, SkippedEntry::NonUtf8Name);
            } else if kind.is_symlink() {
                listing.skipped.insert(name, self.link(&place));
            } else if kind.is_dir() && self.is_repository() && place.join(".git").exists() {
                listing.skipped.insert(name, SkippedEntry::Submodule);
            } else if kind.is_dir() {
                match self.descend(&place, ignored, depth + 1, listing) {
                    Err(WorkingTreeError::Read { .. }) if self.skips_unreadable => {}
                    result => result?,
                }
            } else if kind.is_file() {
                listing.files.insert(name, place);
            }
        }
        Ok(())
    }

    /// The kind of a symbolic link.
    fn link(&self, place: &Path) -> SkippedEntry {
        let prefix =
            place.parent().and_then(|directory| directory.strip_prefix(&self.root).ok()).and_then(Path::to_str);
        let target = fs::read_link(place).ok();
        let target = target.as_deref().and_then(Path::to_str);
        let inner = prefix.zip(target).and_then(|(prefix, target)| resolve_link(prefix, target));
        match inner.and_then(|inner| fs::symlink_metadata(self.root.join(inner)).ok()) {
            Some(found) if found.is_dir() => SkippedEntry::DirectorySymlink,
            Some(_) => SkippedEntry::Symlink,
            None => SkippedEntry::BrokenSymlink,
        }
    }

    /// The path from the root. Absolute if the file is not below it.
    fn name(&self, place: &Path) -> TreePath {
        TreePath::new(place.strip_prefix(&self.root).unwrap_or(place).to_string_lossy())
    }
}

/// The repository that contains `here`. `None`: there is none.
///
/// As git does, refuses a repository of another user unless `safe.directory` allows it: its
/// configuration could hide files from a check.
///
/// # Errors
/// If the repository cannot be opened.
pub(super) fn discover(here: &Path) -> Result<Option<Repository>, WorkingTreeError> {
    opened(here, Repository::discover(here).and_then(in_known_format))
}

fn opened(here: &Path, discovered: Result<Repository, git2::Error>) -> Result<Option<Repository>, WorkingTreeError> {
    match discovered {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.code() == ErrorCode::NotFound => Ok(None),
        Err(error) => {
            let found = Repository::discover_path(here, std::iter::empty::<&Path>());
            let found = found.unwrap_or_else(|_| here.to_path_buf());
            Err(not_opened(&found, &error))
        }
    }
}

/// The error for a repository whose `.git` is `found`.
fn not_opened(found: &Path, error: &git2::Error) -> WorkingTreeError {
    let directory = if found.file_name().is_some_and(|name| name == ".git") { found.parent() } else { None };
    let path = shown(directory.unwrap_or(found));
    let why = match error.code() {
        ErrorCode::Owner => {
            format!(
                "it is owned by another user\n  hint: to trust it, run git config --global --add safe.directory {path}"
            )
        }
        _ if has_unknown_format(error) => {
            format!("{}\n  hint: only serin check and serin test can read such a repository", error.message())
        }
        _ => error.message().to_owned(),
    };
    WorkingTreeError::Repository { path, why }
}

/// The contents of a file. `None`: larger than `limit` bytes.
///
/// # Errors
/// If the file cannot be read.
pub fn read_file(path: &Path, limit: usize) -> Result<Option<Vec<u8>>, WorkingTreeError> {
    match serin_io::files::read(path, limit) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => Ok(None),
        Err(source) => Err(WorkingTreeError::Read { path: shown(path), source }),
    }
}

fn metadata(path: &Path) -> Result<Metadata, WorkingTreeError> {
    fs::symlink_metadata(path).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => WorkingTreeError::Missing { path: shown(path) },
        _ => WorkingTreeError::Read { path: shown(path), source },
    })
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn write(root: &Path, path: &str) {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "a: 1\n").unwrap();
    }

    fn listed(tree: &WorkingTree, path: &Path) -> (Vec<String>, Vec<(String, SkippedEntry)>) {
        let mut listing = WorkingTreeFiles::default();
        tree.list(path, &mut listing).unwrap();
        let others = listing.skipped.iter().map(|(path, what)| (path.to_string(), *what));
        (listing.files.keys().map(ToString::to_string).collect(), others.collect())
    }

    #[test]
    fn the_files_are_those_that_a_commit_would_contain() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let repository = Repository::init(root).unwrap();
        for path in ["a/x.yaml", "a/b/y.yaml", "build/out.yaml", "kept/z.yaml", "secret.yaml", "sub/.git", "sub/s.yaml"]
        {
            write(root, path);
        }
        fs::write(root.join(".gitignore"), "build/\nkept/\nsecret.yaml\n").unwrap();
        let mut index = repository.index().unwrap();
        index.add_path(Path::new("kept/z.yaml")).unwrap();
        index.write().unwrap();
        for (link, target) in [
            ("a/in.yaml", "x.yaml"),
            ("a/up.yaml", "../a/b/y.yaml"),
            ("a/directory", "b"),
            ("a/out.yaml", "../../outside.yaml"),
            ("a/passwd", "/etc/passwd"),
            ("a/loop", "loop"),
            ("a/nothing", "gone"),
        ] {
            symlink(target, root.join(link)).unwrap();
        }
        let tree = WorkingTree::around(&root.join("a")).unwrap();
        assert_eq!(tree.root(), fs::canonicalize(root).unwrap());
        let (files, others) = listed(&tree, root);
        assert_eq!(files, [".gitignore", "a/b/y.yaml", "a/x.yaml", "kept/z.yaml"]);
        let others: Vec<(&str, SkippedEntry)> = others.iter().map(|(path, what)| (path.as_str(), *what)).collect();
        assert_eq!(
            others,
            [
                ("a/directory", SkippedEntry::DirectorySymlink),
                ("a/in.yaml", SkippedEntry::Symlink),
                ("a/loop", SkippedEntry::Symlink),
                ("a/nothing", SkippedEntry::BrokenSymlink),
                ("a/out.yaml", SkippedEntry::BrokenSymlink),
                ("a/passwd", SkippedEntry::BrokenSymlink),
                ("a/up.yaml", SkippedEntry::Symlink),
                ("sub", SkippedEntry::Submodule),
            ]
        );
        // Ignored files are read if the user names them.
        assert_eq!(listed(&tree, &root.join("secret.yaml")).0, ["secret.yaml"]);
        assert_eq!(listed(&tree, &root.join("build")).0, ["build/out.yaml"]);
    }

    #[test]
    fn the_error_says_why_a_path_cannot_be_read() {
        let directory = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(directory.path()).unwrap();
        symlink("elsewhere", root.join("link")).unwrap();
        write(&root, "file.yaml");
        let _socket = std::os::unix::net::UnixListener::bind(root.join("socket")).unwrap();
        let tree = WorkingTree::around(&root).unwrap();
        let message = |path: &str| {
            let error = tree.list(&root.join(path), &mut WorkingTreeFiles::default()).unwrap_err();
            error.to_string().replace(&root.display().to_string(), "")
        };
        assert_eq!(message("gone"), "/gone not found");
        assert_eq!(message("file.yaml/x"), "/file.yaml/x not found");
        assert_eq!(
            message("link"),
            "/link is a symbolic link, which is not followed\n  hint: use the path of its target"
        );
        assert_eq!(message("socket"), "/socket is neither a file nor a directory");
        let mut deep = root.clone();
        for _ in 0..300 {
            deep.push("d");
        }
        fs::create_dir_all(&deep).unwrap();
        assert!(message("d").ends_with(" is nested deeper than 256 directories"));
    }

    #[test]
    fn a_repository_that_cannot_be_opened_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(directory.path()).unwrap();
        Repository::init(&root).unwrap();
        fs::write(root.join(".git/config"), "[core\n").unwrap();
        write(&root, "a/x.yaml");
        let message = WorkingTree::around(&root.join("a")).err().unwrap().to_string();
        assert!(message.starts_with(&format!("cannot open the repository {}: ", root.display())), "{message}");
        let owner = git2::Error::new(ErrorCode::Owner, git2::ErrorClass::Config, "not owned by current user");
        assert_eq!(
            not_opened(Path::new("/src/.git/"), &owner).to_string(),
            "cannot open the repository /src: it is owned by another user\n  \
             hint: to trust it, run git config --global --add safe.directory /src"
        );
    }

    #[test]
    fn a_file_above_the_limit_is_not_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("large.yaml");
        // A terabyte of holes: to read it would end the test.
        fs::File::create(&path).unwrap().set_len(1 << 40).unwrap();
        assert_eq!(read_file(&path, 1_000).unwrap(), None);
        fs::write(&path, "12345").unwrap();
        assert_eq!(read_file(&path, 5).unwrap(), Some(b"12345".to_vec()));
        assert_eq!(read_file(&path, 4).unwrap(), None);
        assert!(read_file(&directory.path().join("gone"), 4).unwrap_err().to_string().ends_with("/gone"));
    }
}
