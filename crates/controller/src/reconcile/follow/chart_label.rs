//! Finds the commit that plain Helm has deployed, by the pod label `helm.sh/chart`.
//!
//! A new value of that label makes no version. It is then the only trace of a commit that raises
//! the version of a chart, and changes nothing else in the pods.

use serde_json::Value;

use super::history::{MAX_COMMITS, RevertPaths};
use super::tool::ToolReader;
use serin_base::encoding::decode_lossy;
use serin_base::ids::CommitSha;
use serin_engine::follow::tool_report::ToolReport;
use serin_git::{LastChange, RepositoryError, SearchEnd, Snapshot};
use serin_revert::blame::ChangedPaths;
use serin_revert::render::CHART_FILE;

/// Real charts describe themselves in a few kilobytes.
const MAX_CHART_FILE_BYTES: u64 = 1 << 20;

/// A chart, or a dependency of one.
struct ChartVersion {
    name: String,
    version: String,
}

impl ChartVersion {
    /// `helm create` writes the label like this.
    fn has_label(&self, label: &str) -> bool {
        format!("{}-{}", self.name, self.version).replace('+', "_") == label
    }

    /// Whether it is an exact version that differs from `other`. A range could resolve to `other`.
    fn is_other_version_of(&self, other: &Self) -> bool {
        self.version != other.version && semver::Version::parse(self.version.trim_start_matches('v')).is_ok()
    }
}

impl ToolReader<'_> {
    /// The report for a Deployment whose release Serin cannot read, as with plain Helm.
    pub(super) async fn of_chart_label(&self) -> Result<ToolReport, RepositoryError> {
        let seen = self.seen;
        let Some(label) = seen.chart_label() else { return Ok(ToolReport::default()) };
        let mut report = ToolReport { is_chart_label: true, ..ToolReport::default() };
        let is_new_label = seen.has_new_chart_label();
        let confirmed = seen.before.changes.applied.as_ref().filter(|_| !seen.is_new());
        if let Some(pushed) = &seen.pushed
            && (is_new_label || confirmed.is_some())
        {
            let found = match commit_of_label(self.paths, label, pushed).await {
                Err(RepositoryError::TooLarge { .. }) => None,
                found => found?,
            };
            // An old label is no evidence for a new commit. It can come from a working tree.
            report.applied = found.filter(|commit| is_new_label || confirmed == Some(commit));
        }
        Ok(report)
    }
}

/// The newest commit up to `pushed` whose chart renders this `label`. `None` also if another recent
/// commit renders the same label from different files.
///
/// Several commits can have one version, and `helm rollback` can restore any of them.
async fn commit_of_label(
    paths: &RevertPaths<'_>,
    label: &str,
    pushed: &CommitSha,
) -> Result<Option<CommitSha>, RepositoryError> {
    let changed = ChangedPaths { repository: paths.repository, paths: &paths.paths };
    let mut found: Option<Snapshot> = None;
    let mut after = changed.files(pushed).await?;
    for _ in 0..MAX_COMMITS {
        let change = paths.search(&after.commit, SearchEnd::Recent).await?;
        let Some(LastChange { commit, parent, .. }) = change else { break };
        let labelled = charts_in(paths, &after).await?.into_iter().find(|chart| chart.has_label(label));
        if labelled.is_some() && found.as_ref().is_some_and(|found| found.files != after.files) {
            return Ok(None);
        }
        let Some(parent) = parent else { break };
        let before = changed.files(&parent).await?;
        if let Some(labelled) = labelled.filter(|_| found.is_none()) {
            let mut earlier = charts_in(paths, &before).await?;
            earlier.retain(|chart| chart.name == labelled.name);
            if earlier.is_empty() || !earlier.iter().all(|chart| chart.is_other_version_of(&labelled)) {
                return Ok(None);
            }
            found = Some(Snapshot { commit, ..after });
        }
        after = before;
    }
    Ok(found.map(|found| found.commit))
}

async fn charts_in(paths: &RevertPaths<'_>, snapshot: &Snapshot) -> Result<Vec<ChartVersion>, RepositoryError> {
    let of_charts = snapshot.files.iter().filter(|(file, _)| file.as_str().rsplit('/').next() == Some(CHART_FILE));
    let blobs = Vec::from_iter(of_charts.map(|(_, blob)| blob.clone()));
    let mut charts = Vec::new();
    for text in paths.repository.read(&blobs, MAX_CHART_FILE_BYTES).await?.into_iter().flatten() {
        let file: Value = serde_saphyr::from_str(&decode_lossy(&text)).unwrap_or_default();
        for chart in file["dependencies"].as_array().into_iter().flatten().chain([&file]) {
            let name = chart["alias"].as_str().or(chart["name"].as_str()).unwrap_or_default();
            let version = chart["version"].as_str().unwrap_or_default();
            charts.push(ChartVersion { name: name.to_owned(), version: version.to_owned() });
        }
    }
    Ok(charts)
}
