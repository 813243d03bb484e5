//! The health of an agent in one word.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::api::conditions::{ConditionType, Reason};
use crate::report::AgentCondition;
use crate::report::status::AgentStatus;
use crate::rollout::PhaseName;

/// The health of an agent, from good to bad. The words are those of Argo CD and Argo Rollouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum AgentHealth {
    /// The agent runs as git says, with all its pods, and no rollout is in progress.
    Healthy,
    /// Pods start, or a rollout is in progress.
    Progressing,
    /// The agent is suspended, or its rollout is at a `pause` with the candidate's pods available.
    Paused,
    /// Something has failed, and a person should look.
    Degraded,
    /// The manifest, or that of the PromptPack, is invalid or was refused, so it is not applied.
    Invalid,
}

impl fmt::Display for AgentHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl AgentStatus {
    /// The health of the agent, as far as its conditions show it.
    pub(crate) fn health(&self) -> AgentHealth {
        let rollout = match &self.rollout {
            Some(rollout) if rollout.is_paused => AgentHealth::Paused,
            Some(_) => AgentHealth::Progressing,
            None if self.conditions.is_empty() || self.has_conditions_of_rollout() => AgentHealth::Progressing,
            None => AgentHealth::Healthy,
        };
        self.conditions.iter().map(AgentCondition::health).fold(rollout, AgentHealth::max)
    }

    /// Serin records the end of a rollout first, and then writes the conditions that follow.
    fn has_conditions_of_rollout(&self) -> bool {
        self.conditions
            .iter()
            .any(|condition| known(&condition.kind) == Some(ConditionType::RolloutActive) && condition.status == "True")
    }

    /// The condition `Suspended`, if the agent has it.
    pub(crate) fn suspension(&self) -> Option<&AgentCondition> {
        self.conditions.iter().find(|condition| known(&condition.kind) == Some(ConditionType::Suspended))
    }

    /// The condition `Released`, if the release has no verdict yet.
    pub(crate) fn pending_release(&self) -> Option<&AgentCondition> {
        let released = self.conditions.iter().find(|condition| known(&condition.kind) == Some(ConditionType::Released));
        released.filter(|condition| known(&condition.reason) == Some(Reason::Progressing))
    }

    pub(crate) fn has_outage(&self) -> bool {
        self.problems().any(|problem| known(&problem.reason).is_some_and(Reason::is_outage))
    }

    /// Whether the candidate has failed, and is kept because stable is broken.
    pub(crate) fn keeps_failed_candidate(&self) -> bool {
        let has = |reason| self.conditions.iter().any(|condition| known(&condition.reason) == Some(reason));
        let is_beside_outage = has(Reason::StableNotAnswering) && self.phase == PhaseName::Stepping;
        has(Reason::Rejected) && (has(Reason::AnalysisFailed) || is_beside_outage)
    }

    /// The conditions that say that something is wrong.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &AgentCondition> {
        self.conditions.iter().filter(|condition| condition.is_problem())
    }

    /// The reason of the first problem that does not end by itself, or has lasted for a minute. An
    /// outage comes first, so that it gets a notification of its own.
    pub(crate) fn lasting_problem(&self) -> Option<&str> {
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
        ![AgentHealth::Healthy, AgentHealth::Paused].contains(&self.health())
            && known(&self.kind) != Some(ConditionType::Reconciling)
    }

    /// What the condition says about the health of the agent.
    fn health(&self) -> AgentHealth {
        match (known(&self.kind), known(&self.reason)) {
            (Some(ConditionType::Suspended), _) => AgentHealth::Paused,
            (Some(ConditionType::Reconciling), _) => AgentHealth::Progressing,
            // They repeat what other conditions say.
            (Some(ConditionType::Stalled | ConditionType::Released), _) => AgentHealth::Healthy,
            // The agent runs, and the user may already have created the missing objects.
            (Some(ConditionType::Supported), _) => AgentHealth::Healthy,
            // Requests succeed and rollouts go on, with approximate weights.
            (Some(ConditionType::TrafficRouting), Some(Reason::NotEnforced)) => AgentHealth::Healthy,
            // The version in git is not promoted. `RolloutActive` says whether that needs a
            // person.
            (Some(ConditionType::Synced), Some(Reason::NotPromoted)) => AgentHealth::Healthy,
            (Some(ConditionType::Synced), _) | (_, Some(Reason::InvalidSpec)) => AgentHealth::Invalid,
            (Some(ConditionType::RolloutActive), Some(reason)) if reason.stops_rollout() => AgentHealth::Degraded,
            (Some(ConditionType::RolloutActive), _) => AgentHealth::Healthy,
            (_, Some(Reason::RuntimeNotReady | Reason::PodsNotReady)) => AgentHealth::Progressing,
            _ if self.status == "False" => AgentHealth::Degraded,
            _ => AgentHealth::Healthy,
        }
    }
}

/// The variant with this name. `None`: a later version of Serin or another controller wrote it.
pub(super) fn known<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.into()).ok()
}
