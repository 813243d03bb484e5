//! Gives an overlay an object of an earlier build back, under the same name.
//!
//! The name of a generated object has a hash of its content. So a patch of Serin gives it its
//! earlier content, and `kustomize` changes all references to it, as it would after a revert. If
//! the content is part of a version, and the overlay has the generator, its files are edited
//! instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use super::hiding;
use super::origins::{HASH_CHARS, ObjectOrigin, Spot, text};
use crate::render::inputs::is_below;
use crate::render::output::{Build, objects, path_of};
use crate::render::{Overlay, WriteFailure};
use serin_api::PromptPackRef;
use serin_api::prompt_pack::{PromptPack, resolve_pack};
use serin_api::references::read_by_pods;
use serin_api::version::content::digest_of;
use serin_base::ids::TreePath;
use serin_base::object::fields::{Lists, changes};
use serin_base::object::{Kind, Object};
use serin_manifest::decision::edit::render_object;

impl Build {
    /// The built file `path`, or else the one that its generator makes in this build.
    pub(in crate::render) fn namesake(&self, path: &TreePath) -> Option<&TreePath> {
        let without_hash = |path: &TreePath| {
            let (rest, hash) = path.as_str().strip_suffix(".yaml")?.rsplit_once('-')?;
            (hash.len() == HASH_CHARS).then(|| rest.to_owned())
        };
        let is_generated =
            |path: &&TreePath| self.object(path).and_then(|it| self.origin(&it)).is_some_and(|it| it.is_generated());
        self.files.get_key_value(path).map(|(path, _)| path).or_else(|| {
            let wanted = without_hash(path)?;
            self.files.keys().filter(|other| without_hash(other).as_ref() == Some(&wanted)).find(is_generated)
        })
    }
}

impl Build {
    /// The built file with the ConfigMap of the pack in the spec of an agent.
    pub(in crate::render) fn pack_content_of(&self, agent: &Object) -> Option<&TreePath> {
        let reference = PromptPackRef::read(agent.at("/spec/promptPackRef")?)?;
        let files = self.files.keys().filter(|path| path.as_str().contains("/PromptPack."));
        let packs: Vec<Arc<Object>> = files.filter_map(|path| self.object(path)).map(Arc::new).collect();
        self.file_of(&PromptPack::content_of(resolve_pack(&packs, agent.namespace(), &reference).ok()?)?)
    }
}

impl Overlay {
    /// Lets generators make the content that `edits` give to their objects. Returns the other edits
    /// too.
    pub(in crate::render) fn with_generated_content(
        &self,
        edits: &BTreeMap<TreePath, Vec<u8>>,
    ) -> Result<(Self, BTreeMap<TreePath, Vec<u8>>), WriteFailure> {
        let (mut overlay, mut others) = (self.clone(), edits.clone());
        for (path, text) in edits {
            let is_generated = |it: &Object| overlay.build.origin(it).is_some_and(ObjectOrigin::is_generated);
            let current = overlay.build.object(path).filter(|it| it.is_of(&Kind::CONFIG_MAP) && is_generated(it));
            let Some((current, wanted)) = current.zip(objects(path, text).pop()) else { continue };
            others.remove(path);
            overlay = match overlay.with_own_files(path, &current, &wanted) {
                Ok(Some(edited)) => edited,
                Ok(None) | Err(WriteFailure::Blocked(_)) => overlay.regenerated(path, &current, &wanted)?,
                Err(failure) => return Err(failure),
            };
        }
        Ok((overlay, others))
    }

    /// Writes the content of `wanted` into the files and literals of the generator. `None`: other
    /// environments share them, or they do not make this content.
    fn with_own_files(&self, path: &TreePath, current: &Object, wanted: &Object) -> Result<Option<Self>, WriteFailure> {
        let mut inputs = self.build.inputs.clone();
        let root = inputs.root.clone();
        let Some(origin) = self.build.origin(current).filter(|it| is_below(&it.declared.file, &root)) else {
            return Ok(None);
        };
        let files = self.build.files_of_generator(origin);
        for (key, value) in wanted.at("/data").and_then(Value::as_object).into_iter().flatten() {
            match files.get(key) {
                _ if current.at("/data").is_some_and(|data| data[key] == *value) => {}
                Some(file) => drop(inputs.files.insert(file.clone(), text(value).as_bytes().into())),
                None => inputs.edit(&origin.declared, |generator| {
                    let mut literals =
                        generator.get_mut("literals").and_then(Value::as_array_mut).into_iter().flatten();
                    if let Some(literal) = literals.find(|it| text(it).split('=').next() == Some(key)) {
                        *literal = format!("{key}={}", text(value)).into();
                    }
                })?,
            }
        }
        let after = self.rebuilt(inputs, &[path], 0)?;
        let made = after.build.namesake(path).and_then(|path| after.build.object(path));
        Ok(made.is_some_and(|made| digest_of(&made) == digest_of(wanted)).then_some(after))
    }

    /// Brings back the built files among `edits` that this build lacks, and the generated objects
    /// that they name and that a patch of Serin hides. Returns the other edits too.
    pub(in crate::render) fn with_restored(
        &self,
        edits: &BTreeMap<TreePath, Vec<u8>>,
    ) -> Result<(Self, BTreeMap<TreePath, Vec<u8>>), WriteFailure> {
        let (mut overlay, mut others, mut wanted) = (self.clone(), edits.clone(), Vec::new());
        for (path, text) in edits {
            let is_built = |object: &Object| path_of(&self.build.inputs.root, &object.key()) == *path;
            let Some(object) = objects(path, text).pop().filter(is_built) else { continue };
            if self.build.text(path).is_none() {
                others.remove(path);
                wanted.push((path.clone(), object));
                continue;
            }
            let missing = read_by_pods(&object, object.namespace()).filter(|it| self.build.file_of(&it.key).is_none());
            for reference in missing.filter(|_| !self.build.hiding_patches().is_empty()) {
                let bare = self.bare()?;
                wanted.extend(bare.file_of(&reference.key).and_then(|path| Some((path.clone(), bare.object(path)?))));
            }
        }
        for (path, object) in wanted {
            overlay = match overlay.build.namesake(&path).and_then(|now| Some((now, overlay.build.object(now)?))) {
                Some((now, _)) if *now == path => continue,
                Some((now, current)) => {
                    for text in others.values_mut() {
                        *text = String::from_utf8_lossy(text).replace(current.name(), object.name()).into_bytes();
                    }
                    overlay.regenerated(now, &current, &object)?
                }
                None => overlay.with_copy_of(&object)?,
            };
            if overlay.build.text(&path).is_none() {
                return Err(self.blocked(format!("no edit of the overlay restores {}", object.key())).into());
            }
        }
        Ok((overlay, others))
    }

    /// Lets the generator of the `current` object in `path` make the content of `wanted`.
    fn regenerated(&self, path: &TreePath, current: &Object, wanted: &Object) -> Result<Self, WriteFailure> {
        let content = |object: &Value| {
            let map = |field: &str| object[field].as_object().cloned().unwrap_or_default();
            json!({"data": map("data"), "binaryData": map("binaryData")})
        };
        let unknown = || self.blocked(format!("cannot find the generator of {}", current.key()));
        let (origin, base) = self.build.origin(current).zip(self.without_patches(path)?).ok_or_else(unknown)?;
        let to_hide = changes("", &content(&base), &content(&wanted.clone().into_value()), Lists::Whole);
        let mut inputs = self.build.inputs.clone();
        hiding::replace(&mut inputs, &self.patches_of(origin), hiding::entries(current, origin, &base, to_hide))?;
        self.rebuilt(inputs, &[path], 0)
    }

    /// Adds a built object as a resource, without the prefix and the suffix of the overlay.
    fn with_copy_of(&self, object: &Object) -> Result<Self, WriteFailure> {
        let own = Spot::new(&self.build.entry_file(), 0, "").read(&self.build.inputs);
        let name = object.name().strip_prefix(text(&own["namePrefix"])).unwrap_or(object.name());
        let name = name.strip_suffix(text(&own["nameSuffix"])).unwrap_or(name);
        let mut copy = object.clone();
        copy.set(&["metadata", "name"], name);
        let file = format!("{}-{name}-restored.yaml", object.kind().kind.to_lowercase());
        let header = "# Serin has restored this object for a rollback. Delete it before another file gets it again.\n";
        self.add(&file, format!("{header}{}", render_object(&copy.into_value())).as_bytes())
    }
}
