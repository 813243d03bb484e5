//! Notifications about rollouts, for Slack, Teams and webhooks.

mod payload;
mod sender;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;

use serin_api::workload::RolloutMode;
use serin_base::ids::{AgentKey, ClusterName, CommitSha, RolloutId};
use serin_git::SecretLocation;

pub use sender::HttpSender;

/// What has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotificationEvent {
    /// A rollout has started.
    Started,
    /// It is held, or waits for a person: in a pause without an end, or for a review.
    Waiting,
    /// It was promoted.
    Promoted,
    /// It was rolled back.
    RolledBack,
    /// A release that users already get may have a fault.
    Suspect,
    /// The agent has a problem that does not end by itself.
    Stuck,
}

impl NotificationEvent {
    /// All events, by their names in the settings.
    pub(crate) const NAMES: [(&str, Self); 6] = [
        ("started", Self::Started),
        ("waiting", Self::Waiting),
        ("promoted", Self::Promoted),
        ("rolled-back", Self::RolledBack),
        ("suspect", Self::Suspect),
        ("stuck", Self::Stuck),
    ];

    pub fn as_str(self) -> &'static str {
        Self::NAMES.iter().find(|(_, event)| *event == self).map_or("", |(name, _)| name)
    }

    /// Whether it is delivered at least once.
    pub(crate) fn is_outcome(self) -> bool {
        matches!(self, Self::Promoted | Self::RolledBack)
    }
}

/// One notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// The same for each delivery.
    pub id: String,
    pub event: NotificationEvent,
    pub(crate) cluster: ClusterName,
    pub(crate) agent: AgentKey,
    pub rollout: Option<RolloutId>,
    /// What the rollout changes, such as `support 1.1.0`.
    pub(crate) candidate: Option<String>,
    /// The commit that has started the rollout, if it is known.
    pub(crate) commit: Option<CommitSha>,
    /// Why, or what to do. Can be empty.
    pub detail: String,
    /// What people call the candidate.
    pub(crate) name: Option<String>,
    /// For people, in the place of `detail`: the cause of a rejection, and how to overrule it.
    pub(crate) explanation: Vec<String>,
    /// What has changed, the largest change first.
    pub review: Vec<String>,
    /// The mode in which the version has failed. In place, users still get it.
    pub(crate) mode: RolloutMode,
    /// The rollout or the agent on the web page.
    pub url: Option<String>,
    pub(crate) at: Timestamp,
}

/// The format that a recipient takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecipientKind {
    /// An incoming webhook of Slack.
    Slack,
    /// A workflow of Microsoft Teams.
    Teams,
    /// CloudEvents, with a signature.
    Webhook,
}

/// Who gets notifications, and which.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecipientSettings {
    /// Its name, unique in the settings.
    pub name: String,
    /// Its format.
    pub kind: RecipientKind,
    /// Its URL, which is a secret.
    pub url: SecretLocation,
    /// The key of the signature.
    pub secret: Option<SecretLocation>,
    /// Certificate authorities in PEM, in addition to those of the system.
    pub ca_file: Option<PathBuf>,
    /// Which notifications it gets.
    pub filter: NotificationFilter,
}

/// Selects notifications. An empty part selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NotificationFilter {
    pub events: Vec<NotificationEvent>,
    /// The namespaces of the agents.
    pub namespaces: Vec<String>,
    /// The labels that an agent must have.
    pub labels: BTreeMap<String, String>,
}

impl NotificationFilter {
    pub(crate) fn has_event(&self, event: NotificationEvent) -> bool {
        self.events.is_empty() || self.events.contains(&event)
    }

    pub(crate) fn has_agent(&self, agent: &serin_base::object::Object) -> bool {
        (self.namespaces.is_empty() || self.namespaces.iter().any(|namespace| namespace == agent.namespace()))
            && self.labels.iter().all(|(name, value)| agent.label(name) == Some(value))
    }
}

/// Why a notification was not delivered. It never has the URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct DeliveryError {
    pub why: String,
    /// The pause that the recipient asks for.
    pub retry_after: Option<Duration>,
    /// Whether the recipient refuses only this notification, so that others may still arrive.
    pub is_refusal: bool,
}

/// Delivers notifications to one recipient.
#[async_trait]
pub trait NotificationSender: Send + Sync {
    async fn send(&self, notification: &Notification) -> Result<(), DeliveryError>;
}
