//! Limits for all files of one source together.
//!
//! All loaded files stay in memory. Without limits, one repository with too many files would stop
//! the daemon, and with it the rollouts of every other source.

use serin_base::ids::TreePath;

use super::{is_read_alike, load_file};
use crate::file::{FileHistory, LoadedFile};
use crate::rules::Rules;
use crate::syntax::{Diagnostic, Position};

/// Twice the largest repository that Serin is measured with.
const MAX_FILES: usize = 200_000;

/// Objects take three to five times the size of their text in memory, so this is about one
/// gigabyte.
const MAX_BYTES: usize = 256 << 20;

/// Ordinary files with [`MAX_BYTES`] have about this many values.
const MAX_VALUES: usize = MAX_BYTES / 8;

/// The values that files may have in excess of their bytes, which takes nested aliases. Git stores
/// a file once for any number of paths, so a tiny commit could otherwise take long to read.
const MAX_EXCESS: usize = 1_000_000;

/// A file with this excess is parsed once for all of its paths. A source has at most 100 of them.
const LARGE_EXCESS: usize = MAX_EXCESS / 100;

/// A diagnostic with its source line takes half a kilobyte. Above this number, only the first of
/// each file is kept.
const MAX_DIAGNOSTICS: usize = 10_000;

/// Counts the files of one source against the limits.
#[derive(Clone, Debug, Default)]
pub struct SourceUsage {
    files: usize,
    bytes: usize,
    values: usize,
    /// See [`MAX_EXCESS`].
    excess: usize,
    /// The files with a [`LARGE_EXCESS`], after their contents.
    slow_files: Vec<(Vec<u8>, LoadedFile)>,
    diagnostics: usize,
    /// The first file that was not allowed, and how many there are.
    refused: Option<(TreePath, usize)>,
}

impl SourceUsage {
    /// The size of the largest file that may still be loaded.
    pub fn bytes_left(&self) -> usize {
        if self.files < MAX_FILES && self.values < MAX_VALUES { MAX_BYTES.saturating_sub(self.bytes) } else { 0 }
    }

    /// Whether one more file with `bytes` bytes may be loaded.
    pub fn allows(&self, bytes: usize) -> bool {
        bytes <= self.bytes_left()
    }

    /// Whether one more file with these contents may be loaded. After too many aliases, only a file
    /// without any may.
    pub fn allows_contents(&self, contents: &[u8]) -> bool {
        let may_have_aliases = || contents.contains(&b'&') && contents.contains(&b'*');
        self.allows(contents.len()) && (self.excess < MAX_EXCESS || !may_have_aliases())
    }

    /// As [`load_file`], but parses a file with many nested aliases only once.
    pub fn load(&mut self, path: &TreePath, contents: &[u8], rules: &Rules) -> LoadedFile {
        let mut slow_files = self.slow_files.iter();
        if let Some((_, file)) = slow_files.find(|(other, file)| other == contents && is_read_alike(&file.path, path)) {
            return file.copy_at(path);
        }
        let file = load_file(path, contents, rules);
        if file.cost >= file.bytes + LARGE_EXCESS {
            self.slow_files.push((contents.to_vec(), file.clone()));
        }
        file
    }

    /// Counts a file that was not allowed.
    pub fn refuse(&mut self, path: &TreePath) {
        self.refused.get_or_insert_with(|| (path.clone(), 0)).1 += 1;
    }

    /// Counts a loaded file.
    pub(crate) fn count(&mut self, file: &LoadedFile) {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(file.bytes);
        self.values = self.values.saturating_add(file.cost);
        // One file alone does not stop the others.
        self.excess += file.cost.saturating_sub(file.bytes).min(MAX_EXCESS / 2);
        self.diagnostics += file.diagnostics.len();
    }

    /// Counts a file that was just loaded, and drops its diagnostics above the limit.
    pub fn add(&mut self, mut file: LoadedFile) -> LoadedFile {
        let max = MAX_DIAGNOSTICS.saturating_sub(self.diagnostics).max(1);
        if let Some(omitted) = file.diagnostics.len().checked_sub(max).filter(|omitted| *omitted > 0) {
            file.diagnostics.truncate(max);
            let at = file.diagnostics.last().map_or(Position::START, |last| last.position);
            let message = format!("{omitted} more problems are not shown, because the source has too many");
            file.diagnostics.push(Diagnostic::of_file(&file.path, at, message));
        }
        self.count(&file);
        file
    }

    /// A stand-in for the files that were not allowed, if there are any.
    pub fn refused(self) -> Option<LoadedFile> {
        let (path, count) = self.refused?;
        let files =
            if count == 1 { "this file was".to_owned() } else { format!("this and {} more files were", count - 1) };
        let (why, hint) = if self.excess >= MAX_EXCESS {
            ("the source is too large with all aliases expanded".to_owned(), "use fewer nested aliases")
        } else {
            let (mebibytes, millions) = (MAX_BYTES >> 20, MAX_VALUES / 1_000_000);
            let limits = format!("{MAX_FILES} manifests with {mebibytes} MiB and {millions} million values in total");
            let hint = "set the path of the source to a subdirectory, or use several sources";
            (format!("a source can have at most {limits}"), hint)
        };
        let error = Diagnostic::of_file(&path, Position::START, format!("{files} not read: {why}")).hint(hint);
        Some(LoadedFile { history: FileHistory::Unknown, ..LoadedFile::unread(&path, error) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: &str, diagnostics: usize, bytes: usize) -> LoadedFile {
        let path = TreePath::new(path);
        let at = |line| Position { line: u32::try_from(line).unwrap(), column: 1 };
        let diagnostics = (1..=diagnostics).map(|line| Diagnostic::of_file(&path, at(line), "broken")).collect();
        LoadedFile { diagnostics, bytes, ..LoadedFile::empty(&path) }
    }

    #[test]
    fn files_above_the_limit_of_bytes_are_reported_once_and_stop_pruning() {
        let mut usage = SourceUsage::default();
        assert!(usage.allows(MAX_BYTES));
        usage.add(file("a.yaml", 0, MAX_BYTES - 10));
        assert!(usage.allows(10) && !usage.allows(11));
        usage.refuse(&TreePath::new("b.yaml"));
        usage.refuse(&TreePath::new("c.yaml"));
        let refused = usage.refused().unwrap();
        assert!(refused.may_hide_objects);
        assert_eq!(
            refused.diagnostics[0].render(),
            "b.yaml:1:1: this and 1 more files were not read: a source can have at most 200000 manifests with 256 MiB \
             and 33 million values in total\n  hint: set the path of the source to a subdirectory, or use several sources"
        );
    }

    #[test]
    fn files_above_the_limit_of_files_are_not_allowed() {
        let mut usage = SourceUsage { files: MAX_FILES - 1, ..SourceUsage::default() };
        assert!(usage.allows(1));
        usage.add(file("a.yaml", 0, 1));
        assert!(!usage.allows(1));
        assert!(SourceUsage::default().refused().is_none());
    }

    #[test]
    fn files_above_the_limit_of_values_are_not_allowed() {
        let mut usage = SourceUsage::default();
        usage.add(LoadedFile { cost: MAX_VALUES, ..file("a.yaml", 0, 1) });
        assert!(!usage.allows(1));
    }

    #[test]
    fn above_the_limit_of_diagnostics_each_file_keeps_one() {
        let mut usage = SourceUsage::default();
        for i in 0..10 {
            assert_eq!(usage.add(file(&format!("{i}.yaml"), 1_000, 1)).diagnostics.len(), 1_000);
        }
        let messages: Vec<String> =
            usage.add(file("x.yaml", 3, 1)).diagnostics.into_iter().map(|d| d.message).collect();
        assert_eq!(messages, ["broken", "2 more problems are not shown, because the source has too many"]);
        assert_eq!(usage.add(file("y.yaml", 1, 1)).diagnostics.len(), 1);
    }
}
