//! Finds out which images the floating tags of each version stand for.
//!
//! Serin never talks to a registry: it reads the digests that pods report. A new template starts
//! from its tags, and its first pod decides. After a restart, a *pull* shows where the tags point
//! now. It is one gated pod in the candidate's Deployment, without a rollout. If it reports another
//! digest, `follow/identity.rs` makes that a new version. `writes/pod_template.rs`
//! decides when a Deployment gets its digests.

use crate::api::workload::{ImagePins, floating_tags, has_pulled};
use crate::rollout::input::canary::{CanaryPurpose, PullId};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::pod::{Pod, created};
use crate::rollout::input::version::AgentVersion;
use crate::rollout::state::active::Phase;
use crate::rollout::state::images::{ImageRecord, PullCause, PulledTags};
use crate::rollout::state::recorded::RolloutState;
use crate::workload::AgentSide;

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
        record.pulled = Some(PulledTags { version: unresolved, digests });
    }
    learn(agent, AgentSide::Stable, &agent.stable, &mut record);
    if let Some(candidate) = &agent.candidate
        && let Some(rollout) = &state.active
    {
        if agent.state.rollout() != Some(&rollout.id) && agent.candidate_deployment.is_none() {
            start_from_tags(agent, candidate, &mut record);
        } else if !matches!(rollout.phase, Phase::Promoting) {
            learn(agent, AgentSide::Candidate, candidate, &mut record);
        }
    }
    let mut known = Vec::from_iter(state.proven_versions().iter().map(|version| version.digest(namespace)));
    known.extend([agent.stable.digest.clone(), deployed(agent).digest.clone()]);
    record
        .pins
        .retain(|version, pins| !pins.is_empty() && (known.contains(version) || state.rejection(version).is_some()));
    record
}

/// Whether the tags have not been pulled since the last restart. Without a known digest, a pull
/// could not tell a new image from the rejected or the stable one.
pub(crate) fn awaits_pull(agent: &AgentContext<'_>, record: &ImageRecord) -> bool {
    if !agent.safeguards.maintains_stable || record.pulled_after == pull_cause(agent) {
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

/// Whether a `pod` is known to run the images that the first pod of its version has pulled.
pub(crate) fn runs_pinned_images(agent: &AgentContext<'_>, pod: &Pod<'_>, pins: &ImagePins) -> bool {
    if pins.is_empty() {
        return true;
    }
    let mut template = agent.live_template(pod.side).clone();
    pins.unpin(&mut template);
    has_pulled(pod.object, &template) && pins.moved_in(&ImagePins::reported_by(pod.object, &template)).is_none()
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
        (has_pulled(pod.object, template) || known.moved_in(&digests).is_some()).then_some(digests)
    })
}

/// A rollout pulls the tags of its candidate itself, also if it is a retry.
fn start_from_tags(agent: &AgentContext<'_>, candidate: &AgentVersion, record: &mut ImageRecord) {
    let template = candidate.written.pod_template();
    let tags = floating_tags(&template);
    record.pins.remove(&candidate.digest);
    if let Some(pulled) = &mut record.pulled {
        pulled.digests = pulled.digests.clone().filtered(|tag| !tags.contains(tag));
    }
    if !tags.is_empty() {
        record.pulled_after = pull_cause(agent);
    }
}

/// Records the digests that the pods of a version report. The oldest pod decides.
fn learn(agent: &AgentContext<'_>, side: AgentSide, version: &AgentVersion, record: &mut ImageRecord) {
    let has_only_this_version = agent.deployment(side).is_some_and(|deployment| {
        deployment.digest.as_ref() == Some(&version.digest)
            && deployment.is_observed
            && deployment.pods <= deployment.updated
    });
    if !has_only_this_version {
        return;
    }
    let live = agent.live_template(side);
    let mut pods = Vec::from_iter(agent.current_pods(side));
    pods.sort_by_key(|pod| created(pod.object));
    let reported =
        pods.iter().map(|pod| ImagePins::reported_by(pod.object, live)).fold(ImagePins::default(), ImagePins::or);
    let recorded = record.pins_of(&version.digest);
    let pins = match side {
        // Until stable is pinned, it is whatever its pods run.
        AgentSide::Stable => reported.or(recorded),
        AgentSide::Candidate => recorded.or(reported),
    };
    let template = version.written.pod_template();
    let tags = floating_tags(&template);
    let pins = pins.or(ImagePins::written_in(live)).filtered(|tag| tags.contains(tag));
    record.pins.insert(version.digest.clone(), pins);
}
