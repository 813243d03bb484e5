//! A clone or a directory on this machine, read as it is.
//!
//! For commands that run once: nothing is fetched, copied or written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use git2::{ObjectType, Oid};
use imbl::OrdMap;
use parking_lot::{Mutex, MutexGuard};

use super::change_search::SearchEnd;
use super::earlier_versions::earlier_versions;
use super::last_change::ChangeLog;
use super::listing::LastListing;
use super::objects::{self, ReadFailure, sha};
use super::working_tree::{self, WorkingTree};
use super::{FileVersions, LastChange, Publication, PublishOutcome, Repository, RepositoryError, Snapshot, commit};
use serin_base::chain::Chain;
use serin_base::commit::CommitInfo;
use serin_base::ids::{BlobId, BranchName, CommitSha, TreePath};

/// A clone or a directory: its working tree, or one commit.
pub struct Checkout {
    root: PathBuf,
    /// `None`: the directory is not in a repository.
    git: Option<Mutex<git2::Repository>>,
    /// `None`: the working tree.
    commit: Option<CommitSha>,
    /// The files of the working tree by the id that a commit would give them.
    files: Mutex<BTreeMap<BlobId, PathBuf>>,
    /// The files of the working tree, if they are known.
    listed: Option<Snapshot>,
    /// Whether a missing directory counts as one without files.
    allows_missing: bool,
    change_log: Box<ChangeLog>,
}

impl Checkout {
    /// The working tree of the clone that contains `path`, or the directory `path` if there is no
    /// clone.
    ///
    /// # Errors
    /// [`RepositoryError::NotFound`] if the directory does not exist,
    /// [`RepositoryError::Unreachable`] if its repository cannot be opened.
    pub fn find(path: &Path) -> Result<Self, RepositoryError> {
        let address = || path.display().to_string();
        let directory = path.canonicalize().ok().filter(|directory| directory.is_dir());
        let Some(directory) = directory else {
            return Err(RepositoryError::NotFound { what: "directory".to_owned(), address: address() });
        };
        let found = working_tree::discover(&directory)
            .map_err(|error| RepositoryError::Unreachable { address: address(), why: error.to_string() })?;
        let (root, git) = match found {
            Some(git) => {
                let root = git.workdir().unwrap_or(git.path());
                (root.canonicalize().unwrap_or_else(|_| root.to_path_buf()), Some(Mutex::new(git)))
            }
            None => (directory, None),
        };
        Ok(Self {
            root,
            git,
            commit: None,
            files: Mutex::default(),
            listed: None,
            allows_missing: false,
            change_log: Box::default(),
        })
    }

    /// The clone, for one reader at a time. `None` for a directory outside git.
    fn lock_git(&self) -> Option<MutexGuard<'_, git2::Repository>> {
        self.git.as_ref().map(Mutex::lock)
    }

    /// Whether the directory is in a clone.
    pub fn is_clone(&self) -> bool {
        self.git.is_some()
    }

    /// The same clone at a revision that `git rev-parse` accepts, or at a branch of the remote
    /// `origin`.
    ///
    /// # Errors
    /// [`RepositoryError::NotFound`] if there is no such commit.
    pub fn at(mut self, revision: &str) -> Result<Self, RepositoryError> {
        let found = self.lock_git().and_then(|git| {
            resolve(&git, revision).or_else(|| resolve(&git, &format!("refs/remotes/origin/{revision}")))
        });
        self.commit = Some(found.ok_or_else(|| self.not_found(format!("revision \"{revision}\"")))?);
        Ok(self)
    }

    /// The same clone, in which a missing directory has no files.
    #[must_use]
    pub fn allow_missing(self) -> Self {
        Self { allows_missing: true, ..self }
    }

    /// The remote of a branch, as for `git pull`.
    pub fn remote_of(&self, branch: &str) -> String {
        self.lock_git().map_or_else(|| "origin".to_owned(), |git| remote_of(&git, branch))
    }

    /// The tip of a branch at its remote, as the clone knows it.
    pub fn remote_tip(&self, branch: &BranchName) -> Option<CommitSha> {
        let remote = self.remote_of(branch.as_str());
        resolve(&*self.lock_git()?, &format!("refs/remotes/{remote}/{branch}"))
    }

    /// The absolute path of the top directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The path of `directory` in the clone. `None`: it is the top directory, or elsewhere.
    pub fn path_of(&self, directory: &Path) -> Option<String> {
        let directory = directory.canonicalize().ok()?;
        let path = directory.strip_prefix(&self.root).ok()?.to_str()?;
        (!path.is_empty()).then(|| path.to_owned())
    }

    /// `false`: a bare repository.
    pub fn has_working_tree(&self) -> bool {
        self.lock_git().is_none_or(|git| !git.is_bare())
    }

    /// The commit that is read, or the commit that is checked out. `None`: there is no commit.
    pub fn head(&self) -> Option<CommitSha> {
        self.commit.clone().or_else(|| resolve(&*self.lock_git()?, "HEAD"))
    }

    /// The last commit that the checked out commit has in common with `revision`. In a shallow
    /// clone, that may be `revision` itself. `None`: revision not found.
    pub fn merge_base(&self, revision: &str) -> Option<CommitSha> {
        let head = self.head()?;
        let git = self.lock_git()?;
        let other = resolve(&git, revision)?;
        let common = git.merge_base(objects::oid(&head)?, objects::oid(&other)?);
        Some(common.map_or(other, sha))
    }

    /// The branches whose names begin with `prefix`. A branch of a remote takes precedence over a
    /// local one.
    ///
    /// # Errors
    /// [`RepositoryError::Unreachable`] if the refs cannot be read.
    pub fn branches(&self, prefix: &str) -> Result<BTreeMap<BranchName, CommitSha>, RepositoryError> {
        let Some(git) = self.lock_git() else { return Ok(BTreeMap::new()) };
        branches(&git, prefix).map_err(|error| self.unreadable(error.message()))
    }

    /// Subject, author and time of a commit. `None`: commit not found.
    pub fn describe(&self, commit: &CommitSha) -> Option<CommitInfo> {
        commit::describe(&*self.lock_git()?, commit)
    }

    fn unreadable(&self, why: impl ToString) -> RepositoryError {
        RepositoryError::Unreachable { address: self.address(), why: why.to_string() }
    }

    fn not_found(&self, what: impl Into<String>) -> RepositoryError {
        RepositoryError::NotFound { what: what.into(), address: self.address() }
    }

    fn read_error(&self, failure: ReadFailure) -> RepositoryError {
        failure.into_error(&self.address(), |why| self.unreadable(why))
    }

    /// The same working tree, if these files and directories have changed since a directory was
    /// `listed`. After an edit, the next snapshot of that directory reads only the edited files.
    #[must_use]
    pub fn after_changes(mut self, listed: &Snapshot, changed: &BTreeSet<PathBuf>) -> Self {
        let mut snapshot = listed.clone();
        if self.commit.is_some() {
            return self;
        }
        for place in changed {
            let path = TreePath::new(place.strip_prefix(&self.root).unwrap_or(place).to_string_lossy());
            let is_below = |(other, _): &(&TreePath, &BlobId)| Path::new(other.as_str()).starts_with(path.as_str());
            let was_listed = listed.files.range(path.clone()..).next().filter(is_below).is_some();
            if !was_listed && !place.exists() {
                // Editors write temporary files.
                continue;
            }
            // A hidden file may say which others are ignored.
            let is_hidden = place.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
            let is_edit = listed.files.contains_key(&path) && place.is_file() && !place.is_symlink();
            match self.add_file(place.clone()) {
                Ok(blob) if is_edit && !is_hidden => snapshot.files.insert(path, blob),
                _ => return self,
            };
        }
        // Of several files with the same contents, one may have changed.
        let files = snapshot.files.iter().map(|(path, blob)| (blob.clone(), self.root.join(path.as_str())));
        self.files.lock().extend(files);
        self.listed = Some(snapshot);
        self
    }

    fn list_working_tree(&self, commit: &CommitSha, directory: &TreePath) -> Result<Snapshot, RepositoryError> {
        if let Some(listed) = &self.listed {
            return Ok(Snapshot { commit: commit.clone(), ..listed.clone() });
        }
        let directory = directory.as_str().trim_matches('/');
        let path = self.root.join(directory);
        if !path.is_dir() {
            // Git removes a directory together with its last file.
            let was_committed =
                self.lock_git().is_some_and(|git| objects::directory_at(&git, commit, directory).is_ok());
            let empty = || Snapshot { commit: commit.clone(), files: OrdMap::new(), skipped: BTreeMap::new() };
            return was_committed.then(empty).ok_or_else(|| self.not_found(format!("directory \"{directory}\"")));
        }
        let mut found = working_tree::WorkingTreeFiles::default();
        let tree = WorkingTree::around(&self.root).map_err(|error| self.unreadable(error))?;
        tree.list(&path, &mut found).map_err(|error| self.unreadable(Chain(&error)))?;
        let mut listed = OrdMap::new();
        for (path, file) in found.files {
            listed.insert(path, self.add_file(file)?);
        }
        Ok(Snapshot { commit: commit.clone(), files: listed, skipped: found.skipped })
    }

    /// Whether a commit stands for the working tree.
    fn is_working_tree(&self, commit: &CommitSha) -> bool {
        self.commit.is_none() && self.head().is_none_or(|head| head == *commit)
    }

    /// The id that a commit would give to a file of the working tree.
    fn add_file(&self, file: PathBuf) -> Result<BlobId, RepositoryError> {
        let id = Oid::hash_file(ObjectType::Blob, &file)
            .map_err(|error| self.unreadable(format!("{}: {}", file.display(), error.message())))?;
        let id = BlobId::new(id.to_string());
        self.files.lock().insert(id.clone(), file);
        Ok(id)
    }

    fn read_file(&self, blob: &BlobId, limit: u64) -> Result<Option<Arc<[u8]>>, RepositoryError> {
        let file = self.files.lock().get(blob).cloned().ok_or_else(|| self.not_found(format!("file {blob}")))?;
        let contents = working_tree::read_file(&file, usize::try_from(limit).unwrap_or(usize::MAX));
        Ok(contents.map_err(|error| self.unreadable(Chain(&error)))?.map(Into::into))
    }
}

/// The methods block. A command has nothing else to do.
#[async_trait]
impl Repository for Checkout {
    fn address(&self) -> String {
        self.root.display().to_string()
    }

    /// The commit that is read or checked out. Zeros if there is no commit.
    async fn fetch(&self) -> Result<CommitSha, RepositoryError> {
        Ok(self.head().unwrap_or_else(|| sha(Oid::ZERO_SHA1)))
    }

    async fn fetch_branch(&self, branch: &BranchName) -> Result<Option<CommitSha>, RepositoryError> {
        Ok(self.branches(branch.as_str())?.remove(branch))
    }

    async fn list_branches(&self, prefix: &str) -> Result<Vec<BranchName>, RepositoryError> {
        Ok(self.branches(prefix)?.into_keys().collect())
    }

    async fn blob_at(&self, commit: &CommitSha, path: &TreePath) -> Result<Option<BlobId>, RepositoryError> {
        if self.is_working_tree(commit) {
            let file = self.root.join(path.as_str());
            return if file.is_file() { self.add_file(file).map(Some) } else { Ok(None) };
        }
        let git = self.lock_git().ok_or_else(|| self.not_found(format!("commit {commit}")))?;
        self.change_log.directories.blob_at(&git, commit, path.as_str()).map_err(|failure| self.read_error(failure))
    }

    async fn link_target(&self, commit: &CommitSha, link: &TreePath) -> Result<Option<String>, RepositoryError> {
        if !self.is_working_tree(commit) {
            return super::committed_link_target(self, commit, link).await;
        }
        Ok(self.root.join(link.as_str()).read_link().ok().and_then(|target| target.into_os_string().into_string().ok()))
    }

    /// The checked out commit stands for the working tree, unless [`Self::at`] has chosen a commit.
    async fn snapshot(&self, commit: &CommitSha, root: &TreePath) -> Result<Snapshot, RepositoryError> {
        if self.is_working_tree(commit) {
            return self.list_working_tree(commit, root);
        }
        let git = self.lock_git().ok_or_else(|| self.not_found(format!("commit {commit}")))?;
        match LastListing::default().list(&git, commit, root, None).map_err(|failure| self.read_error(failure)) {
            Err(RepositoryError::NotFound { .. }) if self.allows_missing => {
                Ok(Snapshot { commit: commit.clone(), files: OrdMap::new(), skipped: Default::default() })
            }
            listed => listed,
        }
    }

    async fn read(&self, blobs: &[BlobId], limit: u64) -> Result<Vec<Option<Arc<[u8]>>>, RepositoryError> {
        let is_listed = |blob| self.files.lock().contains_key(blob);
        match self.lock_git() {
            Some(git) if !blobs.iter().all(is_listed) => {
                objects::contents(&git, blobs, limit).map_err(|failure| self.read_error(failure))
            }
            _ => blobs.iter().map(|blob| self.read_file(blob, limit)).collect(),
        }
    }

    async fn earlier_versions(&self, commit: &CommitSha, paths: &[TreePath]) -> Result<FileVersions, RepositoryError> {
        let Some(git) = self.lock_git() else { return Ok(FileVersions::new()) };
        let found = earlier_versions(&git, commit, paths).map_err(|failure| self.read_error(failure));
        found.map(|(versions, _)| versions)
    }

    async fn last_change_in(
        &self,
        commit: &CommitSha,
        paths: &[TreePath],
        end: SearchEnd,
    ) -> Result<Option<LastChange>, RepositoryError> {
        let Some(git) = self.lock_git() else { return Ok(None) };
        self.change_log.last_change(&git, commit, paths, &end).map_err(|failure| self.read_error(failure))
    }

    async fn trailer(
        &self,
        commit: &CommitSha,
        name: &'static str,
        author: &str,
    ) -> Result<Option<String>, RepositoryError> {
        let Some(git) = self.lock_git() else { return Ok(None) };
        commit::trailer(&git, commit, name, author).map_err(|failure| self.read_error(failure))
    }

    async fn commit_info(&self, commit: &CommitSha) -> Result<Option<CommitInfo>, RepositoryError> {
        Ok(self.describe(commit))
    }

    async fn expand_hash(&self, prefix: &str) -> Result<Option<CommitSha>, RepositoryError> {
        Ok(self.lock_git().and_then(|git| commit::expand_hash(&git, prefix)))
    }

    async fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> Result<bool, RepositoryError> {
        let (Some(git), Some(tip), Some(commit)) = (self.lock_git(), objects::oid(tip), objects::oid(commit)) else {
            return Ok(false);
        };
        Ok(tip == commit || git.graph_descendant_of(tip, commit).unwrap_or(false))
    }

    async fn publish(&self, _: &Publication) -> Result<PublishOutcome, RepositoryError> {
        Ok(PublishOutcome::Refused { why: "a local clone is read-only".to_owned() })
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        stream::pending().boxed()
    }
}

fn resolve(git: &git2::Repository, revision: &str) -> Option<CommitSha> {
    Some(sha(git.revparse_single(revision).ok()?.peel_to_commit().ok()?.id()))
}

/// The branch that Serin follows by default. The status branches are at its remote.
pub const MAIN_BRANCH: &str = "main";

fn remote_of(git: &git2::Repository, branch: &str) -> String {
    let remote = git.config().and_then(|config| config.get_string(&format!("branch.{branch}.remote")));
    remote.unwrap_or_else(|_| "origin".to_owned())
}

fn branches(git: &git2::Repository, prefix: &str) -> Result<BTreeMap<BranchName, CommitSha>, git2::Error> {
    let mut found = BTreeMap::new();
    // The last one counts. Local branches may be older, and other remotes may be forks.
    let remote = format!("refs/remotes/{}/*", remote_of(git, MAIN_BRANCH));
    for (pattern, prefix_parts) in [("refs/heads/*", 2), ("refs/remotes/*", 3), (&remote, 3)] {
        for reference in git.references_glob(pattern)? {
            let reference = reference?;
            let (Ok(name), Some(tip)) = (reference.name(), reference.resolve().ok().and_then(|found| found.target()))
            else {
                continue;
            };
            if let Some(name) = name.splitn(prefix_parts + 1, '/').nth(prefix_parts)
                && name.starts_with(prefix)
            {
                found.insert(BranchName::new(name), sha(tip));
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn put(root: &Path, path: &str, text: &str) {
        let file = root.join(path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    fn commit_all(git: &git2::Repository, force: &[&str]) -> CommitSha {
        let mut index = git.index().unwrap();
        index.add_all(["*"], git2::IndexAddOption::DEFAULT, None).unwrap();
        force.iter().for_each(|path| index.add_path(Path::new(path)).unwrap());
        index.write().unwrap();
        let tree = git.find_tree(index.write_tree().unwrap()).unwrap();
        let who = git2::Signature::new("Ann", "ann@example.com", &git2::Time::new(60, 0)).unwrap();
        let parent = git.head().ok().map(|head| head.peel_to_commit().unwrap());
        let parents: Vec<_> = parent.iter().collect();
        CommitSha::new(git.commit(Some("HEAD"), &who, &who, "all of it\n\nbody", &tree, &parents).unwrap().to_string())
    }

    async fn files(checkout: &Checkout, directory: &str) -> Result<BTreeMap<String, String>, RepositoryError> {
        let commit = checkout.fetch().await?;
        let snapshot = checkout.snapshot(&commit, &TreePath::new(directory)).await?;
        let blobs: Vec<BlobId> = snapshot.files.values().cloned().collect();
        let texts = checkout.read(&blobs, 10).await?;
        let text = |text: Option<Arc<[u8]>>| text.map_or("-".to_owned(), |t| String::from_utf8_lossy(&t).into_owned());
        Ok(snapshot.files.keys().map(|path| path.as_str().to_owned()).zip(texts.into_iter().map(text)).collect())
    }

    fn expected(files: &[(&str, &str)]) -> BTreeMap<String, String> {
        files.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
    }

    #[tokio::test]
    async fn after_an_edit_only_the_edited_file_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        git2::Repository::init(&root).unwrap();
        put(&root, "a/b.yaml", "old");
        put(&root, "a/c.yaml", "old");
        let working_tree = || Checkout::find(&root).unwrap();
        let listed = working_tree().snapshot(&working_tree().fetch().await.unwrap(), &TreePath::new("")).await.unwrap();
        put(&root, "a/b.yaml", "new");
        put(&root, "a/c.yaml", "unseen");
        let seen = async |changed: &[&str]| {
            let changed = changed.iter().map(|path| root.join(path)).collect();
            files(&working_tree().after_changes(&listed, &changed), "").await.unwrap()
        };
        let edited = expected(&[("a/b.yaml", "new"), ("a/c.yaml", "unseen")]);
        assert_eq!(seen(&["a/b.yaml", "a/4913"]).await.keys().collect::<Vec<_>>(), edited.keys().collect::<Vec<_>>());
        put(&root, "d/e.yaml", "new");
        assert_eq!(seen(&["a/b.yaml"]).await.len(), 2);
        assert_eq!(seen(&["a/b.yaml", "d"]).await.len(), 3, "a new directory");
        fs::remove_dir_all(root.join("a")).unwrap();
        assert_eq!(seen(&["a"]).await, expected(&[("d/e.yaml", "new")]), "a deleted directory");
    }

    #[tokio::test]
    async fn the_working_tree_is_read_like_a_commit_of_all_files() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let git = git2::Repository::init(root).unwrap();
        put(root, ".gitignore", "out/\n*.tmp");
        put(root, "a/b.yaml", "old");
        put(root, "a/gone.yaml", "old");
        put(root, "out/kept.yaml", "tracked");
        commit_all(&git, &["out/kept.yaml"]);
        put(root, "a/b.yaml", "new");
        put(root, "a/c.yaml", "a text of more than ten bytes");
        put(root, "a/d.tmp", "x");
        put(root, "out/built.yaml", "x");
        fs::remove_file(root.join("a/gone.yaml")).unwrap();
        std::os::unix::fs::symlink("b.yaml", root.join("a/link.yaml")).unwrap();
        git2::Repository::init(root.join("a/module")).unwrap();
        put(root, "a/module/x.yaml", "x");
        let checkout = Checkout::find(&root.join("a")).unwrap();
        assert_eq!(checkout.root(), root.canonicalize().unwrap());
        assert_eq!(files(&checkout, "a").await.unwrap(), expected(&[("a/b.yaml", "new"), ("a/c.yaml", "-")]));
        assert!(files(&checkout, "").await.unwrap().contains_key("out/kept.yaml"));
        assert!(!files(&checkout, "").await.unwrap().contains_key("out/built.yaml"));
        let missing = files(&checkout, "nowhere").await.unwrap_err();
        assert!(matches!(missing, RepositoryError::NotFound { .. }), "{missing}");
    }

    #[tokio::test]
    async fn a_revision_is_found_by_branch_abbreviation_and_remote_branch() {
        let dir = tempfile::tempdir().unwrap();
        let git = git2::Repository::init(dir.path()).unwrap();
        put(dir.path(), "a.yaml", "one");
        let first = commit_all(&git, &[]);
        put(dir.path(), "a.yaml", "two");
        let second = commit_all(&git, &[]);
        let id = Oid::from_str(first.as_str()).unwrap();
        git.reference("refs/remotes/origin/feature", id, true, "").unwrap();
        git.reference("refs/remotes/origin/serin/status/prod", id, true, "").unwrap();
        git.reference("refs/heads/serin/status/prod", Oid::from_str(second.as_str()).unwrap(), true, "").unwrap();
        put(dir.path(), "a.yaml", "three");
        let at = |revision: &str| Checkout::find(dir.path()).unwrap().at(revision);
        for revision in [first.as_str(), first.short(), "HEAD~1", "feature"] {
            assert_eq!(files(&at(revision).unwrap(), "").await.unwrap(), expected(&[("a.yaml", "one")]), "{revision}");
        }
        assert_eq!(files(&at("HEAD").unwrap(), "").await.unwrap(), expected(&[("a.yaml", "two")]));
        let unknown = at("nothing").err().unwrap();
        assert!(
            unknown.to_string().starts_with(&format!(
                "{}: revision \"nothing\" not found",
                dir.path().canonicalize().unwrap().display()
            )),
            "{unknown}"
        );

        let checkout = Checkout::find(dir.path()).unwrap();
        // The branch of the remote takes precedence.
        let status = BranchName::new("serin/status/prod");
        assert_eq!(checkout.branches("serin/status/").unwrap(), BTreeMap::from([(status.clone(), first.clone())]));
        assert_eq!(checkout.fetch_branch(&status).await.unwrap(), Some(first.clone()));
        // A fork may have an old copy.
        git.reference("refs/remotes/zoe/serin/status/prod", Oid::from_str(second.as_str()).unwrap(), true, "").unwrap();
        assert_eq!(checkout.fetch_branch(&status).await.unwrap(), Some(first.clone()));
        let feature = BranchName::new("feature");
        assert_eq!(checkout.remote_tip(&feature), Some(first.clone()));
        git.config().unwrap().set_str("branch.feature.remote", "zoe").unwrap();
        assert_eq!((checkout.remote_of("feature").as_str(), checkout.remote_tip(&feature)), ("zoe", None));
        assert_eq!(checkout.head(), Some(second.clone()));
        assert!(checkout.contains(&second, &first).await.unwrap());
        assert!(!checkout.contains(&first, &second).await.unwrap());
        let info = checkout.describe(&first).unwrap();
        assert_eq!((info.subject.as_str(), info.author.as_str()), ("all of it", "Ann"));
        assert_eq!(info.at.as_second(), 60);
        assert_eq!(checkout.describe(&CommitSha::new("0".repeat(40))), None);
    }

    #[tokio::test]
    async fn a_directory_without_git_is_read_as_it_is_and_never_written() {
        let dir = tempfile::tempdir().unwrap();
        put(dir.path(), "a/b.yaml", "x");
        let checkout = Checkout::find(&dir.path().join("a")).unwrap();
        assert!(checkout.has_working_tree());
        assert_eq!(files(&checkout, "").await.unwrap(), expected(&[("b.yaml", "x")]));
        assert!(checkout.branches("").unwrap().is_empty());
        assert!(Checkout::find(dir.path()).unwrap().at("main").is_err());
        let publication = Publication { branch: BranchName::new("main"), expected_tip: None, commits: Vec::new() };
        let outcome = checkout.publish(&publication).await.unwrap();
        assert!(matches!(outcome, PublishOutcome::Refused { .. }), "{outcome:?}");
        let missing = Checkout::find(&dir.path().join("c")).err().unwrap();
        assert!(missing.to_string().ends_with("/c: directory not found"), "{missing}");
    }
}
