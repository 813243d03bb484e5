//! What Serin adds to the template of a version that it holds for another tool: the last restart,
//! and the digests of its floating tags. Neither is part of the version.

use serde_json::Value;

use crate::api::names::{PORT_ANNOTATION, RESTART_ANNOTATION};
use crate::api::workload::{ImagePins, has_traffic_gate};
use crate::object::Object;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::version::AgentVersion;
use crate::rollout::rules::restarts;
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
    if let Some(restart) = restarts::desired(agent, side) {
        template["metadata"]["annotations"][RESTART_ANNOTATION] = restart.to_string().into();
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
