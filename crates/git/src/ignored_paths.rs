//! The paths of a working tree that git ignores and does not track.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::FileType;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use git2::Repository;

/// Knows which paths a commit would leave out.
pub(super) enum IgnoredPaths {
    /// libgit2 is asked about each path.
    Asked(Repository),
    /// The git program has listed them, because libgit2 cannot open the repository.
    Listed(BTreeSet<PathBuf>),
}

impl IgnoredPaths {
    /// Lists the paths below `root`. If git fails, none is ignored, so that no file is missed.
    pub(super) fn listed_by_git(root: &Path) -> Self {
        let output = Command::new("git")
            .current_dir(root)
            // The configuration of the repository must not start a program.
            .args(["-c", "core.fsmonitor=false"])
            .args(["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"])
            .stdin(Stdio::null())
            .output();
        let listed = output.map(|output| output.stdout).unwrap_or_default();
        let paths = listed.split(|byte| *byte == 0).filter(|path| !path.is_empty());
        Self::Listed(paths.map(|path| OsStr::from_bytes(path).into()).collect())
    }

    /// Whether git ignores `path`, which starts at the root, and tracks no file there.
    pub(super) fn contains(&self, path: &Path, kind: FileType) -> bool {
        let repository = match self {
            Self::Asked(repository) => repository,
            Self::Listed(paths) => return path.ancestors().any(|path| paths.contains(path)),
        };
        // With a final slash, because patterns such as `build/` match only directories.
        let asked = if kind.is_dir() { path.join("") } else { path.to_path_buf() };
        if !repository.is_path_ignored(&asked).unwrap_or(false) {
            return false;
        }
        let Ok(index) = repository.index() else { return true };
        let is_tracked =
            if kind.is_dir() { index.find_prefix(&asked).is_ok() } else { index.get_path(path, 0).is_some() };
        !is_tracked
    }
}
