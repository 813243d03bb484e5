//! The last rejection of an agent, and what a person can do about it.

use crate::RolloutOutcome;
use crate::status::AgentStatus;
use serin_api::conditions::AgentHealth;
use serin_api::names::SOURCE_LABEL;
use serin_api::workload::RolloutMode;
use serin_engine::PhaseName;
use serin_engine::state::candidates::RejectedCandidate;
use serin_engine::status::verdict::VerdictCause;
use serin_manifest::decision::RollbackReason;

impl AgentStatus {
    pub fn mode(&self) -> RolloutMode {
        self.state.as_ref().map(|state| state.mode()).unwrap_or_default()
    }

    /// Whether a rollout that has ended for this `reason` has left its version with the users.
    pub fn has_only_rejected(&self, reason: Option<&str>) -> bool {
        let mut failures =
            RollbackReason::ALL.into_iter().filter(|known| known.is_failure() || *known == RollbackReason::Aborted);
        !self.mode().runs_pods() && failures.any(|failure| reason == Some(&failure.to_string()))
    }

    /// Whether a rollback for this `reason` only means that another version has come.
    pub fn was_replaced_in_place(&self, reason: Option<&str>) -> bool {
        !self.mode().runs_pods() && !self.has_only_rejected(reason)
    }

    /// What Serin has done with a version whose rollout has ended for this `reason`.
    pub(crate) fn rollback_verb(&self, reason: Option<&str>) -> &'static str {
        let mode = if self.has_only_rejected(reason) { self.mode() } else { RolloutMode::Canary };
        mode.words().rejected
    }

    /// An `outcome` in a list for people.
    pub fn outcome_word(&self, outcome: &RolloutOutcome, reason: Option<&str>) -> String {
        // After a replaced promotion, stable keeps the version, so nothing was rolled back.
        let is_superseded = self.deploy_record().is_some() && reason == Some(&RollbackReason::Superseded.to_string());
        if self.has_only_rejected(reason) {
            self.mode().words().rejected.to_owned()
        } else if (is_superseded || self.was_replaced_in_place(reason)) && *outcome == RolloutOutcome::RolledBack {
            "replaced".to_owned()
        } else {
            outcome.to_string()
        }
    }

    /// The rejection that is being carried out, or that has ended the last rollout.
    pub fn last_rejection(&self) -> Option<&RejectedCandidate> {
        let rollout = match (&self.rollout, &self.last_outcome) {
            (Some(active), _) if self.phase == PhaseName::RollingBack => &active.id,
            (None, Some(last)) if last.outcome == RolloutOutcome::RolledBack => &last.rollout,
            _ => return None,
        };
        self.state.as_ref()?.rejection_by(rollout)
    }

    /// The [`Self::last_rejection`], unless a newer release or error has followed it.
    pub fn current_rejection(&self) -> Option<&RejectedCandidate> {
        let rejected = self.last_rejection()?;
        // For a few seconds after a rollout, the verdict is still that of the rollout.
        let verdict = self.verdict().filter(|_| self.rollout.is_some() || !self.has_conditions_of_rollout());
        let has_newer_problem = self.health() == AgentHealth::Invalid
            || verdict.is_some_and(|verdict| is_newer_than_rollback(verdict.cause));
        let has_newer_release =
            self.state.as_ref().is_some_and(|state| state.has_moved_on_from(&rejected.candidate.digest));
        (!has_newer_problem && !has_newer_release).then_some(rejected)
    }

    /// Whether `serin retry` starts the version of [`Self::current_rejection`] again.
    pub fn can_retry(&self) -> bool {
        let Some(rejected) = self.current_rejection() else { return false };
        let is_in_git = self.labels.contains_key(SOURCE_LABEL);
        let is_reachable = match self.deploy_record() {
            Some(record) => record.digest() == Some(&rejected.candidate.digest) || record.deployed_revert().is_some(),
            // The command looks for a rollback in git, and refuses while another candidate waits.
            None => rejected.reason != RollbackReason::PromotionReverted && self.waits_for.is_none(),
        };
        self.phase == PhaseName::Idle && is_in_git && is_reachable
    }

    /// Whether `serin retry --accept` does.
    pub fn can_accept(&self) -> bool {
        self.can_retry() && self.last_rejection().is_some_and(|rejected| !rejected.waivable().is_empty())
    }
}

/// Whether a verdict with this `cause` is about something else than the last rollback.
fn is_newer_than_rollback(cause: VerdictCause) -> bool {
    matches!(
        cause,
        VerdictCause::DeployFailed
            | VerdictCause::PartlyApplied
            | VerdictCause::CheckFailed
            | VerdictCause::NotTested
            | VerdictCause::CannotStart
            | VerdictCause::RejectedEarlierStage
            | VerdictCause::Queued
            | VerdictCause::OnTrial
    )
}
