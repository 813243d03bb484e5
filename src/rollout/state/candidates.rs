//! A candidate, and what the state keeps of it after its rollout.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::{MetricSummary, RollbackReason};
use crate::ids::{CommitSha, Digest, RolloutId};

/// The version of a candidate, with its names for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CandidateVersion {
    /// Its digest.
    pub(crate) digest: Digest,
    /// What it changes, such as `support-pack 2.0.0`. Only for people.
    pub(crate) title: String,
    /// `status.rollout.candidateVersion`: the pack version, or else its track or name. A new image
    /// follows in parentheses.
    pub(crate) version: String,
    /// The pack version, if the candidate sets one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pinned_version: Option<String>,
    /// Whether the image of its Deployment differs from that of stable. `None`: the agent has no
    /// `workloadRef`, or a release before 0.6.0 has recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) has_new_image: Option<bool>,
}

/// A candidate that was rolled back and does not start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RejectedCandidate {
    /// The rollout that was rolled back.
    pub(crate) rollout: RolloutId,
    /// The candidate.
    pub(crate) candidate: CandidateVersion,
    /// Why it was rolled back.
    pub(crate) reason: RollbackReason,
    /// A sentence for the commit message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) detail: String,
    /// The measurements of the rollout, for the commit message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) metrics: Vec<MetricSummary>,
    /// When the rollback started.
    pub(crate) at: Timestamp,
    /// A commit that has the candidate. Only a later commit can have removed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<CommitSha>,
    /// The first commit without the candidate. If a later commit has it, a person added it again,
    /// and it may start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) removed_by: Option<CommitSha>,
    /// Set if the version of a followed Deployment has failed, and not after an abort.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failed_step: Option<FailedStep>,
}

/// What a revert has to know about a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FailedStep {
    pub(crate) index: usize,
    /// Whether stable has failed in the same way.
    pub(crate) is_shared: bool,
}

/// A promotion. A revert of its commit puts the candidate back into the manifest, where it must not
/// start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Promotion {
    /// The rollout.
    pub(crate) rollout: RolloutId,
    /// The version of stable before.
    pub(crate) from: Digest,
    /// The promoted candidate.
    pub(crate) candidate: CandidateVersion,
}
