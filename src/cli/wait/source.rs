//! What the awaited commits change in one source of a cluster, and the result of each change.

use std::collections::{BTreeMap, BTreeSet};

use super::awaited::AwaitedCommits;
use super::changes::ManifestReader;
use super::followed::FollowedChange;
use super::git_log::GitLog;
use super::other_files::OtherFiles;
use crate::cli::common::connect::repository_failure;
use crate::cli::exit::Failure;
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_controller::status_reader::read_file;
use serin_report::applied::SourceRecord;
use serin_report::commit_lookup::{ChangedFiles, CommitLookup};
use serin_report::commit_result::CommittedChange;
use serin_report::status::AgentStatus;
use serin_report::status_branch::status_path;
use serin_report::wait::ChangeResult;
use serin_revert::blame::InputSearch;

/// The files that the sources of all clusters claim.
#[derive(Default)]
pub struct ClaimedPaths {
    /// Only Serin reads them.
    own: Vec<TreePath>,
    revert_paths: Vec<TreePath>,
}

/// A source of one cluster that applies the commit.
pub struct AwaitedSource {
    pub(super) awaited: AwaitedCommits,
    pub(super) manifests: ManifestReader,
    /// The agents at the commit, and those that it deletes.
    pub(super) agents: Vec<AgentKey>,
    /// Those of them that follow a workload of another tool.
    revert_paths: BTreeMap<AgentKey, Vec<TreePath>>,
    /// The one that the user has named.
    named: Option<AgentKey>,
    /// The changes of Serin's manifests.
    pub(super) changes: Vec<(CommittedChange, ChangeResult)>,
    /// The changes that other tools may deploy.
    pub(super) followed: Vec<FollowedChange>,
    /// The files that the commit has made unreadable, and why.
    broken: Vec<(String, ChangeResult)>,
    /// Whether the awaited commit is the one in the last status that was read.
    pub(super) is_latest: bool,
    /// The tip of the status branch at the last replay.
    pub(super) checked: Option<CommitSha>,
}

impl AwaitedSource {
    /// Adds its paths to the `claimed` ones.
    pub async fn new(
        awaited: AwaitedCommits,
        record: &SourceRecord,
        claimed: &mut ClaimedPaths,
    ) -> Result<Self, Failure> {
        let mut manifests = ManifestReader::new(awaited.repository.clone(), record);
        let commit = &awaited.commit;
        let (changes, broken) = manifests.changes(awaited.base.as_ref(), commit).await.map_err(repository_failure)?;
        let mut agents = manifests.agents(commit).await.map_err(repository_failure)?;
        agents.extend(changes.iter().filter_map(|change| change.key.as_agent()));
        let revert_paths = manifests.followed_agents(commit).await.map_err(repository_failure)?;
        claimed.revert_paths.extend(revert_paths.values().flatten().cloned());
        for at in awaited.base.iter().chain([commit]) {
            claimed.own.extend(manifests.own_paths(at, &revert_paths).await.map_err(repository_failure)?);
        }
        Ok(Self {
            awaited,
            manifests,
            agents,
            revert_paths,
            named: None,
            changes: changes.into_iter().map(|change| (change, unseen())).collect(),
            followed: Vec::new(),
            broken: broken.iter().map(|it| (it.file.to_string(), ChangeResult::not_applied(&it.to_string()))).collect(),
            is_latest: false,
            checked: None,
        })
    }

    /// Keeps the changes in a namespace. With an agent, keeps it and the objects that it may use.
    pub async fn select(&mut self, namespace: Option<&str>, agent: Option<&AgentKey>) -> Result<(), Failure> {
        let namespace = agent.map(|agent| agent.namespace.as_str()).or(namespace);
        let is_meant = |key: &ObjectKey| {
            namespace.is_none_or(|namespace| key.namespace == namespace)
                && key.as_agent().zip(agent).is_none_or(|(it, agent)| it == *agent)
        };
        self.changes.retain(|(change, _)| is_meant(&change.key));
        self.revert_paths.retain(|agent, _| is_meant(&ObjectKey::agent(agent)));
        self.named = agent.filter(|agent| self.agents.contains(agent)).cloned();
        // A new Provider replaces the pods of an agent whose manifest is as before.
        if let Some(key) = self.named.as_ref().map(ObjectKey::agent)
            && !self.changes.is_empty()
            && self.changes.iter().all(|(change, _)| change.key != key)
        {
            let after = self.manifests.manifest(&self.awaited.commit, &key).await.map_err(repository_failure)?;
            self.changes.push((CommittedChange { key, before: after.clone(), after }, unseen()));
        }
        Ok(())
    }

    /// Adds the changes that other tools deploy.
    pub async fn add_followed(&mut self, log: &dyn GitLog, claimed: &ClaimedPaths) -> Result<(), Failure> {
        let AwaitedCommits { base: Some(base), commit, repository, .. } = &self.awaited else { return Ok(()) };
        let mut others_since = BTreeMap::new();
        let mut search = None;
        for (agent, paths) in &self.revert_paths {
            let key = ObjectKey::agent(agent);
            // A new agent starts with whatever is deployed.
            if self.changes.iter().any(|(change, _)| change.key == key && change.before.is_none()) {
                continue;
            }
            let mut lookups = Vec::new();
            let last = self.manifests.last_change(paths, base, commit).await.map_err(repository_failure)?;
            if let Some(last) = &last {
                // The verdict on the release also covers the agent's manifest.
                self.changes.retain(|(change, _)| change.key != key);
                lookups.push(CommitLookup::new(last.clone(), commit.clone(), ChangedFiles::RevertPaths));
            }
            // A tool that has deployed the last change of `revertPaths` has all files up to it.
            let since = last.unwrap_or_else(|| base.clone());
            if !others_since.contains_key(&since) {
                others_since.insert(since.clone(), OtherFiles::read(log, &since, commit, &claimed.own)?);
            }
            if !others_since[&since].is_empty() {
                let search = match &search {
                    Some(search) => search,
                    None => search.insert(InputSearch::at(&**repository, commit).await.map_err(repository_failure)?),
                };
                let inputs = search.inputs(paths, None).await.map_err(repository_failure)?;
                lookups.extend(others_since[&since].lookup(&inputs, &claimed.revert_paths));
            }
            let manifest = self.manifests.manifest(commit, &key).await.map_err(repository_failure)?;
            self.followed
                .extend(lookups.into_iter().map(|it| FollowedChange::new(agent.clone(), manifest.clone(), it)));
        }
        if let Some(before) = self.awaited.record_at(self.awaited.read.as_ref()).await? {
            self.followed.iter_mut().for_each(|change| change.note_tool(&before));
        }
        Ok(())
    }

    /// Warnings about the changed objects that Serin skips.
    pub(super) async fn skipped(&mut self) -> Result<Vec<String>, Failure> {
        let AwaitedCommits { base, commit, place, .. } = &self.awaited;
        let skipped = self.manifests.skipped_changes(base.as_ref().unwrap_or(commit), commit).await;
        Ok(skipped.map_err(repository_failure)?.into_iter().map(|change| change + &place.suffix).collect())
    }

    /// Reads the new commits of the status branch. Returns each change with its name.
    pub async fn results(&mut self, log: &dyn GitLog) -> Result<Vec<(String, ChangeResult)>, Failure> {
        let tip = self.awaited.status_tip(log)?;
        self.replay(log, &tip).await?;
        let name = |key: &ObjectKey| key.as_agent().map_or_else(|| key.to_string(), |agent| agent.to_string());
        let mut results =
            Vec::from_iter(self.changes.iter().map(|(change, result)| (name(&change.key), result.clone())));
        results.extend(self.broken.clone());
        for change in &self.followed {
            match &change.result {
                // In a large repository, this would be a line for each agent.
                Some(ChangeResult::Pending(text)) if change.lookup.files == ChangedFiles::OfOtherApp => {
                    set_result(&mut results, "files of other apps", ChangeResult::Pending(text.clone()));
                }
                Some(result) => set_result(&mut results, &change.agent.to_string(), result.clone()),
                None => {}
            }
        }
        if !results.iter().any(|(_, result)| result.is_open_or_failed()) {
            self.add_refusals(&tip, &mut results).await?;
        }
        Ok(results.into_iter().map(|(name, result)| (name + &self.awaited.place.suffix, result)).collect())
    }

    /// Whether a tool has deployed the commit without a change of its agent.
    pub(super) fn has_unchanged(&self) -> bool {
        self.followed.iter().any(|change| change.lookup.is_unchanged())
    }

    /// A pipeline can depend on the manifest of a followed agent, whichever commit has set it.
    async fn add_refusals(&self, tip: &CommitSha, results: &mut Vec<(String, ChangeResult)>) -> Result<(), Failure> {
        let Some(record) = self.awaited.record_at(Some(tip)).await? else { return Ok(()) };
        let named = BTreeSet::from_iter(
            results.iter().map(|(name, _)| name.clone()).chain(self.named.iter().map(ToString::to_string)),
        );
        for agent in self.revert_paths.keys().filter(|agent| named.contains(&agent.to_string())) {
            let status: Option<AgentStatus> =
                read_file(&*self.awaited.repository, tip, &status_path(agent)).await.map_err(repository_failure)?;
            if let Some(refusal) = ChangeResult::of_refusal(&record, agent, status.as_ref()) {
                // An earlier commit of the same push may have ended it.
                let is_current = self.awaited.later.has(record.commit.as_ref()) || record.refused.is_some();
                set_result(results, &agent.to_string(), if is_current { refusal } else { unseen() });
            }
        }
        Ok(())
    }
}

/// Gives a `name` a `result`, unless it has one that matters more.
fn set_result(results: &mut Vec<(String, ChangeResult)>, name: &str, result: ChangeResult) {
    match results.iter_mut().find(|(known, _)| known == name) {
        Some((_, known)) if result.weight() > known.weight() => *known = result,
        Some(_) => {}
        None => results.push((name.to_owned(), result)),
    }
}

pub(super) fn unseen() -> ChangeResult {
    ChangeResult::Pending("waiting for Serin to apply the commit".to_owned())
}
