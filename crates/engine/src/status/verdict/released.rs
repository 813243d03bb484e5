//! Presents the verdict as the condition `Released`, and as `status.details.release`.

use super::{ReleaseVerdict, VerdictCause, VerdictState, commits, findings};
use crate::input::context::AgentContext;
use crate::rules::outcome::Transition;
use crate::status::conditions::{AgentConditions, Condition};
use crate::status::details::{ReleaseDetails, RevertState, StatusDetails};
use crate::status::review_lines;
use serin_api::conditions::{ConditionType, Reason};
use serin_api::names::RETRY_ANNOTATION;
use serin_api::workload::referenced_kind;

const KIND: ConditionType = ConditionType::Released;

/// The message while a change settles.
pub(crate) const JUST_CHANGED: &str = "the Deployment or its ConfigMaps have just changed";

/// The same for any kind of workload.
pub const WORKLOAD_JUST_CHANGED: &str = "the workload or its ConfigMaps have just changed";

/// Both are `None` if no other tool deploys the agent.
#[derive(Default)]
pub(in crate::status) struct Released {
    pub(in crate::status) condition: Option<Condition>,
    pub(in crate::status) details: Option<ReleaseDetails>,
}

pub(in crate::status) fn render(
    agent: &AgentContext<'_>,
    next: &Transition,
    conditions: &AgentConditions,
    revert: Option<&RevertState>,
) -> Released {
    let Some(objects) = &agent.world.other_tool else { return Released::default() };
    let Some(release) = &objects.release else {
        let message = format!("waiting for the followed {}", referenced_kind(&agent.world.agent).kind);
        let condition = Condition::is_unknown(KIND, Reason::NotObserved, message);
        return Released { condition: Some(condition), details: None };
    };
    let findings = findings::of_release(agent, next, release, conditions);

    let shown = ReleaseVerdict::decide(findings.iter().filter(|finding| finding.cause.is_in_condition()));
    let text = format!("{}{}", shown.text(), release.suffix());
    let condition = match shown.cause.reason() {
        reason @ Reason::Stable => Condition::is_true(KIND, reason, text),
        reason @ (Reason::Reverting | Reason::Rejected) => Condition::is_false(KIND, reason, text),
        reason => Condition::is_unknown(KIND, reason, text),
    };

    let mut verdict = ReleaseVerdict::decide(&findings);
    match verdict.state {
        VerdictState::Live => verdict.warnings.extend(conditions.problems().map(|problem| problem.message.clone())),
        VerdictState::Failed | VerdictState::NeedsPerson => {
            verdict.next.extend(revert.and_then(RevertState::message).map(str::to_owned));
        }
        _ => {}
    }
    if matches!(verdict.cause, VerdictCause::HeldForReview | VerdictCause::Stable) {
        verdict.review = review_lines(agent, &next.state);
    }
    let is_settling = if agent.is_synced() {
        agent.is_settling()
    } else {
        StatusDetails::read(&agent.world.agent).release.is_some_and(|earlier| earlier.is_settling)
    };
    let details = ReleaseDetails {
        id: release.to_string(),
        message: shown.text(),
        refusal: findings.iter().find(|it| it.cause == VerdictCause::ManifestRefused).map(|it| it.message.clone()),
        is_settling,
        is_replaced: verdict.state == VerdictState::Replaced,
        retry: agent.world.agent.annotation(RETRY_ANNOTATION).map(str::to_owned),
        siblings: next.state.release_check().map(|check| check.release.templates()).unwrap_or_default(),
        without_revision: commits::without_revision(agent, &next.state),
        commits: commits::of_revert_paths(agent, &next.state),
        other_commits: commits::of_other_files(agent, &next.state),
        verdict,
    };
    Released { condition: Some(condition), details: Some(details) }
}
