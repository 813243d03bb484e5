//! A rollback never leaves git naming a pack that git does not have. If a commit has deleted or
//! replaced the pack of stable, the commit of the rollback brings it back.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::edit::{Blocked, add_document, find_object, render_object};
use crate::api::PromptPackRef;
use crate::api::prompt_pack::{PromptPack, resolve_pack};
use crate::encoding::Encoding;
use crate::ids::TreePath;
use crate::manifest::{Desired, Manifest};
use crate::object::{Kind, Object, ObjectKey};

/// The pack that the spec of an agent names.
#[derive(Clone, Debug)]
pub(crate) struct NeededPack {
    pub(crate) namespace: String,
    pub(crate) reference: PromptPackRef,
}

/// The PromptPack of a version or its ConfigMap, as an earlier commit had it.
#[derive(Clone, Debug)]
pub(crate) struct LostObject {
    key: ObjectKey,
    /// The file that gets it: the one with another object of this name, or else its earlier one.
    pub(crate) file: TreePath,
    earlier_file: TreePath,
    earlier_contents: Arc<[u8]>,
}

impl NeededPack {
    /// Whether the manifests lack its PromptPack or its ConfigMap for certain.
    pub(crate) fn is_missing(&self, now: &Desired) -> bool {
        let is_pack = |key: &ObjectKey| key.kind == Kind::PROMPT_PACK && key.namespace == self.namespace;
        let lacks = |key: ObjectKey| !now.objects.contains_key(&key) && !now.invalid.contains(&key);
        now.allows_pruning()
            && !now.invalid.iter().any(is_pack)
            && self.find(now).is_none_or(|pack| PromptPack::content_of(&pack).is_some_and(lacks))
    }

    /// The objects to bring back, in the order of their files. `earlier` has the manifests of the
    /// `files` in which an earlier commit differs from `now`. Empty: that commit lacks them too.
    pub(crate) fn lost_objects(
        &self,
        now: &Desired,
        earlier: &Desired,
        files: &BTreeMap<TreePath, Arc<[u8]>>,
    ) -> Vec<LostObject> {
        let kept = self.find(now);
        let Some(pack) = kept.clone().or_else(|| self.find(earlier)) else { return Vec::new() };
        let keys = kept.is_none().then(|| pack.key()).into_iter().chain(PromptPack::content_of(&pack));
        let mut found: Vec<(&ObjectKey, &Arc<Manifest>)> =
            keys.filter_map(|key| earlier.objects.get_key_value(&key)).collect();
        found.sort_by_key(|(_, manifest)| (&manifest.file, manifest.line));
        let lost = found.into_iter().filter_map(|(key, manifest)| {
            Some(LostObject {
                key: key.clone(),
                file: now.objects.get(key).unwrap_or(manifest).file.clone(),
                earlier_file: manifest.file.clone(),
                earlier_contents: Arc::clone(files.get(&manifest.file)?),
            })
        });
        lost.collect()
    }

    fn find(&self, desired: &Desired) -> Option<Arc<Object>> {
        let packs =
            desired.objects.iter().filter(|(key, _)| key.kind == Kind::PROMPT_PACK && key.namespace == self.namespace);
        let packs: Vec<Arc<Object>> = packs.map(|(_, manifest)| manifest.object()).collect();
        resolve_pack(&packs, &self.namespace, &self.reference).ok().cloned()
    }

    /// What the message of the commit says.
    pub(crate) fn restored(&self) -> String {
        format!("Restored {}, which git no longer had.", self.reference)
    }
}

/// The same for a source that is built: one new file with the `lost` objects. A pack gets other
/// names, because the build would fail if a revert gives it back to the base.
pub(crate) fn file_for_overlay(lost: &[LostObject], default_namespace: &str) -> Result<(TreePath, Vec<u8>), Blocked> {
    let has_pack = lost.iter().any(|lost| lost.key.kind == Kind::PROMPT_PACK);
    let suffix = if has_pack { "-restored" } else { "" };
    let (mut documents, mut name) = (Vec::new(), String::new());
    for LostObject { key, earlier_file, earlier_contents, .. } in lost {
        let mut object = find_object(earlier_file, earlier_contents, key, default_namespace)?.object().clone();
        name = format!("{}{suffix}", key.name);
        object.set(&["metadata", "name"], name.as_str());
        if let Some(content) = PromptPack::content_of(&object).filter(|_| lost.len() > 1) {
            object.set(&["spec", "source", "configMapRef", "name"], format!("{}{suffix}", content.name));
        }
        documents.push(render_object(&object.into_value()));
    }
    Ok((TreePath::new(format!("{name}.yaml")), documents.join("---\n").into_bytes()))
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
                let encoding = Encoding::of(&self.earlier_contents);
                add_document(&self.file, contents, encoding, &earlier.copy(earlier.object())?)
            }
        }
    }
}
