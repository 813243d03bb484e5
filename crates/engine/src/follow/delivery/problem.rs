//! Which commit an error of the tool is about, and whether that commit has failed: the tool
//! has given up, or has retried until a deadline. Only its state counts, and never its message.

use jiff::{SignedDuration, Timestamp};

use crate::follow::assess::FollowInput;
use crate::follow::tool_report::ReportedError;
use crate::state::delivery::{ToolProblem, TrackedChange};
use crate::state::followed::DeployRecord;
use serin_api::deploy_tool::{ErrorScope, ProblemState, ToolError, ToolPhase};
use serin_api::duration::after;
use serin_api::workload::progress_deadline;
use serin_base::ids::CommitSha;
use serin_base::object::Object;

/// How long an error must last. Flux notes a new revision before it resets its conditions.
const CONFIRMATION: SignedDuration = SignedDuration::from_secs(10);

/// How long a tool may need to fetch a commit. Argo CD polls and caches for three minutes each.
const FETCH_TIME: SignedDuration = SignedDuration::from_mins(6);

/// How much earlier than Serin a tool may have seen a commit.
const HEAD_START: SignedDuration = SignedDuration::from_mins(2);

/// A progress deadline is about pods, and can be shorter than the retries of a tool.
const SHORTEST_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// How long the tool of an `agent` may retry, from its first error for a commit.
pub fn retry_deadline(agent: &Object) -> SignedDuration {
    progress_deadline(agent).max(SHORTEST_DEADLINE)
}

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
    let deadline = retry_deadline(seen.live.unwrap_or(seen.manifest));
    Some(SeenError { reporter, error, commit, is_certain, deadline }.problem(before, seen.now))
}

/// An error of a tool, and the commit that it may be about.
pub struct SeenError<'a> {
    pub reporter: &'a str,
    pub error: &'a ToolError,
    pub commit: Option<&'a CommitSha>,
    /// Whether no other commit can be the cause.
    pub is_certain: bool,
    /// See [`retry_deadline`].
    pub deadline: SignedDuration,
}

impl SeenError<'_> {
    /// The problem, which is final only after it has lasted since the one `before`.
    pub fn problem(&self, before: Option<&ToolProblem>, now: Timestamp) -> ToolProblem {
        let Self { reporter, error, commit, is_certain, deadline } = *self;
        // An outage can give each attempt another reason. A pause is no part of it.
        let is_paused = error.state == ProblemState::Paused;
        let same = before
            .filter(|before| before.commit.as_ref() == commit && (before.state == ProblemState::Paused) == is_paused);
        let since = same.map_or(now, |before| before.since.min(now));
        let is_older =
            matches!(error.scope, ErrorScope::Latest { since: Some(began) } if since > after(began, HEAD_START));
        let is_confirmed = now >= after(since, if is_certain && !is_older { CONFIRMATION } else { FETCH_TIME });
        let state = match error.state {
            ProblemState::Paused => ProblemState::Paused,
            ProblemState::Failed if is_confirmed => ProblemState::Failed,
            ProblemState::Failed | ProblemState::Retrying | ProblemState::Overdue => retrying(since, deadline, now),
        };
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
    if !is_retried {
        return None;
    }
    let since = match before.state {
        ProblemState::Paused => return None,
        ProblemState::Retrying | ProblemState::Overdue => before.since,
        // The tool had given up, so somebody has asked for this attempt.
        ProblemState::Failed => seen.now,
    };
    let deadline = retry_deadline(seen.live.unwrap_or(seen.manifest));
    Some(ToolProblem { state: retrying(since, deadline, seen.now), since, ..before.clone() })
}

fn retrying(since: Timestamp, deadline: SignedDuration, now: Timestamp) -> ProblemState {
    if now >= after(since, deadline) { ProblemState::Overdue } else { ProblemState::Retrying }
}
