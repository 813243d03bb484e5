//! The directory of a mirror: its lock, and whether its contents can be used.
//!
//! A directory that is not empty and has no marker file is never changed.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use git2::{ErrorCode, ObjectFormat, Oid, RefFormat, Repository, RepositoryInitOptions, RepositoryOpenFlags};

use crate::RepositoryError;
use crate::address::RepoAddress;
use crate::error;
use crate::error::GitFailure;
use crate::format::read_trees_like_git;
use crate::objects;
use crate::objects::{is_too_large, read_commit, read_tree};
use crate::remote::delete_unfinished_packs;

/// A directory that is locked while this value lives. The system releases the lock when the process
/// ends.
#[derive(Debug)]
pub(super) struct MirrorDirectory {
    path: PathBuf,
    lock: File,
}

/// Marks a directory as a mirror, and contains the address of the remote.
const MARKER: &str = "serin-mirror";

/// The file in which git stores where the history ends.
const SHALLOW: &str = "shallow";

/// The size of an empty mirror in bytes: one block for each of its files.
const EMPTY_MIRROR_SIZE: usize = 64 << 10;

impl Drop for MirrorDirectory {
    /// Unlocks explicitly. A child process that another thread starts shares the file, and so its
    /// lock, for a moment.
    fn drop(&mut self) {
        let _unlocked = self.lock.unlock();
    }
}

impl MirrorDirectory {
    /// Locks the file `<path>.lock`. The directory itself may not exist yet.
    ///
    /// Every use of a mirror starts here, so this also calls [`read_trees_like_git`].
    pub(super) fn lock(path: &Path, address: &RepoAddress) -> Result<Self, RepositoryError> {
        read_trees_like_git();
        let failed = |path: &Path, error: &io::Error| at_path(address, path, error);
        let path = std::path::absolute(path).map_err(|error| failed(path, &error))?;
        let mut name = path.file_name().unwrap_or(path.as_os_str()).to_owned();
        name.push(".lock");
        let lock = path.with_file_name(name);
        if let Some(parent) = lock.parent() {
            fs::create_dir_all(parent).map_err(|error| failed(parent, &error))?;
        }
        let file = File::options().create(true).truncate(false).write(true).open(&lock);
        let mut file = file.map_err(|error| failed(&lock, &error))?;
        match file.try_lock() {
            Ok(()) => {
                // Only for the message below.
                let _written = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
                Ok(Self { path, lock: file })
            }
            Err(TryLockError::WouldBlock) => {
                let pid = fs::read_to_string(&lock).unwrap_or_default();
                let why = match pid.trim() {
                    "" => format!("directory {} is locked by another serin process", path.display()),
                    pid => format!("directory {} is locked by serin process {pid}", path.display()),
                };
                let hint = "stop it, or set another --mirror-dir and another --cluster-name";
                Err(error::mirror_error(address, &format!("{why}\n  hint: {hint}")))
            }
            Err(TryLockError::Error(error)) => Err(failed(&lock, &error)),
        }
    }

    pub(super) fn repository(&self) -> Result<Repository, git2::Error> {
        match self.open_ext() {
            // The volume belonged to another user before.
            Err(error) if error.code() == ErrorCode::Owner => Repository::open_bare(&self.path),
            result => result,
        }
    }

    /// Whether libgit2 reads the file `shallow`. Otherwise it fails at the first missing commit.
    pub(super) fn can_be_shallow(&self) -> bool {
        self.open_ext().is_ok()
    }

    /// Unlike `Repository::open_bare`, this reads the file `shallow`.
    fn open_ext(&self) -> Result<Repository, git2::Error> {
        let flags = RepositoryOpenFlags::BARE | RepositoryOpenFlags::NO_SEARCH | RepositoryOpenFlags::NO_DOTGIT;
        Repository::open_ext(&self.path, flags, std::iter::empty::<&Path>())
    }

    /// The oldest commits of a shallow mirror, one on each line.
    pub(super) fn ends_of_history(&self) -> String {
        fs::read_to_string(self.path.join(SHALLOW)).unwrap_or_default()
    }

    /// Makes commits the oldest ones of their branches.
    pub(super) fn end_history_at(&self, commits: &[Oid]) -> io::Result<()> {
        let mut ends: BTreeSet<String> = self.ends_of_history().lines().map(str::to_owned).collect();
        ends.extend(commits.iter().map(Oid::to_string));
        self.set_ends_of_history(ends.iter().map(String::as_str).collect())
    }

    pub(super) fn set_ends_of_history(&self, ends: Vec<&str>) -> io::Result<()> {
        // For git, even an empty file makes a repository shallow.
        if ends.is_empty() {
            return if self.path.join(SHALLOW).exists() { fs::remove_file(self.path.join(SHALLOW)) } else { Ok(()) };
        }
        let new = self.path.join("serin-shallow");
        fs::write(&new, ends.join("\n") + "\n")?;
        fs::rename(new, self.path.join(SHALLOW))
    }

    /// Opens the mirror. `None`: it must be created, because it is missing, damaged, or a mirror of
    /// another address.
    ///
    /// Must not run beside another writer, because it deletes lock files.
    pub(super) fn open(&self, address: &RepoAddress) -> Result<Option<Repository>, GitFailure> {
        let marker = fs::read_to_string(self.path.join(MARKER)).ok();
        if let Some(marker) = marker {
            if marker.trim_end() != address.as_str() {
                return Ok(None);
            }
            self.delete_stale_locks();
            delete_unfinished_packs(&self.path);
            return Ok(self.repository().ok().filter(is_sound));
        }
        match fs::read_dir(&self.path).map(Iterator::count) {
            Ok(0) => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(GitFailure::Known(at_path(address, &self.path, &error))),
            Ok(_) => Err(GitFailure::Known(error::mirror_error(
                address,
                &format!(
                    "directory {} is not empty and not a mirror\n  hint: set another --mirror-dir",
                    self.path.display()
                ),
            ))),
        }
    }

    /// Deletes the `.lock` files of git. A process that was killed while it moved a ref leaves one,
    /// and the ref could never move again.
    fn delete_stale_locks(&self) {
        let mut directories = vec![self.path.clone(), self.path.join("refs")];
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
                let (path, is_directory) = (entry.path(), entry.file_type().is_ok_and(|kind| kind.is_dir()));
                if is_directory && directory != self.path {
                    directories.push(path);
                } else if !is_directory && path.extension().is_some_and(|extension| extension == "lock") {
                    // The write that needs the lock reports the error.
                    let _removed = fs::remove_file(path);
                }
            }
        }
    }

    /// Adds the path of the directory to an error text without it.
    pub(super) fn add_path(&self, why: &mut String) {
        let path = self.path.display().to_string();
        if !why.contains(&path) {
            *why = format!("{path}: {why}");
        }
    }

    /// Replaces the contents by an empty mirror. Call it only if [`open`](Self::open) returned
    /// `None`, or the mirror is damaged.
    pub(super) fn create(&self, address: &RepoAddress) -> Result<Repository, GitFailure> {
        self.check_space()
            .and_then(|()| self.clear(address))
            .map_err(|error| GitFailure::Known(at_path(address, &self.path, &error)))?;
        let mut options = RepositoryInitOptions::new();
        options.bare(true).external_template(false).initial_head("main")?;
        // A mirror has this format, whatever git's defaults are.
        options.object_format(ObjectFormat::Sha1).ref_format(RefFormat::Files);
        Repository::init_opts(&self.path, &options).map_err(GitFailure::Mirror)
    }

    /// Fails if there is a mirror and no space for a new one. A full disk can look like damage, and
    /// the old mirror can still be read.
    fn check_space(&self) -> io::Result<()> {
        if !self.path.join(MARKER).exists() {
            return Ok(());
        }
        let file = self.path.join("serin-probe");
        let written = fs::write(&file, [b'x'; EMPTY_MIRROR_SIZE]);
        let removed = fs::remove_file(&file);
        written.and(removed)
    }

    /// Deletes the contents. The directory stays, because it may be a mount point. The marker
    /// stays, so the directory is known as a mirror after a crash.
    fn clear(&self, address: &RepoAddress) -> io::Result<()> {
        fs::create_dir_all(&self.path)?;
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.file_name() == MARKER {
                continue;
            }
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            } else {
                fs::remove_file(entry.path())?;
            }
        }
        fs::write(self.path.join(MARKER), format!("{}\n", address.as_str()))
    }
}

/// Whether each ref of the mirror has a commit with a tree.
pub(super) fn is_sound(mirror: &Repository) -> bool {
    let tree = |found| read_tree(mirror, read_commit(mirror, objects::peel(mirror, found)?)?.tree_id());
    let has_tree = |found: &git2::Reference<'_>| {
        found.target().is_some_and(|commit| tree(commit).map_or_else(|error| is_too_large(&error), |_| true))
    };
    let refs = mirror.references_glob("refs/serin/*");
    let refs_are_sound = refs.is_ok_and(|mut refs| refs.all(|found| found.is_ok_and(|found| has_tree(&found))));
    refs_are_sound && mirror.find_reference("HEAD").is_ok()
}

fn at_path(address: &RepoAddress, path: &Path, error: &io::Error) -> RepositoryError {
    error::mirror_error(address, &format!("{}: {error}", path.display()))
}
