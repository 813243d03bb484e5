//! The control: one new pod without traffic. `rules/control` decides each field.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

use super::restart::RestartId;
use serin_base::defaults::is_default;

/// `status.pods.failure.control` and `status.pods.restartCheck.control` of an AgentRollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Control {
    pub(crate) stage: ControlStage,
    pub(crate) pod: ControlPod,
    /// What this pod or an earlier one has shown. It stays until a pod passes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) problem: Option<ControlProblem>,
}

/// What the canary Deployment runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ControlStage {
    /// A pod of stable. Ends when a pod passes.
    Stable,
    /// A pod of the candidate, because the fault may have ended since the kubelet last tried.
    SecondTry,
    /// Nothing. The candidate's failure is void, or the restart is safe.
    Cleared,
}

/// The current attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ControlPod {
    /// Another value replaces the pod.
    pub(crate) id: String,
    pub(crate) requested_at: Timestamp,
    /// When Serin first saw that Kubernetes does not run it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) blocked_since: Option<Timestamp>,
    /// When Serin first saw it ready.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) ready_since: Option<Timestamp>,
    /// When it has failed. Only a new pod reads a corrected Secret.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) failed_at: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ControlProblem {
    pub(crate) kind: ProblemKind,
    pub(crate) why: String,
    pub(crate) since: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ProblemKind {
    /// The pod has crashed, is not ready, or has failed a case.
    Fails,
    /// Its containers have not run, or its result proves nothing.
    Inconclusive,
}

/// What a control has to pass, so that a failure of the candidate counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ControlTest {
    /// The metric with the failed cases. `None`: the first one that has conversations.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) metric: Option<String>,
    /// The names of the failed cases.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) cases: BTreeSet<String>,
    /// Whether these cases alone have failed the candidate. If not, some others run too.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_all_cases: bool,
    /// How the candidate's pods have failed. `None`: they have not.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) pods: Option<PodFailure>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum PodFailure {
    /// Kubernetes has refused them, so no container has run.
    Refused,
    /// They have crashed at their start, after so many seconds.
    CrashAtStart {
        after_seconds: u32,
    },
    NeverReady,
    /// They have failed while they served. The last run of a crashed container took so long.
    Unstable {
        after_seconds: u32,
    },
}

/// `status.pods.restartCheck`: stable does not get this restart until the control has passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RestartCheck {
    pub(crate) restart: RestartId,
    pub(crate) control: Control,
}

impl ControlTest {
    pub(crate) const NONE: Self = Self { metric: None, cases: BTreeSet::new(), has_all_cases: false, pods: None };
}
