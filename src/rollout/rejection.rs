//! Starts rollbacks, and keeps the list of rejected candidates.
//!
//! A rejected candidate does not start again (`start`) until a person changes it, or removes it
//! and adds it again.

use std::mem;

use crate::decision::RollbackReason;
use crate::rollout::context::AgentContext;
use crate::rollout::fact::Fact;
use crate::rollout::on_edit;
use crate::rollout::state::{ActiveRollout, CandidateVersion, Phase, Promotion, RejectedCandidate, RolloutResult};
use crate::rollout::transition::Transition;
use crate::rollout::world::{AgentOrigin, GitView};

/// Starts the rollback of a rollout, and rejects the candidate if it failed or its promotion was
/// reverted.
///
/// `detail` is a sentence for the commit message.
pub(crate) fn roll_back(
    agent: &AgentContext<'_>,
    next: &mut Transition,
    mut rollout: ActiveRollout,
    reason: RollbackReason,
    detail: String,
) {
    let is_in_spec = agent.candidate.as_ref().is_some_and(|it| it.digest == rollout.candidate.digest);
    let is_reverted = reason == RollbackReason::PromotionReverted && is_in_spec;
    if reason.is_failure() || is_reverted {
        next.state.reject(RejectedCandidate {
            rollout: rollout.id.clone(),
            candidate: rollout.candidate.clone(),
            reason,
            detail,
            metrics: rollout.all_metrics(),
            at: agent.now,
            commit: agent.world.origin.synced().cloned(),
            removed_by: None,
        });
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

/// Updates the rejected candidates from the newest commit: allows those that a person added again,
/// and rejects the candidate of a reverted promotion.
pub(crate) fn update_rejections(agent: &AgentContext<'_>, next: &mut Transition) {
    let candidate = agent.candidate.as_ref().map(|candidate| &candidate.digest);
    if let AgentOrigin::Git(git) = &agent.world.origin
        && let Some(synced) = &git.synced
    {
        next.state.rejected.retain_mut(|rejected| {
            // The revert of a promotion puts the candidate back, but does not ask for another try.
            if let Some(removal) = git.removals.get(&rejected.rollout)
                && !(removal.is_reverted_promotion && rejected.reason == RollbackReason::PromotionReverted)
            {
                // This also replaces a removal that a force push has undone.
                rejected.removed_by = Some(removal.commit.clone());
            }
            // After a force push, a commit that is no ancestor any more proves nothing.
            let removed_by = rejected.removed_by.as_ref().filter(|commit| git.ancestors.contains(*commit));
            if candidate == Some(&rejected.candidate.digest) {
                // If an older commit did not have the candidate, a person has added it again.
                let is_added_again = removed_by.is_some_and(|commit| commit != synced);
                let commit = rejected.commit.take().unwrap_or_else(|| synced.clone());
                rejected.commit = Some(agent.world.origin.on_branch(commit));
                return !is_added_again;
            }
            if removed_by.is_none() && was_removed(agent, git, rejected) {
                rejected.removed_by = Some(synced.clone());
            }
            true
        });
    }
    if !agent.is_in_git() && candidate.is_none() && next.state.active.is_none() {
        // The next candidate is one that a person adds, also if it is the same. A trigger does not
        // set a version twice.
        next.state.rejected.clear();
    }
    if next.state.active.is_none() && agent.is_synced() {
        // The spec has the version from before these promotions again.
        let (undone, others) = mem::take(&mut next.state.promotions)
            .into_iter()
            .partition(|promotion: &Promotion| promotion.from == agent.stable.digest);
        next.state.promotions = others;
        let undone: Vec<Promotion> = undone;
        // If the candidate was an edit of the spec, its revert leaves no candidate.
        let is_revert = |promotion: &Promotion| candidate.is_none_or(|found| *found == promotion.candidate.digest);
        let reverted = undone.into_iter().rfind(is_revert);
        reverted.into_iter().for_each(|promotion| record_revert(agent, next, promotion));
    }
}

/// Whether the manifest no longer has a rejected candidate, which is not the current one.
fn was_removed(agent: &AgentContext<'_>, git: &GitView, rejected: &RejectedCandidate) -> bool {
    // The digest of a candidate with a track also changes with the PromptPacks in the cluster.
    let follows_track = rejected.candidate.pinned_version.is_none()
        && agent.candidate.as_ref().is_some_and(|it| CandidateVersion::of(it).version == rejected.candidate.version);
    // An edit that waits for the rollout of a candidate is still in git.
    let waits = on_edit::pending_edit(agent).is_some_and(|edit| edit.title == rejected.candidate.title);
    // Git servers sometimes return an older commit, from before the candidate was added.
    let is_newer = rejected.commit.as_ref().is_none_or(|commit| git.ancestors.contains(commit));
    // Such a commit can look like the revert of a promotion. When the promotion is back, the
    // candidate stays rejected, so that a real revert does not start it.
    let is_promoted_again =
        rejected.reason == RollbackReason::PromotionReverted && rejected.candidate.digest == agent.stable.digest;
    is_newer && !follows_track && !waits && !is_promoted_again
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
        next.state.reject(RejectedCandidate {
            rollout: rollout.clone(),
            candidate,
            reason,
            detail: "It was promoted, and the commit of the promotion was reverted.".to_owned(),
            metrics: Vec::new(),
            at: agent.now,
            commit: agent.world.origin.synced().cloned(),
            removed_by: None,
        });
    }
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
