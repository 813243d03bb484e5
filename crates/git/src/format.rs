//! The formats of repositories that Serin reads: SHA-1 ids, and references in files.
//!
//! libgit2 also opens other formats. Serin's ids have 40 digits, and so do those in stored data.

use std::sync::Once;

use git2::{Error, ObjectFormat, Repository};

/// The beginnings of libgit2's errors for a format that it lacks.
const UNKNOWN_OBJECT_FORMAT: &str = "unknown object format";
const UNSUPPORTED_EXTENSION: &str = "unsupported extension";

/// Returns the repository if Serin reads its format. Also calls [`read_trees_like_git`].
///
/// # Errors
/// If it has SHA-256 ids or reftables.
pub(super) fn in_known_format(repository: Repository) -> Result<Repository, Error> {
    read_trees_like_git();
    if repository.object_format() != ObjectFormat::Sha1 {
        return Err(Error::from_str(&format!("{UNKNOWN_OBJECT_FORMAT} 'sha256'")));
    }
    let storage = repository.config().and_then(|config| config.get_string("extensions.refstorage"));
    if storage.is_ok_and(|storage| storage != "files") {
        return Err(Error::from_str(&format!("{UNSUPPORTED_EXTENSION} name extensions.refstorage")));
    }
    Ok(repository)
}

/// Whether the error says that Serin or libgit2 lacks the format of the repository.
pub(super) fn has_unknown_format(error: &Error) -> bool {
    [UNKNOWN_OBJECT_FORMAT, UNSUPPORTED_EXTENSION].iter().any(|words| error.message().contains(words))
}

/// Lets libgit2 read trees with duplicate entries, as git does. Old commits can have such trees.
///
/// The same option controls whether libgit2 checks that a new tree, commit or ref points to
/// existing objects. Code that creates one must therefore read or write those objects first.
///
/// The option applies to the whole process. Call this before you use a repository.
#[expect(unsafe_code, reason = "libgit2 keeps the option in a global variable")]
pub(super) fn read_trees_like_git() {
    static ONCE: Once = Once::new();
    // SAFETY: no other thread may use a repository during the call. Serin uses none before this
    // function has returned. Serin cannot synchronize with a program's own calls to libgit2.
    ONCE.call_once(|| unsafe { git2::opts::strict_object_creation(false) });
}

#[cfg(test)]
mod tests {
    use git2::{RefFormat, RepositoryInitOptions};

    use super::*;

    #[test]
    fn only_sha1_ids_with_references_in_files_are_read() {
        for (objects, references, is_unknown) in [
            (ObjectFormat::Sha1, RefFormat::Files, false),
            (ObjectFormat::Sha256, RefFormat::Files, true),
            (ObjectFormat::Sha1, RefFormat::Reftable, true),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let mut options = RepositoryInitOptions::new();
            options.object_format(objects).ref_format(references);
            let repository = Repository::init_opts(directory.path(), &options).unwrap();
            // A leftover directory does not change the format.
            std::fs::create_dir_all(repository.path().join("reftable")).unwrap();
            let refusal = in_known_format(repository).err();
            assert_eq!(refusal.as_ref().map(has_unknown_format), is_unknown.then_some(true));
        }
    }
}
