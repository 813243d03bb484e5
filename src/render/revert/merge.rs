//! Undoes the change of a failed commit in one file, as `git revert` does.

use crate::git::merge_file;

/// The versions of a file that a revert compares.
#[derive(Clone, Copy)]
pub(super) struct RevertedTexts<Text> {
    /// Before the failed commit.
    pub(super) good: Text,
    /// After the failed commit.
    pub(super) failed: Text,
    pub(super) now: Text,
}

/// What it takes to revert a file.
pub(super) enum FileRevert<'a> {
    /// The file has no later edit to keep, so it gets its good version.
    Restore,
    /// A later edit has to be kept.
    Merge(RevertedTexts<&'a [u8]>),
    /// One commit has added or deleted the file, and another one has changed it.
    Conflict,
}

impl<'a> FileRevert<'a> {
    /// A text is `None` if the file does not exist in that version.
    pub(super) fn of(texts: RevertedTexts<Option<&'a [u8]>>) -> Self {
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
    pub(super) fn merge(self) -> Option<Vec<u8>> {
        merge_file(self.failed, self.now, self.good)
    }
}
