//! The verdict on a live release, from the conditions of its agent.

use super::revert_state;
use crate::api::conditions::{ConditionType, Reason};
use crate::object::Object;
use crate::report::AgentCondition;
use crate::report::health::known;
use crate::report::release_result::UNOBSERVED;
use crate::report::status::AgentStatus;
use crate::rollout::PhaseName;
use crate::rollout::input::deployed::ReleaseId;
use crate::rollout::status::details::StatusDetails;
use crate::rollout::status::verdict::{ReleaseVerdict, VerdictCause};

/// The verdict on the release that the workload of an `agent` has `now`. Conditions do not show
/// each cause, so it has one with the right state.
pub(in crate::report) fn verdict_of_conditions(agent: &Object, now: &ReleaseId) -> ReleaseVerdict {
    let details = StatusDetails::read(agent);
    let conditions = AgentCondition::all_of(agent);
    let find = |kind: ConditionType| conditions.iter().find(|condition| known(&condition.kind) == Some(kind));
    let unobserved = |message| ReleaseVerdict::new(VerdictCause::NotObserved, message);
    let refusal = conditions.iter().find(|condition| {
        matches!(
            known(&condition.reason),
            Some(Reason::ManifestInvalid | Reason::ManifestRefused | Reason::InvalidSpec)
        )
    });
    let refusal =
        refusal.map(|it| ReleaseVerdict::new(VerdictCause::ManifestRefused, format!("not applied: {}", it.message)));
    let Some(released) = find(ConditionType::Released) else {
        return refusal.unwrap_or_else(|| match conditions[..] {
            [] => unobserved("waiting for Serin to observe the agent"),
            _ => unobserved("waiting for the condition Released, which needs Serin 0.5.0"),
        });
    };
    let Some(message) = now.without_suffix(&released.message) else {
        return unobserved(UNOBSERVED);
    };
    let reason = known(&released.reason);
    if let Some(refusal) = refusal.filter(|_| reason != Some(Reason::Rejected)) {
        return refusal;
    }
    match reason {
        Some(Reason::Stable) => of_stable(message, &conditions),
        Some(Reason::Reverting) => ReleaseVerdict::new(VerdictCause::Reverting, message),
        Some(Reason::DeployFailed) => ReleaseVerdict::new(VerdictCause::DeployFailed, message),
        Some(Reason::Refused) if details.release.as_ref().is_some_and(|release| release.is_replaced) => {
            ReleaseVerdict::new(VerdictCause::Corrected, message)
        }
        Some(Reason::Rejected | Reason::Refused) => {
            let rollout = find(ConditionType::RolloutActive).map_or("", |rollout| &rollout.message);
            let next = Vec::from_iter(revert_state(&details, rollout).message().map(str::to_owned));
            ReleaseVerdict { next, ..ReleaseVerdict::new(VerdictCause::Rejected, message) }
        }
        _ => ReleaseVerdict::new(VerdictCause::OnTrial, message),
    }
}

fn of_stable(message: &str, conditions: &[AgentCondition]) -> ReleaseVerdict {
    if let Some(reconciling) = conditions.iter().find(|it| known(&it.kind) == Some(ConditionType::Reconciling)) {
        return ReleaseVerdict::new(VerdictCause::Scaling, &reconciling.message);
    }
    let mut live = ReleaseVerdict::new(VerdictCause::Stable, message);
    for problem in conditions.iter().filter(|condition| condition.is_problem()) {
        match (known(&problem.kind), known(&problem.reason)) {
            (_, Some(Reason::StableCutOff | Reason::ReferenceLost | Reason::ProgressDeadlineExceeded)) => {
                return ReleaseVerdict::new(VerdictCause::AtRisk, &problem.message);
            }
            // The release may be about to end these.
            (Some(ConditionType::Ready), _) | (_, Some(Reason::StableNotAnswering)) => {
                return ReleaseVerdict::new(VerdictCause::Scaling, &problem.message);
            }
            _ => live.warnings.push(problem.message.clone()),
        }
    }
    live
}

impl AgentStatus {
    /// See [`Self::keeps_failed_candidate`].
    pub(in crate::report) fn seems_to_keep_candidate(&self) -> bool {
        let is_beside_outage = self.has_reason(Reason::StableNotAnswering) && self.phase == PhaseName::Stepping;
        self.has_reason(Reason::Rejected) && (self.has_reason(Reason::AnalysisFailed) || is_beside_outage)
    }
}
