//! Reads and replaces the branches of pull requests. There can be thousands, so the mirror keeps
//! only the last one.

use std::slice::from_ref;

use git2::{Oid, Repository};

use super::refs::{branch_ref, local_tip};
use super::store::MirrorStore;
use crate::error::GitFailure;
use crate::objects::{oid, sha};
use crate::remote::{Depth, FetchResult, PushFailure};
use crate::{Proposal, ProposedCommit, PublishOutcome, proposal};
use serin_base::ids::BranchName;

const LAST: &str = "refs/serin/proposal";

impl MirrorStore {
    fn fetch_proposal(&self, mirror: &Repository, branch: &BranchName) -> Result<Option<Oid>, GitFailure> {
        let fetched = self.remote.fetch(mirror.path(), &branch_ref(branch), LAST, Depth::Since)?;
        Ok(local_tip(mirror, LAST).filter(|_| fetched == FetchResult::Updated))
    }

    pub(super) fn read_proposal(
        &self,
        mirror: &Repository,
        branch: &BranchName,
    ) -> Result<Option<ProposedCommit>, GitFailure> {
        let Some(tip) = self.fetch_proposal(mirror, branch)? else { return Ok(None) };
        Ok(Some(proposal::read(mirror, tip, self.remote.verify(mirror.path(), tip).is_ok())?))
    }

    pub(super) fn propose(&self, mirror: &Repository, proposal: &Proposal) -> Result<PublishOutcome, GitFailure> {
        let Proposal { branch, expected_tip, base, commit } = proposal;
        let new = self.create_config_commits(mirror, oid(base), from_ref(commit))?.pop();
        let expected = expected_tip.as_ref().and_then(oid);
        let published = PublishOutcome::Published(new.map(sha).into_iter().collect());
        let Err(failure) = self.remote.replace(mirror, &branch_ref(branch), new, expected) else {
            return Ok(published);
        };
        let tip = self.fetch_proposal(mirror, branch)?;
        match failure {
            _ if tip == new => Ok(published),
            _ if tip != expected => Ok(PublishOutcome::RemoteMoved { found: tip.map(sha) }),
            PushFailure::Refused(why) => Ok(PublishOutcome::Refused { why }),
            PushFailure::Failed(error) => Err(error.into()),
        }
    }
}
