//! A candidate without `hasNewImage`, and the types that contain it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::{MetricSummary, RollbackReason};
use crate::ids::{CommitSha, Digest, RolloutId};
use crate::rollout::state::candidates;

/// The version of a candidate, with its names for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CandidateVersion {
    /// Its digest.
    pub digest: Digest,
    /// What it changes, such as `support-pack 2.0.0`. Only for people.
    pub title: String,
    /// `status.rollout.candidateVersion`: the pack version, or else its track or name. A new image
    /// follows in parentheses.
    pub version: String,
    /// The pack version, if the candidate sets one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pinned_version: Option<String>,
}

/// A candidate that was rolled back and does not start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedCandidate {
    /// The rollout that was rolled back.
    pub rollout: RolloutId,
    /// The candidate.
    pub candidate: CandidateVersion,
    /// Why it was rolled back.
    pub reason: RollbackReason,
    /// A sentence for the commit message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The measurements of the rollout, for the commit message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricSummary>,
    /// When the rollback started.
    pub at: Timestamp,
    /// A commit that has the candidate. Only a later commit can have removed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitSha>,
    /// The first commit without the candidate. If a later commit has it, a person added it again,
    /// and it may start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_by: Option<CommitSha>,
}

/// A promotion. A revert of its commit puts the candidate back into the manifest, where it must not
/// start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// The rollout.
    pub rollout: RolloutId,
    /// The version of stable before.
    pub from: Digest,
    /// The promoted candidate.
    pub candidate: CandidateVersion,
}

impl CandidateVersion {
    pub(super) fn of(successor: &candidates::CandidateVersion) -> Self {
        convert!(successor into Self {
            digest, title, version, pinned_version
        })
    }

    pub(super) fn to_successor(&self) -> candidates::CandidateVersion {
        convert!(self into candidates::CandidateVersion {
            digest, title, version, pinned_version; has_new_image: None, commit: None
        })
    }
}

impl RejectedCandidate {
    pub(super) fn of(successor: &candidates::RejectedCandidate) -> Self {
        convert!(successor into Self {
            rollout, reason, detail, metrics, at, commit, removed_by;
            candidate: CandidateVersion::of(&successor.candidate)
        })
    }

    pub(super) fn to_successor(&self) -> candidates::RejectedCandidate {
        convert!(self into candidates::RejectedCandidate {
            rollout, reason, detail, metrics, at, commit, removed_by;
            candidate: self.candidate.to_successor(), failed_step: None, explanation: None
        })
    }
}

impl Promotion {
    pub(super) fn of(successor: &candidates::Promotion) -> Self {
        convert!(successor into Self {
            rollout, from;
            candidate: CandidateVersion::of(&successor.candidate)
        })
    }

    pub(super) fn to_successor(&self) -> candidates::Promotion {
        convert!(self into candidates::Promotion {
            rollout, from; candidate: self.candidate.to_successor()
        })
    }
}
