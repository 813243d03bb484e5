//! Finds out which images the floating tags of each version stand for.
//!
//! Serin never talks to a registry: `pins` reads the digests that pods report. A new template
//! starts from its tags, except that it keeps the third-party helpers of stable. After a restart,
//! a *pull* shows where all tags point now. It is one gated pod in the canary Deployment, without a
//! rollout. If it reports another digest, `follow/identity.rs` makes that a new version.

use crate::input::canary::{CanaryPurpose, PullId};
use crate::input::context::AgentContext;
use crate::input::version::AgentVersion;
use crate::rules::pins;
use crate::state::active::Phase;
use crate::state::images::{ImageRecord, PullCause, PulledTags};
use crate::state::recorded::RolloutState;
use serin_api::workload::{ImagePins, ReleaseStamp, floating_tags, has_pulled};
use serin_workload::AgentSide;

/// The record for the next `state`.
pub(super) fn next(agent: &AgentContext<'_>, state: &RolloutState) -> ImageRecord {
    let mut record = agent.state.pods.running.images.clone();
    let templates = [agent.deployed_template(), agent.live_template(AgentSide::Stable)];
    let has_tags = templates.into_iter().any(|template| !floating_tags(template).is_empty());
    if !agent.safeguards.maintains_stable || !has_tags && record == ImageRecord::default() {
        return ImageRecord::default();
    }
    if !agent.is_synced() {
        return record;
    }
    let namespace = &agent.key.namespace;
    let unresolved = deployed(agent).written.unresolved_digest(namespace);
    record.pulled.take_if(|pulled| pulled.version != unresolved);
    if let Some(digests) = result_of_pull(agent, &record) {
        record.pulled_after = pull_cause(agent);
        record.needs_pull = false;
        record.pulled = Some(PulledTags { version: unresolved, digests });
    }
    // Without Serin, a new stamp would replace the pods, which would pull their tags.
    let stamp = ReleaseStamp::of(agent.deployed_template());
    let is_known =
        record.stamp.as_ref() == Some(&stamp) || ReleaseStamp::of(&deployed(agent).written.pod_template()) == stamp;
    if !is_known && !agent.is_settling() {
        record.needs_pull = true;
        record.stamp = Some(stamp);
    }
    pins::learn_stable(agent, &mut record);
    if let Some(candidate) = &agent.candidate
        && let Some(rollout) = &state.active
    {
        if agent.state.rollout() != Some(&rollout.id) && agent.candidate_deployment.is_none() {
            start_from_tags(agent, candidate, &mut record);
        } else if rollout.phase != Phase::Promoting {
            pins::learn_candidate(agent, candidate, &mut record);
        }
    }
    let mut known = Vec::from_iter(state.proven_versions().iter().map(|version| version.digest(namespace)));
    known.extend([agent.stable.digest.clone(), deployed(agent).digest.clone()]);
    record
        .pins
        .retain(|version, pins| !pins.is_empty() && (known.contains(version) || state.rejection(version).is_some()));
    record
}

/// Whether the tags have to be pulled again. Without a known digest, a pull
/// could not tell a new image from the rejected or the stable one.
pub(crate) fn awaits_pull(agent: &AgentContext<'_>, record: &ImageRecord) -> bool {
    if !agent.safeguards.maintains_stable || record.pulled_after == pull_cause(agent) && !record.needs_pull {
        return false;
    }
    let known = record.run_by(&deployed(agent).written, &agent.key.namespace);
    floating_tags(agent.deployed_template()).into_iter().any(|tag| known.has(tag))
}

/// The pull that is due, for an agent without a rollout.
pub(crate) fn due_pull(agent: &AgentContext<'_>, record: &ImageRecord) -> Option<PullId> {
    let is_free = agent.canary_purpose() != Some(CanaryPurpose::Rollout);
    if !is_free || !agent.is_synced() || agent.is_settling() || agent.is_switched_off() || !awaits_pull(agent, record) {
        return None;
    }
    let version = deployed(agent);
    // The rollout of a retried version pulls the tags itself.
    let may_start = agent.candidate.is_some() && agent.state.rejection(&version.digest).is_none();
    if may_start && !floating_tags(&version.written.pod_template()).is_empty() {
        return None;
    }
    Some(PullId::new(&version.digest, pull_cause(agent)))
}

/// What the canary Deployment runs for a `pull`: the deployed version with its tags.
pub(crate) fn version_of_pull(agent: &AgentContext<'_>, pull: &PullId) -> AgentVersion {
    let mut version = deployed(agent).clone();
    version.digest = pull.to_annotation();
    version.written = version.written.with_tags_of(agent.deployed_template());
    version
}

/// The version of the other tool's Deployment.
fn deployed<'a>(agent: &'a AgentContext<'_>) -> &'a AgentVersion {
    agent.candidate.as_ref().unwrap_or(&agent.stable)
}

/// Registries delete images that have lost their tag. So a failed pull counts as a restart.
fn pull_cause(agent: &AgentContext<'_>) -> PullCause {
    let restart = agent.last_restart(AgentSide::Stable);
    if agent.pods_of(AgentSide::Stable).any(|pod| pod.failed_pull().is_some()) {
        return PullCause::LostImage(restart);
    }
    restart.map_or(PullCause::None, PullCause::Restart)
}

/// A moved image of an init container counts at once, because it may keep the others from starting.
fn result_of_pull(agent: &AgentContext<'_>, record: &ImageRecord) -> Option<ImagePins> {
    let pull = due_pull(agent, record)?;
    if agent.canary_purpose()? != CanaryPurpose::Pull(pull) {
        return None;
    }
    let template = agent.live_template(AgentSide::Candidate);
    let known = record.run_by(&deployed(agent).written, &agent.key.namespace);
    agent.current_pods(AgentSide::Candidate).find_map(|pod| {
        let digests = ImagePins::reported_by(pod.object, template);
        (has_pulled(pod.object, template) || record.moved(&known, &digests).is_some()).then_some(digests)
    })
}

/// A rollout pulls the tags of its candidate itself, also if it is a retry.
fn start_from_tags(agent: &AgentContext<'_>, candidate: &AgentVersion, record: &mut ImageRecord) {
    let template = candidate.written.pod_template();
    let tags = floating_tags(&template);
    record.pins.insert(candidate.digest.clone(), pins::stable_helpers(agent, candidate, record));
    if let Some(pulled) = &mut record.pulled {
        pulled.digests = pulled.digests.clone().filtered(|tag| !tags.contains(tag));
    }
    if !tags.is_empty() {
        record.pulled_after = pull_cause(agent);
        record.needs_pull = false;
    }
}
