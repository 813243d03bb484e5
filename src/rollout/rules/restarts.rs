//! Passes the restarts of the other tool's Deployment on to both versions.

use crate::api::workload::{RestartMarkers, Workload, pod_source};
use crate::rollout::input::context::AgentContext;
use crate::rollout::state::restart::{OriginalIdentity, RestartCause, RestartId};
use crate::workload::AgentSide;

/// The next value of `RunningVersion::original`.
pub(super) fn original_identity(agent: &AgentContext<'_>) -> Option<OriginalIdentity> {
    if !agent.safeguards.maintains_stable {
        return None;
    }
    let before = agent.state.pods.running.original.as_ref();
    let Some(live) = &agent.world.other_tool.as_ref()?.deployment else { return before.cloned() };
    let uid = live.text("/metadata/uid")?.to_owned();
    let is_recreated = before.is_some_and(|before| before.is_recreated || before.uid != uid);
    Some(OriginalIdentity { uid, is_recreated })
}

/// Whether stable has yet to get the last restart.
pub(crate) fn is_due(agent: &AgentContext<'_>) -> bool {
    agent.safeguards.maintains_stable && desired(agent, AgentSide::Stable) != agent.last_restart(AgentSide::Stable)
}

/// The restart that a version is to have. It stays if a tool removes the markers, as Flux does.
pub(crate) fn desired(agent: &AgentContext<'_>, side: AgentSide) -> Option<RestartId> {
    let before = agent.last_restart(side);
    let Some(original) = original_identity(agent) else { return before };
    let markers = RestartMarkers::of(agent.deployed_template()).digest();
    let cause = match markers.as_deref() {
        None if before.as_ref().is_some_and(|before| before.is_of_installation(&original.uid)) => return before,
        markers if original.is_recreated => RestartCause::Reinstallation { uid: &original.uid, markers },
        None => return before,
        Some(markers) if before.is_none() && is_in_version(agent, markers) => return None,
        Some(markers) => RestartCause::Markers(markers),
    };
    Some(RestartId::new(cause))
}

/// Whether Serin 0.4.0 has made these `markers` part of a version. An upgrade must replace no pod.
fn is_in_version(agent: &AgentContext<'_>, markers: &str) -> bool {
    let of_stable = pod_source(&agent.world.agent).template().map(Workload::template);
    let of_candidate = agent.candidate.as_ref().map(|candidate| candidate.written.pod_template());
    of_stable
        .iter()
        .chain(&of_candidate)
        .any(|template| RestartMarkers::of(template).digest().as_deref() == Some(markers))
}
