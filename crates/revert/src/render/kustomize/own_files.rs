//! Edits the files below the directory of the source that set a field.

use serde_json::{Map, Value, json};

use super::origins::{INLINE, ObjectOrigin, Spot, text, with_parents};
use crate::render::inputs::{BuildInputs, is_below};
use serin_base::ids::TreePath;
use serin_base::object::fields::{below, put, slot};
use serin_base::object::{ImageRef, Kind};
use serin_manifest::decision::edit::{Blocked, edit_document};

impl BuildInputs {
    /// Changes a value in a file. Its comments and all other lines stay.
    pub(in crate::render) fn edit(&mut self, spot: &Spot, change: impl FnOnce(&mut Value)) -> Result<(), Blocked> {
        let contents = self.files.get(&spot.file).cloned().unwrap_or_default();
        let edited = match spot.inline {
            None => edit_document(&spot.file, &contents, spot.document, |it| change(slot(it, &spot.pointer)))?,
            Some(index) => {
                let patch = edit_document(&TreePath::new(INLINE), text(&spot.read(self)).as_bytes(), index, change);
                let patch = patch.map_err(|it| Blocked { file: spot.file.clone(), line: None, why: it.why })?;
                let patch = String::from_utf8_lossy(&patch).into();
                edit_document(&spot.file, &contents, spot.document, |it| *slot(it, &spot.pointer) = patch)?
            }
        };
        self.files.insert(spot.file.clone(), edited.into());
        Ok(())
    }
}

/// What decides the value of a field.
pub(in crate::render) enum Setter<'a> {
    Resource(&'a Spot),
    StrategicPatch(&'a Spot),
    JsonPatch(&'a Spot),
    /// An entry of `images` in the kustomization of the source.
    Image(Spot),
}

impl<'a> Setter<'a> {
    /// Finds the setter of a field with the value `old`. `None`: other environments or other
    /// objects share it.
    pub(in crate::render) fn find(
        inputs: &BuildInputs,
        origin: &'a ObjectOrigin,
        pointer: &str,
        old: &Value,
    ) -> Option<Self> {
        if let Some(entry) = old.as_str().filter(|_| pointer.ends_with("/image")).and_then(|it| image_entry(inputs, it))
        {
            return Some(Self::Image(entry));
        }
        let is_own = |spot: &Spot| is_below(&spot.file, &inputs.root);
        match origin.patches.iter().rfind(|patch| patch.part_for(pointer).is_some()) {
            Some(patch) if patch.is_shared || !is_own(&patch.spot) => None,
            Some(patch) if patch.body.is_array() => Some(Self::JsonPatch(&patch.spot)),
            Some(patch) => Some(Self::StrategicPatch(&patch.spot)),
            None => is_own(&origin.declared).then_some(Self::Resource(&origin.declared)),
        }
    }

    pub(in crate::render) fn write(&self, inputs: &mut BuildInputs, pointer: &str, new: &Value) -> Result<(), Blocked> {
        match self {
            Self::Resource(spot) => inputs.edit(spot, |object| {
                put(object, pointer, new);
                remove_if_empty(object, "/metadata/annotations");
            }),
            Self::StrategicPatch(spot) => inputs.edit(spot, |patch| {
                put(patch, pointer, new);
                let parents = with_parents(pointer).skip(1).filter(|_| new.is_null());
                parents.for_each(|parent| remove_if_empty(patch, parent));
            }),
            Self::JsonPatch(spot) => inputs.edit(spot, |patch| write_operation(patch, pointer, new)),
            Self::Image(spot) => inputs.edit(spot, |entry| {
                let ImageRef { repository: name, tag, digest, .. } = ImageRef::parse(text(new));
                // Renovate writes the digest into `newTag`.
                let is_in_tag = text(&entry["newTag"]).contains('@') && !tag.is_empty();
                let (tag, digest) = if is_in_tag { (&text(new)[name.len() + 1..], "") } else { (tag, digest) };
                let is_renamed = entry["name"] != name || entry.get("newName").is_some();
                for (field, value) in
                    [("/newName", if is_renamed { name } else { "" }), ("/newTag", tag), ("/digest", digest)]
                {
                    put(entry, field, &if value.is_empty() { Value::Null } else { value.into() });
                }
            }),
        }
    }
}

fn remove_if_empty(value: &mut Value, pointer: &str) {
    if !pointer.is_empty() && value.pointer(pointer).and_then(Value::as_object).is_some_and(Map::is_empty) {
        put(value, pointer, &Value::Null);
    }
}

/// Changes the last operation of a JSON patch that sets the field.
fn write_operation(patch: &mut Value, pointer: &str, new: &Value) {
    let Some(operations) = patch.as_array_mut() else { return };
    let sets = |operation: &Value| operation["op"] != "test" && below(pointer, text(&operation["path"])).is_some();
    let Some(index) = operations.iter().rposition(sets) else { return };
    let is_alone = operations.len() == 1;
    let operation = &mut operations[index];
    match below(pointer, text(&operation["path"])).unwrap_or_default() {
        "" if new.is_null() && operation["op"] == "replace" => *operation = json!({"op": "remove", "path": pointer}),
        // `patchesJson6902` refuses a patch without operations.
        "" if new.is_null() && is_alone => {
            *operation = json!({"op": "test", "path": "/kind", "value": Kind::AGENT_RUNTIME.kind});
        }
        "" if new.is_null() => drop(operations.remove(index)),
        rest => {
            if operation["op"] == "remove" {
                operation["op"] = "add".into();
            }
            put(&mut operation["value"], rest, new);
        }
    }
}

/// The entry of `images` that has made an image.
pub(in crate::render) fn image_entry(inputs: &BuildInputs, image: &str) -> Option<Spot> {
    let file = inputs.entry_file();
    let has_made = |entry: &Value| {
        entry.get("newName").unwrap_or(&entry["name"]) == ImageRef::parse(image).repository
            && entry.get("newTag").or(entry.get("digest")).is_some()
            && with_entry(image, entry) == image
    };
    let index = Spot::new(&file, 0, "/images").read(inputs).as_array()?.iter().rposition(has_made)?;
    Some(Spot::new(&file, 0, format!("/images/{index}")))
}

/// The result of applying an entry of `images` to an image.
pub(in crate::render) fn with_entry(image: &str, entry: &Value) -> String {
    let ImageRef { repository: name, tag: old_tag, digest: old_digest, .. } = ImageRef::parse(image);
    let (tag, digest) = match (text(&entry["newTag"]), text(&entry["digest"])) {
        ("", "") => (old_tag, old_digest),
        new => new,
    };
    let part = |sign: &str, part: &str| if part.is_empty() { String::new() } else { format!("{sign}{part}") };
    format!("{}{}{}", entry["newName"].as_str().unwrap_or(name), part(":", tag), part("@", digest))
}
