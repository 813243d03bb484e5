//! The health of an agent in one word.

use jiff::{SignedDuration, Timestamp};
use serde::de::DeserializeOwned;
use serin_api::duration::after;

use crate::AgentCondition;
use crate::status::AgentStatus;
use serin_api::conditions::{AgentHealth, ConditionType, Reason};
use serin_engine::state::hold::HoldKind;
use serin_engine::status::verdict::{ReleaseVerdict, VerdictCause, VerdictState};

/// The time that an app may take to join or to leave Serin, which needs two pull requests.
const TIME_TO_JOIN_OR_LEAVE: SignedDuration = SignedDuration::from_hours(4);

impl AgentStatus {
    /// The health of the agent, as far as its conditions show it.
    pub fn health(&self) -> AgentHealth {
        let rollout = match &self.rollout {
            _ if self.is_held_for_review() => AgentHealth::Paused,
            Some(_) if self.details.hold.is_some() => AgentHealth::Progressing,
            Some(rollout) if rollout.is_paused => AgentHealth::Paused,
            Some(_) => AgentHealth::Progressing,
            None if self.conditions.is_empty() || self.has_conditions_of_rollout() => AgentHealth::Progressing,
            None if self.conditions.iter().any(AgentCondition::is_unfinished) => AgentHealth::Progressing,
            None => AgentHealth::Healthy,
        };
        self.conditions.iter().map(AgentCondition::health).fold(rollout, AgentHealth::max)
    }

    /// Serin records the end of a rollout first, and then writes the conditions that follow.
    pub(super) fn has_conditions_of_rollout(&self) -> bool {
        self.conditions
            .iter()
            .any(|condition| known(&condition.kind) == Some(ConditionType::RolloutActive) && condition.status == "True")
    }

    /// The verdict on the live release. `None`: the agent follows no workload.
    pub fn verdict(&self) -> Option<&ReleaseVerdict> {
        Some(&self.details.release.as_ref()?.verdict)
    }

    /// Whether the last release has ended badly, or needs a person.
    pub fn shows_failure(&self) -> bool {
        match self.verdict() {
            Some(verdict) => matches!(verdict.state, VerdictState::Failed | VerdictState::NeedsPerson),
            None => self.rollout.is_none() && self.current_rejection().is_some(),
        }
    }

    /// Whether the message says why a deletion waits. Serin then removes `RolloutActive`.
    pub(super) fn explains_deletion(&self) -> bool {
        let has_rollout = self.conditions.iter().any(|it| known(&it.kind) == Some(ConditionType::RolloutActive));
        !has_rollout && !self.conditions.is_empty()
    }

    /// Whether one of the conditions has this `reason`.
    pub fn has_reason(&self, reason: Reason) -> bool {
        self.conditions.iter().any(|condition| known(&condition.reason) == Some(reason))
    }

    /// The condition `Suspended`, if the agent has it.
    pub fn suspension(&self) -> Option<&AgentCondition> {
        self.conditions.iter().find(|condition| known(&condition.kind) == Some(ConditionType::Suspended))
    }

    /// The condition `Released`, if the release has no verdict yet.
    pub fn pending_release(&self) -> Option<&AgentCondition> {
        let released = self.conditions.iter().find(|condition| known(&condition.kind) == Some(ConditionType::Released));
        released.filter(|condition| known(&condition.reason) == Some(Reason::Progressing))
    }

    /// Whether a release has just arrived, so that the status still describes the previous one.
    pub fn is_settling(&self) -> bool {
        self.pending_release().is_some() && self.details.release.as_ref().is_some_and(|release| release.is_settling)
    }

    /// Whether unsuspending may overwrite a manual change.
    pub fn may_overwrite_changes(&self) -> bool {
        self.details.manual_changes != Some(0)
    }

    /// Whether the running release has failed, or cannot be tested.
    pub(super) fn has_release_problem(&self) -> bool {
        self.problems().any(|problem| matches!(known(&problem.reason), Some(Reason::ReleaseFailed | Reason::NotTested)))
    }

    pub fn has_outage(&self) -> bool {
        self.problems().any(|problem| known(&problem.reason).is_some_and(Reason::is_outage))
    }

    /// Whether the candidate has failed, and is kept because stable is broken.
    pub fn keeps_failed_candidate(&self) -> bool {
        self.verdict().is_some_and(|verdict| verdict.cause == VerdictCause::FailureKept)
    }

    pub fn is_held_for_review(&self) -> bool {
        self.details.hold == Some(HoldKind::Review)
    }

    /// The conditions that say that something is wrong.
    pub fn problems(&self) -> impl Iterator<Item = &AgentCondition> {
        self.conditions.iter().filter(|condition| condition.is_problem())
    }

    /// When a person should hear that the app's own Deployment has pods. It has them on purpose
    /// while the app joins or leaves, and no harm is done until a release arrives.
    pub fn own_pods_matter_at(&self) -> Option<Timestamp> {
        let found = self.problems().find(|problem| known(&problem.reason) == Some(Reason::OriginalHasPods))?;
        found.last_transition.filter(|_| self.rollout.is_none()).map(|since| after(since, TIME_TO_JOIN_OR_LEAVE))
    }

    /// The reason of the first problem that does not end by itself, or has lasted for a minute. An
    /// outage comes first, so that it gets a notification of its own.
    pub fn lasting_problem(&self) -> Option<&str> {
        let is_lasting = |problem: &&AgentCondition| known(&problem.reason) != Some(Reason::RuntimeNotReady);
        let is_outage = |problem: &&AgentCondition| known(&problem.reason).is_some_and(Reason::is_outage);
        self.problems()
            .find(is_outage)
            .or_else(|| self.problems().find(is_lasting))
            .map(|problem| problem.reason.as_str())
    }
}

impl AgentCondition {
    pub(crate) fn is_problem(&self) -> bool {
        self.health().is_problem()
    }

    fn health(&self) -> AgentHealth {
        AgentHealth::of_condition(known(&self.kind), known(&self.reason), self.status == "False")
    }

    /// Whether it says that the agent does not run as desired yet.
    fn is_unfinished(&self) -> bool {
        match (known(&self.kind), known(&self.reason)) {
            (Some(ConditionType::Reconciling), _) => true,
            // The workload has a version that stable does not run, even while its revert is due.
            (Some(ConditionType::Released), reason) => {
                matches!(reason, Some(Reason::Rejected | Reason::Reverting | Reason::Refused))
            }
            _ => false,
        }
    }
}

/// The variant with this name. `None`: a later version of Serin or another controller wrote it.
pub(super) fn known<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.into()).ok()
}
