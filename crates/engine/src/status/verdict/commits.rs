//! The verdict on each commit: that of the release in which the tool has deployed it.

use super::{ReleaseVerdict, VerdictCause};
use crate::input::context::AgentContext;
use crate::state::delivery::{ChangeState, TrackedChange};
use crate::state::followed::DeployRecord;
use crate::state::recorded::RolloutState;
use crate::state::releases::{Release, ReleaseOutcome};
use crate::status::details::{CommitDetails, CommitProgress, ReleaseDetails};
use crate::status::{delivery, release_check};
use serin_api::deploy_tool::DeployTool;
use serin_api::names::REVISION_ANNOTATION;
use serin_api::workload::referenced_kind;
use serin_base::ids::CommitSha;

const WITHDRAWN: &str = "rolled back before its verdict, by your tool or by a revert";

/// The length of each list in the status.
const MAX_LISTED: usize = 100;

impl ReleaseDetails {
    /// The verdict on one of its commits.
    pub fn verdict_on(&self, commit: &CommitDetails) -> ReleaseVerdict {
        match (&commit.progress, &self.refusal) {
            (CommitProgress::Deployed, _) => self.verdict.clone(),
            (CommitProgress::Pending { message }, _) => ReleaseVerdict::new(VerdictCause::NotDeployed, message),
            (CommitProgress::Failed { message }, _) => ReleaseVerdict::new(VerdictCause::CommitFailed, message),
            (CommitProgress::Replaced, _) => ReleaseVerdict::new(VerdictCause::Replaced, "replaced by another release"),
            // The next step of a pipeline can depend on the manifest.
            (CommitProgress::Released | CommitProgress::Unknown, Some(why)) => {
                ReleaseVerdict::new(VerdictCause::ManifestRefused, why)
            }
            (CommitProgress::Released, None) => ReleaseVerdict::succeeded(),
            (CommitProgress::Unknown, None) => self.unknown("cannot tell which release has the commit"),
        }
    }

    /// The lists have all releases after this commit.
    pub fn oldest_commit(&self) -> Option<&CommitSha> {
        let is_placed = |entry: &&CommitDetails| entry.progress != CommitProgress::Unknown;
        let of_paths = self.commits.iter().rfind(is_placed).filter(|_| self.other_commits.len() < MAX_LISTED);
        of_paths.or(self.other_commits.last()).map(|entry| &entry.commit)
    }

    /// Whether a listed commit has made the live version.
    pub fn has_deployed_commit(&self) -> bool {
        self.commits.iter().chain(&self.other_commits).any(|entry| entry.progress == CommitProgress::Deployed)
    }

    /// The verdict on a commit that Serin cannot place, and what to do about that.
    pub fn unknown(&self, why: &str) -> ReleaseVerdict {
        ReleaseVerdict {
            next: Vec::from_iter(self.without_revision.clone()),
            ..ReleaseVerdict::new(VerdictCause::Unknown, why)
        }
    }
}

/// See [`ReleaseDetails::without_revision`].
pub(super) fn without_revision(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    let record = state
        .followed
        .as_deref()
        .filter(|record| !record.can_confirm_commits() || DeployKind::of(agent) == DeployKind::Silent)?;
    let why = record.changes.unconfirmed.as_deref().unwrap_or("your tool reports no revision");
    Some(format!(
        "{why}; after each deployment, let your pipeline run `kubectl annotate {} {} -n {} --overwrite \
         {REVISION_ANNOTATION}=$(git rev-parse HEAD)`",
        referenced_kind(&agent.world.agent).kind.to_lowercase(),
        agent.key.name,
        agent.key.namespace
    ))
}

/// The commits to `revertPaths`, newest first.
pub(super) fn of_revert_paths(agent: &AgentContext<'_>, state: &RolloutState) -> Vec<CommitDetails> {
    let Some(record) = state.followed.as_deref() else { return Vec::new() };
    let details = |change: TrackedChange| CommitDetails {
        progress: with_problems(agent, state, record, &change),
        commit: change.commit,
    };
    with_older(record.change_log(), state, |release| &release.commits).map(details).collect()
}

/// The other revisions, newest first.
pub(super) fn of_other_files(agent: &AgentContext<'_>, state: &RolloutState) -> Vec<CommitDetails> {
    let Some(record) = state.followed.as_deref() else { return Vec::new() };
    let details = |change: TrackedChange| CommitDetails {
        progress: of_release(agent, state, record, &change),
        commit: change.commit,
    };
    let all = with_older(record.delivery.other_commits.clone(), state, |release| &release.other_commits);
    // A commit that Serin has not fetched has no verdict yet.
    all.filter(|other| other.state != ChangeState::Pushed).map(details).collect()
}

/// The `recent` commits, and then those that only the releases still have.
fn with_older(
    mut recent: Vec<TrackedChange>,
    state: &RolloutState,
    commits_of: fn(&Release) -> &Vec<CommitSha>,
) -> impl Iterator<Item = TrackedChange> {
    for (age, release) in state.releases.iter().rev().enumerate() {
        let state = if age == 0 { ChangeState::Deployed } else { ChangeState::Past };
        for commit in commits_of(release) {
            if recent.iter().all(|change| change.commit != *commit) {
                recent.push(TrackedChange { commit: commit.clone(), state: state.clone() });
            }
        }
    }
    recent.into_iter().take(MAX_LISTED)
}

/// An error of the tool, or a failed check, overrules the release of a commit.
fn with_problems(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    record: &DeployRecord,
    change: &TrackedChange,
) -> CommitProgress {
    // A rejection also fails the tool's hook, and says more.
    if state.release_of(&change.commit).is_none_or(|release| release.outcome != ReleaseOutcome::Rejected)
        && let Some(problem) = record.problem_of(&change.commit)
    {
        let message = with_pod_problem(agent, state, delivery::describe(agent, state, problem));
        if problem.state.fails_commit() {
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
    let commit = &change.commit;
    if change.is_undeployed() && !record.is_deployed(commit) {
        // The return of stable's version shows a revert, even without a revision.
        let may_show = match DeployKind::of(agent) {
            DeployKind::Controller => true,
            DeployKind::Annotating => record.can_confirm_commits(),
            DeployKind::Silent => false,
        };
        if !may_show && !record.is_reverted() {
            return CommitProgress::Unknown;
        }
        let mut message = record.awaited_evidence(commit);
        if DeployKind::of(agent) == DeployKind::Annotating && !record.is_reverted() {
            message = format!("{message}; if it is deployed, update the annotation {REVISION_ANNOTATION}");
        }
        return CommitProgress::Pending { message: with_pod_problem(agent, state, message) };
    }
    // A partial release hides the verdict on the recorded version.
    let is_live = change.is_undeployed() || change.state == ChangeState::Deployed && record.delivery.partial.is_none();
    let release = state.release_of(commit);
    match release.map(|release| (release, release.outcome)) {
        _ if change.state == ChangeState::Replaced => CommitProgress::Replaced,
        // It may have been live before that release.
        Some((release, outcome))
            if release.unconfirmed.contains(commit) && !outcome.went_live() && !outcome.is_open() =>
        {
            CommitProgress::Unknown
        }
        // The log has no verdict on a Deployment that Serin refuses, but the live release has.
        _ if is_live => CommitProgress::Deployed,
        Some((_, ReleaseOutcome::Promoted | ReleaseOutcome::Restored | ReleaseOutcome::Applied)) => {
            CommitProgress::Released
        }
        Some((release, ReleaseOutcome::Rejected)) => {
            CommitProgress::Failed { message: failure_of(commit, release, state) }
        }
        Some((_, ReleaseOutcome::Withdrawn)) => CommitProgress::Failed { message: WITHDRAWN.to_owned() },
        Some((_, ReleaseOutcome::Replaced)) => CommitProgress::Replaced,
        Some((_, ReleaseOutcome::InProgress | ReleaseOutcome::Held)) => {
            let is_partial = change.state == ChangeState::Deployed;
            let message = if is_partial {
                "no verdict yet; a later release is partly applied"
            } else {
                "waiting for its rollout to end"
            };
            CommitProgress::Pending { message: message.to_owned() }
        }
        None => CommitProgress::Unknown,
    }
}

/// How the workload gets its commits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DeployKind {
    /// Argo CD and Flux deploy a commit some minutes after its push.
    Controller,
    Annotating,
    /// Plain Helm. The label of its chart confirms only the commits that change it.
    Silent,
}

impl DeployKind {
    fn of(agent: &AgentContext<'_>) -> Self {
        let Some(workload) = agent.world.other_tool.as_ref().and_then(|objects| objects.deployment.as_deref()) else {
            return Self::Annotating;
        };
        if matches!(DeployTool::of(workload), Some(DeployTool::Flux(_))) || DeployTool::is_argo_cd(workload) {
            Self::Controller
        } else if workload.annotation(REVISION_ANNOTATION).is_some() {
            Self::Annotating
        } else {
            Self::Silent
        }
    }
}

/// Each commit that the tool has deployed with a release shares its verdict.
fn failure_of(commit: &CommitSha, release: &Release, state: &RolloutState) -> String {
    let summary = state.rejection(&release.digest).map_or_else(|| release.cause.clone(), |rejected| rejected.summary());
    match &release.commit {
        Some(cause) if cause.hash != *commit => format!("counted as a part of a failed release: {summary}"),
        Some(_) | None => summary,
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
    use crate::status::verdict::VerdictState;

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
