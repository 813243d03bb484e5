//! The check of the version that users already get. `rules/running` decides each field.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use serin_base::ids::Digest;
use serin_measurement::error::MeasurementError;

/// Why the running version gets the test conversations of the steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckCause {
    /// It has become stable without a rollout. The record is `status.pods.firstTest`.
    FirstVersion,
    /// A part of the release has changed that no rollout has tested: a sibling, a commit without a
    /// version, the return of an earlier version, or a restart in place. The record is
    /// `status.pods.releaseCheck.test`.
    Release,
    /// A rollback has ended, and the rest of that release is still in place. The record is
    /// `status.pods.retest`.
    Rollback,
    /// The cases that the good release fails must not blame the next one. The record is
    /// `status.pods.releaseCheck.editedTests`.
    TestsEdited,
}

/// The attempts of a check. It ends when the app gets another version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckRecord {
    pub(crate) version: Digest,
    /// A hash of the tests and the last restart. With another one, the attempts start anew.
    pub(crate) inputs: String,
    pub(crate) attempts: u32,
    /// The end of the last attempt, or the start of the check.
    pub(crate) at: Timestamp,
    pub result: CheckOutcome,
    /// Set if the `result` is that the app gives no answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<MeasurementError>,
}

/// From good to bad.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "state", content = "why", rename_all = "camelCase")]
pub enum CheckOutcome {
    /// The version has passed, or the agent has no test conversations. This is final.
    Passed,
    /// The version misses cases that would hold no rollout, or the test saw nothing. This is final.
    Tolerated(String),
    /// The responses differ much from those of the last good release. This is final.
    Changed(String),
    NotRun(String),
    Pending,
    Failed(String),
}

impl CheckRecord {
    pub(crate) fn new(version: &Digest, at: Timestamp) -> Self {
        Self {
            version: version.clone(),
            inputs: String::new(),
            attempts: 0,
            at,
            result: CheckOutcome::Pending,
            error: None,
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.result.is_final()
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.result, CheckOutcome::Failed(_))
    }
}

impl CheckOutcome {
    pub fn is_final(&self) -> bool {
        matches!(self, Self::Passed | Self::Tolerated(_) | Self::Changed(_))
    }
}
