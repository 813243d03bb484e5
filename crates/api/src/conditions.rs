//! The conditions of AgentRuntimes. Types and reasons are those of the Omnia operator, so that its
//! dashboards work.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The type of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub enum ConditionType {
    /// Whether a rollout is active.
    RolloutActive,
    /// `False` while the object or its PromptPack differs from git, also if it has proven versions
    /// instead of those in git. Absent otherwise.
    Synced,
    /// `False` while traffic is not routed as the spec says. `True` only with warnings.
    TrafficRouting,
    /// Whether the PromptPack is found and valid.
    PromptPackReady,
    /// Whether the Providers are found and ready.
    ProviderReady,
    /// Whether the ToolRegistry is found.
    ToolRegistryReady,
    /// Whether the image of the runtime container is known.
    FrameworkReady,
    /// Whether the stable Deployment is applied.
    DeploymentReady,
    /// Whether the Service is applied.
    ServiceReady,
    /// Whether the pods have the keys of the OIDC issuer. Absent without one.
    OIDCJWKSReady,
    /// Whether the autoscaler is applied and works. Absent without autoscaling.
    AutoscalingReady,
    /// `False` if the spec has fields that have no effect with Serin. Absent otherwise.
    Supported,
    /// Whether a pod is ready.
    Ready,
    /// `True` while Serin replaces the pods of stable. Absent otherwise.
    Reconciling,
    /// `True` if a person has to solve a problem. Absent otherwise.
    Stalled,
    /// `False` if pods fail, or have been missing for a minute. Absent otherwise.
    PodsReady,
    /// `False` if a read or write for the agent has been failing for a minute. Absent otherwise.
    Reconciled,
    /// `True` for an hour after Serin has undone a manual change. Absent otherwise.
    DriftCorrected,
    /// `True` while the agent is suspended. The message says what its end would overwrite.
    Suspended,
    /// Whether a change of a followed Deployment reaches users only through a rollout. An adopted
    /// Deployment has it only with warnings.
    Guarded,
    /// Whether the template and the ConfigMaps of a followed Deployment are stable, or rejected.
    Released,
}

impl fmt::Display for ConditionType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The reason of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub enum Reason {
    Adopted,
    AnalysisError,
    AnalysisFailed,
    CandidateNotStarted,
    CapabilityMismatch,
    DecisionBlocked,
    Degraded,
    DeploymentCreated,
    DeploymentFailed,
    DiscoveryFailed,
    Error,
    FieldsNotSupported,
    FrameworkImageResolved,
    FrameworkImageUnavailable,
    InvalidSpec,
    JWKSUpdated,
    KEDANotInstalled,
    ManagedByOperator,
    ManifestInvalid,
    ManifestRefused,
    NameTaken,
    NoActiveRollout,
    NotChecked,
    NotPromoted,
    ProgressDeadlineExceeded,
    Progressing,
    Promoting,
    PromptPackEdited,
    PromptPackFound,
    PromptPackInvalid,
    PromptPackNotFound,
    PromptPackRefInvalid,
    ProviderFound,
    ProviderNotFound,
    ProviderNotReady,
    RoleMismatch,
    RollingBack,
    RolloutInProgress,
    RuntimeNotReady,
    RuntimeReady,
    Scaling,
    SecretWriteFailed,
    ServiceCreated,
    ServiceFailed,
    ToolAuthUnsupported,
    ToolRegistryCrossNamespace,
    ToolRegistryFound,
    ToolRegistryNotFound,
    PodsFailing,
    PodsNotReady,
    ReconcileFailed,
    ScalingFailed,
    ManualChange,
    Following,
    InPlace,
    ReleaseFailed,
    NotTested,
    OriginalHasPods,
    OtherAutoscaler,
    NotRolledOut,
    /// No metric can fail a release.
    NoAnalysis,
    RejectedVersion,
    FirstVersionFailed,
    RevertWithoutEffect,
    StableCutOff,
    StableNotAnswering,
    StableFailsTests,
    ReferenceLost,
    DeployFailed,
    Stable,
    Reverting,
    Rejected,
    Refused,
    NotObserved,
    NotEnforced,
    Routed,
    Suspended,
}

impl Reason {
    /// Whether a rollout for which `RolloutActive` has this reason needs a person.
    pub fn stops_rollout(self) -> bool {
        matches!(
            self,
            Self::AnalysisError
                | Self::AnalysisFailed
                | Self::CandidateNotStarted
                | Self::DecisionBlocked
                | Self::ProgressDeadlineExceeded
        )
    }

    /// Whether `Guarded` has this reason because stable fails requests.
    pub fn is_outage(self) -> bool {
        matches!(self, Self::StableCutOff | Self::StableNotAnswering | Self::StableFailsTests)
    }

    /// Whether a condition that is `False` for this reason sets `status.phase` to `Failed`.
    pub fn is_failure(self) -> bool {
        matches!(
            self,
            Self::DeploymentFailed
                | Self::FrameworkImageUnavailable
                | Self::NameTaken
                | Self::PromptPackInvalid
                | Self::PromptPackNotFound
                | Self::ProviderNotFound
                | Self::RoleMismatch
                | Self::ServiceFailed
        )
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The health of an agent, from good to bad. The words are those of Argo CD and Argo Rollouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum AgentHealth {
    /// The agent runs as git says, with all its pods, and no rollout is in progress.
    Healthy,
    /// Pods start, or a rollout is in progress.
    Progressing,
    /// The agent is suspended, or its rollout is at a `pause` with the candidate's pods available.
    Paused,
    /// Something has failed, and a person should look.
    Degraded,
    /// The manifest, or that of the PromptPack, is invalid or was refused, so it is not applied.
    Invalid,
}

impl fmt::Display for AgentHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl AgentHealth {
    /// What a condition says about the health. `None`: a later version of Serin or another
    /// controller has written that name.
    pub fn of_condition(kind: Option<ConditionType>, reason: Option<Reason>, is_false: bool) -> Self {
        match (kind, reason) {
            (Some(ConditionType::Suspended), _) => Self::Paused,
            // They sum up other conditions, and are no problems of their own.
            (Some(ConditionType::Reconciling | ConditionType::Stalled | ConditionType::Released), _) => Self::Healthy,
            // The agent runs, and the user may already have created the missing objects.
            (Some(ConditionType::Supported), _) => Self::Healthy,
            // The team has chosen steps without an analysis, and they work.
            (Some(ConditionType::Guarded), Some(Reason::NoAnalysis)) => Self::Healthy,
            // Requests succeed and rollouts go on, with approximate weights.
            (Some(ConditionType::TrafficRouting), Some(Reason::NotEnforced)) => Self::Healthy,
            // The version in git is not promoted. `RolloutActive` says whether that needs a
            // person.
            (Some(ConditionType::Synced), Some(Reason::NotPromoted)) => Self::Healthy,
            (Some(ConditionType::Synced), _) | (_, Some(Reason::InvalidSpec)) => Self::Invalid,
            (Some(ConditionType::RolloutActive), Some(reason)) if reason.stops_rollout() => Self::Degraded,
            (Some(ConditionType::RolloutActive), _) => Self::Healthy,
            (_, Some(Reason::RuntimeNotReady | Reason::PodsNotReady)) => Self::Progressing,
            _ if is_false => Self::Degraded,
            _ => Self::Healthy,
        }
    }

    pub fn is_problem(self) -> bool {
        !matches!(self, Self::Healthy | Self::Paused)
    }
}
