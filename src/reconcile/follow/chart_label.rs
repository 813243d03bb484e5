//! Finds the commit that plain Helm has deployed, by the pod label `helm.sh/chart`.
//!
//! A new value of that label makes no version. It is then the only trace of a commit that raises
//! the version of a chart, and changes nothing else in the pods.

use serde_json::Value;

use super::history::{MAX_COMMITS, RevertPaths};
use super::tool::ToolReader;
use crate::api::workload::ReleaseStamp;
use crate::blame::ChangedPaths;
use crate::follow::tool_report::ToolReport;
use crate::git::{LastChange, RepositoryError};
use crate::ids::CommitSha;
use crate::object::Object;
use crate::render::CHART_FILE;
use crate::rollout::state::delivery::{ChangeState, TrackedChange};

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

    /// Whether it is certain to render another label than `other`. A range could render any.
    fn is_other_version_of(&self, other: &Self) -> bool {
        self.version != other.version && semver::Version::parse(self.version.trim_start_matches('v')).is_ok()
    }
}

impl ToolReader<'_> {
    /// The report for a `deployment` whose release Serin cannot read, as with plain Helm.
    pub(super) async fn of_chart_label(&self, deployment: &Object) -> Result<ToolReport, RepositoryError> {
        let mut report = ToolReport::default();
        let stamp = ReleaseStamp::of(&deployment.spec()["template"]);
        // A tool that has named a commit will do so again.
        report.is_chart_label = !stamp.chart.is_empty() && self.seen.before.revision().is_none();
        if report.is_chart_label
            && self.seen.has_changed_only_stamp(&stamp)
            && let Some(pushed) = &self.seen.pushed
        {
            report.applied =
                match commit_of_label(self.paths, &stamp.chart, pushed, &self.seen.before.change_log()).await {
                    Err(RepositoryError::TooLarge { .. }) => None,
                    found => found?,
                };
        }
        Ok(report)
    }
}

/// The only change up to `pushed` that can have given the pods this `label`. Teams can reuse a
/// version, and often keep it for several commits.
async fn commit_of_label(
    paths: &RevertPaths<'_>,
    label: &str,
    pushed: &CommitSha,
    log: &[TrackedChange],
) -> Result<Option<CommitSha>, RepositoryError> {
    let mut found = None;
    let mut tip = pushed.clone();
    let mut after = charts_at(paths, &tip).await?;
    for _ in 0..MAX_COMMITS {
        let Some(LastChange { commit, parent: Some(parent) }) = paths.last_change(&tip, None).await? else { break };
        let before = charts_at(paths, &parent).await?;
        if let Some(labelled) = after.iter().find(|chart| chart.has_label(label)) {
            let earlier = Vec::from_iter(before.iter().filter(|chart| chart.name == labelled.name));
            if earlier.is_empty() || !earlier.iter().all(|chart| chart.is_other_version_of(labelled)) {
                return Ok(None);
            }
            found = Some(commit);
        } else if log.iter().any(|change| change.commit == commit && change.state == ChangeState::Deployed) {
            // The Deployment has had another label since all earlier commits.
            break;
        } else if found.is_some() && before.iter().any(|chart| chart.has_label(label)) {
            return Ok(None);
        }
        tip = parent;
        after = before;
    }
    Ok(found)
}

async fn charts_at(paths: &RevertPaths<'_>, commit: &CommitSha) -> Result<Vec<ChartVersion>, RepositoryError> {
    let files = ChangedPaths { repository: paths.repository, paths: &paths.paths }.files(commit).await?.files;
    let of_charts = files.iter().filter(|(file, _)| file.as_str().rsplit('/').next() == Some(CHART_FILE));
    let blobs = Vec::from_iter(of_charts.map(|(_, blob)| blob.clone()));
    let mut charts = Vec::new();
    for text in paths.repository.read(&blobs, MAX_CHART_FILE_BYTES).await?.into_iter().flatten() {
        let file: Value = serde_saphyr::from_slice(&text).unwrap_or_default();
        for chart in file["dependencies"].as_array().into_iter().flatten().chain([&file]) {
            let name = chart["alias"].as_str().or(chart["name"].as_str()).unwrap_or_default();
            let version = chart["version"].as_str().unwrap_or_default();
            charts.push(ChartVersion { name: name.to_owned(), version: version.to_owned() });
        }
    }
    Ok(charts)
}
