//! A repository on this machine: notices its new commits at once, and whether Serin can push.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use git2::{Oid, Repository, RepositoryOpenFlags};

/// Shorter than a push and a fetch. Reading a ref takes a fraction of a millisecond.
const INTERVAL: Duration = Duration::from_millis(100);

/// Yields when the ref `name` of the repository at `path` has moved. Never ends. Needs a tokio
/// runtime.
pub(super) fn changes(path: PathBuf, name: String) -> BoxStream<'static, ()> {
    let first = tip(&path, &name);
    stream::unfold((path, name, first), |(path, name, last)| async move {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let now = tip(&path, &name);
            if now != last {
                return Some(((), (path, name, now)));
            }
        }
    })
    .boxed()
}

/// Whether git refuses pushes to `branch` (a full ref name), because it is checked out. There,
/// `git status` would show the new commit as reverted.
pub(super) fn is_checked_out(path: &Path, branch: &str) -> bool {
    let Ok(repository) = open(path) else { return false };
    let is_current = repository.find_reference("HEAD").is_ok_and(|head| head.symbolic_target() == Ok(Some(branch)));
    let setting = repository.config().and_then(|config| config.get_string("receive.denyCurrentBranch"));
    let is_allowed = setting.is_ok_and(|value| !["refuse", "true"].contains(&value.as_str()));
    !repository.is_bare() && is_current && !is_allowed
}

fn tip(path: &Path, name: &str) -> Option<Oid> {
    open(path).ok()?.find_reference(name).ok()?.resolve().ok()?.target()
}

/// Opens a bare repository, or the repository of a working tree.
fn open(path: &Path) -> Result<Repository, git2::Error> {
    Repository::open_ext(path, RepositoryOpenFlags::NO_SEARCH, std::iter::empty::<PathBuf>())
        .and_then(super::format::in_known_format)
}
