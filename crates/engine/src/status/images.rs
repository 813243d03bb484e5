//! What the status says about floating tags.

use crate::input::context::AgentContext;
use crate::rules::floating_tags::{awaits_pull, due_pull};
use crate::rules::pins;
use crate::state::recorded::RolloutState;
use serin_api::workload::{floating_tags, third_party_tags, unpinnable_images};
use serin_workload::AgentSide;

/// The images with which a new stable pod can run untested code, and those that releases keep.
pub(super) fn warnings(agent: &AgentContext<'_>, state: &RolloutState) -> Vec<String> {
    let template = agent.live_template(AgentSide::Stable);
    let version = agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref());
    let pins = version.map(|version| state.pods.running.images.pins_of(version)).unwrap_or_default();
    let mut warnings = unpinnable_images(template);
    for tag in floating_tags(template) {
        warnings.push(if pins.has(tag) {
            format!("the next restart or release pins {tag} to its digest; until then, a new stable pod pulls the tag")
        } else if agent.safeguards.maintains_stable {
            format!(
                "image {tag} is not guarded if its tag moves, because no stable pod reports a digest of that repository"
            )
        } else {
            format!("image {tag} is not guarded if its tag moves; remove `rollout.preset`")
        });
    }
    let running = pins.or(pins::written(agent, AgentSide::Stable));
    for tag in third_party_tags(agent.deployed_template()).into_iter().filter(|tag| running.has(tag)) {
        warnings.push(format!("a release keeps the digest of {tag}; to update it, restart the Deployment"));
    }
    warnings
}

/// What becomes of a restart whose tags are not pulled yet.
pub(super) fn pending_pull(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    let images = &state.pods.running.images;
    if state.active.is_some() {
        return awaits_pull(agent, images).then(|| "Serin checks the image tags again after this rollout".to_owned());
    }
    due_pull(agent, images).map(|_| "checking whether an image tag has moved".to_owned())
}
