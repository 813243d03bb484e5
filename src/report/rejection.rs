//! The last rejection of an agent, and what a person can do about it.

use crate::api::names::SOURCE_LABEL;
use crate::decision::RollbackReason;
use crate::report::RolloutOutcome;
use crate::report::status::AgentStatus;
use crate::rollout::PhaseName;
use crate::rollout::state::candidates::{REJECTED, RejectedCandidate};

/// What stands in the place of a text that a page has already shown.
pub(crate) const SEE_ABOVE: &str = "(see above)";

impl AgentStatus {
    pub(crate) fn is_in_place(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.is_in_place())
    }

    /// Whether a rollout that has ended for this `reason` has left its version with the users.
    pub(crate) fn has_only_rejected(&self, reason: Option<&str>) -> bool {
        let mut failures =
            RollbackReason::ALL.into_iter().filter(|known| known.is_failure() || *known == RollbackReason::Aborted);
        self.is_in_place() && failures.any(|failure| reason == Some(&failure.to_string()))
    }

    /// An `outcome` in a list for people.
    pub(crate) fn outcome_word(&self, outcome: &RolloutOutcome, reason: Option<&str>) -> String {
        if self.has_only_rejected(reason) {
            REJECTED.to_owned()
        } else if self.is_in_place() && *outcome == RolloutOutcome::RolledBack {
            "replaced".to_owned()
        } else {
            outcome.to_string()
        }
    }

    /// The rejection that is being carried out, or that has ended the last rollout.
    pub(crate) fn last_rejection(&self) -> Option<&RejectedCandidate> {
        let rollout = match (&self.rollout, &self.last_outcome) {
            (Some(active), _) if self.phase == PhaseName::RollingBack => &active.id,
            (None, Some(last)) if last.outcome == RolloutOutcome::RolledBack => &last.rollout,
            _ => return None,
        };
        self.state.as_ref()?.rejection_by(rollout)
    }

    /// Whether `serin retry` starts the version of [`Self::last_rejection`] again.
    pub(crate) fn can_retry(&self) -> bool {
        let Some(rejected) = self.last_rejection() else { return false };
        let is_in_git = self.labels.contains_key(SOURCE_LABEL);
        let is_reachable = match self.deploy_record() {
            Some(record) => record.digest() == Some(&rejected.candidate.digest) || record.deployed_revert().is_some(),
            // The command looks for a rollback in git, and refuses while another candidate waits.
            None => rejected.reason != RollbackReason::PromotionReverted && self.waits_for.is_none(),
        };
        self.phase == PhaseName::Idle && is_in_git && is_reachable
    }

    /// Whether `serin retry --accept` does.
    pub(crate) fn can_accept(&self) -> bool {
        self.can_retry() && self.last_rejection().is_some_and(|rejected| !rejected.waivable().is_empty())
    }

    /// A message without what it says about [`Self::last_rejection`].
    pub(crate) fn without_rejection(&self, message: &str) -> String {
        let Some(rejected) = self.last_rejection() else { return message.to_owned() };
        let hint = rejected.accept_hint(&self.agent).unwrap_or_default();
        let mut message = message.to_owned();
        for told in [&rejected.detail, rejected.cause(), &hint].into_iter().filter(|told| !told.is_empty()) {
            let Some((before, after)) = message.split_once(told) else { continue };
            // The words before it name the version and the reason.
            let earlier = before.rsplit_once("; ").map_or("", |(earlier, _)| earlier);
            message = format!("{earlier}{after}").trim_start_matches([';', ' ']).to_owned();
        }
        message
    }
}
