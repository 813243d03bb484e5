//! Which commit an error of the tool is about, and whether the tool has given up on that commit.

use jiff::{SignedDuration, Timestamp};

use crate::follow::assess::FollowInput;
use crate::follow::tool_report::ReportedError;
use crate::state::delivery::{ToolProblem, TrackedChange};
use crate::state::followed::DeployRecord;
use serin_api::deploy_tool::{ErrorScope, ProblemState, ToolError, ToolPhase};
use serin_api::duration::after;
use serin_base::ids::CommitSha;

/// How long an error must last. Flux notes a new revision before it resets its conditions.
const CONFIRMATION: SignedDuration = SignedDuration::from_secs(10);

/// How long a tool may need to fetch a commit. Argo CD polls and caches for three minutes each.
const FETCH_TIME: SignedDuration = SignedDuration::from_mins(6);

/// How much earlier than Serin a tool may have seen a commit.
const HEAD_START: SignedDuration = SignedDuration::from_mins(2);

/// The problem for a `record` whose log is up to date.
pub(super) fn of(seen: &FollowInput<'_>, record: &DeployRecord) -> Option<ToolProblem> {
    let before = seen.before.delivery.problem.as_ref();
    let Some(ReportedError { reporter, error, attempted }) = &seen.tool.error else {
        let is_deployed = before?.commit.as_ref().is_some_and(|commit| record.is_deployed(commit));
        return if is_deployed { None } else { during_retry(seen, before?) };
    };
    let commit = match error.scope {
        ErrorScope::Attempt | ErrorScope::Check => attempted.as_ref().or(seen.pushed.as_ref()),
        ErrorScope::Latest { .. } => seen.pushed.as_ref(),
    };
    // If another tool has deployed the last commit, the error is about an earlier one.
    let undeployed = record.change_log().into_iter().find(TrackedChange::is_undeployed).map(|change| change.commit);
    let is_independent = !seen.tool.independent.is_empty() && commit.is_some_and(|commit| record.is_made_by(commit));
    let commit = if is_independent { undeployed.as_ref() } else { commit };
    // Serin has its own verdict on a version that is applied.
    let is_harmless = error.scope == ErrorScope::Check || error.state == ProblemState::Paused;
    let commit = commit.filter(|commit| !(is_applied(record, commit) || is_harmless && record.is_made_by(commit)));
    // A rejection also fails the tool's hook. Once git has moved on, the tool only has to fetch.
    let commit = commit.filter(|commit| seen.pushed.as_ref() == Some(commit) || !is_rejected(seen, commit));
    if commit.is_none() && seen.delivery.partial.is_none() {
        return None;
    }
    // Otherwise the commit may be the fix for an earlier error, and the tool may not have it yet.
    let is_certain = match error.scope {
        ErrorScope::Attempt | ErrorScope::Check => {
            attempted.is_some() || seen.delivery.partial.is_some() && commit.is_none()
        }
        ErrorScope::Latest { .. } => record.change_log().get(1).is_none_or(|earlier| !earlier.is_undeployed()),
    };
    Some(SeenError { reporter, error, commit, is_certain }.problem(before, seen.now))
}

/// An error of a tool, and the commit that it may be about.
pub struct SeenError<'a> {
    pub reporter: &'a str,
    pub error: &'a ToolError,
    pub commit: Option<&'a CommitSha>,
    /// Whether no other commit can be the cause.
    pub is_certain: bool,
}

impl SeenError<'_> {
    /// The problem, which is final only after it has lasted since the one `before`.
    pub fn problem(&self, before: Option<&ToolProblem>, now: Timestamp) -> ToolProblem {
        let Self { reporter, error, commit, is_certain } = *self;
        let same = before.filter(|before| before.commit.as_ref() == commit && before.reason == error.reason);
        let since = same.map_or(now, |before| before.since);
        let is_older =
            matches!(error.scope, ErrorScope::Latest { since: Some(began) } if since > after(began, HEAD_START));
        let is_confirmed = now >= after(since, if is_certain && !is_older { CONFIRMATION } else { FETCH_TIME });
        let state =
            if error.state == ProblemState::Failed && !is_confirmed { ProblemState::Retrying } else { error.state };
        ToolProblem {
            reporter: reporter.to_owned(),
            reason: error.reason.clone(),
            state,
            commit: commit.cloned(),
            since,
        }
    }
}

/// Argo CD keeps a failed sync in its status if a later commit needs no sync.
fn is_applied(record: &DeployRecord, commit: &CommitSha) -> bool {
    let Some(applied) = &record.changes.applied else { return false };
    let mut earlier = record.change_log().into_iter().skip_while(|change| change.commit != *applied);
    applied == commit || earlier.any(|change| change.commit == *commit)
}

fn is_rejected(seen: &FollowInput<'_>, commit: &CommitSha) -> bool {
    seen.state.rolled_back_version(commit).is_some_and(|version| seen.state.rejection(version).is_some())
}

/// Both tools clear their error at the start of each attempt.
fn during_retry(seen: &FollowInput<'_>, before: &ToolProblem) -> Option<ToolProblem> {
    let is_retried = seen.tool.activity.as_ref()?.phase != ToolPhase::Idle && seen.tool.begun == before.commit;
    (is_retried && before.state != ProblemState::Paused)
        .then(|| ToolProblem { state: ProblemState::Retrying, ..before.clone() })
}
