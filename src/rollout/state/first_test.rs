//! The test of a version that became stable without a rollout, or that a rollback returns to.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::ids::Digest;

/// `status.pods.firstTest` of an AgentRollout. Ends when stable gets another version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FirstTest {
    pub(crate) version: Digest,
    /// A hash of the tests and the last restart. With another one, the attempts start anew.
    pub(crate) inputs: String,
    pub(crate) attempts: u32,
    /// The end of the last attempt.
    pub(crate) at: Timestamp,
    pub(crate) result: FirstTestResult,
}

/// From good to bad.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "state", content = "why", rename_all = "camelCase")]
pub(crate) enum FirstTestResult {
    /// The version has passed, or the agent has no test conversations. This is final.
    Passed,
    /// After a rollback, stable misses a few cases, which would hold no rollout. This is final.
    Tolerated(String),
    NotRun(String),
    Pending,
    Failed(String),
}

impl FirstTestResult {
    pub(crate) fn is_final(&self) -> bool {
        matches!(self, Self::Passed | Self::Tolerated(_))
    }
}
