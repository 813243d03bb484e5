//! Finds changes of PromptPack versions that agents use. Serin does not apply them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::cli::check::before::commit_before;
use crate::cli::common::connect::repository_failure;
use crate::cli::common::published_packs::PublishedPacks;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::Failure;
use serin_base::ids::TreePath;
use serin_base::object::Kind;
use serin_controller::settings::SourceOptions;
use serin_git::RepositoryError;
use serin_git::checkout::Checkout;
use serin_manifest::{Desired, Diagnostic, add_positions};

/// Compares `desired`, the manifests at `paths`, with the branch that Serin follows, as the clone
/// at `root` knows it. Without that branch, compares with the last commit.
pub(super) fn changes(
    root: &Path,
    paths: &[PathBuf],
    options: &SourceOptions,
    desired: &Desired,
    read: impl Fn(&TreePath) -> Option<Vec<u8>>,
) -> Result<Vec<Diagnostic>, Failure> {
    if desired.objects.keys().all(|key| key.kind != Kind::PROMPT_PACK) {
        return Ok(Vec::new());
    }
    let Some(checkout) = Checkout::find(root).ok().filter(Checkout::is_clone) else { return Ok(Vec::new()) };
    let Some(base) = commit_before(&checkout, options) else { return Ok(Vec::new()) };
    let mut options = options.clone();
    if let [directory] = paths
        && let Ok(directory) = directory.canonicalize()
        && let Ok(inner) = directory.strip_prefix(root)
        && directory.is_dir()
    {
        options.root = TreePath::new(inner.to_string_lossy());
    }
    let runtime = single_thread_runtime()?;
    let errors = runtime.block_on(async {
        let checkout = Arc::new(checkout.at(base.as_str())?);
        PublishedPacks::read(checkout, &base, options).await?.errors(desired).await
    });
    let mut errors = match errors {
        // The directory is new.
        Err(RepositoryError::NotFound { .. }) => Vec::new(),
        errors => errors.map_err(repository_failure)?,
    };
    add_positions(&mut errors, read);
    Ok(errors)
}
