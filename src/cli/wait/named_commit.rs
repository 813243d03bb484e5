//! What a clone knows about the commit in `serin wait --in-cluster --commit`.

use std::path::Path;

use super::git_log::GitLog;
use super::other_files::OtherFiles;
use crate::cli::common::clone::{CloneDepth, UserClone};
use crate::cli::common::connect::repository_failure;
use crate::cli::exit::{Failure, not_found, usage};
use serin_api::deploy_tool::ToolRevision;
use serin_api::names::RETRY_ANNOTATION;
use serin_api::workload::revert_paths;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_base::object::Object;
use serin_git::checkout::Checkout;
use serin_git::{Repository, SearchEnd};
use serin_manifest::decision::by_hand::ManualOutcome;
use serin_report::commit_lookup::{ChangedFiles, CommitLookup};
use serin_report::release_result::recent_commits;
use serin_revert::blame::InputSearch;

pub(super) struct NamedCommit {
    /// It can be abbreviated if no clone has the commit.
    pub(super) hash: CommitSha,
    pub(super) clone: Option<(UserClone, Checkout)>,
}

impl NamedCommit {
    pub(super) fn find(revision: &str, here: &Path) -> Result<Self, Failure> {
        if let Ok(clone) = UserClone::around(here, None)
            && let Some(hash) = clone.resolve(revision)
        {
            let checkout = super::checkout_at(&clone, &hash)?;
            return Ok(Self { hash, clone: Some((clone, checkout)) });
        }
        match ToolRevision::new(revision).hash() {
            Some(hash) if hash.len() == revision.len() => Ok(Self { hash: CommitSha::new(hash), clone: None }),
            _ => Err(not_found(format!("revision {revision:?} not found"))
                .hint("outside of a clone, pass the commit's hash")),
        }
    }

    /// See [`lookups`]. Without the history, the commit counts as a change of `revertPaths`.
    pub(super) async fn lookups(&self, agent: &Object) -> Result<Vec<CommitLookup>, Failure> {
        if revert_paths(agent).is_empty() {
            return Err(usage("the agent has no `follow.revertPaths`, so Serin does not know its commits")
                .hint("add them, or omit --commit once your tool has deployed the commit"));
        }
        if let Some((clone, checkout)) = &self.clone {
            let found = lookups(clone, checkout, agent, &self.hash, &self.manifest_files()).await?;
            if !found.is_empty() {
                return Ok(found);
            } else if !clone.is_shallow() {
                let hint = "run the command in a clone of the repository that has them";
                return Err(
                    not_found(format!("no commit up to {} changes `revertPaths`", self.hash.short())).hint(hint)
                );
            }
        }
        Ok(vec![CommitLookup::new(self.hash.clone(), self.hash.clone(), ChangedFiles::RevertPaths)])
    }

    /// The last commit of the `branch` that the clone has.
    pub(super) fn branch_tip(&self, branch: &BranchName) -> Option<CommitSha> {
        self.clone.as_ref()?.0.fetched_tip(branch)
    }

    /// The tool may have deployed the commit with a later one. A failure only leaves that unknown.
    pub(super) fn fetch(&self, branch: &BranchName) {
        if let Some((clone, _)) = &self.clone {
            clone.fetch_branches(&[branch.to_string()], CloneDepth::Tip).ok();
        }
    }

    /// Whether the cluster lacks the last `serin retry` of an `agent` after a `change`.
    pub(super) fn has_unapplied_retry(&self, change: &CommitSha, agent: &Object) -> bool {
        if recent_commits(agent).first().is_none_or(|newest| newest.commit != *change) {
            return false;
        }
        let of_agent = format!("--grep=^Rollout-Agent: {}$", agent.agent_key());
        let retried = format!("--grep=^Rollout-Outcome: {}$", ManualOutcome::Retried.as_str());
        let range = format!("{change}..{}", self.hash);
        let arguments = ["log", "-1", "--patch", "--no-color", "--format=", "--all-match", &of_agent, &retried, &range];
        let diff = self.clone.as_ref().and_then(|(clone, _)| clone.read(&arguments).ok()).unwrap_or_default();
        let added = diff.lines().find(|line| line.starts_with('+') && line.contains(RETRY_ANNOTATION));
        added.is_some_and(|added| agent.annotation(RETRY_ANNOTATION).is_none_or(|rollout| !added.contains(rollout)))
    }

    /// The files with Serin's manifests. The cluster does not say where its agents come from.
    fn manifest_files(&self) -> Vec<TreePath> {
        let pattern = "^kind: *[\"']?(AgentRuntime|RolloutAnalysis)";
        let arguments = ["grep", "-l", "-z", "-E", pattern, self.hash.as_str(), "--", "*.yaml", "*.yml"];
        let found = self.clone.as_ref().and_then(|(clone, _)| clone.read(&arguments).ok()).unwrap_or_default();
        found.split_terminator('\0').filter_map(|name| Some(TreePath::new(name.split_once(':')?.1))).collect()
    }

    /// Whether one of Serin's manifests has changed after an `earlier` commit, or else in this one.
    pub(super) fn changes_manifests(&self, earlier: Option<&CommitSha>) -> bool {
        let Some((clone, _)) = &self.clone else { return false };
        let earlier = earlier.map_or_else(|| clone.parents(&self.hash), |earlier| vec![earlier.clone()]);
        let earlier = earlier.iter().filter(|earlier| clone.contains(&self.hash, earlier));
        let changed = Vec::from_iter(earlier.flat_map(|it| clone.changed_files(it, &self.hash).unwrap_or_default()));
        !changed.is_empty() && self.manifest_files().iter().any(|file| changed.contains(file))
    }
}

/// The last commit up to this `commit` that the tool may deploy, and the last one that changes the
/// `revertPaths` of an `agent`. Empty if none does.
pub async fn lookups(
    log: &dyn GitLog,
    repository: &dyn Repository,
    agent: &Object,
    commit: &CommitSha,
    manifests: &[TreePath],
) -> Result<Vec<CommitLookup>, Failure> {
    let paths = revert_paths(agent);
    let search = async |end| repository.last_change_in(commit, &paths, end).await.map_err(repository_failure);
    let has_same_files = |known: &CommitSha| {
        let is_in_paths = |file: &TreePath| paths.iter().any(|path| path.overlaps(file));
        log.changed_files(known, commit).is_ok_and(|files| !files.iter().any(is_in_paths))
    };
    let mut change = search(SearchEnd::Recent).await?.map(|found| found.commit);
    // In a busy repository, the last change of a quiet app is far away.
    change = change.or_else(|| recent_commits(agent).into_iter().map(|it| it.commit).next().filter(has_same_files));
    if change.is_none() {
        change = search(SearchEnd::FirstCommit).await?.map(|found| found.commit);
    }
    let Some(change) = change else { return Ok(Vec::new()) };
    let others = OtherFiles::read(log, &change, commit, manifests)?;
    let mut found = Vec::new();
    if !others.is_empty() {
        let search = InputSearch::at(repository, commit).await.map_err(repository_failure)?;
        found.extend(others.lookup(&search.inputs(&paths, None).await.map_err(repository_failure)?, &[]));
    }
    found.push(CommitLookup::new(change, commit.clone(), ChangedFiles::RevertPaths));
    Ok(found)
}
