//! Finds the commit that plain Helm has deployed, by the pod label `helm.sh/chart`.
//!
//! A new value of that label makes no version. It is then the only trace of a commit that raises
//! the version of a chart, and changes nothing else in the pods.

use serde_json::Value;

use super::history::RevertPaths;
use crate::blame::ChangedPaths;
use crate::git::RepositoryError;
use crate::ids::{CommitSha, TreePath};
use crate::render::CHART_FILE;
use crate::rollout::state::delivery::ChangeState;
use crate::rollout::state::followed::DeployRecord;

/// Real charts describe themselves in a few kilobytes.
const MAX_CHART_FILE_BYTES: u64 = 1 << 20;

/// The last change, if no earlier one can have given the pods this `label`.
pub(super) async fn commit_of_label(
    paths: &RevertPaths<'_>,
    label: &str,
    known: &DeployRecord,
) -> Result<Option<CommitSha>, RepositoryError> {
    let Some(last) = paths.last_change(paths.tip, None).await? else { return Ok(None) };
    let Some(parent) = &last.parent else { return Ok(None) };
    let changed = ChangedPaths { repository: paths.repository, paths: &paths.paths };
    let files = match changed.blobs_between(parent, &last.commit).await {
        Err(RepositoryError::TooLarge { .. }) => return Ok(None),
        files => files?,
    };
    for file in files.keys().filter(|file| file.as_str().rsplit('/').next() == Some(CHART_FILE)) {
        let chart = LabelledChart { paths, file, label };
        if chart.has_label_at(&last.commit).await? && !chart.may_have_old_label(known).await? {
            return Ok(Some(last.commit));
        }
    }
    Ok(None)
}

struct LabelledChart<'a> {
    paths: &'a RevertPaths<'a>,
    file: &'a TreePath,
    label: &'a str,
}

impl LabelledChart<'_> {
    /// Whether the label can be left from before the last change. A team can reuse a version.
    async fn may_have_old_label(&self, known: &DeployRecord) -> Result<bool, RepositoryError> {
        let log = known.change_log();
        let changes = self.paths.recent_changes(None).await?;
        for (age, change) in changes.iter().enumerate() {
            // The search ends where the Deployment is known to have had another label.
            if age > 0
                && log.iter().any(|logged| logged.commit == change.commit && logged.state == ChangeState::Deployed)
            {
                break;
            }
            if self.has_label_at(&change.parent).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the chart or one of its dependencies has the label, as `helm create` writes it.
    async fn has_label_at(&self, commit: &CommitSha) -> Result<bool, RepositoryError> {
        let repository = self.paths.repository;
        let Some(blob) = repository.blob_at(commit, self.file).await? else { return Ok(false) };
        let text = repository.read(&[blob], MAX_CHART_FILE_BYTES).await?.pop().flatten().unwrap_or_default();
        let chart: Value = serde_saphyr::from_slice(&text).unwrap_or_default();
        let mut charts = chart["dependencies"].as_array().into_iter().flatten().chain([&chart]);
        Ok(charts.any(|chart| {
            let name = chart["alias"].as_str().or(chart["name"].as_str()).unwrap_or_default();
            let version = chart["version"].as_str().unwrap_or_default();
            format!("{name}-{version}").replace('+', "_") == self.label
        }))
    }
}
