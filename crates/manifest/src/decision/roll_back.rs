//! Roll back: a commit removes the candidate from the manifest.

use std::fmt;

use serde::{Deserialize, Serialize};

use serin_api::names::LAST_ROLLED_BACK_ANNOTATION;
use serin_base::ids::AgentKey;
use serin_base::object::Object;

use super::{Decision, DecisionKind, PlannedObject, candidate};

/// Why a rollout was rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RollbackReason {
    /// The candidate's pods were not available within the progress deadline.
    PodUnhealthy,
    /// The candidate did not meet the conditions of an analysis.
    AnalysisFailed,
    /// A person removed the candidate from the manifest, or made it equal to the spec.
    Withdrawn,
    /// The candidate has another version now: a person changed it or a field that it inherits, or
    /// its track has a new version.
    Superseded,
    /// The commit that promoted the candidate was reverted.
    PromotionReverted,
    /// The traffic routing has another mode. The candidate starts again with it.
    RoutingChanged,
    /// A Secret has changed since the candidate's pods started. It starts again with new pods.
    SecretChanged,
    /// A person closed the pull request of its promotion.
    Declined,
    /// A person ran `serin abort`, or opened a pull request that aborts it.
    Aborted,
    /// The stored data does not name the reason.
    Unknown,
}

impl RollbackReason {
    /// The reasons that need no pull request.
    pub const ALL: [Self; 7] = [
        Self::PodUnhealthy,
        Self::AnalysisFailed,
        Self::Withdrawn,
        Self::Superseded,
        Self::PromotionReverted,
        Self::RoutingChanged,
        Self::SecretChanged,
    ];

    /// Whether the candidate itself failed, or a person has rejected it. For the other reasons, the
    /// candidate, a Secret or the routing has changed, and each evaluation finds that again.
    pub fn is_failure(self) -> bool {
        match self {
            Self::PodUnhealthy | Self::AnalysisFailed | Self::Declined | Self::Aborted | Self::Unknown => true,
            Self::Withdrawn
            | Self::Superseded
            | Self::PromotionReverted
            | Self::RoutingChanged
            | Self::SecretChanged => false,
        }
    }

    /// Whether another rollout follows, so that this is no verdict on the version.
    pub fn is_replacement(self) -> bool {
        matches!(self, Self::Superseded | Self::RoutingChanged | Self::SecretChanged)
    }

    /// The value of the metric label `reason`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PodUnhealthy => "pod_unhealthy",
            Self::AnalysisFailed => "analysis_failed",
            Self::Withdrawn => "withdrawn",
            Self::Superseded => "superseded",
            Self::PromotionReverted => "promotion_reverted",
            Self::RoutingChanged => "routing_changed",
            Self::SecretChanged => "secret_changed",
            Self::Declined => "declined",
            Self::Aborted => "aborted",
            Self::Unknown => "unknown",
        }
    }
}

impl fmt::Display for RollbackReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PodUnhealthy => "pod unhealthy",
            Self::AnalysisFailed => "analysis failed",
            Self::Withdrawn => "the version was removed from the manifest",
            Self::Superseded => "another version replaced it",
            Self::PromotionReverted => "its promotion was reverted",
            Self::RoutingChanged => "the traffic routing has changed",
            Self::SecretChanged => "a Secret has changed, so the tests run again",
            Self::Declined => "its promotion was declined",
            Self::Aborted => "a person has aborted it",
            Self::Unknown => "unknown reason",
        })
    }
}

pub(super) struct RollBack(pub(super) RollbackReason);

impl DecisionKind for RollBack {
    fn outcome(&self) -> &'static str {
        "rolled-back"
    }

    fn subject(&self, agent: &AgentKey, title: &str) -> String {
        format!("roll back {agent} from {title}")
    }

    fn reason(&self) -> Option<String> {
        Some(self.0.to_string())
    }

    fn plan(&self, decision: &Decision, agent: &Object) -> PlannedObject {
        let mut planned = candidate::without(decision, agent);
        let has_failed = self.0.is_failure();
        if let (PlannedObject::Changed(agent), true, Some(version)) = (&mut planned, has_failed, &decision.pinned_version)
            // A candidate with other Providers can have the pack version of stable.
            && agent.text("/spec/promptPackRef/version") != Some(version)
        {
            agent.set(&["metadata", "annotations", LAST_ROLLED_BACK_ANNOTATION], version.as_str());
        }
        planned
    }
}
