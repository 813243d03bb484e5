//! Reverts the changes of files, and keeps their later edits.

use std::collections::BTreeMap;

use super::edits::{CommitEdit, FileChange, FileText, documents, edits_between, is_encrypted};
use crate::render::{FileRevert, RevertedTexts};
use serin_base::ids::TreePath;

/// The files that differ from `now` without these `changes`, or a file with a conflict.
pub(super) fn undo_all<'a>(
    changes: &'a BTreeMap<TreePath, FileChange>,
    now: &BTreeMap<TreePath, FileText>,
) -> Result<BTreeMap<TreePath, FileText>, &'a TreePath> {
    let mut reverted = BTreeMap::new();
    for (file, change) in changes {
        let text = undo(file, &now[file], change).ok_or(file)?;
        if text != now[file] {
            reverted.insert(file.clone(), text);
        }
    }
    match changes.iter().find(|(file, change)| may_have_moved(file, &now[*file], change)) {
        Some((file, _)) if !reverted.is_empty() => Err(file),
        Some(_) | None => Ok(reverted),
    }
}

/// Whether a value that the `change` added is missing now. A later commit may have moved it to
/// another file, where the revert would not remove it.
fn may_have_moved(file: &TreePath, now: &FileText, change: &FileChange) -> bool {
    let since = edits_between(file, &change.after, now);
    edits_between(file, &change.before, &change.after)
        .iter()
        .any(|edit| edit.old.is_null() && edit.is_undone_by(&since))
}

/// `now` without the `change`. `None`: a later edit conflicts with that.
pub(super) fn undo(file: &TreePath, now: &FileText, change: &FileChange) -> Option<FileText> {
    let texts = RevertedTexts { good: change.before.as_deref(), failed: change.after.as_deref(), now: now.as_deref() };
    let texts = match FileRevert::of(texts) {
        FileRevert::Restore => return Some(change.before.clone()),
        FileRevert::Conflict => return None,
        FileRevert::Merge(texts) => texts,
    };
    if [texts.good, texts.failed, texts.now].into_iter().any(is_encrypted) {
        return None;
    }
    // Git reports a conflict for edits of neighbouring lines too.
    let by_lines = texts.merge().or_else(|| texts.merge_by_lines());
    if [texts.good, texts.failed, texts.now].into_iter().any(|text| documents(file, Some(text)).is_none()) {
        return by_lines.map(|merged| Some(merged.into()));
    }
    let verified = |merged: Vec<u8>| {
        let merged = Some(merged.into());
        is_exact(file, now, &merged, change).then_some(merged)
    };
    by_lines.and_then(verified).or_else(|| verified(texts.merge_neighbours(file)?))
}

/// Whether `merged` has each value from before the `change`, and the other values of `now`. A merge
/// of lines can also give a list that nobody wrote.
fn is_exact(file: &TreePath, now: &FileText, merged: &FileText, change: &FileChange) -> bool {
    let failed = edits_between(file, &change.before, &change.after);
    let since = edits_between(file, &change.after, merged);
    let is_wanted = |made: &CommitEdit| failed.iter().any(|edit| edit.place == made.place);
    failed.iter().all(|edit| edit.is_undone_by(&since)) && edits_between(file, now, merged).iter().all(is_wanted)
}

impl CommitEdit {
    /// Whether one of the `later` edits restores its value, or its lines of a text.
    pub(super) fn is_undone_by(&self, later: &[Self]) -> bool {
        let Some(later) = later.iter().find(|later| later.place == self.place) else { return false };
        let (Some(good), Some(failed), Some(now)) = (self.old.as_str(), self.new.as_str(), later.new.as_str()) else {
            return later.new == self.old;
        };
        let texts = RevertedTexts { good: good.as_bytes(), failed: failed.as_bytes(), now: now.as_bytes() };
        now == good || texts.merge().or_else(|| texts.merge_by_lines()).is_some_and(|merged| merged == texts.now)
    }
}
