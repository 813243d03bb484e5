//! A person's clone of a repository, used with the git command line.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::process;

/// The author of all commits in clones.
const PERSON: &str = "Test Person";

/// Variables that make git ignore the configuration of the machine and the user.
pub const HERMETIC: [(&str, &str); 7] = [
    ("GIT_CONFIG_NOSYSTEM", "1"),
    ("GIT_CONFIG_GLOBAL", "/dev/null"),
    ("GIT_TERMINAL_PROMPT", "0"),
    ("GIT_AUTHOR_NAME", PERSON),
    ("GIT_AUTHOR_EMAIL", "person@example.com"),
    ("GIT_COMMITTER_NAME", PERSON),
    ("GIT_COMMITTER_EMAIL", "person@example.com"),
];

/// `git` without the configuration of the machine and the user.
pub fn hermetic_git() -> Command {
    let mut command = Command::new("git");
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("GIT_") {
            command.env_remove(name);
        }
    }
    command.envs(HERMETIC);
    command
}

/// Runs git in `directory` with `input` on its standard input, and returns its output.
pub fn git_with_input(directory: &Path, arguments: &[&str], input: &[u8]) -> String {
    let mut command = hermetic_git();
    command.current_dir(directory).args(arguments);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("git");
    child.stdin.take().expect("a pipe").write_all(input).expect("an input");
    let output = child.wait_with_output().expect("git");
    assert!(output.status.success(), "{arguments:?}");
    String::from_utf8(output.stdout).expect("UTF-8").trim_end().to_owned()
}

/// A clone with a work tree.
pub struct Clone {
    directory: PathBuf,
}

impl Clone {
    /// Clones `url`. The branch of an empty repository is `main`.
    pub fn of(url: &str) -> Self {
        let clone = Self { directory: process::scratch("clone") };
        clone.git(&["clone", "--quiet", url, "."]);
        clone.git(&["symbolic-ref", "HEAD", "refs/heads/main"]);
        clone
    }

    /// Runs git in the clone, and returns its output.
    ///
    /// # Panics
    /// If git fails.
    #[track_caller]
    pub fn git(&self, arguments: &[&str]) -> String {
        self.try_git(arguments).unwrap_or_else(|error| panic!("git {arguments:?}: {error}"))
    }

    /// Runs git in the clone, and returns its output or its error.
    pub fn try_git(&self, arguments: &[&str]) -> Result<String, String> {
        let output = hermetic_git().current_dir(&self.directory).args(arguments).output().expect("git");
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).trim_end().to_owned();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    /// Where the file `path` of the work tree is.
    pub fn path(&self, path: &str) -> PathBuf {
        self.directory.join(path)
    }

    /// The directory of the work tree.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The text of a file of the work tree.
    pub fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.path(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// Writes a file, making its directories.
    pub fn write(&self, path: &str, text: &str) {
        let path = self.path(path);
        std::fs::create_dir_all(path.parent().expect("a directory above")).expect("a directory");
        std::fs::write(path, text).expect("a file");
    }

    /// Commits everything in the work tree and returns the id.
    pub fn commit(&self, message: &str) -> String {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--message", message]);
        self.head()
    }

    /// Writes a file, commits and pushes.
    pub fn push_file(&self, path: &str, text: &str, message: &str) -> String {
        self.write(path, text);
        let sha = self.commit(message);
        self.push();
        sha
    }

    /// Reverts a commit, and returns the new one.
    pub fn revert(&self, sha: &str) -> String {
        self.git(&["revert", "--no-edit", sha]);
        self.head()
    }

    /// Pushes `main`.
    pub fn push(&self) {
        self.git(&["push", "--quiet", "origin", "main"]);
    }

    /// Pulls `main` and rebases local commits.
    pub fn pull(&self) {
        self.git(&["pull", "--quiet", "--rebase", "origin", "main"]);
    }

    /// The id of the last commit.
    pub fn head(&self) -> String {
        self.git(&["rev-parse", "HEAD"])
    }
}
