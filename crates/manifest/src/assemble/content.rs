//! Annotates agents with the content of the objects that they name, if their versions include it.
//!
//! So an edit of such an object changes the manifest of each agent that uses it, and of no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use super::Desired;
use crate::file::Manifest;
use serin_api::PromptPackRef;
use serin_api::names::{ON_EDIT_ANNOTATION, ON_EDIT_APPLY};
use serin_api::preset::Preset;
use serin_api::prompt_pack::{PACK_NAME, PromptPack, resolve_pack};
use serin_api::version::OnEdit;
use serin_api::version::content::{ContentItem, ContentRef, VersionContent};
use serin_base::object::{Kind, Object, ObjectKey};

/// The agents whose versions include content, each with the objects that its annotation depends on.
#[derive(Clone, Debug, Default)]
pub(super) struct ContentUsers(OrdMap<ObjectKey, Arc<[ObjectKey]>>);

impl ContentUsers {
    /// Updates the annotations in `desired`, which differs from `before` in the `changed` objects.
    pub(super) fn update(&mut self, desired: &mut Desired, before: &Desired, changed: &BTreeSet<ObjectKey>) {
        let is_all = desired.invalid != before.invalid || desired.allows_pruning() != before.allows_pruning();
        let with_packs: BTreeSet<&str> =
            changed.iter().filter(|key| key.kind == Kind::PROMPT_PACK).map(|key| key.namespace.as_str()).collect();
        let affected = self.0.iter().filter(|(agent, objects)| {
            is_all || with_packs.contains(agent.namespace.as_str()) || objects.iter().any(|key| changed.contains(key))
        });
        let edited = changed.iter().filter(|key| key.kind == Kind::AGENT_RUNTIME);
        let agents: BTreeSet<ObjectKey> = affected.map(|(agent, _)| agent).chain(edited).cloned().collect();

        let mut finder = Finder { desired: &desired.clone(), packs: BTreeMap::new(), found: BTreeMap::new() };
        for key in agents {
            self.0.remove(&key);
            let Some(manifest) = finder.desired.objects.get(&key) else { continue };
            let agent = manifest.object();
            if Preset::of(&agent).safeguards().includes_content && OnEdit::of(&agent) == OnEdit::RolloutAll {
                let (content, objects) = finder.content_of(&agent);
                let mut agent = Arc::unwrap_or_clone(agent);
                content.annotate(&mut agent);
                self.0.insert(key.clone(), objects.into());
                desired.objects.insert(key, Arc::new(Manifest::new(agent, manifest.file.clone(), manifest.line)));
            }
        }
    }
}

/// What git has for a reference.
#[derive(Clone)]
enum Found {
    Content(Box<ContentItem>),
    /// An object with `serin.dev/on-edit: apply`.
    Applied,
    Unknown,
    Nothing,
}

/// Reads each object once, however many agents name it.
struct Finder<'a> {
    desired: &'a Desired,
    /// The PromptPacks by namespace and `packName`.
    packs: BTreeMap<String, BTreeMap<String, Vec<Arc<Object>>>>,
    /// By namespace and reference: the result, and the object that it depends on.
    found: BTreeMap<(String, String), (Found, Option<ObjectKey>)>,
}

impl Finder<'_> {
    fn content_of(&mut self, agent: &Object) -> (VersionContent, Vec<ObjectKey>) {
        let (mut content, mut objects) = (VersionContent::default(), Vec::new());
        for reference in ContentRef::all_of(agent) {
            let id = (agent.namespace().to_owned(), reference.to_string());
            let (found, object) = self.found.get(&id).cloned().unwrap_or_else(|| match &reference {
                ContentRef::Pack(reference) => self.find_pack(agent.namespace(), reference),
                ContentRef::Object(key) => (self.find(key, None), Some(key.clone())),
            });
            self.found.entry(id).or_insert_with(|| (found.clone(), object.clone()));
            objects.extend(object);
            match found {
                Found::Content(item) => content.add(*item),
                Found::Applied => _ = content.applied.insert(reference.to_string()),
                Found::Unknown => _ = content.unknown.insert(reference.to_string()),
                Found::Nothing => {}
            }
        }
        (content, objects)
    }

    /// `pack` is the PromptPack whose files the object has.
    fn find(&self, key: &ObjectKey, pack: Option<&Object>) -> Found {
        let Some(manifest) = self.desired.objects.get(key) else {
            return self.missing(self.desired.invalid.contains(key));
        };
        match (manifest.object(), pack) {
            (object, _) if object.annotation(ON_EDIT_ANNOTATION) == Some(ON_EDIT_APPLY) => Found::Applied,
            (object, Some(pack)) => Found::Content(ContentItem::of_pack(pack, &object, &manifest.file).into()),
            (object, None) => Found::Content(ContentItem::of(&object, &manifest.file).into()),
        }
    }

    fn find_pack(&mut self, namespace: &str, reference: &PromptPackRef) -> (Found, Option<ObjectKey>) {
        let is_pack = |key: &ObjectKey| key.kind == Kind::PROMPT_PACK && key.namespace == namespace;
        let packs = self.packs.entry(namespace.to_owned()).or_insert_with(|| {
            let mut by_name: BTreeMap<String, Vec<_>> = BTreeMap::new();
            let onwards = self.desired.objects.range(ObjectKey::new(Kind::PROMPT_PACK, namespace, "")..);
            for pack in onwards.take_while(|(key, _)| is_pack(key)).map(|(_, manifest)| manifest.object()) {
                by_name.entry(pack.text(PACK_NAME).unwrap_or_default().to_owned()).or_default().push(pack);
            }
            by_name
        });
        let pack = resolve_pack(packs.get(&reference.name).into_iter().flatten(), namespace, reference).ok().cloned();
        let has_invalid = self.desired.invalid.iter().any(is_pack);
        match pack.and_then(|pack| Some((PromptPack::content_of(&pack)?, pack))) {
            // The newest version on a track may be the one that cannot be read.
            Some(_) if reference.version.is_none() && (has_invalid || !self.desired.allows_pruning()) => {
                (Found::Unknown, None)
            }
            Some((key, pack)) => (self.find(&key, Some(&pack)), Some(key)),
            None => (self.missing(has_invalid), None),
        }
    }

    fn missing(&self, is_invalid: bool) -> Found {
        if is_invalid || !self.desired.allows_pruning() { Found::Unknown } else { Found::Nothing }
    }
}
