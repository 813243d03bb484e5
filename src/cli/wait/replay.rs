//! Reads the commits of a status branch in their order, from the first one that knows the awaited
//! commit. The first result of a change counts, unless the last status has a newer verdict on it.

use std::collections::{BTreeMap, BTreeSet};

use super::awaited::{AwaitedCommits, GitLog};
use super::changes::ManifestReader;
use super::other_files::{AwaitedSync, FileReach, SyncProgress};
use super::revert_paths::AwaitedChange;
use crate::cli::common::connect::repository_failure;
use crate::cli::exit::Failure;
use crate::git::RepositoryError;
use crate::ids::{AgentKey, BlobId, BranchName, CommitSha, TreePath};
use crate::object::ObjectKey;
use crate::report::applied::SourceRecord;
use crate::report::commit_result::{CommittedChange, LaterState};
use crate::report::history::RolloutHistory;
use crate::report::old::commit::{CommitDelivery, result_of_deployment};
use crate::report::status::AgentStatus;
use crate::report::wait::ChangeResult;
use crate::status_branch::{agent_directory, status_path};
use crate::status_reader::{read_blob, read_file};
use crate::text::some_of;

/// Where a cluster publishes the record of a source.
pub(crate) struct RecordPlace {
    pub(crate) status_branch: BranchName,
    pub(crate) file: TreePath,
    /// What follows the name of an object, if there are several clusters.
    pub(crate) suffix: String,
}

/// A source of one cluster that applies the commit.
pub(crate) struct AwaitedSource {
    place: RecordPlace,
    awaited: AwaitedCommits,
    manifests: ManifestReader,
    /// The agents at the commit, and those that it deletes.
    agents: Vec<AgentKey>,
    /// Those of them that follow a workload of another tool.
    followed: BTreeSet<AgentKey>,
    /// The one that the user has named.
    named: Option<AgentKey>,
    changes: Vec<(CommittedChange, ChangeResult)>,
    /// The agents whose `revertPaths` have changed.
    deployed: BTreeMap<ObjectKey, AwaitedChange>,
    /// The agents whose tools may deploy other changed files.
    syncs: Vec<AwaitedSync>,
    /// Whether the awaited commit is the one in the last status that was read.
    is_latest: bool,
    /// The files that the commit has made unreadable, and why.
    broken: Vec<(String, ChangeResult)>,
    /// The last commit of the status branch that was read.
    read: Option<CommitSha>,
    /// The histories that were read. `None`: the rollout belongs to an earlier commit.
    histories: BTreeMap<BlobId, Option<RolloutHistory>>,
}

impl AwaitedSource {
    pub(crate) async fn new(
        log: &dyn GitLog,
        place: RecordPlace,
        record: &SourceRecord,
        awaited: &AwaitedCommits,
    ) -> Result<Self, Failure> {
        let mut manifests = ManifestReader::new(awaited.repository.clone(), record);
        let (changes, broken) =
            manifests.changes(awaited.base.as_ref(), &awaited.commit).await.map_err(repository_failure)?;
        let mut agents = manifests.agents(&awaited.commit).await.map_err(repository_failure)?;
        agents.extend(changes.iter().filter_map(|change| change.key.as_agent()));
        let mut source = Self {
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
        };
        source.add_followed(log).await?;
        Ok(source)
    }

    /// Adds the changes that other tools deploy.
    async fn add_followed(&mut self, log: &dyn GitLog) -> Result<(), Failure> {
        let AwaitedCommits { base: Some(base), commit, .. } = self.awaited.clone() else { return Ok(()) };
        let followed = self.manifests.followed_agents(&commit).await.map_err(repository_failure)?;
        let mut own_files = self.manifests.own_files(&commit).await.map_err(repository_failure)?;
        own_files.extend(self.manifests.own_files(&base).await.map_err(repository_failure)?);
        let reach_of = |file: &TreePath| match FileReach::of(file) {
            _ if own_files.contains(file) => FileReach::Never,
            reach if followed.values().flatten().any(|path| path.overlaps(file)) => reach.min(FileReach::Unlikely),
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
    pub(crate) async fn select(&mut self, namespace: Option<&str>, agent: Option<&AgentKey>) -> Result<(), Failure> {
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
    pub(crate) async fn results(&mut self, log: &dyn GitLog) -> Result<Vec<(String, ChangeResult)>, Failure> {
        let tip = log.fetched_tip(&self.place.status_branch)?;
        let unread = self.unread(log, &tip).await?;
        for at in &unread {
            let is_open = self.changes.iter().any(|(_, result)| self.may_change(result))
                || self.syncs.iter().any(AwaitedSync::is_open);
            if is_open || Some(at) == unread.last() {
                self.read_commit(at, Some(at) == unread.last()).await.map_err(repository_failure)?;
                self.read = Some(at.clone());
            }
        }
        if self.read.is_none() {
            self.end_unreported_syncs(&tip).await.map_err(repository_failure)?;
        }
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

    /// The agents of which it is unknown whether the commit changes them.
    pub(crate) fn unknown_agents(&self) -> impl Iterator<Item = &AgentKey> {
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
            let is_meant =
                self.named.as_ref() == Some(agent) || results.iter().any(|(name, _)| *name == agent.to_string());
            if !is_meant {
                continue;
            }
            let status: Option<AgentStatus> = read_file(self.manifests.repository(), tip, &status_path(agent)).await?;
            if let Some(refusal) = ChangeResult::of_refusal(&record, agent, status.as_ref()) {
                set_result(results, agent, refusal);
            }
        }
        Ok(())
    }

    /// Serin need not have applied the commit to show that no tool will report it.
    async fn end_unreported_syncs(&mut self, tip: &CommitSha) -> Result<(), RepositoryError> {
        let record = self.record_at(tip).await?;
        for sync in &mut self.syncs {
            if record.as_ref().is_none_or(|record| !record.tools.contains_key(&sync.agent.to_string())) {
                sync.state = SyncProgress::Unknown;
            }
        }
        Ok(())
    }

    async fn record_at(&self, at: &CommitSha) -> Result<Option<SourceRecord>, RepositoryError> {
        read_file(self.manifests.repository(), at, &self.place.file).await
    }

    /// New settings or permissions can end a refusal without another commit.
    fn may_change(&self, result: &ChangeResult) -> bool {
        match result {
            ChangeResult::NotApplied(_) => self.is_latest,
            other => matches!(other, ChangeResult::Pending(_) | ChangeResult::Kept(_)),
        }
    }

    /// The commits to read, oldest first.
    async fn unread(&mut self, log: &dyn GitLog, tip: &CommitSha) -> Result<Vec<CommitSha>, Failure> {
        let mut first = None;
        if self.read.is_none() && !(self.changes.is_empty() && self.syncs.is_empty()) {
            for at in log.commits(None, tip, self.place.file.as_str())? {
                let Some(record) = self.record_at(&at).await.map_err(repository_failure)? else { break };
                let refused = record.refused.as_ref().map(|refused| &refused.commit);
                if !self.awaited.is_in(refused.or(record.commit.as_ref())).await {
                    self.syncs.iter_mut().for_each(|sync| sync.start_after(record.tools.get(&sync.agent.to_string())));
                    break;
                }
                first = Some(at);
            }
        }
        let Some(since) = self.read.as_ref().or(first.as_ref()) else { return Ok(Vec::new()) };
        let later = log.commits(Some(since), tip, "")?;
        Ok(first.into_iter().chain(later.into_iter().rev()).collect())
    }

    async fn read_commit(&mut self, at: &CommitSha, is_last: bool) -> Result<(), RepositoryError> {
        let Some(record) = self.record_at(at).await? else { return Ok(()) };
        let applied = if self.awaited.is_in(record.commit.as_ref()).await { record.commit.as_ref() } else { None };
        self.is_latest = record.commit.as_ref() == Some(&self.awaited.commit);
        let Some(applied) = applied else {
            return self.read_refusal(&record).await;
        };
        for index in 0..self.changes.len() {
            let (change, result) = self.changes[index].clone();
            let is_open = self.may_change(&result);
            let is_deployed = self.deployed.contains_key(&change.key);
            if !is_open && !(is_last && is_deployed) {
                continue;
            }
            let later = self.later_state(at, &record, applied, &change.key).await?;
            let release = later.status.as_ref().and_then(|status| status.details.release.as_ref());
            let with_verdict = release.filter(|release| release.verdict.is_some() && later.manifest.is_some());
            let found = match (self.deployed.get_mut(&change.key), with_verdict) {
                (Some(deployed), Some(release)) => deployed.result(&self.awaited, release, &later).await,
                (Some(_), None) => self.result_without_verdict(&change, &result, &later).await?,
                (None, _) => Some(change.result(&later)),
            };
            self.changes[index].1 = match found.unwrap_or(result) {
                ChangeResult::Live(text) if is_deployed && with_verdict.is_none() && later.has_moved_on() => {
                    ChangeResult::WasLive(format!("{text}; stable has another version now"))
                }
                result => result,
            };
        }
        for index in 0..self.syncs.len() {
            let sync = &self.syncs[index];
            if sync.is_open() || is_last && !matches!(sync.state, SyncProgress::Unchanged) {
                let status = read_file(self.manifests.repository(), at, &status_path(&sync.agent)).await?;
                let later =
                    LaterState { record: &record, manifest: None, is_hidden: false, status, rollouts: Vec::new() };
                self.syncs[index].read(&self.awaited, &later).await;
            }
        }
        Ok(())
    }

    /// Reads a `record` in which Serin has not applied the commit.
    async fn read_refusal(&mut self, record: &SourceRecord) -> Result<(), RepositoryError> {
        let result = match &record.refused {
            Some(refused) if self.awaited.is_in(Some(&refused.commit)).await => {
                // Serin polls no tool for a commit that it has not loaded.
                self.syncs.iter_mut().filter(|sync| sync.is_open()).for_each(|sync| sync.state = SyncProgress::Unknown);
                ChangeResult::Failed(refused.message.clone())
            }
            Some(_) | None => unseen(),
        };
        for index in 0..self.changes.len() {
            if self.may_change(&self.changes[index].1) {
                self.changes[index].1 = result.clone();
            }
        }
        Ok(())
    }

    /// Finds what [`result_of_deployment`] needs for a status of an earlier release of Serin.
    /// `None`: the result from `before` stays.
    async fn result_without_verdict(
        &mut self,
        change: &CommittedChange,
        before: &ChangeResult,
        later: &LaterState<'_>,
    ) -> Result<Option<ChangeResult>, RepositoryError> {
        let awaited = &self.awaited;
        let commit = &self.deployed[&change.key].commit;
        if !self.may_change(before) && !(before.is_failure() && later.outdates(before, commit)) {
            return Ok(None);
        }
        let Some(record) = later.status.as_ref().and_then(AgentStatus::deploy_record) else {
            return Ok(Some(change.result(later)));
        };
        let is_applied = match &record.changes.applied {
            Some(applied) => awaited.contains(applied, commit).await,
            None => false,
        };
        let has_made_version = awaited.is_after_base(record.commit()).await;
        let appeared_at = record.version.as_ref().and_then(|version| version.appeared_at.as_ref());
        // Serin 0.4.0 does not record `appeared_at`.
        let of_rollout =
            record.commit().or(appeared_at).map(|known| record.revision().or(appeared_at).unwrap_or(known));
        let delivery = if !is_applied && !has_made_version && record.deployed_revert() != Some(commit) {
            CommitDelivery::Unconfirmed
        } else if has_made_version || awaited.is_after_base(of_rollout).await {
            CommitDelivery::Deployed
        } else {
            CommitDelivery::Untested
        };
        let result = result_of_deployment(later, commit, delivery);
        // The tool can skip a commit.
        let running = match later.first_promotion() {
            Some(history) => history.config_commit.as_ref(),
            None => record.changes.applied.as_ref(),
        };
        if matches!(result, Some(ChangeResult::Live(_)))
            && awaited.is_in(running).await
            && let Some((base, running)) = awaited.base.as_ref().zip(running)
            && self.manifests.is_replaced(&change.key, base..&awaited.commit, running).await?
        {
            return Ok(Some(ChangeResult::Replaced));
        }
        Ok(Some(result.unwrap_or_else(|| change.result(later))))
    }

    async fn later_state<'a>(
        &mut self,
        at: &CommitSha,
        record: &'a SourceRecord,
        applied: &CommitSha,
        key: &ObjectKey,
    ) -> Result<LaterState<'a>, RepositoryError> {
        let (mut status, mut rollouts): (Option<AgentStatus>, _) = (None, Vec::new());
        if let Some(agent) = key.as_agent() {
            status = read_file(self.manifests.repository(), at, &status_path(&agent)).await?;
            for history in self.histories_at(at, &agent).await? {
                let Some(commit) = &history.config_commit else { continue };
                let manifest = self.manifests.manifest(commit, key).await?;
                rollouts.push((history, manifest));
            }
        }
        // A status can be ahead of the record.
        let changed_by =
            status.as_ref().and_then(|status| status.config_commit.clone()).unwrap_or_else(|| applied.clone());
        let is_ahead = self.manifests.source.repository.contains(&changed_by, applied).await?;
        let commit = if is_ahead { &changed_by } else { applied };
        let manifest = self.manifests.manifest(commit, key).await?;
        let is_hidden = self.manifests.revealed(commit, key).await?.is_some();
        Ok(LaterState { record, manifest, is_hidden, status, rollouts })
    }

    /// The rollouts of the awaited commit and of later ones, oldest first.
    async fn histories_at(&mut self, at: &CommitSha, agent: &AgentKey) -> Result<Vec<RolloutHistory>, RepositoryError> {
        let directory = TreePath::new(format!("{}history", agent_directory(agent)));
        let mut found = Vec::new();
        let snapshot = match self.awaited.repository.snapshot(at, &directory).await {
            Err(RepositoryError::NotFound { .. }) => return Ok(found),
            snapshot => snapshot?,
        };
        for blob in snapshot.files.values() {
            if !self.histories.contains_key(blob) {
                let history: Option<RolloutHistory> = read_blob(self.manifests.repository(), blob).await?.ok();
                let is_later =
                    self.awaited.is_after_base(history.as_ref().and_then(|it| it.config_commit.as_ref())).await;
                self.histories.insert(blob.clone(), history.filter(|_| is_later));
            }
            found.extend(self.histories[blob].clone());
        }
        found.sort_by_key(|history| history.started_at);
        Ok(found)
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

fn unseen() -> ChangeResult {
    ChangeResult::Pending("waiting for Serin to apply the commit".to_owned())
}
