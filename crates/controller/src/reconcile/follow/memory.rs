//! What the passes over followed agents remember, to wait and to search less.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use super::history::RevertPaths;
use crate::reconcile::sources::{LoadedCommit, Source};
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_engine::follow::assess::UnrecordedChange;
use serin_git::RepositoryError;

/// How long a change must last. A tool applies a ConfigMap and its Deployment one after the other.
pub(super) const SETTLING_TIME: SignedDuration = SignedDuration::from_secs(3);

#[derive(Default)]
pub(crate) struct FollowMemory {
    /// The last unrecorded change of each agent, and when a pass first saw it.
    changes: Mutex<BTreeMap<AgentKey, (UnrecordedChange, Timestamp)>>,
    searches: Mutex<BTreeMap<AgentKey, PathSearch>>,
}

/// The last commit up to `tip` that has changed these `paths`.
#[derive(Clone)]
struct PathSearch {
    paths: Vec<TreePath>,
    tip: CommitSha,
    found: Option<CommitSha>,
}

impl FollowMemory {
    /// When a pass first saw this `change`. Forgets the agent's previous change.
    pub(super) fn first_seen(
        &self,
        agent: &AgentKey,
        change: Option<UnrecordedChange>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let mut changes = self.changes.lock();
        let before = changes.remove(agent);
        let change = change?;
        let since = before.filter(|(seen, _)| *seen == change).map_or(now, |(_, since)| since.min(now));
        changes.insert(agent.clone(), (change, since));
        Some(since)
    }

    /// The last commit that has changed the `paths` of an agent. Reads only the new commits.
    pub(super) async fn last_change(
        &self,
        agent: &AgentKey,
        paths: &RevertPaths<'_>,
    ) -> Result<Option<CommitSha>, RepositoryError> {
        let tip = paths.tip;
        let known = self.searches.lock().get(agent).filter(|search| search.paths == paths.paths).cloned();
        let (since, before) = match known {
            Some(known) if known.tip == *tip => return Ok(known.found),
            Some(known) if paths.is_in(Some(tip), &known.tip).await? => (Some(known.tip), known.found),
            Some(_) | None => (None, None),
        };
        let found = paths.last_change(tip, since.as_ref()).await?.map(|change| change.commit).or(before);
        self.searches
            .lock()
            .insert(agent.clone(), PathSearch { paths: paths.paths.clone(), tip: tip.clone(), found: found.clone() });
        Ok(found)
    }

    /// The agents whose `revertPaths` may have changed since their last pass.
    pub(crate) async fn changed_by(&self, source: &Source, loaded: &LoadedCommit) -> Vec<AgentKey> {
        self.skip_unrelated_commits(source, loaded).await;
        let searches = self.searches.lock().clone();
        let mut agents = Vec::new();
        for (agent, PathSearch { paths, found, .. }) in searches {
            let paths = RevertPaths::new(source, loaded, paths);
            if loaded.has_manifest(&agent) && self.last_change(&agent, &paths).await.ok() != Some(found) {
                agents.push(agent);
            }
        }
        agents
    }

    /// Moves each search to the `loaded` commit if its paths are unchanged. Most searches have the
    /// same tip, so one read of the new commits serves them all.
    async fn skip_unrelated_commits(&self, source: &Source, loaded: &LoadedCommit) {
        let mut agents_by_tip = BTreeMap::<CommitSha, Vec<AgentKey>>::new();
        for (agent, search) in self.searches.lock().iter() {
            if search.tip != loaded.commit && loaded.has_manifest(agent) {
                agents_by_tip.entry(search.tip.clone()).or_default().push(agent.clone());
            }
        }
        for (tip, agents) in agents_by_tip {
            let Some(changed) = source.repository.paths_changed_since(&loaded.commit, &tip).await else { continue };
            let is_changed = |path: &TreePath| changed.iter().any(|changed| changed.overlaps(path));
            let mut searches = self.searches.lock();
            for agent in agents {
                if let Some(search) = searches.get_mut(&agent)
                    && search.tip == tip
                    && !search.paths.iter().any(is_changed)
                {
                    search.tip = loaded.commit.clone();
                }
            }
        }
    }

    /// The agents whose `revertPaths` include a file.
    pub(crate) fn sharing(&self, file: &TreePath) -> Vec<AgentKey> {
        self.searches
            .lock()
            .iter()
            .filter(|(_, search)| search.paths.iter().any(|path| path.overlaps(file)))
            .map(|(agent, _)| agent.clone())
            .collect()
    }

    pub(crate) fn forget(&self, agent: &AgentKey) {
        self.changes.lock().remove(agent);
        self.searches.lock().remove(agent);
    }
}
