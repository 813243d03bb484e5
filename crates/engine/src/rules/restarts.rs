//! Passes the restarts of the other tool's Deployment on to both versions.

use crate::input::context::AgentContext;
use crate::rules::control;
use crate::state::restart::{OriginalIdentity, RestartCause, RestartId, SeenMarkers};
use serin_api::workload::{RestartMarkers, Workload, pod_source};
use serin_workload::AgentSide;

/// The next value of `RunningVersion::original`.
pub(super) fn original_identity(agent: &AgentContext<'_>) -> Option<OriginalIdentity> {
    if !agent.safeguards.maintains_stable {
        return None;
    }
    let before = agent.state.pods.running.original.as_ref();
    let Some(live) = &agent.world.other_tool.as_ref()?.deployment else { return before.cloned() };
    let uid = live.text("/metadata/uid")?.to_owned();
    let is_recreated = before.is_some_and(|before| before.is_recreated || before.uid != uid);
    let markers = seen_markers(agent, before.and_then(|before| before.markers.as_ref()));
    Some(OriginalIdentity { uid, is_recreated, markers })
}

/// A new marker is a restart, unless it is about a ConfigMap that the pods read from a copy.
fn seen_markers(agent: &AgentContext<'_>, before: Option<&SeenMarkers>) -> Option<SeenMarkers> {
    let all = RestartMarkers::of(agent.deployed_template());
    let of_all = all.digest()?;
    let mut relevant = all.clone();
    let versions = agent.candidate.iter().chain([&agent.stable]);
    for copied in versions.filter_map(|version| version.written.content()).flat_map(|content| &content.items) {
        relevant.ignore_config_map(&copied.name);
    }
    let has_stable_all = agent.last_restart(AgentSide::Stable).is_some_and(|restart| restart.is_of_markers(&of_all));
    let digest = match before {
        Some(before) if relevant.hashes().is_subset(&before.hashes) => before.digest.clone(),
        // Earlier releases counted all markers, and an upgrade must replace no pod.
        None if has_stable_all || is_in_version(agent, &of_all) => Some(of_all),
        Some(_) | None => relevant.digest(),
    };
    Some(SeenMarkers { hashes: all.hashes(), digest })
}

/// Whether stable has yet to get the last restart.
pub(crate) fn is_due(agent: &AgentContext<'_>) -> bool {
    agent.safeguards.maintains_stable && desired(agent, AgentSide::Stable) != agent.last_restart(AgentSide::Stable)
}

/// The restart that a version is to have now.
pub(crate) fn desired(agent: &AgentContext<'_>, side: AgentSide) -> Option<RestartId> {
    if side == AgentSide::Stable && control::restart::withheld(agent).is_some() {
        return agent.last_restart(side);
    }
    requested(agent, side)
}

/// The restart that the tool asks for. It stays if the tool removes the markers, as Flux does.
pub(super) fn requested(agent: &AgentContext<'_>, side: AgentSide) -> Option<RestartId> {
    let before = agent.last_restart(side);
    let Some(original) = original_identity(agent) else { return before };
    let markers = original.markers.and_then(|markers| markers.digest);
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
