//! Finds the verdict on one release of a followed Deployment, for `serin wait --in-cluster`.

use super::commit_lookup::CommitLookup;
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

pub const CHANGES_NO_PODS: &str = "is deployed, and changes no pods of an agent";

pub enum AwaitedRelease {
    /// What the Deployment had at the start.
    Live(ReleaseId),
    /// The release of the first of these commits that changes the agent.
    Commit(Vec<CommitLookup>),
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

    pub fn lookups(&mut self) -> &mut [CommitLookup] {
        match &mut self.awaited {
            AwaitedRelease::Live(_) => &mut [],
            AwaitedRelease::Commit(lookups) => lookups,
        }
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
        let release = StatusDetails::read(agent).release;
        // The commit may be about to create the Deployment.
        let is_listed =
            |it: &CommitLookup| release.as_ref().is_some_and(|known| known.find(it.commit.as_str()).is_some());
        if now.is_none() && !self.lookups().iter().all(is_listed) {
            return ChangeResult::Pending(format!("{}; waiting for your tool to create it", not_found()));
        }
        if has_unobserved_retry(agent) {
            return ChangeResult::Pending("waiting for Serin to start the retry".to_owned());
        }
        if let Some(result) = without_source(agent) {
            return result;
        }
        let Some(now) = now else { return ChangeResult::NotApplied(not_found()) };
        let verdict = match (&mut self.awaited, &release) {
            (AwaitedRelease::Commit(lookups), Some(release)) => verdict_on_commit(lookups, agent, release, now),
            _ => Some(live_verdict(agent, release.as_ref(), now)),
        };
        verdict.map_or_else(|| ChangeResult::Live(CHANGES_NO_PODS.to_owned()), |it| self.result_of(&it, agent))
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

fn verdict_on_commit(
    lookups: &mut [CommitLookup],
    agent: &Object,
    release: &ReleaseDetails,
    now: &ReleaseId,
) -> Option<ReleaseVerdict> {
    let is_outdated = release.is_settling || now.to_string() != release.id;
    let verdict = if is_outdated {
        // The tool may just have deployed the commit, or have deployed it again.
        let verdict = lookups.first()?.clone().verdict(release);
        let holds = |it: &ReleaseVerdict| matches!(it.cause, VerdictCause::Succeeded | VerdictCause::ManifestRefused);
        verdict.filter(holds).unwrap_or_else(|| ReleaseVerdict::new(VerdictCause::NotObserved, UNOBSERVED))
    } else {
        lookups.iter_mut().find_map(|lookup| lookup.verdict(release))?
    };
    if verdict.cause == VerdictCause::NotObserved && is_suspended(agent) {
        return Some(ReleaseVerdict::new(VerdictCause::NotObserved, "the agent is suspended"));
    }
    Some(verdict)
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

/// Whether the only known commit is older than the `agent`, and is not confirmed.
pub fn has_only_unconfirmed_commit(agent: &Object) -> bool {
    matches!(recent_commits(agent)[..], [CommitDetails { progress: CommitProgress::Unknown, .. }])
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
        CommitProgress::Unknown => {
            Some(format!("commit {commit} may not be deployed, because your tool reports no revision"))
        }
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
