//! What the status says about the commits that the tool of a followed Deployment has to deploy.

use jiff::SignedDuration;

use super::details::{CommitDetails, CommitProgress};
use super::release_check;
use crate::api::conditions::Reason;
use crate::api::deploy_tool::ProblemState;
use crate::api::duration::after;
use crate::rollout::input::context::AgentContext;
use crate::rollout::rules::holds::wait_for_correction;
use crate::rollout::rules::outcome::Transition;
use crate::rollout::state::candidates::RejectedCandidate;
use crate::rollout::state::delivery::{ChangeState, ToolProblem, TrackedChange};
use crate::rollout::state::followed::DeployRecord;
use crate::rollout::state::recorded::RolloutState;

/// How long a tool may retry until the agent counts as degraded.
const RETRY_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// The error of the tool, if it needs a person.
pub(super) fn failure(agent: &AgentContext<'_>, state: &RolloutState) -> Option<(Reason, String)> {
    let problem = state.delivery()?.problem.as_ref()?;
    let needs_person = match problem.state {
        ProblemState::Paused => false,
        ProblemState::Retrying => agent.now >= after(problem.since, RETRY_DEADLINE),
        ProblemState::Failed => true,
    };
    needs_person.then(|| (Reason::DeployFailed, describe(state, problem)))
}

/// The message for a `problem`. If the tool has rolled the commit back before a verdict, Serin has
/// prepared no revert, so the message includes the command.
fn describe(state: &RolloutState, problem: &ToolProblem) -> String {
    let last = state.followed.as_ref().and_then(|record| record.change_log().into_iter().next());
    match last {
        Some(TrackedChange { commit, state: ChangeState::RolledBack { version } })
            if problem.commit.as_ref() == Some(&commit) && state.rejection(&version).is_none() =>
        {
            let revert = release_check::revert_command(&commit);
            format!("{problem}; despite the rollback, git still has that commit, so fix it, or run `{revert}`")
        }
        Some(_) | None => problem.to_string(),
    }
}

/// The verdict on a partial release.
pub(super) fn partial(agent: &AgentContext<'_>, state: &RolloutState) -> Option<(Reason, String)> {
    let delivery = state.delivery().filter(|delivery| delivery.partial.is_some())?;
    let tool = agent.world.other_tool.as_ref()?.tool_name();
    Some(match &delivery.problem {
        Some(problem) if problem.state == ProblemState::Failed => {
            (Reason::DeployFailed, format!("{problem}; Serin does not test the part that is applied"))
        }
        Some(problem) => (Reason::Progressing, problem.to_string()),
        None => (Reason::Progressing, format!("waiting for {tool} to apply the rest of the release")),
    })
}

/// The sentence for the message of the agent.
pub(super) fn note(agent: &AgentContext<'_>, next: &Transition) -> Option<String> {
    let state = &next.state;
    let correction = wait_for_correction(agent, state).filter(|reason| next.waiting.as_ref() != Some(reason));
    partial(agent, state)
        .map(|(_, message)| message)
        .or_else(|| Some(describe(state, state.delivery()?.problem.as_ref()?)))
        .or_else(|| correction.as_ref().map(ToString::to_string))
}

/// Where each recent commit stands, newest first.
pub(super) fn commits(agent: &AgentContext<'_>, state: &RolloutState) -> Vec<CommitDetails> {
    let Some(record) = state.followed.as_deref() else { return Vec::new() };
    let details = |change: TrackedChange| CommitDetails {
        progress: progress(agent, state, record, &change),
        commit: change.commit,
    };
    record.change_log().into_iter().map(details).collect()
}

fn progress(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    record: &DeployRecord,
    change: &TrackedChange,
) -> CommitProgress {
    let rejection = match &change.state {
        ChangeState::RolledBack { version } => state.rejection(version),
        ChangeState::Deployed => record.digest().and_then(|version| state.rejection(version)),
        _ => None,
    };
    // The tool may wait or fail only because of these pods.
    let with_pod_problem = |message: String| match release_check::pod_problem(agent, state) {
        Some(why) => format!("{message}; {why}"),
        None => message,
    };
    // A rejection also fails the tool's hook, and says more.
    if rejection.is_none()
        && let Some(problem) = record.problem_of(&change.commit)
    {
        let message = with_pod_problem(describe(state, problem));
        if problem.state == ProblemState::Failed {
            return CommitProgress::Failed { message };
        } else if change.state != ChangeState::Deployed {
            return CommitProgress::Pending { message };
        }
    }
    if let Some(check) = state.release_check().filter(|check| check.evidence.suspects.contains(&change.commit)) {
        return CommitProgress::Failed { message: release_check::of_suspect(check) };
    }
    match change.state {
        ChangeState::Pushed | ChangeState::Overwritten { .. } if !record.is_deployed(&change.commit) => {
            CommitProgress::Pending { message: with_pod_problem(record.awaited_evidence()) }
        }
        // A partial release hides the verdict on the recorded version.
        ChangeState::Deployed if record.delivery.partial.is_some() => match rejection {
            Some(rejection) => CommitProgress::Failed { message: rejection.summary() },
            None if state.is_stable_deployed(&agent.key.namespace) => CommitProgress::Released,
            None => CommitProgress::Pending { message: "no verdict yet; a later release is partly applied".to_owned() },
        },
        // The log has no verdict on a Deployment that Serin refuses, but the condition has.
        ChangeState::Pushed | ChangeState::Overwritten { .. } | ChangeState::Deployed => CommitProgress::Deployed,
        ChangeState::Released => CommitProgress::Released,
        ChangeState::Replaced => CommitProgress::Replaced,
        ChangeState::RolledBack { .. } => {
            CommitProgress::Failed { message: rejection.map_or("rolled back".to_owned(), RejectedCandidate::summary) }
        }
    }
}
