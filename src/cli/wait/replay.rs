//! Reads the commits of a status branch in their order, from the first one that knows the awaited
//! commit. The first result of a change counts, unless the last status has a newer verdict on it.

use std::collections::BTreeMap;

use super::git_log::GitLog;
use super::source::{AwaitedSource, unseen};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::status_branches::check_format;
use crate::cli::exit::Failure;
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_controller::status_reader::{MAX_FILE_BYTES, read_blob, read_file};
use serin_git::RepositoryError;
use serin_report::applied::SourceRecord;
use serin_report::commit_lookup::ChangedFiles;
use serin_report::commit_result::LaterState;
use serin_report::history::RolloutHistory;
use serin_report::status::AgentStatus;
use serin_report::status_branch::{agent_directory, status_path};
use serin_report::wait::ChangeResult;

impl AwaitedSource {
    /// Reads the new commits of the status branch, up to its `tip`.
    pub(super) async fn replay(&mut self, log: &dyn GitLog, tip: &CommitSha) -> Result<(), Failure> {
        if self.checked.replace(tip.clone()).as_ref() == Some(tip) {
            return Ok(());
        }
        self.check_formats(tip).await?;
        self.follow_config_branch(log, tip).await?;
        for change in &mut self.followed {
            let status: Option<AgentStatus> = read_file(&*self.awaited.repository, tip, &status_path(&change.agent))
                .await
                .map_err(repository_failure)?;
            let release = status.and_then(|status| status.details.release);
            change.is_open &= release.is_none_or(|release| release.find(change.lookup.commit.as_str()).is_none());
        }
        let unread =
            if self.is_open() { log.commits(self.awaited.read.as_ref(), tip, usize::MAX)? } else { vec![tip.clone()] };
        for at in unread.iter().rev() {
            if (at == tip || self.is_open())
                && let Some(record) = self.awaited.record_at(Some(at)).await?
            {
                self.read_commit(at, &record, tip).await.map_err(repository_failure)?;
            }
        }
        self.awaited.read = Some(tip.clone());
        Ok(())
    }

    fn is_open(&self) -> bool {
        self.changes.iter().any(|(_, result)| self.may_change(result)) || self.followed.iter().any(|it| it.is_open)
    }

    /// New settings or permissions can end a refusal without another commit.
    fn may_change(&self, result: &ChangeResult) -> bool {
        match result {
            ChangeResult::NotApplied(_) => self.is_latest,
            other => matches!(other, ChangeResult::Pending(_) | ChangeResult::Kept(_) | ChangeResult::Held(_)),
        }
    }

    /// Fails if a file that this wait needs has a newer format, as after an upgrade of the cluster.
    async fn check_formats(&self, tip: &CommitSha) -> Result<(), Failure> {
        let repository = &self.awaited.repository;
        let agents = self.changes.iter().filter_map(|(change, _)| change.key.as_agent());
        let agents = agents.chain(self.followed.iter().map(|change| change.agent.clone()));
        for path in agents.map(|agent| status_path(&agent)).chain([self.awaited.place.file.clone()]) {
            let blob = repository.blob_at(tip, &path).await.map_err(repository_failure)?;
            let files = repository.read(blob.as_slice(), MAX_FILE_BYTES).await.map_err(repository_failure)?;
            files
                .iter()
                .flatten()
                .try_for_each(|contents| check_format(&self.awaited.place.status_branch, contents))?;
        }
        Ok(())
    }

    /// Finds the new commits that contain the awaited ones.
    async fn follow_config_branch(&mut self, log: &dyn GitLog, tip: &CommitSha) -> Result<(), Failure> {
        let tips = self.awaited.config_tips(log, tip).await?;
        let mut found = BTreeMap::new();
        let of_lookups = self.followed.iter_mut().map(|change| (&change.lookup.commit, &mut change.lookup.later));
        for (commit, later) in of_lookups.chain([(&self.awaited.commit, &mut self.awaited.later)]) {
            if !found.contains_key(commit) {
                found.insert(commit, log.descendants(commit, &tips)?);
            }
            later.clone_from(&found[commit]);
        }
        Ok(())
    }

    async fn read_commit(
        &mut self,
        at: &CommitSha,
        record: &SourceRecord,
        tip: &CommitSha,
    ) -> Result<(), RepositoryError> {
        self.is_latest = record.commit.as_ref() == Some(&self.awaited.commit);
        let Some(applied) = record.commit.as_ref().filter(|commit| self.awaited.later.has(Some(commit))) else {
            self.read_unapplied(record);
            return Ok(());
        };
        for index in 0..self.changes.len() {
            if self.may_change(&self.changes[index].1) {
                let change = self.changes[index].0.clone();
                let later = self.later_state(at, record, applied, &change.key).await?;
                let conditions = later.status.as_ref().map_or(&[][..], |status| &status.conditions);
                self.changes[index].1 = change.result(&later).with_reconcile_failure(conditions);
            }
        }
        for change in self.followed.iter_mut().filter(|change| change.is_open || at == tip) {
            let blob = self.awaited.repository.blob_at(at, &status_path(&change.agent)).await?;
            let read = Some((blob.clone(), record.tools.get(&change.agent.to_string()).cloned()));
            if std::mem::replace(&mut change.read, read) == change.read && at != tip {
                continue;
            }
            let status = match &blob {
                Some(blob) => read_blob(&*self.awaited.repository, blob).await?.ok(),
                None => None,
            };
            change.read(record, status, &self.awaited.all);
            let is_pending = matches!(change.result, Some(ChangeResult::Pending(_)));
            if blob.is_none() && is_pending && !self.manifests.agents(applied).await?.contains(&change.agent) {
                change.result = Some(ChangeResult::Replaced);
            }
        }
        Ok(())
    }

    /// Reads a `record` in which Serin has not applied the commit.
    fn read_unapplied(&mut self, record: &SourceRecord) {
        let refused = record.refused.as_ref().filter(|refused| self.awaited.later.has(Some(&refused.commit)));
        let result = refused.map_or_else(unseen, |refused| ChangeResult::Failed(refused.message.clone()));
        for index in 0..self.changes.len() {
            if self.may_change(&self.changes[index].1) {
                self.changes[index].1 = result.clone();
            }
        }
        for change in &mut self.followed {
            change.note_tool(record);
            let is_unaffected = refused.is_some() && change.lookup.files == ChangedFiles::OfOtherApp;
            if matches!(change.result, Some(ChangeResult::Pending(_))) {
                change.result = (!is_unaffected).then(|| result.clone());
            }
        }
    }

    async fn later_state<'a>(
        &mut self,
        at: &CommitSha,
        record: &'a SourceRecord,
        applied: &CommitSha,
        key: &ObjectKey,
    ) -> Result<LaterState<'a>, RepositoryError> {
        let mut status: Option<AgentStatus> = None;
        let mut rollouts = Vec::new();
        if let Some(agent) = key.as_agent() {
            status = read_file(&*self.awaited.repository, at, &status_path(&agent)).await?;
            for (commit, history) in self.histories_at(at, &agent).await? {
                rollouts.push((history, self.manifests.manifest(&commit, key).await?));
            }
        }
        // A status can be ahead of the record.
        let changed_by = status.as_ref().and_then(|status| status.config_commit.as_ref());
        let commit = self.awaited.later.newer_of(applied, changed_by).clone();
        let manifest = self.manifests.manifest(&commit, key).await?;
        let is_hidden = self.manifests.revealed(&commit, key).await?.is_some();
        Ok(LaterState { record, manifest, is_hidden, status, rollouts })
    }

    /// The rollouts of the awaited commits and of later ones, oldest first, with their commits.
    async fn histories_at(
        &self,
        at: &CommitSha,
        agent: &AgentKey,
    ) -> Result<Vec<(CommitSha, RolloutHistory)>, RepositoryError> {
        let directory = TreePath::new(format!("{}history", agent_directory(agent)));
        let mut found = Vec::new();
        let snapshot = match self.awaited.repository.snapshot(at, &directory).await {
            Err(RepositoryError::NotFound { .. }) => return Ok(found),
            snapshot => snapshot?,
        };
        // The names of the files begin with the time.
        for blob in snapshot.files.values().rev() {
            let Ok(history) = read_blob::<RolloutHistory>(&*self.awaited.repository, blob).await? else { continue };
            let Some(commit) = history.config_commit.clone() else { continue };
            if !self.awaited.all.contains(&commit) && !self.awaited.later.has(Some(&commit)) {
                break;
            }
            found.push((commit, history));
        }
        found.sort_by_key(|(_, history)| history.started_at);
        Ok(found)
    }
}
