//! What the status says about the revert of a rejected version.

use super::details::RevertState;
use super::report::{is_in_review, joined, not_pushed};
use crate::input::context::AgentContext;
use crate::input::deployed::VersionOrigin;
use crate::input::git::{AgentOrigin, DecisionProgress, FailureSource, GitView};
use crate::rules::decision::rollback;
use crate::rules::on_edit;
use crate::rules::outcome::Transition;
use crate::rules::waiting::WaitReason;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::candidates::RejectedCandidate;
use crate::state::recorded::RolloutState;
use serin_api::workload::{referenced_kind, revert_paths};
use serin_base::object::Object;
use serin_manifest::decision::{Decision, Outcome};

/// The message has these words until the revert of a rejected edit is in git, or has failed.
pub const REVERTING: &str = "Serin is reverting it";

/// The same for a followed Deployment, while Serin does not know that it will commit anything.
pub(crate) const SEARCHING: &str = "Serin is looking for a commit to revert";

/// How a message about the rejected version of a followed Deployment begins. Git may not have it.
pub const DEPLOYMENT_HAS: &str = "the Deployment has the rejected version";

/// Where the revert stands. `decision` is the one that is due.
pub(super) fn state(agent: &AgentContext<'_>, next: &Transition, decision: Option<&Decision>) -> RevertState {
    let in_progress = || reverting(agent, next).map(|message| RevertState::InProgress { message });
    let blocked = |message| {
        let commits = match &agent.world.telling.failure_source {
            FailureSource::Commits(commits) => commits.clone(),
            FailureSource::Unknown | FailureSource::OutsideGit => Vec::new(),
        };
        RevertState::Blocked { message, commits }
    };
    let state = match &next.state.active {
        Some(ActiveRollout { phase: Phase::RollingBack { .. }, id, .. }) => {
            let obstacle = not_pushed(agent, "rollback", Some(id)).or_else(|| not_reverting(agent, next));
            obstacle.map(blocked).or_else(in_progress)
        }
        Some(_) => None,
        None => {
            // A rollback is not due while the state changes, but `serin wait` reads each status.
            let rollback = rollback(agent, &next.state);
            match decision.or(rollback.as_ref()) {
                Some(decision) if agent.world.origin.will_push(decision.rollout.as_ref()) => in_progress(),
                decision => obstacle_at_rest(agent, next, decision).map(blocked),
            }
        }
    };
    state.unwrap_or(RevertState::NotNeeded)
}

/// Why the revert is not in git after its rollout has ended, and what a person can do.
fn obstacle_at_rest(agent: &AgentContext<'_>, next: &Transition, decision: Option<&Decision>) -> Option<String> {
    let rollback =
        decision.filter(|decision| matches!(decision.outcome, Outcome::RolledBack(_) | Outcome::Reverted(_)));
    let obstacle = rollback.and_then(|rollback| not_pushed(agent, "rollback", rollback.rollout.as_ref()));
    // The advice is `serin abort`, which would open a second pull request, or fail.
    let is_futile = obstacle.is_some() && (is_in_review(agent) || agent.world.telling.is_unwritable);
    let advice = match (&next.waiting, &agent.world.version_origin) {
        (Some(advice @ WaitReason::EditRejected { .. }), VersionOrigin::Git) if !is_futile => Some(advice.to_string()),
        _ => None,
    };
    joined(advice, obstacle.or_else(|| not_reverting(agent, next)))
}

/// Says where a rejected edit still is, if nothing keeps Serin from reverting it.
pub(super) fn reverting(agent: &AgentContext<'_>, next: &Transition) -> Option<String> {
    let rejected = unreverted_edit(agent, next)?;
    if !agent.world.origin.will_push(Some(&rejected.rollout)) {
        return None;
    }
    let title = &rejected.candidate.title;
    Some(match agent.world.version_origin {
        VersionOrigin::Git => format!("git still has {title}; {REVERTING}"),
        VersionOrigin::Cluster(_) if !agent.mode.pushes_reverts() => SEARCHING.to_owned(),
        VersionOrigin::Cluster(_) if has_commit_to_revert(agent, &next.state, rejected) => {
            format!("{DEPLOYMENT_HAS}, {title}; the rollback is not in git yet, and {REVERTING}")
        }
        VersionOrigin::Cluster(_) => format!("{DEPLOYMENT_HAS}, {title}; {SEARCHING}"),
    })
}

/// The same after a failed push, which Serin repeats by itself.
pub(super) fn retrying(agent: &AgentContext<'_>, next: &Transition) -> Option<String> {
    let AgentOrigin::Git(git) = &agent.world.origin else { return None };
    if !matches!(git.decision, DecisionProgress::Pending { .. } | DecisionProgress::Pushing { .. }) {
        return None;
    }
    not_pushed(agent, "rollback", Some(&unreverted_edit(agent, next)?.rollout))
}

/// Warns that the tests may reject the next good release.
pub(super) fn outdated_tests(state: &RolloutState) -> Option<String> {
    let tests = state.followed.as_ref()?.tests.as_ref().filter(|tests| tests.is_reverted)?;
    Some(format!(
        "commit {} has also changed the tests, so they may still expect the reverted behavior",
        tests.commit.short()
    ))
}

/// Says what to do about the rejected version of a Deployment, with `decisions: false`.
fn not_reverting(agent: &AgentContext<'_>, next: &Transition) -> Option<String> {
    let decides =
        !matches!(agent.world.origin, AgentOrigin::Git(GitView { decision: DecisionProgress::Elsewhere, .. }));
    if decides || matches!(agent.world.version_origin, VersionOrigin::Git) {
        return None;
    }
    let rejected = unreverted_edit(agent, next)?;
    let subject = format!("{}, {}; ", has_rejected_version(&agent.world.agent), rejected.candidate.title);
    if let Some(overrides) = next.state.delivery().and_then(|delivery| delivery.overrides.as_ref()) {
        return Some(format!("{subject}{}", override_advice(overrides)));
    }
    let advice = match next.state.deployed_commit() {
        Some(commit) if has_commit_to_revert(agent, &next.state, rejected) => {
            format!("revert commit {}, and deploy that", commit.short())
        }
        _ => "deploy the stable version again".to_owned(),
    };
    Some(format!("{subject}this cluster has `decisions: false`, so {advice}"))
}

/// [`DEPLOYMENT_HAS`] for any kind of workload.
pub fn has_rejected_version(agent: &Object) -> String {
    format!("the {} has the rejected version", referenced_kind(agent).kind)
}

pub fn override_advice(overrides: &str) -> String {
    format!("it differs from stable in {overrides}, so Serin reverts no commit; correct or remove that override")
}

fn unreverted_edit<'a>(agent: &AgentContext<'_>, next: &'a Transition) -> Option<&'a RejectedCandidate> {
    if !on_edit::is_candidate_edit(agent) || next.state.has_undeployed_revert() {
        return None;
    }
    next.state.rejection(&agent.candidate.as_ref()?.digest)
}

/// Whether the commit behind the rejected version of a Deployment is known, and may be reverted.
fn has_commit_to_revert(agent: &AgentContext<'_>, state: &RolloutState, rejected: &RejectedCandidate) -> bool {
    let Some(candidate) = &agent.candidate else { return false };
    let stable = &agent.stable.written;
    let has_several = state.followed.as_ref().is_some_and(|record| record.unpromoted_commits().len() > 1);
    let is_in_doubt = rejected.failed_step.map_or(has_several, |step| step.is_shared);
    state.deployed_commit().is_some()
        && !is_in_doubt
        && state.why_not_reverted(rejected).is_none()
        && state.delivery().is_none_or(|delivery| delivery.overrides.is_none())
        && !revert_paths(&agent.world.agent).is_empty()
        && rejected.removed_by.is_none()
        && state.pods.running.images.moved_tag(stable, &candidate.written, &agent.key.namespace).is_none()
        && !candidate.written.has_other_secrets(stable)
}
