//! What the awaited commits change in one source of a cluster, and the result of each change.

use std::collections::{BTreeMap, BTreeSet};

use super::awaited::{AwaitedCommits, GitLog};
use super::changes::ManifestReader;
use super::other_files::{AwaitedSync, FileReach, SyncProgress};
use super::revert_paths::AwaitedChange;
use crate::cli::common::connect::repository_failure;
use crate::cli::exit::Failure;
use serin_base::ids::{AgentKey, BlobId, BranchName, CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_base::text::some_of;
use serin_controller::status_reader::read_file;
use serin_git::RepositoryError;
use serin_report::applied::SourceRecord;
use serin_report::commit_result::CommittedChange;
use serin_report::history::RolloutHistory;
use serin_report::status::AgentStatus;
use serin_report::status_branch::status_path;
use serin_report::wait::ChangeResult;

/// Where a cluster publishes the record of a source.
pub struct RecordPlace {
    pub status_branch: BranchName,
    pub file: TreePath,
    /// What follows the name of an object, if there are several clusters.
    pub suffix: String,
}

/// A source of one cluster that applies the commit.
pub struct AwaitedSource {
    pub(super) place: RecordPlace,
    pub(super) awaited: AwaitedCommits,
    pub(super) manifests: ManifestReader,
    /// The agents at the commit, and those that it deletes.
    agents: Vec<AgentKey>,
    /// Those of them that follow a workload of another tool.
    followed: BTreeSet<AgentKey>,
    /// The one that the user has named.
    named: Option<AgentKey>,
    pub(super) changes: Vec<(CommittedChange, ChangeResult)>,
    /// The agents whose `revertPaths` have changed.
    pub(super) deployed: BTreeMap<ObjectKey, AwaitedChange>,
    /// The agents whose tools may deploy other changed files.
    pub(super) syncs: Vec<AwaitedSync>,
    /// Whether the awaited commit is the one in the last status that was read.
    pub(super) is_latest: bool,
    /// The files that the commit has made unreadable, and why.
    broken: Vec<(String, ChangeResult)>,
    /// The last commit of the status branch that was read.
    pub(super) read: Option<CommitSha>,
    /// The histories that were read. `None`: the rollout belongs to an earlier commit.
    pub(super) histories: BTreeMap<BlobId, Option<RolloutHistory>>,
}

impl AwaitedSource {
    pub async fn new(place: RecordPlace, record: &SourceRecord, awaited: &AwaitedCommits) -> Result<Self, Failure> {
        let mut manifests = ManifestReader::new(awaited.repository.clone(), record);
        let (changes, broken) =
            manifests.changes(awaited.base.as_ref(), &awaited.commit).await.map_err(repository_failure)?;
        let mut agents = manifests.agents(&awaited.commit).await.map_err(repository_failure)?;
        agents.extend(changes.iter().filter_map(|change| change.key.as_agent()));
        Ok(Self {
            place,
            awaited: awaited.clone(),
            manifests,
            agents,
            followed: BTreeSet::new(),
            named: None,
            changes: changes.into_iter().map(|change| (change, unseen())).collect(),
            broken: broken.iter().map(|it| (it.file.to_string(), ChangeResult::not_applied(&it.to_string()))).collect(),
            deployed: BTreeMap::new(),
            syncs: Vec::new(),
            read: None,
            is_latest: false,
            histories: BTreeMap::new(),
        })
    }

    /// The files of its manifests, and the `revertPaths` of its agents.
    pub(super) async fn claimed_paths(&mut self) -> Result<Vec<TreePath>, Failure> {
        let commit = &self.awaited.commit;
        let followed = self.manifests.followed_agents(commit).await.map_err(repository_failure)?;
        let own = self.manifests.own_paths(commit, &followed).await.map_err(repository_failure)?;
        Ok(own.into_iter().chain(followed.into_values().flatten()).collect())
    }

    /// Adds the changes that other tools deploy. Other sources claim the paths `elsewhere`.
    pub async fn add_followed(&mut self, log: &dyn GitLog, elsewhere: &[TreePath]) -> Result<(), Failure> {
        let AwaitedCommits { base: Some(base), commit, .. } = self.awaited.clone() else { return Ok(()) };
        let followed = self.manifests.followed_agents(&commit).await.map_err(repository_failure)?;
        let mut own = self.manifests.own_paths(&commit, &followed).await.map_err(repository_failure)?;
        own.extend(self.manifests.own_paths(&base, &followed).await.map_err(repository_failure)?);
        let is_in = |paths: &[TreePath], file: &TreePath| paths.iter().any(|path| path.overlaps(file));
        let reach_of = |file: &TreePath| match FileReach::of(file) {
            _ if is_in(&own, file) => FileReach::Never,
            reach if followed.values().any(|paths| is_in(paths, file)) => reach.min(FileReach::Unlikely),
            _ if is_in(elsewhere, file) => FileReach::Never,
            reach => reach,
        };
        let mut reach_since = BTreeMap::new();
        for (agent, paths) in &followed {
            let key = ObjectKey::agent(agent);
            // A new agent starts with whatever is deployed.
            if self.changes.iter().any(|(change, _)| change.key == key && change.before.is_none()) {
                continue;
            }
            let last = self.manifests.last_change(paths, &base, &commit).await.map_err(repository_failure)?;
            // A tool that has deployed the last change of `revertPaths` has all files up to it.
            let since = last.clone().unwrap_or_else(|| base.clone());
            if !reach_since.contains_key(&since) {
                reach_since.insert(since.clone(), log.changed_files(&since, &commit)?.iter().map(reach_of).max());
            }
            let reach = reach_since[&since].filter(|reach| *reach > FileReach::Never);
            self.syncs.extend(reach.map(|reach| AwaitedSync::new(agent.clone(), reach)));
            if let Some(last) = last {
                self.add_unchanged(key.clone()).await?;
                self.deployed.insert(key, AwaitedChange::new(last));
            }
        }
        self.followed = followed.into_keys().collect();
        Ok(())
    }

    /// Also waits for an agent whose manifest is as before.
    async fn add_unchanged(&mut self, key: ObjectKey) -> Result<(), Failure> {
        if self.changes.iter().all(|(change, _)| change.key != key) {
            let after = self.manifests.manifest(&self.awaited.commit, &key).await.map_err(repository_failure)?;
            self.changes.push((CommittedChange { key, before: after.clone(), after }, unseen()));
        }
        Ok(())
    }

    pub(super) fn agents(&self) -> Vec<AgentKey> {
        self.agents.clone()
    }

    /// Warnings about the changed objects that Serin skips.
    pub(super) async fn skipped(&mut self) -> Result<Vec<String>, Failure> {
        let AwaitedCommits { base, commit, .. } = &self.awaited;
        let skipped = self.manifests.skipped_changes(base.as_ref().unwrap_or(commit), commit).await;
        Ok(skipped.map_err(repository_failure)?.into_iter().map(|change| change + &self.place.suffix).collect())
    }

    /// Keeps the changes in a namespace. With an agent, keeps it and the objects that it may use.
    pub async fn select(&mut self, namespace: Option<&str>, agent: Option<&AgentKey>) -> Result<(), Failure> {
        let namespace = agent.map(|agent| agent.namespace.as_str()).or(namespace);
        let is_meant = |key: &ObjectKey| {
            namespace.is_none_or(|namespace| key.namespace == namespace)
                && key.as_agent().zip(agent).is_none_or(|(it, agent)| it == *agent)
        };
        self.changes.retain(|(change, _)| is_meant(&change.key));
        self.syncs.retain(|sync| is_meant(&ObjectKey::agent(&sync.agent)));
        self.named = agent.filter(|agent| self.agents.contains(agent)).cloned();
        if let Some(agent) = &self.named
            && !self.changes.is_empty()
        {
            // A new Provider replaces its pods.
            self.add_unchanged(ObjectKey::agent(agent)).await?;
        }
        Ok(())
    }

    /// Reads the new commits of the status branch. Returns each change with its name.
    pub async fn results(&mut self, log: &dyn GitLog) -> Result<Vec<(String, ChangeResult)>, Failure> {
        let tip = log.fetched_tip(&self.place.status_branch)?;
        self.replay(log, &tip).await?;
        let name = |key: &ObjectKey| key.as_agent().map_or_else(|| key.to_string(), |agent| agent.to_string());
        let mut results =
            Vec::from_iter(self.changes.iter().map(|(change, result)| (name(&change.key), result.clone())));
        results.extend(self.broken.clone());
        self.add_syncs(&mut results);
        if !results.iter().any(|(_, result)| result.is_open_or_failed()) {
            self.add_refusals(&tip, &mut results).await.map_err(repository_failure)?;
        }
        Ok(results.into_iter().map(|(name, result)| (name + &self.place.suffix, result)).collect())
    }

    /// Whether a tool has deployed the commit without a change of its agent.
    pub(crate) fn has_unchanged(&self) -> bool {
        self.syncs.iter().any(|sync| matches!(sync.state, SyncProgress::Unchanged))
    }

    /// Whether the status may be about to show that a pipeline has deployed the commit.
    pub(super) fn awaits_annotation(&self) -> bool {
        let is_unknown = |sync: &&AwaitedSync| matches!(sync.state, SyncProgress::Unknown);
        self.syncs.iter().filter(is_unknown).any(|sync| sync.may_be_named && sync.reach == FileReach::Possible)
    }

    /// The agents of which it is unknown whether the commit changes them.
    pub fn unknown_agents(&self) -> impl Iterator<Item = &AgentKey> {
        let is_unknown = |sync: &&AwaitedSync| {
            matches!(sync.state, SyncProgress::Unknown) && (sync.reach == FileReach::Possible || sync.before.is_some())
        };
        self.syncs.iter().filter(is_unknown).map(|sync| &sync.agent)
    }

    fn add_syncs(&self, results: &mut Vec<(String, ChangeResult)>) {
        let mut behind = BTreeSet::new();
        for sync in &self.syncs {
            match &sync.state {
                SyncProgress::Behind(tool) => drop(behind.insert(if tool.is_empty() { "your tool" } else { tool })),
                SyncProgress::Failed(why) => set_result(results, &sync.agent, ChangeResult::not_applied(why)),
                SyncProgress::Released { result, .. } => set_result(results, &sync.agent, result.clone()),
                SyncProgress::Unchanged | SyncProgress::Unknown => {}
            }
        }
        if !behind.is_empty() {
            let text = format!("waiting for {} to deploy the commit", some_of(behind));
            let result = if self.read.is_some() { ChangeResult::Pending(text) } else { unseen() };
            results.push(("files outside of revertPaths".to_owned(), result));
        }
    }

    /// A pipeline can depend on the manifest of a followed agent, whichever commit has set it.
    async fn add_refusals(
        &mut self,
        tip: &CommitSha,
        results: &mut Vec<(String, ChangeResult)>,
    ) -> Result<(), RepositoryError> {
        let Some(record) = self.record_at(tip).await? else { return Ok(()) };
        for agent in &self.followed {
            let may_change = |sync: &AwaitedSync| {
                sync.agent == *agent && sync.reach == FileReach::Possible && matches!(sync.state, SyncProgress::Unknown)
            };
            let is_meant = self.named.as_ref() == Some(agent)
                || self.syncs.iter().any(may_change)
                || results.iter().any(|(name, _)| *name == agent.to_string());
            if !is_meant {
                continue;
            }
            let status: Option<AgentStatus> = read_file(self.manifests.repository(), tip, &status_path(agent)).await?;
            if let Some(refusal) = ChangeResult::of_refusal(&record, agent, status.as_ref()) {
                // An earlier commit of the same push may have ended it.
                let is_current = self.awaited.is_in(record.commit.as_ref()).await || record.refused.is_some();
                set_result(results, agent, if is_current { refusal } else { unseen() });
            }
        }
        Ok(())
    }
}

/// Gives an `agent` a `result`, unless it has one that fails or holds the wait.
fn set_result(results: &mut Vec<(String, ChangeResult)>, agent: &AgentKey, result: ChangeResult) {
    match results.iter_mut().find(|(name, _)| *name == agent.to_string()) {
        Some((_, known)) if known.is_failure() || known.is_open_or_failed() && !result.is_failure() => {}
        Some((_, known)) => *known = result,
        None => results.push((agent.to_string(), result)),
    }
}

pub(super) fn unseen() -> ChangeResult {
    ChangeResult::Pending("waiting for Serin to apply the commit".to_owned())
}
