//! Finds the packs, Providers and ToolRegistries of a rollout in the commit that has started it.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use crate::build::{BuiltCommits, blocking};
use crate::encoding::decode_lossy;
use crate::git::{IgnoreFiles, Repository, RepositoryError};
use crate::ids::{BlobId, CommitSha, TreePath};
use crate::manifest::load::load_file;
use crate::manifest::rules::Rules;
use crate::manifest::{Schemas, is_manifest};
use crate::object::{Kind, Object};
use crate::report::RolloutStart;
use crate::report::applied::SourceRecord;
use crate::report::change::{missing_content, pack_contents, referenced_names};
use crate::ui::read::branch::MAX_BYTES;

/// How many files are in memory at once.
const BATCH: usize = 256;

/// How many versions of a file are searched for the content of stable.
const MAX_VERSIONS: usize = 10;

static SCHEMAS: LazyLock<Schemas> = LazyLock::new(Schemas::embedded);

type ManifestTexts = Vec<(TreePath, Arc<[u8]>)>;

/// The manifests of a source in one commit.
enum Manifests<'a> {
    InGit(&'a dyn Repository, Vec<(TreePath, BlobId)>),
    Read(ManifestTexts),
}

/// The objects of a source that the versions of a rollout may refer to.
pub(super) async fn references(
    repository: &Arc<dyn Repository>,
    source: &SourceRecord,
    commit: &CommitSha,
    start: &RolloutStart,
    namespace: &str,
) -> Result<Vec<Arc<Object>>, RepositoryError> {
    let rules = source.rules(Rules { own_namespace: String::new(), ..Rules::default() });
    let built = BuiltCommits::of(repository, &source.path, &rules);
    let manifests = match &built {
        Some(built) => {
            let build = built.at(commit).await?;
            Manifests::Read(build.texts().map(|(path, text)| (path.clone(), Arc::clone(text))).collect())
        }
        None => {
            let snapshot = repository.snapshot(commit, &source.path).await?;
            let files = IgnoreFiles::apply(&**repository, snapshot).await?.files.into_iter();
            Manifests::InGit(&**repository, files.filter(|(path, _)| is_manifest(path)).collect())
        }
    };
    let mut objects = manifests.with_names(referenced_names(start), &rules).await?;
    let contents = pack_contents(start, namespace, &objects).into_iter();
    let missing = contents.filter(|key| !objects.iter().any(|object| object.is_named_by(key)));
    let missing: BTreeSet<String> = missing.map(|key| key.name).collect();
    if !missing.is_empty() {
        objects.extend(manifests.with_names(missing, &rules).await?);
    }
    for item in missing_content(start, namespace, &objects) {
        let texts = last_versions(&**repository, built.as_ref(), commit, &item.file).await?;
        let found = Manifests::Read(texts).with_names([item.name.clone()].into(), &rules).await?;
        objects.extend(found.into_iter().filter(|object| item.is_in(object)));
    }
    Ok(objects)
}

/// The last [`MAX_VERSIONS`] versions of a file. Content that was edited in place is among them.
async fn last_versions(
    repository: &dyn Repository,
    built: Option<&BuiltCommits>,
    commit: &CommitSha,
    file: &TreePath,
) -> Result<ManifestTexts, RepositoryError> {
    let mut texts = Vec::new();
    let mut next = Some(commit.clone());
    for _ in 0..MAX_VERSIONS {
        let Some(commit) = next else { break };
        let (text, change) = match built {
            Some(built) => {
                (built.at(&commit).await?.text(file).cloned(), built.last_change(&commit, file, None).await?)
            }
            None => {
                let blob = repository.blob_at(&commit, file).await?;
                let text = repository.read(blob.as_slice(), MAX_BYTES).await?.pop().flatten();
                (text, repository.last_change(&commit, file).await?)
            }
        };
        texts.extend(text.map(|text| (file.clone(), text)));
        next = change.and_then(|change| change.parent);
    }
    Ok(texts)
}

impl Manifests<'_> {
    /// The objects of the files that have one of `names` as a word. Other files are not parsed.
    async fn with_names(&self, names: BTreeSet<String>, rules: &Rules) -> Result<Vec<Arc<Object>>, RepositoryError> {
        let parse = |files: ManifestTexts| {
            let (names, rules) = (names.clone(), rules.clone());
            blocking(move || files.iter().flat_map(|(path, text)| objects_in(path, text, &names, &rules)).collect())
        };
        let (repository, files) = match self {
            Self::Read(files) => return Ok(parse(files.clone()).await),
            Self::InGit(repository, files) => (repository, files),
        };
        let mut objects = Vec::new();
        for batch in files.chunks(BATCH) {
            let (paths, blobs): (Vec<_>, Vec<_>) = batch.iter().cloned().unzip();
            let contents = paths.into_iter().zip(repository.read(&blobs, MAX_BYTES).await?);
            objects.append(&mut parse(contents.filter_map(|(path, text)| Some((path, text?))).collect()).await);
        }
        Ok(objects)
    }
}

fn objects_in(path: &TreePath, contents: &[u8], names: &BTreeSet<String>, rules: &Rules) -> Vec<Arc<Object>> {
    let text = decode_lossy(contents);
    let is_whole = |(at, name): (usize, &str)| {
        !text[at + name.len()..].starts_with(|next: char| next.is_ascii_alphanumeric() || next == '-')
    };
    if !names.iter().any(|name| text.match_indices(name).any(is_whole)) {
        return Vec::new();
    }
    let file = load_file(path, contents, rules, &SCHEMAS);
    let is_wanted = |object: &Arc<Object>| {
        let pack = object.text("/spec/packName").filter(|_| object.is_of(&Kind::PROMPT_PACK));
        names.contains(pack.unwrap_or(object.name()))
    };
    file.valid_objects().filter(is_wanted).collect()
}
