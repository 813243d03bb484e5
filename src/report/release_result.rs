//! What has become of one release of a followed Deployment, for `serin wait --in-cluster`.

use super::commit_result::ChangeResult;
use super::health::known;
use super::old_messages::revert_state;
use super::status::AgentCondition;
use crate::api::conditions::{ConditionType, Reason};
use crate::object::Object;
use crate::rollout::input::deployed::ReleaseId;
use crate::rollout::status::details::StatusDetails;
use crate::rollout::status::released::message_about;

pub(crate) struct ReleaseWait {
    awaited: ReleaseId,
    /// Whether Serin has begun to judge it during this wait.
    has_seen_rollout: bool,
    /// Why it has failed, while its revert is not in git yet.
    failure: Option<String>,
}

impl ReleaseWait {
    pub(crate) fn new(awaited: ReleaseId) -> Self {
        Self { awaited, has_seen_rollout: false, failure: None }
    }

    /// Where the release stands, if the Deployment has the release `now`.
    pub(crate) fn result(&mut self, now: Option<&ReleaseId>, agent: Option<&Object>) -> ChangeResult {
        let Some(now) = now.filter(|now| now.version == self.awaited.version) else {
            return self.failure.clone().map_or(ChangeResult::Replaced, ChangeResult::Failed);
        };
        let Some(agent) = agent else {
            return ChangeResult::Pending("waiting for Serin to create the agent".to_owned());
        };
        let conditions = AgentCondition::all_of(agent);
        let find = |kind: ConditionType| conditions.iter().find(|condition| known(&condition.kind) == Some(kind));
        let Some(released) = find(ConditionType::Released) else {
            return ChangeResult::Pending("waiting for the condition Released, which needs Serin 0.5.0".to_owned());
        };
        let Some(message) = message_about(agent, now) else {
            return ChangeResult::Pending("waiting for Serin to observe this release".to_owned());
        };
        let rollout = find(ConditionType::RolloutActive);
        match known(&released.reason) {
            Some(Reason::Stable) => match find(ConditionType::Reconciling) {
                Some(reconciling) => ChangeResult::Pending(reconciling.message.clone()),
                None => self.result_of_stable(&message, &conditions),
            },
            // If the tool rolled back before the revert, git would keep the failed version.
            Some(Reason::Reverting) => {
                self.failure = Some(message.clone());
                ChangeResult::Pending(message)
            }
            Some(Reason::Rejected | Reason::Refused) => {
                let revert = revert_state(&StatusDetails::read(agent), rollout.map_or("", |rollout| &rollout.message));
                let next_step = revert.message();
                ChangeResult::Failed(next_step.map_or(message.clone(), |next_step| format!("{message}; {next_step}")))
            }
            _ => {
                let active = rollout.filter(|rollout| rollout.status == "True");
                self.has_seen_rollout |=
                    active.is_some_and(|rollout| known(&rollout.reason) != Some(Reason::RollingBack));
                ChangeResult::Pending(active.map_or(message, |rollout| rollout.message.clone()))
            }
        }
    }

    /// Only a stable version that cannot serve fails the release. The tool may roll a failure back.
    fn result_of_stable(&self, message: &str, conditions: &[AgentCondition]) -> ChangeResult {
        let mut text = format!("live: {message}");
        if !self.has_seen_rollout {
            text.push_str("; nothing was tested by a rollout during this wait");
        }
        for problem in conditions.iter().filter(|condition| condition.is_problem()) {
            match (known(&problem.kind), known(&problem.reason)) {
                (_, Some(Reason::StableCutOff | Reason::ReferenceLost | Reason::ProgressDeadlineExceeded)) => {
                    return ChangeResult::Failed(problem.message.clone());
                }
                // The release may be about to end these.
                (Some(ConditionType::Ready), _) | (_, Some(Reason::StableNotAnswering)) => {
                    return ChangeResult::Pending(problem.message.clone());
                }
                _ => text = format!("{text}; warning: {}", problem.message),
            }
        }
        ChangeResult::Live(text)
    }
}
