//! What a rollout changes: the words of the prompts, the models, the tools and the images.
//!
//! Only the fields that this file names are read from Providers and ToolRegistries. Others, such as
//! headers, can be secret.

#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;

use crate::RolloutStart;
use serin_api::Version;
use serin_api::prompt_pack::{PACK_FILE, PromptPack, resolve_pack};
use serin_api::version::content::ContentItem;
use serin_api::version::{PACK, PROVIDERS, REGISTRY, VersionField};
use serin_base::object::{Kind, Object, ObjectKey};

pub use words::{WordRun, diff as diff_words};

/// The differences between stable and the candidate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct VersionChange {
    pub texts: Vec<ChangedText>,
    /// The objects that were not found. What depends on them is not compared.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub missing: BTreeSet<String>,
}

/// A text that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ChangedText {
    pub part: VersionPart,
    /// Which text of that part, such as `default` for a prompt.
    pub name: String,
    pub diff: Vec<WordRun>,
}

/// What a text belongs to, in the order for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum VersionPart {
    Prompt,
    /// Any other field or file of the prompt pack.
    Pack,
    Model,
    /// Any other value in the files of a Deployment.
    Setting,
    Tool,
    Image,
}

pub type Texts = BTreeMap<(VersionPart, String), String>;

/// Reads the texts behind one reference of a version. The error is the object that is missing.
type TextReader = fn(&Lookup<'_>, &Version) -> Result<Texts, String>;

impl VersionChange {
    /// Compares the versions of an agent in `namespace`. Of equal `objects`, the first one counts.
    pub fn new(start: &RolloutStart, namespace: &str, objects: &[Arc<Object>]) -> Self {
        let [(stable, old_images), (candidate, new_images)] = start.versions();
        let mut change = Self::default();
        let readers: [(_, TextReader); 3] = [(PACK, pack_texts), (PROVIDERS, model_texts), (REGISTRY, tool_texts)];
        let edited = candidate.content_changes(&stable, namespace).into_iter().filter_map(|it| field_of(it.before));
        let changed: Vec<_> = candidate.changes(&stable, namespace).into_iter().chain(edited).collect();
        for (_, read) in readers.into_iter().filter(|(field, _)| changed.contains(field)) {
            match [&stable, &candidate].map(|version| read(&Lookup { namespace, objects }, version)) {
                [Ok(old), Ok(new)] => change.add(&old, &new),
                both => change.missing.extend(both.into_iter().filter_map(Result::err)),
            }
        }
        let images = |images: Vec<&str>| Texts::from([((VersionPart::Image, String::new()), images.join("\n"))]);
        change.add(&images(old_images), &images(new_images));
        change
    }

    /// Adds the texts that differ.
    pub fn add(&mut self, old: &Texts, new: &Texts) {
        for key @ (part, name) in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
            let [old, new] = [old, new].map(|texts| texts.get(key).map_or("", String::as_str));
            if old != new {
                self.texts.push(ChangedText { part: *part, name: name.clone(), diff: words::diff(old, new) });
            }
        }
    }
}

/// The reference that names an object. `None` for other ConfigMaps, which can be secret.
fn field_of(content: &ContentItem) -> Option<&'static VersionField> {
    match content.key().kind {
        _ if content.pack.is_some() => Some(PACK),
        kind if kind == Kind::PROVIDER => Some(PROVIDERS),
        kind => (kind == Kind::TOOL_REGISTRY).then_some(REGISTRY),
    }
}

/// The content of the packs, Providers and ToolRegistries of both versions that `objects` lacks.
pub fn missing_content(start: &RolloutStart, namespace: &str, objects: &[Arc<Object>]) -> Vec<ContentItem> {
    let (lookup, versions) = (Lookup { namespace, objects }, start.versions());
    let all = versions.iter().flat_map(|(version, _)| version.used_content(namespace));
    all.filter(|item| field_of(item).is_some() && lookup.find_content(item).is_err()).cloned().collect()
}

/// The names of the packs, Providers and ToolRegistries of both versions.
pub fn referenced_names(start: &RolloutStart) -> BTreeSet<String> {
    let names = start.versions().into_iter().flat_map(|(version, _)| {
        let providers = version.provider_refs().into_iter().map(|reference| reference.provider);
        providers.chain([version.pack_ref().name]).chain(version.registry_ref().map(|reference| reference.name))
    });
    names.collect()
}

/// The ConfigMaps with the packs of both versions, as far as `objects` has the PromptPacks.
pub fn pack_contents(start: &RolloutStart, namespace: &str, objects: &[Arc<Object>]) -> Vec<ObjectKey> {
    let lookup = Lookup { namespace, objects };
    start.versions().iter().filter_map(|(version, _)| lookup.content_of(version)).collect()
}

struct Lookup<'a> {
    namespace: &'a str,
    objects: &'a [Arc<Object>],
}

impl Lookup<'_> {
    fn content_of(&self, version: &Version) -> Option<ObjectKey> {
        if let Some(content) = version.pack_content() {
            return Some(content.copy_key());
        }
        let packs = self.objects.iter().filter(|object| object.is_of(&Kind::PROMPT_PACK));
        PromptPack::content_of(resolve_pack(packs, self.namespace, &version.pack_ref()).ok()?)
    }

    /// The copy of some content, or the object as it was in git.
    fn find_content(&self, item: &ContentItem) -> Result<&Object, String> {
        let (key, copy) = (item.key(), item.copy_key());
        let found = self.objects.iter().find(|it| it.is_named_by(&copy) || it.is_named_by(&key) && item.is_in(it));
        found.map(AsRef::as_ref).ok_or_else(|| format!("{} {}", key.kind.kind, key.name))
    }

    /// An object as a version has it.
    fn find(&self, version: &Version, key: &ObjectKey) -> Result<&Object, String> {
        if let Some(item) = version.content_of(key).or(version.pack_content().filter(|it| it.copy_key() == *key)) {
            return self.find_content(item);
        }
        let found = self.objects.iter().find(|object| object.is_named_by(key));
        found.map(AsRef::as_ref).ok_or_else(|| format!("{} {}", key.kind.kind, key.name))
    }
}

fn pack_texts(lookup: &Lookup<'_>, version: &Version) -> Result<Texts, String> {
    let content = lookup.content_of(version).ok_or_else(|| format!("PromptPack {}", version.pack_ref()))?;
    let files = lookup.find(version, &content)?.at("/data").and_then(Value::as_object).into_iter().flatten();
    let mut texts = Texts::new();
    for (name, text) in files.filter_map(|(name, text)| Some((name, text.as_str()?))) {
        match (name == PACK_FILE).then_some(text).and_then(|text| serde_json::from_str(text).ok()) {
            Some(pack) => add_fields(&mut texts, &[], &pack),
            None => drop(texts.insert((VersionPart::Pack, name.clone()), text.to_owned())),
        }
    }
    Ok(texts)
}

/// Adds the field of a `pack.json` at `path`, or all fields below it.
fn add_fields(texts: &mut Texts, path: &[&str], value: &Value) {
    let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (part, name, text) = match (path, value) {
        // Skip the fields that change with each new pack.
        (["version"] | ["prompts", _, "version"] | ["compilation"], _) => return,
        // Only their names: a default or an example can be secret.
        ([.., "variables"], variables) => {
            let listed = variables.as_array().into_iter().flatten().filter_map(|variable| variable["name"].as_str());
            let keys = variables.as_object().into_iter().flat_map(|all| all.keys().map(String::as_str));
            (VersionPart::Pack, path.join("."), listed.chain(keys).collect::<Vec<_>>().join(" "))
        }
        (_, Value::Object(fields)) => {
            return fields.iter().for_each(|(name, value)| add_fields(texts, &[path, &[name]].concat(), value));
        }
        (_, Value::Array(items)) if items.iter().any(|item| item.is_object() || item.is_array()) => {
            let numbered = items.iter().enumerate();
            return numbered.for_each(|(at, item)| add_fields(texts, &[path, &[&at.to_string()]].concat(), item));
        }
        (_, Value::Array(items)) => {
            (VersionPart::Pack, path.join("."), items.iter().map(plain).collect::<Vec<_>>().join(" "))
        }
        (["prompts", prompt, "system_template"], _) => (VersionPart::Prompt, (*prompt).to_owned(), plain(value)),
        (["tools", tool @ ..], _) => (VersionPart::Tool, tool.join("."), plain(value)),
        _ => (VersionPart::Pack, path.join("."), plain(value)),
    };
    texts.insert((part, name), text);
}

fn model_texts(lookup: &Lookup<'_>, version: &Version) -> Result<Texts, String> {
    let models = version.provider_refs().into_iter().map(|reference| {
        let namespace = reference.namespace.as_deref().unwrap_or(lookup.namespace);
        let provider = lookup.find(version, &ObjectKey::new(Kind::PROVIDER, namespace, &reference.provider))?;
        let [kind, model] = ["/spec/type", "/spec/model"].map(|field| provider.text(field).unwrap_or_default());
        Ok(((VersionPart::Model, reference.name), format!("{kind} {model} from Provider {}", reference.provider)))
    });
    models.collect()
}

fn tool_texts(lookup: &Lookup<'_>, version: &Version) -> Result<Texts, String> {
    let Some(reference) = version.registry_ref() else { return Ok(Texts::new()) };
    let registry = lookup.find(version, &ObjectKey::new(Kind::TOOL_REGISTRY, lookup.namespace, &reference.name))?;
    let handlers = registry.at("/spec/handlers").and_then(Value::as_array).into_iter().flatten();
    let tools = handlers.filter_map(|handler| {
        let name = handler["tool"]["name"].as_str().or(handler["name"].as_str())?;
        let server = || format!("the tools of a server of the type {}", handler["type"].as_str().unwrap_or_default());
        Some((name.to_owned(), handler["tool"]["description"].as_str().map_or_else(server, str::to_owned)))
    });
    let all = tools.chain([(String::new(), format!("ToolRegistry {}", reference.name))]);
    Ok(all.map(|(name, text)| ((VersionPart::Tool, name), text)).collect())
}
