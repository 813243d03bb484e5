//! The part of a [`Version`] that is about its content.

use std::collections::BTreeSet;

use super::content::{ContentChange, ContentItem, ContentRef, VersionContent, references_to_content, without_hash};
use super::{Edit, PACK, Version};
use serin_base::object::{Kind, Object, ObjectKey};

impl Version {
    /// This version with other content. Without any, it is the same version with all content.
    pub fn with_content(self, content: Option<VersionContent>) -> Self {
        Self { content, ..self }
    }

    /// Its content, which may have more objects than it names.
    pub fn content(&self) -> Option<&VersionContent> {
        self.content.as_ref()
    }

    /// The files of its pack.
    pub fn pack_content(&self) -> Option<&ContentItem> {
        self.content.as_ref()?.of_pack(&self.pack_ref())
    }

    /// The content of an object that it names.
    pub fn content_of(&self, key: &ObjectKey) -> Option<&ContentItem> {
        self.content.as_ref()?.of_object(key)
    }

    /// The content of all objects that it names, in an order that does not depend on the spec.
    pub fn used_content(&self, namespace: &str) -> Vec<&ContentItem> {
        let Some(content) = &self.content else { return Vec::new() };
        let named = self.named_objects(namespace);
        let named = named.iter().filter_map(|key| content.of_object(key));
        self.pack_content().into_iter().chain(named).chain(content.config_maps()).collect()
    }

    /// This version without the content of objects that only another version names.
    pub fn with_used_content(self, namespace: &str) -> Self {
        let used =
            self.content.as_ref().map(|_| VersionContent::new(self.used_content(namespace).into_iter().cloned()));
        self.with_content(used)
    }

    /// Its Providers and its ToolRegistry.
    fn named_objects(&self, own: &str) -> BTreeSet<ObjectKey> {
        let key =
            |kind, namespace: Option<String>, name| ObjectKey::new(kind, namespace.as_deref().unwrap_or(own), name);
        let providers = self.provider_refs().into_iter().map(|it| key(Kind::PROVIDER, it.namespace, it.provider));
        providers.chain(self.registry_ref().map(|it| key(Kind::TOOL_REGISTRY, it.namespace, it.name))).collect()
    }

    /// What identifies its content. `None`: it is the same version with any content.
    pub(super) fn content_identity(&self, namespace: &str) -> Option<Vec<(&str, &str)>> {
        self.content.as_ref().map(|_| self.used_content(namespace).into_iter().map(ContentItem::identity).collect())
    }

    /// Whether nothing is known to differ in the content.
    pub(crate) fn has_content_of(&self, other: &Self, namespace: &str) -> bool {
        self.content.is_none()
            || other.content.is_none()
            || self.content_identity(namespace) == other.content_identity(namespace)
    }

    /// The objects that both versions name, and that have other content than in `before`.
    pub fn content_changes<'a>(&'a self, before: &'a Self, namespace: &str) -> Vec<ContentChange<'a>> {
        let Some((old, new)) = before.content.as_ref().zip(self.content.as_ref()) else { return Vec::new() };
        let pack = before.pack_content().filter(|_| self.agrees_with(before, &[PACK], namespace));
        let pack = pack.map(|before| ContentChange { before, after: self.pack_content() });
        let named = &self.named_objects(namespace) & &before.named_objects(namespace);
        let named = named
            .iter()
            .filter_map(|key| Some(ContentChange { before: old.of_object(key)?, after: new.of_object(key) }));
        let config_maps = old.config_maps().filter_map(|item| {
            let is_renamed = |other: &&ContentItem| {
                without_hash(&other.name) == without_hash(&item.name) && old.of_object(&other.key()).is_none()
            };
            let after = new.of_object(&item.key()).or_else(|| new.config_maps().find(is_renamed));
            // Other pods may not name it any more.
            (after.is_some() || self.has_pods_of(before)).then_some(ContentChange { before: item, after })
        });
        let differs = |it: &ContentChange<'_>| it.after.map(ContentItem::identity) != Some(it.before.identity());
        pack.into_iter().chain(named).chain(config_maps).filter(differs).collect()
    }

    /// Gives each reference of `agent` to the content of this version the name of its copy.
    pub fn name_copies(&self, agent: &mut Object) {
        for reference in references_to_content(agent) {
            if let Some(item) = self.content_of(&reference.key) {
                reference.rename(agent, item.copy_key().name);
            }
        }
    }
}

impl VersionContent {
    /// The content of all versions in an agent: of its spec, of its candidate and of its edit.
    pub fn of_all_versions(agent: &Object) -> Vec<ContentItem> {
        let Some(content) = Self::of(agent) else { return Vec::new() };
        let of_edit = Edit::of(agent).and_then(|edit| edit.version.content).unwrap_or_default();
        Self::new(content.items.into_iter().chain(of_edit.items)).items
    }

    /// What `stable` keeps of its `proven` content, if git has this content. An object that it has
    /// not read from a copy has reached its pods already.
    pub fn kept_by(&self, stable: &Object, proven: Option<&Self>) -> Self {
        let references = ContentRef::all_of(stable).into_iter().filter(|it| !self.applied.contains(&it.to_string()));
        Self::new(references.filter_map(|it| proven.and_then(|old| old.find(&it)).or_else(|| self.find(&it)).cloned()))
    }

    /// The same with the `last` known content of the objects that git cannot tell about.
    pub fn or_last(mut self, agent: &Object, last: &[Self]) -> Self {
        for reference in ContentRef::all_of(agent) {
            let is_unknown = self.unknown.contains(&reference.to_string());
            if let Some(item) = last.iter().filter(|_| is_unknown).find_map(|content| content.find(&reference)) {
                self.add(item.clone());
            }
        }
        self.items.sort_by_key(|item| (item.pack.is_none(), item.key()));
        self
    }
}
