//! Decides whether a candidate starts, and starts its rollout.

use jiff::SignedDuration;

use super::blocked;
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::deployed::ToolObjects;
use crate::input::git::{AgentOrigin, DecisionProgress, EditStage, GitReach};
use crate::input::version::AgentVersion;
use crate::rules::outcome::{Transition, at_step};
use crate::rules::pods::missing;
use crate::rules::waiting::WaitReason;
use crate::rules::{after, on_edit, pack_content, settled};
use crate::state::StableVersion;
use crate::state::active::{ActiveRollout, Baseline, OnTrial};
use crate::state::candidates::{CandidateVersion, RejectedCandidate};
use crate::state::recorded::RolloutState;
use serin_api::Step;
use serin_api::{Version, names};
use serin_base::ids::RolloutId;
use serin_base::ids::Weight;
use serin_base::object::{Kind, ObjectKey};
use serin_workload::AgentSide;

/// The interval of evaluations while the CRD of AgentRollouts is missing. Its installation changes
/// no object.
pub(crate) const CRD_RETRY: SignedDuration = SignedDuration::from_secs(30);

/// Starts a rollout if the spec has a candidate and nothing prevents it.
pub(crate) fn start_if_ready(agent: &AgentContext<'_>, next: &mut Transition) {
    if is_decided_elsewhere(agent) && !on_edit::is_candidate_edit(agent) {
        let has_trigger = agent.rollout_spec().is_some_and(|rollout| rollout.trigger.is_some());
        next.waiting = (agent.candidate.is_some() || has_trigger).then_some(WaitReason::DecidedElsewhere);
        return;
    }
    let Some(candidate) = &agent.candidate else { return };
    if candidate.digest == agent.stable.digest {
        if on_edit::is_candidate_edit(agent) {
            // The edit only spells the same version differently, for example with a track.
            on_edit::prove_candidate(agent, &mut next.state);
            next.wake_at = Some(agent.now);
        }
        return;
    }
    next.waiting = why_not_started(agent, &next.state, candidate, EarlierPods::MustGo);
    match &next.waiting {
        None => start_unchecked(agent, next, None),
        Some(WaitReason::CrdMissing) => next.wake_at = agent.now.checked_add(CRD_RETRY).ok(),
        Some(WaitReason::Frozen { freeze, .. }) => next.wake_at = freeze.until,
        Some(WaitReason::EarlierStage { until, .. }) => next.wake_at = *until,
        Some(_) => {}
    }
}

/// Whether the agent has rollouts, and another cluster decides about them.
fn is_decided_elsewhere(agent: &AgentContext<'_>) -> bool {
    let AgentOrigin::Git(git) = &agent.world.origin else { return false };
    git.decision == DecisionProgress::Elsewhere && agent.rollout_spec().is_some()
}

/// Records the version of stable once all its pods are available.
pub(crate) fn record_stable(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let AgentVersion { digest, release, .. } = &agent.stable;
    // During a rollout, stable has only a part of the pods. Without one, it needs all of them: the
    // state of a rollout may have been lost.
    let needed = if state.active.is_some() { 1 } else { agent.total_replicas() };
    let has_all_pods = agent.stable_deployment.as_ref().is_some_and(|it| it.desired >= needed);
    // The first version is recorded only if it is the one in git. Only then can it be proven.
    let may_record = state.stable.is_some() || agent.is_synced();
    if !may_record || !agent.is_stable_complete() || !has_all_pods {
        return;
    }
    if state.stable.as_ref().is_none_or(|stable| stable.digest != *digest) {
        state.stable = Some(StableVersion { digest: digest.clone(), version: release.clone() });
    }
    on_edit::prove_spec(agent, state);
    after::record_release(agent, state);
}

pub(super) fn can_start(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let candidate = agent.candidate.as_ref();
    candidate.is_some_and(|candidate| why_not_started(agent, state, candidate, EarlierPods::MustGo).is_none())
}

/// Whether a newer release could start, if no rollout were in its way.
pub(crate) fn can_replace(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let newer = agent.candidate.as_ref().filter(|candidate| candidate.digest != agent.stable.digest);
    let decides = !is_decided_elsewhere(agent) || on_edit::is_candidate_edit(agent);
    decides && newer.is_some_and(|newer| why_not_started(agent, state, newer, EarlierPods::MayStay).is_none())
}

/// What a start needs of the canary Deployment of an earlier rollout.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EarlierPods {
    MustGo,
    MayStay,
}

/// Why the candidate does not start. `None` if it does.
fn why_not_started(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    candidate: &AgentVersion,
    earlier: EarlierPods,
) -> Option<WaitReason> {
    // 1. The state of the rollout can be recorded.
    if !agent.world.serves(&Kind::AGENT_ROLLOUT) {
        return Some(WaitReason::CrdMissing);
    }
    if agent.agent_rollout().is_none() {
        let refused = agent.world.server.refused_applies.get(&ObjectKey::agent_rollout(&agent.key));
        return Some(WaitReason::NotRecorded(refused.map(|refused| refused.why.clone())));
    }
    // 2. The live spec is that of the manifest in git.
    if !agent.is_synced() {
        let awaits_revert =
            agent.world.blockers.git == GitReach::Unreachable && state.rejection(&candidate.digest).is_some();
        return Some(if awaits_revert { WaitReason::Git { suggests_abort: false } } else { WaitReason::NotSynced });
    }
    // 3. The candidate was not rejected, and the spec did not already have it. `rejection` and
    //    `settled` decide that.
    if let Some(RejectedCandidate { rollout, candidate, reason, .. }) = state.rejection(&candidate.digest) {
        if let Some(reason) = blocked::wait_for_revert(agent, state) {
            return Some(reason);
        }
        if on_edit::is_candidate_edit(agent) {
            return Some(WaitReason::EditRejected {
                agent: agent.key.clone(),
                title: candidate.title.clone(),
                stable: agent.stable.title(),
                is_read_only: agent.world.origin.is_read_only(),
            });
        }
        let (rollout, title) = (rollout.clone(), candidate.title.clone());
        return Some(WaitReason::Rejected { rollout, title, reason: *reason, is_in_git: agent.is_in_git() });
    }
    if settled::is_settled(agent, state) {
        return Some(WaitReason::Settled { title: candidate.title() });
    }
    // 4. Serin supports the routing mode.
    if let Err(why) = agent.routing.clone() {
        return Some(WaitReason::CannotStart(why));
    }
    // 5. The name of the candidate's Deployment is free.
    if let Some(why) = agent.name_conflict(&names::candidate_deployment(&agent.key.name)) {
        return Some(WaitReason::CannotStart(why));
    }
    // 6. The PromptPack, the Providers and the ToolRegistry can be used.
    if let Some(unresolved) = candidate.unresolved() {
        return Some(WaitReason::CannotStart(unresolved.message.clone()));
    }
    // 7. Some version of stable was complete once.
    if state.stable.is_none() {
        let missing = missing::of_version(agent, AgentSide::Stable).filter(|it| it.is_lasting(agent.now));
        let candidate = missing.map(|_| candidate.title());
        return Some(WaitReason::FirstDeployment { candidate, is_in_git: agent.is_in_git() });
    }
    let needs_substitute = agent.serving(None).substitute().is_some();
    // 8. The Deployment of an earlier rollout is deleted, so all traffic is on stable. Or it serves
    //    in place of stable, and gets a rolling update.
    let may_stay = earlier == EarlierPods::MayStay || needs_substitute && agent.candidate_available() > 0;
    if agent.candidate_deployment.is_some() && !may_stay {
        return Some(WaitReason::EarlierCandidate);
    }
    // 9. The runtime can answer with the pack.
    if let Some(why) = candidate.pack.iter().flatten().find_map(|pack| pack_content::why_refused(agent, pack)) {
        return Some(WaitReason::CannotStart(why));
    }
    // 10. The earlier stage has run it.
    if let Some(held) = after::why_held(agent, candidate) {
        return Some(held);
    }
    // 11. If callers can bypass the readiness gate, an untested candidate would get requests. That
    //     is acceptable if the steps begin with traffic anyway, or if stable is down.
    let begins_with_traffic = matches!(agent.steps().first(), Some(Step::SetWeight(weight)) if *weight > Weight::ZERO);
    if let Some(why) = &agent.world.telling.neighbours.gate_bypass
        && !begins_with_traffic
        && !needs_substitute
    {
        return Some(WaitReason::CannotStart(format!("{why}, or begin the steps with a weight above 0")));
    }
    // 12. The agent may have pods.
    if agent.is_switched_off() {
        return Some(WaitReason::SwitchedOff);
    }
    // 12. People could revert it, or it ends an outage.
    if agent.safeguards.needs_git && agent.world.blockers.git == GitReach::Unreachable && !needs_substitute {
        return Some(WaitReason::Git { suggests_abort: false });
    }
    // 13. Git still has it, and only Serin scales its pods.
    if let Some(reason) = blocked::wait_for_tool(agent, state) {
        return Some(reason);
    }
    if let Some(why) = agent.world.other_tool.as_ref().and_then(ToolObjects::rival_autoscaler) {
        return Some(WaitReason::CannotStart(why));
    }
    // 14. There is no freeze.
    agent.freeze().map(|freeze| WaitReason::Frozen { freeze, candidate: Some(candidate.title()) })
}

/// Starts a rollout without checks. If the steps of a rollout have changed, the new one `replaces`
/// it.
pub(crate) fn start_unchecked(agent: &AgentContext<'_>, next: &mut Transition, replaces: Option<&ActiveRollout>) {
    let (Some(candidate), Ok(routing)) = (&agent.candidate, agent.routing.clone()) else { return };
    next.state.started_rollouts = next.state.started_rollouts.saturating_add(1);
    let id = RolloutId::of(agent.now, &candidate.digest, next.state.started_rollouts);
    after::note_retry(agent, &mut next.state);
    next.facts.push(Fact::Started {
        rollout: id.clone(),
        title: candidate.title(),
        replaces: replaces.map(|rollout| rollout.id.clone()),
    });
    next.wake_at = Some(agent.now);
    // The commit with the new steps has not made the version.
    let commit = replaces.and_then(|rollout| rollout.candidate.commit.clone());
    let rollout = ActiveRollout {
        id,
        started_at: agent.now,
        candidate: CandidateVersion { commit, ..candidate.to_candidate() },
        stable: agent.stable.digest.clone(),
        baseline: replaces
            .map_or_else(|| Some(baseline(agent, &candidate.written)), |rollout| rollout.baseline.clone()),
        steps: agent.steps_as_written().to_vec(),
        completed_at: Vec::new(),
        routing,
        metrics: Vec::new(),
        phase: at_step(agent, 0),
    };
    next.state.active = Some(rollout);
}

fn baseline(agent: &AgentContext<'_>, candidate: &Version) -> Baseline {
    let version = candidate.clone().with_used_content(&agent.key.namespace).without_values();
    let is_edit = on_edit::pending_edit(agent).is_some_and(|edit| edit.stage == EditStage::Candidate);
    let on_trial = if is_edit { OnTrial::Edit(version) } else { OnTrial::Candidate(version) };
    Baseline { stable: agent.stable_as_edited().without_pods(), on_trial: Some(on_trial) }
}
