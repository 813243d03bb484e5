//! Fetches from the remote of a mirror, and pushes to it.

use std::path::Path;

use git2::{Oid, Repository};

use super::refs::{branch_ref, local_tip, mirror_ref, one_component, set_ref};
use super::store::MirrorStore;
use crate::error;
use crate::error::GitFailure;
use crate::objects;
use crate::objects::sha;
use crate::remote::{Depth, FetchResult, PushFailure};
use crate::signature::Signer;
use crate::{NewCommit, Publication, PublishOutcome, RepositoryError, Revision, commit};
use serin_base::ids::{BranchName, CommitSha};

impl MirrorStore {
    /// Fetches the tracked revision, and returns its commit.
    pub(super) fn fetch_revision(&self, mirror: &Repository) -> Result<Oid, GitFailure> {
        let found = match &self.revision {
            Revision::Branch(branch) => self.fetch_branch(mirror, branch)?,
            Revision::Tag(_) => {
                let (source, target) = self.tracked_refs();
                let found = self.fetch_ref(mirror, &source, &target)?;
                found.map(|tag| objects::peel(mirror, tag)).transpose()?
            }
            Revision::Commit(sha) => self.fetch_commit(mirror, sha)?,
        };
        match (&self.revision, found) {
            (_, Some(commit)) => Ok(commit),
            (Revision::Branch(branch), None) if self.is_empty(mirror)? => {
                let (address, branch) = (self.remote.address.to_string(), branch.clone());
                Err(RepositoryError::Empty { address, branch }.into())
            }
            (_, None) => Err(error::not_found(&self.remote.address, self.revision.to_string()).into()),
        }
    }

    /// The refs of the tracked revision, in the remote and in the mirror. A commit is its own ref.
    pub(super) fn tracked_refs(&self) -> (String, String) {
        match &self.revision {
            Revision::Branch(branch) => (branch_ref(branch), mirror_ref(branch)),
            Revision::Tag(tag) => (format!("refs/tags/{tag}"), format!("refs/serin/tags/{}", one_component(tag))),
            Revision::Commit(sha) => (sha.to_string(), format!("refs/serin/commits/{sha}")),
        }
    }

    /// Whether the remote has no branches but those that Serin writes.
    fn is_empty(&self, mirror: &Repository) -> Result<bool, GitFailure> {
        let branches = self.remote.list(mirror.path(), "refs/heads/*")?;
        let known = self.branches.lock();
        Ok(branches.iter().all(|name| known.iter().any(|branch| branch_ref(branch) == *name)))
    }

    fn fetch_commit(&self, mirror: &Repository, sha: &CommitSha) -> Result<Option<Oid>, GitFailure> {
        let Some(id) = objects::oid(sha) else { return Ok(None) };
        let (source, target) = self.tracked_refs();
        if !objects::has_commit(mirror, id) {
            let fetched = self.remote.fetch(mirror.path(), &source, &target, self.first_depth());
            if fetched.is_err() {
                // Some servers only send what a ref points to.
                self.fetch_everything(mirror)?;
            }
        }
        if !objects::has_commit(mirror, id) {
            return Ok(None);
        }
        set_ref(mirror, &target, Some(id))?;
        Ok(Some(id))
    }

    /// Fetches all branches and tags, without keeping their refs.
    fn fetch_everything(&self, mirror: &Repository) -> Result<(), GitFailure> {
        for kind in ["heads", "tags"] {
            let target = format!("refs/everything/{kind}/*");
            self.remote.fetch(mirror.path(), &format!("refs/{kind}/*"), &target, Depth::Since)?;
        }
        for found in mirror.references_glob("refs/everything/*")? {
            found?.delete()?;
        }
        Ok(())
    }

    /// Fetches a branch, and returns its tip. `None`: the remote does not have it.
    pub(super) fn fetch_branch(&self, mirror: &Repository, branch: &BranchName) -> Result<Option<Oid>, GitFailure> {
        self.branches.lock().insert(branch.clone());
        self.fetch_ref(mirror, &branch_ref(branch), &mirror_ref(branch))
    }

    /// Fetches a ref of the remote to the ref `target` of the mirror. `None`: the remote does not
    /// have it.
    fn fetch_ref(&self, mirror: &Repository, name: &str, target: &str) -> Result<Option<Oid>, GitFailure> {
        // Later fetches bring all commits since.
        let depth = if local_tip(mirror, target).is_none() { self.first_depth() } else { Depth::Since };
        if self.remote.fetch(mirror.path(), name, target, depth)? == FetchResult::Missing {
            set_ref(mirror, target, None)?;
        }
        Ok(local_tip(mirror, target))
    }

    fn first_depth(&self) -> Depth {
        if self.directory.can_be_shallow() { Depth::Tip } else { Depth::Since }
    }

    /// Creates commits for the followed branch, on top of `parent`.
    pub(super) fn create_config_commits(
        &self,
        mirror: &Repository,
        parent: Option<Oid>,
        commits: &[NewCommit],
    ) -> Result<Vec<Oid>, GitFailure> {
        let ids = self.create_commits(mirror, parent, commits, self.remote.access.signing_key.as_deref())?;
        // A commit that Serin itself would not apply must not reach the branch.
        if let Some(new) = ids.last()
            && let Err(error) = self.remote.verify(mirror.path(), *new)
        {
            return Err(self.commit_error(format!("the key of Serin is not an allowed signer: {}", error.why())));
        }
        Ok(ids)
    }

    fn create_status_commits(
        &self,
        mirror: &Repository,
        parent: Option<Oid>,
        commits: &[NewCommit],
        key: Option<&Path>,
    ) -> Result<Vec<Oid>, GitFailure> {
        let ids = self.create_commits(mirror, parent, commits, key)?;
        // Others may write to the status branch. With an allowed signature, their files would be
        // accepted on the config branch too.
        if key.is_some()
            && self.remote.access.allowed_signers.is_some()
            && ids.last().is_some_and(|new| self.remote.verify(mirror.path(), *new).is_ok())
        {
            let why =
                "the key in `statusSigningKeyFile` is an allowed signer; use a separate key for the status branch";
            return Err(self.commit_error(why.to_owned()));
        }
        Ok(ids)
    }

    /// The signer deletes its private files on return, before git writes others.
    fn create_commits(
        &self,
        mirror: &Repository,
        parent: Option<Oid>,
        commits: &[NewCommit],
        key: Option<&Path>,
    ) -> Result<Vec<Oid>, GitFailure> {
        let signer =
            key.map(|key| Signer::new(key, mirror.path())).transpose().map_err(|why| self.commit_error(why))?;
        let ids = commit::create(mirror, parent, commits, signer.as_ref());
        ids.map_err(|error| error::commit_failure(&self.remote.address, error))
    }

    fn commit_error(&self, why: String) -> GitFailure {
        RepositoryError::Commit { address: self.remote.address.to_string(), why }.into()
    }

    /// Creates the commits, and pushes them if the branch has the expected tip.
    pub(super) fn publish(
        &self,
        mirror: &Repository,
        publication: &Publication,
        status_key: Option<&Path>,
    ) -> Result<PublishOutcome, GitFailure> {
        let Publication { branch, expected_tip, commits } = publication;
        let expected = expected_tip.as_ref().and_then(objects::oid);
        if expected_tip.is_some() && expected.is_none_or(|id| !objects::has_commit(mirror, id)) {
            let tip = self.fetch_branch(mirror, branch)?;
            if tip.is_none() || tip != expected {
                return Ok(PublishOutcome::RemoteMoved { found: tip.map(sha) });
            }
        }
        let ids = if self.revision == Revision::Branch(branch.clone()) {
            self.create_config_commits(mirror, expected, commits)?
        } else {
            self.create_status_commits(mirror, expected, commits, status_key)?
        };
        let published = PublishOutcome::Published(ids.iter().copied().map(sha).collect());
        let Some(new) = ids.last().copied() else { return Ok(published) };
        let Err(failure) = self.remote.push(mirror, &branch_ref(branch), new, expected) else {
            self.branches.lock().insert(branch.clone());
            // If this fails, the next fetch sets the ref.
            let _set = set_ref(mirror, &mirror_ref(branch), Some(new));
            return Ok(published);
        };
        // The commits may have arrived, now or with an earlier push, and others may be on top.
        let tip = self.fetch_branch(mirror, branch)?;
        match failure {
            _ if tip.is_some_and(|tip| tip == new || mirror.graph_descendant_of(tip, new).unwrap_or(false)) => {
                Ok(published)
            }
            _ if tip != expected => Ok(PublishOutcome::RemoteMoved { found: tip.map(sha) }),
            PushFailure::Refused(why) => Ok(PublishOutcome::Refused { why }),
            PushFailure::Failed(error) => Err(error.into()),
        }
    }
}
