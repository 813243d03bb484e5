//! Writes the status branches.
//!
//! After a restart, the histories of rollouts and the commits of decisions are read back from the
//! branch. They decide nothing. Only agents without a state take one over from the branch:
//! `agent/remembered_state.rs`.

mod of_agent;
mod other_clusters;
mod sources;
mod tools;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::leader::Leading;
use crate::reconcile::memory::agent_cache::StatusData;
use crate::reconcile::memory::branches::{ComparedFiles, StatusPass};
use crate::reconcile::memory::cached_status::CachedStatus;
use crate::reconcile::sources::Source;
use crate::reconcile::sources::status_files::{read_files, read_status};
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::event;
use serin_api::duration::after;
use serin_base::commit::message::with_prefix;
use serin_base::ids::{AgentKey, BranchName, CommitSha, SourceName, TreePath};
use serin_base::object::{Kind, ObjectKey};
use serin_git::{NewCommit, Publication, PublishOutcome};
use serin_manifest::ChartSettings;
use serin_report::applied::SourceRecord;
use serin_report::status::AgentStatus;
use serin_report::status_branch::{
    CLUSTER, DASHBOARD, Overview, SOURCES, StatusFile as _, commit_message, is_status_path, limit_histories,
    render_cluster, render_files, render_source, source_path,
};

/// How often one pass tries again after somebody else has pushed first.
const MAX_CONFLICTS: usize = 5;

/// The status branch that a pass writes.
pub(super) struct StatusTarget<'a> {
    /// The source that writes it.
    pub(super) writer: &'a Source,
    branch: &'a BranchName,
    /// The sources whose agents it shows.
    pub(super) sources: BTreeSet<SourceName>,
    pub(super) pass: StatusPass,
}

impl Controller {
    /// Writes the statuses of the agents of a source to its status branch, if they have changed.
    pub(super) async fn publish_status(&self, leading: &Leading, source: &Source) -> Result<NextTasks, PassError> {
        let Some((branch, interval)) = &source.options.status else { return Ok(NextTasks::default()) };
        let writer = self.status.branches.writer_of(&source.options.name);
        if *writer != source.options.name {
            return Ok(NextTasks { now: vec![Task::Status(writer.clone())], later: Vec::new() });
        }
        let sources = self.status.branches.written_by(writer);
        let target = StatusTarget { writer: source, branch, sources, pass: self.status.branches.begin(writer) };
        let mut times = Vec::new();
        for source in target.sources.iter().filter_map(|name| self.sources.get(name)) {
            times.extend(self.poll_tools(source).await);
        }
        times.extend(self.write_if_due(leading, &target, *interval).await?);
        let later = times.into_iter().min().map(|due| (Task::Status(writer.clone()), due));
        Ok(NextTasks { now: Vec::new(), later: Vec::from_iter(later) })
    }

    /// Returns when to try again.
    async fn write_if_due(
        &self,
        leading: &Leading,
        target: &StatusTarget<'_>,
        interval: SignedDuration,
    ) -> Result<Option<Timestamp>, PassError> {
        let now = self.clock.now();
        if let Some(due) = self.status.branches.too_early(&target.pass, interval, now) {
            return Ok(Some(due));
        }
        if !self.status.branches.knows_all_agents(&target.pass) && self.has_seen_all_agents(&target.sources).await? {
            self.status.branches.found_all_agents(&target.pass);
        }
        let are_confirmed = || self.status.cache.are_statuses_confirmed(&target.sources);
        if let Some(due) = self.status.branches.wait_for_agents(&target.pass, are_confirmed, self.clock.now()) {
            return Ok(Some(due));
        }
        if let Err(error) = self.write_status_branch(leading, target).await {
            self.status.branches.failed(&target.pass);
            return Err(error);
        }
        self.status.branches.succeeded(&target.pass, now);
        self.find_rivals(target).await?;
        // If a rollout was found since the branch was read, its history is completed next time.
        let is_complete = self.status.cache.partial_history_paths(&target.sources).is_empty();
        Ok((!is_complete).then(|| after(now, interval)))
    }

    /// Whether all agents had a pass since the start. Those in git may not exist in the cluster
    /// yet.
    async fn has_seen_all_agents(&self, sources: &BTreeSet<SourceName>) -> Result<bool, PassError> {
        let mut agents = self.keys(&Kind::AGENT_RUNTIME).await?;
        for source in sources.iter().filter_map(|source| self.sources.get(source)) {
            let Some(loaded) = source.loaded() else { return Ok(false) };
            let in_git = loaded.desired.objects.keys().filter(|key| key.kind == Kind::AGENT_RUNTIME);
            let is_failing =
                |key: &ObjectKey| key.as_agent().and_then(|it| self.failures.of(&Task::Agent(it))).is_some();
            agents.extend(in_git.filter(|key| source.unapplied.refusal(key).is_none() && !is_failing(key)).cloned());
        }
        let agents = agents.iter().filter_map(ObjectKey::as_agent);
        for agent in self.status.cache.without_status(agents) {
            let live = self.get(&ObjectKey::agent(&agent)).await?;
            if live.is_none_or(|live| !self.sources.is_foreign(&live)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The agents of a source that do not exist because their manifests are not applied, and why.
    pub(super) fn never_applied(&self, source: &SourceName) -> Vec<(AgentKey, String)> {
        let Some(source) = self.sources.get(source) else { return Vec::new() };
        let Some(loaded) = source.loaded() else { return Vec::new() };
        let unapplied = source.unapplied_manifests(&loaded);
        let mut agents: BTreeSet<AgentKey> = unapplied.iter().filter_map(ObjectKey::as_agent).collect();
        for (task, _) in self.failures.shown() {
            if let Task::Agent(agent) = task
                && loaded.has_manifest(&agent)
            {
                agents.insert(agent);
            }
        }
        let agents = self.status.cache.without_status(agents.into_iter()).into_iter();
        let why = |agent: &AgentKey| {
            let failure = || self.failures.of(&Task::Agent(agent.clone()));
            source.why_unapplied(&loaded, &ObjectKey::agent(agent)).or_else(failure)
        };
        agents.filter_map(|agent| why(&agent).map(|why| (agent, why))).collect()
    }

    /// The agents whose manifests could not be applied before, and are valid now. The next pass
    /// over each agent creates it.
    fn corrected(&self, target: &StatusTarget<'_>) -> Vec<AgentKey> {
        let is_in_git = |agent: &AgentKey| {
            let loaded = target.sources.iter().filter_map(|source| self.sources.get(source)?.loaded());
            loaded.into_iter().any(|loaded| loaded.has_manifest(agent))
        };
        let missing = self.status.branches.missing(&target.pass);
        self.status.cache.without_status(missing.into_iter().filter(is_in_git))
    }

    async fn write_status_branch(&self, leading: &Leading, target: &StatusTarget<'_>) -> Result<(), PassError> {
        let StatusTarget { writer, branch, sources, pass } = target;
        let repository = &writer.repository;
        let identity = self.identity().await?;
        for _ in 0..MAX_CONFLICTS {
            let tip = repository.fetch_branch(branch).await?;
            self.status.branches.fetched(pass, tip.as_ref());
            if let Some(tip) = &tip {
                self.check_writer(target, tip).await?;
            }
            self.read_status_branch(target, tip.as_ref()).await?;
            // Read the records before the statuses, so that no status is older than the commit that
            // its record names.
            let render_record = |name| {
                let mut record = self.status.applied.record(name)?;
                record.tools = self.status.tools.records(name);
                record.helm = record.helm.map(ChartSettings::without_values);
                Some(render_source(name, &record))
            };
            let records = Vec::from_iter(sources.iter().filter_map(render_record));
            let invalid: Vec<_> = sources.iter().flat_map(|source| self.never_applied(source)).collect();
            let corrected = self.corrected(target).into_iter().map(|agent| (agent, None));
            let mut missing: BTreeMap<AgentKey, Option<String>> = corrected.collect();
            // Before all agents had a pass, those that exist would seem to be missing.
            if self.status.branches.knows_all_agents(pass) {
                missing.extend(invalid.iter().cloned().map(|(agent, why)| (agent, Some(why))));
            }
            self.status.branches.set_missing(pass, missing.keys());
            let Some(extent) = self.status.branches.begin_commit(pass) else { return Ok(()) };
            let StatusData { mut overview, mut statuses, histories } = match extent {
                ComparedFiles::Everything { .. } => self.status.cache.take_all(sources),
                ComparedFiles::Changes { .. } => self.status.cache.take_changed(sources),
            };
            let mut unreadable = BTreeSet::new();
            for (agent, why) in missing {
                // A new cluster still needs the state when the manifest is applied.
                let known = match &tip {
                    Some(tip) => read_status(writer, tip, &agent).await,
                    None => Ok(None),
                };
                // The agent is stopped until a person repairs its file.
                if let Err(PassError::StatusFile { path, .. }) = known {
                    unreadable.insert(path);
                    continue;
                }
                let known = known?;
                let status = match why {
                    Some(why) => {
                        let state = known.and_then(|status| status.state);
                        Some(AgentStatus { state, ..AgentStatus::not_applied(agent, why) })
                    }
                    None => known,
                };
                statuses.extend(status.as_ref().map(CachedStatus::new));
            }
            overview.invalid = invalid;
            let all = sources.iter().filter_map(|source| self.sources.get(source));
            overview.problems = all.flat_map(|source| self.problems_for_branch(source)).collect();
            if tip.is_none() && overview == Overview::default() && histories.is_empty() {
                // A source without agents needs no branch.
                return Ok(());
            }
            let unpacked = statuses.iter().map(|status| status.unpack());
            let mut files = render_files(&self.options.cluster_name, &overview, unpacked, &histories);
            files.extend([render_cluster(&self.cluster_record(target, identity))]);
            files.extend(records);
            let mut edits = self.status.branches.edits(pass, &extent, &files);
            edits.retain(|path, _| !unreadable.contains(path));
            edits.extend(self.status.branches.other_records(pass, sources).into_iter().map(|path| (path, None)));
            if let (Some(limit), Some(tip), false) = (self.options.history_limit, &tip, edits.is_empty()) {
                let on_branch = repository.snapshot(tip, &TreePath::new("")).await?;
                limit_histories(&mut edits, on_branch.files.keys(), limit);
            }
            if edits.is_empty() {
                return Ok(());
            }
            let count = edits.len();
            let gone = edits.iter().filter(|(_, contents)| contents.is_none());
            let gone: Vec<TreePath> = gone.map(|(path, _)| path.clone()).collect();
            let message = commit_message(&agents_of(&edits), &self.options.cluster_name);
            let commit = NewCommit {
                message: with_prefix(writer.options.commit_prefix.as_deref(), &message),
                author: writer.options.author.clone(),
                at: self.clock.now(),
                edits,
            };
            let publication = Publication { branch: (*branch).clone(), expected_tip: tip, commits: vec![commit] };
            leading.check()?;
            match repository.publish(&publication).await? {
                PublishOutcome::Published(commits) => {
                    let tip = commits.last();
                    if let Some(commit) = tip {
                        let repo = repository.address();
                        event::status_branch::pushed(&repo, branch, commit, count);
                    }
                    let agents: Vec<AgentKey> = statuses.iter().map(|status| status.agent.clone()).collect();
                    self.status.branches.committed(pass, tip, &agents, &files, &gone);
                    return Ok(());
                }
                PublishOutcome::RemoteMoved { .. } => {}
                PublishOutcome::Refused { why } => {
                    return Err(PassError::Refused { branch: (*branch).clone(), why });
                }
            }
        }
        Err(PassError::Refused {
            branch: (*branch).clone(),
            why: format!("the branch has moved {MAX_CONFLICTS} times in a row"),
        })
    }

    /// Reads the branch if somebody else has written its tip, or if a history has to be completed.
    async fn read_status_branch(&self, target: &StatusTarget<'_>, tip: Option<&CommitSha>) -> Result<(), PassError> {
        let StatusTarget { writer, sources, pass, .. } = target;
        let partial = self.status.cache.partial_history_paths(sources);
        let Some(tip) = tip else {
            self.status.branches.read(pass, None, &BTreeMap::new());
            self.status.cache.restore_histories(sources, &BTreeMap::new(), &partial);
            return Ok(());
        };
        let is_known = self.status.branches.is_at(pass, tip);
        if is_known && partial.is_empty() {
            return Ok(());
        }
        let snapshot = writer.repository.snapshot(tip, &TreePath::new("")).await?;
        if is_known {
            let files = read_files(writer, &snapshot, |path| partial.contains(path)).await?;
            self.status.cache.restore_histories(sources, &files, &partial);
            return Ok(());
        }
        let histories = self.status.cache.history_paths(sources);
        let is_wanted = |path: &TreePath| {
            is_status_path(path)
                || path.as_str().starts_with(SOURCES)
                || [CLUSTER, DASHBOARD].contains(&path.as_str())
                || histories.contains(path)
        };
        let files = read_files(writer, &snapshot, is_wanted).await?;
        self.status.cache.restore_histories(sources, &files, &histories);
        for source in sources {
            if let Some(Ok(record)) = files.get(&source_path(source)).map(|file| SourceRecord::read(file)) {
                self.status.tools.restore(source, record.tools);
            }
        }
        let knows_all_agents = self.status.branches.knows_all_agents(pass);
        // Parse outside the cache's lock, which each pass needs. One file at a time saves memory.
        let statuses = files.iter().filter(|(path, _)| is_status_path(path));
        for published in statuses.filter_map(|(_, file)| AgentStatus::read(file).ok()) {
            self.status.cache.restore_status(sources, &published);
            if knows_all_agents {
                self.status.cache.end_deleted(&writer.options.name, published, self.clock.now());
            }
        }
        self.status.branches.read(pass, Some(tip), &files);
        Ok(())
    }
}

/// The agents whose files are in `edits`.
fn agents_of(edits: &BTreeMap<TreePath, Option<Vec<u8>>>) -> Vec<AgentKey> {
    let mut agents: Vec<AgentKey> = edits
        .keys()
        .filter_map(|path| {
            let mut parts = path.as_str().split('/');
            let (namespace, name) = (parts.next()?, parts.next()?);
            parts.next().map(|_| AgentKey::new(namespace, name))
        })
        .collect();
    agents.dedup();
    agents
}
