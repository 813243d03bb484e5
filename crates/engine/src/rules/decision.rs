//! Which decision is due, if any.
//!
//! A decision stays due until the spec shows it. So Serin does not have to store it: after a crash,
//! the next evaluation returns it again.

use serde_json::json;

use super::gaps;
use crate::input::context::AgentContext;
use crate::rules::outcome::Transition;
use crate::rules::waiting::{TriggerWait, WaitReason};
use crate::rules::{on_edit, settled};
use crate::state::active::Phase;
use crate::state::candidates::CandidateVersion;
use crate::state::recorded::RolloutState;
use serin_base::ids::{CommitSha, RolloutId};
use serin_base::text::some_of;
use serin_manifest::decision::{Decision, Outcome};

/// The decision that is due.
///
/// A promotion is due when all steps are done and the rollout waits for nothing else. A rollback is
/// due from its start, for as long as the spec has the rejected candidate. A settled candidate is
/// removed when no rollout is in progress, and also during its promotion. `trigger` decides about
/// new versions. If nothing else is due, an overlay follows its base. No decision is due before the
/// state that leads to it is recorded.
pub(crate) fn due(agent: &AgentContext<'_>, next: &Transition) -> Option<Decision> {
    // Measurements in the background and deliveries go on while a decision waits for git.
    let (background, untold) = (agent.state.background.clone(), agent.state.untold.clone());
    if agent.state != (RolloutState { background, untold, ..next.state.with_observations_of(&agent.state) }) {
        return None;
    }
    about_version(agent, next).or_else(|| {
        let moved = agent.world.overlay.moved.as_ref().filter(|_| next.state.active.is_none())?;
        let decision = Decision::new(&agent.key, agent.edited_object(), Outcome::FollowsBase, moved.title.clone());
        Some(Decision { candidate: moved.spec.clone(), ..decision })
    })
}

fn about_version(agent: &AgentContext<'_>, next: &Transition) -> Option<Decision> {
    if let Some(rollout) = &next.state.active {
        match rollout.phase {
            Phase::AwaitingPromotion { .. } if next.is_promotion_due => {
                let decision = about_candidate(
                    agent,
                    Some(&rollout.id),
                    Outcome::Promoted,
                    &rollout.candidate,
                    gaps::of_rollout(agent),
                );
                return Some(Decision { metrics: next.state.measurements_of(rollout), ..decision });
            }
            Phase::Promoting => {}
            Phase::RollingBack { .. } => return rollback(agent, &next.state),
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } => return None,
        }
    }
    if let Some(WaitReason::Trigger(TriggerWait::Candidate { version, channel })) = &next.waiting {
        let decision =
            Decision::new(&agent.key, agent.edited_object(), Outcome::Triggered(*channel), version.to_string());
        let candidate = json!({"promptPackRef": {"name": version.name, "version": version.version}});
        return Some(Decision { candidate, ..decision });
    }
    let candidate = agent.candidate.as_ref()?;
    if let Some(rollback) = rollback(agent, &next.state).filter(|_| next.state.active.is_none()) {
        return Some(rollback);
    }
    settled::is_to_be_removed(agent, &next.state, agent.edited_object())
        .then(|| about_candidate(agent, None, Outcome::Settled, &candidate.to_candidate(), None))
}

/// The rollback of the candidate in the spec, if it was rejected.
pub(crate) fn rollback(agent: &AgentContext<'_>, state: &RolloutState) -> Option<Decision> {
    let rejected = state.rejection(&agent.candidate.as_ref()?.digest)?;
    if state.has_undeployed_revert() {
        return None;
    }
    let is_edit = on_edit::is_candidate_edit(agent);
    let outcome = if is_edit { Outcome::Reverted(rejected.reason) } else { Outcome::RolledBack(rejected.reason) };
    let detail = Some(rejected.detail.clone()).filter(|detail| !detail.is_empty());
    let mut decision = about_candidate(agent, Some(&rejected.rollout), outcome, &rejected.candidate, detail);
    // Evidence that arrives late thus makes a new decision, which is not blocked.
    decision.step_log.extend(origin_note(state));
    if agent.is_in_git() {
        decision.step_log.extend(rejected.accept_hint(&agent.key).map(|hint| format!("Next: {hint}.")));
    }
    Some(Decision { metrics: rejected.metrics.clone(), ..decision })
}

/// Names the commits behind the version. With canaries, it names only the newest.
fn origin_note(state: &RolloutState) -> Option<String> {
    let newest = state.deployed_commit()?;
    let commits = state.deployed_commits();
    Some(if !state.mode().pushes_reverts() && commits.len() > 1 {
        format!("The version came with the commits {}.", some_of(commits.iter().map(CommitSha::short)))
    } else {
        format!("The version came with commit {}.", newest.short())
    })
}

/// A decision about a candidate, with what the commit message says about its rollout.
fn about_candidate(
    agent: &AgentContext<'_>,
    rollout: Option<&RolloutId>,
    outcome: Outcome,
    candidate: &CandidateVersion,
    detail: Option<String>,
) -> Decision {
    Decision {
        rollout: rollout.cloned(),
        step_log: agent.world.telling.step_log.iter().filter(|_| rollout.is_some()).cloned().chain(detail).collect(),
        pinned_version: candidate.pinned_version.clone(),
        ..Decision::new(&agent.key, agent.edited_object(), outcome, candidate.title.clone())
    }
}
