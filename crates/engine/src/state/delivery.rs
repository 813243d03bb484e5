//! How far the tool of a followed Deployment has come with each recent commit, and what stops it.
//! `follow/delivery` decides each field.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::candidates::RejectedCandidate;
use super::followed::DeployRecord;
use super::recorded::RolloutState;
use serin_api::deploy_tool::ProblemState;
use serin_api::version::Version;
use serin_api::workload::ReleaseStamp;
use serin_base::defaults::is_default;
use serin_base::ids::{CommitSha, Digest, RolloutId};

/// `status.followed.delivery` of an AgentRollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeliveryRecord {
    /// Empty until the second change or version. Read it with [`DeployRecord::change_log`].
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) log: Vec<TrackedChange>,
    /// The commits outside of `revertPaths` with which the last versions have come, or that a
    /// pipeline has named. Newest first.
    #[serde(skip_serializing_if = "is_default")]
    pub other_commits: Vec<TrackedChange>,
    #[serde(skip_serializing_if = "is_default")]
    pub problem: Option<ToolProblem>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) partial: Option<PartialRelease>,
    #[serde(skip_serializing_if = "is_default")]
    pub correction: Option<WaitingCorrection>,
    /// Names the parameter overrides that have made the version, unless it is stable.
    #[serde(skip_serializing_if = "is_default")]
    pub overrides: Option<String>,
    /// The stamps of the versions whose templates the state may lose, such as rejected ones. For
    /// stable, the last stamp that the Deployment has had with it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) stamps: BTreeMap<Digest, ReleaseStamp>,
}

/// A commit to `revertPaths`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrackedChange {
    pub commit: CommitSha,
    #[serde(flatten)]
    pub state: ChangeState,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state")]
pub enum ChangeState {
    /// It is not known to be deployed.
    Pushed,
    /// The same for a merge of two branches that both change `revertPaths`.
    Merged,
    /// It is not deployed, and a later commit has changed each of its values again, or has
    /// followed its failed deployment.
    Overwritten { by: CommitSha },
    /// The live version has it. Ends when the Deployment gets another version.
    Deployed,
    /// It belongs to an earlier release, which has its verdict.
    Past,
    /// The tool has deployed only the commit that has overwritten it.
    Replaced,
}

/// Why the tool has not deployed a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolProblem {
    /// The Application, Kustomization or HelmRelease.
    pub reporter: String,
    pub reason: String,
    pub state: ProblemState,
    /// `None`: the agent has no `revertPaths`, or the release came without a commit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub commit: Option<CommitSha>,
    pub(crate) since: Timestamp,
}

/// The tool has applied only some objects of a version, so the record keeps the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartialRelease {
    pub since: Timestamp,
    /// When Serin tests what the cluster has. `None`: the tool is failing, so no rest is coming.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) until: Option<Timestamp>,
}

/// A commit that changes the candidate again, and that the tool cannot apply while it waits for the
/// verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingCorrection {
    pub commit: CommitSha,
    /// When the rollout goes on without it.
    pub until: Timestamp,
}

impl TrackedChange {
    pub(crate) fn is_undeployed(&self) -> bool {
        matches!(self.state, ChangeState::Pushed | ChangeState::Merged | ChangeState::Overwritten { .. })
    }
}

impl fmt::Display for ToolProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reporter, reason, .. } = self;
        let what = self.commit.as_ref().map_or("the release".to_owned(), |commit| format!("commit {}", commit.short()));
        match self.state {
            ProblemState::Paused => write!(f, "{reporter} has not deployed {what} yet ({reason})"),
            ProblemState::Retrying => write!(f, "{reporter} reports {reason}, and has not finished deploying {what}"),
            ProblemState::Overdue => write!(
                f,
                "{reporter} has failed to deploy {what} ({reason}), and keeps trying; `kubectl describe` shows its error"
            ),
            ProblemState::Failed => {
                write!(f, "{reporter} has failed to deploy {what} ({reason}); `kubectl describe` shows its error")
            }
        }
    }
}

impl DeployRecord {
    /// The recent commits to `revertPaths`, newest first.
    pub fn change_log(&self) -> Vec<TrackedChange> {
        match &self.changes.pushed {
            Some(commit) if self.delivery.log.is_empty() => {
                let state = if self.is_deployed(commit) { ChangeState::Deployed } else { ChangeState::Pushed };
                vec![TrackedChange { commit: commit.clone(), state }]
            }
            Some(_) | None => self.delivery.log.clone(),
        }
    }

    /// A `version` as the Deployment last had it. A commit that has only changed the stamp since is
    /// no suspect for a later failure.
    pub fn with_last_stamp(&self, version: &Version, namespace: &str) -> Version {
        match self.delivery.stamps.get(&version.digest(namespace)) {
            Some(stamp) => version.with_pod_template(|template| stamp.write_to(template)),
            None => version.clone(),
        }
    }

    /// Whether this `change` has brought the live version.
    pub(crate) fn is_made_by(&self, change: &CommitSha) -> bool {
        [self.commit(), self.deployed_revert()].contains(&Some(change))
    }

    /// Whether there is evidence that the tool has deployed this very `change`.
    pub(crate) fn is_deployed(&self, change: &CommitSha) -> bool {
        self.is_made_by(change) || self.changes.applied.as_ref() == Some(change)
    }

    /// Whether the tool or the pipeline has reported a commit that it has deployed.
    pub fn can_confirm_commits(&self) -> bool {
        self.changes.applied.is_some() || self.revision().is_some()
    }

    /// What Serin waits for until it counts a change as deployed.
    pub(crate) fn awaited_evidence(&self, change: &CommitSha) -> String {
        if self.changes.overtaken.contains(change) {
            return "waiting for your tool to report a chart or an artifact that has the commit".to_owned();
        }
        let why = self.changes.unconfirmed.as_ref().map(|why| format!(": {why}"));
        format!("waiting for your tool to deploy the commit{}", why.unwrap_or_default())
    }

    /// What keeps the tool from deploying a `change`. That can be an error in a later commit.
    pub(crate) fn problem_of(&self, change: &CommitSha) -> Option<&ToolProblem> {
        let problem = self.delivery.problem.as_ref()?;
        let failed = problem.commit.as_ref()?;
        let mut earlier = self.change_log().into_iter().skip_while(|logged| logged.commit != *failed);
        (failed == change || earlier.any(|logged| logged.commit == *change && logged.is_undeployed()))
            .then_some(problem)
    }
}

impl RolloutState {
    /// Whether the followed Deployment has the last proven version. Unlike `stable`, that is also
    /// on the status branch.
    pub(crate) fn is_stable_deployed(&self, namespace: &str) -> bool {
        let deployed = self.followed.as_ref().and_then(|record| record.digest());
        self.last_proven().is_some_and(|stable| deployed == Some(&stable.digest(namespace)))
    }

    /// In place, the rejection of a version that the workload has lost, but that git still has, as
    /// after `helm rollback`.
    pub(crate) fn unreverted_rejection(&self) -> Option<&RejectedCandidate> {
        let record = self.followed.as_ref().filter(|record| !record.mode.runs_pods())?;
        let last = record.changes.pushed.as_ref()?;
        let rejected = self.rejection(self.rolled_back_version(last)?)?;
        // A release from outside of `revertPaths` can be the first one that is known to have it.
        let has_other_cause = rejected.candidate.commit.is_none() && !self.release_of(last)?.other_commits.is_empty();
        (!has_other_cause).then_some(rejected)
    }

    /// The version with which a `commit` was rejected or withdrawn, once the workload has lost it.
    pub fn rolled_back_version(&self, commit: &CommitSha) -> Option<&Digest> {
        let release = self.release_of(commit).filter(|release| release.outcome.is_rolled_back())?;
        (self.releases.last()?.number != release.number).then_some(&release.digest)
    }

    /// Whether the tool has deployed, or has failed to deploy, a later commit than the `rejected`
    /// version and its revert.
    pub fn has_moved_on_from(&self, rejected: &Digest) -> bool {
        let Some(record) = self.followed.as_deref() else { return false };
        let has_rejected = record.digest() == Some(rejected);
        let is_later = |change: &TrackedChange| match &change.state {
            ChangeState::Deployed => !has_rejected && record.deployed_revert() != Some(&change.commit),
            ChangeState::Pushed | ChangeState::Merged | ChangeState::Overwritten { .. } => {
                record.problem_of(&change.commit).is_some_and(|problem| problem.state != ProblemState::Paused)
            }
            ChangeState::Past => self.rolled_back_version(&change.commit).is_some_and(|version| version != rejected),
            ChangeState::Replaced => false,
        };
        let is_rejected =
            |change: &TrackedChange| self.release_of(&change.commit).is_some_and(|release| release.digest == *rejected);
        let has_later = |log: &[TrackedChange]| {
            log.iter().position(is_rejected).is_some_and(|index| log[..index].iter().any(is_later))
        };
        // The tool can deploy Serin's revert together with any later commit.
        has_later(&record.change_log())
            || record.deployed_revert().is_none() && has_later(&record.delivery.other_commits)
    }

    /// Whether the prepared revert of a `rollout` can still help, although the workload has another
    /// version. It can end an outage until that version has a verdict.
    pub fn needs_revert_in_place(&self, rollout: &RolloutId) -> bool {
        let awaits_verdict = !self.mode().runs_pods() && self.active.is_some();
        awaits_verdict || self.unreverted_rejection().is_some_and(|rejected| rejected.rollout == *rollout)
    }

    pub fn delivery(&self) -> Option<&DeliveryRecord> {
        self.followed.as_ref().map(|record| &record.delivery)
    }
}
