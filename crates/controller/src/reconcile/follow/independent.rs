//! Finds the ConfigMaps of a version that do not have to wait for a failed release.

use std::collections::BTreeSet;

use super::live::config_maps_of;
use super::tool::{CHART_SOURCES, ToolReader, is_in_object};
use crate::reconcile::all_of;
use serin_api::deploy_tool::{DeployTool, ToolStatus};
use serin_base::object::{Object, ObjectKey};
use serin_git::{LastChange, RepositoryError};

impl ToolReader<'_> {
    /// See `ToolReport::independent`.
    pub(super) async fn independent_config_maps(
        &self,
        deployment: &Object,
        release: ToolStatus<'_>,
    ) -> Result<BTreeSet<ObjectKey>, RepositoryError> {
        let mut config_maps = all_of(self.cluster, &config_maps_of(deployment)).await.unwrap_or_default();
        config_maps.retain(|config_map| DeployTool::has_other_tool(config_map, deployment));
        if config_maps.is_empty() {
            return Ok(BTreeSet::new());
        }
        let record = &self.seen.before;
        let oldest = record.change_log().pop().map(|change| change.commit);
        for change in self.paths.recent_changes(record.changes.applied.as_ref().or(oldest.as_ref())).await? {
            if self.edits_release_and_more(&change, deployment, release).await? {
                return Ok(BTreeSet::new());
            }
        }
        Ok(config_maps.iter().map(|config_map| config_map.key()).collect())
    }

    /// Whether a `change` may edit both an input of the `release` and a ConfigMap beside it.
    async fn edits_release_and_more(
        &self,
        change: &LastChange,
        deployment: &Object,
        release: ToolStatus<'_>,
    ) -> Result<bool, RepositoryError> {
        let Some(mut edits) = self.edits(None, change).await? else { return Ok(true) };
        edits.dedup_by(|one, other| one.place.file == other.place.file && one.place.document == other.place.document);
        let values = release.values_sources();
        let inputs = [&[release.0.key(), deployment.key()], &values[..]].concat();
        let mut may_edit_release = false;
        let mut may_edit_more = false;
        for edit in &edits {
            let kind = &*edit.place.document.kind;
            let is_input = inputs.iter().any(|input| is_in_object(edit, input))
                || CHART_SOURCES.contains(&kind)
                || self.paths.is_in_chart(&change.commit, &edit.place.file).await?;
            // kustomize can generate values from any file.
            may_edit_release |= is_input || kind.is_empty() && !values.is_empty();
            may_edit_more |= !is_input;
        }
        Ok(may_edit_release && may_edit_more && edits.len() > 1)
    }
}
