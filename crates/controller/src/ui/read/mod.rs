//! Reads what the pages show. All open pages share each read.

mod branch;
mod cluster;
mod manifests;
mod prompts;
mod recent;
mod rollouts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::ClusterAgents;
use recent::{LastRead, Recent, Remembered};

use crate::ui::page::{AgentOverview, ListedAgent, PageFrame, RepositoryLinks};
use serin_base::chain::Chain;
use serin_base::ids::{AgentKey, RolloutId};
use serin_cluster::ClusterReader;
use serin_io::clock::Clock;
use serin_report::change::VersionChange;
use serin_report::history::RolloutHistory;
use serin_report::view::AgentView;
use serin_report::{SourceStatus, missing_agents, problem_of};

pub use branch::HistoryBranch;

/// How often the agents are read while a page is open.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// How long a page waits for them. The first read of 10 000 agents takes some seconds.
const PATIENCE: Duration = Duration::from_secs(20);

/// What is known about Serin and its sources.
#[derive(Clone, Debug, Default)]
pub struct SourcesReport {
    pub sources: Vec<SourceStatus>,
    pub warnings: Vec<String>,
    /// Why the agents may be old.
    pub outdated: Option<String>,
    /// Whether the API server has left the last request unanswered. A watch does not show that.
    pub is_unanswered: bool,
}

/// Tells the state of the sources.
#[async_trait]
pub trait SourcesReader: Send + Sync {
    async fn report(&self) -> SourcesReport;

    /// The last rollouts of an agent that this process has run, oldest first.
    fn histories(&self, _agent: &AgentKey) -> Vec<RolloutHistory> {
        Vec::new()
    }
}

/// A report that a task keeps up to date.
#[async_trait]
impl SourcesReader for parking_lot::Mutex<SourcesReport> {
    async fn report(&self) -> SourcesReport {
        self.lock().clone()
    }
}

/// Everything that the pages read.
pub struct PageReader {
    /// What the header calls the cluster.
    place: String,
    /// `None`: the agents are those on the first status branch.
    cluster: Option<ClusterAgents>,
    branches: Vec<HistoryBranch>,
    sources: Arc<dyn SourcesReader>,
    clock: Arc<dyn Clock>,
    overview: Recent<AgentOverview>,
    changes: Remembered<(AgentKey, RolloutId), Arc<Recent<VersionChange>>>,
    /// One search of a commit at a time, because each reads all its manifests.
    searching: tokio::sync::Mutex<()>,
}

impl PageReader {
    /// `cluster` must watch all kinds that the pages read. Otherwise each read is a request.
    pub fn new(
        place: String,
        cluster: Option<Arc<dyn ClusterReader>>,
        branches: Vec<HistoryBranch>,
        sources: Arc<dyn SourcesReader>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let (cluster, overview, changes) = (cluster.map(ClusterAgents::new), Recent::new(PATIENCE), Remembered::new());
        Self { place, cluster, branches, sources, clock, overview, changes, searching: Default::default() }
    }

    /// What each page has. Its address is `depth` directories below the root.
    pub(super) async fn frame(self: &Arc<Self>, depth: usize) -> PageFrame {
        let reader = Arc::clone(self);
        let LastRead { value, problem } = self.overview.get(READ_INTERVAL, async move { reader.read().await }).await;
        PageFrame {
            root: if depth == 0 { "./".to_owned() } else { "../".repeat(depth) },
            place: self.place.clone(),
            now: self.clock.now(),
            outdated: problem.or_else(|| value.as_ref()?.outdated.clone()),
            overview: value,
        }
    }

    async fn read(&self) -> Result<AgentOverview, String> {
        let SourcesReport { sources, warnings, outdated, is_unanswered } = self.sources.report().await;
        let outdated = is_unanswered.then(|| "the API server does not answer".to_owned()).or(outdated);
        let links =
            |source: &SourceStatus| Some((source.name.clone(), RepositoryLinks::of_address(&source.repository)?));
        let links = sources.iter().filter_map(links).collect();
        let branches = sources.iter().filter_map(|it| Some((it.name.clone(), it.branch.clone()?))).collect();
        let mut overview = AgentOverview { warnings, outdated, links, branches, ..AgentOverview::default() };
        let agents = match (&self.cluster, self.branches.first()) {
            (Some(cluster), _) => {
                let mut agents = cluster.read(self.clock.now()).await.map_err(|error| Chain(&error).to_string())?;
                if !is_unanswered && !cluster.is_current(agents.keys().map(|agent| agent.namespace.as_str())) {
                    overview.outdated = Some("the API server sends no changes".to_owned());
                }
                add_unapplied(&mut agents, &sources);
                agents
            }
            (None, Some(branch)) => {
                let LastRead { value, problem } = branch.files().await;
                let files = value.ok_or_else(|| problem.clone().unwrap_or_default())?;
                let (agents, unreadable) = branch.agents(&files).await;
                overview.warnings.extend(files.records.iter().flat_map(|(name, record)| record.warnings(name)));
                overview
                    .branches
                    .extend(files.records.iter().filter_map(|(name, it)| Some((name.clone(), it.branch.clone()?))));
                overview.warnings.extend(unreadable);
                overview.outdated = overview.outdated.or(problem);
                overview.written = files.written_at.map(|at| (branch.name.clone(), at));
                agents
            }
            (None, None) => BTreeMap::new(),
        };
        Ok(overview.with_agents(agents))
    }
}

/// Adds what only the sources say: the agents whose manifests are not applied.
fn add_unapplied(agents: &mut BTreeMap<AgentKey, Arc<ListedAgent>>, sources: &[SourceStatus]) {
    for (key, agent) in agents.iter_mut() {
        if let Some(problem) = problem_of(sources, key) {
            let mut view = agent.view.clone();
            view.add_failure(Some(problem));
            *agent = Arc::new(ListedAgent::new(view, agent.start.clone()));
        }
    }
    for status in missing_agents(sources, |agent| agents.contains_key(agent)) {
        agents.insert(status.agent.clone(), Arc::new(ListedAgent::new(AgentView::of_branch(&status), None)));
    }
}
