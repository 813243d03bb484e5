//! The review of the last rollout. `rules/review` decides it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::RolloutResult;
use super::check::CheckOutcome;
use super::recorded::RolloutState;
use serin_api::names::candidate_deployment;
use serin_base::defaults::is_default;
use serin_base::ids::{AgentKey, Digest, RolloutId};
use serin_base::text::inert;
use serin_measurement::review::{Figure, FigureChange};

/// `status.pods.review` of an AgentRollout. With findings, it lasts until the next rollout starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReleaseReview {
    pub(crate) rollout: RolloutId,
    pub(crate) version: Digest,
    /// The largest first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) changes: Vec<FigureChange>,
    /// The changes that no test has found, while they wait for a person.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) open: Option<String>,
    /// Whether the texts of both versions have been compared.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) has_texts: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) logs: LogRecord,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LogRecord {
    /// The digests of the kinds of errors that hold nothing. Stable's pods end with the promotion.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) known: BTreeSet<String>,
    /// Whether they include those of stable.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_stable: bool,
    /// Why a log could not be read.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unread: Option<String>,
    /// The new errors after the promotion, and what to do.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) alert: Option<String>,
}

impl ReleaseReview {
    pub(crate) fn new(rollout: RolloutId, version: Digest) -> Self {
        Self { rollout, version, changes: Vec::new(), open: None, has_texts: false, logs: LogRecord::default() }
    }

    pub(crate) fn has_findings(&self) -> bool {
        !self.changes.is_empty() || self.logs.unread.is_some() || self.logs.alert.is_some()
    }

    pub(crate) fn lines(&self, agent: &AgentKey) -> Vec<String> {
        let mut lines = Vec::from_iter(self.changes.iter().map(|change| inert(&change.to_string())));
        if self.changes.iter().any(|change| change.is_large() && matches!(change.figure, Figure::LogError(_))) {
            lines.push(log_advice(&agent.namespace, &candidate_deployment(&agent.name)));
        }
        lines.extend(self.logs.unread.as_ref().map(|why| format!("the logs are unchecked: {why}")));
        lines
    }
}

pub(crate) fn log_advice(namespace: &str, deployment: &str) -> String {
    format!("to read the errors, run `kubectl logs -n {namespace} deployment/{deployment} --all-pods`")
}

impl RolloutState {
    /// The review of a `rollout` of the `agent`, the largest change first.
    pub fn review_of(&self, rollout: &RolloutId, agent: &AgentKey) -> Vec<String> {
        let review = self.pods.running.review.as_ref().filter(|review| review.rollout == *rollout);
        review.map(|review| review.lines(agent)).unwrap_or_default()
    }

    /// Whether the current step waits for the approval of a change that no test has found.
    pub fn awaits_approval(&self) -> bool {
        let review = self.pods.running.review.as_ref();
        review.is_some_and(|review| Some(&review.rollout) == self.rollout() && review.open.is_some())
    }

    /// The promotion after which the logs have raised the [`Self::alert`].
    pub fn suspected_promotion(&self) -> Option<&RolloutResult> {
        let review = self.pods.running.review.as_ref()?;
        let is_from_logs = review.logs.alert.as_deref()? == self.alert()?;
        self.last_result.as_ref().filter(|result| is_from_logs && result.rollout == review.rollout)
    }

    /// Why the release that users already get may have a fault.
    pub fn alert(&self) -> Option<&str> {
        let stable = &self.stable.as_ref()?.digest;
        let review = self.pods.running.review.as_ref().filter(|review| review.version == *stable);
        match self.release_check().map(|check| &check.test.result) {
            Some(CheckOutcome::Changed(message)) => Some(message),
            _ => review?.logs.alert.as_deref(),
        }
    }
}
