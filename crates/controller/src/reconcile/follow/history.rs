//! Reads the commits that have changed the `revertPaths` of an agent.

use std::collections::BTreeSet;

use crate::reconcile::sources::{LoadedCommit, Source};
use serin_api::deploy_tool::ToolRevision;
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_engine::state::followed::DeployRecord;
use serin_git::{LastChange, Repository, RepositoryError};
use serin_manifest::Desired;
use serin_revert::blame::{ChangedPaths, PathCommit, PathHistory, cites_rollback, is_documentation, may_define_names};
use serin_revert::render::CHART_FILE;

/// How many commits are read. Older ones are not reverted.
pub(super) const MAX_COMMITS: usize = 20;

/// A commit to `revertPaths` that can be reverted.
pub(super) struct RecentChange {
    pub(super) commit: CommitSha,
    pub(super) parent: CommitSha,
}

/// The `revertPaths` of an agent in a repository.
pub struct RevertPaths<'a> {
    pub(super) repository: &'a dyn Repository,
    pub(crate) paths: Vec<TreePath>,
    /// The newest commit that counts.
    pub(crate) tip: &'a CommitSha,
    /// Serin's own manifests, whose files the other tool does not render.
    own: &'a Desired,
}

impl<'a> RevertPaths<'a> {
    pub fn new(source: &'a Source, loaded: &'a LoadedCommit, paths: Vec<TreePath>) -> Self {
        Self { repository: &*source.repository, paths, tip: &loaded.commit, own: &loaded.desired }
    }

    /// The last commit up to `tip` that has changed one of them. The search may end at `since`.
    pub async fn last_change(
        &self,
        tip: &CommitSha,
        since: Option<&CommitSha>,
    ) -> Result<Option<LastChange>, RepositoryError> {
        let mut newest: Option<LastChange> = None;
        for path in &self.paths {
            let end = newest.as_ref().map(|change| &change.commit).or(since);
            let found = match end {
                Some(end) => self.repository.last_change_since(tip, path, end).await?,
                None => self.repository.last_change(tip, path).await?,
            };
            if let Some(found) = found
                && !self.is_in(end, &found.commit).await?
            {
                newest = Some(found);
            }
        }
        Ok(newest)
    }

    /// Whether `tip` is known, and contains `commit`.
    pub(crate) async fn is_in(&self, tip: Option<&CommitSha>, commit: &CommitSha) -> Result<bool, RepositoryError> {
        match tip {
            Some(tip) => self.repository.contains(tip, commit).await,
            None => Ok(false),
        }
    }

    /// The commit of the branch that a `revision` stands for.
    pub(crate) async fn commit_of(&self, revision: &ToolRevision) -> Result<Option<CommitSha>, RepositoryError> {
        let commit = match (revision.commit(), revision.hash()) {
            (None, Some(prefix)) => self.repository.expand_hash(&prefix).await?,
            (commit, _) => commit,
        };
        let Some(commit) = commit else { return Ok(None) };
        Ok(self.repository.contains(self.tip, &commit).await?.then_some(commit))
    }

    /// Whether a person has reverted a rollback of the `agent` from after the commit `rejected_at`.
    pub(super) async fn has_retry(&self, agent: &AgentKey, rejected_at: &CommitSha) -> Result<bool, RepositoryError> {
        let mut later: Vec<(RecentChange, String)> = Vec::new();
        for change in self.recent_changes(Some(rejected_at)).await? {
            let own_message = self.repository.commit_messages(&change.commit).await?.join("\n");
            for (retry, message) in &later {
                if cites_rollback(message, &change.commit, &own_message, agent) {
                    let rollback = self.changes(&change.parent, &change.commit).await?;
                    if self.changes(&retry.parent, &retry.commit).await?.undoes(&rollback) {
                        return Ok(true);
                    }
                }
            }
            later.push((change, own_message));
        }
        Ok(false)
    }

    /// Newest first.
    pub(super) async fn recent_changes(&self, since: Option<&CommitSha>) -> Result<Vec<RecentChange>, RepositoryError> {
        let mut changes: Vec<RecentChange> = Vec::new();
        while changes.len() < MAX_COMMITS {
            let tip = changes.last().map_or(self.tip, |change| &change.parent);
            let Some(LastChange { commit, parent: Some(parent) }) = self.last_change(tip, since).await? else { break };
            changes.push(RecentChange { commit, parent });
        }
        Ok(changes)
    }

    /// Whether a `commit` is known, and on the branch.
    pub(super) async fn has(&self, commit: Option<&CommitSha>) -> Result<bool, RepositoryError> {
        let Some(commit) = commit else { return Ok(false) };
        self.repository.contains(self.tip, commit).await
    }

    /// The recent changes. Only those after stable can be blamed, up to the commit in the `record`.
    pub(crate) async fn history(&self, record: &DeployRecord) -> Result<PathHistory, RepositoryError> {
        let origin = record.stable.origin.as_ref();
        // This also fetches the history of a shallow mirror.
        let has_lost_origin = origin.is_some() && !self.has(origin).await?;
        let mut commits = Vec::new();
        for change in self.recent_changes(None).await? {
            commits.push(self.changes(&change.parent, &change.commit).await?);
        }
        let too_old = commits.len();
        let of_version = match self.age_of(record.commit(), &commits).await? {
            None if self.has(record.commit()).await? => too_old,
            age => age.unwrap_or(0),
        };
        let of_last_good = self.age_of(record.stable.applied.as_ref(), &commits).await?;
        let of_stable = if has_lost_origin {
            of_last_good.unwrap_or(0)
        } else {
            self.age_of(origin, &commits).await?.unwrap_or(too_old)
        };
        let of_revision = self.age_of(record.revision(), &commits).await?.unwrap_or(of_stable);
        let mut foreign = Vec::new();
        for revision in record.new_foreign_revisions() {
            // Serin may have fetched it since.
            if self.commit_of(&ToolRevision::new(revision)).await?.is_none() {
                foreign.push(revision.clone());
            }
        }
        let deployed = of_revision..of_last_good.unwrap_or(of_stable).min(of_stable);
        let appeared_at = record.version.as_ref().and_then(|version| version.appeared_at.as_ref());
        let reported = self.reported_commit(record).await?;
        let appeared = self.age_of(reported.or(appeared_at), &commits).await?.unwrap_or(of_version);
        let released = if reported.is_some() { deployed.clone() } else { 0..deployed.end };
        Ok(PathHistory { commits, possible: of_version..of_stable, deployed, released, appeared, foreign })
    }

    /// The commit with which the tool has deployed the version. A pipeline that sets its annotation
    /// after the release may still have named the previous one.
    pub(super) async fn reported_commit<'r>(
        &self,
        record: &'r DeployRecord,
    ) -> Result<Option<&'r CommitSha>, RepositoryError> {
        let revision = record.revision();
        let has_version = match record.commit() {
            Some(commit) => self.is_in(revision, commit).await?,
            None => true,
        };
        Ok(if has_version && self.has(revision).await? { revision } else { None })
    }

    /// The index of the newest of the `changes` that `commit` contains.
    async fn age_of(
        &self,
        commit: Option<&CommitSha>,
        changes: &[PathCommit],
    ) -> Result<Option<usize>, RepositoryError> {
        for (age, change) in changes.iter().enumerate() {
            if self.is_in(commit, &change.commit).await? {
                return Ok(Some(age));
            }
        }
        Ok(None)
    }

    /// The same repository with other `paths`, up to another `tip`.
    pub(super) fn with<'b>(&'b self, paths: Vec<TreePath>, tip: &'b CommitSha) -> RevertPaths<'b> {
        RevertPaths { paths, tip, ..*self }
    }

    /// The files that differ between two commits.
    pub async fn changes(&self, before: &CommitSha, commit: &CommitSha) -> Result<PathCommit, RepositoryError> {
        let changed = ChangedPaths { repository: self.repository, paths: &self.paths };
        changed.between(before, commit, |file| self.is_of_tool(file)).await
    }

    /// The files that these `commits` change elsewhere, without documentation and Serin's own.
    /// `None`: the repository is too large to list.
    pub(crate) async fn changed_outside(
        &self,
        commits: &[CommitSha],
    ) -> Result<Option<BTreeSet<TreePath>>, RepositoryError> {
        let mut files = BTreeSet::new();
        for commit in commits {
            if let Some(parent) = self.parent_of(commit).await? {
                let Some(changed) = self.outside_between(&parent, commit).await? else { return Ok(None) };
                files.extend(changed);
            }
        }
        Ok(Some(files))
    }

    /// The same for two commits.
    pub(crate) async fn outside_between(
        &self,
        before: &CommitSha,
        after: &CommitSha,
    ) -> Result<Option<BTreeSet<TreePath>>, RepositoryError> {
        let everything = ChangedPaths { repository: self.repository, paths: &[TreePath::new("")] };
        let mut files = match everything.blobs_between(before, after).await {
            Err(RepositoryError::TooLarge { .. }) => return Ok(None),
            changed => BTreeSet::from_iter(changed?.into_keys()),
        };
        files.retain(|file| self.is_outside(file));
        Ok(Some(files))
    }

    /// What these `commits` change in the manifests elsewhere.
    pub(crate) async fn edits_outside(&self, commits: &[CommitSha]) -> Result<Vec<PathCommit>, RepositoryError> {
        let everything = ChangedPaths { repository: self.repository, paths: &[TreePath::new("")] };
        let mut changes = Vec::new();
        for commit in commits {
            let Some(parent) = self.parent_of(commit).await? else { continue };
            match everything.between(&parent, commit, |file| self.is_outside(file) && may_define_names(file)).await {
                Err(RepositoryError::TooLarge { .. }) => {}
                change => changes.push(change?),
            }
        }
        Ok(changes)
    }

    pub(super) fn is_outside(&self, file: &TreePath) -> bool {
        self.is_of_tool(file) && !is_documentation(file) && !self.paths.iter().any(|path| path.overlaps(file))
    }

    /// The commit before one that changes these paths.
    pub(super) async fn parent_of(&self, commit: &CommitSha) -> Result<Option<CommitSha>, RepositoryError> {
        Ok(self.last_change(commit, None).await?.and_then(|change| change.parent))
    }

    /// See [`ChangedPaths::changed_link`].
    pub(crate) async fn changed_link(&self, commit: &CommitSha) -> Result<Option<TreePath>, RepositoryError> {
        let Some(parent) = self.parent_of(commit).await? else {
            return Ok(None);
        };
        ChangedPaths { repository: self.repository, paths: &self.paths }.changed_link(&parent, commit).await
    }

    /// Whether a directory above a `file` is a Helm chart.
    pub(super) async fn is_in_chart(&self, commit: &CommitSha, file: &TreePath) -> Result<bool, RepositoryError> {
        let mut directory = String::new();
        for part in file.as_str().split_inclusive('/') {
            if self.repository.blob_at(commit, &TreePath::new(format!("{directory}{CHART_FILE}"))).await?.is_some() {
                return Ok(true);
            }
            directory.push_str(part);
        }
        Ok(false)
    }

    fn is_of_tool(&self, file: &TreePath) -> bool {
        self.own.objects.values().all(|manifest| manifest.file != *file)
    }
}
