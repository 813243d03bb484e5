//! The commits that a wait is about, and where the status branch begins to know them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::git_log::GitLog;
use crate::cli::common::connect::repository_failure;
use crate::cli::exit::Failure;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_controller::status_reader::read_file;
use serin_git::Repository;
use serin_report::applied::SourceRecord;
use serin_report::commit_lookup::Descendants;

/// Where a cluster publishes the record of a source.
pub struct RecordPlace {
    pub status_branch: BranchName,
    pub file: TreePath,
    /// What follows the name of an object, if there are several clusters.
    pub suffix: String,
}

pub struct AwaitedCommits {
    pub(super) repository: Arc<dyn Repository>,
    pub(super) place: RecordPlace,
    /// The last awaited one.
    pub(super) commit: CommitSha,
    /// The commit before the awaited ones.
    pub(super) base: Option<CommitSha>,
    pub(super) all: BTreeSet<CommitSha>,
    pub(super) later: Descendants,
    /// The last commit of the status branch that was read, or that lacks the awaited commit.
    pub(super) read: Option<CommitSha>,
}

impl AwaitedCommits {
    /// The commits after `since`, or else those that the `commit` adds to the branch.
    pub async fn find(
        log: &dyn GitLog,
        repository: Arc<dyn Repository>,
        place: RecordPlace,
        since: Option<CommitSha>,
        commit: CommitSha,
    ) -> Result<Self, Failure> {
        let all = BTreeSet::from([commit.clone()]);
        let mut awaited =
            Self { repository, place, commit, base: None, all, later: Descendants::default(), read: None };
        let tip = awaited.status_tip(log)?;
        awaited.later = log.descendants(&awaited.commit, &awaited.config_tips(log, &tip).await?)?;
        awaited.read = awaited.last_status_without(log, &tip).await?;
        let before = awaited.record_at(awaited.read.as_ref()).await?;
        awaited.base = since.or_else(|| parent_on_branch(log, &awaited.commit, before.as_ref()));
        if let Some(base) = &awaited.base {
            awaited.all.extend(log.commits(Some(base), &awaited.commit, usize::MAX)?);
        }
        Ok(awaited)
    }

    pub(super) fn status_tip(&self, log: &dyn GitLog) -> Result<CommitSha, Failure> {
        let branch = &self.place.status_branch;
        log.fetched_tip(branch).ok_or_else(|| crate::cli::exit::not_found(format!("branch {branch} not found")))
    }

    /// The newest commits that the status branch can name at its `tip`.
    pub(super) async fn config_tips(&self, log: &dyn GitLog, tip: &CommitSha) -> Result<Vec<CommitSha>, Failure> {
        let Some(record) = self.record_at(Some(tip)).await? else { return Ok(Vec::new()) };
        let of_branch = record.branch.and_then(|branch| log.fetched_tip(&branch));
        Ok([of_branch, record.commit, record.refused.map(|refused| refused.commit)].into_iter().flatten().collect())
    }

    pub(super) async fn record_at(&self, at: Option<&CommitSha>) -> Result<Option<SourceRecord>, Failure> {
        let Some(at) = at else { return Ok(None) };
        read_file(&*self.repository, at, &self.place.file).await.map_err(repository_failure)
    }

    /// A binary search in ever more commits, so that the age of the branch does not matter.
    async fn last_status_without(&self, log: &dyn GitLog, tip: &CommitSha) -> Result<Option<CommitSha>, Failure> {
        for limit in [64, 4096, usize::MAX] {
            let statuses = log.commits(None, tip, limit)?;
            let mut unknown = 0..statuses.len();
            while !unknown.is_empty() {
                let middle = unknown.start.midpoint(unknown.end);
                let record = self.record_at(Some(&statuses[middle])).await?;
                let newest = record.and_then(|record| record.refused.map(|it| it.commit).or(record.commit));
                unknown = if self.later.has(newest.as_ref()) { middle + 1..unknown.end } else { unknown.start..middle };
            }
            if unknown.start < statuses.len() || statuses.len() < limit {
                return Ok(statuses.get(unknown.start).cloned());
            }
        }
        Ok(None)
    }
}

/// After `git pull`, the branch is the second parent of a merge. The clone has fetched it, and it
/// has the commit that Serin has seen `before`. If neither tells, the commits of both count.
fn parent_on_branch(log: &dyn GitLog, commit: &CommitSha, before: Option<&SourceRecord>) -> Option<CommitSha> {
    let parents = log.parents(commit);
    let [first, second, ..] = &parents[..] else { return parents.first().cloned() };
    let only = |is_on_branch: &dyn Fn(&CommitSha) -> bool| match Vec::from_iter(
        parents.iter().filter(|it| is_on_branch(it)),
    )[..]
    {
        [only] => Some(only.clone()),
        _ => None,
    };
    let tips =
        before.and_then(|record| record.branch.as_ref()).map(|branch| log.earlier_tips(branch)).unwrap_or_default();
    let seen = before.and_then(|record| record.commit.as_ref());
    only(&|parent| tips.contains(parent))
        .or_else(|| only(&|parent| seen.is_some_and(|seen| log.contains(parent, seen))))
        .or_else(|| log.merge_base(first, second))
        .or_else(|| Some(first.clone()))
}
