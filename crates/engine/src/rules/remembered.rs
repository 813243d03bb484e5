//! Decides which proven versions to trust if the state of an agent comes from the status branch.
//!
//! A new cluster cannot run a version whose PromptPack was deleted, and people who can push to the
//! status branch can forge a proven version.

use std::sync::Arc;

use serde_json::json;

use crate::rules::on_edit::{rolls_out_edits, was_in_git};
use crate::state::recorded::RolloutState;
use serin_api::prompt_pack::resolve_pack;
use serin_api::version::PACK;
use serin_api::workload::VersionSource;
use serin_api::{PromptPackRef, Version};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::Desired;

/// Whether the proven versions must be found in git, because stable would run one of them instead
/// of the version in the manifest.
pub fn are_needed(state: &RolloutState, manifest: &Object) -> bool {
    let is_new = || !state.is_proven(&Version::of(manifest), manifest.namespace());
    let has_versions_in_git = VersionSource::of(manifest) == VersionSource::Git;
    has_versions_in_git && rolls_out_edits(manifest) && state.last_proven().is_some() && is_new()
}

/// Forgets the versions whose PromptPack was deleted in git, and is not among the `live` ones. With
/// `rollout-all`, their pods stay proven, with the pack of the manifest.
pub fn forget_deleted(state: &mut RolloutState, manifest: &Object, desired: &Desired, live: &[Arc<Object>]) {
    let namespace = manifest.namespace();
    let is_pack = |key: &ObjectKey| key.kind == Kind::PROMPT_PACK && key.namespace == namespace;
    let in_git = desired.objects.iter().filter(|(key, _)| is_pack(key)).map(|(_, manifest)| manifest.object());
    let in_git: Vec<Arc<Object>> = in_git.collect();
    let all = [&in_git, live].concat();
    let pack = json!({PACK.path: manifest.spec()[PACK.path]});
    state.change_proven(|proven| match is_deleted(&proven, namespace, &in_git, &all) {
        true => proven.has_pods().then(|| proven.with_candidate(&pack)),
        false => Some(proven),
    });
}

/// Whether these earlier manifests of the agent have all proven versions, so that no more have to
/// be read.
pub fn were_all_in_git(state: &RolloutState, earlier: &[Object]) -> bool {
    state.proven_versions().iter().all(|proven| is_genuine(proven, earlier))
}

/// Forgets the versions that none of the `earlier` manifests of the agent has.
pub fn forget_forged(state: &mut RolloutState, earlier: &[Object]) {
    state.change_proven(|proven| Some(proven).filter(|proven| is_genuine(proven, earlier)));
}

/// Whether a proven version was in one of the `earlier` manifests. If it includes pods, their
/// fields must have been restored from a manifest.
fn is_genuine(proven: &Version, earlier: &[Object]) -> bool {
    proven.has_pods() == proven.has_pod_fields() && was_in_git(proven, earlier)
}

/// Whether the PromptPack version of `proven` was deleted. Git then has other versions of the pack,
/// and neither git nor the cluster has this version.
fn is_deleted(proven: &Version, namespace: &str, in_git: &[Arc<Object>], all: &[Arc<Object>]) -> bool {
    let Some(reference) = proven.get(PACK).and_then(PromptPackRef::read) else { return true };
    let is_other_version = |pack: &Arc<Object>| pack.text("/spec/packName") == Some(&reference.name);
    in_git.iter().any(is_other_version) && resolve_pack(all, namespace, &reference).is_err()
}
