//! What the status says about the split of the traffic.

use super::conditions::Condition;
use crate::input::context::AgentContext;
use crate::rules::isolation;
use crate::state::active::Phase;
use crate::state::recorded::RolloutState;
use crate::writes::workloads::WorkloadErrors;
use serin_api::conditions::{ConditionType, Reason};

/// The condition `TrafficRouting`. `None`: there is nothing to say.
pub(super) fn condition(agent: &AgentContext<'_>, errors: &WorkloadErrors) -> Option<Condition> {
    let kind = ConditionType::TrafficRouting;
    let findings = &agent.routing_findings;
    if let Some(problem) = errors.routes.as_ref().or(findings.problem.as_ref()) {
        return Some(Condition::is_false(kind, Reason::Degraded, problem));
    }
    let mut sentences = findings.bypasses.clone();
    sentences.extend(findings.warnings.iter().map(|warning| format!("warning: {warning}")));
    let message = sentences.join("; ");
    if !findings.bypasses.is_empty() {
        return Some(Condition::is_false(kind, Reason::NotEnforced, message));
    }
    (!message.is_empty()).then(|| Condition::is_true(kind, Reason::Routed, message))
}

/// `status.rollout.trafficWeightEnforced`.
pub(super) fn is_enforced(agent: &AgentContext<'_>, state: &RolloutState, errors: &WorkloadErrors) -> bool {
    let findings = &agent.routing_findings;
    state.routing().is_some_and(|routing| routing.has_routes())
        && errors.routes.is_none()
        && findings.problem.is_none()
        && findings.bypasses.is_empty()
}

/// What a person has to know about the traffic before judging the current step.
pub(super) fn caveat(agent: &AgentContext<'_>, state: &RolloutState) -> Option<&'static str> {
    let rollout = state.active.as_ref()?;
    if !rollout.routing.has_routes() || !matches!(rollout.phase, Phase::Stepping(_)) {
        return None;
    }
    if isolation::is_due(agent, rollout) {
        agent.rollout_spec()?.headers.preview.as_ref()?;
        return Some("`previewHeader` cannot show the candidate at this weight, so previews show stable");
    }
    let is_bypassed = !agent.routing_findings.bypasses.is_empty();
    is_bypassed.then_some("some requests may not follow the weight, as the condition TrafficRouting explains")
}
