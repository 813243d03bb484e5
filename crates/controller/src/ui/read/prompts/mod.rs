//! Reads the prompts and settings of a Deployment from git. The cluster may have decrypted values
//! instead.

mod settings;
mod texts;

use std::collections::BTreeSet;
use std::sync::Arc;

use super::manifests::{manifest_files, tree_of, with_names};
use serin_api::workload::{followed_deployment, revert_paths};
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_git::{Repository, RepositoryError};
use serin_report::RolloutHistory;
use serin_report::applied::SourceRecord;
use serin_report::change::VersionChange;
use serin_report::status::AgentStatus;
use serin_revert::blame::ChangedPaths;
use serin_revert::render::blocking;

pub(super) use texts::EditedConfigMap;

/// The commits that have the files of the two versions.
pub(super) struct VersionCommits {
    /// `None`: the agent no longer lists the release.
    stable: Option<CommitSha>,
    candidate: CommitSha,
}

impl VersionCommits {
    pub(super) fn of(rollout: &RolloutHistory, status: Option<&AgentStatus>) -> Option<Self> {
        let of_releases = || {
            let status = status.filter(|status| status.deploy_record().is_some())?;
            let release = status.release_tested_by(&rollout.rollout)?;
            let stable = status.last_commit_of(status.release_before(release)?)?.clone();
            Some(Self {
                stable: Some(stable),
                candidate: release.commits.first().or(release.revision.as_ref())?.clone(),
            })
        };
        of_releases().or_else(|| Some(Self { stable: None, candidate: rollout.config_commit.clone()? }))
    }
}

/// The prompts that differ in the `edited` ConfigMaps. `None`: the source lacks the agent, or its
/// files are not known.
pub(super) async fn read(
    repository: &Arc<dyn Repository>,
    source: &SourceRecord,
    VersionCommits { stable, candidate: commit }: &VersionCommits,
    agent: &AgentKey,
    edited: &Arc<[EditedConfigMap]>,
) -> Result<Option<VersionChange>, RepositoryError> {
    let tree = tree_of(repository, source);
    let files = manifest_files(&tree, commit).await?;
    let named = with_names(&tree, &files, &BTreeSet::from([agent.name.clone()])).await?;
    let Some(manifest) = named.iter().find(|object| object.is_named_by(&ObjectKey::agent(agent))) else {
        return Ok(None);
    };
    if followed_deployment(manifest).is_some() {
        let Some(stable) = stable else { return Ok(None) };
        return of_files(&**repository, &revert_paths(manifest), stable, commit, Arc::clone(edited)).await;
    }
    let mut change = VersionChange::default();
    for config_map in edited.iter() {
        let Some(before) = tree.find_content(commit, &config_map.before).await? else { return Ok(None) };
        let Some(after) = tree.find_content(commit, &config_map.after).await? else { return Ok(None) };
        change = blocking(move || {
            texts::add_config_map(&mut change, &before, &after);
            change
        })
        .await;
    }
    Ok(Some(change))
}

/// Serin cannot render the files of another tool, so it shows how they differ.
async fn of_files(
    repository: &dyn Repository,
    paths: &[TreePath],
    stable: &CommitSha,
    commit: &CommitSha,
    edited: Arc<[EditedConfigMap]>,
) -> Result<Option<VersionChange>, RepositoryError> {
    let changes = ChangedPaths { repository, paths }.between(stable, commit, |_| true).await?;
    if changes.files.as_ref().is_none_or(|files| files.is_empty()) {
        return Ok(None);
    }
    let compare = move || {
        let mut change = VersionChange::default();
        texts::add_commit(&mut change, &changes, &edited);
        change
    };
    Ok(Some(blocking(compare).await))
}
