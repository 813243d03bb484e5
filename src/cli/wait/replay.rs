//! Reads the commits of a status branch in their order, from the first one that knows the awaited
//! commit. The first result of a change counts, unless the last status has a newer verdict on it.

use super::awaited::GitLog;
use super::other_files::{AwaitedSync, SyncProgress};
use super::source::{AwaitedSource, unseen};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::status_branches::check_format;
use crate::cli::exit::Failure;
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_controller::status_reader::{MAX_FILE_BYTES, read_blob, read_file};
use serin_git::RepositoryError;
use serin_report::applied::SourceRecord;
use serin_report::commit_result::LaterState;
use serin_report::history::RolloutHistory;
use serin_report::release_result::UNOBSERVED;
use serin_report::status::AgentStatus;
use serin_report::status_branch::{agent_directory, status_path};
use serin_report::wait::ChangeResult;

impl AwaitedSource {
    /// Reads the new commits of the status branch, up to its `tip`.
    pub(super) async fn replay(&mut self, log: &dyn GitLog, tip: &CommitSha) -> Result<(), Failure> {
        if self.read.as_ref() != Some(tip) {
            self.check_formats(tip).await?;
        }
        let unread = self.unread(log, tip).await?;
        for at in &unread {
            let is_open = self.changes.iter().any(|(_, result)| self.may_change(result))
                || self.syncs.iter().any(AwaitedSync::is_open);
            if is_open || Some(at) == unread.last() {
                self.read_commit(at, Some(at) == unread.last()).await.map_err(repository_failure)?;
                self.read = Some(at.clone());
            }
        }
        if self.read.is_none() {
            self.read_unreported_syncs(tip).await.map_err(repository_failure)?;
        }
        Ok(())
    }

    /// Fails if a file that this wait needs has a newer format, as after an upgrade of the cluster.
    async fn check_formats(&self, tip: &CommitSha) -> Result<(), Failure> {
        let repository = self.manifests.repository();
        let agents = self.changes.iter().filter_map(|(change, _)| change.key.as_agent());
        for path in agents.map(|agent| status_path(&agent)).chain([self.place.file.clone()]) {
            let blob = repository.blob_at(tip, &path).await.map_err(repository_failure)?;
            let files = repository.read(blob.as_slice(), MAX_FILE_BYTES).await.map_err(repository_failure)?;
            files.iter().flatten().try_for_each(|contents| check_format(&self.place.status_branch, contents))?;
        }
        Ok(())
    }

    /// Serin need not have applied the commit if no tool reports it.
    async fn read_unreported_syncs(&mut self, tip: &CommitSha) -> Result<(), RepositoryError> {
        let Some(record) = self.record_at(tip).await? else { return Ok(()) };
        for index in 0..self.syncs.len() {
            if !record.tools.contains_key(&self.syncs[index].agent.to_string()) {
                self.read_sync(index, tip, &record).await?;
            }
        }
        Ok(())
    }

    async fn read_sync(&mut self, index: usize, at: &CommitSha, record: &SourceRecord) -> Result<(), RepositoryError> {
        let sync = &mut self.syncs[index];
        let status = read_file(self.manifests.repository(), at, &status_path(&sync.agent)).await?;
        let later = LaterState { record, manifest: None, is_hidden: false, status, rollouts: Vec::new() };
        sync.read(&self.awaited, &later).await;
        Ok(())
    }

    pub(super) async fn record_at(&self, at: &CommitSha) -> Result<Option<SourceRecord>, RepositoryError> {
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
            let is_deployed = self.deployed.contains_key(&change.key);
            let is_open = self.may_change(&result);
            if !(is_open || is_last && is_deployed) {
                continue;
            }
            let later = self.later_state(at, &record, applied, &change.key).await?;
            let release = later.status.as_ref().and_then(|status| status.details.release.as_ref());
            let found = match (self.deployed.get_mut(&change.key), release.filter(|_| later.manifest.is_some())) {
                (Some(deployed), Some(release)) => deployed.result(&self.awaited, release, &later).await,
                (Some(_), None) if !is_open => None,
                (Some(_), None) => Some(without_release(&later).unwrap_or_else(|| change.result(&later))),
                (None, _) => Some(change.result(&later)),
            };
            let conditions = later.status.as_ref().map_or(&[][..], |status| &status.conditions);
            self.changes[index].1 = found.unwrap_or(result).with_reconcile_failure(conditions);
        }
        for index in 0..self.syncs.len() {
            let sync = &self.syncs[index];
            if sync.is_open() || is_last && !matches!(sync.state, SyncProgress::Unchanged) {
                self.read_sync(index, at, &record).await?;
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

/// The result for a followed agent whose status has no release, as while its Deployment is missing.
/// `None`: the agent is deleted, or has never had a version.
fn without_release(later: &LaterState<'_>) -> Option<ChangeResult> {
    let status = later.status.as_ref().filter(|_| later.manifest.is_some())?;
    status.deploy_record()?;
    let why = if status.message.is_empty() { UNOBSERVED } else { &status.message };
    Some(ChangeResult::Pending(why.to_owned()))
}
