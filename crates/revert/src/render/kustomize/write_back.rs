//! Turns edits of built files into edits of the overlay.
//!
//! Invariant: only files below the directory of the source change, and a build of the result
//! differs in exactly the intended fields.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Map, Value};

use super::hiding::{self, HidingPatch};
use super::origins::{ObjectOrigin, Spot};
use super::own_files::Setter;
use crate::render::inputs::{BuildInputs, directory_of, join, relative};
use crate::render::output::{Build, BuiltFile, objects};
use crate::render::{Overlay, WriteFailure};
use serin_api::prompt_pack::PromptPack;
use serin_api::references::read_by_pods;
use serin_api::workload::{as_agent, deployment_of};
use serin_base::ids::TreePath;
use serin_base::object::fields::{FieldChanges, Lists, below, changes, dotted, overlaps, put, slot};
use serin_base::object::{Kind, Object};
use serin_manifest::decision::{Blocked, any_decision};

const ANNOTATIONS: &str = "/metadata/annotations";

/// With `buildMetadata`, this annotation of each object lists all patches.
const TRANSFORMATIONS: &str = "alpha.config.kubernetes.io/transformations";

/// The fields of a kustomization that act after `patches`, or change how they are merged.
const AFTER_PATCHES: [&str; 5] = ["patchesJson6902", "images", "replacements", "vars", "openapi"];

/// One way to write an edit.
#[derive(Clone, Copy)]
struct Approach {
    /// Whether to edit the overlay's own files. Otherwise, all fields get a patch of Serin.
    edits_own_files: bool,
    /// Whether references get the names of objects as they are declared, without a prefix.
    uses_declared_names: bool,
}

impl Overlay {
    /// Writes the new contents of built files. Any other file becomes a resource of the overlay.
    pub fn write_to_overlay(&self, edits: &BTreeMap<TreePath, Vec<u8>>) -> Result<Self, WriteFailure> {
        let (regenerated, edits) = self.with_generated_content(edits)?;
        let (restored, edits) = regenerated.with_restored(&edits)?;
        edits.iter().try_fold(restored, |overlay, (path, text)| match overlay.build.object(path) {
            Some(old) => overlay.change(path, &old, objects(path, text).first().unwrap_or(&old)),
            None => overlay.add(path.as_str().rsplit('/').next().unwrap_or_default(), text),
        })
    }

    pub(in crate::render) fn change(&self, path: &TreePath, old: &Object, new: &Object) -> Result<Self, WriteFailure> {
        let (mut failure, mut tried) = (None, Vec::new());
        for (edits_own_files, uses_declared_names) in [(true, true), (true, false), (false, true), (false, false)] {
            let result = match self.edited(path, old, new, Approach { edits_own_files, uses_declared_names }) {
                Ok((inputs, _)) if tried.contains(&inputs.files) => continue,
                Ok((inputs, intended)) => {
                    tried.push(inputs.files.clone());
                    self.proven(inputs, path, &intended)
                }
                Err(failure) => Err(failure),
            };
            match result {
                Err(blocked @ WriteFailure::Blocked(_)) => failure = failure.or(Some(blocked)),
                done => return done,
            }
        }
        Err(failure.unwrap_or_else(|| self.blocked("no edit found".to_owned()).into()))
    }

    /// The inputs with an edit, and the object that they are to make.
    fn edited(
        &self,
        path: &TreePath,
        old: &Object,
        new: &Object,
        approach: Approach,
    ) -> Result<(BuildInputs, Value), WriteFailure> {
        let mut inputs = self.build.inputs.clone();
        let renamed = || self.blocked(format!("cannot find the document of {}, because a patch renames it", old.key()));
        let origin = self.build.origin(old).ok_or_else(renamed)?;
        let (earlier, mut base, mut intended) = (self.patches_of(origin), comparable(old), comparable(new));
        let (changed, mut hidden) = (changes("", &base, &intended, Lists::Whole), FieldChanges::new());
        for patch in &earlier {
            // The base may have moved on during the rollout. That must not undo this later edit.
            let is_edited = changed.keys().any(|field| overlaps(field, patch.hidden.keys()));
            let now = if is_edited { self.without_patches(path)? } else { None };
            let value = |field: &str| Some(now.as_ref()?.pointer(field).cloned().unwrap_or_default());
            hidden.extend(
                patch.hidden.iter().map(|(field, then)| (field.clone(), value(field).unwrap_or_else(|| then.clone()))),
            );
        }
        hidden.iter().for_each(|(field, value)| put(&mut base, field, value));
        let written = |field: &str, value: Value| match approach.uses_declared_names {
            true => self.with_declared_names(field, value),
            false => value,
        };
        let mut to_hide = FieldChanges::new();
        for (field, value) in changes("", &base, &intended.clone(), Lists::Whole) {
            let before = |field: &str| base.pointer(field).unwrap_or(&Value::Null);
            let parts = changes(&field, before(&field), &value, Lists::ByItem);
            let setters = parts.keys().map(|part| Setter::find(&inputs, origin, part, before(part)));
            match setters
                .collect::<Option<Vec<_>>>()
                .filter(|_| approach.edits_own_files && !overlaps(&field, hidden.keys()))
            {
                Some(setters) => {
                    for (setter, (part, value)) in setters.iter().zip(parts) {
                        setter.write(&mut inputs, &part, &written(&part, value))?;
                    }
                }
                // A patch cannot remove an annotation, and would set it to the text "null". So
                // leave it. The annotations of a rollout contain its id, and have no effect after
                // its end.
                None if value.is_null() && below(&field, ANNOTATIONS).is_some() => {
                    put(&mut intended, &field, before(&field));
                }
                None => drop(to_hide.insert(field.clone(), written(&field, value))),
            }
        }
        // A patch of a generated object has changed its name in `old`.
        if self.patches_at(path).iter().any(|(of, _)| *of != path) {
            base = self.without_patches(path)?.unwrap_or(base);
        }
        hiding::replace(&mut inputs, &earlier, hiding::entries(old, origin, &base, to_hide))?;
        Ok((inputs, intended))
    }

    /// The value of a field, with the names that the objects in its references are declared with.
    fn with_declared_names(&self, field: &str, mut value: Value) -> Value {
        match &mut value {
            Value::String(name)
                if ["/providerRef/name", "/toolRegistryRef/name"].iter().any(|it| field.ends_with(it)) =>
            {
                let files = self.build.files.keys().filter(|path| path.as_str().ends_with(&format!("_{name}.yaml")));
                let mut origins = files.filter_map(|path| self.build.origin(&self.build.object(path)?));
                origins.next().into_iter().for_each(|origin| origin.declared_name().clone_into(name));
            }
            Value::Object(map) => {
                for (key, inner) in map {
                    *inner = self.with_declared_names(&format!("{field}/{key}"), inner.take());
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|it| *it = self.with_declared_names(field, it.take())),
            _ => {}
        }
        value
    }

    /// Builds `inputs`, and checks that only the file at `path` changes, to `intended`.
    fn proven(&self, inputs: BuildInputs, path: &TreePath, intended: &Value) -> Result<Self, WriteFailure> {
        let after = self.rebuilt(inputs, &[path], 0)?;
        let found = after.build.object(path).as_ref().map(comparable).unwrap_or_default();
        match changes("", &found, intended, Lists::ByItem).into_keys().next() {
            None => Ok(after),
            Some(field) => {
                let why = format!("no edit of the overlay sets {}; set it by a patch or in a resource", dotted(&field));
                Err(self.blocked(why).into())
            }
        }
    }

    /// Builds `inputs`, and checks that only the `changed` files change, and that `added` are new.
    /// Other objects may follow a generated one among them to its new name.
    pub(in crate::render) fn rebuilt(
        &self,
        inputs: BuildInputs,
        changed: &[&TreePath],
        added: usize,
    ) -> Result<Self, WriteFailure> {
        let build = self.builder.build(inputs).map_err(WriteFailure::Machine)?;
        if let Some(failure) = &build.failure {
            return Err(self.blocked(format!("after the edit, {}", failure.message)).into());
        }
        let names = |path: &&TreePath| Some((self.build.object(path)?, build.object(build.namesake(path)?)?));
        let renamed: Vec<(Object, Object)> =
            changed.iter().filter_map(names).filter(|(a, b)| a.name() != b.name()).collect();
        let has_only_new_names = |path: &TreePath, text: &[u8]| {
            let rename = |text: String, (old, new): &(Object, Object)| text.replace(old.name(), new.name());
            let expected = renamed.iter().fold(String::from_utf8_lossy(text).into_owned(), rename);
            objects(path, expected.as_bytes()).first().map(comparable) == build.object(path).as_ref().map(comparable)
        };
        let mut others = self.build.files.iter().filter(|(path, _)| !changed.contains(path));
        let differs = |(path, file): &(&TreePath, &BuiltFile)| {
            build.files.get(*path) != Some(file) && !has_only_new_names(path, &file.text)
        };
        if let Some((other, _)) = others.find(differs) {
            let other = self.build.object(other).map(|object| object.key().to_string()).unwrap_or_default();
            return Err(self.blocked(format!("the edit would also change {other}")).into());
        }
        if build.files.len() != self.build.files.len() + added {
            return Err(self.blocked("the edit would change the number of objects".to_owned()).into());
        }
        Ok(Self { build, builder: Arc::clone(&self.builder) })
    }

    /// Adds a file with new objects to the resources of the overlay.
    pub(in crate::render) fn add(&self, name: &str, text: &[u8]) -> Result<Self, WriteFailure> {
        let mut inputs = self.build.inputs.clone();
        let path = join(&inputs.root, name);
        match inputs.files.insert(path.clone(), text.into()) {
            Some(before) if *before == *text => return Ok(self.clone()),
            Some(_) => return Err(self.blocked(format!("{path} already exists")).into()),
            None => inputs.add_resource(&inputs.entry_file(), &path)?,
        }
        self.with_new_objects(inputs, objects(&path, text).len())
    }

    /// Builds `inputs`, which add objects. A new PromptPack must find a new ConfigMap.
    pub(in crate::render) fn with_new_objects(&self, inputs: BuildInputs, added: usize) -> Result<Self, WriteFailure> {
        let after = self.rebuilt(inputs, &[], added)?;
        let new = after.build.files.keys().filter(|path| !self.build.files.contains_key(*path));
        let new: Vec<Object> = new.filter_map(|path| after.build.object(path)).collect();
        let has_content = new.iter().any(|object| object.is_of(&Kind::CONFIG_MAP));
        let packs = new.iter().filter(|object| has_content && object.is_of(&Kind::PROMPT_PACK));
        match packs.filter_map(PromptPack::content_of).find(|content| after.build.file_of(content).is_none()) {
            Some(content) => Err(self.blocked(format!("the new PromptPack would not find {content}")).into()),
            None => Ok(after),
        }
    }

    pub(in crate::render) fn patches_of(&self, origin: &ObjectOrigin) -> Vec<HidingPatch> {
        hiding::patches_of(self.build.hiding_patches(), &self.build.inputs, origin)
    }

    /// The build without the patches of Serin.
    pub(in crate::render) fn bare(&self) -> Result<&Arc<Build>, WriteFailure> {
        if let Some(bare) = self.build.bare.get() {
            return Ok(bare);
        }
        let mut inputs = self.build.inputs.clone();
        hiding::replace(&mut inputs, self.build.hiding_patches(), Vec::new())?;
        let bare = self.builder.build(inputs).map_err(WriteFailure::Machine)?;
        Ok(self.build.bare.get_or_init(|| bare))
    }

    /// An object as it is without the patches of Serin. One build serves all objects.
    pub(in crate::render) fn without_patches(&self, path: &TreePath) -> Result<Option<Value>, WriteFailure> {
        let build = if self.build.hiding_patches().is_empty() { &self.build } else { self.bare()? };
        Ok(build.namesake(path).and_then(|path| build.object(path)).as_ref().map(comparable))
    }

    /// The built file with the Deployment of an agent. A missing namespace is that of the source.
    fn deployment_file(&self, agent: &Object) -> Option<&TreePath> {
        let key = deployment_of(agent)?;
        let is_it =
            |it: Object| it.is_of(&key.kind) && it.name() == key.name && [it.namespace(), &key.namespace].contains(&"");
        self.build
            .file_of(&key)
            .or_else(|| self.build.files.keys().find(|path| self.build.object(path).is_some_and(is_it)))
    }

    /// The patches of Serin for an object and for those that it names, each with the built file.
    fn patches_at<'a>(&'a self, path: &'a TreePath) -> Vec<(&'a TreePath, HidingPatch)> {
        let Some(object) = (!self.build.hiding_patches().is_empty()).then(|| self.build.object(path)).flatten() else {
            return Vec::new();
        };
        let files_named_by = |object: Object| {
            let reader = if object.is_of(&Kind::DEPLOYMENT) { as_agent(&object) } else { object };
            read_by_pods(&reader, reader.namespace()).filter_map(|it| self.build.file_of(&it.key))
        };
        let of_pack = self.build.pack_content_of(&object).or_else(|| self.deployment_file(&object));
        let direct: Vec<&TreePath> = files_named_by(object).chain(of_pack).collect();
        // A restored Provider can name a generated Secret.
        let named =
            direct.iter().filter_map(|path| self.build.object(path)).flat_map(files_named_by).chain(direct.clone());
        let patches = |path: &'a TreePath| {
            let origin = self.build.object(path).and_then(|it| self.build.origin(&it));
            origin.into_iter().flat_map(|origin| self.patches_of(origin)).map(move |patch| (path, patch))
        };
        named.chain([path]).collect::<BTreeSet<_>>().into_iter().flat_map(patches).collect()
    }
}

/// What the overlay means for the rollouts of the agent in the built file `path`.
impl Overlay {
    /// Whether it has patches of Serin. Builds nothing.
    pub fn has_patches(&self, path: &TreePath) -> bool {
        !self.patches_at(path).is_empty()
    }

    /// The fields in which patches of Serin hide a value of the base. Builds nothing.
    pub fn hidden_fields(&self, path: &TreePath) -> Vec<String> {
        let fields = |(of, patch): (&TreePath, HidingPatch)| {
            let other = self.build.object(of).filter(|_| of != path);
            let place = other.map(|it| format!(" in {} {}", it.kind().kind, it.name())).unwrap_or_default();
            let hidden = patch.hidden.into_iter().filter(|(_, value)| !value.is_null());
            hidden.map(move |(field, _)| dotted(&field) + &place)
        };
        self.patches_at(path).into_iter().flat_map(fields).collect()
    }

    /// Removes the patches whose hidden values the base no longer has. Also returns the agent
    /// without these patches. `None`: there are no such patches.
    pub fn reveal_base(&self, path: &TreePath) -> Result<Option<(Self, Object)>, WriteFailure> {
        let (own, mut moved) = (self.patches_at(path), Vec::new());
        let version = self.patches_of_version(&own, path);
        for (of, patch) in own.iter().chain(&version) {
            let Some(base) = self.without_patches(of)? else { continue };
            if patch.hidden.iter().any(|(field, hidden)| base.pointer(field).unwrap_or(&Value::Null) != hidden) {
                moved.push((*of, patch.clone()));
            }
        }
        if moved.iter().any(|it| version.contains(it)) {
            moved.extend(version);
        }
        let (mut changed, patches): (Vec<_>, Vec<_>) = moved.into_iter().unzip();
        changed.push(path);
        if patches.is_empty() {
            return Ok(None);
        }
        let mut inputs = self.build.inputs.clone();
        hiding::replace(&mut inputs, &patches, Vec::new())?;
        let after = self.rebuilt(inputs, &changed, 0)?;
        Ok(after.build.object(path).map(|agent| (after, agent)))
    }

    /// The patches that together hide one failed version. These are the patches of the generated
    /// objects in `own`, and the version patches of all agents that name one of these objects.
    fn patches_of_version<'a>(
        &'a self,
        own: &[(&TreePath, HidingPatch)],
        path: &TreePath,
    ) -> Vec<(&'a TreePath, HidingPatch)> {
        let generated: Vec<&TreePath> = own.iter().map(|(of, _)| *of).filter(|of| *of != path).collect();
        let sharing = self.build.files.keys().filter(|_| !generated.is_empty()).map(|other| self.patches_at(other));
        let sharing = sharing.filter(|patches| patches.iter().any(|(of, _)| generated.contains(of)));
        sharing.flatten().filter(|(_, patch)| patch.is_of_version()).collect()
    }

    /// See [`Self::check_writable`].
    pub(in crate::render) fn check_overlay_is_writable(
        &self,
        path: &TreePath,
        agent: &Object,
    ) -> Result<(), WriteFailure> {
        let Some(old) = self.build.object(path) else { return Ok(()) };
        let Some(new) = any_decision(&old, agent) else { return Ok(()) };
        let inputs = &self.build.inputs;
        let own = Spot::new(&inputs.entry_file(), 0, "").read(inputs);
        let approach = Approach { edits_own_files: false, uses_declared_names: false };
        // If no field acts after the patches, a patch of Serin always takes effect, and no build is
        // needed.
        if AFTER_PATCHES.iter().all(|field| own[field].is_null()) && self.edited(path, &old, &new, approach).is_ok() {
            return Ok(());
        }
        self.change(path, &old, &new).map(drop)
    }
}

impl BuildInputs {
    /// Adds a file to `resources` of a kustomization.
    pub(in crate::render) fn add_resource(&mut self, kustomization: &TreePath, file: &TreePath) -> Result<(), Blocked> {
        let entry = relative(file, &directory_of(kustomization)).unwrap_or(file.as_str());
        self.append(&Spot::new(kustomization, 0, "/resources"), entry.into())
    }

    /// Adds an item to a list, which may be missing.
    pub(in crate::render) fn append(&mut self, list: &Spot, item: Value) -> Result<(), Blocked> {
        self.edit(list, |list| *list = list.as_array().cloned().into_iter().flatten().chain([item]).collect())
    }
}

/// An object without nulls and without [`TRANSFORMATIONS`], and with a map of annotations.
pub(in crate::render) fn comparable(object: &Object) -> Value {
    let mut object = object.clone();
    object.remove_nulls();
    object.remove_annotation(TRANSFORMATIONS);
    let mut value = object.into_value();
    if value.pointer(ANNOTATIONS).is_none() {
        *slot(&mut value, ANNOTATIONS) = Map::new().into();
    }
    value
}
