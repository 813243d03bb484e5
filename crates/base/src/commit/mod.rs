//! The plain data of git, for code that must not open a repository.

pub mod message;

use jiff::Timestamp;

use crate::ids::CommitSha;

/// A commit as `git log --oneline` shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitInfo {
    /// Its id.
    pub commit: CommitSha,
    /// The first line of its message.
    pub subject: String,
    /// The name of its author.
    pub author: String,
    /// The time of the commit.
    pub at: Timestamp,
}

/// An entry of a tree that is neither a directory nor a readable file. Symbolic links are not
/// followed: a target outside of the repository is not under version control, and a target inside
/// is read at its own path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkippedEntry {
    /// A symbolic link to a file of the repository.
    Symlink,
    /// A symbolic link to a directory of the repository.
    DirectorySymlink,
    /// A symbolic link to a missing file, or to a path outside of the repository.
    BrokenSymlink,
    /// A commit of another repository.
    Submodule,
    /// A file or directory whose name is not UTF-8. Its path has replacement characters.
    NonUtf8Name,
}

/// The title and the description of a pull request, or the subject and the body of its commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestText {
    /// One line.
    pub title: String,
    /// The rest.
    pub body: String,
}
