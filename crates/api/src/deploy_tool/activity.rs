//! What Flux or Argo CD is doing with a release, in terms that fit both.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ToolStatus, application_kind, argo_cd, flux};
use serin_base::object::ObjectKey;

const MAX_REASON_CHARS: usize = 64;

/// The objects that make a version.
pub struct VersionParts {
    pub deployment: ObjectKey,
    pub config_maps: BTreeSet<ObjectKey>,
    /// Whether one of them is a hook, which Helm applies long before the Deployment.
    pub has_hook: bool,
}

#[derive(Debug, Default)]
pub struct ToolActivity {
    pub phase: ToolPhase,
    /// What its last attempt may not have applied.
    pub missing: Option<MissingPart>,
    /// Whether it knows of a newer release than that of its last attempt.
    pub has_newer_release: bool,
    pub error: Option<ToolError>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ToolPhase {
    /// It would start a new release at once.
    #[default]
    Idle,
    Applying,
    /// It has applied the version, and waits for a hook, a test or a health check.
    Checking,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingPart {
    Deployment,
    ConfigMap,
}

/// Why a tool does not deploy. It lacks the tool's message, which can quote secret values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolError {
    pub reason: String,
    pub state: ProblemState,
    pub scope: ErrorScope,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProblemState {
    /// The tool waits as it was told to, for example for a manual sync or a dependency.
    Paused,
    /// It tries again, and may succeed.
    Retrying,
    /// It still tries, but Serin's deadline has passed. No tool reports this state.
    Overdue,
    /// It has given up, and tries again only after a change or a request.
    Failed,
}

/// Which commit an error is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorScope {
    /// The attempted one.
    Attempt,
    /// The attempted one, which is applied, but has failed a hook, a test or a health check.
    Check,
    /// The last one that the tool has fetched. It does not say which one that is.
    Latest { since: Option<Timestamp> },
}

impl ToolError {
    pub(super) fn new(reason: &str, state: ProblemState, scope: ErrorScope) -> Self {
        // The reason goes to git, and anybody who may edit an Application can write its status.
        let is_word = (1..=MAX_REASON_CHARS).contains(&reason.len()) && reason.chars().all(char::is_alphabetic);
        Self { reason: if is_word { reason } else { "Unknown" }.to_owned(), state, scope }
    }

    pub(super) fn paused(reason: &str) -> Self {
        Self::new(reason, ProblemState::Paused, ErrorScope::Latest { since: None })
    }
}

impl ErrorScope {
    pub(super) fn latest(condition: &Value) -> Self {
        Self::Latest { since: condition["lastTransitionTime"].as_str().and_then(|time| time.parse().ok()) }
    }
}

impl ProblemState {
    /// Whether the commit counts as failed. It still goes live if the tool deploys it later.
    pub fn fails_commit(self) -> bool {
        match self {
            Self::Paused | Self::Retrying => false,
            Self::Overdue | Self::Failed => true,
        }
    }
}

pub(super) fn message_of(condition: &Value) -> &str {
    condition["message"].as_str().unwrap_or_default()
}

impl ToolStatus<'_> {
    pub fn activity(self, parts: &VersionParts) -> ToolActivity {
        if self.0.is_of(&application_kind()) {
            argo_cd::activity(self, parts)
        } else if self.is_helm_release() {
            flux::of_helm_release(self.0, parts)
        } else {
            flux::of_kustomization(self.0)
        }
    }
}
