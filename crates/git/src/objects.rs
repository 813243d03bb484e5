//! Reads objects of a repository: the tree of a directory, and the contents of files.

use std::sync::Arc;

use git2::{Commit, ErrorClass, ErrorCode, ObjectType, Oid, Repository, Tree, TreeEntry};

use super::RepositoryError;
use serin_base::ids::{BlobId, CommitSha};

/// Why a read failed.
#[derive(Debug)]
pub(super) enum ReadFailure {
    /// The repository does not have the commit.
    UnknownCommit(CommitSha),
    /// The commit does not have the directory.
    NoDirectory(String),
    /// The directory exceeds a limit, named in the text.
    TooLarge(String),
    /// An object is missing or damaged.
    Damage(String),
}

impl ReadFailure {
    /// The error for callers. `damage` makes the error for [`Self::Damage`].
    pub(super) fn into_error(self, address: &str, damage: impl FnOnce(String) -> RepositoryError) -> RepositoryError {
        let address = address.to_owned();
        match self {
            Self::UnknownCommit(commit) => RepositoryError::NotFound { what: format!("commit {commit}"), address },
            Self::NoDirectory(path) => RepositoryError::NotFound { what: format!("directory \"{path}\""), address },
            Self::TooLarge(why) => RepositoryError::TooLarge { address, why },
            Self::Damage(why) => damage(why),
        }
    }
}

impl From<git2::Error> for ReadFailure {
    fn from(error: git2::Error) -> Self {
        let why = error.message().to_owned();
        if is_too_large(&error) { Self::TooLarge(why) } else { Self::Damage(why) }
    }
}

/// The id as libgit2 has it. `None`: the text is not a full commit id.
pub(super) fn oid(commit: &CommitSha) -> Option<Oid> {
    Oid::from_str(commit.as_str()).ok().filter(|_| commit.as_str().len() == 40)
}

pub(super) fn sha(id: Oid) -> CommitSha {
    CommitSha::new(id.to_string())
}

/// libgit2 keeps several copies of a commit in memory.
const MAX_COMMIT_BYTES: usize = 1 << 20;

/// The tree of a directory with a million files is smaller.
const MAX_TREE_BYTES: usize = 64 << 20;

/// How many commits [`existed_before`] reads at most.
const MAX_ANCESTORS: usize = 50_000;

/// Like [`read_commit`], for the id of a caller.
pub(super) fn find_commit<'r>(repo: &'r Repository, commit: &CommitSha) -> Result<Commit<'r>, ReadFailure> {
    let unknown = || ReadFailure::UnknownCommit(commit.clone());
    let id = oid(commit).ok_or_else(unknown)?;
    read_commit(repo, id).map_err(|error| if error.code() == ErrorCode::NotFound { unknown() } else { error.into() })
}

/// Reads a commit, unless it is too large.
#[expect(clippy::disallowed_methods, reason = "the size is checked")]
pub(super) fn read_commit(repo: &Repository, id: Oid) -> Result<Commit<'_>, git2::Error> {
    check_size(repo, id, MAX_COMMIT_BYTES, "commit")?;
    repo.find_commit(id)
}

/// Reads a tree, unless it is too large.
#[expect(clippy::disallowed_methods, reason = "the size is checked")]
pub(super) fn read_tree(repo: &Repository, id: Oid) -> Result<Tree<'_>, git2::Error> {
    check_size(repo, id, MAX_TREE_BYTES, "directory")?;
    repo.find_tree(id)
}

/// The commit that a tag points to. Other ids stay as they are.
#[expect(clippy::disallowed_methods, reason = "the size is checked")]
pub(super) fn peel(repo: &Repository, mut id: Oid) -> Result<Oid, git2::Error> {
    while repo.odb()?.read_header(id)?.1 == ObjectType::Tag {
        check_size(repo, id, MAX_COMMIT_BYTES, "tag")?;
        id = repo.find_tag(id)?.target_id();
    }
    Ok(id)
}

fn check_size(repo: &Repository, id: Oid, limit: usize, what: &str) -> Result<(), git2::Error> {
    #[cfg(test)]
    tests::READS.set(tests::READS.get() + 1);
    if repo.odb()?.read_header(id)?.0 > limit {
        let why = format!("{what} {id} has more than {} MiB", limit >> 20);
        return Err(git2::Error::new(ErrorCode::BufSize, ErrorClass::Invalid, why));
    }
    Ok(())
}

/// Whether an object was not read because of its size. No other read returns this code.
pub(super) fn is_too_large(error: &git2::Error) -> bool {
    error.code() == ErrorCode::BufSize
}

/// Whether the repository has a commit. Does not read it.
pub(super) fn has_commit(repo: &Repository, id: Oid) -> bool {
    repo.odb().and_then(|odb| odb.read_header(id)).is_ok_and(|(_, kind)| kind == ObjectType::Commit)
}

/// The entry at a path below a directory. `None`: not found.
pub(super) fn entry_at(
    repo: &Repository,
    directory: &Tree<'_>,
    path: &str,
) -> Result<Option<TreeEntry<'static>>, git2::Error> {
    if path.contains('\0') {
        // `get_name` would panic. The target of a symbolic link can have any characters.
        return Ok(None);
    }
    let Some((name, rest)) = path.split_once('/') else {
        return Ok(directory.get_name(path).map(|entry| entry.to_owned()));
    };
    match directory.get_name(name) {
        Some(entry) if entry.kind() == Some(ObjectType::Tree) => entry_at(repo, &read_tree(repo, entry.id())?, rest),
        Some(_) | None => Ok(None),
    }
}

/// The tree of a commit, and in it the tree of a directory. `None`: the directory has no files any
/// more, so git has no tree for it.
pub(super) fn directory_at<'r>(
    repo: &'r Repository,
    commit: &CommitSha,
    directory: &str,
) -> Result<(Tree<'r>, Option<Tree<'r>>), ReadFailure> {
    let found = find_commit(repo, commit)?;
    let root = read_tree(repo, found.tree_id())?;
    if directory.is_empty() {
        return Ok((root.clone(), Some(root)));
    }
    match entry_at(repo, &root, directory)? {
        Some(entry) if entry.kind() == Some(ObjectType::Tree) => Ok((root, Some(read_tree(repo, entry.id())?))),
        _ if existed_before(repo, found.id(), directory)? => Ok((root, None)),
        _ => Err(ReadFailure::NoDirectory(directory.to_owned())),
    }
}

/// Whether an ancestor of the commit has the directory.
fn existed_before(repo: &Repository, commit: Oid, directory: &str) -> Result<bool, ReadFailure> {
    let mut ancestors = repo.revwalk()?;
    ancestors.push(commit)?;
    for ancestor in ancestors.take(MAX_ANCESTORS) {
        let root = read_tree(repo, read_commit(repo, ancestor?)?.tree_id())?;
        if entry_at(repo, &root, directory)?.is_some_and(|entry| entry.kind() == Some(ObjectType::Tree)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The contents of blobs, in the order of `blobs`. `None`: larger than `limit` bytes.
pub(super) fn contents(repo: &Repository, blobs: &[BlobId], limit: u64) -> Result<Vec<Option<Arc<[u8]>>>, ReadFailure> {
    let odb = repo.odb()?;
    let read = |blob: &BlobId| {
        let id = Oid::from_str(blob.as_str())?;
        let (size, kind) = odb.read_header(id)?;
        if kind != ObjectType::Blob {
            return Err(ReadFailure::Damage(format!("object {blob} is not a blob")));
        }
        if u64::try_from(size).is_ok_and(|size| size > limit) {
            return Ok(None);
        }
        Ok(Some(Arc::from(odb.read(id)?.data())))
    };
    blobs.iter().map(read).collect()
}

/// The path in the repository that a symbolic link in `directory` points to. `None`: a path outside
/// of the repository.
pub(super) fn resolve_link(directory: &str, target: &str) -> Option<String> {
    if target.starts_with('/') || target.is_empty() {
        return None;
    }
    let mut parts: Vec<&str> = directory.split('/').filter(|part| !part.is_empty()).collect();
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            part => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
pub(super) mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local!(pub(super) static READS: Cell<usize> = const { Cell::new(0) });

    /// How many commits and trees `work` reads.
    pub(crate) fn count_reads(work: impl FnOnce()) -> usize {
        let before = READS.get();
        work();
        READS.get() - before
    }

    #[test]
    fn a_commit_with_a_huge_message_is_not_read() {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
        let tree = repo.find_tree(repo.treebuilder(None).unwrap().write().unwrap()).unwrap();
        let who = git2::Signature::new("a", "a@example.com", &git2::Time::new(0, 0)).unwrap();
        let commit = |message: &str| sha(repo.commit(None, &who, &who, message, &tree, &[]).unwrap());
        assert!(find_commit(&repo, &commit("short")).is_ok());
        let failure = find_commit(&repo, &commit(&"x".repeat(MAX_COMMIT_BYTES))).unwrap_err();
        assert!(matches!(failure, ReadFailure::TooLarge(_)), "{failure:?}");
    }

    #[test]
    fn an_entry_is_found_by_its_path() {
        let directory = tempfile::tempdir().unwrap();
        let repo = Repository::init_bare(directory.path()).unwrap();
        let mut directory = repo.treebuilder(None).unwrap();
        directory.insert("b", repo.blob(b"x").unwrap(), 0o100_644).unwrap();
        let mut root = repo.treebuilder(None).unwrap();
        root.insert("a", directory.write().unwrap(), 0o040_000).unwrap();
        let root = repo.find_tree(root.write().unwrap()).unwrap();
        let kind = |path| entry_at(&repo, &root, path).unwrap().and_then(|entry| entry.kind());
        assert_eq!((kind("a"), kind("a/b")), (Some(ObjectType::Tree), Some(ObjectType::Blob)));
        for path in ["b", "a/c", "a/b/c", "a/", "", "a/\0"] {
            assert_eq!(kind(path), None, "{path:?}");
        }
    }

    #[test]
    fn a_link_is_resolved_inside_the_repository_only() {
        for (directory, target, path) in [
            ("a/b/", "c.yaml", Some("a/b/c.yaml")),
            ("a/b/", "../../c", Some("c")),
            ("a/b/", "../..", Some("")),
            ("a/b/", "../../..", None),
            ("", "..", None),
            ("a/", "./x//y", Some("a/x/y")),
            ("a/", "/etc/passwd", None),
            ("a/", "", None),
        ] {
            assert_eq!(resolve_link(directory, target).as_deref(), path, "{directory} {target}");
        }
    }
}
