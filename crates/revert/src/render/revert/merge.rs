//! Undoes the change of a failed commit in one file, as `git revert` does.

use super::parts::{RevertPart, lines, with_separate_lines};
use serin_base::ids::TreePath;
use serin_git::merge_file;

/// The versions of a file that a revert compares.
#[derive(Clone, Copy)]
pub(crate) struct RevertedTexts<Text> {
    /// Before the failed commit.
    pub(crate) good: Text,
    /// After the failed commit.
    pub(crate) failed: Text,
    pub(crate) now: Text,
}

/// What it takes to revert a file.
pub(crate) enum FileRevert<'a> {
    /// The file has no later edit to keep, so it gets its good version.
    Restore,
    /// A later edit has to be kept.
    Merge(RevertedTexts<&'a [u8]>),
    /// One commit has added or deleted the file, and another one has changed it.
    Conflict,
}

impl<'a> FileRevert<'a> {
    /// A text is `None` if the file does not exist in that version.
    pub(crate) fn of(texts: RevertedTexts<Option<&'a [u8]>>) -> Self {
        if texts.now == texts.failed || texts.now == texts.good {
            return Self::Restore;
        }
        let RevertedTexts { good: Some(good), failed: Some(failed), now: Some(now) } = texts else {
            return Self::Conflict;
        };
        Self::Merge(RevertedTexts { good, failed, now })
    }
}

impl RevertedTexts<&[u8]> {
    /// Git's three-way merge. `None`: the edits touch the same or neighbouring lines.
    pub(crate) fn merge(self) -> Option<Vec<u8>> {
        merge_file(self.failed, self.now, self.good)
    }

    /// Restores the changed lines, if no version has added a line or changed one of them again.
    pub(crate) fn merge_by_lines(self) -> Option<Vec<u8>> {
        let mut merged = lines(self.now);
        let good = lines(self.good);
        let failed = lines(self.failed);
        if merged.len() != good.len() || merged.len() != failed.len() {
            return None;
        }
        let changed = Vec::from_iter((0..good.len()).filter(|index| good[*index] != failed[*index]));
        let has_lines_of = |version: &[&[u8]]| changed.iter().all(|index| merged[*index] == version[*index]);
        if !has_lines_of(&failed) && !has_lines_of(&good) {
            return None;
        }
        for index in changed {
            merged[index] = good[index];
        }
        Some(merged.concat())
    }

    /// Merges any edits that share no line. The caller has to verify the result.
    pub(crate) fn merge_neighbours(self, file: &TreePath) -> Option<Vec<u8>> {
        let hunks = [self.good, self.now].map(|text| RevertPart::lines(file, self.failed, text));
        with_separate_lines(self.failed, hunks.concat())
    }
}
