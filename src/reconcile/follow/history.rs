//! Reads the commits that have changed the `revertPaths` of an agent.

use crate::git::{LastChange, Repository, RepositoryError};
use crate::ids::{CommitSha, TreePath};
use crate::manifest::Desired;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::render::ChangedPaths;
use crate::render::blame::{GuiltyEdits, LiveChange, PathCommit, PathHistory};
use crate::rollout::state::followed::DeployRecord;

/// How many commits are read. Older ones are not reverted.
const MAX_COMMITS: usize = 20;

/// The `revertPaths` of an agent in a repository.
pub(crate) struct RevertPaths<'a> {
    repository: &'a dyn Repository,
    pub(crate) paths: Vec<TreePath>,
    /// The newest commit that counts.
    pub(super) tip: &'a CommitSha,
    /// Serin's own manifests, whose files the other tool does not render.
    own: &'a Desired,
}

impl<'a> RevertPaths<'a> {
    pub(crate) fn new(source: &'a Source, loaded: &'a LoadedCommit, paths: Vec<TreePath>) -> Self {
        Self { repository: &*source.repository, paths, tip: &loaded.commit, own: &loaded.desired }
    }

    /// The last commit up to `tip` that has changed one of them. The search may end at `since`.
    pub(crate) async fn last_change(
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

    /// The first of these `commits` that the branch has. Others are of other repositories.
    pub(super) async fn first_on_branch<'c>(
        &self,
        commits: &'c [CommitSha],
    ) -> Result<Option<&'c CommitSha>, RepositoryError> {
        for commit in commits {
            if self.repository.contains(self.tip, commit).await? {
                return Ok(Some(commit));
            }
        }
        Ok(None)
    }

    /// Whether `commit` is a `git revert` of a rollback, from after the commit `rejected_at`.
    pub(super) async fn is_retry(&self, commit: &CommitSha, rejected_at: &CommitSha) -> Result<bool, RepositoryError> {
        let subject = self.repository.commit_info(commit).await?.map(|info| info.subject).unwrap_or_default();
        let reverts_rollback = subject.starts_with("Revert \"") && subject.contains("roll back ");
        Ok(reverts_rollback && !self.repository.contains(rejected_at, commit).await?)
    }

    /// The recent changes. If the commit in the `record` is among them, no later one is blamed.
    pub(crate) async fn history(&self, record: &DeployRecord) -> Result<PathHistory, RepositoryError> {
        let mut commits = Vec::new();
        let mut from = Some(self.tip.clone());
        while commits.len() < MAX_COMMITS
            && let Some(tip) = from.take()
            && let Some(LastChange { commit, parent: Some(parent) }) = self.last_change(&tip, None).await?
        {
            commits.push(self.changes(&parent, &commit).await?);
            from = Some(parent);
        }
        let of_version = self.age_of(record.commit(), &commits).await?.unwrap_or(0);
        let of_stable = self.age_of(record.stable.origin.as_ref(), &commits).await?.unwrap_or(commits.len());
        let of_revision = self.age_of(record.revision(), &commits).await?.unwrap_or(of_stable);
        let of_last_good = self.age_of(record.stable.applied.as_ref(), &commits).await?.unwrap_or(of_stable);
        Ok(PathHistory { commits, possible: of_version..of_stable, deployed: of_revision..of_last_good.min(of_stable) })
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

    /// The edits in the `history` behind a `change`, or a message that lists the suspects.
    pub(crate) async fn blame(
        &self,
        history: &PathHistory,
        record: &DeployRecord,
        change: &LiveChange,
    ) -> Result<Result<GuiltyEdits, String>, RepositoryError> {
        let (guilty, revision) = match (history.blame(change), record.revision()) {
            (Ok(guilty), Some(revision)) if guilty.are_inferred(change) => (guilty, revision),
            (result, _) => return Ok(result),
        };
        // The tool may render files that `revertPaths` lacks, such as a shared chart.
        let everything = RevertPaths { paths: vec![TreePath::new("")], tip: revision, ..*self };
        let rival = match everything.history(record).await {
            Err(RepositoryError::TooLarge { .. } | RepositoryError::NotFound { .. }) => None,
            all => all?.rival_of(&guilty, change),
        };
        Ok(rival.map_or(Ok(guilty), Err))
    }

    /// The files that differ between two commits.
    pub(crate) async fn changes(&self, before: &CommitSha, commit: &CommitSha) -> Result<PathCommit, RepositoryError> {
        let is_of_tool = |file: &TreePath| self.own.objects.values().all(|manifest| manifest.file != *file);
        ChangedPaths { repository: self.repository, paths: &self.paths }.between(before, commit, is_of_tool).await
    }
}
