//! Which proven versions count if the state of an agent comes from the status branch.
//!
//! A new cluster cannot run a version whose PromptPack was deleted, and people who can push to the
//! status branch can forge one.

use std::sync::Arc;

use serde_json::Value;

use crate::api::PromptPackRef;
use crate::api::prompt_pack::resolve_pack;
use crate::manifest::{Desired, Manifest};
use crate::object::{Kind, Object, ObjectKey};
use crate::rollout::on_edit::was_in_git;
use crate::rollout::{ClusterManifest, RolloutState};

/// Whether stable would run a proven version, and not that of the manifest.
pub(crate) fn are_needed(state: &RolloutState, manifest: &Manifest) -> bool {
    !state.proven.is_empty() && ClusterManifest::new(manifest.object(), state).edit.is_some()
}

/// Forgets the versions whose PromptPack was deleted in git, and is not among the `live` ones.
pub(crate) fn forget_deleted(state: &mut RolloutState, namespace: &str, desired: &Desired, live: &[Arc<Object>]) {
    let is_pack = |key: &ObjectKey| key.kind == Kind::PROMPT_PACK && key.namespace == namespace;
    let in_git = desired.objects.iter().filter(|(key, _)| is_pack(key)).map(|(_, manifest)| manifest.object());
    let in_git: Vec<Arc<Object>> = in_git.collect();
    let all = [&in_git, live].concat();
    state.proven.retain(|proven| !is_deleted(proven, namespace, &in_git, &all));
}

/// Whether these earlier manifests of the agent have all proven versions, so that no more have to
/// be read.
pub(crate) fn were_all_in_git(state: &RolloutState, earlier: &[Object]) -> bool {
    state.proven.iter().all(|proven| was_in_git(proven, earlier))
}

/// Forgets the versions that none of the `earlier` manifests of the agent has.
pub(crate) fn forget_forged(state: &mut RolloutState, earlier: &[Object]) {
    state.proven.retain(|proven| was_in_git(proven, earlier));
}

/// Whether git has other versions of a proven PromptPack, and nobody has this one.
fn is_deleted(proven: &Value, namespace: &str, in_git: &[Arc<Object>], all: &[Arc<Object>]) -> bool {
    let Some(reference) = PromptPackRef::read(&proven["promptPackRef"]) else { return true };
    let is_other_version = |pack: &Arc<Object>| pack.text("/spec/packName") == Some(&reference.name);
    in_git.iter().any(is_other_version) && resolve_pack(all, namespace, &reference).is_err()
}
