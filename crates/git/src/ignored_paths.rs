//! The paths of a working tree that git ignores and does not track.
//!
//! The git program lists them. libgit2 would read all ignore files again for each path.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The absolute paths of the ignored entries in a `directory`, without those below them. If git
/// ignores the directory itself, or fails, there are none, so that no file is missed.
pub(super) fn ignored_in(directory: &Path) -> BTreeSet<PathBuf> {
    let output = Command::new("git")
        .current_dir(directory)
        // A hook gets these relative to the root.
        .env_remove("GIT_DIR")
        .env_remove("GIT_WORK_TREE")
        .env_remove("GIT_INDEX_FILE")
        // The configuration of the repository must not start a program.
        .args(["-c", "core.fsmonitor=false"])
        .args(["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"])
        .stdin(Stdio::null())
        .output();
    let listed = output.map(|output| output.stdout).unwrap_or_default();
    let paths = listed.split(|byte| *byte == 0).filter(|path| !path.is_empty());
    let ignored = BTreeSet::from_iter(paths.map(|path| directory.join(OsStr::from_bytes(path))));
    if ignored.contains(directory) { BTreeSet::new() } else { ignored }
}
