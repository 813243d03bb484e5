//! Whether stable still answers. `rules/running` decides each field.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use serin_base::ids::Digest;
use serin_measurement::cases::SuspectCase;

/// `status.pods.stableCheck` of an AgentRollout: the last question to stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StableCheck {
    /// The record ends when the stable Deployment gets another version.
    pub(crate) version: Digest,
    /// The rollout or the waiting candidate, and the last restart. With another one, Serin asks
    /// again at once.
    pub(crate) occasion: String,
    /// The time of the first question on this occasion.
    pub(crate) since: Timestamp,
    pub(crate) at: Timestamp,
    pub(crate) finding: StableFinding,
    /// The last suspect that stable was asked about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) suspect: Option<SuspectCase>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "camelCase")]
pub(crate) enum StableFinding {
    Answers,
    /// Stable was rate limited, or the candidate has not answered either.
    Unclear,
    /// It has missed one answer. Ends with the next question, a few seconds later.
    Missed,
    /// It has missed all answers of that question too. Ends with an answer.
    Down {
        since: Timestamp,
        why: String,
        /// Whether the tests can be the cause, as with a 4xx status.
        #[serde(default, rename = "isRefusal", skip_serializing_if = "std::ops::Not::not")]
        is_refusal: bool,
    },
    /// It answers, but keeps giving server errors in the suspect. Ends with an answer to that.
    FailsCase {
        why: String,
    },
}

impl StableCheck {
    /// Since when stable is down, if that was found on this `occasion`.
    pub(crate) fn down_since(&self, occasion: &str) -> Option<Timestamp> {
        let StableFinding::Down { since, .. } = self.finding else { return None };
        (self.occasion == occasion).then_some(since)
    }

    pub(crate) fn has_missed(&self) -> bool {
        !matches!(self.finding, StableFinding::Answers | StableFinding::Unclear)
    }

    pub(crate) fn fails_case(&self) -> bool {
        matches!(self.finding, StableFinding::FailsCase { .. })
    }

    /// Whether users would get errors after a rollback.
    pub fn is_broken(&self) -> bool {
        self.fails_case() || matches!(self.finding, StableFinding::Down { is_refusal: false, .. })
    }
}
