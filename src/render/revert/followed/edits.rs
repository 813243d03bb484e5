//! The edits that one commit has made in `revertPaths`, and how to undo them in a later file.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::words::WordChange;
use crate::ids::{CommitSha, TreePath};
use crate::manifest::is_manifest;
use crate::render::output::values;
use crate::render::revert::merge::{FileRevert, RevertedTexts};
use crate::render::revert::parts::{RevertPart, lines, with_keys};

/// The content of a file. `None`: the file does not exist.
pub(crate) type FileText = Option<Arc<[u8]>>;

/// A commit that changes `revertPaths`.
pub(crate) struct PathCommit {
    pub(crate) commit: CommitSha,
    /// The changed files, before and after. `None`: they are too many or too large.
    pub(crate) files: Option<BTreeMap<TreePath, [FileText; 2]>>,
}

/// The edit of one YAML key, or of a whole file.
pub(super) struct CommitEdit<'a> {
    /// The index of its commit in the history, which has the newest first.
    pub(super) age: usize,
    pub(super) file: &'a TreePath,
    pub(super) texts: &'a [FileText; 2],
    pub(super) key: Option<RevertPart>,
    pub(super) values: [Value; 2],
}

impl<'a> CommitEdit<'a> {
    pub(super) fn all_of((age, commit): (usize, &'a PathCommit)) -> Vec<Self> {
        let of_file = |(file, texts): (&'a TreePath, &'a [FileText; 2])| {
            let edit = |key, values| Self { age, file, texts, key, values };
            let [before, after] = texts.each_ref().map(|text| text.as_deref().unwrap_or_default());
            let Some(documents) = documents_of(file, [before, after]) else {
                return vec![edit(None, [before, after].map(|text| String::from_utf8_lossy(text).into()))];
            };
            let of_key = |key: RevertPart| {
                let values = documents.each_ref().map(|it| key.value_in(it).cloned().unwrap_or_default());
                edit(Some(key), values)
            };
            RevertPart::keys(file, after, before).into_iter().map(of_key).collect()
        };
        commit.files.iter().flatten().flat_map(of_file).collect()
    }

    pub(super) fn words(&self) -> WordChange {
        WordChange::of_values(&self.values[0], &self.values[1])
    }

    /// Edits of the same key in different commits have the same place.
    pub(super) fn place(&self) -> (&TreePath, Option<(usize, &str)>) {
        (self.file, self.key.as_ref().and_then(RevertPart::place))
    }

    /// Two edits of a file or of a long text may have nothing to do with each other.
    pub(super) fn is_single_value(&self) -> bool {
        self.key.is_some()
            && self.values.iter().all(|it| !it.is_array() && !it.as_str().is_some_and(|text| text.contains('\n')))
    }

    /// Whether it turns replicas or autoscaling off. Undoing that would end the guard.
    pub(super) fn is_scale_to_zero(&self) -> bool {
        let pointer = self.place().1.unwrap_or_default().1.to_lowercase();
        pointer.contains("replica") && self.values[1] == 0
            || pointer.ends_with("autoscaling/enabled") && self.values[1] == false
    }
}

/// The YAML documents of several versions of a file, if their keys can be edited one by one.
fn documents_of<const N: usize>(file: &TreePath, texts: [&[u8]; N]) -> Option<[Vec<Value>; N]> {
    let all =
        (is_manifest(file) && !texts.into_iter().any(is_encrypted)).then(|| texts.map(|text| values(file, text)))?;
    let names = |it: &[Value]| Vec::from_iter(it.iter().map(|it| [it["kind"].clone(), it["metadata"]["name"].clone()]));
    all.iter().all(|it| !it.is_empty() && names(it) == names(&all[0])).then_some(all)
}

/// SOPS authenticates the whole file, so a mix of two versions cannot be decrypted.
pub(crate) fn is_encrypted(text: &[u8]) -> bool {
    const MARK: &[u8] = b"ENC[AES256_GCM,";
    text.windows(MARK.len()).any(|it| it == MARK)
}

/// `now` with the change from `failed` to `good`. `None`: a later edit conflicts with it.
pub(super) fn undo(file: &TreePath, now: &FileText, [good, failed]: &[FileText; 2]) -> Option<FileText> {
    let texts = RevertedTexts { good: good.as_deref(), failed: failed.as_deref(), now: now.as_deref() };
    match FileRevert::of(texts) {
        FileRevert::Restore => Some(good.clone()),
        FileRevert::Merge(texts) => merge_safely(file, texts).map(|merged| Some(merged.into())),
        FileRevert::Conflict => None,
    }
}

/// Merges without breaking the encryption or the YAML of a file.
fn merge_safely(file: &TreePath, texts: RevertedTexts<&[u8]>) -> Option<Vec<u8>> {
    if is_encrypted(texts.now) || is_encrypted(texts.good) || is_encrypted(texts.failed) {
        return None;
    }
    let is_broken = |merged: &[u8]| documents_of(file, [texts.now]).is_some() && documents_of(file, [merged]).is_none();
    if let Some(merged) = texts.merge()
        && !is_broken(&merged)
    {
        return Some(merged);
    }
    // Git reports a conflict for edits of neighbouring lines too.
    by_keys(file, texts).or_else(|| by_lines(texts))
}

/// Restores the keys that the failed commit has changed, unless a later edit has changed one too.
fn by_keys(file: &TreePath, texts: RevertedTexts<&[u8]>) -> Option<Vec<u8>> {
    let [now, good, failed] = documents_of(file, [texts.now, texts.good, texts.failed])?;
    let mut keys = RevertPart::keys(file, texts.failed, texts.good);
    keys.retain(|key| key.value_in(&now) != key.value_in(&good));
    if keys.iter().any(|key| key.value_in(&now) != key.value_in(&failed)) {
        return None;
    }
    with_keys(file, texts.now, texts.good, &keys)
}

/// Merges three versions that differ only within their lines.
fn by_lines(texts: RevertedTexts<&[u8]>) -> Option<Vec<u8>> {
    let now = lines(texts.now);
    let good = lines(texts.good);
    let failed = lines(texts.failed);
    if now.len() != good.len() || now.len() != failed.len() {
        return None;
    }
    let mut merged = Vec::new();
    for (index, line) in now.into_iter().enumerate() {
        if good[index] == failed[index] {
            merged.extend_from_slice(line);
        } else if line == good[index] || line == failed[index] {
            merged.extend_from_slice(good[index]);
        } else {
            return None;
        }
    }
    Some(merged)
}
