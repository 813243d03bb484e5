//! The state of an agent's rollouts, stored in the status of its AgentRollout.
//!
//! After a crash or a restart, Serin reads it and continues. Only Serin may write it. If it is
//! lost, for example with the whole cluster, the rollout starts again at its first step. The status
//! branch remembers the part that does not depend on the cluster
//! ([`recorded::RolloutState::without_cluster`]), such as the rejected candidates.
//!
//! `recorded` has the whole state, and `releases` has the past. `known_versions` says what makes a
//! version proven, rejected or promoted.

pub mod active;
pub mod background;
pub mod candidates;
pub(crate) mod control;
pub mod delivery;
pub(crate) mod failure;
pub(crate) mod check;
pub mod followed;
pub mod format;
pub mod hold;
pub(crate) mod images;
pub(crate) mod known_cases;
pub(crate) mod known_versions;
pub(crate) mod left_revert;
pub(crate) mod pods;
pub mod recorded;
pub mod release_check;
pub mod releases;
pub mod replaced;
pub(crate) mod restart;
pub(crate) mod review;
pub mod routing;
pub mod side_records;
pub mod stability;
pub(crate) mod stable_check;
pub(crate) mod stages;
mod suspension;
pub(crate) mod unguarded;
pub mod untold;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use serin_base::ids::{Digest, RolloutId};
use serin_manifest::decision::RollbackReason;

pub(crate) use active::AnalysisProblem;
pub use active::PodProgress;
pub use active::StepPosition;

/// The routes of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedRoutes {
    /// A hash of them.
    pub(crate) revision: String,
    /// When Serin saw this revision for the first time.
    pub(crate) since: Timestamp,
}

/// `spec.trafficPolicy.loadBalancer` of a DestinationRule, before `stickySession` replaced it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplacedLoadBalancer {
    /// The name of the DestinationRule.
    pub(crate) destination_rule: String,
    /// The request header that identifies a user.
    pub(crate) hash_on: String,
    /// The value from before. Null if there was none.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(crate) original: Value,
}

/// A version that stable ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StableVersion {
    pub digest: Digest,
    /// Its pack version, if the reference matched one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
}

/// How a rollout ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutResult {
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
