//! Starts rollbacks, and decides how long a candidate stays rejected.
//!
//! A candidate is rejected if it fails, or if its promotion is reverted. It does not start again
//! (`start`) until a person changes it, or removes it and adds it again. Each synced commit decides
//! about each rejection by the first row that applies:
//!
//! | The manifest | The rejection |
//! |---|---|
//! | has the version as its candidate, and an earlier commit has removed it | ends |
//! | has the version as its candidate, and `serin.dev/retry` names its rollout | ends |
//! | has the version as its candidate | stays |
//! | is in a commit from before the rollback | stays |
//! | has the version as an edit that waits for the candidate | stays |
//! | has a candidate with the track that has selected the version | stays |
//! | has the version in the spec again, after a revert of its promotion | stays |
//! | does not have the version | stays, and notes the first such commit as the removal |
//!
//! A removal between two fetches counts too, unless it is the promotion whose revert has rejected
//! the version. One that a force push has undone does not count. For an agent that is not in git,
//! all rejections end when it has no candidate. An image automation can bring a version of a
//! followed Deployment back, so there only a `git revert` of the rollback adds it again.

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::deployed::{DeployUpdate, VersionOrigin};
use crate::input::git::{AgentOrigin, GitView};
use crate::input::version::AgentVersion;
use crate::rules::outcome::Transition;
use crate::rules::{after, on_edit, waivers};
use crate::state::RolloutResult;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::candidates::{FailedStep, Promotion, RejectedCandidate};
use crate::state::failure::{Explanation, FailureEvidence};
use crate::state::known_versions::RejectionUpdate;
use crate::state::left_revert::LeftRevert;
use crate::state::recorded::RolloutState;
use serin_api::Step;
use serin_api::names::RETRY_ANNOTATION;
use serin_base::ids::CommitSha;
use serin_manifest::decision::RollbackReason;
use serin_measurement::cases::StableResult;

/// Starts the rollback of a rollout, and rejects the candidate if it failed or its promotion was
/// reverted.
///
/// `words` say why, and can be empty. `evidence` is set if a step has failed.
pub(crate) fn roll_back(
    agent: &AgentContext<'_>,
    next: &mut Transition,
    mut rollout: ActiveRollout,
    reason: RollbackReason,
    words: String,
    evidence: Option<FailureEvidence>,
) {
    let detail = if words.is_empty() { String::new() } else { format!("{}: {words}", place(&rollout)) };
    let is_in_spec = agent.candidate.as_ref().is_some_and(|it| it.digest == rollout.candidate.digest);
    let is_reverted = reason == RollbackReason::PromotionReverted && is_in_spec;
    // The commit of an abort has already removed the version.
    let is_removed = reason == RollbackReason::Aborted && !is_in_spec && agent.is_synced();
    if reason.is_failure() && !is_removed || is_reverted {
        let left = on_edit::left_in_place(agent, &next.state, &rollout).filter(|_| reason.is_failure());
        let with_left = |text: String| [text].into_iter().chain(left.clone()).collect::<Vec<_>>().join("; ");
        let explanation = explain(agent, &words, evidence.as_ref()).map(|explanation| {
            Box::new(Explanation {
                cause: with_left(explanation.cause.clone()),
                in_place: agent.mode.to_stored(),
                ..explanation
            })
        });
        let detail = with_left(detail);
        on_edit::withdraw_proof(agent, &mut next.state, &rollout);
        after::record_rejection(agent, &mut next.state, &rollout.candidate.digest);
        let failed_step = match evidence.zip(rollout.steps_done()) {
            Some((evidence, index)) if agent.safeguards.maintains_stable => {
                Some(FailedStep { index, is_shared: evidence.stable == StableResult::Failed })
            }
            Some(_) | None => None,
        };
        next.state.reject(RejectedCandidate {
            failed_step,
            explanation,
            rollout: rollout.id.clone(),
            candidate: rollout.candidate.clone(),
            reason,
            detail,
            metrics: next.state.measurements_of(&rollout),
            at: agent.now,
            commit: agent.world.origin.synced().cloned(),
            removed_by: None,
        });
    }
    if rollout.phase == Phase::Promoting {
        start_restoring(agent, &mut next.state);
    }
    if rollout.phase == Phase::Promoting && reason == RollbackReason::Superseded {
        // The promotion is in git, so a person can still revert it.
        let (from, candidate) = (rollout.stable.clone(), rollout.candidate.clone());
        next.state.add_promotion(Promotion { rollout: rollout.id.clone(), from, candidate });
    }
    let title = rollout.candidate.title.clone();
    next.facts.push(Fact::RolledBack { rollout: rollout.id.clone(), title, reason });
    rollout.phase = Phase::RollingBack { reason };
    next.state.active = Some(rollout);
}

/// Records whether stable has pods of the promotion that is being undone.
fn start_restoring(agent: &AgentContext<'_>, state: &mut RolloutState) {
    state.pods.running.is_restoring = agent.has_old_stable_pods();
}

/// Forgets the pods of an undone promotion once stable has replaced all its old pods.
pub(super) fn finish_restoring(agent: &AgentContext<'_>, state: &mut RolloutState) {
    if !agent.has_old_stable_pods() {
        state.pods.running.is_restoring = false;
    }
}

/// Lets a candidate start that has failed only in the other mode. In place, no second version has
/// confirmed its failure, so Serin could not push its revert.
pub(super) fn forget_other_mode(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let Some(candidate) = agent.candidate.as_ref().filter(|_| agent.is_synced()) else { return };
    let rejected = state.rejection(&candidate.digest);
    // No test overrules a person.
    if rejected.is_some_and(|rejected| rejected.mode() != agent.mode && rejected.reason != RollbackReason::Aborted) {
        state.forget_rejection(&candidate.digest);
    }
}

/// Records that the revert of the deployed version waits for a person.
pub(super) fn note_left_revert(agent: &AgentContext<'_>, next: &mut Transition) {
    next.state.pods.running.left_revert = left_revert(agent, &next.state);
}

/// The first version of Serin that has left the revert counts.
fn left_revert(agent: &AgentContext<'_>, state: &RolloutState) -> Option<LeftRevert> {
    let rollout = &state.deployed_rejection()?.rollout;
    let blockers = &agent.world.blockers;
    if let Some(recorded) = state.pods.running.left_revert.as_ref().filter(|left| left.rollout == *rollout) {
        Some(recorded.clone())
    } else if blockers.left_revert.as_ref() == Some(rollout) {
        Some(LeftRevert::by_this_version(rollout.clone()))
    } else {
        None
    }
}

/// Where a rollout stands, for a commit message.
fn place(rollout: &ActiveRollout) -> String {
    match (&rollout.phase, rollout.step()) {
        (Phase::Stepping(progress), Some(position)) => {
            let step = rollout.steps.get(progress.steps_done).and_then(Step::read);
            let step = step.as_ref().map(ToString::to_string).unwrap_or_default();
            format!("Step {} of {}: {step}", position.number, position.of)
        }
        _ => "All steps were completed".to_owned(),
    }
}

/// What a rejection says about itself. `None`: nothing beyond its reason.
fn explain(agent: &AgentContext<'_>, words: &str, evidence: Option<&FailureEvidence>) -> Option<Explanation> {
    let Some(mut explanation) = evidence.and_then(|evidence| evidence.explanation.as_deref().cloned()) else {
        return (!words.is_empty()).then(|| Explanation { cause: words.to_owned(), ..Explanation::default() });
    };
    if waivers::is_for_other_version(agent, &explanation.waivable) {
        explanation.cause += "; the waiver in git is for another version";
    }
    // The rollback can remove the annotation, and the next waiver has to include it.
    if !explanation.waivable.is_empty() {
        for tests in waivers::in_force(agent) {
            tests.add_to(&mut explanation.waivable);
        }
    }
    Some(explanation)
}

/// Updates the rejected candidates from the newest commit: allows those that a person added again,
/// and rejects the candidate of a reverted promotion.
pub(crate) fn update_rejections(agent: &AgentContext<'_>, next: &mut Transition) {
    let candidate = agent.candidate.as_ref().map(|candidate| &candidate.digest);
    let is_idle = next.state.active.is_none();
    match &agent.world.origin {
        AgentOrigin::Git(git @ GitView { synced: Some(synced), .. }) => {
            next.state.update_rejections(|rejected| update_from_commit(agent, git, synced, rejected));
        }
        // Any later candidate comes from a person, because a trigger does not set a version twice.
        AgentOrigin::ByHand if candidate.is_none() && is_idle => {
            next.state.update_rejections(|_| RejectionUpdate::Ends);
        }
        AgentOrigin::Git(_) | AgentOrigin::ByHand => {}
    }
    if is_idle && agent.is_synced() {
        // If the candidate was an edit of the spec, its revert leaves no candidate.
        let is_revert = |promotion: &Promotion| candidate.is_none_or(|found| *found == promotion.candidate.digest);
        let reverted = next.state.undo_promotions_from(&agent.stable.digest).into_iter().rfind(is_revert);
        reverted.into_iter().for_each(|promotion| record_revert(agent, next, promotion));
    }
}

/// Applies the table at the top of this file to one rejection.
fn update_from_commit(
    agent: &AgentContext<'_>,
    git: &GitView,
    synced: &CommitSha,
    rejected: &RejectedCandidate,
) -> RejectionUpdate {
    let was_reverted = rejected.reason == RollbackReason::PromotionReverted;
    let unseen = git.removals.get(&rejected.rollout).filter(|removal| !(removal.is_reverted_promotion && was_reverted));
    let removed_by = unseen.map(|removal| removal.commit.clone()).or_else(|| rejected.removed_by.clone());
    let removal = removed_by.as_ref().filter(|commit| git.ancestors.contains(*commit));
    let version = &rejected.candidate;
    let commit = rejected.commit.clone();
    let candidate = agent.candidate.as_ref();
    if candidate.is_some_and(|candidate| candidate.digest == version.digest) {
        let is_retried =
            agent.state.active.is_none() && agent.steering(RETRY_ANNOTATION) == Some(rejected.rollout.as_str());
        let is_added_again = match &agent.world.version_origin {
            VersionOrigin::Cluster(DeployUpdate::Record { is_retried, .. }) => {
                *is_retried && agent.state.active.is_none()
            }
            VersionOrigin::Cluster(DeployUpdate::Nothing | DeployUpdate::Settling { .. }) => false,
            VersionOrigin::Git => removal.is_some_and(|commit| commit != synced),
        };
        if is_retried || is_added_again {
            return RejectionUpdate::Ends;
        }
        let commit = agent.world.origin.on_branch(commit.unwrap_or_else(|| synced.clone()));
        return RejectionUpdate::Stays { commit: Some(commit), removed_by };
    }
    // Git servers sometimes return an older commit. It can look like the revert of a promotion.
    let is_older = commit.as_ref().is_some_and(|commit| !git.ancestors.contains(commit));
    let waits = || {
        on_edit::waiting_edit(agent)
            .is_some_and(|edit| AgentVersion::resolve(agent.world, edit).digest == version.digest)
    };
    // An edit of the pods only inherits the track of stable.
    let has_its_track = version.pinned_version.is_none()
        && candidate.is_some_and(|candidate| {
            candidate.to_candidate().version == version.version && candidate.written.has_pods_of(&agent.stable.written)
        });
    let is_promoted_again = was_reverted && version.digest == agent.stable.digest;
    let is_removal = removal.is_none() && !(is_older || waits() || has_its_track || is_promoted_again);
    RejectionUpdate::Stays { commit, removed_by: if is_removal { Some(synced.clone()) } else { removed_by } }
}

/// Whether a person has reverted the promotion of a rollout before the engine saw that promotion.
pub(crate) fn is_promotion_reverted(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    let AgentOrigin::Git(git) = &agent.world.origin else { return false };
    git.removals.get(&rollout.id).is_some_and(|removal| removal.is_reverted_promotion)
}

/// A person reverted a promotion. If that puts the candidate back into the manifest, it must not
/// start again.
fn record_revert(agent: &AgentContext<'_>, next: &mut Transition, promotion: Promotion) {
    let Promotion { rollout, candidate, from: _ } = promotion;
    let (reason, title) = (RollbackReason::PromotionReverted, candidate.title.clone());
    if agent.candidate.is_some() {
        after::record_rejection(agent, &mut next.state, &candidate.digest);
        next.state.reject(RejectedCandidate {
            rollout: rollout.clone(),
            candidate,
            reason,
            detail: "It was promoted, and the commit of the promotion was reverted.".to_owned(),
            metrics: Vec::new(),
            failed_step: None,
            explanation: None,
            at: agent.now,
            commit: agent.world.origin.synced().cloned(),
            removed_by: None,
        });
    }
    start_restoring(agent, &mut next.state);
    let (rolled_back, at) = (Some(reason), agent.now);
    next.state.last_result = Some(RolloutResult {
        rollout: rollout.clone(),
        candidate: title.clone(),
        rolled_back,
        detail: String::new(),
        at,
    });
    next.facts.push(Fact::RolledBack { rollout, title, reason });
}
