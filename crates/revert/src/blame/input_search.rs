//! Follows the references of charts and kustomizations, to find the inputs of an app.

use std::collections::BTreeSet;

use super::commits::{ChangedPaths, MAX_FILE_BYTES, MAX_FILES};
use super::edits::{documents, file_name, is_template};
use super::inputs::{AppInputs, names_file, references};
use super::overrides::is_override_file;
use crate::render::{CHART_FILE, KUSTOMIZATION_FILES, resolve};
use serin_api::deploy_tool::ToolStatus;
use serin_api::workload::TESTED_KINDS;
use serin_base::encoding::decode_lossy;
use serin_base::ids::{CommitSha, TreePath};
use serin_git::{Repository, RepositoryError, Snapshot};
use serin_manifest::is_manifest;

/// What Helm reads in each chart, without `.Files`.
const CHART_PARTS: [&str; 8] =
    [CHART_FILE, "Chart.lock", "charts", "crds", "requirements.lock", "requirements.yaml", "templates", "values.yaml"];

/// Each costs a search of all templates. A chart at the root of a repository can have many more.
const MAX_EMBEDDED_FILES: usize = 1000;

/// The files of a commit.
pub struct InputSearch<'a> {
    repository: &'a dyn Repository,
    /// Empty if the repository is too large to list.
    tree: Snapshot,
}

impl<'a> InputSearch<'a> {
    pub async fn at(repository: &'a dyn Repository, commit: &CommitSha) -> Result<Self, RepositoryError> {
        let tree = match (ChangedPaths { repository, paths: &[TreePath::new("")] }).files(commit).await {
            Err(RepositoryError::TooLarge { .. }) => ChangedPaths { repository, paths: &[] }.files(commit).await,
            tree => tree,
        };
        Ok(Self { repository, tree: tree? })
    }

    /// The inputs of the app with these `revertPaths`, and with this Application, Kustomization or
    /// HelmRelease.
    pub async fn inputs(
        &self,
        revert_paths: &[TreePath],
        release: Option<ToolStatus<'_>>,
    ) -> Result<AppInputs, RepositoryError> {
        if self.tree.files.is_empty() {
            return Ok(AppInputs { named: revert_paths.iter().cloned().collect(), ..AppInputs::default() });
        }
        // A path of another repository is usually missing in this one.
        let of_release = release.map(ToolStatus::source_paths).unwrap_or_default();
        let mut pending = Vec::from_iter(of_release.iter().filter_map(|path| resolve(&TreePath::new(""), path)));
        pending.retain(|path| self.files_in(path).next().is_some());
        let mut inputs = AppInputs {
            directories: revert_paths.iter().cloned().collect(),
            is_complete: release.is_some_and(|release| {
                release.values_sources().is_empty() && (!pending.is_empty() || release.reads_only_spec())
            }),
            ..AppInputs::default()
        };
        for path in revert_paths {
            pending.push(path.clone());
            pending.extend(self.builds_in(path));
            pending.extend(self.build_around(path));
        }
        let mut seen = BTreeSet::new();
        while let Some(path) = pending.pop() {
            if seen.insert(path.clone()) {
                pending.extend(self.add(&path, &mut inputs).await?);
            }
        }
        let charts = self.tree.files.keys().filter(|file| file_name(file) == CHART_FILE).map(directory_of);
        inputs.other_charts = charts.filter(|chart| !inputs.own_charts.contains(chart)).collect();
        Ok(inputs)
    }

    /// The names of the Deployments and StatefulSets in the manifests among these `inputs`.
    pub async fn workloads(&self, inputs: &AppInputs) -> Result<BTreeSet<String>, RepositoryError> {
        let paths = inputs.named.iter().chain(&inputs.directories);
        let files = BTreeSet::from_iter(paths.flat_map(|path| self.files_in(path)).filter(|file| is_manifest(file)));
        let mut names = BTreeSet::new();
        for file in files.into_iter().take(MAX_FILES) {
            let text = self.text(file).await?;
            let objects = documents(file, Some(text.as_bytes())).unwrap_or_default().into_keys();
            let workloads = objects.filter(|object| TESTED_KINDS.iter().any(|kind| kind.kind == object.kind));
            names.extend(workloads.map(|workload| workload.name).filter(|name| !name.is_empty()));
        }
        Ok(names)
    }

    /// Adds a file or a directory. Returns the paths that it refers to.
    async fn add(&self, path: &TreePath, inputs: &mut AppInputs) -> Result<Vec<TreePath>, RepositoryError> {
        if self.tree.files.contains_key(path) {
            inputs.named.insert(path.clone());
            return Ok(Vec::new());
        }
        let Some(file) = self.build_file(path) else {
            inputs.directories.insert(path.clone());
            return Ok(self.builds_in(path));
        };
        inputs.named.extend(self.files_in(path).filter(|file| is_override_file(file)).cloned());
        let mut referred = Vec::from_iter(references(path, self.text(&file).await?.as_bytes()));
        referred.retain(|other| self.files_in(other).next().is_some());
        if file_name(&file) == CHART_FILE {
            inputs.own_charts.insert(path.clone());
            inputs.named.extend(CHART_PARTS.iter().filter_map(|part| resolve(path, part)));
            inputs.named.extend(self.embedded_files(path).await?);
        }
        inputs.named.insert(file);
        Ok(referred)
    }

    /// The files that a `chart` reads with `.Files`.
    async fn embedded_files(&self, chart: &TreePath) -> Result<Vec<TreePath>, RepositoryError> {
        let mut text = String::new();
        let naming = self.files_in(chart).filter(|file| is_template(file) || is_manifest(file));
        for file in Vec::from_iter(naming.take(MAX_FILES)) {
            text += &self.text(file).await?;
            text.push('\n');
        }
        if !text.contains(".Files") {
            return Ok(Vec::new());
        }
        let is_named =
            |file: &&TreePath| names_file(&text, file.as_str()[chart.as_str().len()..].trim_start_matches('/'));
        Ok(self.files_in(chart).take(MAX_EMBEDDED_FILES).filter(is_named).cloned().collect())
    }

    /// The kustomization or the `Chart.yaml` of a `directory`.
    fn build_file(&self, directory: &TreePath) -> Option<TreePath> {
        let names = KUSTOMIZATION_FILES.iter().chain([&CHART_FILE]);
        names.filter_map(|name| resolve(directory, name)).find(|file| self.tree.files.contains_key(file))
    }

    /// The charts and kustomizations at any depth of a `directory`.
    fn builds_in(&self, directory: &TreePath) -> Vec<TreePath> {
        let is_build =
            |file: &&TreePath| file_name(file) == CHART_FILE || KUSTOMIZATION_FILES.contains(&file_name(file));
        self.files_in(directory).filter(is_build).map(directory_of).collect()
    }

    /// The nearest chart or kustomization that has a `path` in its directory, or is that path.
    fn build_around(&self, path: &TreePath) -> Option<TreePath> {
        let mut directory = path.clone();
        while self.build_file(&directory).is_none() {
            directory = resolve(&directory, "..")?;
        }
        Some(directory)
    }

    fn files_in(&self, path: &TreePath) -> impl Iterator<Item = &TreePath> {
        let following = self.tree.files.range(path.clone()..).map(|(file, _)| file);
        following.take_while(|file| file.as_str().starts_with(path.as_str())).filter(|file| path.overlaps(file))
    }

    async fn text(&self, file: &TreePath) -> Result<String, RepositoryError> {
        let blob = self.tree.files.get(file).cloned();
        let text = self.repository.read(blob.as_slice(), MAX_FILE_BYTES).await?.pop().flatten();
        Ok(decode_lossy(text.as_deref().unwrap_or_default()).into_owned())
    }
}

fn directory_of(file: &TreePath) -> TreePath {
    resolve(file, "..").unwrap_or_else(|| TreePath::new(""))
}
