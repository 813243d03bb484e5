//! Creates commits without a working tree.
//!
//! The same parent and the same [`NewCommit`] always give the same id, unless the key makes random
//! signatures, as ECDSA does. So Serin finds out that a push arrived although its answer was lost.

use std::collections::BTreeMap;

use git2::{Oid, Repository, Signature, Time, Tree};
use jiff::Timestamp;

use super::objects::{ReadFailure, read_commit, read_tree};
use super::signature::Signer;
use super::{NewCommit, objects};
use serin_base::commit::CommitInfo;
use serin_base::ids::CommitSha;

/// Creates the commits on top of `parent`, and returns their ids. `None`: the first commit has no
/// parent.
///
/// Files keep their mode. A commit may be empty, and a deleted file may be missing already. Without
/// a `signer`, the commits have no signature.
pub(super) fn create(
    repo: &Repository,
    parent: Option<Oid>,
    commits: &[NewCommit],
    signer: Option<&Signer<'_>>,
) -> Result<Vec<Oid>, git2::Error> {
    let mut ids = Vec::with_capacity(commits.len());
    let mut parent = parent.map(|id| read_commit(repo, id)).transpose()?;
    for new in commits {
        let base = match &parent {
            Some(parent) => read_tree(repo, parent.tree_id())?,
            None => read_tree(repo, repo.treebuilder(None)?.write()?)?,
        };
        let tree = edited_tree(repo, base, new)?;
        let at = Time::new(new.at.as_second(), 0);
        let who = Signature::new(&new.author.name, &new.author.email, &at)?;
        let parents: Vec<&git2::Commit<'_>> = parent.iter().collect();
        let id = match signer {
            Some(signer) => {
                let text = repo.commit_create_buffer(&who, &who, &new.message, &tree, &parents)?;
                let text = String::from_utf8_lossy(&text);
                let signature = signer.sign(&text).map_err(|why| git2::Error::from_str(&why))?;
                repo.commit_signed(&text, &signature, None)?
            }
            None => repo.commit(None, &who, &who, &new.message, &tree, &parents)?,
        };
        ids.push(id);
        parent = Some(read_commit(repo, id)?);
    }
    Ok(ids)
}

/// Subject, author and time of a commit. `None`: commit not found.
pub(super) fn describe(repo: &Repository, commit: &CommitSha) -> Option<CommitInfo> {
    let found = objects::find_commit(repo, commit).ok()?;
    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Some(CommitInfo {
        commit: commit.clone(),
        subject: lossy(found.message_bytes()).lines().next().unwrap_or_default().to_owned(),
        author: lossy(found.author().name_bytes()),
        at: Timestamp::from_second(found.time().seconds()).ok()?,
    })
}

/// See [`Repository::commit_messages`](super::Repository::commit_messages).
pub(super) fn messages(repo: &Repository, commit: &CommitSha) -> Result<Vec<String>, ReadFailure> {
    let found = objects::find_commit(repo, commit)?;
    let message = |id| Some(String::from_utf8_lossy(objects::read_commit(repo, id).ok()?.message_bytes()).into_owned());
    let ids = [found.id()].into_iter().chain(found.parent_ids().skip(1));
    Ok(ids.map(|id| message(id).unwrap_or_default()).collect())
}

/// See [`Repository::expand_hash`](super::Repository::expand_hash).
pub(super) fn expand_hash(repo: &Repository, prefix: &str) -> Option<CommitSha> {
    let start = objects::oid(&CommitSha::new(format!("{prefix:0<40}")))?;
    repo.odb().ok()?.exists_prefix(start, prefix.len()).ok().map(objects::sha)
}

/// See [`Repository::trailer`](super::Repository::trailer).
pub(super) fn trailer(
    repo: &Repository,
    commit: &CommitSha,
    name: &str,
    author: &str,
) -> Result<Option<String>, ReadFailure> {
    let mut found = objects::find_commit(repo, commit)?;
    loop {
        let value = trailer_of(&String::from_utf8_lossy(found.message_bytes()), name);
        let is_by_author = found.author().name_bytes() == author.as_bytes();
        let parent = found.parent_ids().next().filter(|_| value.is_none() && is_by_author);
        // A new mirror does not have the parent.
        let Some(parent) = parent.filter(|parent| objects::has_commit(repo, *parent)) else { return Ok(value) };
        found = read_commit(repo, parent)?;
    }
}

/// The value of a trailer in a commit message. `None`: the message does not have the trailer.
pub fn trailer_of(message: &str, name: &str) -> Option<String> {
    let trailers = git2::message_trailers_strs(message).ok()?;
    let found = trailers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    Some(found.1.to_owned())
}

/// The tree of the new commit. Reads and writes each changed directory once.
fn edited_tree<'r>(repo: &'r Repository, base: Tree<'r>, new: &NewCommit) -> Result<Tree<'r>, git2::Error> {
    let edits: Vec<TreeEdit<'_>> =
        new.edits.iter().map(|(path, contents)| (path.as_str(), contents.as_deref())).collect();
    let edited = match edited_directory(repo, Some(&base), &edits)? {
        Some(tree) => tree,
        None => repo.treebuilder(None)?.write()?,
    };
    if edited == base.id() { Ok(base) } else { read_tree(repo, edited) }
}

/// The path of a file below a directory, and its new contents. `None` deletes the file.
type TreeEdit<'e> = (&'e str, Option<&'e [u8]>);

/// The tree of a directory after the edits. `None`: it is empty, and git has no empty directories.
fn edited_directory(
    repo: &Repository,
    base: Option<&Tree<'_>>,
    edits: &[TreeEdit<'_>],
) -> Result<Option<Oid>, git2::Error> {
    let mut directory = repo.treebuilder(base)?;
    let (mut below, mut files): (BTreeMap<&str, Vec<TreeEdit<'_>>>, Vec<TreeEdit<'_>>) = Default::default();
    for (path, contents) in edits {
        match path.split_once('/') {
            Some((name, rest)) => below.entry(name).or_default().push((rest, *contents)),
            None => files.push((path, *contents)),
        }
    }
    let mode_of = |directory: &git2::TreeBuilder<'_>, name: &str| -> Result<Option<i32>, git2::Error> {
        Ok(directory.get(name)?.map(|entry| entry.filemode()))
    };
    // Deletions first: a directory may replace a file of the same name.
    for (name, _) in files.iter().filter(|(_, contents)| contents.is_none()) {
        if mode_of(&directory, name)?.is_some_and(|mode| mode != DIRECTORY) {
            directory.remove(name)?;
        }
    }
    for (name, edits) in below {
        let is_wanted = edits.iter().any(|(_, contents)| contents.is_some());
        let before = directory.get(name)?.map(|entry| (entry.id(), entry.filemode()));
        let inner = match before {
            Some((id, DIRECTORY)) => Some(read_tree(repo, id)?),
            Some(_) if is_wanted => return Err(name_conflict(name, "file")),
            Some(_) => continue,
            None if is_wanted => None,
            None => continue,
        };
        match edited_directory(repo, inner.as_ref(), &edits)? {
            Some(id) => drop(directory.insert(name, id, DIRECTORY)?),
            None => directory.remove(name)?,
        }
    }
    for (name, contents) in files {
        let Some(contents) = contents else { continue };
        let mode = match mode_of(&directory, name)? {
            Some(DIRECTORY) => return Err(name_conflict(name, "directory")),
            Some(EXECUTABLE) => EXECUTABLE,
            Some(_) | None => REGULAR,
        };
        directory.insert(name, repo.blob(contents)?, mode)?;
    }
    if directory.is_empty() { Ok(None) } else { directory.write().map(Some) }
}

fn name_conflict(name: &str, kind: &str) -> git2::Error {
    git2::Error::from_str(&format!("{name:?} is a {kind}"))
}

/// Modes of tree entries.
const REGULAR: i32 = 0o100_644;
const EXECUTABLE: i32 = 0o100_755;
const DIRECTORY: i32 = 0o040_000;
