//! What a verdict means for both forms of `serin wait`.

use super::applied::SourceRecord;
use super::health::known;
use super::status::{AgentCondition, AgentStatus};
use serin_api::conditions::Reason;
use serin_api::workload::RolloutMode;
use serin_base::ids::AgentKey;
use serin_base::object::ObjectKey;
use serin_engine::status::verdict::{ReleaseVerdict, VerdictCause, VerdictState};

/// Starts each line of a review in the text of a result.
pub const REVIEW_LINE: &str = "\n  review: ";

/// Where a change stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeResult {
    Pending(String),
    Live(String),
    /// It was live, but stable has another version now.
    WasLive(String),
    /// A newer commit has changed the same fields before it was live.
    Replaced,
    /// It was rolled back or refused, or its agent is degraded.
    Failed(String),
    /// It has failed, but still runs. A promotion, a rollback or a passing test can follow.
    Kept(String),
    /// It gets no traffic until a person has reviewed it.
    Held(String),
    /// Serin cannot know which release has it. A late annotation can end that.
    Unknown(String),
    /// Its manifest is refused. New settings or permissions can end that without another commit.
    NotApplied(String),
}

impl ChangeResult {
    pub fn not_applied(why: &str) -> Self {
        Self::NotApplied(format!("not applied: {why}"))
    }

    pub fn text(&self) -> &str {
        match self {
            Self::Pending(text)
            | Self::Live(text)
            | Self::WasLive(text)
            | Self::NotApplied(text)
            | Self::Kept(text)
            | Self::Held(text)
            | Self::Unknown(text)
            | Self::Failed(text) => text,
            Self::Replaced => "replaced by a newer commit or another release",
        }
    }

    pub fn is_failure(&self) -> bool {
        matches!(self, Self::Failed(_) | Self::Kept(_) | Self::Held(_) | Self::NotApplied(_))
    }

    /// Of several results, the one with the most weight decides the wait.
    pub fn weight(&self) -> u8 {
        match self {
            Self::Live(_) => 0,
            Self::WasLive(_) => 1,
            Self::Unknown(_) => 2,
            Self::Replaced => 3,
            Self::Pending(_) => 4,
            Self::NotApplied(_) => 5,
            Self::Held(_) => 6,
            Self::Failed(_) | Self::Kept(_) => 7,
        }
    }

    /// Whether it says how the tests of a release have ended.
    pub fn is_verdict(&self) -> bool {
        matches!(self, Self::Live(_) | Self::WasLive(_) | Self::Failed(_) | Self::Held(_))
    }

    pub fn is_open_or_failed(&self) -> bool {
        self.is_failure() || matches!(self, Self::Pending(_))
    }

    /// Gives a pending result the error from the agent's `conditions`, if its reconciles fail.
    pub fn with_reconcile_failure(self, conditions: &[AgentCondition]) -> Self {
        let failure = conditions.iter().find(|condition| known(&condition.reason) == Some(Reason::ReconcileFailed));
        match (self, failure) {
            (Self::Pending(text), Some(failure)) if !text.contains(&failure.message) => {
                Self::Pending(failure.message.clone())
            }
            (result, _) => result,
        }
    }

    /// `None`: Serin applies the manifest of this followed `agent`.
    pub fn of_refusal(record: &SourceRecord, agent: &AgentKey, status: Option<&AgentStatus>) -> Option<Self> {
        let refusal = status.and_then(|status| status.details.release.as_ref()?.refusal.clone());
        refusal.map(Self::NotApplied).or_else(|| Self::of_refused(record, &ObjectKey::agent(agent)))
    }

    /// `None`: the `record` does not list the object as invalid or refused.
    pub(super) fn of_refused(record: &SourceRecord, key: &ObjectKey) -> Option<Self> {
        let refused = record.not_applied.iter().find(|it| it.object == key.to_string())?;
        Some(Self::not_applied(if refused.message.is_empty() { "`serin diff` shows why" } else { &refused.message }))
    }

    /// The result for a `verdict`.
    pub(crate) fn of(verdict: &ReleaseVerdict, seen: &WaitContext<'_>) -> Self {
        match verdict.state {
            VerdictState::Pending => Self::Pending(match (verdict.cause, seen.rollout) {
                (VerdictCause::OnTrial | VerdictCause::Promoting, Some(progress)) => progress.to_owned(),
                (VerdictCause::Queued, Some(progress)) => format!("{} ({progress})", verdict.message),
                _ => verdict.message.clone(),
            }),
            VerdictState::Reverting => {
                let action = seen.mode.words().revert_it;
                Self::Pending(format!("the release has failed; waiting for Serin to {action}"))
            }
            VerdictState::Live => {
                let mut sentences = vec![format!("live: {}", verdict.message)];
                sentences.extend(seen.untested.map(str::to_owned));
                sentences.extend(verdict.warnings.iter().map(|warning| format!("warning: {warning}")));
                Self::Live(with_review(sentences.join("; "), &verdict.review))
            }
            VerdictState::WasLive => Self::WasLive(verdict.text()),
            VerdictState::NeedsPerson if verdict.cause == VerdictCause::HeldForReview => {
                Self::Held(with_review(verdict.text(), &verdict.review))
            }
            VerdictState::Failed | VerdictState::NeedsPerson => Self::Failed(verdict.text()),
            VerdictState::NotApplied => Self::NotApplied(verdict.text()),
            VerdictState::Replaced => Self::Replaced,
            VerdictState::Unknown => Self::Unknown(verdict.text()),
        }
    }
}

/// A `text`, and below it the lines of a `review`.
pub(crate) fn with_review(text: String, review: &[String]) -> String {
    review.iter().fold(text, |text, line| format!("{text}{REVIEW_LINE}{line}"))
}

/// What a wait adds to the words of a verdict. It never changes the exit code.
pub(crate) struct WaitContext<'a> {
    pub(crate) mode: RolloutMode,
    /// The message of the rollout in progress.
    pub(crate) rollout: Option<&'a str>,
    /// Says that a live release had no test.
    pub(crate) untested: Option<&'a str>,
}
