//! Records the digests that the pods of each version run, and finds pods with other images.
//!
//! A recorded digest never changes, so stable gets another image only through a rollout.
//! `writes/pod_template.rs` decides when a Deployment gets its digests.

use std::sync::Arc;

use serde_json::Value;
use serin_base::object::{Object, items};

use crate::input::context::AgentContext;
use crate::input::pod::Pod;
use crate::input::version::AgentVersion;
use crate::state::images::ImageRecord;
use serin_api::workload::{ImagePins, floating_tags, has_pulled, third_party_tags, with_original_pull_policy};
use serin_workload::AgentSide;

pub(super) fn learn_stable(agent: &AgentContext<'_>, record: &mut ImageRecord) {
    let side = AgentSide::Stable;
    if agent.stable_deployment.is_none() && record.pins_of(&agent.stable.digest).is_empty() {
        record.pins.insert(agent.stable.digest.clone(), of_own_pods(agent));
    }
    if let Some(observed) = observed(agent, side, &agent.stable) {
        let recorded = record.pins_of(&agent.stable.digest);
        // A first version that has never had all its pods may need a corrected image.
        let is_first = recorded.is_empty() || agent.state.stable.is_none();
        let pins = if is_first { observed.or(recorded) } else { recorded.or(observed) };
        if is_first || floating_tags(agent.live_template(side)).is_empty() {
            record.tolerated = other_digests(agent, side, &pins).into_iter().collect();
        }
        record.needs_pull |= has_drifted(agent, record, &pins);
        record.pins.insert(agent.stable.digest.clone(), pins);
    }
    learn_aliases(agent, record);
}

/// The digests that the app's own ready pods run. The first stable pods start from them, so that
/// no restart of a container pulls a tag that has moved.
fn of_own_pods(agent: &AgentContext<'_>) -> ImagePins {
    let template = agent.stable.written.pod_template();
    let images = |spec: &Value| Vec::from_iter(items(&spec["containers"]).map(|container| container["image"].clone()));
    let runs_template = |pod: &&Arc<Object>| {
        let is_ready = pod.condition("Ready").is_some_and(|ready| ready["status"] == "True");
        let running = images(pod.spec());
        is_ready && !pod.is_terminating() && images(&template["spec"]).iter().all(|image| running.contains(image))
    };
    let pods = agent.world.other_tool.iter().flat_map(|objects| &objects.own_pods).filter(runs_template);
    let newest = pods.max_by_key(|pod| pod.text("/metadata/creationTimestamp"));
    newest.map(|pod| ImagePins::reported_by(pod, &template)).unwrap_or_default()
}

pub(super) fn learn_candidate(agent: &AgentContext<'_>, candidate: &AgentVersion, record: &mut ImageRecord) {
    let observed = observed(agent, AgentSide::Candidate, candidate).unwrap_or_default();
    let lost = lost_helpers(agent, record);
    let pins = record.pins_of(&candidate.digest).or(observed).filtered(|tag| !lost.has(tag));
    record.pins.insert(candidate.digest.clone(), pins);
}

/// The digests that stable has for the third-party helpers of a `candidate`.
pub(super) fn stable_helpers(agent: &AgentContext<'_>, candidate: &AgentVersion, record: &ImageRecord) -> ImagePins {
    let template = candidate.written.pod_template();
    let helpers = third_party_tags(&template);
    record.run_by(&agent.stable.written, &agent.key.namespace).filtered(|tag| helpers.contains(tag))
}

/// The digests that the Deployment of a version has, and keeps.
pub(crate) fn kept(agent: &AgentContext<'_>, side: AgentSide, record: &ImageRecord) -> ImagePins {
    let lost = if side == AgentSide::Candidate { lost_helpers(agent, record) } else { ImagePins::default() };
    written(agent, side).filtered(|tag| !lost.has(tag))
}

/// The digests that the Deployment of a version has.
pub(crate) fn written(agent: &AgentContext<'_>, side: AgentSide) -> ImagePins {
    ImagePins::written_in(&with_original_pull_policy(agent.live_template(side)))
}

/// Whether a new pod of this version may pull another image than its `pins`.
pub(crate) fn has_moved(agent: &AgentContext<'_>, side: AgentSide, record: &ImageRecord, pins: &ImagePins) -> bool {
    match side {
        _ if pins.is_empty() => false,
        AgentSide::Candidate => !other_digests(agent, side, pins).is_empty(),
        AgentSide::Stable => {
            let of_candidate =
                agent.candidate.as_ref().map(|candidate| record.run_by(&candidate.written, &agent.key.namespace));
            has_drifted(agent, record, pins) || record.moved(pins, &of_candidate.unwrap_or_default()).is_some()
        }
    }
}

/// Whether a `pod` is known to run the images that the first pod of its version has pulled. A
/// digest in its spec proves that, whichever digest its node reports.
pub(crate) fn runs_pinned_images(agent: &AgentContext<'_>, pod: &Pod<'_>, pins: &ImagePins) -> bool {
    if pins.is_empty() {
        return true;
    }
    let template = unpinned_template(agent, pod.side, pins);
    let requested = ImagePins::requested_by(pod.object, &template);
    let reported = ImagePins::reported_by(pod.object, &template);
    has_pulled(pod.object, &template)
        && pins.differences(&reported).all(|digests| requested.get(digests.tag) == Some(digests.own))
}

/// The digests of a version's floating tags. The pod whose containers have run longest decides.
/// `None`: the Deployment may have pods of another version.
fn observed(agent: &AgentContext<'_>, side: AgentSide, version: &AgentVersion) -> Option<ImagePins> {
    let deployment = agent.deployment(side)?;
    if deployment.digest.as_ref() != Some(&version.digest)
        || !deployment.is_observed
        || deployment.pods > deployment.updated
    {
        return None;
    }
    let mut pods = Vec::from_iter(agent.current_pods(side));
    pods.sort_by_cached_key(|pod| pod.last_container_start());
    let reported = pods.iter().map(|pod| ImagePins::reported_by(pod.object, agent.live_template(side)));
    let template = version.written.pod_template();
    let tags = floating_tags(&template);
    Some(reported.fold(written(agent, side), ImagePins::or).filtered(|tag| tags.contains(tag)))
}

/// The digests besides `pins` that the pods of a version report for tags that are not pinned yet.
fn other_digests(agent: &AgentContext<'_>, side: AgentSide, pins: &ImagePins) -> Vec<String> {
    let mut found = Vec::new();
    for pod in agent.current_pods(side) {
        let reported = ImagePins::reported_by(pod.object, agent.live_template(side));
        found.extend(pins.differences(&reported).map(|digests| digests.other.to_owned()));
    }
    found
}

/// Whether a new or restarted stable container has pulled an untested image.
fn has_drifted(agent: &AgentContext<'_>, record: &ImageRecord, pins: &ImagePins) -> bool {
    other_digests(agent, AgentSide::Stable, pins).iter().any(|digest| !record.tolerated.contains(digest))
}

/// If a pod asks for one digest and reports another, both are the same image.
fn learn_aliases(agent: &AgentContext<'_>, record: &mut ImageRecord) {
    let pins = record.run_by(&agent.stable.written, &agent.key.namespace);
    let template = unpinned_template(agent, AgentSide::Stable, &pins);
    for pod in agent.current_pods(AgentSide::Stable) {
        let requested = ImagePins::requested_by(pod.object, &template);
        let reported = ImagePins::reported_by(pod.object, &template);
        for digests in requested.differences(&reported) {
            record.aliases.insert(digests.other.to_owned(), digests.own.to_owned());
        }
    }
    record.aliases.retain(|_, pinned| pins.iter().any(|(_, digest)| digest == pinned));
}

/// The helper images of stable that a candidate pod cannot pull. That must not fail the release, so
/// the candidate gets their tags instead.
fn lost_helpers(agent: &AgentContext<'_>, record: &ImageRecord) -> ImagePins {
    let failed = Vec::from_iter(agent.current_pods(AgentSide::Candidate).filter_map(Pod::failed_pull));
    let Some(candidate) = &agent.candidate else { return ImagePins::default() };
    let helpers = stable_helpers(agent, candidate, record);
    let has_failed = |digest: &str| failed.iter().any(|(image, _)| image.ends_with(digest));
    helpers.clone().filtered(|tag| helpers.get(tag).is_some_and(has_failed))
}

fn unpinned_template(agent: &AgentContext<'_>, side: AgentSide, pins: &ImagePins) -> Value {
    let mut template = with_original_pull_policy(agent.live_template(side));
    pins.unpin(&mut template);
    template
}
