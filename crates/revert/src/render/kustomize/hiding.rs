//! The patches with which Serin hides values of a shared base in one overlay.
//!
//! A comment in the patch records the hidden values, so git alone says when the base has moved on.
//! It is a strategic merge patch with a target, because that cannot fail if the base changes.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::origins::{ObjectOrigin, Spot, text};
use crate::render::inputs::BuildInputs;
use serin_base::object::fields::{FieldChanges, below, put, slot};
use serin_base::object::{Kind, Object};
use serin_manifest::decision::edit::{Blocked, render_object};

const HEADER: &str = "# Serin removes this patch when the base no longer has these values:\n";

/// The parts of an agent that are hidden and revealed separately. A field belongs to the first part
/// that contains it. A version is hidden as a whole, so that no mix of two versions appears.
const PARTS: [&str; 3] = ["/spec/rollout/candidate", "/spec", ""];

/// A patch of Serin in the kustomization of the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::render) struct HidingPatch {
    /// Its index in `patches`.
    index: usize,
    /// The values without it. Null: there is none.
    pub(in crate::render) hidden: FieldChanges,
}

impl HidingPatch {
    /// Whether it hides the version in the spec, or the content of a generated object.
    pub(in crate::render) fn is_of_version(&self) -> bool {
        self.hidden.keys().all(|field| below(field, PARTS[0]).or(below(field, "/metadata")).is_none())
    }
}

/// All patches of Serin.
pub(in crate::render) fn all_patches(inputs: &BuildInputs) -> Vec<HidingPatch> {
    let entries = Spot::new(&inputs.entry_file(), 0, "/patches").read(inputs);
    let entries = entries.as_array().into_iter().flatten().enumerate();
    let read = |(index, entry): (usize, &Value)| {
        let lines = text(&entry["patch"]).strip_prefix(HEADER)?.lines();
        let fields = lines.map_while(|line| line.strip_prefix("# ")?.split_once(": "));
        let hidden = fields.map(|(field, value)| Some((field.to_owned(), serde_json::from_str(value).ok()?)));
        Some(HidingPatch { index, hidden: hidden.collect::<Option<_>>()? })
    };
    entries.filter_map(read).collect()
}

/// Those of `all` patches that are for one object.
pub(in crate::render) fn patches_of(
    all: &[HidingPatch],
    inputs: &BuildInputs,
    origin: &ObjectOrigin,
) -> Vec<HidingPatch> {
    let own = inputs.entry_file();
    let own = origin.patches.iter().filter(|patch| patch.spot.file == own);
    let indexes = own.filter_map(|patch| patch.spot.pointer.strip_prefix("/patches/")?.split('/').next()?.parse().ok());
    indexes.filter_map(|index: usize| all.iter().find(|patch| patch.index == index).cloned()).collect()
}

/// Puts `new` patches in the place of the `old` ones, so that a commit changes only its own lines.
/// They come after the patches that users wrote, because the last patch takes precedence.
pub(in crate::render) fn replace(
    inputs: &mut BuildInputs,
    old: &[HidingPatch],
    new: Vec<Value>,
) -> Result<(), Blocked> {
    inputs.edit(&Spot::new(&inputs.entry_file(), 0, ""), |kustomization| {
        let mut entries = kustomization["patches"].as_array().cloned().unwrap_or_default();
        let last_of_people = entries.iter().rposition(|entry| !text(&entry["patch"]).starts_with(HEADER));
        let (mut new, mut places) = (new.into_iter(), 0..);
        entries.retain_mut(|entry| {
            let place = places.next();
            if old.iter().all(|patch| Some(patch.index) != place) {
                return true;
            }
            let successor = if place > last_of_people { new.next() } else { None };
            successor.map(|successor| *entry = successor).is_some()
        });
        entries.extend(new);
        if !entries.is_empty() || !old.is_empty() {
            put(kustomization, "/patches", &if entries.is_empty() { Value::Null } else { entries.into() });
        }
    })
}

/// The entries of `patches` that apply `changes` to `object`. `base` is the object without these
/// patches.
pub(in crate::render) fn entries(
    object: &Object,
    origin: &ObjectOrigin,
    base: &Value,
    changes: FieldChanges,
) -> Vec<Value> {
    let mut parts: BTreeMap<usize, FieldChanges> = BTreeMap::new();
    for (field, value) in changes {
        let part = PARTS.iter().position(|part| below(&field, part).is_some()).unwrap_or_default();
        parts.entry(part).or_default().insert(field, value);
    }
    let (kind, (name, namespace)) = (object.kind(), origin.id_in_overlay());
    // The name is a regular expression.
    let mut target = json!({"kind": kind.kind, "name": name.replace('.', "\\.")});
    if !namespace.is_empty() {
        target["namespace"] = namespace.as_str().into();
    }
    let entry = |changes: FieldChanges| {
        let mut patch = json!({"apiVersion": kind.api_version(), "kind": kind.kind, "metadata": {"name": name}});
        let mut text = HEADER.to_owned();
        for (field, mut value) in changes {
            text.extend(["# ", &field, ": ", &base.pointer(&field).unwrap_or(&Value::Null).to_string(), "\n"]);
            // Kubernetes' own kinds merge their lists, so an item of the base would stay.
            if let Some(items) =
                value.as_array_mut().filter(|items| kind == Kind::DEPLOYMENT && items.iter().any(Value::is_object))
            {
                items.push(json!({"$patch": "replace"}));
            }
            *slot(&mut patch, &field) = value;
        }
        json!({"target": target, "patch": text + &render_object(&patch)})
    };
    parts.into_values().map(entry).collect()
}
