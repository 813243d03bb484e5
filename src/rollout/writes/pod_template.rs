//! What Serin adds to the template of a version that it holds for another tool: the last restart,
//! and the digests of its floating tags. Neither is part of the version.

use serde_json::Value;

use crate::api::names::{PORT_ANNOTATION, RESTART_ANNOTATION};
use crate::api::workload::{ImagePins, RestartMarkers, Workload, has_traffic_gate, pod_source};
use crate::object::{Object, short_hash};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::version::AgentVersion;
use crate::rollout::state::images::ImageRecord;
use crate::workload::AgentSide;

/// Completes the rendered `deployment` of a version.
pub(super) fn complete(
    agent: &AgentContext<'_>,
    side: AgentSide,
    version: &AgentVersion,
    images: &ImageRecord,
    deployment: &mut Object,
) {
    if !agent.safeguards.maintains_stable {
        return;
    }
    let mut template = deployment.spec()["template"].clone();
    let live = agent.live_template(side);
    let keeps_version = agent.deployment(side).is_some_and(|live| live.digest.as_ref() == Some(&version.digest));
    if let Some(restart) = restart(agent, side) {
        template["metadata"]["annotations"][RESTART_ANNOTATION] = restart.into();
    }
    if keeps_version && agent.cut_off(side).is_some() {
        // The pods still listen on their own port.
        template["metadata"]["annotations"][PORT_ANNOTATION] = live["metadata"]["annotations"][PORT_ANNOTATION].clone();
    }
    let pins = images.pins_of(&version.digest);
    if !keeps_version || replaces_pods(live, &template) || has_moved(agent, side, images, &pins) {
        pins.pin(&mut template);
    } else {
        // A digest alone is no reason to replace pods.
        let pinned = ImagePins::written_in(live);
        pins.filtered(|tag| pinned.has(tag)).or(pinned).pin(&mut template);
    }
    deployment.set(&["spec", "template"], template);
}

/// Whether stable has yet to get the last restart of the other tool's Deployment.
pub(crate) fn is_restart_due(agent: &AgentContext<'_>) -> bool {
    let side = AgentSide::Stable;
    agent.safeguards.maintains_stable && restart(agent, side).as_deref() != agent.last_restart(side)
}

/// The value of [`RESTART_ANNOTATION`]. It stays if a tool removes the markers again, as Flux does.
fn restart(agent: &AgentContext<'_>, side: AgentSide) -> Option<String> {
    let before = agent.last_restart(side);
    let markers = RestartMarkers::of(agent.deployed_template()).digest();
    if let Some(original) = agent.original_identity().filter(|original| original.is_recreated) {
        let installation = short_hash(original.uid.as_bytes());
        return Some(match (markers, before) {
            (Some(markers), _) => format!("{installation}-{markers}"),
            (None, Some(before)) if before.starts_with(&installation) => before.to_owned(),
            (None, _) => installation,
        });
    }
    let Some(restart) = markers else { return before.map(str::to_owned) };
    // Serin 0.4.0 has made this restart a version, and an upgrade must replace no pod.
    let of_stable = pod_source(&agent.world.agent).template().map(Workload::template);
    let of_candidate = agent.candidate.as_ref().map(|candidate| candidate.written.pod_template());
    let is_in_version = of_stable
        .iter()
        .chain(&of_candidate)
        .any(|template| RestartMarkers::of(template).digest().as_ref() == Some(&restart));
    (before.is_some() || !is_in_version).then_some(restart)
}

/// Whether two templates of one version differ.
fn replaces_pods(live: &Value, desired: &Value) -> bool {
    let differs = |name: &str| live["metadata"]["annotations"][name] != desired["metadata"]["annotations"][name];
    differs(RESTART_ANNOTATION)
        || differs(PORT_ANNOTATION)
        || has_traffic_gate(&live["spec"]) != has_traffic_gate(&desired["spec"])
}

/// Whether a new pod of this version is known to pull another image than its `pins`.
fn has_moved(agent: &AgentContext<'_>, side: AgentSide, images: &ImageRecord, pins: &ImagePins) -> bool {
    if pins.is_empty() {
        return false;
    }
    let live = agent.live_template(side);
    let of_own_pods = agent.current_pods(side).map(|pod| ImagePins::reported_by(pod.object, live));
    let candidate = agent.candidate.as_ref().filter(|_| side == AgentSide::Stable);
    let of_candidate = candidate.map(|candidate| images.run_by(&candidate.written, &agent.key.namespace));
    of_own_pods.chain(of_candidate).any(|pulled| pins.moved_in(&pulled).is_some())
}
