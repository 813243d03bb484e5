//! What is wrong with the manifests of a push.

use std::collections::{BTreeMap, BTreeSet};

use crate::cli::common::connect::repository_failure;
use crate::cli::common::overlay::check_overlay;
use crate::cli::exit::Failure;
use crate::cli::preview::manifests::PreviewedManifests;
use crate::cli::preview::report::Change;
use serin_api::Version;
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::policy::check_policies;
use serin_engine::rules::on_edit::{ClusterManifest, rolls_out_edits};
use serin_manifest::{
    Diagnostic, OnEdit, add_positions, check_edits, check_edits_of_pods, check_images, check_references,
    rejected_before,
};
use serin_report::status::AgentStatus;

/// The errors in all files, and what policies say about the changes.
pub(super) async fn errors(
    before: &PreviewedManifests,
    after: &PreviewedManifests,
    changes: &BTreeMap<ObjectKey, Change>,
) -> Result<Vec<Diagnostic>, Failure> {
    let (desired, earlier) = (&after.loaded.desired, &before.loaded.desired);
    let mut found: Vec<Diagnostic> = desired.diagnostics.iter().filter(|it| it.is_error()).cloned().collect();
    found.extend(check_policies(&after.loaded.policies, desired, Some(earlier), |path| after.read_file(path)));
    if changes.keys().any(|key| [Kind::PROMPT_PACK, Kind::CONFIG_MAP].contains(&key.kind)) {
        let mut of_packs = before.published_packs().errors(desired).await.map_err(repository_failure)?;
        add_positions(&mut of_packs, |path| after.read_file(path));
        found.extend(of_packs);
    }
    Ok(found)
}

/// The warnings about what changes.
pub(super) fn warnings(
    before: &PreviewedManifests,
    after: &PreviewedManifests,
    changes: &BTreeMap<ObjectKey, Change>,
    agents: &BTreeSet<AgentKey>,
    statuses: &BTreeMap<AgentKey, AgentStatus>,
) -> Vec<Diagnostic> {
    let desired = &after.loaded.desired;
    let read = |path: &TreePath| after.read_file(path);
    let is_concerned =
        |key: &ObjectKey| changes.contains_key(key) || key.as_agent().is_some_and(|agent| agents.contains(&agent));
    let of_files = desired.diagnostics.iter().filter(|problem| !problem.is_error());
    let of_files = of_files.filter(|problem| problem.object.as_ref().is_some_and(is_concerned));
    let mut found: Vec<Diagnostic> = of_files.cloned().collect();
    found.extend(check_references(desired, is_concerned, read));
    found.extend(check_images(desired, is_concerned, read));
    found.extend(check_edits(desired, &before.loaded.desired, read));
    // A setting of the source may roll it out. A note says so.
    let skips_steps = |problem: &Diagnostic| {
        let status = problem.object.as_ref().and_then(|key| statuses.get(&key.as_agent()?));
        let manifest = problem.object.as_ref().and_then(|key| before.loaded.desired.objects.get(key));
        status.is_none_or(|status| status.on_edit() != OnEdit::RolloutAll)
            || manifest.is_some_and(|manifest| OnEdit::of(&manifest.object()) == OnEdit::RolloutAll)
    };
    found.extend(check_edits_of_pods(desired, &before.loaded.desired, read).into_iter().filter(skips_steps));
    let rejected = agents.iter().filter_map(|agent| {
        let key = ObjectKey::agent(agent);
        let (manifest, state) = (desired.objects.get(&key)?, statuses.get(agent)?.state.as_ref()?);
        // An edit of the spec can be the candidate, too.
        let spec = Version::of(&manifest.object());
        let edit = rolls_out_edits(&manifest.object()) && !state.is_proven(&spec, &agent.namespace);
        let on_trial = ClusterManifest::of(manifest.object(), state).on_trial().or(edit.then_some(spec))?;
        let rejected = state.rejection(&on_trial.known_digest(&agent.namespace)?)?;
        let candidate = &rejected.candidate.title;
        rejected_before(&key, manifest, format!("{candidate} has failed in an earlier rollout: {}", rejected.reason))
    });
    let mut rejected: Vec<Diagnostic> = rejected.collect();
    add_positions(&mut rejected, read);
    found.extend(rejected);
    check_overlay(&after.loaded, agents.iter().map(ObjectKey::agent), &mut found);
    found
}
