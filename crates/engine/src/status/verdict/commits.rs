//! The verdict on each recent commit: that of the release in which the tool has deployed it.

use super::{ReleaseVerdict, VerdictCause, VerdictState};
use crate::input::context::AgentContext;
use crate::state::candidates::RejectedCandidate;
use crate::state::delivery::{ChangeState, TrackedChange};
use crate::state::followed::DeployRecord;
use crate::state::recorded::RolloutState;
use crate::status::details::{CommitDetails, CommitProgress, ReleaseDetails, RevertState};
use crate::status::{delivery, release_check};
use serin_api::deploy_tool::ProblemState;

const WITHDRAWN: &str = "rolled back before its verdict, by your tool or by a revert";

impl ReleaseDetails {
    /// The verdict on one of its commits.
    pub fn verdict_on(&self, commit: &CommitDetails) -> ReleaseVerdict {
        match (&commit.progress, &self.refusal) {
            (CommitProgress::Deployed, _) => self.verdict.clone(),
            (CommitProgress::Pending { message }, _) => ReleaseVerdict::new(VerdictCause::NotDeployed, message),
            (CommitProgress::Failed { message }, _) => ReleaseVerdict::new(VerdictCause::CommitFailed, message),
            (CommitProgress::Replaced, _) => ReleaseVerdict::new(VerdictCause::Replaced, "replaced by another release"),
            // The next step of a pipeline can depend on the manifest.
            (CommitProgress::Released, Some(why)) => ReleaseVerdict::new(VerdictCause::ManifestRefused, why),
            (CommitProgress::Released, None) => {
                ReleaseVerdict::new(VerdictCause::Succeeded, "was live; another release has followed")
            }
        }
    }
}

/// The recent commits to `revertPaths`, newest first. `live` is the verdict on the live release.
pub(super) fn of_revert_paths(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    revert: Option<&RevertState>,
    live: &ReleaseVerdict,
) -> Vec<CommitDetails> {
    let Some(record) = state.followed.as_deref() else { return Vec::new() };
    let suspects = match revert {
        Some(RevertState::Blocked { commits, .. }) if live.state == VerdictState::Failed => &commits[..],
        Some(_) | None => &[],
    };
    let details = |change: TrackedChange| {
        // No report of the tool will follow, so a wait for one would never end.
        let progress = if change.is_undeployed() && suspects.contains(&change.commit) {
            CommitProgress::Failed {
                message: format!("a release that may have this commit has failed: {}", live.text()),
            }
        } else {
            with_problems(agent, state, record, &change)
        };
        CommitDetails { progress, commit: change.commit }
    };
    record.change_log().into_iter().map(details).collect()
}

/// The other commits with which a recent version has come, newest first.
pub(super) fn of_other_files(agent: &AgentContext<'_>, state: &RolloutState) -> Vec<CommitDetails> {
    let Some(record) = state.followed.as_deref() else { return Vec::new() };
    let details = |change: &TrackedChange| CommitDetails {
        progress: of_release(agent, state, record, change),
        commit: change.commit.clone(),
    };
    // A commit that Serin has not fetched has no verdict yet.
    let known = record.delivery.other_commits.iter().filter(|other| other.state != ChangeState::Pushed);
    known.map(details).collect()
}

/// An error of the tool, or a failed check, overrules the release of a commit.
fn with_problems(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    record: &DeployRecord,
    change: &TrackedChange,
) -> CommitProgress {
    // A rejection also fails the tool's hook, and says more.
    if rejection_of(change, state, record).is_none()
        && let Some(problem) = record.problem_of(&change.commit)
    {
        let message = with_pod_problem(agent, state, delivery::describe(state, problem));
        if problem.state == ProblemState::Failed {
            return CommitProgress::Failed { message };
        } else if change.state != ChangeState::Deployed {
            return CommitProgress::Pending { message };
        }
    }
    match state.release_check().filter(|check| check.evidence.suspects.contains(&change.commit)) {
        Some(check) => CommitProgress::Failed { message: release_check::of_suspect(agent, check) },
        None => of_release(agent, state, record, change),
    }
}

fn of_release(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    record: &DeployRecord,
    change: &TrackedChange,
) -> CommitProgress {
    let rejection = rejection_of(change, state, record);
    match change.state {
        ChangeState::Pushed | ChangeState::Overwritten { .. } if !record.is_deployed(&change.commit) => {
            CommitProgress::Pending { message: with_pod_problem(agent, state, record.awaited_evidence(&change.commit)) }
        }
        // A partial release hides the verdict on the recorded version.
        ChangeState::Deployed if record.delivery.partial.is_some() => match rejection {
            Some(rejection) => CommitProgress::Failed { message: rejection.summary() },
            None if state.is_stable_deployed(&agent.key.namespace) => CommitProgress::Released,
            None => CommitProgress::Pending { message: "no verdict yet; a later release is partly applied".to_owned() },
        },
        // The log has no verdict on a Deployment that Serin refuses, but the live release has.
        ChangeState::Pushed | ChangeState::Overwritten { .. } | ChangeState::Deployed => CommitProgress::Deployed,
        ChangeState::Released if record.is_being_promoted(&change.commit) => {
            CommitProgress::Pending { message: "waiting for its promotion to end".to_owned() }
        }
        ChangeState::Released => CommitProgress::Released,
        ChangeState::Replaced => CommitProgress::Replaced,
        ChangeState::RolledBack { .. } => {
            CommitProgress::Failed { message: rejection.map_or(WITHDRAWN.to_owned(), |it| failure_of(change, it)) }
        }
    }
}

/// A commit shares the verdict of a later one, unless it is known to have been deployed before.
fn failure_of(change: &TrackedChange, rejection: &RejectedCandidate) -> String {
    let summary = rejection.summary();
    match &rejection.candidate.commit {
        Some(cause) if cause.hash != change.commit => format!("counted as a part of a failed release: {summary}"),
        Some(_) | None => summary,
    }
}

fn rejection_of<'a>(
    change: &TrackedChange,
    state: &'a RolloutState,
    record: &DeployRecord,
) -> Option<&'a RejectedCandidate> {
    match &change.state {
        ChangeState::RolledBack { version } => state.rejection(version),
        ChangeState::Deployed => state.rejection(record.digest()?),
        ChangeState::Pushed | ChangeState::Overwritten { .. } | ChangeState::Released | ChangeState::Replaced => None,
    }
}

/// The tool may wait or fail only because of these pods.
fn with_pod_problem(agent: &AgentContext<'_>, state: &RolloutState, message: String) -> String {
    match release_check::pod_problem(agent, state) {
        Some(why) => format!("{message}; {why}"),
        None => message,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_commit_has_the_verdict_of_its_release_but_never_passes_a_refusal() {
        let live = ReleaseVerdict::new(VerdictCause::FailedEarlier, "");
        for (progress, refusal, expected) in [
            ("Pending", None, VerdictState::Pending),
            // The commit may correct a refused Deployment.
            ("Pending", Some("refused"), VerdictState::Pending),
            ("Deployed", None, VerdictState::Failed),
            ("Failed", None, VerdictState::Failed),
            ("Replaced", None, VerdictState::Replaced),
            ("Released", None, VerdictState::WasLive),
            ("Released", Some("refused"), VerdictState::NotApplied),
        ] {
            let commit = json!({"commit": "a", "state": progress, "message": ""});
            let release = json!({"id": "1", "message": "", "verdict": live, "refusal": refusal, "commits": [commit]});
            let release: ReleaseDetails = serde_json::from_value(release).unwrap();
            assert_eq!(release.verdict_on(&release.commits[0]).state, expected, "{progress} {refusal:?}");
        }
    }
}
