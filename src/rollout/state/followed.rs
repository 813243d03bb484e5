//! The live version of a followed Deployment, and what is known about the commits behind it.

use serde::{Deserialize, Serialize};

use super::recorded::RolloutState;
use crate::ids::{CommitSha, Digest};

/// `status.followed` of an AgentRollout. "Change" means a commit that changes `revertPaths`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DeployRecord {
    /// The version of the followed Deployment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) digest: Option<Digest>,
    /// The commit that the deploying tool named when this version appeared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<CommitSha>,
    /// The change that has made this version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<CommitSha>,
    /// The last change on the branch when `commit` was searched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) searched: Option<CommitSha>,
    /// The last change that the tool has completely applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) applied: Option<CommitSha>,
    /// The last value of `applied` while the Deployment had the stable version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) good: Option<CommitSha>,
    /// The stable version is not from a later commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stable: Option<CommitSha>,
    /// The change that has undone the previous version, if the Deployment has returned to stable.
    /// Unlike `commit`, it says nothing about earlier changes, because `helm rollback` skips them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) revert: Option<CommitSha>,
    /// Whether git has undone `commit`, which the tool has yet to apply.
    pub(crate) is_reverted: bool,
}

impl DeployRecord {
    /// Whether the tool is known to lack the last change.
    pub(crate) fn lags(&self) -> bool {
        self.applied.is_some() && self.searched != self.applied && self.searched != self.commit
    }

    /// Notes that stable has the version of the Deployment, so that earlier commits are not blamed.
    pub(crate) fn note_stable(&mut self) {
        let known = [&self.commit, &self.revision, &self.stable, &self.searched].into_iter().find_map(Clone::clone);
        self.stable = known;
        (self.good, self.is_reverted) = (self.applied.clone(), false);
    }
}

impl RolloutState {
    pub(crate) fn record_deploy(&mut self, record: &DeployRecord) {
        self.followed = Some(Box::new(record.clone()));
    }

    /// The change that has made the version of the Deployment, if that is known.
    pub(crate) fn deployed_commit(&self) -> Option<&CommitSha> {
        self.followed.as_ref()?.commit.as_ref()
    }

    /// Whether git has undone the version that the Deployment still has.
    pub(crate) fn has_undeployed_revert(&self) -> bool {
        self.followed.as_ref().is_some_and(|record| record.is_reverted)
    }

    /// Whether the tool has applied the revert of the version that the Deployment still has.
    pub(crate) fn has_futile_revert(&self) -> bool {
        self.followed.as_ref().is_some_and(|record| record.is_reverted && record.applied == record.searched)
    }
}
