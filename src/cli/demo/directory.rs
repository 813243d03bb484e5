//! The directory of the demo.
//!
//! A marker file says that the demo created the directory. A lock on that file says that a demo
//! runs in it. The next demo deletes only what a demo created, and no work of a person.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use crate::cli::demo::git::find_own_work;
use crate::cli::exit::{Failure, usage};

/// Nothing is deleted in a directory without this file.
const MARKER: &str = ".serin-demo";

const MARKER_TEXT: &str = "The next `serin demo` replaces the files of this one. To keep them, delete this file.\n";

/// What a demo creates, apart from the marker.
const CREATED: [&str; 5] = ["clone", "config.git", "mirror", "serin.log", "serin.yaml"];

const SETTINGS: &str = "\
# Serin's settings. Only `serin demo` simulates the deployment tool, the answers and their scores.
clusterName: demo
simulate: true
sources:
  - name: quickstart
    repo: config.git
    path: serin
    revertPaths: [app.yaml, prompt.yaml]
    pollInterval: 1s
mirrorDir: mirror
statusBranch:
  interval: 1s
listen: none
";

/// The directory, locked until the value is dropped.
pub(super) struct DemoDirectory {
    path: PathBuf,
    /// The path as the user wrote it.
    shown: String,
    lock: File,
}

impl Drop for DemoDirectory {
    /// Closing the file is not enough: a child process shares the lock until it runs its program.
    fn drop(&mut self) {
        let _unsupported = self.lock.unlock();
    }
}

impl DemoDirectory {
    /// Creates the directory, or deletes the earlier demo in it.
    ///
    /// # Errors
    /// If it has other files or somebody's commits, if another demo runs in it, or if it cannot be
    /// written.
    pub(super) fn claim(dir: &Path) -> Result<Self, Failure> {
        let shown = dir.display().to_string();
        let shown = shown.strip_prefix("./").filter(|rest| !rest.is_empty()).unwrap_or(&shown).to_owned();
        let refuse = |why: &str| {
            let message = format!("cannot use directory {shown}: {why}\n  hint: choose another directory with --dir");
            usage(message)
        };
        let io_error = |error: io::Error| refuse(&error.to_string());
        fs::create_dir_all(dir).map_err(io_error)?;
        let path = fs::canonicalize(dir).map_err(io_error)?;
        let marker = path.join(MARKER);
        if !marker.is_file() && fs::read_dir(&path).map_err(io_error)?.next().is_some() {
            return Err(refuse("it is not empty, and not from an earlier demo"));
        }
        let lock = File::options().create(true).append(true).open(&marker).map_err(io_error)?;
        // Some file systems have no locks. The demo runs there too.
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(refuse("another demo is running in it"));
        }
        for (name, repository) in [("clone", "clone/.git"), ("config.git", "config.git")] {
            if path.join(repository).exists()
                && let Some(work) = find_own_work(&path.join(name))?
            {
                return Err(refuse(&format!("{name} has {work}, which the demo did not make")));
            }
        }
        for entry in CREATED.map(|name| path.join(name)) {
            // This does not follow links, so a link is removed and its target stays.
            let removed = match fs::symlink_metadata(&entry) {
                Ok(found) if found.is_dir() => fs::remove_dir_all(&entry),
                Ok(_) => fs::remove_file(&entry),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                Err(error) => Err(error),
            };
            removed.map_err(io_error)?;
        }
        let directory = Self { path, shown: shown.clone(), lock };
        directory.write(MARKER, MARKER_TEXT)?;
        directory.write("serin.yaml", SETTINGS)?;
        Ok(directory)
    }

    /// The path as the user wrote it.
    pub(super) fn shown(&self) -> &str {
        &self.shown
    }

    /// The absolute path of the bare repository.
    pub(super) fn repository(&self) -> PathBuf {
        self.path.join("config.git")
    }

    /// The absolute path of the clone.
    pub(super) fn clone_directory(&self) -> PathBuf {
        self.path.join("clone")
    }

    /// The absolute path of the daemon's settings file.
    pub(super) fn settings(&self) -> String {
        self.path.join("serin.yaml").to_string_lossy().into_owned()
    }

    pub(super) fn create_log(&self) -> Result<File, Failure> {
        File::create(self.path.join("serin.log")).map_err(Failure::internal)
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let file = self.path.join(name);
        fs::create_dir_all(file.parent().unwrap_or(&self.path)).map_err(Failure::internal)?;
        fs::write(file, text).map_err(Failure::internal)
    }

    pub(super) fn read(&self, name: &str) -> Result<String, Failure> {
        fs::read_to_string(self.path.join(name)).map_err(Failure::internal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::demo::git::{create_repository, git};
    use crate::cli::exit::ExitStatus;

    fn refusal(dir: &Path) -> String {
        match DemoDirectory::claim(dir) {
            Ok(_) => panic!("the directory was used"),
            Err(failure) => {
                assert_eq!(failure.status(), ExitStatus::Usage);
                failure.text().to_owned()
            }
        }
    }

    fn names_in(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn a_new_directory_and_an_empty_directory_can_be_used() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["new/below", ""] {
            // The second round finds an empty directory: its parent, emptied.
            let path = dir.path().join(name);
            let directory = DemoDirectory::claim(&path).unwrap();
            assert!(directory.path.join("serin.yaml").is_file());
            drop(directory);
            fs::remove_dir_all(dir.path()).unwrap();
            fs::create_dir(dir.path()).unwrap();
        }
    }

    #[test]
    fn a_directory_with_other_files_is_not_changed() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("thesis.txt"), "years").unwrap();
        assert!(refusal(dir.path()).contains(": it is not empty, and not from an earlier demo\n  hint: "));
        assert_eq!(names_in(dir.path()), ["thesis.txt"]);
        assert!(refusal(&dir.path().join("thesis.txt")).contains("File exists"));
    }

    #[test]
    fn an_earlier_demo_is_deleted_without_following_links() {
        let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(other.path().join("thesis.txt"), "years").unwrap();
        let directory = DemoDirectory::claim(dir.path()).unwrap();
        fs::create_dir(directory.clone_directory()).unwrap();
        fs::write(directory.clone_directory().join("agent.yaml"), "a").unwrap();
        std::os::unix::fs::symlink(other.path(), dir.path().join("mirror")).unwrap();
        fs::write(dir.path().join("notes.txt"), "ideas").unwrap();
        drop(directory);
        let _second = DemoDirectory::claim(dir.path()).unwrap();
        assert_eq!(names_in(dir.path()), [MARKER, "notes.txt", "serin.yaml"]);
        assert!(other.path().join("thesis.txt").is_file());
    }

    #[test]
    fn commits_and_changes_of_a_person_are_not_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let directory = DemoDirectory::claim(dir.path()).unwrap();
        let clone = directory.clone_directory();
        create_repository(&directory.repository(), &clone).unwrap();
        fs::write(clone.join("agent.yaml"), "a: b").unwrap();
        git(&clone, &["add", "."]).unwrap();
        git(&clone, &["commit", "--quiet", "-m", "by the demo"]).unwrap();
        drop(directory);

        fs::write(clone.join("agent.yaml"), "a: c").unwrap();
        assert!(refusal(dir.path()).contains(": clone has changes in agent.yaml, which the demo did not make\n"));
        let commit = ["-c", "user.email=you@example.com", "commit", "--quiet", "-am", "by a person"];
        let by_hand = std::process::Command::new("git").current_dir(&clone).args(commit).status().unwrap();
        assert!(by_hand.success());
        assert!(refusal(dir.path()).contains(": clone has the commit \"by a person\", which the demo did not make\n"));
        assert!(clone.join("agent.yaml").is_file());

        git(&clone, &["reset", "--quiet", "--hard", "HEAD~1"]).unwrap();
        drop(DemoDirectory::claim(dir.path()).unwrap());
        assert!(!clone.exists());
    }

    #[test]
    fn a_directory_is_used_by_one_demo_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let _running = DemoDirectory::claim(dir.path()).unwrap();
        assert!(refusal(dir.path()).contains("another demo is running"));
    }
}
