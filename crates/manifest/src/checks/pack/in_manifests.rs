//! Checks the packs among manifests for the agents that use them, and finds the problems' lines in
//! the YAML files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{ACCEPT_INVALID_PACK, PackCheck, ignores, pack_file};
use crate::assemble::Desired;
use crate::checks::embedded_file::place_in_config_map;
use crate::checks::references::{FileFields, PacksByName, of_kind};
use crate::file::Manifest;
use crate::syntax::Diagnostic;
use crate::syntax::documents::only_documents_at;
use serin_api::candidate::pack_refs;
use serin_api::preset::Preset;
use serin_api::prompt_pack::{PACK_FILE, PromptPack, resolve_pack};
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};

/// One `promptPackRef` of an agent.
struct PackUse {
    agent: ObjectKey,
    check: Option<PackCheck>,
    /// The name of the PromptPack that it selects.
    selected: Option<String>,
    is_candidate: bool,
    /// Whether an edit of the pack is rolled out.
    includes_content: bool,
}

/// Warns of invalid packs. Only checks a pack if `is_checked` selects its PromptPack, its ConfigMap
/// or an agent that uses this version.
pub(crate) fn check_packs(
    desired: &Desired,
    packs: &PacksByName,
    is_checked: impl Fn(&ObjectKey) -> bool,
    mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let uses = uses(desired, packs);
    // The command cannot edit a chart, and needs more flags for an overlay.
    let publish = if desired.is_built { "publish it as a new version" } else { "run `serin pack publish`" };
    let mut by_file: BTreeMap<&TreePath, BTreeMap<&ObjectKey, Vec<Diagnostic>>> = BTreeMap::new();
    for (name, pack) in packs.iter().flat_map(|(name, versions)| versions.iter().map(move |pack| (name, pack))) {
        let key = PromptPack::content_of(pack);
        let Some((key, manifest)) = key.and_then(|key| desired.objects.get_key_value(&key)) else { continue };
        let uses = uses.get(name).map(Vec::as_slice).unwrap_or_default();
        let direct: Vec<&PackUse> = uses.iter().filter(|it| it.selected.as_deref() == Some(pack.name())).collect();
        if is_checked(key) || is_checked(&pack.key()) || direct.iter().any(|it| is_checked(&it.agent)) {
            let found = check_version(pack, &manifest.object(), uses, &direct, publish);
            if !found.is_empty() {
                // Several PromptPacks can have the same ConfigMap.
                by_file.entry(&manifest.file).or_default().entry(key).or_insert(found);
            }
        }
    }
    let mut all = Vec::new();
    for (path, config_maps) in by_file {
        let lines = config_maps.keys().map(|key| desired.objects[*key].line).collect();
        let text = read(path).and_then(|contents| only_documents_at(path, &contents, &lines));
        let fields = text.as_deref().and_then(|text| FileFields::read(path, text));
        for (key, found) in config_maps {
            all.extend(place_in_manifest(found, &desired.objects[key], fields.as_ref()));
        }
    }
    all
}

/// Whether the candidate of an agent has an invalid pack, and its spec a valid one. `false` if the
/// manifests do not have both.
pub fn has_invalid_candidate(desired: &Desired, agent: &ObjectKey) -> bool {
    let Some(manifest) = desired.objects.get(agent).map(|manifest| manifest.object()) else { return false };
    let Some(check) = PackCheck::of_agent(&manifest) else { return false };
    let packs: Vec<Arc<Object>> = of_kind(desired, &Kind::PROMPT_PACK).map(|(_, pack)| pack.object()).collect();
    let is_valid = |reference| {
        let pack = resolve_pack(&packs, &agent.namespace, reference).ok()?;
        let config_map = desired.objects.get(&PromptPack::content_of(pack)?)?;
        Some(check.of_config_map(&config_map.object()).is_empty())
    };
    let references = pack_refs(&manifest);
    references.iter().map(is_valid).eq([Some(true), Some(false)])
}

/// The references to each pack, by namespace and `spec.packName`.
fn uses(desired: &Desired, packs: &PacksByName) -> BTreeMap<(String, String), Vec<PackUse>> {
    let mut uses: BTreeMap<_, Vec<PackUse>> = BTreeMap::new();
    for (key, manifest) in of_kind(desired, &Kind::AGENT_RUNTIME) {
        let agent = manifest.object();
        // The reference of the spec is the first.
        for (i, reference) in pack_refs(&agent).into_iter().enumerate() {
            let name = (key.namespace.clone(), reference.name.clone());
            let Some(versions) = packs.get(&name) else { continue };
            let selected = resolve_pack(versions, &key.namespace, &reference).ok().map(|pack| pack.name().to_owned());
            let check = PackCheck::of_agent(&agent);
            let includes_content = Preset::of(&agent).safeguards().includes_content;
            uses.entry(name).or_default().push(PackUse {
                agent: key.clone(),
                check,
                selected,
                is_candidate: i > 0,
                includes_content,
            });
        }
    }
    uses
}

/// The problems of one version. `uses` refer to its pack, and `direct` to this version.
fn check_version(
    pack: &Arc<Object>,
    config_map: &Object,
    uses: &[PackUse],
    direct: &[&PackUse],
    publish: &str,
) -> Vec<Diagnostic> {
    // The daemon asks only the agent whether an invalid candidate may start.
    let is_candidate = direct.iter().any(|it| it.is_candidate && it.check.is_some());
    let checks: BTreeSet<PackCheck> = match (uses, direct) {
        _ if ignores(pack) && !is_candidate => BTreeSet::new(),
        ([], _) => PackCheck::without_agent(pack, config_map).into_iter().collect(),
        (_, []) => uses.iter().filter_map(|it| it.check.clone()).collect(),
        (_, _) => direct.iter().filter_map(|it| it.check.clone()).collect(),
    };
    let mut found = checks.iter().map(|check| check.of_config_map(config_map));
    let mut found = found.find(|found| !found.is_empty()).unwrap_or_default();
    if let Some(first) = found.first_mut() {
        let correct = if direct.iter().all(|it| it.includes_content) {
            "Correct this version."
        } else {
            &format!("A pushed version that agents use cannot change: correct it, and {publish}.")
        };
        let (advice, object) = match direct {
            [] => ("Correct this version, or delete it.", "its PromptPack"),
            _ if is_candidate => (correct, "the agent"),
            _ => (correct, "its PromptPack"),
        };
        let fix = first.hint.take().map(|hint| if hint.ends_with('?') { hint + " " } else { hint + ". " });
        let fix = fix.unwrap_or_default();
        first.hint = Some(format!("{fix}{advice} To accept it, annotate {object} with {ACCEPT_INVALID_PACK}"));
    }
    found
}

/// Moves the problems of a `pack.json` to their places in the manifest of its ConfigMap. Without
/// `file`, they only have the line of the object.
pub fn place_in_manifest(
    found: Vec<Diagnostic>,
    manifest: &Manifest,
    file: Option<&FileFields<'_>>,
) -> Vec<Diagnostic> {
    let config_map = manifest.object();
    let text = pack_file(&config_map);
    place_in_config_map(found, manifest, (PACK_FILE, text.as_deref()), file)
}
