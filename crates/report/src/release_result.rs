//! Finds the verdict on one release of a followed Deployment, for `serin wait --in-cluster`.

use super::health::known;
use super::status::AgentCondition;
use super::wait::{ChangeResult, WaitContext};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::names::RETRY_ANNOTATION;
use serin_api::switches::is_suspended;
use serin_api::workload::{RolloutMode, checks_release, pod_source, referenced_kind};
use serin_base::object::{Object, items};
use serin_engine::input::deployed::ReleaseId;
use serin_engine::status::details::{CommitDetails, CommitProgress, ReleaseDetails, StatusDetails};
use serin_engine::status::verdict::{ReleaseVerdict, VerdictCause, VerdictState};

pub const UNOBSERVED: &str = "waiting for Serin to observe this release";

pub enum AwaitedRelease {
    /// What the Deployment had at the start.
    Live(ReleaseId),
    /// The release with this commit to `revertPaths`. The hash can be abbreviated.
    Commit(String),
}

pub struct ReleaseWait {
    awaited: AwaitedRelease,
    /// Whether Serin has begun to judge it during this wait.
    has_seen_rollout: bool,
    /// Why it has failed, while its revert is not in git yet.
    failure: Option<String>,
}

impl ReleaseWait {
    pub fn new(awaited: AwaitedRelease) -> Self {
        Self { awaited, has_seen_rollout: false, failure: None }
    }

    pub fn switch_to(&mut self, release: ReleaseId) {
        self.awaited = AwaitedRelease::Live(release);
    }

    /// Where the release stands, if the Deployment has the release `now`.
    pub fn result(&mut self, now: Option<&ReleaseId>, agent: Option<&Object>) -> ChangeResult {
        self.progress(now, agent).with_reconcile_failure(&agent.map(AgentCondition::all_of).unwrap_or_default())
    }

    fn progress(&mut self, now: Option<&ReleaseId>, agent: Option<&Object>) -> ChangeResult {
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
        if let Some(result) = without_source(agent) {
            return result;
        }
        let release = StatusDetails::read(agent).release;
        let verdict = match (self.verdict_on_commit(agent, release.as_ref(), now), now) {
            (Some(verdict), _) => verdict,
            (None, Some(now)) => live_verdict(agent, release.as_ref(), now),
            (None, None) => return ChangeResult::NotApplied(not_found()),
        };
        self.result_of(&verdict, agent)
    }

    /// Whether the status of an `agent` lacks the awaited commit.
    pub fn is_commit_unknown(&self, agent: &Object) -> bool {
        let AwaitedRelease::Commit(hash) = &self.awaited else { return false };
        StatusDetails::read(agent).release.is_none_or(|release| release.find(hash).is_none())
    }

    /// `None`: the verdict on the live release decides.
    fn verdict_on_commit(
        &self,
        agent: &Object,
        release: Option<&ReleaseDetails>,
        now: Option<&ReleaseId>,
    ) -> Option<ReleaseVerdict> {
        let AwaitedRelease::Commit(hash) = &self.awaited else { return None };
        let Some((release, commit)) = release.and_then(|release| Some((release, release.find(hash)?))) else {
            let message = if is_suspended(agent) {
                "the agent is suspended".to_owned()
            } else {
                format!("waiting for Serin to find {hash:.7} among the commits to `revertPaths`")
            };
            return Some(ReleaseVerdict::new(VerdictCause::NotObserved, message));
        };
        if commit.progress == CommitProgress::Deployed {
            return None;
        }
        let verdict = release.verdict_on(commit);
        // The tool may just have deployed the commit again.
        let is_outdated = release.is_settling || now.is_some_and(|now| now.to_string() != release.id);
        let is_newest = release.commits.first() == Some(commit) || release.other_commits.first() == Some(commit);
        if verdict.state.is_failure() && is_outdated && is_newest {
            return Some(ReleaseVerdict::new(VerdictCause::NotObserved, UNOBSERVED));
        }
        Some(verdict)
    }

    fn result_of(&mut self, verdict: &ReleaseVerdict, agent: &Object) -> ChangeResult {
        let conditions = AgentCondition::all_of(agent);
        let rollout = conditions.iter().find(|condition| {
            known(&condition.kind) == Some(ConditionType::RolloutActive) && condition.status == "True"
        });
        match verdict.state {
            VerdictState::Reverting => self.failure = Some(verdict.text()),
            VerdictState::Pending if verdict.cause != VerdictCause::NotObserved => {
                self.has_seen_rollout |= rollout.is_some_and(|it| known(&it.reason) != Some(Reason::RollingBack));
            }
            _ => {}
        }
        let is_tested = self.has_seen_rollout || tests_each_release(agent);
        let seen = WaitContext {
            mode: RolloutMode::of(agent),
            rollout: rollout.map(|rollout| rollout.message.as_str()),
            untested: (!is_tested).then_some("nothing was tested by a rollout during this wait"),
        };
        ChangeResult::of(verdict, &seen)
    }
}

/// The verdict on the release that the workload has `now`. The status may be about another.
fn live_verdict(agent: &Object, release: Option<&ReleaseDetails>, now: &ReleaseId) -> ReleaseVerdict {
    if let Some(release) = release {
        let is_current = release.id == now.to_string();
        return if is_current {
            release.verdict.clone()
        } else {
            ReleaseVerdict::new(VerdictCause::NotObserved, UNOBSERVED)
        };
    }
    // An agent with an invalid spec is not evaluated, so it has no verdict.
    let is_refusal = |condition: &AgentCondition| {
        matches!(
            known(&condition.reason),
            Some(Reason::ManifestInvalid | Reason::ManifestRefused | Reason::InvalidSpec)
        )
    };
    match AgentCondition::all_of(agent).into_iter().find(is_refusal) {
        Some(refusal) => {
            ReleaseVerdict::new(VerdictCause::ManifestRefused, format!("not applied: {}", refusal.message))
        }
        None => ReleaseVerdict::new(VerdictCause::NotObserved, "waiting for Serin to observe the agent"),
    }
}

/// The recent commits to the `revertPaths` of a live `agent`, newest first.
pub fn recent_commits(agent: &Object) -> Vec<CommitDetails> {
    StatusDetails::read(agent).release.map(|release| release.commits).unwrap_or_default()
}

/// Whether the live release of an `agent` is known to have the commit with this `hash`.
pub fn is_deployed(agent: &Object, hash: &str) -> bool {
    let release = StatusDetails::read(agent).release;
    release.is_some_and(|release| release.find(hash).is_some_and(|it| it.progress == CommitProgress::Deployed))
}

/// Whether the only known commit is older than the `agent`, and is not confirmed.
pub fn has_only_unconfirmed_commit(agent: &Object) -> bool {
    matches!(recent_commits(agent)[..], [CommitDetails { progress: CommitProgress::Pending { .. }, .. }])
}

/// Whether the status of an `agent` is older than its last retry. An annotation does not change
/// the generation, so `observedGeneration` cannot tell.
fn has_unobserved_retry(agent: &Object) -> bool {
    let Some(retry) = agent.annotation(RETRY_ANNOTATION) else { return false };
    StatusDetails::read(agent).release.is_some_and(|release| release.retry.as_deref() != Some(retry))
}

/// Says that the live release of an `agent` may lack the last commit, or that this commit has
/// failed in another release.
pub fn last_commit_note(agent: &Object) -> Option<String> {
    // A single commit is older than the agent, and plain Helm never confirms it.
    let [CommitDetails { commit, progress }, _, ..] = &recent_commits(agent)[..] else { return None };
    let commit = commit.short();
    // The verdict on the live release then names the commit itself.
    let release = StatusDetails::read(agent).release?;
    let has_failed_check = release.verdict.cause == VerdictCause::CheckFailed;
    // Its release has had another commit too, and a later one has followed.
    let is_outdated = release.other_commits.iter().skip(1).any(|other| other.progress == *progress);
    match progress {
        CommitProgress::Pending { message } => Some(format!(
            "commit {commit} may not be deployed ({message}); to wait for its verdict, add --commit {commit}"
        )),
        CommitProgress::Failed { message } if !has_failed_check && !is_outdated => {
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

/// Whether an `agent` has the release check, and an analysis to take its tests from.
pub(crate) fn tests_each_release(agent: &Object) -> bool {
    let rollout = &agent.spec()["rollout"];
    let has_step = items(&rollout["steps"]).any(|step| step["analysis"].is_object());
    checks_release(agent) && (has_step || items(&rollout["backgroundAnalysis"]).next().is_some())
}
