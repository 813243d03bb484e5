//! Reads the conditions of a HelmRelease or a Kustomization.

use serde_json::Value;

use super::activity::message_of;
use super::{ErrorScope, MissingPart, ProblemState, ToolActivity, ToolError, ToolPhase, ToolStatus, VersionParts};
use serin_base::object::Object;

/// The reasons with which Flux stops before it notes the revision as attempted.
const BEFORE_ATTEMPT: [&str; 10] = [
    "AccessDenied",
    "ArtifactFailed",
    "ChartMutateError",
    "DirectoryCreationFailed",
    "FeatureGateDisabled",
    "InvalidCELExpression",
    "RESTClientError",
    "ResourceManagerError",
    "SourceNotReady",
    "ValuesError",
];

/// The reasons with which Flux fails after it has applied all objects.
const AFTER_APPLY: [&str; 4] = ["HealthCheckCanceled", "HealthCheckFailed", "PruneFailed", "TestFailed"];

pub(super) fn of_helm_release(release: &Object, parts: &VersionParts) -> ToolActivity {
    let phase = if with_status(release, "Ready", "Unknown").is_none() {
        ToolPhase::Idle
    } else if has_begun(release, "test") {
        ToolPhase::Checking
    } else {
        ToolPhase::Applying
    };
    // Helm applies all objects but its hooks at once. It goes on after an object that is refused.
    let has_failed = with_status(release, "Released", "False").is_some_and(|failure| !is_after_apply(failure));
    let is_partial = phase == ToolPhase::Applying && parts.has_hook || has_failed;
    let attempted = release.integer("/status/lastAttemptedGeneration");
    ToolActivity {
        phase,
        missing: is_partial.then_some(MissingPart::Deployment),
        has_newer_release: attempted.is_some_and(|attempted| attempted < release.generation()),
        error: error(release),
    }
}

pub(super) fn of_kustomization(kustomization: &Object) -> ToolActivity {
    let phase = if with_status(kustomization, "Ready", "Unknown").is_none() {
        ToolPhase::Idle
    } else if with_status(kustomization, "Healthy", "Unknown").is_some() {
        ToolPhase::Checking
    } else {
        ToolPhase::Applying
    };
    let error = error(kustomization);
    let has_failed = error.as_ref().is_some_and(|error| error.reason == "ReconciliationFailed");
    let missing = (phase == ToolPhase::Applying || has_failed).then_some(MissingPart::Deployment);
    ToolActivity { phase, missing, has_newer_release: false, error }
}

fn error(release: &Object) -> Option<ToolError> {
    if ToolStatus(release).is_suspended() {
        return Some(ToolError::paused("Suspended"));
    }
    let stalled = with_status(release, "Stalled", "True");
    let ready = with_status(release, "Ready", "False").or(stalled)?;
    // The condition can be about an earlier spec.
    if ready["observedGeneration"].as_i64().is_some_and(|observed| observed < release.generation()) {
        return None;
    }
    let reason = reason_of(ready);
    if reason == "DependencyNotReady" {
        return Some(ToolError::paused(reason));
    }
    // Without `Stalled`, Flux repeats every attempt, even a build of files that cannot be parsed.
    let state = if stalled.is_some() { ProblemState::Failed } else { ProblemState::Retrying };
    let scope = if BEFORE_ATTEMPT.contains(&reason) {
        ErrorScope::latest(ready)
    } else if is_after_apply(ready) && !has_begun(release, "rollback") {
        ErrorScope::Check
    } else {
        ErrorScope::Attempt
    };
    // After a remediation, `Ready` only says that the rollback has succeeded.
    let failure = with_status(release, "TestSuccess", "False").or(with_status(release, "Released", "False"));
    let cause = if reason.ends_with("Succeeded") { failure.or(stalled).unwrap_or(ready) } else { ready };
    Some(ToolError::new(reason_of(cause), state, scope))
}

/// Only the message names the Helm `action`, and it stays after a failure.
fn has_begun(release: &Object, action: &str) -> bool {
    let message = with_status(release, "Reconciling", "True").map_or("", message_of);
    message.starts_with(&format!("Running '{action}'"))
}

fn is_after_apply(failure: &Value) -> bool {
    AFTER_APPLY.contains(&reason_of(failure)) || message_of(failure).contains("post-upgrade hooks failed")
}

fn with_status<'a>(release: &'a Object, kind: &str, status: &str) -> Option<&'a Value> {
    release.condition(kind).filter(|condition| condition["status"] == status)
}

fn reason_of(condition: &Value) -> &str {
    condition["reason"].as_str().unwrap_or_default()
}
