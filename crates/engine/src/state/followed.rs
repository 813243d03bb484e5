//! The live version of a followed Deployment, and what is known about the commits behind it.
//!
//! A *change* is a commit that changes the `revertPaths` of the agent. The *tool* is whatever
//! applies the Deployment. Flux, Argo CD and the annotation `serin.dev/revision` report its commit;
//! plain `helm upgrade` does not. `follow/assess.rs` decides each field. The record
//! stays as it is while a change settles, and while the agent is suspended.
//!
//! For example, with a tool that reports commits, the change A is promoted, B fails, and R reverts
//! B:
//!
//! | Field | A is stable | B is deployed | R is pushed | R is deployed |
//! |---|---|---|---|---|
//! | `version.revision` | A | B | B | R |
//! | `version.commit` | A | B | B | none |
//! | `version.revert` | none | none | committed | deployed R |
//! | `changes.pushed` | A | B | R | R |
//! | `changes.applied` | A | B | B | R |
//! | `stable.origin` | A | A | A | R |
//! | `stable.applied` | A | A | A | R |

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::candidates::RejectedCandidate;
use super::delivery::DeliveryRecord;
use super::recorded::RolloutState;
use super::replaced::{ChangedTests, ReplacedRelease};
use serin_api::workload::RolloutMode;
use serin_base::defaults::is_default;
use serin_base::ids::{CommitSha, Digest};

/// `status.followed` of an AgentRollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct DeployRecord {
    /// Replaced when the Deployment gets another version. `None`: it has never had a valid one.
    #[serde(skip_serializing_if = "is_default")]
    pub version: Option<DeployedVersion>,
    /// Updated when git or the tool moves on.
    #[serde(skip_serializing_if = "is_default")]
    pub changes: LastChanges,
    /// Updated when the recorded version is the stable one.
    #[serde(skip_serializing_if = "is_default")]
    pub stable: StableCommits,
    /// The releases between stable and `version`, oldest first.
    #[serde(skip_serializing_if = "is_default")]
    pub replaced: Vec<ReplacedRelease>,
    #[serde(skip_serializing_if = "is_default")]
    pub tests: Option<ChangedTests>,
    #[serde(skip_serializing_if = "is_default")]
    pub delivery: DeliveryRecord,
    /// The engine sets this.
    pub mode: RolloutMode,
}

/// The version that the Deployment and its ConfigMaps have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeployedVersion {
    pub digest: Digest,
    /// The commit that the tool was applying when this version appeared. `None`: the tool
    /// reported no commit, or still reported the commit of the previous, unproven version. While
    /// `commit` is unknown, a later annotation of a pipeline can replace this value.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) revision: Option<CommitSha>,
    /// The newest change that has made this version, by the last clear search. It stays after a
    /// promotion. `None`: no search was clear, or the version was stable when it appeared. Without
    /// `revertPaths`, it is the first `revision`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub commit: Option<CommitSha>,
    /// The commits that it has added to the release before, or else the suspects, newest first.
    /// Empty once it is stable.
    #[serde(default, skip_serializing_if = "is_default")]
    pub commits: Vec<CommitSha>,
    /// A commit of stable that these commits undo.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) undoes: Option<CommitSha>,
    /// The most steps that a rollout of it has completed. The engine sets this.
    #[serde(default, skip_serializing_if = "is_default")]
    pub passed_steps: usize,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) revert: RevertProgress,
    /// The last change on the branch when this version appeared. `None`: it appeared as stable.
    #[serde(default, skip_serializing_if = "is_default")]
    pub appeared_at: Option<CommitSha>,
    /// The revisions that the tool was applying then, and that are no commits of the branch.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) foreign: BTreeSet<String>,
}

/// How far a revert in git has come, whether Serin or a person has committed it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RevertProgress {
    /// No revert is known.
    #[default]
    None,
    /// Git has undone this version. Ends when the tool deploys that, or git has the version again.
    Committed,
    /// This change has returned the Deployment to stable. That says nothing about earlier changes,
    /// because `helm rollback` skips them.
    Deployed(CommitSha),
}

/// How far git and the tool have come. All are empty without `revertPaths`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LastChanges {
    /// The last change on the branch.
    #[serde(skip_serializing_if = "is_default")]
    pub pushed: Option<CommitSha>,
    /// The last change that the tool has completely applied. `None`: it has never reported one.
    #[serde(skip_serializing_if = "is_default")]
    pub applied: Option<CommitSha>,
    /// Why `applied` is not `pushed`, unless the tool only has to fetch that commit.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unconfirmed: Option<String>,
    /// The changes of a chart or an artifact that the release may lack, although its parent has
    /// applied a later change. Newest first.
    #[serde(skip_serializing_if = "is_default")]
    pub overtaken: Vec<CommitSha>,
}

/// Where the search for the cause of a later version ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StableCommits {
    /// Stable is from this commit or an earlier one, so none of them is blamed. It is the first
    /// on the branch of: the version's `commit`, `revision` and `appeared_at`, the previous value,
    /// `pushed`, and the tip.
    #[serde(skip_serializing_if = "is_default")]
    pub origin: Option<CommitSha>,
    /// The last value of [`LastChanges::applied`] with which the Deployment was still stable.
    #[serde(skip_serializing_if = "is_default")]
    pub applied: Option<CommitSha>,
    /// The last known revisions of other sources with which the Deployment was still stable.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) foreign: BTreeSet<String>,
    /// The same for a digest of the spec of its Application, Kustomization or HelmRelease.
    #[serde(skip_serializing_if = "is_default")]
    pub spec: Option<String>,
}

impl DeployRecord {
    pub fn digest(&self) -> Option<&Digest> {
        self.version.as_ref().map(|version| &version.digest)
    }

    /// See [`DeployedVersion::revision`].
    pub fn revision(&self) -> Option<&CommitSha> {
        self.version.as_ref()?.revision.as_ref()
    }

    /// See [`DeployedVersion::commit`].
    pub fn commit(&self) -> Option<&CommitSha> {
        self.version.as_ref()?.commit.as_ref()
    }

    /// Whether git has undone the version that the Deployment still has.
    pub fn is_reverted(&self) -> bool {
        self.version.as_ref().is_some_and(|version| version.revert == RevertProgress::Committed)
    }

    /// The revisions of other sources that came with the version.
    pub fn new_foreign_revisions(&self) -> impl Iterator<Item = &String> {
        self.version.iter().flat_map(|version| version.foreign.difference(&self.stable.foreign))
    }

    /// The change that has returned the Deployment to stable.
    pub fn deployed_revert(&self) -> Option<&CommitSha> {
        match &self.version.as_ref()?.revert {
            RevertProgress::Deployed(commit) => Some(commit),
            RevertProgress::None | RevertProgress::Committed => None,
        }
    }

    /// The last change, if it is newer than the version, and the tool reports no commits.
    pub fn possibly_undeployed_change(&self) -> Option<&CommitSha> {
        let version = self.version.as_ref()?;
        let LastChanges { pushed, applied, .. } = &self.changes;
        let is_newer = *pushed != version.commit && *pushed != version.appeared_at;
        pushed.as_ref().filter(|_| applied.is_none() && is_newer)
    }

    /// Records that the version is stable, so that its commits are not blamed for a later one.
    /// `foreign` has the revisions of other sources with which it runs, if they are known.
    pub(crate) fn mark_stable(&mut self, foreign: BTreeSet<String>) {
        let Some(version) = &mut self.version else { return };
        let best_first = [&version.commit, &version.revision, &version.appeared_at, &self.stable.origin];
        self.stable.origin = best_first.iter().copied().find_map(Clone::clone);
        self.stable.applied.clone_from(&self.changes.applied);
        if !foreign.is_empty() {
            self.stable.foreign = foreign;
        }
        version.commits.clear();
        version.undoes = None;
        version.passed_steps = 0;
        self.replaced.clear();
    }

    /// Whether the tool is known to lack the last change.
    pub fn lags(&self) -> bool {
        let LastChanges { pushed, applied, .. } = &self.changes;
        pushed.is_some() && applied.is_some() && pushed != applied && pushed.as_ref() != self.commit()
    }
}

impl RolloutState {
    pub fn record_deploy(&mut self, record: &DeployRecord) {
        self.followed = Some(Box::new(record.clone()));
    }

    /// Records that the recorded version has become stable just as the Deployment leaves it.
    pub(crate) fn mark_deployed_stable(&mut self) {
        if let Some(record) = &mut self.followed {
            let foreign = record.version.as_ref().map(|version| version.foreign.clone());
            record.mark_stable(foreign.unwrap_or_default());
        }
    }

    /// The rejection of the version that the Deployment has.
    pub(crate) fn deployed_rejection(&self) -> Option<&RejectedCandidate> {
        self.rejection(self.followed.as_ref()?.digest()?)
    }

    /// The change that has made the version of the Deployment, if that is known.
    pub fn deployed_commit(&self) -> Option<&CommitSha> {
        self.followed.as_ref()?.commit()
    }

    /// See [`DeployedVersion::commits`].
    pub fn deployed_commits(&self) -> &[CommitSha] {
        self.followed.as_ref().and_then(|record| record.version.as_ref()).map_or(&[], |version| &version.commits)
    }

    /// Whether git has undone the version that the Deployment still has.
    pub(crate) fn has_undeployed_revert(&self) -> bool {
        self.followed.as_deref().is_some_and(DeployRecord::is_reverted)
    }

    /// Whether the tool has applied the revert of the version that the Deployment still has.
    pub(crate) fn has_futile_revert(&self) -> bool {
        self.followed
            .as_ref()
            .is_some_and(|record| record.is_reverted() && record.changes.applied == record.changes.pushed)
    }
}
