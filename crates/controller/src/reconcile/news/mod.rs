//! Passes on what has happened to an agent. News of rollouts leaves through [`RECEIVERS`].
//!
//! To add a receiver, add a file and an entry there. News is told at most once: a crash after the
//! state is stored loses it.

mod drift;
mod events;
mod history;
pub(super) mod log;
mod notifications;
mod transcripts;

use async_trait::async_trait;
use jiff::Timestamp;

use crate::reconcile::leader::Leading;
use crate::reconcile::{Controller, PassError};
use serin_base::ids::{CommitSha, SourceName};
use serin_engine::facts::Fact;
use serin_engine::input::world::World;
use serin_engine::status::report::RolloutReport;
use serin_manifest::decision::Decision;

const RECEIVERS: [&dyn Receiver; 5] = [
    &log::LogAndMetrics,
    &history::Histories,
    &notifications::StartNotifications,
    &transcripts::Transcripts,
    &events::KubernetesEvents,
];

/// What has happened to an agent.
pub(super) enum News<'a> {
    /// The state after these facts is stored. `commit` has last changed the agent.
    Facts { world: &'a World, facts: &'a [Fact], report: &'a RolloutReport, commit: Option<&'a CommitSha> },
    /// A decision is on the config branch, as `commit`.
    Pushed { source: &'a SourceName, decision: &'a Decision, commit: &'a CommitSha },
}

/// A receiver of news. It gets each piece of news twice, first in `note` and then in `send`.
#[async_trait]
trait Receiver: Sync {
    /// Called at once. Changes of the traffic may follow, so this must not wait.
    fn note(&self, _controller: &Controller, _news: &News<'_>, _now: Timestamp) {}

    /// Called after the writes of the pass. Fails only if this process no longer leads.
    async fn send(&self, _controller: &Controller, _leading: &Leading, _news: &News<'_>) -> Result<(), PassError> {
        Ok(())
    }
}

impl Controller {
    /// Tells the receivers that do not wait. Call [`Self::send`] afterwards.
    pub(super) fn note(&self, news: &News<'_>, now: Timestamp) {
        RECEIVERS.iter().for_each(|receiver| receiver.note(self, news, now));
    }

    /// Tells the receivers that wait for a server.
    pub(super) async fn send(&self, leading: &Leading, news: &News<'_>) -> Result<(), PassError> {
        for receiver in RECEIVERS {
            receiver.send(self, leading, news).await?;
        }
        Ok(())
    }
}
