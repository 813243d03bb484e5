//! Finds entries of a kustomization that have no effect. `kustomize` knows no field of a custom
//! resource, and ignores an entry of `images` or a target that matches nothing.

use serde_json::{Value, json};

use super::kustomization::FILE_NAMES;
use super::origins::{Spot, text};
use super::own_files::with_entry;
use crate::render::Overlay;
use crate::render::output::Build;
use serin_api::references::{Reference, ReferenceField, images, references};
use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::{ImageRef, Kind, Object, ObjectKey};
use serin_manifest::{CheckRule, Diagnostic, Position};

/// The lists whose entries can have a `target`.
const TARGETED: [&str; 2] = ["patches", "patchesJson6902"];

/// A reference that still has the old name of an object that `kustomize` has renamed.
pub struct StaleReference {
    /// The built file with the reference.
    pub file: TreePath,
    pub reference: Reference,
    pub hint: String,
}

impl Overlay {
    /// The warnings about entries of kustomizations. Takes one build if a patch has a target.
    pub fn entries_without_effect(&self) -> Vec<Diagnostic> {
        if self.build.failure.is_some() || self.is_chart() {
            return Vec::new();
        }
        [self.build.unset_images(), self.build.unused_images(), self.build.unused_generators(), self.unused_patches()]
            .concat()
    }

    /// Finds patches that select no object. It builds a copy of the kustomization in which a probe
    /// before each patch marks the objects that its target selects.
    fn unused_patches(&self) -> Vec<Diagnostic> {
        let (file, mut inputs) = (self.build.entry_file(), self.build.inputs.clone());
        let (mut own, mut probed) = (Spot::new(&file, 0, "").read(&inputs), Vec::new());
        for list in TARGETED {
            let Some(entries) = own.get_mut(list).and_then(Value::as_array_mut) else { continue };
            for (i, entry) in std::mem::take(entries).into_iter().enumerate() {
                let in_file =
                    crate::render::resolve(&inputs.root, text(&entry["path"])).and_then(|it| inputs.files.get(&it));
                let patch = in_file.map_or(text(&entry["patch"]).into(), |it| decode_lossy(it));
                // Skip patches with `$patch`. They can delete an object, and its mark with it.
                if entry["target"].is_object() && !patch.contains("$patch") {
                    let mark = format!("serin-probe-{list}-{i}-x");
                    let probe = json!([{"op": "add", "path": format!("/{mark}"), "value": "x"}]);
                    entries.push(json!({"target": entry["target"], "patch": probe.to_string()}));
                    probed.push((Spot::new(&file, 0, format!("/{list}/{i}/target")), mark));
                }
                entries.push(entry);
            }
        }
        inputs.files.insert(file, own.to_string().into_bytes().into());
        let build = (!probed.is_empty()).then(|| self.builder.build(inputs).ok()).flatten();
        let Some(build) = build.filter(|build| build.failure.is_none()) else { return Vec::new() };
        let unused = probed.iter().filter(|(_, mark)| !build.has_text(mark));
        let warning = |spot| self.build.warning(spot, "the patch has no effect, because its target selects no object");
        unused.map(|(spot, _)| warning(spot).hint("correct the target, or remove the patch")).collect()
    }
}

impl Build {
    /// The references that `kustomize` has not changed with the names of their objects.
    pub fn stale_references(&self) -> Vec<StaleReference> {
        let objects: Vec<(&TreePath, Object)> = self.objects().collect();
        let renamed = |ObjectKey { kind, namespace, name }: &ObjectKey| {
            let is_like = |it: &&Object| it.is_of(kind) && it.namespace() == namespace && it.name().contains(name);
            let mut alike = objects.iter().map(|(_, object)| object).filter(is_like);
            alike.find(|it| self.origin(it).is_some_and(|origin| origin.was_named(name)))
        };
        let named =
            objects.iter().flat_map(|(file, it)| references(it, it.namespace()).into_iter().map(move |it| (file, it)));
        let stale = named.filter(|(_, reference)| self.file_of(&reference.key).is_none()).filter_map(|(file, reference)| {
            let ReferenceField { owner, path, target, .. } = reference.field;
            let hint = format!(
                "kustomize has renamed it to {:?}, and does not know this reference; add a file to `configurations` \
                 with `nameReference: [{{kind: {}, fieldSpecs: [{{kind: {}, path: {path}}}]}}]`",
                renamed(&reference.key)?.name(), target.kind, owner.kind
            );
            Some(StaleReference { file: TreePath::clone(file), reference, hint })
        });
        stale.collect()
    }

    /// The entries of `images` that name the image of an agent, and have not changed it.
    fn unset_images(&self) -> Vec<Diagnostic> {
        let own = self.entry_file();
        let is_kustomization =
            |path: &&TreePath| path.as_str().rsplit('/').next().is_some_and(|it| FILE_NAMES.contains(&it));
        let entries: Vec<_> =
            self.inputs().keys().filter(is_kustomization).flat_map(|file| self.images_in(file)).collect();
        let mut found = Vec::new();
        for (_, agent) in self.objects().filter(|(_, object)| object.is_of(&Kind::AGENT_RUNTIME)) {
            for (path, image) in images(&agent).map(|it| (it.path, it.text)) {
                let mut named: Vec<_> =
                    entries.iter().filter(|(_, it)| it["name"] == ImageRef::parse(image).repository).collect();
                // The entries of the overlay take precedence over those of its bases.
                if named.iter().any(|(spot, _)| spot.file == own) {
                    named.retain(|(spot, _)| spot.file == own);
                }
                let is_unset = named.iter().all(|(_, entry)| with_entry(image, entry) != image);
                found.extend(named.last().filter(|_| is_unset).map(|(spot, _)| {
                    let hint =
                        format!("add a file to `configurations` with `images: [{{kind: AgentRuntime, path: {path}}}]`");
                    self.warning(
                        spot,
                        &format!("the entry has no effect on agent {}, which keeps {image}", agent.name()),
                    )
                    .hint(hint)
                }));
            }
        }
        found
    }

    /// The entries of `images` in the overlay whose name no image has.
    fn unused_images(&self) -> Vec<Diagnostic> {
        let is_used =
            |entry: &Value| ["name", "newName"].iter().filter_map(|it| entry[it].as_str()).any(|it| self.has_image(it));
        let unused = self.images_in(&self.entry_file()).into_iter().filter(|(_, entry)| !is_used(entry));
        let warning = |(spot, entry): (Spot, Value)| {
            let message = format!("the entry has no effect, because no image has the name {}", entry["name"]);
            self.warning(&spot, &message)
                .hint("write the name as in the manifest, with its registry and without its tag")
        };
        unused.map(warning).collect()
    }

    /// The generated objects that nothing in the build names. Their names have a hash, so nothing
    /// outside of the build can name them.
    fn unused_generators(&self) -> Vec<Diagnostic> {
        let unused = self.objects().filter_map(|(path, object)| {
            let origin = self.origin(&object).filter(|it| it.is_generated() && !it.was_named(object.name()))?;
            // The declared name counts as a use too, because a stale reference has its own warning.
            let names = [object.name(), &format!(": {}\n", origin.declared_name())].map(str::to_owned);
            let is_named = |text: &[u8]| names.iter().any(|name| decode_lossy(text).contains(name));
            self.texts().all(|(other, text)| other == path || !is_named(text)).then(|| {
                let message = format!("the generator has no effect, because nothing names {}", origin.declared_name());
                self.warning(&origin.declared, &message).hint("correct its name or the reference, or remove it")
            })
        });
        unused.collect()
    }

    fn images_in(&self, kustomization: &TreePath) -> Vec<(Spot, Value)> {
        let entries = Spot::new(kustomization, 0, "/images").read(&self.inputs);
        let spot = |i: usize| Spot::new(kustomization, 0, format!("/images/{i}"));
        entries.as_array().into_iter().flatten().enumerate().map(|(i, entry)| (spot(i), entry.clone())).collect()
    }

    /// Whether any field of any kind may be this image, because `configurations` can add fields.
    fn has_image(&self, name: &str) -> bool {
        let is_it = |line: &str| {
            line.split_once(": ").is_some_and(|(key, it)| {
                !key.ends_with("name") && ImageRef::parse(it.trim_matches(['"', '\''])).repository == name
            })
        };
        self.texts().any(|(_, text)| decode_lossy(text).lines().any(is_it))
    }

    fn has_text(&self, part: &str) -> bool {
        self.texts().any(|(_, text)| decode_lossy(text).contains(part))
    }

    fn objects(&self) -> impl Iterator<Item = (&TreePath, Object)> {
        self.files.keys().filter_map(|path| Some((path, self.object(path)?)))
    }

    fn warning(&self, spot: &Spot, message: &str) -> Diagnostic {
        let at = self.position(spot, "").unwrap_or(Position::START);
        let warning = Diagnostic { file: spot.file.clone(), ..Diagnostic::new(at, CheckRule::Suspicious, "", message) };
        self.inputs().get(&spot.file).into_iter().fold(warning, |warning, contents| warning.with_line_of(contents))
    }
}
