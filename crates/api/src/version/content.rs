//! The content of a version: what its pods get from other objects in git.
//!
//! A version has only a digest of each object. Its pods read a copy whose name has this digest, so
//! an edit in git reaches them only as another version.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::stored;
use crate::inherited::{prune_protection, untracked_labels};
use crate::names::{CONTENT_ANNOTATION, COPY_LABEL, SOURCE_LABEL};
use crate::references::of_version::{PackTrack, PromptPackRef, pack_refs};
use crate::references::prompt_pack::{is_newer_version, is_same_version, parse_version};
use crate::references::{Reference, read_by_pods};
use serin_base::ids::{SourceName, TreePath};
use serin_base::object::{Kind, Object, ObjectKey, short_hash};

/// The kinds of the objects whose content can be part of a version.
pub const CONTENT_KINDS: [Kind; 3] = [Kind::CONFIG_MAP, Kind::PROVIDER, Kind::TOOL_REGISTRY];

/// What stands between the name of an object and the digest, in the name of its copy.
const COPY_MARK: &str = "-serin-";

/// The length of a digest.
const DIGEST_CHARS: usize = 16;

/// How much of the name of an object fits into the 253 characters of the name of its copy.
const MAX_NAME_CHARS: usize = 253 - COPY_MARK.len() - DIGEST_CHARS;

/// The files of a larger pack are not named in titles, so that annotations stay small.
const MAX_NAMED_FILES: usize = 16;

/// How an agent names an object with content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContentRef {
    /// The ConfigMap of a PromptPack.
    Pack(PromptPackRef),
    Object(ObjectKey),
}

impl ContentRef {
    /// Those in the spec and in the candidate of an agent.
    pub fn all_of(agent: &Object) -> Vec<Self> {
        let objects: BTreeSet<ObjectKey> = references_to_content(agent).map(|reference| reference.key).collect();
        pack_refs(agent).into_iter().map(Self::Pack).chain(objects.into_iter().map(Self::Object)).collect()
    }
}

impl fmt::Display for ContentRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pack(reference) => write!(f, "PromptPack {reference}"),
            Self::Object(key) => key.fmt(f),
        }
    }
}

/// The fields of an agent that name content for its own pods.
pub fn references_to_content(agent: &Object) -> impl Iterator<Item = Reference> + use<> {
    let has_content = |it: &Reference| CONTENT_KINDS.contains(&it.key.kind) && !it.place.starts_with("spec.evals.");
    read_by_pods(agent, agent.namespace()).filter(has_content)
}

/// The content of one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentItem {
    kind: ContentKind,
    namespace: String,
    pub name: String,
    pub digest: String,
    /// The file that had this content. Its history is searched if the copy is lost. Empty for
    /// the ConfigMaps of a followed Deployment.
    pub file: TreePath,
    /// The model of a Provider, for titles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) model: Option<String>,
    /// Set if it is the ConfigMap of a PromptPack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pack: Option<PackVersion>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum ContentKind {
    ConfigMap,
    Provider,
    ToolRegistry,
}

/// The PromptPack that a ConfigMap belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackVersion {
    /// `metadata.name`.
    object: String,
    /// `spec.packName`.
    pub(super) name: String,
    pub version: String,
    /// The digest of each file, for titles.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) files: BTreeMap<String, String>,
}

impl ContentItem {
    /// The content of an object of the [`CONTENT_KINDS`], whose manifest is in `file`.
    pub fn of(object: &Object, file: &TreePath) -> Self {
        let kind = match object.kind() {
            kind if kind == Kind::PROVIDER => ContentKind::Provider,
            kind if kind == Kind::TOOL_REGISTRY => ContentKind::ToolRegistry,
            _ => ContentKind::ConfigMap,
        };
        Self {
            kind,
            namespace: object.namespace().to_owned(),
            name: object.name().to_owned(),
            digest: digest_of(object),
            file: file.clone(),
            model: object.text("/spec/model").map(str::to_owned),
            pack: None,
        }
    }

    /// The content of a ConfigMap that another tool applies.
    pub fn of_live(object: &Object) -> Self {
        Self::of(object, &TreePath::new(""))
    }

    pub fn is_from_git(&self) -> bool {
        !self.file.as_str().is_empty()
    }

    /// The content of a PromptPack, which is in `config_map`.
    pub fn of_pack(pack: &Object, config_map: &Object, file: &TreePath) -> Self {
        let text = |field| pack.text(field).unwrap_or_default().to_owned();
        let all = content_of(config_map).into_values().filter_map(|it| it.as_object().cloned()).flatten();
        let mut files: BTreeMap<_, _> = all.map(|(name, it)| (name, short_hash(it.to_string().as_bytes()))).collect();
        if files.len() > MAX_NAMED_FILES {
            files.clear();
        }
        let (object, name, version) = (pack.name().to_owned(), text("/spec/packName"), text("/spec/version"));
        Self { pack: Some(PackVersion { object, name, version, files }), ..Self::of(config_map, file) }
    }

    /// The object in git.
    pub fn key(&self) -> ObjectKey {
        let kind = match self.kind {
            ContentKind::ConfigMap => Kind::CONFIG_MAP,
            ContentKind::Provider => Kind::PROVIDER,
            ContentKind::ToolRegistry => Kind::TOOL_REGISTRY,
        };
        ObjectKey::new(kind, &self.namespace, &self.name)
    }

    /// The object that pods read. It is in the same namespace, because a Provider names Secrets
    /// there. All agents with this content share it.
    pub fn copy_key(&self) -> ObjectKey {
        let start: String = self.name.chars().take(MAX_NAME_CHARS).collect();
        ObjectKey { name: format!("{}{COPY_MARK}{}", start.trim_end_matches('.'), self.digest), ..self.key() }
    }

    /// Whether an object has this content.
    pub fn is_in(&self, object: &Object) -> bool {
        digest_of(object) == self.digest
    }

    /// Whether nobody has changed the live copy. The API server adds defaults to a spec, so only
    /// the generation shows that.
    pub fn is_intact(&self, copy: &Object) -> bool {
        if self.kind == ContentKind::ConfigMap { self.is_in(copy) } else { copy.generation() <= 1 }
    }

    /// The copy of an object with this content. It has the labels, which policies may require.
    pub fn copy_of(&self, original: &Object, source: &SourceName) -> Object {
        let mut copy = with_content_of(&Object::bare(&self.copy_key()), original);
        let labels = original.at("/metadata/labels").filter(|_| self.is_from_git()).cloned();
        copy.set(&["metadata", "labels"], labels.unwrap_or_else(|| untracked_labels(original)));
        copy.merge(&json!({"metadata": {"labels": {SOURCE_LABEL: null, COPY_LABEL: source.as_str()}}}));
        if !self.is_from_git() {
            copy.merge(&prune_protection());
        }
        if self.kind == ContentKind::ConfigMap {
            copy.set(&["immutable"], true);
        }
        copy
    }

    /// The PromptPack of this content, as it would be if it named the copy.
    pub fn as_pack(&self) -> Option<Object> {
        let PackVersion { object, name, version, .. } = self.pack.as_ref()?;
        let mut pack = Object::bare(&ObjectKey::new(Kind::PROMPT_PACK, &self.namespace, object));
        let source = json!({"type": "configmap", "configMapRef": {"name": self.copy_key().name}});
        pack.set(&["spec"], json!({"packName": name, "version": version, "source": source}));
        Some(pack)
    }

    /// What makes two items the same content for pods.
    pub(super) fn identity(&self) -> (&str, &str) {
        (self.pack.as_ref().map_or(&self.name, |pack| &pack.version), &self.digest)
    }
}

/// The name of the annotation at this `path` of a pod template, if it is a checksum. Charts use
/// one to replace the pods when a ConfigMap or a Secret changes.
pub fn checksum_at(path: &str) -> Option<&str> {
    path.strip_prefix("metadata.annotations.").filter(|name| name.contains("checksum") || name.contains("hash"))
}

/// The object that a copy with this key was made of. `None`: no copy has such a key.
pub fn original_of(copy: &ObjectKey) -> Option<ObjectKey> {
    let (name, digest) = copy.name.rsplit_once(COPY_MARK)?;
    let is_copy = digest.len() == DIGEST_CHARS && CONTENT_KINDS.contains(&copy.kind);
    is_copy.then(|| ObjectKey { name: name.to_owned(), ..copy.clone() })
}

const CONTENT_FIELDS: [&str; 3] = ["binaryData", "data", "spec"];

/// The fields of an object that pods get. An empty map is the same as none.
fn content_of(object: &Object) -> BTreeMap<&'static str, Value> {
    let fields = CONTENT_FIELDS.into_iter().filter_map(|field| Some((field, stored(object.fields().get(field)?))));
    fields.filter(|(_, value)| value.as_object().is_some_and(|map| !map.is_empty())).collect()
}

/// It is part of the names of copies, so it must not change between versions of Serin.
pub fn digest_of(object: &Object) -> String {
    short_hash(&serde_json::to_vec(&content_of(object)).expect("string keys"))
}

/// `object` with the content of `other`.
pub fn with_content_of(object: &Object, other: &Object) -> Object {
    let (mut changed, old, mut new) = (object.clone(), content_of(object), content_of(other));
    for field in CONTENT_FIELDS {
        match new.remove(field) {
            value if value.as_ref() == old.get(field) => {}
            Some(value) => changed.set(&[field], value),
            None => drop(changed.fields_mut().remove(field)),
        }
    }
    changed
}

/// The content of the objects that an agent names. Pods read the live object of any other name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VersionContent {
    pub items: Vec<ContentItem>,
    /// The references to objects whose edits reach all pods at once.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub applied: BTreeSet<String>,
    /// The references to objects whose manifests are invalid, or may be in an unreadable file.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unknown: BTreeSet<String>,
}

impl VersionContent {
    pub fn new(items: impl IntoIterator<Item = ContentItem>) -> Self {
        let mut content = Self::default();
        items.into_iter().for_each(|item| content.add(item));
        content
    }

    pub fn add(&mut self, item: ContentItem) {
        if !self.items.contains(&item) {
            self.items.push(item);
        }
    }

    /// The content that an agent has in its annotation. `None`: its versions include none.
    pub fn of(agent: &Object) -> Option<Self> {
        serde_json::from_str(agent.annotation(CONTENT_ANNOTATION)?).ok()
    }

    pub fn annotate(&self, agent: &mut Object) {
        agent.set(&["metadata", "annotations", CONTENT_ANNOTATION], json!(self).to_string());
    }

    pub(crate) fn find(&self, reference: &ContentRef) -> Option<&ContentItem> {
        match reference {
            ContentRef::Pack(reference) => self.of_pack(reference),
            ContentRef::Object(key) => self.of_object(key),
        }
    }

    pub fn of_object(&self, key: &ObjectKey) -> Option<&ContentItem> {
        self.items.iter().find(|item| item.pack.is_none() && item.name == key.name && item.key() == *key)
    }

    /// The pack with the version of a reference, or else the newest one on its track.
    pub fn of_pack(&self, reference: &PromptPackRef) -> Option<&ContentItem> {
        let packs = self.items.iter().filter_map(|item| Some((item, item.pack.as_ref()?)));
        let selected = packs.filter(|(_, pack)| {
            let is_on_track =
                |version: semver::Version| version.pre.is_empty() || reference.track == Some(PackTrack::Prerelease);
            pack.name == reference.name
                && match &reference.version {
                    Some(version) => is_same_version(version, &pack.version),
                    None => parse_version(&pack.version).is_ok_and(is_on_track),
                }
        });
        let newest = selected.reduce(|a, b| if is_newer_version(&b.1.version, &a.1.version) { b } else { a });
        newest.map(|(item, _)| item)
    }

    /// The ConfigMaps that the pods name themselves.
    pub(super) fn config_maps(&self) -> impl Iterator<Item = &ContentItem> {
        self.items.iter().filter(|item| item.kind == ContentKind::ConfigMap && item.pack.is_none())
    }
}

/// An object whose content differs between two versions.
#[derive(Clone, Copy, Debug)]
pub struct ContentChange<'a> {
    pub before: &'a ContentItem,
    /// `None`: it is no longer in git.
    pub after: Option<&'a ContentItem>,
}

/// The length of the hash that a generator of kustomize adds to a name.
pub const HASH_CHARS: usize = 10;

/// The name of a ConfigMap without the hash that a generator may have added.
pub fn without_hash(name: &str) -> &str {
    name.rsplit_once('-').filter(|(_, hash)| hash.len() == HASH_CHARS).map_or(name, |(rest, _)| rest)
}
