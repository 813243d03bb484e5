//! The state of an agent's rollouts, stored in the status of its AgentRollout.
//!
//! After a crash or a restart, Serin reads it and continues. Only Serin may write it. If it is
//! lost, for example with the whole cluster, the rollout starts again at its first step. The status
//! branch remembers the part that does not depend on the cluster
//! ([`RolloutState::without_cluster`]), such as the rejected candidates.
//!
//! `recorded` has the whole state. `known_versions` says what makes a version proven, rejected or
//! promoted.

pub(crate) mod active;
pub(crate) mod background;
pub(crate) mod candidates;
pub(crate) mod cases;
pub(crate) mod confirmation;
pub(crate) mod delivery;
pub(crate) mod excerpt;
pub(crate) mod failure;
pub(crate) mod check;
pub(crate) mod followed;
pub(crate) mod format;
pub(crate) mod images;
pub(crate) mod known_versions;
pub(crate) mod left_revert;
pub(crate) mod measurement_error;
pub(crate) mod measurements;
pub(crate) mod pairwise;
pub(crate) mod pods;
pub(crate) mod recorded;
pub(crate) mod release_check;
pub(crate) mod response_changes;
pub(crate) mod releases;
pub(crate) mod replaced;
pub(crate) mod restart;
pub(crate) mod routing;
pub(crate) mod side_records;
pub(crate) mod stability;
pub(crate) mod stable_check;
mod suspension;
pub(crate) mod transcript;
pub(crate) mod unguarded;
pub(crate) mod untold;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::decision::RollbackReason;
use crate::ids::{Digest, RolloutId};

pub use crate::released::candidates::{CandidateVersion, Promotion, RejectedCandidate};
pub use crate::released::measurements::{AnalysisProgress, Phase, StepProgress};
pub use crate::released::state::{ActiveRollout, RolloutState};
pub(crate) use active::PhaseName;
pub use active::{AnalysisProblem, PodProgress, StepPosition};

/// The routes of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedRoutes {
    /// A hash of them.
    pub revision: String,
    /// When Serin saw this revision for the first time.
    pub since: Timestamp,
}

/// `spec.trafficPolicy.loadBalancer` of a DestinationRule, before `stickySession` replaced it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplacedLoadBalancer {
    /// The name of the DestinationRule.
    pub destination_rule: String,
    /// The request header that identifies a user.
    pub hash_on: String,
    /// The value from before. Null if there was none.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub original: Value,
}

/// A version that stable ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StableVersion {
    /// Its digest.
    pub digest: Digest,
    /// Its pack version, if the reference matched one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// How a rollout ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutResult {
    /// The rollout.
    pub rollout: RolloutId,
    /// Pack and version of the candidate.
    pub candidate: String,
    /// Why it was rolled back. `None` if it was promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<RollbackReason>,
    /// More about the result, such as the metric that failed or that had several series.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// When it ended.
    pub at: Timestamp,
}
