//! The next step for a problem whose message only quotes an error, or names what is missing.

use serin_api::conditions::Reason;

/// `None`: each message with this reason names its own next step, or the reason is no problem. The
/// match has no wildcard, so a new reason has to choose.
pub(super) fn remedy(reason: Reason) -> Option<&'static str> {
    Some(match reason {
        Reason::AnalysisError => {
            "if a measurement has no value, check its address and query, or the login and the network of the tests"
        }
        Reason::NotTested => "if the tests cannot run, correct them or their login",
        Reason::InvalidSpec | Reason::ManifestInvalid | Reason::ManifestRefused => {
            "correct what the message names; `serin check` finds most such errors before a push"
        }
        Reason::CandidateNotStarted
        | Reason::DeploymentFailed
        | Reason::Error
        | Reason::ReconcileFailed
        | Reason::ServiceFailed => {
            "correct what the message names; in the pod of the controller, `serin doctor` finds missing permissions"
        }
        Reason::PodsFailing => {
            "run `kubectl describe pod` and `kubectl logs` for a failing pod; if none exists, check the quotas"
        }
        Reason::ReferenceLost => "restore the deleted object, unless a rollout is about to replace stable",
        Reason::Degraded => "correct `rollout.trafficRouting`, or the routes that the message names",
        Reason::ScalingFailed => "check that the autoscaler receives its metrics",
        Reason::KEDANotInstalled => "install KEDA, or remove `type: keda` from `runtime.autoscaling`",
        Reason::FieldsNotSupported => "update the CRDs, or correct the manifest",
        Reason::PromptPackNotFound | Reason::ProviderNotFound | Reason::ToolRegistryNotFound => {
            "push the missing manifest, or correct the reference"
        }
        Reason::CapabilityMismatch | Reason::ProviderNotReady | Reason::RoleMismatch => {
            "correct the Provider, or reference another one"
        }
        Reason::DiscoveryFailed => "check the URL of the issuer in `externalAuth.oidc`",
        Reason::SecretWriteFailed => "set the Helm value `rbac.writeSecrets: true`",
        // The next step depends on the cause, so the message has it.
        Reason::AnalysisFailed
        | Reason::DecisionBlocked
        | Reason::DeployFailed
        | Reason::FirstVersionFailed
        | Reason::FrameworkImageUnavailable
        | Reason::ManagedByOperator
        | Reason::NameTaken
        | Reason::NotRolledOut
        | Reason::OriginalHasPods
        | Reason::OtherAutoscaler
        | Reason::ProgressDeadlineExceeded
        | Reason::PromptPackEdited
        | Reason::PromptPackInvalid
        | Reason::PromptPackRefInvalid
        | Reason::RejectedVersion
        | Reason::ReleaseFailed
        | Reason::RevertWithoutEffect
        | Reason::StableCutOff
        | Reason::StableFailsTests
        | Reason::StableNotAnswering
        | Reason::ToolAuthUnsupported
        | Reason::ToolRegistryCrossNamespace
        // These need no action, or sum up other conditions.
        | Reason::Adopted
        | Reason::DeploymentCreated
        | Reason::Following
        | Reason::FrameworkImageResolved
        | Reason::InPlace
        | Reason::JWKSUpdated
        | Reason::ManualChange
        | Reason::NoActiveRollout
        | Reason::NoAnalysis
        | Reason::NotChecked
        | Reason::NotEnforced
        | Reason::NotObserved
        | Reason::NotPromoted
        | Reason::PodsNotReady
        | Reason::Progressing
        | Reason::Promoting
        | Reason::PromptPackFound
        | Reason::ProviderFound
        | Reason::Refused
        | Reason::Rejected
        | Reason::Reverting
        | Reason::RollingBack
        | Reason::RolloutInProgress
        | Reason::Routed
        | Reason::RuntimeNotReady
        | Reason::RuntimeReady
        | Reason::Scaling
        | Reason::ServiceCreated
        | Reason::Stable
        | Reason::Suspended
        | Reason::ToolRegistryFound => return None,
    })
}
