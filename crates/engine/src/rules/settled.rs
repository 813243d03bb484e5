//! Settled candidates: those that equal the spec.
//!
//! For example, a person set the spec to the candidate's version and left the candidate in the
//! manifest. It must not start when the spec changes again. So Serin remembers it, and commits its
//! removal.

use serde_json::json;

use crate::input::context::AgentContext;
use crate::rules::on_edit;
use crate::state::recorded::RolloutState;
use serin_api::candidate::equals_spec;
use serin_base::ids::Digest;
use serin_base::object::{Object, short_hash};

/// Remembers a candidate that equals the spec, until the manifest has another candidate or none.
pub(crate) fn update(agent: &AgentContext<'_>, state: &mut RolloutState) {
    if !agent.is_synced() {
        return;
    }
    if on_edit::is_candidate_edit(agent) {
        state.set_settled(None);
        return;
    }
    let equals_spec = agent.candidate.as_ref().is_some_and(|candidate| candidate.digest == agent.stable.digest);
    let is_settled = equals_spec || is_settled(agent, state);
    state.set_settled(if is_settled { digest_as_written(agent) } else { None });
}

/// Whether the candidate equals the spec, or did so before the spec changed.
pub(crate) fn is_settled(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    state.is_settled(digest_as_written(agent).as_ref())
}

/// Whether the candidate of `manifest` is to be removed. A candidate that follows a track stays,
/// because it can get a new version.
pub(crate) fn is_to_be_removed(agent: &AgentContext<'_>, state: &RolloutState, manifest: &Object) -> bool {
    let is_pinned = agent.candidate.as_ref().is_some_and(|candidate| candidate.pack_ref.version.is_some());
    is_settled(agent, state) && (is_pinned || equals_spec(manifest))
}

/// Identifies the candidate by the fields that it sets. Inherited fields are left out, because they
/// change with the spec.
fn digest_as_written(agent: &AgentContext<'_>) -> Option<Digest> {
    let candidate = agent.candidate.as_ref()?;
    let written = agent.world.agent.at("/spec/rollout/candidate")?;
    // A candidate that follows a track is another one with each new version of the pack.
    let is_on_track = written.get("promptPackRef").is_some() && candidate.pack_ref.version.is_none();
    let version = candidate.release.as_ref().filter(|_| is_on_track);
    Some(Digest::new(short_hash(json!([written, version]).to_string().as_bytes())))
}
