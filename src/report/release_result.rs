//! What has become of one release of a followed Deployment, for `serin wait --in-cluster`.

use super::commit_result::ChangeResult;
use super::health::known;
use super::old_messages::revert_state;
use super::status::AgentCondition;
use crate::api::conditions::{ConditionType, Reason};
use crate::api::names::RETRY_ANNOTATION;
use crate::api::switches::is_suspended;
use crate::api::workload::{checks_release, is_in_place, pod_source, referenced_kind};
use crate::object::Object;
use crate::rollout::input::deployed::ReleaseId;
use crate::rollout::status::details::{CommitDetails, CommitProgress, StatusDetails};
use crate::rollout::status::released::message_about;

pub(crate) enum AwaitedRelease {
    /// What the Deployment had at the start.
    Live(ReleaseId),
    /// The release with this commit to `revertPaths`. The hash can be abbreviated.
    Commit(String),
}

pub(crate) struct ReleaseWait {
    awaited: AwaitedRelease,
    /// Whether Serin has begun to judge it during this wait.
    has_seen_rollout: bool,
    /// Why it has failed, while its revert is not in git yet.
    failure: Option<String>,
}

impl ReleaseWait {
    pub(crate) fn new(awaited: AwaitedRelease) -> Self {
        Self { awaited, has_seen_rollout: false, failure: None }
    }

    pub(crate) fn switch_to(&mut self, release: ReleaseId) {
        self.awaited = AwaitedRelease::Live(release);
    }

    /// Where the release stands, if the Deployment has the release `now`.
    pub(crate) fn result(&mut self, now: Option<&ReleaseId>, agent: Option<&Object>) -> ChangeResult {
        if let AwaitedRelease::Live(awaited) = &self.awaited
            && !now.is_some_and(|now| now.has_version_of(awaited))
        {
            return self.failure.clone().map_or(ChangeResult::Replaced, ChangeResult::Failed);
        }
        let Some(agent) = agent else {
            return ChangeResult::Pending("waiting for Serin to create the agent".to_owned());
        };
        let not_found = || format!("followed {} not found", referenced_kind(agent).kind);
        // The commit may be about to create the Deployment.
        if now.is_none() && self.is_commit_unknown(agent) {
            return ChangeResult::Pending(format!("{}; waiting for your tool to create it", not_found()));
        }
        if has_unobserved_retry(agent) {
            return ChangeResult::Pending("waiting for Serin to start the retry".to_owned());
        }
        if let Some(result) = without_source(agent).or_else(|| self.result_of_commit(agent)) {
            return result;
        }
        match now {
            Some(now) => self.verdict(now, agent),
            None => ChangeResult::NotApplied(not_found()),
        }
    }

    /// Whether the status of an `agent` lacks the awaited commit.
    pub(crate) fn is_commit_unknown(&self, agent: &Object) -> bool {
        matches!(&self.awaited, AwaitedRelease::Commit(hash) if progress_of(agent, hash).is_none())
    }

    /// `None`: the verdict on the live release decides.
    fn result_of_commit(&self, agent: &Object) -> Option<ChangeResult> {
        let AwaitedRelease::Commit(hash) = &self.awaited else { return None };
        Some(match progress_of(agent, hash) {
            None if is_suspended(agent) => ChangeResult::Pending("the agent is suspended".to_owned()),
            None => {
                ChangeResult::Pending(format!("waiting for Serin to find {hash:.7} among the commits to `revertPaths`"))
            }
            Some(CommitProgress::Deployed) => return None,
            Some(CommitProgress::Pending { message }) => ChangeResult::Pending(message),
            Some(CommitProgress::Failed { message }) => ChangeResult::Failed(message),
            Some(CommitProgress::Replaced) => ChangeResult::Replaced,
            Some(CommitProgress::Released) => {
                ChangeResult::WasLive("was live; another release has followed".to_owned())
            }
        })
    }

    fn verdict(&mut self, now: &ReleaseId, agent: &Object) -> ChangeResult {
        let details = StatusDetails::read(agent);
        let conditions = AgentCondition::all_of(agent);
        let find = |kind: ConditionType| conditions.iter().find(|condition| known(&condition.kind) == Some(kind));
        let Some(released) = find(ConditionType::Released) else {
            if conditions.is_empty() {
                return ChangeResult::Pending("waiting for Serin to observe the agent".to_owned());
            }
            return ChangeResult::Pending("waiting for the condition Released, which needs Serin 0.5.0".to_owned());
        };
        let Some(message) = message_about(agent, now) else {
            return ChangeResult::Pending("waiting for Serin to observe this release".to_owned());
        };
        let rollout = find(ConditionType::RolloutActive);
        match known(&released.reason) {
            Some(Reason::Stable) => match find(ConditionType::Reconciling) {
                Some(reconciling) => ChangeResult::Pending(reconciling.message.clone()),
                None => self.result_of_stable(agent, &message, &conditions),
            },
            // If the tool rolled back before the revert, git would keep the failed version.
            Some(Reason::Reverting) => {
                self.failure = Some(message);
                let action = if is_in_place(agent) { "prepare its revert" } else { "revert it" };
                ChangeResult::Pending(format!("the release has failed; waiting for Serin to {action}"))
            }
            Some(Reason::DeployFailed) => ChangeResult::NotApplied(message),
            Some(Reason::Refused) if details.release.as_ref().is_some_and(|release| release.is_replaced) => {
                ChangeResult::Replaced
            }
            Some(Reason::Rejected | Reason::Refused) => {
                let revert = revert_state(&details, rollout.map_or("", |rollout| &rollout.message));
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
    fn result_of_stable(&self, agent: &Object, message: &str, conditions: &[AgentCondition]) -> ChangeResult {
        let mut text = format!("live: {message}");
        if !self.has_seen_rollout && !checks_release(agent) {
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

/// The recent commits to the `revertPaths` of a live `agent`, newest first.
pub(crate) fn recent_commits(agent: &Object) -> Vec<CommitDetails> {
    StatusDetails::read(agent).release.map(|release| release.commits).unwrap_or_default()
}

fn progress_of(agent: &Object, hash: &str) -> Option<CommitProgress> {
    recent_commits(agent).into_iter().find(|known| known.commit.as_str().starts_with(hash)).map(|known| known.progress)
}

/// Whether the status of an `agent` is older than its last retry. An annotation does not change
/// the generation, so `observedGeneration` cannot tell.
fn has_unobserved_retry(agent: &Object) -> bool {
    let Some(retry) = agent.annotation(RETRY_ANNOTATION) else { return false };
    StatusDetails::read(agent).release.is_some_and(|release| release.retry.as_deref() != Some(retry))
}

/// Says that the live release of an `agent` may lack the last commit, or that this commit has a
/// failure which the `verdict` does not show.
pub(crate) fn last_commit_note(agent: &Object, verdict: &str) -> Option<String> {
    // A single commit is older than the agent, and plain Helm never confirms it.
    let [CommitDetails { commit, progress }, _, ..] = &recent_commits(agent)[..] else { return None };
    let commit = commit.short();
    match progress {
        CommitProgress::Pending { message } => Some(format!(
            "commit {commit} may not be deployed ({message}); to wait for its verdict, add --commit {commit}"
        )),
        CommitProgress::Failed { message } if !verdict.contains(message) => {
            Some(format!("the last commit, {commit}, has failed: {message}"))
        }
        _ => None,
    }
}

/// Serin adds the pod template only to an agent that it reads from git.
fn without_source(agent: &Object) -> Option<ChangeResult> {
    let why = "the agent is in no source of Serin, so it gets no pods; move its manifest to Serin's directory in git";
    pod_source(agent).template().is_none().then(|| ChangeResult::not_applied(why))
}
