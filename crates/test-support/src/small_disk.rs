//! A small disk for the mirrors of a daemon, which a test can fill. Works without root.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::site::Site;

/// The size of the file system. It has only the mirrors.
const SIZE: &str = "2m";

/// How the disk is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SmallDisk {
    /// A tmpfs in a mount namespace, which ends with the daemon. Some systems do not allow user
    /// namespaces.
    FileSystem,
    /// A limit for the size of files (`RLIMIT_FSIZE`). Works everywhere.
    Quota,
}

impl SmallDisk {
    /// The error of a write to the full disk.
    pub fn words(self) -> &'static str {
        match self {
            Self::FileSystem => "No space left on device",
            Self::Quota => "File too large",
        }
    }

    /// The beginning of a command that runs the rest of it with such a disk at `directory`.
    pub(super) fn command(self, directory: &Path) -> Vec<String> {
        std::fs::create_dir_all(directory).expect("a directory");
        let mount = format!("mount -t tmpfs -o size={SIZE} tmpfs \"$0\" && exec setpriv --pdeathsig KILL -- \"$@\"");
        // SIGXFSZ would kill the daemon. `cat` writes the log, because it has no limit.
        let limit = "trap '' XFSZ; exec \"$@\" > >(exec cat) 2>&1";
        let command: &[&str] = match self {
            Self::FileSystem => &["unshare", "--user", "--map-root-user", "--mount", "--", "sh", "-c", &mount],
            Self::Quota => &["bash", "-c", limit],
        };
        let directory = directory.to_str().expect("UTF-8");
        command.iter().copied().chain([directory]).map(str::to_owned).collect()
    }

    /// Fills the disk at `directory` in the mount namespace of the process `id`.
    pub(super) fn fill(self, directory: &Path, id: u32) {
        match self {
            Self::FileSystem => {
                let mut filler = std::fs::File::create(filler(directory, id)).expect("a file");
                while filler.write_all(&[b'x'; 512]).is_ok() {}
            }
            Self::Quota => limit_files(id, "0:unlimited"),
        }
    }

    /// Frees the space again.
    pub(super) fn make_room(self, directory: &Path, id: u32) {
        match self {
            Self::FileSystem => std::fs::remove_file(filler(directory, id)).expect("a file"),
            Self::Quota => limit_files(id, "unlimited:unlimited"),
        }
    }
}

/// The file that fills the disk.
fn filler(directory: &Path, id: u32) -> PathBuf {
    seen_by(directory, id).join("filler")
}

/// The path of `directory` in the mount namespace of the process `id`.
fn seen_by(directory: &Path, id: u32) -> PathBuf {
    let inside = directory.strip_prefix("/").expect("an absolute path");
    Path::new(&format!("/proc/{id}/root")).join(inside)
}

fn limit_files(id: u32, limit: &str) {
    let set = Command::new("prlimit").args([format!("--pid={id}"), format!("--fsize={limit}")]).output();
    let set = set.expect("prlimit");
    assert!(set.status.success(), "prlimit: {}", String::from_utf8_lossy(&set.stderr));
}

impl Site {
    /// Daemons that start from now on have their mirrors on this disk.
    pub fn keep_mirrors_on(&self, disk: SmallDisk) {
        *self.disk.lock().expect("never poisoned") = Some(disk);
    }

    fn mirrors_on_disk(&self) -> (SmallDisk, PathBuf, u32) {
        let disk = self.disk.lock().expect("never poisoned").expect("a small disk");
        let process = self.daemon().as_ref().expect("a running daemon").process.id();
        (disk, self.directory.join("mirror"), process)
    }

    /// The directory of the mirror.
    pub fn mirror_on_disk(&self) -> PathBuf {
        let (_, directory, process) = self.mirrors_on_disk();
        let mut entries = std::fs::read_dir(seen_by(&directory, process))
            .expect("a directory")
            .map(|entry| entry.expect("a file").path());
        entries.find(|path| path.join("HEAD").exists()).expect("a mirror")
    }

    pub fn fill_disk(&self) {
        let (disk, directory, process) = self.mirrors_on_disk();
        disk.fill(&directory, process);
    }

    pub fn make_room_on_disk(&self) {
        let (disk, directory, process) = self.mirrors_on_disk();
        disk.make_room(&directory, process);
    }
}
