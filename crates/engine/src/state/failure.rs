//! A failure that is not proven yet, because stable may not work.
//! `rules/before_rollback.rs` decides.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::control::{Control, ControlTest};
use super::restart::RestartId;
use serin_api::waiver::WaivedTests;
use serin_base::defaults::is_default;
use serin_manifest::decision::RollbackReason;
use serin_measurement::cases::StableResult;

/// `status.pods.failure` of an AgentRollout. No step runs while it exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingFailure {
    pub(crate) reason: RollbackReason,
    pub(crate) detail: String,
    #[serde(flatten)]
    pub(crate) evidence: FailureEvidence,
    pub(crate) since: Timestamp,
    /// A hash of the analyses. With another one, the rollout starts again.
    pub(crate) tests: String,
    /// Whether stable was found broken. Until then, Serin is asking it.
    pub(crate) is_kept: bool,
    /// Whether the candidate loses the weight of its step.
    pub(crate) is_barred: bool,
    /// When the oldest pod of the candidate was created, and so read its Secrets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) pods_created_at: Option<Timestamp>,
    /// It starts once the running pods of stable are known to work.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) control: Option<Control>,
}

impl PendingFailure {
    pub(crate) fn cause(&self) -> &str {
        self.evidence.explanation.as_ref().map_or(&self.detail, |explanation| &explanation.cause)
    }

    pub fn has_control(&self) -> bool {
        self.control.is_some()
    }
}

/// What a failure says about both versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FailureEvidence {
    pub(crate) has_required_case: bool,
    /// `Passed`: stable has passed one of the failed cases. `Failed`: it shares the whole failure.
    pub(crate) stable: StableResult,
    /// `None`: the message of the failure says it best.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) explanation: Option<Box<Explanation>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) control_test: ControlTest,
}

/// Why a version has failed, and what a person can do about it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Explanation {
    /// One sentence, without the step.
    pub cause: String,
    /// What `serin retry --accept` waives. Empty: the failure cannot be accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) waivable: Vec<WaivedTests>,
    /// Whether the answers to test conversations have failed, so that the history may have them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_cases: bool,
    /// Whether the version ran in place, so that Serin has rolled nothing back.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) in_place: bool,
    /// Whether pods of another tool have failed, such as those of a worker.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_of_other_pods: bool,
}

impl FailureEvidence {
    pub(crate) const NONE: Self = Self {
        has_required_case: false,
        stable: StableResult::Unknown,
        explanation: None,
        control_test: ControlTest::NONE,
    };
}

/// `status.pods.standIn`: why candidates serve without having passed. It outlasts their rollouts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "stable", rename_all = "camelCase")]
pub enum StandIn {
    /// Stable keeps its replicas, because they get no requests and may recover.
    NoReadyPod,
    /// Stable's pods must leave the Service. They return after another `restart`.
    NoAnswer {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restart: Option<RestartId>,
    },
}
