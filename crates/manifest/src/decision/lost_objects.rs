//! Restores the objects that a rollback needs. If a commit has deleted or replaced the pack of
//! stable, or another object that its pods read, the rollback brings it back. So git never names an
//! object that it does not have.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::edit::{Blocked, add_document, find_object, render_object};
use crate::decision::content::ContentEdit;
use crate::{Desired, Manifest};
use serin_api::prompt_pack::{PromptPack, resolve_pack};
use serin_api::references::read_by_pods;
use serin_api::version::FIELDS;
use serin_api::{PromptPackRef, Version};
use serin_base::encoding::bytes_to_write;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};

/// What the spec of an agent names after a rollback.
#[derive(Clone, Debug)]
pub enum NeededObject {
    /// A PromptPack with its ConfigMap.
    Pack { namespace: String, reference: PromptPackRef },
    /// Another object, with the objects that it names.
    Object(ObjectKey),
}

/// An object as an earlier commit had it.
#[derive(Clone, Debug)]
pub struct LostObject {
    key: ObjectKey,
    is_of_pack: bool,
    /// The file to restore it to. That is the file with another object of this name, or else its
    /// earlier file.
    pub file: TreePath,
    earlier_file: TreePath,
    earlier_contents: Arc<[u8]>,
}

impl NeededObject {
    /// What a rollback from the manifest `before` to `after` needs. An object that the failed
    /// version names too is left out: if git lacks it, somebody has moved it elsewhere.
    pub fn by_rollback(before: &Object, after: &Object, namespace: &str) -> Vec<Self> {
        let mut failed = before.clone();
        Version::references_of(before.spec())
            .with_candidate(&before.spec()["rollout"]["candidate"])
            .write(&mut failed, &FIELDS);
        let named = |agent| read_by_pods(agent, namespace).map(|reference| reference.key).collect::<BTreeSet<_>>();
        let reference = Version::references_of(after.spec()).pack_ref();
        let objects = &named(after) - &named(&failed);
        let pack = (!reference.name.is_empty()).then(|| Self::Pack { namespace: namespace.to_owned(), reference });
        pack.into_iter().chain(objects.into_iter().map(Self::Object)).collect()
    }

    /// What is `needed` if a rollback also has these edits of content. An edit brings its own
    /// object back, and the earlier content of a Provider can name another Secret.
    pub fn with_content(mut needed: Vec<Self>, edits: &[ContentEdit]) -> Vec<Self> {
        needed.retain(|it| !matches!(it, Self::Object(key) if edits.iter().any(|edit| edit.new_key == *key)));
        let named = edits.iter().flat_map(|edit| read_by_pods(&edit.wanted, &edit.new_key.namespace));
        needed.into_iter().chain(named.map(|reference| Self::Object(reference.key))).collect()
    }

    /// Whether the manifests certainly lack the object or a part of it.
    pub fn is_missing(&self, now: &Desired) -> bool {
        let is_lacking = match self {
            Self::Pack { namespace, .. } => {
                !now.invalid.iter().any(|key| key.kind == Kind::PROMPT_PACK && key.namespace == *namespace)
                    && self.find(now).is_none_or(|pack| PromptPack::content_of(&pack).is_some_and(|it| lacks(now, &it)))
            }
            Self::Object(key) => lacks(now, key),
        };
        is_lacking && now.allows_pruning()
    }

    /// The objects to bring back, in the order of their files. `earlier` has the manifests of the
    /// `files` in which an earlier commit differs from `now`. Empty: that commit lacks them too.
    pub fn lost_objects(
        &self,
        now: &Desired,
        earlier: &Desired,
        files: &BTreeMap<TreePath, Arc<[u8]>>,
    ) -> Vec<LostObject> {
        let (kept, is_of_pack) = (self.find(now), matches!(self, Self::Pack { .. }));
        let Some(object) = kept.clone().or_else(|| self.find(earlier)) else { return Vec::new() };
        // The ConfigMap of a pack may have other content under the same name.
        let parts = read_by_pods(&object, object.namespace()).map(|part| part.key);
        let parts = parts.filter(|key| is_of_pack || lacks(now, key));
        let keys: BTreeSet<ObjectKey> = kept.is_none().then(|| object.key()).into_iter().chain(parts).collect();
        let mut found: Vec<(&ObjectKey, &Arc<Manifest>)> =
            keys.iter().filter_map(|key| earlier.objects.get_key_value(key)).collect();
        found.sort_by_key(|(_, manifest)| (&manifest.file, manifest.line));
        let lost = found.into_iter().filter_map(|(key, manifest)| {
            Some(LostObject {
                key: key.clone(),
                is_of_pack,
                file: now.objects.get(key).unwrap_or(manifest).file.clone(),
                earlier_file: manifest.file.clone(),
                earlier_contents: Arc::clone(files.get(&manifest.file)?),
            })
        });
        lost.collect()
    }

    /// The kinds that its objects can have.
    pub fn kinds(&self) -> [Kind; 2] {
        match self {
            Self::Pack { .. } => [Kind::PROMPT_PACK, Kind::CONFIG_MAP],
            Self::Object(key) => [key.kind.clone(), Kind::SECRET],
        }
    }

    fn find(&self, desired: &Desired) -> Option<Arc<Object>> {
        match self {
            Self::Pack { namespace, reference } => {
                let is_pack = |key: &ObjectKey| key.kind == Kind::PROMPT_PACK && key.namespace == *namespace;
                let packs = desired.objects.iter().filter(|(key, _)| is_pack(key));
                let packs: Vec<Arc<Object>> = packs.map(|(_, manifest)| manifest.object()).collect();
                resolve_pack(&packs, namespace, reference).ok().cloned()
            }
            Self::Object(key) => desired.objects.get(key).map(|manifest| manifest.object()),
        }
    }

    /// What the message of the commit says.
    pub fn restored(&self) -> String {
        format!("Restored {self}, which git no longer had.")
    }
}

impl fmt::Display for NeededObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pack { reference, .. } => reference.fmt(f),
            Self::Object(key) => key.fmt(f),
        }
    }
}

fn lacks(desired: &Desired, key: &ObjectKey) -> bool {
    !desired.objects.contains_key(key) && !desired.invalid.contains(key)
}

/// The edits that bring the `lost` objects back to a source that is built: their built files, and
/// one new file with a pack. A pack gets other names, because the build would fail if a revert
/// gives it back to the base.
pub(crate) fn edits_of_overlay(
    lost: &[LostObject],
    default_namespace: &str,
) -> Result<BTreeMap<TreePath, Vec<u8>>, Blocked> {
    let (pack, others): (Vec<_>, Vec<_>) = lost.iter().partition(|lost| lost.is_of_pack);
    let has_pack = pack.iter().any(|lost| lost.key.kind == Kind::PROMPT_PACK);
    let suffix = if has_pack { "-restored" } else { "" };
    let (mut documents, mut name) = (Vec::new(), String::new());
    for LostObject { key, earlier_file, earlier_contents, .. } in &pack {
        let mut object = find_object(earlier_file, earlier_contents, key, default_namespace)?.object().clone();
        name = format!("{}{suffix}", key.name);
        object.set(&["metadata", "name"], name.as_str());
        if let Some(content) = PromptPack::content_of(&object).filter(|_| pack.len() > 1) {
            object.set(&["spec", "source", "configMapRef", "name"], format!("{}{suffix}", content.name));
        }
        documents.push(render_object(&object.into_value()));
    }
    let file =
        (!pack.is_empty()).then(|| (TreePath::new(format!("{name}.yaml")), documents.join("---\n").into_bytes()));
    Ok(others.iter().map(|lost| (lost.earlier_file.clone(), lost.earlier_contents.to_vec())).chain(file).collect())
}

impl LostObject {
    /// The `contents` of [`Self::file`] with this object. `None`: the file does not exist.
    ///
    /// # Errors
    /// If the file cannot be edited safely.
    pub(crate) fn restore(&self, contents: Option<&[u8]>, default_namespace: &str) -> Result<Vec<u8>, Blocked> {
        let earlier = find_object(&self.earlier_file, &self.earlier_contents, &self.key, default_namespace)?;
        match contents.and_then(|contents| find_object(&self.file, contents, &self.key, default_namespace).ok()) {
            Some(other) => other.replace(earlier.object()),
            None => {
                let restored = add_document(&self.file, contents, &earlier.copy(earlier.object())?)?;
                Ok(bytes_to_write(restored, &self.earlier_contents))
            }
        }
    }
}
