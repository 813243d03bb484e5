//! Finds the packs, Providers and ToolRegistries of a rollout in the commit that has started it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serin_base::encoding::decode_lossy;
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_base::object::{Kind, Object};
use serin_git::{Repository, RepositoryError};
use serin_manifest::is_manifest;
use serin_manifest::load::load_file;
use serin_manifest::rules::Rules;
use serin_report::RolloutStart;
use serin_report::applied::SourceRecord;
use serin_report::change::{missing_content, pack_contents, referenced_names};
use serin_revert::render::{ManifestTree, blocking};

/// Larger manifests are not read, which limits the memory of a batch.
const MAX_BYTES: u64 = 4 << 20;

/// How many files are in memory at once.
const BATCH: usize = 256;

/// The objects of a source that the versions of a rollout may refer to.
pub(super) async fn references(
    repository: &Arc<dyn Repository>,
    source: &SourceRecord,
    commit: &CommitSha,
    start: &RolloutStart,
    namespace: &str,
) -> Result<Vec<Arc<Object>>, RepositoryError> {
    let tree = tree_of(repository, source);
    let files = manifest_files(&tree, commit).await?;
    let mut objects = with_names(&tree, &files, &referenced_names(start)).await?;
    let contents = pack_contents(start, namespace, &objects).into_iter();
    let missing = contents.filter(|key| !objects.iter().any(|object| object.is_named_by(key)));
    let missing: BTreeSet<String> = missing.map(|key| key.name).collect();
    if !missing.is_empty() {
        objects.extend(with_names(&tree, &files, &missing).await?);
    }
    for item in missing_content(start, namespace, &objects) {
        objects.extend(tree.find_content(commit, &item).await?);
    }
    Ok(objects)
}

pub(super) fn tree_of(repository: &Arc<dyn Repository>, source: &SourceRecord) -> ManifestTree {
    let rules = source.rules(Rules { own_namespace: String::new(), ..Rules::default() });
    ManifestTree::new(Arc::clone(repository), &source.path, &rules)
}

pub(super) async fn manifest_files(
    tree: &ManifestTree,
    commit: &CommitSha,
) -> Result<Vec<(TreePath, BlobId)>, RepositoryError> {
    Ok(tree.list(commit).await?.files.into_iter().filter(|(path, _)| is_manifest(path)).collect())
}

/// The objects of the `files` that have one of `names` as a word. Other files are not parsed.
pub(super) async fn with_names(
    tree: &ManifestTree,
    files: &[(TreePath, BlobId)],
    names: &BTreeSet<String>,
) -> Result<Vec<Arc<Object>>, RepositoryError> {
    let mut objects = Vec::new();
    for batch in files.chunks(BATCH) {
        let (paths, blobs): (Vec<_>, Vec<_>) = batch.iter().cloned().unzip();
        let texts = paths.into_iter().zip(tree.read(&blobs, MAX_BYTES).await?);
        let (names, rules) = (names.clone(), tree.rules.clone());
        let found = texts.filter_map(move |(path, text)| Some(objects_in(&path, &text?, &names, &rules)));
        objects.extend(blocking(move || Vec::from_iter(found.flatten())).await);
    }
    Ok(objects)
}

fn objects_in(path: &TreePath, contents: &[u8], names: &BTreeSet<String>, rules: &Rules) -> Vec<Arc<Object>> {
    let text = decode_lossy(contents);
    let is_whole = |(at, name): (usize, &str)| {
        !text[at + name.len()..].starts_with(|next: char| next.is_ascii_alphanumeric() || next == '-')
    };
    if !names.iter().any(|name| text.match_indices(name).any(is_whole)) {
        return Vec::new();
    }
    let file = load_file(path, contents, rules);
    let is_wanted = |object: &Arc<Object>| {
        let pack = object.text("/spec/packName").filter(|_| object.is_of(&Kind::PROMPT_PACK));
        names.contains(pack.unwrap_or(object.name()))
    };
    file.valid_objects().filter(is_wanted).collect()
}
