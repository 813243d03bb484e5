//! A remote repository, read through a bare mirror on this machine.
//!
//! The mirror is a cache: one that was deleted or damaged is fetched again. A new mirror is
//! shallow, so it is as small as one checkout. The full history is fetched once, when a question
//! needs it.
//!
//! * The mirror has the branches of the remote as `refs/serin/heads/...`.
//! * A directory that is not empty and not a mirror of Serin is never changed.
//! * The file `<directory>.lock` is locked while the mirror is open.

mod calls;
mod directory;
mod garbage;
mod history;
mod proposals;
mod refs;
mod remote;
mod store;

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::{self, BoxStream};

use super::access::Access;
use super::change_search::SearchEnd;
use super::earlier_versions::earlier_versions;
use super::last_change::{ChangeLog, paths_changed_since};
use super::listing::{Endings, LastListing};
use super::objects::{self, ReadFailure, sha};
use super::remote::Remote;
use super::{
    FileVersions, LastChange, NetworkLimits, Proposal, ProposedCommit, Publication, PublishOutcome, RepoAddress,
    Repository, RepositoryError, Revision, Snapshot, TokenIssuer, command, commit, local,
};
use refs::{branch_ref, local_tip, mirror_ref};
use serin_base::commit::CommitInfo;
use serin_base::ids::{BlobId, BranchName, CommitSha, TreePath};
use store::MirrorStore;

/// The settings of a mirror.
#[derive(Clone, Debug)]
pub struct MirrorSettings {
    /// The address of the remote.
    pub address: RepoAddress,
    /// The revision that [`Repository::fetch`] fetches.
    pub revision: Revision,
    /// The directory of the mirror. Serin creates it, and a lock file beside it.
    pub directory: PathBuf,
    /// Credentials and certificates. They take precedence over those in the address.
    pub access: Access,
    /// Time limits for the remote.
    pub limits: NetworkLimits,
}

/// A [`Repository`] that is a mirror of a remote. Needs a tokio runtime.
#[derive(Debug)]
pub struct Mirror {
    store: Arc<MirrorStore>,
    last_listing: Arc<LastListing>,
    change_log: Arc<ChangeLog>,
    issuer: Option<Arc<dyn TokenIssuer>>,
    status_key: Option<PathBuf>,
}

impl Mirror {
    /// Opens or creates the mirror. Does not connect to the remote.
    ///
    /// # Errors
    /// [`RepositoryError::Mirror`] if the directory is locked, contains something else, or cannot
    /// be written. [`RepositoryError::Unreachable`] if git is not installed.
    pub fn open(settings: MirrorSettings) -> Result<Self, RepositoryError> {
        let MirrorSettings { address, revision, directory, mut access, limits } = settings;
        command::check_git().map_err(|why| RepositoryError::Unreachable { address: address.to_string(), why })?;
        address.add_credentials(&mut access);
        let store =
            MirrorStore::open(Remote { address, access, limits, issued: Default::default() }, revision, &directory)?;
        Ok(Self {
            store: Arc::new(store),
            last_listing: Arc::default(),
            change_log: Arc::default(),
            issuer: None,
            status_key: None,
        })
    }

    /// Logs in with the tokens of `issuer`.
    pub fn with_issuer(self, issuer: Option<Arc<dyn TokenIssuer>>) -> Self {
        Self { issuer, ..self }
    }

    /// Signs the status branch with the private SSH key in this file.
    pub fn with_status_key(self, status_key: Option<PathBuf>) -> Self {
        Self { status_key, ..self }
    }

    /// Checks whether the followed branch is checked out in a repository on this machine, which
    /// refuses pushes to it. Other git servers decide when they receive a push.
    ///
    /// # Errors
    /// [`RepositoryError::Refused`] with the reason.
    pub fn check_push(&self) -> Result<(), RepositoryError> {
        match (self.store.remote.address.local_path(), &self.store.revision) {
            (Some(path), Revision::Branch(branch)) if local::is_checked_out(path, &branch_ref(branch)) => {
                let why = format!("branch {branch} is checked out; use a bare repository, or check out another branch");
                Err(RepositoryError::Refused { address: self.address(), why })
            }
            _ => Ok(()),
        }
    }

    /// Subject, author and time of a commit. `None`: commit not found.
    ///
    /// # Errors
    /// If the mirror cannot be read, or the remote does not answer.
    pub async fn describe(&self, commit: &CommitSha) -> Result<Option<CommitInfo>, RepositoryError> {
        let commit = commit.clone();
        let describe = move |mirror: &git2::Repository| Ok(commit::describe(mirror, &commit));
        Ok(self.read_with_history(describe, |found| matches!(found, Ok(None))).await?.ok().flatten())
    }

    async fn list(&self, commit: &CommitSha, root: &TreePath, endings: Endings) -> Result<Snapshot, RepositoryError> {
        let (commit, root, last) = (commit.clone(), root.clone(), Arc::clone(&self.last_listing));
        let list = move |mirror: &git2::Repository| match endings {
            Some(_) => last.list(mirror, &commit, &root, endings),
            // Bypass the cached listing. The files of the status branch must not replace the
            // manifests in it, or stay in memory.
            None => LastListing::default().list(mirror, &commit, &root, endings),
        };
        // Without older commits, an empty directory looks like one that never existed.
        let may_lack_history =
            |found: &_| matches!(found, Err(ReadFailure::UnknownCommit(_) | ReadFailure::NoDirectory(_)));
        let found = self.read_with_history(list, may_lack_history).await?;
        found.map_err(|failure| self.read_error(failure))
    }

    fn read_error(&self, failure: ReadFailure) -> RepositoryError {
        failure.into_error(&self.address(), |why| self.store.broken(&why))
    }
}

#[async_trait]
impl Repository for Mirror {
    fn address(&self) -> String {
        self.store.remote.address.to_string()
    }

    async fn fetch(&self) -> Result<CommitSha, RepositoryError> {
        let fetch = self.change(|store| {
            store.repairing(|mirror| Ok((store.fetch_revision(mirror)?, garbage::is_due(mirror.path()))))
        });
        let (tip, has_garbage) = fetch.await?;
        if has_garbage {
            let collect = |store: &MirrorStore| store.repairing(|mirror| store.collect_garbage(mirror));
            // In the background. If it fails, the next fetch tries again.
            tokio::spawn(calls::change(Arc::clone(&self.store), collect));
        }
        Ok(sha(tip))
    }

    async fn fetch_branch(&self, branch: &BranchName) -> Result<Option<CommitSha>, RepositoryError> {
        let branch = branch.clone();
        let fetch = self.change(move |store| {
            store.repairing(|mirror| {
                let is_config_branch = store.revision == Revision::Branch(branch.clone());
                match local_tip(mirror, &mirror_ref(&branch)) {
                    Some(tip) if is_config_branch => Ok(Some(tip)),
                    _ => store.fetch_branch(mirror, &branch),
                }
            })
        });
        Ok(fetch.await?.map(sha))
    }

    async fn verify(&self, commit: &CommitSha) -> Result<(), RepositoryError> {
        if self.store.remote.access.allowed_signers.is_none() {
            return Ok(());
        }
        let commit = commit.clone();
        let verify = move |store: &MirrorStore, mirror: &git2::Repository| {
            let id = objects::oid(&commit).ok_or_else(|| git2::Error::from_str("invalid commit id"))?;
            Ok(store.remote.verify(mirror.path(), id)?)
        };
        self.change(move |store| store.repairing(|mirror| verify(store, mirror))).await
    }

    async fn list_branches(&self, prefix: &str) -> Result<Vec<BranchName>, RepositoryError> {
        let pattern = format!("refs/heads/{prefix}*");
        let refs =
            self.change(move |store| store.repairing(|mirror| Ok(store.remote.list(mirror.path(), &pattern)?)));
        Ok(refs.await?.iter().map(|name| BranchName::new(name.trim_start_matches("refs/heads/"))).collect())
    }

    async fn blob_at(&self, commit: &CommitSha, path: &TreePath) -> Result<Option<BlobId>, RepositoryError> {
        let (commit, path) = (commit.clone(), path.clone());
        let log = Arc::clone(&self.change_log);
        let found = self.read_mirror(move |mirror| log.directories.blob_at(mirror, &commit, path.as_str())).await?;
        found.map_err(|failure| self.read_error(failure))
    }

    async fn snapshot(&self, commit: &CommitSha, root: &TreePath) -> Result<Snapshot, RepositoryError> {
        self.list(commit, root, None).await
    }

    async fn snapshot_of(
        &self,
        commit: &CommitSha,
        root: &TreePath,
        endings: &'static [&'static str],
    ) -> Result<Snapshot, RepositoryError> {
        self.list(commit, root, Some(endings)).await
    }

    async fn read(&self, blobs: &[BlobId], limit: u64) -> Result<Vec<Option<Arc<[u8]>>>, RepositoryError> {
        let blobs: Arc<[BlobId]> = blobs.into();
        let contents = self.read_mirror(move |mirror| objects::contents(mirror, &blobs, limit)).await?;
        contents.map_err(|failure| self.read_error(failure))
    }

    async fn earlier_versions(&self, commit: &CommitSha, paths: &[TreePath]) -> Result<FileVersions, RepositoryError> {
        let (commit, paths): (_, Arc<[TreePath]>) = (commit.clone(), paths.into());
        let find = move |mirror: &git2::Repository| earlier_versions(mirror, &commit, &paths);
        let found = self.read_with_history(find, |found| matches!(found, Ok((_, false)))).await?;
        found.map(|(versions, _)| versions).map_err(|failure| self.read_error(failure))
    }

    async fn last_change_in(
        &self,
        commit: &CommitSha,
        paths: &[TreePath],
        end: SearchEnd,
    ) -> Result<Option<LastChange>, RepositoryError> {
        let (commit, paths, log) = (commit.clone(), Arc::<[TreePath]>::from(paths), Arc::clone(&self.change_log));
        let found = self.read_mirror(move |mirror| log.last_change(mirror, &commit, &paths, &end)).await?;
        found.map_err(|failure| self.read_error(failure))
    }

    async fn fetch_history(&self) -> Result<(), RepositoryError> {
        // An empty read that always requires the history. It fetches only if the mirror is shallow.
        self.read_with_history(|_| Ok(()), |_| true).await?.map_err(|failure| self.read_error(failure))
    }

    async fn paths_changed_since(&self, commit: &CommitSha, since: &CommitSha) -> Option<Vec<TreePath>> {
        let commit = objects::oid(commit)?;
        let since = objects::oid(since)?;
        self.read_mirror(move |mirror| Ok(paths_changed_since(mirror, commit, since))).await.ok()?.ok()?
    }

    async fn trailer(
        &self,
        commit: &CommitSha,
        name: &'static str,
        author: &str,
    ) -> Result<Option<String>, RepositoryError> {
        let (commit, author) = (commit.clone(), author.to_owned());
        let trailer = self.read_mirror(move |mirror| commit::trailer(mirror, &commit, name, &author)).await?;
        trailer.map_err(|failure| self.read_error(failure))
    }

    async fn commit_info(&self, commit: &CommitSha) -> Result<Option<CommitInfo>, RepositoryError> {
        self.describe(commit).await
    }

    async fn commit_messages(&self, commit: &CommitSha) -> Result<Vec<String>, RepositoryError> {
        let commit = commit.clone();
        let messages = self.read_mirror(move |mirror| commit::messages(mirror, &commit)).await?;
        messages.map_err(|failure| self.read_error(failure))
    }

    async fn expand_hash(&self, prefix: &str) -> Result<Option<CommitSha>, RepositoryError> {
        let prefix = prefix.to_owned();
        let expand = move |mirror: &git2::Repository| Ok(commit::expand_hash(mirror, &prefix));
        Ok(self.read_mirror(expand).await?.ok().flatten())
    }

    async fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> Result<bool, RepositoryError> {
        let (tip, commit) = (tip.clone(), commit.clone());
        let contains = move |mirror: &git2::Repository| {
            let find = |sha: &CommitSha| objects::oid(sha).filter(|id| objects::has_commit(mirror, *id));
            let id = find(&tip).ok_or_else(|| ReadFailure::UnknownCommit(tip.clone()))?;
            // `None`: only the missing history can tell.
            let Some(commit) = find(&commit) else { return Ok(None) };
            if id == commit || mirror.graph_descendant_of(id, commit)? {
                return Ok(Some(true));
            }
            // A newer commit is no ancestor.
            Ok(mirror.graph_descendant_of(commit, id)?.then_some(false))
        };
        match self.read_with_history(contains, |found| matches!(found, Ok(None))).await? {
            Err(ReadFailure::UnknownCommit(_)) => Ok(false),
            contains => contains.map(|found| found == Some(true)).map_err(|failure| self.read_error(failure)),
        }
    }

    async fn publish(&self, publication: &Publication) -> Result<PublishOutcome, RepositoryError> {
        let publication = publication.clone();
        let status_key = self.status_key.clone();
        self.change(move |store| store.repairing(|mirror| store.publish(mirror, &publication, status_key.as_deref())))
            .await
    }

    async fn read_proposal(&self, branch: &BranchName) -> Result<Option<ProposedCommit>, RepositoryError> {
        let branch = branch.clone();
        self.change(move |store| store.repairing(|mirror| store.read_proposal(mirror, &branch))).await
    }

    async fn propose(&self, proposal: &Proposal) -> Result<PublishOutcome, RepositoryError> {
        let proposal = proposal.clone();
        self.change(move |store| store.repairing(|mirror| store.propose(mirror, &proposal))).await
    }

    async fn delete_proposal(&self, branch: &BranchName, tip: &CommitSha) -> Result<bool, RepositoryError> {
        let (branch, tip) = (branch_ref(branch), objects::oid(tip));
        let delete = move |store: &MirrorStore| {
            store.repairing(|mirror| Ok(store.remote.replace(mirror, &branch, None, tip).is_ok()))
        };
        self.change(delete).await
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        match (self.store.remote.address.local_path(), self.store.revision.ref_name()) {
            (Some(path), Some(name)) => local::changes(path.to_owned(), name),
            _ => stream::pending().boxed(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[tokio::test]
    async fn a_new_local_repository_is_reported_as_empty_and_refused_if_its_branch_is_checked_out() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config");
        let mut options = git2::RepositoryInitOptions::new();
        let repository = git2::Repository::init_opts(&path, options.initial_head("main").unwrap()).unwrap();
        let mirror = Mirror::open(MirrorSettings {
            address: RepoAddress::parse(path.to_str().unwrap(), Path::new("/")).unwrap(),
            revision: Revision::Branch(BranchName::new("main")),
            directory: directory.path().join("mirror"),
            access: Access::default(),
            limits: NetworkLimits::default(),
        })
        .unwrap();
        let empty = mirror.fetch().await.unwrap_err();
        assert_eq!(empty.why(), "the repository is empty: push a first commit to main");
        let refused = mirror.check_push().unwrap_err();
        assert!(refused.why().contains("main is checked out; use a bare repository"), "{refused}");
        repository.config().unwrap().set_str("receive.denyCurrentBranch", "updateInstead").unwrap();
        assert_eq!(mirror.check_push(), Ok(()));
    }
}
