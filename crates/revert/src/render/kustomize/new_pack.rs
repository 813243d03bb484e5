//! Adds a version of a PromptPack beside the documents or the files of the one that it copies.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::origins::{ObjectOrigin, Spot, text};
use crate::render::inputs::{BuildInputs, directory_of, join, relative};
use crate::render::{Overlay, WriteFailure};
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_manifest::decision::edit::Blocked;
use serin_manifest::decision::publish_pack::{NewPackVersion, add_copy};

impl Overlay {
    /// As [`NewPackVersion::edit`], for a version that lacks the files in `removed`. The agents in
    /// `as_edit` get it in their spec.
    pub fn publish(
        &self,
        new: &NewPackVersion,
        removed: &BTreeSet<String>,
        as_edit: &BTreeSet<AgentKey>,
    ) -> Result<Self, WriteFailure> {
        let mut inputs = self.build.inputs.clone();
        for key in [&new.config_map, &new.pack] {
            let (_, mut object) = self.built(key)?;
            let origin = self.build.origin(&object).ok_or_else(|| self.blocked(format!("a patch renames {key}")))?;
            if origin.is_generated() {
                new.set_files(&mut object, removed);
                self.copy_generator(&mut inputs, origin, new, &object)?;
                continue;
            }
            let (file, declared) = (&origin.declared.file, Object::from_value(origin.declared.read(&inputs)));
            let declared = declared.map_or_else(|_| key.clone(), |declared| declared.key());
            let read = |path: &TreePath| inputs.files.get(path).map(|text| text.to_vec());
            let (path, contents) = add_copy(new, removed, (file, &declared), "", &read)?;
            if inputs.files.insert(path.clone(), contents.into()).is_none() {
                inputs.add_resource(&origin.listed_in, &path)?;
            }
        }
        new.agents.iter().try_fold(self.with_new_objects(inputs, 2)?, |overlay, agent| {
            let (path, old) = overlay.built(&ObjectKey::agent(agent))?;
            let mut edited = old.clone();
            new.set_reference(&mut edited, as_edit.contains(agent));
            overlay.change(&path, &old, &edited)
        })
    }

    fn built(&self, key: &ObjectKey) -> Result<(TreePath, Object), Blocked> {
        let found = self.build.file_of(key).and_then(|path| Some((path.clone(), self.build.object(path)?)));
        found.ok_or_else(|| self.blocked(format!("{key} not found")))
    }

    /// Adds a generator, and a directory with the files of `config_map`.
    fn copy_generator(
        &self,
        inputs: &mut BuildInputs,
        origin: &ObjectOrigin,
        new: &NewPackVersion,
        config_map: &Object,
    ) -> Result<(), Blocked> {
        let (old, home) = (origin.declared.read(inputs), directory_of(&origin.listed_in));
        let name = new.name_of_copy(text(&old["name"]));
        let first = self.build.files_of_generator(origin).into_values().next().map(|file| directory_of(&file));
        let renamed = first.and_then(|directory| new.with_version(relative(&directory, &home)?));
        let directory = renamed.unwrap_or_else(|| name.clone());
        let mut files = Vec::new();
        for (key, value) in config_map.at("/data").and_then(Value::as_object).into_iter().flatten() {
            files.push(format!("{directory}/{key}"));
            let path = join(&home, &format!("{directory}/{key}"));
            if inputs.files.insert(path.clone(), text(value).as_bytes().into()).is_some() {
                return Err(self.blocked(format!("{path} already exists")));
            }
        }
        let mut entry = json!({"name": name, "files": files});
        for field in ["namespace", "options"].into_iter().filter(|field| !old[field].is_null()) {
            entry[field] = old[field].clone();
        }
        inputs.append(&Spot::new(&origin.listed_in, 0, "/configMapGenerator"), entry)
    }
}
