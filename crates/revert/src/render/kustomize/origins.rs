//! Which documents make an object. `kustomize` does not say which patch has set a field, so this
//! follows its rules. A mistake here cannot change the wrong field, because a build checks each
//! edit.

use std::collections::BTreeMap;
use std::sync::Arc;

use regex::Regex;
use serde_json::Value;

use super::kustomization::{RESOURCES, is_inline};
use crate::render::inputs::{BuildInputs, resolve};
use crate::render::output::values;
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_base::object::fields::below;

/// The fields with patches, in the order in which they are applied.
const PATCHES: [&str; 3] = ["patchesStrategicMerge", "patches", "patchesJson6902"];

/// The length of the hash in the name of a generated object.
pub(in crate::render) const HASH_CHARS: usize = 10;

/// The name under which the text of an inline patch is parsed.
pub(in crate::render) const INLINE: &str = "inline.yaml";

/// A value in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::render) struct Spot {
    pub(in crate::render) file: TreePath,
    /// The index of its document.
    pub(in crate::render) document: usize,
    /// A JSON pointer into the document.
    pub(in crate::render) pointer: String,
    /// If the pointer leads to the text of a patch: the index of the document in that text.
    pub(in crate::render) inline: Option<usize>,
}

/// A strategic merge patch, or the list of a JSON patch.
#[derive(Debug)]
pub(in crate::render) struct Patch {
    pub(in crate::render) spot: Spot,
    pub(in crate::render) body: Value,
    /// Whether it may be for other objects too.
    pub(in crate::render) is_shared: bool,
}

/// The documents that make one object.
#[derive(Debug)]
pub(in crate::render) struct ObjectOrigin {
    kind: String,
    /// Its name and namespace as declared, and after each kustomization that has it.
    ids: Vec<(String, String)>,
    /// The resource, or the entry of a generator.
    pub(in crate::render) declared: Spot,
    /// The kustomization that names the resource, or has the generator.
    pub(in crate::render) listed_in: TreePath,
    /// In the order in which they are applied.
    pub(in crate::render) patches: Vec<Arc<Patch>>,
}

/// The origins of all objects, by their name without a hash.
#[derive(Debug, Default)]
pub(in crate::render) struct Origins(BTreeMap<String, Vec<ObjectOrigin>>);

impl Spot {
    pub(in crate::render) fn new(file: &TreePath, document: usize, pointer: impl Into<String>) -> Self {
        Self { file: file.clone(), document, pointer: pointer.into(), inline: None }
    }

    /// The value. Null if there is none.
    pub(in crate::render) fn read(&self, inputs: &BuildInputs) -> Value {
        let documents = inputs.files.get(&self.file).map(|text| values(&self.file, text)).unwrap_or_default();
        documents.get(self.document).and_then(|document| document.pointer(&self.pointer)).cloned().unwrap_or_default()
    }
}

impl ObjectOrigin {
    pub(in crate::render) fn is_generated(&self) -> bool {
        self.declared.file == self.listed_in
    }

    /// The name in its own document.
    pub(in crate::render) fn declared_name(&self) -> &str {
        &self.ids[0].0
    }

    /// Whether it has had this name in a kustomization.
    pub(in crate::render) fn was_named(&self, name: &str) -> bool {
        self.ids.iter().any(|(it, _)| it == name)
    }

    /// The name and the namespace that it has for the patches of the source's kustomization.
    pub(in crate::render) fn id_in_overlay(&self) -> &(String, String) {
        &self.ids[self.ids.len().saturating_sub(2)]
    }

    fn id(&self) -> &(String, String) {
        &self.ids[self.ids.len() - 1]
    }
}

impl Origins {
    /// Only for inputs that were built, which have no cycle.
    pub(in crate::render) fn of(inputs: &BuildInputs) -> Self {
        let (mut found, mut all) = (Vec::new(), Self::default());
        visit(inputs, &inputs.root, &mut found);
        found.into_iter().for_each(|origin| all.0.entry(origin.id().0.clone()).or_default().push(origin));
        all
    }

    pub(in crate::render) fn find(&self, object: &Object) -> Option<&ObjectOrigin> {
        // A kustomization gives no namespace to a cluster-scoped object.
        let is_it = |origin: &&ObjectOrigin| {
            origin.kind == object.kind().kind && [origin.id().1.as_str(), ""].contains(&object.namespace())
        };
        let named = |name: &str| self.0.get(name)?.iter().find(is_it);
        let without_hash = object.name().rsplit_once('-').filter(|(_, hash)| hash.len() == HASH_CHARS);
        named(object.name()).or_else(|| named(without_hash?.0).filter(|origin| origin.is_generated()))
    }
}

/// Adds the objects of the kustomization in `directory`, and applies it to all `objects`.
fn visit(inputs: &BuildInputs, directory: &TreePath, objects: &mut Vec<ObjectOrigin>) {
    let Some(file) = inputs.kustomization(directory) else { return };
    let fields = Spot::new(&file, 0, "").read(inputs);
    let list = |field: &str| fields[field].as_array().into_iter().flatten().enumerate();
    let path = |value: &Value| resolve(directory, value.as_str()?);
    let origin = |kind: &str, metadata: &Value, declared: Spot| {
        let ids = vec![(text(&metadata["name"]).to_owned(), text(&metadata["namespace"]).to_owned())];
        ObjectOrigin { kind: kind.to_owned(), ids, declared, listed_in: file.clone(), patches: Vec::new() }
    };
    for resource in RESOURCES[..2].iter().flat_map(|field| list(field)).filter_map(|(_, entry)| path(entry)) {
        let Some(contents) = inputs.files.get(&resource) else {
            let mut inner = Vec::new();
            visit(inputs, &resource, &mut inner);
            objects.append(&mut inner);
            continue;
        };
        for (index, document) in values(&resource, contents).iter().enumerate() {
            let items = document["items"].as_array().filter(|_| text(&document["kind"]).ends_with("List"));
            let items = items.into_iter().flatten().enumerate().map(|(i, item)| (format!("/items/{i}"), item));
            for (pointer, object) in [(String::new(), document)].into_iter().chain(items) {
                objects.push(origin(text(&object["kind"]), &object["metadata"], Spot::new(&resource, index, pointer)));
            }
        }
    }
    for (field, kind) in [("configMapGenerator", "ConfigMap"), ("secretGenerator", "Secret")] {
        let creates = |(_, entry): &(usize, &Value)| ["", "create"].contains(&text(&entry["behavior"]));
        let spot = |i: usize| Spot::new(&file, 0, format!("/{field}/{i}"));
        objects.extend(list(field).filter(creates).map(|(i, entry)| origin(kind, entry, spot(i))));
    }
    for component in list(RESOURCES[2]).filter_map(|(_, entry)| path(entry)) {
        visit(inputs, &component, objects);
    }
    for (field, (i, entry)) in PATCHES.iter().flat_map(|field| list(field).map(move |entry| (field, entry))) {
        let (inline, in_file, pointer) = match entry {
            Value::String(_) if is_inline(entry) => (entry, &Value::Null, format!("/{field}/{i}")),
            Value::String(_) => (&Value::Null, entry, String::new()),
            _ => (&entry["patch"], &entry["path"], format!("/{field}/{i}/patch")),
        };
        let in_file = path(in_file).and_then(|path| inputs.files.get_key_value(&path));
        let bodies = match in_file {
            Some((path, contents)) => values(path, contents),
            None => values(&TreePath::new(INLINE), text(inline).as_bytes()),
        };
        for (index, body) in bodies.into_iter().enumerate() {
            let spot = match in_file {
                Some((path, _)) => Spot::new(path, index, ""),
                None => Spot { inline: Some(index), ..Spot::new(&file, 0, pointer.clone()) },
            };
            add_patch(objects, &entry["target"], spot, body);
        }
    }
    for object in objects {
        let (name, namespace) = object.id();
        let name = match object.kind.as_str() {
            "Namespace" => fields["namespace"].as_str().unwrap_or(name).to_owned(),
            "CustomResourceDefinition" | "APIService" => name.clone(),
            _ => format!("{}{name}{}", text(&fields["namePrefix"]), text(&fields["nameSuffix"])),
        };
        let namespace = fields["namespace"].as_str().unwrap_or(namespace).to_owned();
        object.ids.push((name, namespace));
    }
}

/// Gives a patch to the objects that it may be for. Selectors are taken to match.
fn add_patch(objects: &mut [ObjectOrigin], target: &Value, spot: Spot, body: Value) {
    let (kind, id) = if target.is_object() { (&target["kind"], target) } else { (&body["kind"], &body["metadata"]) };
    let [kind, name, namespace] = [kind, &id["name"], &id["namespace"]].map(|pattern| {
        let pattern = pattern.as_str().map(str::to_owned);
        let has_syntax =
            |pattern: &&String| target.is_object() && pattern.contains(|c: char| !c.is_alphanumeric() && c != '-');
        let regex = pattern.as_ref().filter(has_syntax).and_then(|it| Regex::new(&format!("^(?:{it})$")).ok());
        move |text: &str| {
            pattern.as_ref().is_none_or(|it| it == text) || regex.as_ref().is_some_and(|it| it.is_match(text))
        }
    });
    let is_for = |object: &&mut ObjectOrigin| {
        let namespaces = object.ids.iter().map(|(_, it)| if it.is_empty() { "default" } else { it });
        kind(&object.kind) && object.ids.iter().any(|(it, _)| name(it)) && { namespaces }.any(&namespace)
    };
    let found: Vec<&mut ObjectOrigin> = objects.iter_mut().filter(is_for).collect();
    let patch = Arc::new(Patch { spot, body, is_shared: found.len() > 1 });
    found.into_iter().for_each(|object| object.patches.push(Arc::clone(&patch)));
}

/// A string. Empty for any other value.
pub(in crate::render) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The pointer and all its parents, the longest first.
pub(in crate::render) fn with_parents(pointer: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(pointer), |pointer| Some(pointer.rsplit_once('/')?.0))
}

impl Patch {
    /// The part of the patch that decides the field at `pointer`, as a pointer into `body`.
    pub(in crate::render) fn part_for(&self, pointer: &str) -> Option<String> {
        if let Some(operations) = self.body.as_array() {
            let sets = |it: &Value| {
                ["add", "replace", "remove"].contains(&text(&it["op"])) && below(pointer, text(&it["path"])).is_some()
            };
            return operations.iter().rposition(sets).map(|index| format!("/{index}"));
        }
        // Maps are merged. Anything else replaces what was there.
        let replaces =
            |parent: &&str| self.body.pointer(parent).is_some_and(|it| *parent == pointer || !it.is_object());
        with_parents(pointer).find(replaces).map(str::to_owned)
    }
}
