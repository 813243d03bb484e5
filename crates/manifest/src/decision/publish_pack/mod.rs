//! The decisions of `serin pack publish`: a new version of a PromptPack beside the old one, and the
//! candidate of the agents that use it. This file has the edits.

mod agents;
mod other_changes;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};

use super::edit::{Blocked, add_document, find_object};
use crate::Desired;
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};

pub use agents::{AgentChoice, BadAgent, ChosenAgents, EditChoice, users};
pub use other_changes::other_change;
pub use version::new_version;

/// A new version of a PromptPack.
#[derive(Clone, Debug)]
pub struct NewPackVersion {
    /// `spec.packName`.
    pub name: String,
    /// The new `spec.version`.
    pub version: String,
    /// The version that it is a copy of.
    pub old_version: String,
    /// The PromptPack of that version.
    pub pack: ObjectKey,
    /// The ConfigMap of that version.
    pub config_map: ObjectKey,
    /// The files of the ConfigMap that differ from the copied ones.
    pub content: BTreeMap<String, String>,
    /// PromptPacks and ConfigMaps that somebody has edited, with the earlier contents to restore.
    pub restored: Vec<Arc<Object>>,
    /// The agents whose candidate it becomes.
    pub agents: Vec<AgentKey>,
}

/// The manifests of a directory, some of them edited.
pub struct ManifestFiles<'a> {
    /// The manifests as they are.
    pub desired: &'a Desired,
    /// The namespace of manifests without one.
    pub default_namespace: &'a str,
    /// Reads a file as it is. `None`: file not found.
    pub read: &'a dyn Fn(&TreePath) -> Option<Vec<u8>>,
    /// The edited files.
    pub edited: BTreeMap<TreePath, Vec<u8>>,
}

impl NewPackVersion {
    /// Gives a ConfigMap the files of the new version, which lacks those in `removed`.
    pub fn set_files(&self, config_map: &mut Object, removed: &BTreeSet<String>) {
        self.content.iter().for_each(|(file, text)| config_map.set(&["data", file], text.as_str()));
        if let Some(data) = config_map.fields_mut().get_mut("data").and_then(Value::as_object_mut) {
            data.retain(|file, _| !removed.contains(file));
        }
    }

    /// Edits the manifests for a version that lacks the files in `removed`. The agents in `as_edit`
    /// get it in their spec.
    pub fn edit(
        &self,
        removed: &BTreeSet<String>,
        as_edit: &BTreeSet<AgentKey>,
        files: &mut ManifestFiles<'_>,
    ) -> Result<(), Blocked> {
        let mut copies = [&self.config_map, &self.pack];
        copies.sort_by_key(|key| files.place(key));
        for key in copies {
            let (read, namespace) = (|path: &TreePath| files.text(path), files.default_namespace);
            let (path, contents) = add_copy(self, removed, (&files.place(key).0, key), namespace, &read)?;
            files.edited.insert(path, contents);
        }
        for published in &self.restored {
            files.change(&published.key(), |object| {
                for field in ["data", "binaryData", "spec"] {
                    match published.fields().get(field) {
                        Some(value) => drop(object.fields_mut().insert(field.to_owned(), value.clone())),
                        None => drop(object.fields_mut().remove(field)),
                    }
                }
            })?;
        }
        for agent in &self.agents {
            files.change(&ObjectKey::agent(agent), |object| self.set_reference(object, as_edit.contains(agent)))?;
        }
        Ok(())
    }

    /// Makes it the candidate of an agent, or with `as_edit` the version in its spec.
    pub fn set_reference(&self, agent: &mut Object, as_edit: bool) {
        let reference = json!({"name": self.name, "version": self.version});
        match as_edit {
            true => agent.set(&["spec", "promptPackRef"], reference),
            false => agent.set(&["spec", "rollout", "candidate", "promptPackRef"], reference),
        }
    }

    pub fn name_of_copy(&self, name: &str) -> String {
        new_name(name, &self.old_version, &self.version)
    }

    /// A path with this version in place of the old one. `None`: it does not contain the old one.
    pub fn with_version(&self, path: &str) -> Option<String> {
        with_version(path, &self.old_version, &self.version)
    }
}

impl ManifestFiles<'_> {
    /// The file and the line of an object. Empty if it has no valid manifest.
    fn place(&self, key: &ObjectKey) -> (TreePath, u32) {
        let manifest = self.desired.objects.get(key);
        manifest.map_or((TreePath::new(""), 0), |manifest| (manifest.file.clone(), manifest.line))
    }

    fn text(&self, path: &TreePath) -> Option<Vec<u8>> {
        self.edited.get(path).cloned().or_else(|| (self.read)(path))
    }

    fn change(&mut self, key: &ObjectKey, change: impl FnOnce(&mut Object)) -> Result<(), Blocked> {
        let (path, _) = self.place(key);
        let text = self.text(&path).unwrap_or_default();
        let found = find_object(&path, &text, key, self.default_namespace)?;
        let mut object = found.object().clone();
        change(&mut object);
        let edited = found.replace(&object)?;
        self.edited.insert(path, edited);
        Ok(())
    }
}

/// Copies the PromptPack or the ConfigMap `key` in `file` for the `new` version, and returns the
/// file with the copy. If the path of `file` contains the old version, the copy goes to the same
/// path with the new version. Otherwise it goes to `file`, or to a new file if that is JSON.
pub fn add_copy(
    new: &NewPackVersion,
    removed: &BTreeSet<String>,
    (file, key): (&TreePath, &ObjectKey),
    default_namespace: &str,
    read: &dyn Fn(&TreePath) -> Option<Vec<u8>>,
) -> Result<(TreePath, Vec<u8>), Blocked> {
    let text = read(file).unwrap_or_default();
    let found = find_object(file, &text, key, default_namespace)?;
    let mut object = found.object().clone();
    object.set(&["metadata", "name"], new.name_of_copy(&key.name));
    for field in ["labels", "annotations"] {
        replace_values(&mut object, field, &new.old_version, &new.version);
    }
    if key.kind == Kind::PROMPT_PACK {
        let content = new.name_of_copy(object.text("/spec/source/configMapRef/name").unwrap_or_default());
        object.set(&["spec", "version"], new.version.as_str());
        object.set(&["spec", "source", "configMapRef", "name"], content);
    } else {
        new.set_files(&mut object, removed);
    }
    let path = match (new.with_version(file.as_str()), file.as_str().rsplit_once('.')) {
        (Some(path), _) => TreePath::new(path),
        // Few tools read several values from one JSON file.
        (None, Some((stem, extension @ "json"))) => TreePath::new(format!("{stem}-{}.{extension}", new.version)),
        (None, _) => file.clone(),
    };
    let contents = add_document(&path, read(&path).as_deref(), &found.copy(&object)?)?;
    Ok((path, contents.into_bytes()))
}

/// Replaces labels or annotations whose value is the old version.
fn replace_values(object: &mut Object, field: &str, old_version: &str, version: &str) {
    let metadata = object.fields_mut().get_mut("metadata").and_then(|metadata| metadata.get_mut(field));
    for value in metadata.and_then(Value::as_object_mut).into_iter().flat_map(|map| map.values_mut()) {
        if value.as_str() == Some(old_version) {
            *value = version.into();
        }
    }
}

/// The name of the copy of an object.
fn new_name(name: &str, old_version: &str, version: &str) -> String {
    let new = with_version(name, old_version, version)
        .unwrap_or_else(|| format!("{name}-{}", version.trim_start_matches('v').replace('.', "-")));
    new.replace('+', "-").to_lowercase()
}

/// A name or a path with the new version in place of the old one. `None`: it does not contain the
/// old version. The parts of a version can be separated by `.`, `-` or `_`.
fn with_version(text: &str, old_version: &str, version: &str) -> Option<String> {
    let spelled = |version: &str, separator: &str| version.trim_start_matches('v').replace('.', separator);
    for separator in [".", "-", "_"] {
        let (old, new) = (spelled(old_version, separator), spelled(version, separator));
        let is_whole = |at: usize| {
            let is_digit = |c: Option<char>| c.is_some_and(|c| c.is_ascii_digit());
            !is_digit(text[..at].chars().next_back()) && !is_digit(text[at + old.len()..].chars().next())
        };
        let (mut renamed, mut done) = (String::new(), 0);
        for (at, _) in text.match_indices(&old).filter(|(at, _)| is_whole(*at)) {
            renamed.extend([&text[done..at], &new]);
            done = at + old.len();
        }
        if done > 0 {
            return Some(renamed + &text[done..]);
        }
    }
    None
}

/// The text of a `pack.json` with another `version`. Everything else stays as it is.
pub fn set_pack_version(text: &str, version: &str) -> String {
    let Ok(mut data) = serde_json::from_str::<Value>(text) else { return text.to_owned() };
    let Some(old) = data.get("version").map(Value::to_string) else { return text.to_owned() };
    data["version"] = version.into();
    // The same text can also be elsewhere in the file.
    let replaced = |(at, _)| format!("{}{}{}", &text[..at], data["version"], &text[at + old.len()..]);
    let mut places = text.match_indices(&old).map(replaced);
    places
        .find(|new| serde_json::from_str::<Value>(new).is_ok_and(|new| new == data))
        .unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::assemble;
    use crate::load::load_file;
    use crate::rules::Rules;

    const PACK: &str = "\
# Answers questions about orders.
apiVersion: v1
kind: ConfigMap
metadata:
  name: support-1-0-0 # the prompts
  labels: { version: 1.0.0 }
data:
  pack.json: |
    { \"version\": \"1.0.0\", \"prompt\": \"Hi {{user}}\" }
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata:
  name: support-1-0-0
spec:
  packName: support
  version: 1.0.0
  source: { type: configmap, configMapRef: { name: support-1-0-0 } }
";

    const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: agent
spec:
  facades: [{ type: websocket }]
  promptPackRef: { name: support, version: 1.0.0 }
  rollout:
    steps: # careful
      - setWeight: 100
";

    /// The files that a new version 1.1.0 changes.
    fn publish(files: &[(&str, &str)], content: &str, restored: &[&str]) -> BTreeMap<String, String> {
        let rules = Rules::default();
        let load = |(path, text): &(&str, &str)| load_file(&TreePath::new(*path), text.as_bytes(), &rules);
        let desired = assemble(files.iter().map(load));
        assert!(desired.is_clean());
        let read = |path: &TreePath| {
            let found = files.iter().find(|(other, _)| *other == path.as_str());
            found.map(|(_, text)| text.as_bytes().to_vec())
        };
        let mut edited =
            ManifestFiles { desired: &desired, default_namespace: "default", read: &read, edited: BTreeMap::new() };
        let find = |kind: &Kind| desired.objects.keys().find(|key| key.kind == *kind).unwrap().clone();
        let restored = restored.iter().map(|text| {
            let mut object = Object::clone(&desired.objects[&find(&Kind::CONFIG_MAP)].object());
            object.set(&["data", "pack.json"], *text);
            Arc::new(object)
        });
        let new = NewPackVersion {
            name: "support".to_owned(),
            version: "1.1.0".to_owned(),
            old_version: "1.0.0".to_owned(),
            pack: find(&Kind::PROMPT_PACK),
            config_map: find(&Kind::CONFIG_MAP),
            content: [("pack.json".to_owned(), content.to_owned())].into(),
            restored: restored.collect(),
            agents: vec![AgentKey::new("default", "agent")],
        };
        new.edit(&BTreeSet::new(), &BTreeSet::new(), &mut edited).unwrap();
        let text = |(path, text): (TreePath, Vec<u8>)| (path.as_str().to_owned(), String::from_utf8(text).unwrap());
        edited.edited.into_iter().map(text).collect()
    }

    const NEW: &str = "{ \"version\": \"1.1.0\", \"prompt\": \"Hello {{user}}\" }\n";

    fn new_pack() -> String {
        PACK.replace("1.0.0", "1.1.0").replace("1-0-0", "1-1-0").replace("Hi", "Hello")
    }

    #[test]
    fn a_path_with_the_version_leads_to_a_new_file() {
        let files = publish(&[("packs/support-1.0.0.yaml", PACK), ("agent.yaml", AGENT)], NEW, &[]);
        assert_eq!(files.keys().collect::<Vec<_>>(), ["agent.yaml", "packs/support-1.1.0.yaml"]);
        assert_eq!(files["packs/support-1.1.0.yaml"], new_pack());
        let candidate = "    candidate:\n      promptPackRef:\n        name: support\n        version: 1.1.0\n";
        assert_eq!(files["agent.yaml"], format!("{AGENT}{candidate}"));
    }

    #[test]
    fn all_versions_in_one_file_stay_in_one_file() {
        let both = format!("{PACK}---\n{AGENT}");
        let files = publish(&[("all.yaml", &both)], NEW, &[]);
        assert_eq!(files.keys().collect::<Vec<_>>(), ["all.yaml"]);
        assert!(files["all.yaml"].starts_with(&format!("{both}    candidate:\n")), "{}", files["all.yaml"]);
        assert!(files["all.yaml"].ends_with(&format!("---\n{}", new_pack())), "{}", files["all.yaml"]);
    }

    #[test]
    fn an_edited_version_gets_its_content_back() {
        let old = "{ \"version\": \"1.0.0\", \"prompt\": \"Hi {{user}}\" }\n";
        let edited = PACK.replace("Hi", "Hello");
        let files = publish(&[("support.yaml", &edited), ("agent.yaml", AGENT)], NEW, &[old]);
        assert_eq!(files["support.yaml"], format!("{PACK}---\n{}", new_pack()));
    }

    #[test]
    fn objects_in_lists_and_json_files_are_copied_to_documents_of_their_own() {
        let object = |text: &str| serde_saphyr::from_str::<Value>(text).unwrap();
        let (map, pack) = PACK.split_once("---\n").unwrap();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": [object(map), object(pack)]}).to_string();
        let files = publish(&[("packs.json", &list), ("agent.yaml", AGENT)], NEW, &[]);
        let added = &files["packs-1.1.0.json"];
        assert!(added.contains("\"name\": \"support-1-1-0\"") && added.contains("Hello"), "{added}");
        let loaded = load_file(&TreePath::new("a.json"), added.as_bytes(), &Rules::default());
        assert_eq!((loaded.keys().count(), loaded.diagnostics().next()), (2, None), "{added}");
        let files = publish(&[("packs.yaml", &list), ("agent.yaml", AGENT)], NEW, &[]);
        assert!(files["packs.yaml"].starts_with(&format!("{list}\n---\napiVersion: v1\n")), "{}", files["packs.yaml"]);
    }

    #[test]
    fn names_get_the_new_version() {
        for (name, new) in [
            ("support-1-0-0", "support-1-1-0"),
            ("support-1.0.0-content", "support-1.1.0-content"),
            ("support", "support-1-1-0"),
            ("support-11-0-0", "support-11-0-0-1-1-0"),
        ] {
            assert_eq!(new_name(name, "v1.0.0", "1.1.0"), new);
        }
        assert_eq!(new_name("a-1-0-0", "1.0.0", "1.1.0-RC.1+b"), "a-1-1-0-rc-1-b");
        assert_eq!(with_version("1.0.0/a-1.0.0.yaml", "1.0.0", "2.0.0").unwrap(), "2.0.0/a-2.0.0.yaml");
    }

    #[test]
    fn only_the_version_of_the_pack_itself_changes() {
        let text = "{\n  \"tools\": [{\"version\": \"1.0.0\"}],\n  \"version\":  \"1.0.0\"\n}\n";
        let (before, _) = text.rsplit_once("1.0.0").unwrap();
        assert_eq!(set_pack_version(text, "1.1.0"), format!("{before}1.1.0\"\n}}\n"));
        for text in ["{\"id\": \"a\"}", "no JSON", "[]"] {
            assert_eq!(set_pack_version(text, "1.1.0"), text);
        }
    }
}
