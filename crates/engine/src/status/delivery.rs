//! What the status says about the commits that the tool of a followed Deployment has to deploy.

use super::problem::StatusProblem;
use super::release_check;
use super::verdict::{ReleaseFinding, VerdictCause};
use crate::input::context::AgentContext;
use crate::rules::blocked::wait_for_correction;
use crate::rules::outcome::Transition;
use crate::state::delivery::ToolProblem;
use crate::state::recorded::RolloutState;
use serin_api::conditions::Reason;

/// The error of the tool, if it needs a person.
pub(super) fn failure(agent: &AgentContext<'_>, state: &RolloutState) -> Option<StatusProblem> {
    let problem = state.delivery()?.problem.as_ref()?;
    problem.state.fails_commit().then(|| StatusProblem::new(Reason::DeployFailed, describe(agent, state, problem)))
}

/// The message for a `problem`. If the tool has rolled the commit back before a verdict, Serin has
/// prepared no revert, so the message includes the command.
pub(super) fn describe(agent: &AgentContext<'_>, state: &RolloutState, problem: &ToolProblem) -> String {
    let last = state.followed.as_ref().and_then(|record| record.changes.pushed.as_ref());
    let version =
        last.filter(|last| problem.commit.as_ref() == Some(last)).and_then(|last| state.rolled_back_version(last));
    if version.is_none_or(|version| state.rejection(version).is_some()) {
        return problem.to_string();
    }
    let command = release_check::restore_stable_command(agent, state);
    format!("{problem}; despite the rollback, git still has that commit, so fix it, or run `{command}`")
}

/// What is known about a partial release.
pub(super) fn partial(agent: &AgentContext<'_>, state: &RolloutState) -> Option<ReleaseFinding> {
    let delivery = state.delivery().filter(|delivery| delivery.partial.is_some())?;
    let tool = agent.world.other_tool.as_ref()?.tool_name();
    Some(match &delivery.problem {
        Some(problem) if problem.state.fails_commit() => ReleaseFinding::new(
            VerdictCause::DeployFailed,
            format!("{problem}; Serin does not test the part that is applied"),
        ),
        Some(problem) => ReleaseFinding::new(VerdictCause::PartlyApplied, problem.to_string()),
        None => ReleaseFinding::new(
            VerdictCause::PartlyApplied,
            format!("waiting for {tool} to apply the rest of the release"),
        ),
    })
}

/// The sentence for the message of the agent.
pub(super) fn note(agent: &AgentContext<'_>, next: &Transition) -> Option<String> {
    let state = &next.state;
    let correction = wait_for_correction(agent, state).filter(|reason| next.waiting.as_ref() != Some(reason));
    partial(agent, state)
        .map(|finding| finding.message)
        .or_else(|| Some(describe(agent, state, state.delivery()?.problem.as_ref()?)))
        .or_else(|| correction.as_ref().map(ToString::to_string))
}
