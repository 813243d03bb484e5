//! What Serin adds to the template of a version that it holds for another tool: the last restart,
//! and the digests of its floating tags. Neither is part of the version.

use serde_json::Value;

use crate::input::context::AgentContext;
use crate::input::deployment::Deployment;
use crate::input::version::AgentVersion;
use crate::rules::{pins, restarts};
use crate::state::images::ImageRecord;
use serin_api::names::{PORT_ANNOTATION, RESTART_ANNOTATION};
use serin_api::workload::{CachedContainers, ImagePins, has_traffic_gate};
use serin_base::object::Object;
use serin_workload::AgentSide;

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
    let recorded = images.pins_of(&version.digest);
    let has_new_pods = !keeps_version || replaces_pods(live, &template);
    if has_new_pods || pins::has_moved(agent, side, images, &recorded) {
        recorded.pin(&mut template);
    } else {
        // A digest alone is no reason to replace pods.
        let kept = pins::kept(agent, side, images);
        recorded.filtered(|tag| kept.has(tag)).or(kept).pin(&mut template);
    }

    // Neither is a pull policy, unless it keeps a container from starting.
    let has_new_pods = has_new_pods || ImagePins::written_in(&template) != pins::written(agent, side);
    let cannot_pull = agent.current_pods(side).any(|pod| pod.failed_pull().is_some());
    // An admission policy can require `Always`, for Deployments or only for pods.
    let is_refused = agent.world.server.refused_applies.contains_key(&deployment.key());
    let cached = if agent.deployment(side).is_some_and(Deployment::has_refused_pull_policy) && !cannot_pull {
        CachedContainers::default()
    } else if (has_new_pods || cannot_pull) && !is_refused {
        CachedContainers::pinned_in(&template, agent.deployed_template())
    } else {
        CachedContainers::of(live)
    };
    cached.apply_to(&mut template);
    deployment.set(&["spec", "template"], template);
}

/// Whether two templates of one version differ.
fn replaces_pods(live: &Value, desired: &Value) -> bool {
    let differs = |name: &str| live["metadata"]["annotations"][name] != desired["metadata"]["annotations"][name];
    differs(RESTART_ANNOTATION)
        || differs(PORT_ANNOTATION)
        || has_traffic_gate(&live["spec"]) != has_traffic_gate(&desired["spec"])
}
