//! The manifests before a change, to tell what the change does.

use std::path::Path;

use futures::FutureExt as _;

use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::Kind;
use serin_controller::settings::SourceOptions;
use serin_git::Repository as _;
use serin_git::checkout::Checkout;
use serin_manifest::load::load_file;
use serin_manifest::{Desired, assemble};

/// The last common commit with the branch that Serin follows, as the clone knows it. Without that
/// branch, the last commit.
pub(crate) fn commit_before(checkout: &Checkout, options: &SourceOptions) -> Option<CommitSha> {
    let tip = options.branch.as_ref().and_then(|branch| checkout.remote_tip(branch));
    tip.and_then(|tip| checkout.merge_base(tip.as_str())).or_else(|| checkout.head())
}

/// The note that the branch has commits that the clone does not build on.
pub(crate) fn behind_note(checkout: &Checkout, options: &SourceOptions) -> Option<String> {
    let branch = options.branch.as_ref()?;
    let tip = checkout.remote_tip(branch)?;
    let is_behind = commit_before(checkout, options)? != tip;
    is_behind.then(|| format!("{branch} has newer commits; to see the effect of a push, run git pull first"))
}

/// The earlier manifests of agents, and of the objects that agents share. `None`: the directory is
/// in no clone.
pub(super) fn manifests_before(root: &Path, desired: &Desired, options: &SourceOptions) -> Option<Desired> {
    let (kinds, rules) = ([Kind::AGENT_RUNTIME, Kind::PROVIDER, Kind::TOOL_REGISTRY], &options.rules);
    let clone = Checkout::find(root).ok()?;
    let commit = commit_before(&clone, options)?;
    let clone = clone.at(commit.as_str()).ok()?;
    // The methods of a clone never wait.
    let snapshot = clone.snapshot(&commit, &TreePath::new("")).now_or_never()?.ok()?;
    let shared = desired.objects.iter().filter(|(key, _)| kinds.contains(&key.kind));
    let mut paths: Vec<&TreePath> = shared.map(|(_, manifest)| &manifest.file).collect();
    paths.sort();
    paths.dedup();
    paths.retain(|path| snapshot.files.contains_key(*path));
    let blobs: Vec<_> = paths.iter().map(|path| snapshot.files[*path].clone()).collect();
    let limit = u64::try_from(rules.max_file_bytes).unwrap_or(u64::MAX);
    let contents = clone.read(&blobs, limit).now_or_never()?.ok()?;
    let files = paths.into_iter().zip(contents).filter_map(|(path, bytes)| Some((path, bytes?)));
    Some(assemble(files.map(|(path, bytes)| load_file(path, &bytes, rules))))
}
