//! Reads the commits that have changed the `revertPaths` of an agent.

use std::collections::{BTreeMap, BTreeSet};

use crate::reconcile::sources::{LoadedCommit, Source};
use serin_api::deploy_tool::ToolRevision;
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_engine::state::followed::DeployRecord;
use serin_git::{LastChange, Repository, RepositoryError, SearchEnd};
use serin_manifest::Desired;
use serin_revert::blame::{
    ChangedPaths, PathCommit, PathHistory, cites_rollback, is_documentation, may_define_names, rebase,
};
use serin_revert::render::CHART_FILE;

/// How many commits are read. Older ones are not reverted.
pub(super) const MAX_COMMITS: usize = 20;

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
        self.search(tip, since.cloned().map_or(SearchEnd::FirstCommit, SearchEnd::Since)).await
    }

    /// Like [`Self::last_change`], with any `end`.
    pub(super) async fn search(&self, tip: &CommitSha, end: SearchEnd) -> Result<Option<LastChange>, RepositoryError> {
        if self.paths.is_empty() {
            return Ok(None);
        }
        let found = self.repository.last_change_in(tip, &self.paths, end.clone()).await?;
        Ok(match (found, end) {
            (Some(found), SearchEnd::Since(since)) if self.is_in(Some(&since), &found.commit).await? => None,
            (found, _) => found,
        })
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
        let mut later: Vec<(LastChange, String)> = Vec::new();
        for change in self.recent_changes(Some(rejected_at)).await? {
            let own_message = self.repository.commit_messages(&change.commit).await?.join("\n");
            for (retry, message) in &later {
                if cites_rollback(message, &change.commit, &own_message, agent) {
                    let rollback = self.own_changes(&change).await?;
                    if self.own_changes(retry).await?.undoes(&rollback) {
                        return Ok(true);
                    }
                }
            }
            later.push((change, own_message));
        }
        Ok(false)
    }

    /// The changes that the tip contains and `since` does not, each before its parents. Without
    /// `since`, the list ends at a long gap between two changes.
    pub(super) async fn recent_changes(&self, since: Option<&CommitSha>) -> Result<Vec<LastChange>, RepositoryError> {
        let end = since.cloned().map_or(SearchEnd::Recent, SearchEnd::Since);
        let mut changes: Vec<LastChange> = Vec::new();
        let mut heads = Vec::from_iter(self.last_change(self.tip, since).await?);
        while changes.len() < MAX_COMMITS
            && let Some(mut newest) = heads.pop()
        {
            for other in &mut heads {
                if self.is_in(Some(&other.commit), &newest.commit).await? {
                    std::mem::swap(other, &mut newest);
                }
            }
            for parent in newest.parents() {
                let older = self.search(parent, end.clone()).await?;
                heads.extend(older.filter(|older| !heads.contains(older) && !changes.contains(older)));
            }
            // The first commit cannot be reverted.
            if newest.parent.is_some() {
                changes.push(newest);
            }
        }
        Ok(changes)
    }

    /// Orders the branches of merges so that those which have reached the cluster first are the
    /// older ones. `reached` has commits that were on the branch, or deployed.
    pub(super) async fn order_by_arrival(
        &self,
        changes: &mut [LastChange],
        reached: &[Option<&CommitSha>],
    ) -> Result<(), RepositoryError> {
        if changes.iter().all(|change| change.merged.is_empty()) {
            return Ok(());
        }
        let mut counts = BTreeMap::<CommitSha, usize>::new();
        for change in changes.iter() {
            for tip in reached {
                *counts.entry(change.commit.clone()).or_default() +=
                    usize::from(self.is_in(*tip, &change.commit).await?);
            }
        }
        changes.sort_by_key(|change| counts.get(&change.commit).copied());
        Ok(())
    }

    /// What a commit changes by itself.
    pub(super) async fn own_changes(&self, change: &LastChange) -> Result<PathCommit, RepositoryError> {
        let own = self.changes(change.parent.as_ref().unwrap_or(&change.commit), &change.commit).await?;
        if change.merged.is_empty() {
            return Ok(own);
        }
        let mut others = Vec::new();
        for parent in &change.merged {
            others.push(self.changes(parent, &change.commit).await?);
        }
        Ok(PathCommit::of_merge(own, others))
    }

    /// These `changes` as a line of commits.
    pub(super) async fn line_of(&self, changes: &[LastChange]) -> Result<Vec<PathCommit>, RepositoryError> {
        let mut commits = Vec::new();
        for change in changes {
            commits.push(self.own_changes(change).await?);
        }
        rebase(&mut commits);
        Ok(commits)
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
        let appeared_at = record.version.as_ref().and_then(|version| version.appeared_at.as_ref());
        let known_origin = if has_lost_origin { None } else { origin };
        let mut changes = self.recent_changes(known_origin).await?;
        if let Some(origin) = known_origin {
            changes.extend(self.with(self.paths.clone(), origin).recent_changes(None).await?);
            changes.truncate(MAX_COMMITS);
        }
        let reached = [origin, record.stable.applied.as_ref(), record.revision(), appeared_at];
        self.order_by_arrival(&mut changes, &reached).await?;
        let commits = self.line_of(&changes).await?;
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

    /// The commit before one that changes these paths. `None` for a merge.
    pub(super) async fn parent_of(&self, commit: &CommitSha) -> Result<Option<CommitSha>, RepositoryError> {
        let change = self.search(commit, SearchEnd::Recent).await?;
        Ok(change.filter(|change| change.merged.is_empty()).and_then(|change| change.parent))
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
