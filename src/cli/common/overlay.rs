//! What commands need for a source that is built.

use std::path::Path;
use std::sync::Arc;

use futures::FutureExt as _;

use crate::cli::common::connect::repository_failure;
use crate::cli::common::loaded_source::LoadedSource;
use crate::cli::exit::{ExitStatus, Failure};
use serin_base::object::ObjectKey;
use serin_controller::reconcile::sources::LoadedCommit;
use serin_controller::settings::SourceOptions;
use serin_git::checkout::Checkout;
use serin_manifest::{CheckRule, Diagnostic, about_field, add_positions, unresolved};
use serin_revert::render::{StaleReference, WriteFailure};

/// For how many agents edits are tried. Each can take builds.
const MAX_TRIED: usize = 20;

/// Loads the working tree or a commit of a clone, as the daemon does.
pub(crate) fn load_checkout(checkout: Checkout, options: &SourceOptions) -> Result<Arc<LoadedCommit>, Failure> {
    let fetch = LoadedSource::fetch(Arc::new(checkout), options.clone());
    let fetched = fetch.now_or_never().expect("a clone answers at once").map_err(repository_failure)?;
    Ok(fetched.loaded)
}

/// Adds warnings about overlay entries that have no effect, and about those `agents` whose
/// decisions cannot be written to it. These warnings replace the diagnostics in `found` about the
/// same references.
pub(crate) fn check_overlay(
    loaded: &LoadedCommit,
    agents: impl Iterator<Item = ObjectKey>,
    found: &mut Vec<Diagnostic>,
) {
    let Some(overlay) = &loaded.overlay else { return };
    for StaleReference { file, reference, hint } in overlay.build.stale_references() {
        let Some((key, _)) = loaded.desired.objects.iter().find(|(_, manifest)| manifest.file == file) else {
            continue;
        };
        let mut wanted = reference.key;
        if wanted.namespace.is_empty() {
            wanted.namespace.clone_from(&key.namespace);
        }
        found.retain(|other| other.file != file || other.field != reference.place);
        let mut warning = Vec::from_iter(unresolved(&loaded.desired, key, &reference.place, &wanted));
        add_positions(&mut warning, |path| Some(overlay.build.text(path)?.to_vec()));
        found.extend(warning.pop().map(|warning| warning.hint(hint)));
    }
    found.extend(overlay.entries_without_effect());
    let manifests = agents.filter_map(|key| Some((loaded.desired.objects.get(&key)?, key)));
    let with_steps = manifests.filter(|(manifest, _)| manifest.object().at("/spec/rollout").is_some());
    let warnings = with_steps.take(MAX_TRIED).filter_map(|(manifest, key)| {
        let why = overlay.check_writable(&manifest.file, &manifest.object()).err()?;
        let message = format!("Serin cannot commit its decisions: {why}");
        let warning = about_field(&key, manifest, CheckRule::Suspicious, "", message);
        Some(warning.hint("a rollback takes the traffic away, but a person has to commit it"))
    });
    found.extend(warnings);
}

/// The failure of a command whose edit cannot be written.
pub(crate) fn write_failure(failure: &WriteFailure) -> Failure {
    let status = match failure {
        WriteFailure::Blocked(_) => ExitStatus::Findings,
        WriteFailure::Machine(_) => ExitStatus::Unavailable,
    };
    Failure::message(status, failure.to_string())
}

/// Adds a hint to the failure of a command that has read an overlay as plain files.
pub(crate) fn with_build_hint(failure: Failure, directory: &Path, options: &SourceOptions) -> Failure {
    let is_overlay = options.rules.build.is_none() && directory.join("kustomization.yaml").is_file();
    if is_overlay { failure.hint("if Serin builds this directory, add --build kustomize") } else { failure }
}

/// The notes that Serin will remove patches, so that agents change although the build does not.
pub(crate) fn revealing_notes(loaded: &LoadedCommit) -> Vec<String> {
    let Some(overlay) = &loaded.overlay else { return Vec::new() };
    let agents = loaded.desired.objects.iter().filter_map(|(key, manifest)| Some((key.as_agent()?, &manifest.file)));
    let hidden = agents.filter(|(_, file)| overlay.has_patches(file)).take(MAX_TRIED);
    let revealed = hidden.filter(|(_, file)| matches!(overlay.reveal_base(file), Ok(Some(_))));
    let note = |(agent, _)| {
        let file = overlay.build.entry_file();
        format!(
            "Serin will remove its patch in {file}, and {agent} then gets the values of the base; to see that, remove it"
        )
    };
    revealed.map(note).collect()
}
