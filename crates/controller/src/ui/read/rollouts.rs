//! Reads the rollouts of one agent: from its status, from the status branch and from their commits.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use crate::ui::page::{AgentDetails, AgentOverview, AgentPast, ListQuery, ListedAgent};
use crate::ui::read::branch::{BranchFiles, GIT_PATIENCE};
use crate::ui::read::prompts::EditedConfigMap;
use crate::ui::read::prompts::VersionCommits;
use crate::ui::read::recent::{LastRead, Recent};
use crate::ui::read::{PageReader, manifests, prompts};
use serin_base::chain::Chain;
use serin_base::ids::{AgentKey, RolloutId, SourceName, TreePath};
use serin_base::object::Object;
use serin_git::RepositoryError;
use serin_report::RolloutStart;
use serin_report::change::VersionChange;
use serin_report::history::RolloutHistory;
use serin_report::status_branch::history_path;
use serin_revert::render::blocking;

/// How many rollouts the `decisions` of an agent come from.
const LAST_ROLLOUTS: usize = 5;

const ROLLOUTS_PER_PAGE: usize = 20;

/// How long a computed change is cached. The shorter times apply if an object is missing, because
/// it may still arrive, most likely at the start of a rollout.
const RETRY_CHANGE: Duration = Duration::from_secs(15);
const RETRY_NEW_CHANGE: Duration = Duration::from_secs(1);
const KEEP_CHANGE: Duration = Duration::from_secs(600);

const NO_BRANCH: &str = "Earlier rollouts are on the status branch, which this page does not read. \
                         To read it, give `serin ui` the flag `--repo`, or let Serin write that branch.";

/// The status branch of an agent: its place in the list, and its files.
type FoundBranch = (usize, Arc<BranchFiles>);

/// The result of a search for the status branch of an agent.
#[derive(Default)]
struct BranchSearch {
    found: Option<FoundBranch>,
    /// Why a branch has never been read.
    unread: Option<String>,
    notes: Vec<String>,
}

impl PageReader {
    /// An agent with the rollout `id`. Without one, with its current or last rollout.
    pub(in crate::ui) async fn details(
        self: &Arc<Self>,
        overview: &AgentOverview,
        agent: &AgentKey,
        id: Option<&RolloutId>,
    ) -> AgentDetails {
        let listed = overview.get(agent);
        let BranchSearch { found, unread, notes } = self.branch_of(agent, listed).await;
        let mut details = AgentDetails { view: listed.map(|it| it.view.clone()), notes, unread, ..Default::default() };
        let id = id.or_else(|| listed?.latest_rollout());
        let mut on_branch = None;
        if found.is_none() {
            on_branch = self.sources.histories(agent).into_iter().find(|history| Some(&history.rollout) == id);
        }
        if let Some(found @ (index, files)) = &found {
            on_branch = self.histories(found, id.map(|id| history_path(agent, id)), &mut details.notes).await.pop();
            if let Some(view) = &mut details.view {
                self.branches[*index].status(files, agent).await.iter().for_each(|it| view.add_branch_status(it));
                let last = files.history_paths(agent).into_iter().take(LAST_ROLLOUTS);
                view.add_histories(&self.histories(found, last, &mut Vec::new()).await);
            }
        }
        details.rollout = id.and_then(|id| listed.and_then(|it| it.rollout(id, on_branch.clone()))).or(on_branch);
        // Without a listed agent, its namespace may not be watched.
        if let (Some(cluster), Some(rollout), Some(_)) = (&self.cluster, &mut details.rollout, listed) {
            match cluster.transcripts(agent).await {
                Ok(transcripts) => transcripts.complete(&rollout.rollout, &mut rollout.metrics),
                Err(why) => details.notes.push(why),
            }
        }
        let branch = found.as_ref().map(|(index, _)| &self.branches[*index]);
        let of_source = || overview.links.get(&listed?.source()?).cloned();
        details.links = branch.and_then(|branch| branch.links.clone()).or_else(of_source);
        details.branch = listed.and_then(|it| overview.branches.get(&it.source()?).cloned());
        let (source, mut records) = (listed.and_then(|it| it.source()), found.iter().flat_map(|it| &it.1.records));
        details.is_in_chart = records.any(|(name, record)| Some(name) == source.as_ref() && record.helm.is_some());
        if let Some(branch) = branch {
            let commits = details.named_commits();
            let read = tokio::time::timeout(GIT_PATIENCE, join_all(commits.iter().map(|it| branch.commit(it)))).await;
            details.commits = read.into_iter().flatten().flatten().collect();
            details.view.iter_mut().for_each(|view| view.add_commits(&details.commits));
        }
        if let Some((rollout, start)) = details.rollout.as_ref().and_then(|it| Some((it, it.start.clone()?))) {
            let LastRead { value, problem } = self.change(rollout, start, listed.cloned(), found).await;
            details
                .notes
                .extend(problem.filter(|_| value.is_none()).map(|why| format!("Cannot read the change: {why}")));
            details.change = value;
        }
        details
    }

    /// One page of the rollouts of an agent.
    ///
    /// # Errors
    /// If the agent has neither a status nor a history. The error has the reason if a status branch
    /// could not be read.
    pub(in crate::ui) async fn past(
        &self,
        overview: &AgentOverview,
        agent: &AgentKey,
        query: &ListQuery,
    ) -> Result<AgentPast, Option<String>> {
        let listed = overview.get(agent);
        let BranchSearch { found, unread, mut notes } = self.branch_of(agent, listed).await;
        let mut paths = found.as_ref().map(|(_, files)| files.history_paths(agent)).unwrap_or_default();
        let in_memory = if found.is_none() { self.sources.histories(agent) } else { Vec::new() };
        paths.extend(in_memory.iter().rev().map(|history| history_path(agent, &history.rollout)));
        // The branch is some seconds behind.
        let latest = listed.and_then(|listed| Some((listed, listed.latest_rollout()?)));
        let unwritten = latest.map(|(_, id)| history_path(agent, id)).filter(|path| !paths.contains(path));
        paths.splice(..0, unwritten);
        if listed.is_none() && paths.is_empty() {
            return Err(unread);
        }
        let (paths, paging) = query.page_of(paths, ROLLOUTS_PER_PAGE);
        let mut rollouts = Vec::new();
        for path in paths {
            let on_branch = match &found {
                Some(found) => self.histories(found, [path.clone()], &mut notes).await.pop(),
                None => in_memory.iter().find(|history| history_path(agent, &history.rollout) == path).cloned(),
            };
            rollouts.extend(match latest.filter(|(_, id)| history_path(agent, id) == path) {
                Some((listed, id)) => listed.rollout(id, on_branch),
                None => on_branch,
            });
        }
        let releases =
            listed.filter(|_| paging.is_first()).map(|it| it.view.status.release_views()).unwrap_or_default();
        Ok(AgentPast { health: listed.map(|listed| listed.view.health), rollouts, releases, paging, notes })
    }

    /// The status branch of the agent's source. For a deleted agent, the first with its history.
    async fn branch_of(&self, agent: &AgentKey, listed: Option<&Arc<ListedAgent>>) -> BranchSearch {
        let mut search = BranchSearch::default();
        search.notes.extend(self.branches.is_empty().then(|| NO_BRANCH.to_owned()));
        let source = listed.and_then(|listed| listed.source());
        let own = self.branches.iter().position(|it| source.as_ref().is_some_and(|name| it.sources.contains(name)));
        let searched = own.map_or(0..self.branches.len(), |own| own..own + 1);
        let mut found = Vec::new();
        for (index, read) in searched.clone().zip(join_all(self.branches[searched].iter().map(|it| it.files())).await) {
            search.notes.extend(read.problem.iter().map(|why| format!("The history may be old: {why}")));
            match read.value {
                Some(files) => found.push((index, files)),
                None => search.unread = read.problem,
            }
        }
        let is_only = found.len() == 1;
        search.found = found.into_iter().find(|(_, files)| is_only || !files.history_paths(agent).is_empty());
        search
    }

    async fn histories(
        &self,
        (index, files): &FoundBranch,
        paths: impl IntoIterator<Item = TreePath>,
        notes: &mut Vec<String>,
    ) -> Vec<RolloutHistory> {
        let mut histories = Vec::new();
        for path in paths {
            let read = self.branches[*index].history(files, &path).await;
            histories.extend(read.and_then(|read| read.map_err(|why| notes.push(why)).ok()));
        }
        histories
    }

    /// What a rollout changes.
    async fn change(
        self: &Arc<Self>,
        rollout: &RolloutHistory,
        start: RolloutStart,
        listed: Option<Arc<ListedAgent>>,
        found: Option<FoundBranch>,
    ) -> LastRead<VersionChange> {
        let key = (rollout.agent.clone(), rollout.rollout.clone());
        let recent = self.changes.add(key, Arc::new(Recent::new(GIT_PATIENCE)));
        let is_complete = recent.last().is_some_and(|change| change.missing.is_empty() && !change.texts.is_empty());
        let max_age = match rollout.outcome {
            None if !is_complete
                && self.clock.now().duration_since(rollout.started_at).unsigned_abs() < RETRY_CHANGE =>
            {
                RETRY_NEW_CHANGE
            }
            _ if is_complete => KEEP_CHANGE,
            _ => RETRY_CHANGE,
        };
        let (reader, rollout) = (Arc::clone(self), rollout.clone());
        let read = async move {
            let _searching = reader.searching.lock().await;
            let mut change = reader.compare_prompts(&rollout, &start, listed.as_deref(), found.as_ref()).await;
            let others = reader.compare(&rollout, start, listed.as_deref(), found).await?;
            change.texts.extend(others.texts);
            change.missing.extend(others.missing);
            Ok(change)
        };
        recent.get(max_age, read).await
    }

    /// Compares the prompts in the ConfigMaps of a Deployment.
    async fn compare_prompts(
        &self,
        rollout: &RolloutHistory,
        start: &RolloutStart,
        listed: Option<&ListedAgent>,
        found: Option<&FoundBranch>,
    ) -> VersionChange {
        let edited: Arc<[_]> = EditedConfigMap::all_of(start, &rollout.agent.namespace).into();
        // The variables of a followed Deployment are in git too.
        if (!edited.is_empty() || start.is_edit && start.candidate["promptPackRef"].is_null())
            && let Some((index, files)) = found
            && let Some(commits) = VersionCommits::of(rollout, listed.map(|listed| &listed.view.status))
        {
            let repository = &self.branches[*index].repository;
            for (_, source) in &files.records {
                // Another source can follow another branch, and an error must not hide the image.
                if let Ok(Some(change)) = prompts::read(repository, source, &commits, &rollout.agent, &edited).await {
                    return change;
                }
            }
        }
        let missing = edited.iter().map(|config_map| match found {
            Some(_) => format!("Edit of ConfigMap {} in git", config_map.name()),
            None => format!("Status branch for the edit of ConfigMap {}", config_map.name()),
        });
        VersionChange { missing: missing.collect(), ..VersionChange::default() }
    }

    /// Compares the versions of a rollout. For a rollout in progress, the objects in the cluster
    /// count. For one that has ended, the objects in its commit come first, because a Provider may
    /// have been edited since.
    async fn compare(
        &self,
        rollout: &RolloutHistory,
        start: RolloutStart,
        listed: Option<&ListedAgent>,
        found: Option<FoundBranch>,
    ) -> Result<VersionChange, String> {
        let namespace = &rollout.agent.namespace;
        // The namespace of a deleted agent may not be watched.
        let mut live = match self.cluster.as_ref().zip(listed) {
            Some((cluster, it)) => cluster.references(&start, &it.view.status.agent.namespace).await,
            None => Ok(Vec::new()),
        }
        .map_err(|error| Chain(&error).to_string())?;
        let mut objects = if rollout.outcome.is_none() { std::mem::take(&mut live) } else { Vec::new() };
        // The diff of long texts would hold up a thread of the daemon.
        let change_in = |objects: Vec<Arc<Object>>| {
            let (start, namespace) = (start.clone(), namespace.clone());
            blocking(move || VersionChange::new(&start, &namespace, &objects))
        };
        let mut failure = None;
        if let (Some((index, files)), Some(commit)) = (&found, &rollout.config_commit) {
            let own: Option<SourceName> = listed.and_then(ListedAgent::source);
            let (first, others): (Vec<_>, Vec<_>) = files.records.iter().partition(|(it, _)| Some(it) == own.as_ref());
            for (_, source) in first.into_iter().chain(others) {
                let change = change_in(objects.clone()).await;
                if change.missing.is_empty() {
                    return Ok(change);
                }
                match manifests::references(&self.branches[*index].repository, source, commit, &start, namespace).await
                {
                    Ok(more) => objects.extend(more),
                    // Another source can follow another branch.
                    Err(RepositoryError::NotFound { .. }) => {}
                    Err(error) => failure = Some(Chain(&error).to_string()),
                }
            }
        }
        let change = change_in([objects, live].concat()).await;
        failure.filter(|_| !change.missing.is_empty()).map_or(Ok(change), Err)
    }
}
