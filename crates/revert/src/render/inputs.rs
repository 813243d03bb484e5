//! The files of a commit that a build reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use super::helm::Chart;
use super::kustomize::kustomization::FILE_NAMES;
use super::kustomize::walk::kustomizations;
use serin_base::ids::{BlobId, CommitSha, TreePath};
use serin_git::{Repository, RepositoryError};
use serin_manifest::rules::Rules;
use serin_manifest::{DEFAULT_MAX_FILE_BYTES, Diagnostic, Position, Recipe};

const MAX_FILES: usize = 20_000;
const MAX_BYTES: usize = 64 << 20;

/// How many files are read at once: at most 128 MiB.
const READ_BATCH: usize = 32;

/// All that a build depends on.
#[derive(Clone, Debug)]
pub(super) struct BuildInputs {
    /// The directory that is built.
    pub(super) root: TreePath,
    pub(super) files: OrdMap<TreePath, Arc<[u8]>>,
    /// Why there must be no build. Then `files` is not complete.
    pub(super) refusal: Option<Diagnostic>,
    /// `None`: kustomize builds them.
    pub(super) chart: Option<Arc<Chart>>,
}

impl BuildInputs {
    /// Reads all files that a build of `root` needs.
    pub(super) async fn read(
        repository: &dyn Repository,
        commit: &CommitSha,
        root: &TreePath,
        rules: &Rules,
    ) -> Result<Self, RepositoryError> {
        let root = resolve(&TreePath::new(""), root.as_str().trim_matches('/')).unwrap_or_else(|| root.clone());
        let listed = repository.snapshot(commit, &root).await?.files;
        let inputs = Self { root: root.clone(), files: OrdMap::new(), refusal: None, chart: None };
        let mut walk = Walk { repository, commit, listed, directories: [root].into(), bytes: 0, inputs };
        let result = match rules.build.as_ref().and_then(Recipe::chart) {
            None => walk.read_overlay().await,
            Some(settings) => walk.read_chart(settings, rules).await,
        };
        match result {
            Ok(()) => Ok(walk.inputs),
            Err(WalkEnd::Refused(refusal)) => Ok(Self { refusal: Some(*refusal), ..walk.inputs }),
            Err(WalkEnd::Failed(error)) => Err(error),
        }
    }

    /// Checks the limits of a build for files that were not read by a [`Walk`].
    pub(super) fn check_size(&self) -> Result<(), Box<Diagnostic>> {
        if self.files.len() <= MAX_FILES && self.files.values().map(|text| text.len()).sum::<usize>() <= MAX_BYTES {
            return Ok(());
        }
        let why = format!("the build needs more than {MAX_FILES} files or {MAX_BYTES} bytes");
        Err(Diagnostic::of_file(&self.entry_file(), Position::START, why).hint("split it").into())
    }

    /// The kustomization in a directory.
    pub(super) fn kustomization(&self, directory: &TreePath) -> Option<TreePath> {
        kustomizations(directory).find(|file| self.chart.is_none() && self.files.contains_key(file))
    }

    /// The kustomization of the source, or its `Chart.yaml`.
    pub(super) fn entry_file(&self) -> TreePath {
        let of_chart = self.chart.as_ref().map(|chart| chart.file());
        of_chart.or_else(|| self.kustomization(&self.root)).unwrap_or_else(|| join(&self.root, FILE_NAMES[0]))
    }

    /// The smallest directory that has all files.
    pub(super) fn common_directory(&self) -> TreePath {
        let mut common = self.root.clone();
        while !self.files.keys().all(|file| is_below(file, &common)) {
            common = directory_of(&common);
        }
        common
    }
}

pub(super) enum WalkEnd {
    Refused(Box<Diagnostic>),
    Failed(RepositoryError),
}

impl From<Box<Diagnostic>> for WalkEnd {
    fn from(refusal: Box<Diagnostic>) -> Self {
        Self::Refused(refusal)
    }
}

impl From<RepositoryError> for WalkEnd {
    fn from(error: RepositoryError) -> Self {
        Self::Failed(error)
    }
}

/// Collects the inputs of a build, within the limits.
pub(super) struct Walk<'a> {
    pub(super) repository: &'a dyn Repository,
    pub(super) commit: &'a CommitSha,
    /// The files in `directories`. The rest of the repository may be large, and is not listed.
    pub(super) listed: OrdMap<TreePath, BlobId>,
    pub(super) directories: BTreeSet<TreePath>,
    bytes: usize,
    pub(super) inputs: BuildInputs,
}

impl Walk<'_> {
    pub(super) async fn read(&mut self, paths: &BTreeSet<TreePath>) -> Result<(), WalkEnd> {
        let refusal = |file: &TreePath, message: String| {
            let error = Diagnostic::of_file(file, Position::START, message);
            WalkEnd::Refused(error.hint("split it").into())
        };
        let (own, limit) = (self.inputs.entry_file(), DEFAULT_MAX_FILE_BYTES);
        if self.inputs.files.len() + paths.len() > MAX_FILES {
            return Err(refusal(&own, format!("the build needs more than {MAX_FILES} files")));
        }
        let blobs: BTreeMap<&TreePath, BlobId> =
            paths.iter().filter_map(|path| Some((path, self.listed.get(path)?.clone()))).collect();
        for batch in Vec::from_iter(blobs).chunks(READ_BATCH) {
            let blobs: Vec<BlobId> = batch.iter().map(|(_, blob)| blob.clone()).collect();
            for ((path, _), contents) in batch.iter().zip(self.repository.read(&blobs, limit as u64).await?) {
                let contents = contents.ok_or_else(|| refusal(path, format!("larger than {limit} bytes")))?;
                self.bytes += contents.len();
                self.inputs.files.insert((*path).clone(), contents);
            }
            if self.bytes > MAX_BYTES {
                return Err(refusal(&own, format!("the files of the build have more than {MAX_BYTES} bytes")));
            }
        }
        Ok(())
    }
}

pub(super) fn join(directory: &TreePath, name: &str) -> TreePath {
    TreePath::new(if directory.as_str().is_empty() { name.to_owned() } else { format!("{directory}/{name}") })
}

pub(super) fn directory_of(file: &TreePath) -> TreePath {
    TreePath::new(file.as_str().rsplit_once('/').map_or("", |(directory, _)| directory))
}

pub(super) fn is_below(file: &TreePath, directory: &TreePath) -> bool {
    relative(file, directory).is_some()
}

/// The path from `directory` to a file below it.
pub(super) fn relative<'f>(file: &'f TreePath, directory: &TreePath) -> Option<&'f str> {
    file.as_str().strip_prefix(join(directory, "").as_str())
}

/// Where a relative path leads from `directory`. `None`: out of the repository.
pub fn resolve(directory: &TreePath, path: &str) -> Option<TreePath> {
    let mut parts = Vec::new();
    for part in directory.as_str().split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            name => parts.push(name),
        }
    }
    (!path.starts_with('/')).then(|| TreePath::new(parts.join("/")))
}
