//! `spec.rollout.trigger`: decides whether a newer version on a release channel becomes the
//! candidate.
//!
//! A trigger sets each version only once. If the manifest had it before, a person or a rollback has
//! removed it. So a revert of the trigger's commit stands.

use std::collections::BTreeSet;
use std::fmt;

use jiff::SignedDuration;

use crate::input::context::AgentContext;
use crate::input::git::AgentOrigin;
use crate::input::version::usable_pack;
use crate::rules::outcome::Transition;
use crate::rules::pack_content;
use crate::rules::start::CRD_RETRY;
use crate::rules::waiting::{TriggerWait, WaitReason};
use crate::state::recorded::RolloutState;
use serin_api::candidate::pack_refs;
use serin_api::duration::after;
use serin_api::prompt_pack::{is_newer_version, is_same_version, parse_version, resolve_pack};
use serin_api::{PackTrack, PromptPackRef, names};
use serin_base::object::Kind;

/// How long until a trigger checks again whether the sources of the PromptPacks are loaded.
const UNLOADED_RETRY: SignedDuration = SignedDuration::from_secs(30);

/// Adds the versions of the manifest to those that the trigger does not set again.
pub(crate) fn update_used_versions(agent: &AgentContext<'_>, state: &mut RolloutState) {
    if agent.rollout_spec().is_none_or(|rollout| rollout.trigger.is_none()) {
        return;
    }
    // The manifest also counts if the API server refuses it.
    let manifest = match &agent.world.origin {
        AgentOrigin::Git(git) => git.manifest.as_ref().unwrap_or(&agent.world.agent),
        AgentOrigin::ByHand => &agent.world.agent,
    };
    let written = pack_refs(manifest).into_iter().map(|it| (it.name, it.version));
    // The version that a candidate with a track selects.
    let selected = agent.candidate.iter().map(|it| (it.pack_ref.name.clone(), it.release.clone()));
    for (pack, version) in written.chain(selected) {
        version.iter().for_each(|version| state.note_used(&pack, version));
    }
}

/// Looks for a version to set, if the agent has a trigger and no candidate.
///
/// A trigger never changes a candidate. A rejected or settled one is removed first, so that
/// the new one inherits none of its fields. The Omnia operator replaces the whole candidate
/// too.
pub(crate) fn look_for_version(agent: &AgentContext<'_>, next: &mut Transition) {
    let Some(channel) = agent.rollout_spec().and_then(|rollout| rollout.trigger) else { return };
    // `waiting` is already set if another cluster decides about the agent.
    if agent.candidate.is_some() || next.waiting.is_some() || !agent.is_synced() {
        return;
    }
    let Some(deleted) = &agent.world.references.deleted_packs else {
        let why = "a source of the PromptPacks is not loaded yet".to_owned();
        next.waiting = Some(WaitReason::Trigger(TriggerWait::NoVersion(why)));
        next.wake_at = Some(after(agent.now, UNLOADED_RETRY));
        return;
    };
    next.waiting = wait_reason(agent, &next.state, channel, deleted);
    next.wake_at = match &next.waiting {
        Some(WaitReason::Trigger(TriggerWait::Cooldown { until, .. })) => Some(*until),
        Some(WaitReason::CrdMissing) => Some(after(agent.now, CRD_RETRY)),
        Some(WaitReason::Frozen { freeze, .. }) => freeze.until,
        _ => None,
    };
}

/// What the trigger waits for. `None` if there is no newer version.
fn wait_reason(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    channel: PackTrack,
    deleted: &BTreeSet<String>,
) -> Option<WaitReason> {
    let wait = |wait| Some(WaitReason::Trigger(wait));
    let no_version = |why: &dyn fmt::Display| wait(TriggerWait::NoVersion(why.to_string()));
    // 1. The newest version on the channel is newer than the spec. Versions that were deleted in
    //    git do not count, although another agent may still use them.
    let published = agent.world.references.packs.iter().filter(|pack| !deleted.contains(pack.name()));
    let name = agent.spec.prompt_pack_ref.name.clone();
    let newest = PromptPackRef { name: name.clone(), version: None, track: Some(channel) };
    let found = match resolve_pack(published, &agent.key.namespace, &newest) {
        Ok(found) => found,
        Err(error) => return no_version(&error),
    };
    let current = agent.stable.release.as_deref().unwrap_or_default();
    if let Err(error) = parse_version(current) {
        return no_version(&error);
    }
    let number = found.text("/spec/version").unwrap_or_default();
    if !is_newer_version(number, current) {
        return None;
    }
    // 2. The manifest never had it. Without the state, the annotation still has the last rollback.
    let is_used = state.is_used(&name, number);
    let version = PromptPackRef { name, version: Some(number.to_owned()), track: None };
    let is_rejected =
        state.rejection(&agent.stable.written.clone().pinned_to(Some(number)).digest(&agent.key.namespace)).is_some();
    let rolled_back = agent.edited_object().annotation(names::LAST_ROLLED_BACK_ANNOTATION);
    if is_used || is_rejected || rolled_back.is_some_and(|text| is_same_version(text, number)) {
        return wait(TriggerWait::UsedBefore(version));
    }
    // 3. Its rollout can start.
    if let Err(unusable) = usable_pack(found) {
        return no_version(&format!("{version} cannot be used: {}", unusable.message));
    }
    if !agent.world.serves(&Kind::AGENT_ROLLOUT) {
        return Some(WaitReason::CrdMissing);
    }
    if state.stable.is_none() {
        return Some(WaitReason::FirstDeployment { candidate: None, is_in_git: agent.is_in_git() });
    }
    if let Some(why) = pack_content::why_refused(agent, found) {
        return no_version(&format!("{version} cannot be used: {why}"));
    }
    // 4. The last rollback is long enough ago.
    let cooldown = agent.rollout_spec().map(|rollout| rollout.rollback.cooldown).unwrap_or_default();
    let rolled_back = state.last_result.as_ref().filter(|result| result.rolled_back.is_some());
    if let Some(until) = rolled_back.map(|result| after(result.at, cooldown)).filter(|until| agent.now < *until) {
        return wait(TriggerWait::Cooldown { version, until });
    }
    // 5. There is no freeze.
    if let Some(freeze) = agent.freeze() {
        return Some(WaitReason::Frozen { freeze, candidate: Some(version.to_string()) });
    }
    wait(TriggerWait::Candidate { version, channel })
}
