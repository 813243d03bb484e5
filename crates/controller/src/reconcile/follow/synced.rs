//! Finds out up to which commit the tool of a workload has synced the repository.
//!
//! `tool` asks the same only about the commits to `revertPaths`. Those paths say what Serin may
//! revert, and the tool can deploy any other file too.

use std::collections::BTreeSet;

use super::live::{config_maps_of, foreign, read_applier};
use serin_api::deploy_tool::{ErrorScope, ToolError, ToolRevision, ToolStatus, VersionParts};
use serin_base::ids::{BranchName, CommitSha};
use serin_base::object::ObjectKey;
use serin_cluster::{ClusterError, ClusterReader};
use serin_git::Repository;

/// The state of an Application, a Kustomization or a HelmRelease, and of its parent.
pub struct ToolSync {
    /// The one that is behind.
    pub tool: String,
    /// The last commit that both have begun to apply. `None`: it reports no known commit.
    pub commit: Option<CommitSha>,
    /// Whether the cluster has all of that commit.
    pub is_complete: bool,
    pub error: Option<ToolError>,
    /// Whether it deploys each commit of the branch without a request.
    pub follows_branch: bool,
}

pub struct SyncReader<'a> {
    pub cluster: &'a dyn ClusterReader,
    pub repository: &'a dyn Repository,
    /// Only its ancestors and descendants count.
    pub reference: &'a CommitSha,
    /// `None`: it is unknown.
    pub branch: Option<&'a BranchName>,
    /// See `Rules::tool_namespaces`.
    pub namespaces: &'a [String],
}

impl SyncReader<'_> {
    /// `None`: the `workload` has no tool that can be read.
    pub async fn read(&self, workload: &ObjectKey) -> Result<Option<ToolSync>, ClusterError> {
        let Some(live) = foreign(self.cluster, workload).await? else { return Ok(None) };
        let Some(release) = read_applier(self.cluster, &live, self.namespaces).await? else { return Ok(None) };
        let release = ToolStatus(&release);
        let parts = VersionParts { deployment: workload.clone(), config_maps: config_maps_of(&live), has_hook: false };
        let mut own = self.of_tool(release, &parts).await;
        // The version of a packaged chart can name the commit that it was built from.
        own.commit.take_if(|_| release.reads_only_spec());
        if own.commit.is_none() && !release.reads_only_spec() {
            return Ok(Some(own));
        }
        let Some(parent) = read_applier(self.cluster, release.0, self.namespaces).await? else { return Ok(Some(own)) };
        let parts = VersionParts { deployment: release.0.key(), config_maps: BTreeSet::new(), has_hook: false };
        let parent = self.of_tool(ToolStatus(&parent), &parts).await;
        let Some(of_parent) = parent.commit.as_ref().filter(|_| parent.follows_branch) else { return Ok(Some(own)) };

        let follows_branch = if own.commit.is_some() { own.follows_branch } else { release.syncs_itself() };
        let is_complete = own.is_complete && parent.is_complete;
        let is_parent_behind = match &own.commit {
            Some(commit) => !self.contains(of_parent, commit).await || own.is_complete && !parent.is_complete,
            None => own.error.is_none(),
        };
        let commit = if is_parent_behind || own.commit.is_none() { parent.commit.clone() } else { own.commit.clone() };
        let behind = if is_parent_behind { parent } else { own };
        Ok(Some(ToolSync { commit, is_complete, follows_branch, ..behind }))
    }

    /// Whether the error of a `sync` is known to be about the reference commit, or a later one.
    pub async fn has_error_of_reference(&self, sync: &ToolSync) -> bool {
        match (sync.error.as_ref().map(|error| error.scope), &sync.commit) {
            // An error from before the commit is about an earlier one.
            (Some(ErrorScope::Latest { since: Some(since) }), _) => {
                let committed = self.repository.commit_info(self.reference).await.ok().flatten();
                committed.is_some_and(|committed| since >= committed.at)
            }
            (Some(ErrorScope::Attempt), Some(attempted)) => self.contains(attempted, self.reference).await,
            _ => false,
        }
    }

    async fn of_tool(&self, tool: ToolStatus<'_>, parts: &VersionParts) -> ToolSync {
        let position = tool.position(parts);
        // Another source of an Application can be pinned to an earlier commit.
        let mut newest: Option<CommitSha> = None;
        for revision in &position.revisions {
            let Some(commit) = self.resolve(revision).await else { continue };
            match &newest {
                Some(other) if self.contains(other, &commit).await => {}
                Some(_) | None => newest = Some(commit),
            }
        }
        let has_branch = self.branch.is_none_or(|branch| tool.may_follow(branch.as_str()) && tool.reads_git());
        ToolSync {
            tool: tool.0.key().to_string(),
            commit: newest,
            is_complete: position.is_complete,
            error: position.error,
            follows_branch: has_branch && tool.syncs_itself(),
        }
    }

    async fn resolve(&self, revision: &ToolRevision) -> Option<CommitSha> {
        let commit = match revision.commit() {
            Some(commit) => commit,
            None => self.repository.expand_hash(&revision.hash()?).await.ok()??,
        };
        let is_related = self.contains(self.reference, &commit).await || self.contains(&commit, self.reference).await;
        is_related.then_some(commit)
    }

    async fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> bool {
        self.repository.contains(tip, commit).await == Ok(true)
    }
}
