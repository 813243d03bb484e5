//! Reads the commits of a status branch in their order, from the first one that knows the awaited
//! commit. The first result of a change that is not pending counts.

use std::collections::BTreeMap;

use super::changes::ManifestReader;
use crate::cli::common::clone::UserClone;
use crate::cli::common::connect::repository_failure;
use crate::cli::exit::Failure;
use crate::cli::output::print_note;
use crate::git::RepositoryError;
use crate::ids::{AgentKey, BlobId, BranchName, CommitSha, TreePath};
use crate::object::ObjectKey;
use crate::report::applied::SourceRecord;
use crate::report::commit_result::{ChangeResult, CommitDelivery, CommittedChange, LaterState, result_of_deployment};
use crate::report::history::RolloutHistory;
use crate::report::status::AgentStatus;
use crate::status_branch::{agent_directory, status_path};
use crate::status_reader::{read_blob, read_file};

/// A source of one cluster that applies the commit.
pub(super) struct AwaitedSource {
    status_branch: BranchName,
    /// The file with its record.
    file: TreePath,
    /// What follows the name of an object, if there are several clusters.
    suffix: String,
    commit: CommitSha,
    /// The commit before the awaited changes.
    base: Option<CommitSha>,
    manifests: ManifestReader,
    /// The agents at the commit, and those that it deletes.
    agents: Vec<AgentKey>,
    changes: Vec<(CommittedChange, ChangeResult)>,
    /// The agents that another tool has to deploy, each with the last commit to its files.
    deployed: BTreeMap<ObjectKey, CommitSha>,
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
    /// `None`: its branch does not have the commit.
    pub(super) async fn new(
        clone: &UserClone,
        (status_branch, file, suffix): (BranchName, TreePath, String),
        record: &SourceRecord,
        (base, commit): (Option<&CommitSha>, &CommitSha),
    ) -> Result<Option<Self>, Failure> {
        let tips = record.branch.iter().map(|branch| clone.tracking(branch.as_str()));
        let mut tips = tips.chain(record.commit.iter().map(CommitSha::to_string));
        if !tips.any(|tip| clone.read(&["merge-base", "--is-ancestor", "--", commit.as_str(), &tip]).is_ok()) {
            return Ok(None);
        }
        let mut manifests = ManifestReader::new(clone.root(), record, commit).map_err(repository_failure)?;
        let (mut changes, broken) = manifests.changes(base, commit).await.map_err(repository_failure)?;
        let mut deployed =
            manifests.deployed_changes(base.unwrap_or(commit), commit).await.map_err(repository_failure)?;
        // A new agent starts with whatever is deployed.
        deployed.retain(|key, _| changes.iter().all(|change| change.key != *key || change.before.is_some()));
        for key in deployed.keys() {
            if changes.iter().all(|change| change.key != *key) {
                let after = manifests.manifest(commit, key).await.map_err(repository_failure)?;
                changes.push(CommittedChange { key: key.clone(), before: after.clone(), after });
            }
        }
        for change in manifests.skipped_changes(base.unwrap_or(commit), commit).await.map_err(repository_failure)? {
            print_note(&format!("warning: {change}{suffix}"));
        }
        let mut agents = manifests.agents(commit).await.map_err(repository_failure)?;
        agents.extend(changes.iter().filter_map(|change| change.key.as_agent()));
        let failed = |why: String| ChangeResult::not_applied(&why);
        Ok(Some(Self {
            status_branch,
            file,
            suffix,
            commit: commit.clone(),
            base: base.cloned(),
            manifests,
            agents,
            changes: changes.into_iter().map(|change| (change, unseen())).collect(),
            broken: broken.iter().map(|it| (it.file.to_string(), failed(it.to_string()))).collect(),
            deployed,
            read: None,
            is_latest: false,
            histories: BTreeMap::new(),
        }))
    }

    pub(super) fn agents(&self) -> Vec<AgentKey> {
        self.agents.clone()
    }

    /// Keeps the changes in a namespace. With an agent, keeps it and the objects that it may use.
    pub(super) async fn select(&mut self, namespace: Option<&str>, agent: Option<&AgentKey>) -> Result<(), Failure> {
        let namespace = agent.map(|agent| agent.namespace.as_str()).or(namespace);
        let is_meant = |key: &ObjectKey| {
            namespace.is_none_or(|namespace| key.namespace == namespace)
                && key.as_agent().zip(agent).is_none_or(|(it, agent)| it == *agent)
        };
        self.changes.retain(|(change, _)| is_meant(&change.key));
        let Some(key) = agent.filter(|agent| self.agents.contains(agent)).map(ObjectKey::agent) else { return Ok(()) };
        if !self.changes.is_empty() && self.changes.iter().all(|(change, _)| change.key != key) {
            // A new Provider replaces its pods.
            let after = self.manifests.manifest(&self.commit, &key).await.map_err(repository_failure)?;
            self.changes.push((CommittedChange { key, before: after.clone(), after }, unseen()));
        }
        Ok(())
    }

    /// Reads the new commits of the status branch. Returns each change with its name.
    pub(super) async fn results(&mut self, clone: &UserClone) -> Result<Vec<(String, ChangeResult)>, Failure> {
        let unread = self.unread(clone).await?;
        for at in &unread {
            // The last commit shows whether a tool has deployed a failed change again.
            let is_last = Some(at) == unread.last();
            if is_last || self.changes.iter().any(|(_, result)| self.may_change(result)) {
                self.read_commit(at).await.map_err(repository_failure)?;
                self.read = Some(at.clone());
            }
        }
        if let Some(last) = unread.last() {
            self.note_later_versions(last).await.map_err(repository_failure)?;
        }
        let name = |key: &ObjectKey| key.as_agent().map_or_else(|| key.to_string(), |agent| agent.to_string());
        let changes = self.changes.iter().map(|(change, result)| (name(&change.key), result.clone()));
        Ok(changes.chain(self.broken.clone()).map(|(name, result)| (name + &self.suffix, result)).collect())
    }

    /// Another tool can replace a promoted version without a commit.
    async fn note_later_versions(&mut self, at: &CommitSha) -> Result<(), RepositoryError> {
        let record = read_file::<SourceRecord>(self.manifests.repository(), at, &self.file).await?;
        let Some(record @ SourceRecord { commit: Some(applied), .. }) = &record else { return Ok(()) };
        for index in 0..self.changes.len() {
            let (change, ChangeResult::Live(text)) = &self.changes[index] else { continue };
            let key = change.key.clone();
            let result = ChangeResult::WasLive(format!("{text}; stable has another version now"));
            if self.deployed.contains_key(&key) && self.later_state(at, record, applied, &key).await?.has_moved_on() {
                self.changes[index].1 = result;
            }
        }
        Ok(())
    }

    /// New settings or permissions can end a refusal without another commit.
    fn may_change(&self, result: &ChangeResult) -> bool {
        match result {
            ChangeResult::NotApplied(_) => self.is_latest,
            other => matches!(other, ChangeResult::Pending(_) | ChangeResult::Kept(_)),
        }
    }

    /// The commits to read, oldest first.
    async fn unread(&self, clone: &UserClone) -> Result<Vec<CommitSha>, Failure> {
        let tip = clone.read(&["rev-parse", &clone.tracking(self.status_branch.as_str())])?;
        let list = |range: &str, path: &str| {
            let listed = clone.read(&["rev-list", "--first-parent", range, "--", path])?;
            Ok::<Vec<CommitSha>, Failure>(listed.lines().map(CommitSha::new).collect())
        };
        let mut first = None;
        if self.read.is_none() && !self.changes.is_empty() {
            for at in list(&tip, self.file.as_str())? {
                let record: Option<SourceRecord> =
                    read_file(self.manifests.repository(), &at, &self.file).await.map_err(repository_failure)?;
                let refused = record.as_ref().and_then(|record| Some(&record.refused.as_ref()?.commit));
                if !self.is_in(refused.or(record.as_ref().and_then(|record| record.commit.as_ref()))).await {
                    break;
                }
                first = Some(at);
            }
        }
        let Some(since) = self.read.as_ref().or(first.as_ref()) else { return Ok(Vec::new()) };
        let later = list(&format!("{since}..{tip}"), ".")?;
        Ok(first.into_iter().chain(later.into_iter().rev()).collect())
    }

    /// Whether a commit of the config branch is the awaited one, or a later one.
    async fn is_in(&self, later: Option<&CommitSha>) -> bool {
        let Some(later) = later else { return false };
        self.manifests.source.repository.contains(later, &self.commit).await.unwrap_or(false)
    }

    /// Whether a commit has brought one of the awaited changes, or is a later one.
    async fn is_after_base(&self, other: Option<&CommitSha>) -> bool {
        let (Some(base), Some(found)) = (&self.base, other) else { return self.is_in(other).await };
        let repository = &self.manifests.source.repository;
        let is_awaited = repository.contains(&self.commit, found).await == Ok(true)
            && repository.contains(base, found).await == Ok(false);
        is_awaited || self.is_in(other).await
    }

    async fn read_commit(&mut self, at: &CommitSha) -> Result<(), RepositoryError> {
        let Some(record) = read_file::<SourceRecord>(self.manifests.repository(), at, &self.file).await? else {
            return Ok(());
        };
        let applied = if self.is_in(record.commit.as_ref()).await { record.commit.as_ref() } else { None };
        self.is_latest = record.commit.as_ref() == Some(&self.commit);
        for index in 0..self.changes.len() {
            let (change, result) = &self.changes[index];
            let key = change.key.clone();
            let mut is_open = self.may_change(result);
            if !is_open
                && result.is_failure()
                && let Some(commit) = self.deployed.get(&key).cloned()
                && let Some(applied) = applied
            {
                let failure = result.clone();
                is_open = self.later_state(at, &record, applied, &key).await?.outdates(&failure, &commit);
            }
            if !is_open {
                continue;
            }
            self.changes[index].1 = match (applied, &record.refused) {
                (Some(applied), _) => {
                    let later = self.later_state(at, &record, applied, &key).await?;
                    self.deployed_result(&key, &later).await?.unwrap_or_else(|| self.changes[index].0.result(&later))
                }
                (None, Some(refused)) if self.is_in(Some(&refused.commit)).await => {
                    ChangeResult::Failed(refused.message.clone())
                }
                (None, _) => unseen(),
            };
        }
        Ok(())
    }

    async fn deployed_result(
        &mut self,
        key: &ObjectKey,
        later: &LaterState<'_>,
    ) -> Result<Option<ChangeResult>, RepositoryError> {
        let record = later.status.as_ref().and_then(|status| status.state.as_ref()?.followed.as_ref());
        let Some((commit, record)) = self.deployed.get(key).zip(record) else { return Ok(None) };
        let is_applied = match &record.changes.applied {
            Some(applied) => self.manifests.source.repository.contains(applied, commit).await?,
            None => false,
        };
        let is_deployed =
            is_applied || record.deployed_revert() == Some(commit) || self.is_after_base(record.commit()).await;
        let appeared_at = record.version.as_ref().and_then(|version| version.appeared_at.as_ref());
        // Serin 0.4.0 does not record `appeared_at`.
        let of_rollout =
            record.commit().or(appeared_at).map(|known| record.revision().or(appeared_at).unwrap_or(known));
        let delivery = if !is_deployed {
            CommitDelivery::Unconfirmed
        } else if self.is_after_base(of_rollout).await || self.is_after_base(record.commit()).await {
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
            && self.is_in(running).await
            && let Some((base, running)) = self.base.as_ref().zip(running)
            && self.manifests.is_replaced(key, base..&self.commit, running).await?
        {
            return Ok(Some(ChangeResult::Replaced));
        }
        Ok(result)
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
        for blob in self.manifests.source.repository.snapshot(at, &directory).await?.files.values() {
            if !self.histories.contains_key(blob) {
                let history: Option<RolloutHistory> = read_blob(self.manifests.repository(), blob).await?.ok();
                let is_later = self.is_after_base(history.as_ref().and_then(|it| it.config_commit.as_ref())).await;
                self.histories.insert(blob.clone(), history.filter(|_| is_later));
            }
            found.extend(self.histories[blob].clone());
        }
        found.sort_by_key(|history| history.started_at);
        Ok(found)
    }
}

fn unseen() -> ChangeResult {
    ChangeResult::Pending("waiting for Serin to apply the commit".to_owned())
}
