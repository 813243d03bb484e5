//! `.serinignore`: the files of a source that are no manifests, with the syntax of `.gitignore`.

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use crate::{Repository, RepositoryError, Snapshot};
use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;

/// The ignore files of a source. Each applies to its directory.
#[derive(Debug, Default)]
pub struct IgnoreFiles {
    patterns: Vec<(String, Gitignore)>,
    bytes: usize,
}

impl IgnoreFiles {
    /// The name of an ignore file.
    pub const NAME: &str = ".serinignore";

    /// The size of all ignore files of a source in bytes. Each file of the source is compared with
    /// each pattern.
    pub(crate) const MAX_BYTES: usize = 64 << 10;

    /// The number of ignore files of a source.
    const MAX_FILES: usize = 100;

    /// Whether `path` is an ignore file.
    pub fn is_ignore_file(path: &TreePath) -> bool {
        directory_and_name(path).1 == Self::NAME
    }

    /// Adds an ignore file. Skips invalid patterns, as git does. `contents` is `None` if the file
    /// is larger than [`Self::MAX_BYTES`].
    ///
    /// # Errors
    /// The limit that the ignore files exceed.
    pub fn add(&mut self, path: &TreePath, contents: Option<&[u8]>) -> Result<(), String> {
        let (name, limit) = (Self::NAME, Self::MAX_BYTES);
        let contents = contents.filter(|contents| self.bytes + contents.len() <= limit);
        let contents = contents.ok_or_else(|| format!("the {name} files have more than {} KiB", limit >> 10))?;
        if self.patterns.len() == Self::MAX_FILES {
            return Err(format!("more than {} {name} files", Self::MAX_FILES));
        }
        let mut builder = GitignoreBuilder::new("");
        for line in decode_lossy(contents).lines() {
            let _skipped = builder.add_line(None, line);
        }
        self.bytes += contents.len();
        self.patterns
            .push((directory_and_name(path).0.to_owned(), builder.build().unwrap_or_else(|_| Gitignore::empty())));
        // The ignore files of inner directories take precedence.
        self.patterns.sort_by_key(|(directory, _)| std::cmp::Reverse(directory.len()));
        Ok(())
    }

    /// The files of `snapshot` that its ignore files do not name.
    pub async fn apply(repository: &dyn Repository, mut snapshot: Snapshot) -> Result<Snapshot, RepositoryError> {
        let mut ignored = Self::default();
        for (path, blob) in snapshot.files.iter().filter(|(path, _)| Self::is_ignore_file(path)) {
            let content = repository.read(std::slice::from_ref(blob), Self::MAX_BYTES as u64).await?;
            let added = ignored.add(path, content.into_iter().flatten().next().as_deref());
            added.map_err(|why| RepositoryError::TooLarge { address: repository.address(), why })?;
        }
        if !ignored.is_empty() {
            snapshot.files = snapshot.files.into_iter().filter(|(path, _)| !ignored.ignores(path)).collect();
            snapshot.skipped.retain(|path, _| !ignored.ignores(path));
        }
        Ok(snapshot)
    }

    /// Whether there are no ignore files.
    pub(crate) fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    /// Whether a file, or a directory that contains it, is ignored.
    pub fn ignores(&self, path: &TreePath) -> bool {
        let path = path.as_str();
        // As in git, no pattern can re-include a file whose directory is ignored.
        let mut directories = path.match_indices('/').map(|(end, _)| &path[..end]);
        directories.any(|directory| self.matches(directory, true)) || self.matches(path, false)
    }

    /// Whether the patterns ignore this very file or directory.
    fn matches(&self, path: &str, is_directory: bool) -> bool {
        let decide = |(directory, patterns): &(String, Gitignore)| {
            let inner = path.strip_prefix(directory.as_str()).filter(|inner| !inner.starts_with('/'))?;
            let found = patterns.matched(inner, is_directory);
            (!found.is_none()).then(|| found.is_ignore())
        };
        self.patterns.iter().find_map(decide).unwrap_or(false)
    }
}

/// The directory with a final slash, unless it is empty, and the name.
fn directory_and_name(path: &TreePath) -> (&str, &str) {
    let path = path.as_str();
    path.split_at(path.rfind('/').map_or(0, |slash| slash + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::encoding::utf16_files;

    #[test]
    fn patterns_apply_to_the_directory_of_their_file() {
        let mut files = IgnoreFiles::default();
        files
            .add(&TreePath::new("prod/.serinignore"), Some(b"# charts\nvalues.yaml\n/build/\n*.json\n!agent.json\n"))
            .unwrap();
        files.add(&TreePath::new("prod/kept/.serinignore"), Some(b"!values.yaml\n")).unwrap();
        for (path, is_ignored) in [
            ("prod/values.yaml", true),
            ("prod/a/values.yaml", true),
            ("prod/kept/values.yaml", false),
            ("prod/build/x/a.yaml", true),
            ("prod/a/build/a.yaml", false),
            ("prod/package.json", true),
            ("prod/agent.json", false),
            ("prod/agent.yaml", false),
            ("values.yaml", false),
        ] {
            assert_eq!(files.ignores(&TreePath::new(path)), is_ignored, "{path}");
        }
    }

    #[test]
    fn an_ignored_directory_stays_ignored_as_in_git() {
        let mut files = IgnoreFiles::default();
        files.add(&TreePath::new(".serinignore"), Some("\u{feff}charts/\n!charts/x.yaml\n".as_bytes())).unwrap();
        files.add(&TreePath::new("charts/.serinignore"), Some(b"!*.yaml\n")).unwrap();
        for path in ["charts/x.yaml", "prod/charts/a/b.yaml"] {
            assert!(files.ignores(&TreePath::new(path)), "{path}");
        }
        assert!(!files.ignores(&TreePath::new("charts.yaml")));
    }

    #[test]
    fn the_ignore_files_of_a_source_are_few_and_small() {
        let add =
            |files: &mut IgnoreFiles, bytes: usize| files.add(&TreePath::new(".serinignore"), Some(&vec![b'a'; bytes]));
        let mut files = IgnoreFiles::default();
        add(&mut files, IgnoreFiles::MAX_BYTES - 1).unwrap();
        assert_eq!(add(&mut files, 2).unwrap_err(), "the .serinignore files have more than 64 KiB");
        (1..IgnoreFiles::MAX_FILES).for_each(|_| add(&mut files, 0).unwrap());
        assert_eq!(add(&mut files, 0).unwrap_err(), "more than 100 .serinignore files");
    }

    #[test]
    fn an_ignore_file_can_be_utf16() {
        for file in utf16_files("values.yaml\r\n") {
            let mut files = IgnoreFiles::default();
            files.add(&TreePath::new(".serinignore"), Some(&file)).unwrap();
            assert!(files.ignores(&TreePath::new("values.yaml")));
        }
    }
}
