//! Chooses how an edit of built files reaches the files in git.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::builder::blocking;
use super::history::BuiltVersion;
use super::overlay::{Overlay, WriteFailure};
use super::revert::{RevertGoal, RevertSearch, StableVersions};
use super::tree::ManifestTree;
use serin_base::ids::{CommitSha, TreePath};
use serin_git::RepositoryError;

/// New contents for built files of `overlay`, which builds on `commit`.
pub struct BuiltEdit<'a> {
    pub overlay: &'a Overlay,
    pub commit: &'a CommitSha,
    pub files: &'a BTreeMap<TreePath, Vec<u8>>,
    /// A revert may return these other agents to their stable versions. It changes no further one.
    pub stable: &'a StableVersions,
}

type WriteResult = Result<Result<Overlay, WriteFailure>, RepositoryError>;

impl ManifestTree {
    /// A chart can only be reverted. An overlay can also be patched, which is the second choice if
    /// the source has `revertPaths`.
    pub async fn write(&self, edit: &BuiltEdit<'_>) -> WriteResult {
        let (overlay, mut files) = (edit.overlay.clone(), edit.files.clone());
        if let Some(chart) = &edit.overlay.build.inputs.chart {
            let mut inputs = overlay.build.inputs.clone();
            let plain = files.extract_if(.., |path, _| chart.is_plain(path));
            inputs.files.extend(plain.map(|(path, text)| (path, Arc::<[u8]>::from(text))));
            return match blocking(move || overlay.of_inputs(inputs)).await {
                Ok(overlay) => self.revert(&BuiltEdit { overlay: &overlay, files: &files, ..*edit }).await,
                failure => Ok(failure),
            };
        }
        let patch = blocking(move || overlay.write_to_overlay(&files));
        if self.rules.revert_paths.is_empty() {
            return Ok(match patch.await {
                Err(blocked @ WriteFailure::Blocked(_)) => self.revert(edit).await?.or(Err(blocked)),
                done => done,
            });
        }
        Ok(match self.revert(edit).await? {
            Err(WriteFailure::Blocked(_)) => patch.await,
            done => done,
        })
    }

    async fn revert(&self, BuiltEdit { overlay, commit, files, stable }: &BuiltEdit<'_>) -> WriteResult {
        let goal = RevertGoal::new(&overlay.build, files);
        let Some(built) = self.built.as_ref().filter(|_| !goal.is_empty()) else {
            return Ok(Ok(Overlay::clone(overlay)));
        };
        if let Some(object) = goal.other_edit().and_then(|file| overlay.build.object(file)) {
            return Ok(Err(overlay.cannot_edit_rendered(&object)));
        }
        let recent = built.recent(commit, |build| goal.is_met_by(build)).await?;
        let mut inputs = overlay.build.inputs.clone();
        if !overlay.is_chart() {
            inputs.files.extend(self.unused_files(overlay, commit, &recent).await?);
        }
        let (overlay, rules, stable) = (Overlay::clone(overlay), self.rules.clone(), StableVersions::clone(stable));
        Ok(blocking(move || RevertSearch { overlay: overlay.of_inputs(inputs)?, goal, recent, rules, stable }.run())
            .await)
    }

    /// The files of `commit` that only earlier builds have read. A revert must not overwrite them.
    async fn unused_files(
        &self,
        overlay: &Overlay,
        commit: &CommitSha,
        recent: &[BuiltVersion],
    ) -> Result<Vec<(TreePath, Arc<[u8]>)>, RepositoryError> {
        let (mut paths, mut found) = (BTreeSet::new(), Vec::new());
        recent.iter().for_each(|it| paths.extend(it.build.inputs().keys()));
        paths.retain(|path| !overlay.build.inputs().contains_key(*path));
        for path in paths {
            let blob = self.repository.blob_at(commit, path).await?;
            let text = self.repository.read(blob.as_slice(), self.rules.max_file_bytes as u64).await?.pop().flatten();
            found.extend(text.map(|text| (path.clone(), text)));
        }
        Ok(found)
    }
}
