//! The statuses and histories on a status branch, and the commits that they name.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::status_reader::{read_blob, read_sources};
use crate::ui::page::{ListedAgent, RepositoryLinks};
use crate::ui::read::recent::{LastRead, Recent, Remembered};
use serin_base::chain::Chain;
use serin_base::commit::CommitInfo;
use serin_base::ids::{AgentKey, BlobId, BranchName, CommitSha, SourceName, TreePath};
use serin_git::{Repository, RepositoryError, Snapshot};
use serin_report::applied::SourceRecord;
use serin_report::history::RolloutHistory;
use serin_report::status::AgentStatus;
use serin_report::status_branch::{StatusFile, history_directory, is_status_path, status_path};
use serin_report::view::AgentView;

/// How often the branch is fetched while a page is open. By default, Serin writes it half as often.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);

/// How long a page waits for a git server.
pub(super) const GIT_PATIENCE: Duration = Duration::from_secs(2);

/// The status branch of one repository.
pub struct HistoryBranch {
    pub(super) repository: Arc<dyn Repository>,
    pub(super) name: BranchName,
    pub(super) links: Option<RepositoryLinks>,
    /// The sources that write to it. Empty: unknown.
    pub(super) sources: Vec<SourceName>,
    files: Recent<BranchFiles>,
    histories: Remembered<BlobId, Arc<RolloutHistory>>,
    commits: Remembered<CommitSha, CommitInfo>,
    /// The agents by the ids of their files, so that only changed ones are parsed.
    agents: tokio::sync::Mutex<BTreeMap<BlobId, Arc<ListedAgent>>>,
}

/// The tip of a status branch.
#[derive(Clone, Default)]
pub(super) struct BranchFiles {
    /// `None`: the branch does not exist.
    snapshot: Option<Snapshot>,
    pub(super) written_at: Option<Timestamp>,
    pub(super) records: Vec<(SourceName, SourceRecord)>,
}

impl HistoryBranch {
    pub fn new(
        repository: Arc<dyn Repository>,
        name: BranchName,
        links: Option<RepositoryLinks>,
        sources: Vec<SourceName>,
    ) -> Self {
        let (files, histories, commits) = (Recent::new(GIT_PATIENCE), Remembered::new(), Remembered::new());
        Self { repository, name, links, sources, files, histories, commits, agents: Default::default() }
    }

    pub(super) async fn files(&self) -> LastRead<BranchFiles> {
        let (repository, name, last) = (Arc::clone(&self.repository), self.name.clone(), self.files.last());
        let read = async move { read_tip(&*repository, &name, last).await.map_err(|error| Chain(&error).to_string()) };
        self.files.get(FETCH_INTERVAL, read).await
    }

    /// All agents, and a warning for each status that cannot be read.
    pub(super) async fn agents(&self, files: &BranchFiles) -> (BTreeMap<AgentKey, Arc<ListedAgent>>, Vec<String>) {
        let mut known = self.agents.lock().await;
        let (mut before, mut warnings) = (std::mem::take(&mut *known), Vec::new());
        for (path, blob) in files.below("").filter(|(path, _)| is_status_path(path)) {
            let agent = match before.remove(blob) {
                Some(agent) => Ok(agent),
                None => read_file::<AgentStatus>(&*self.repository, path, blob)
                    .await
                    .map(|status| Arc::new(ListedAgent::new(AgentView::of_branch(&status), None))),
            };
            match agent {
                Ok(agent) if status_path(&agent.view.status.agent) == *path => drop(known.insert(blob.clone(), agent)),
                Ok(_) => warnings.push(format!("cannot read {path}: it is the status of another agent")),
                Err(why) => warnings.push(why),
            }
        }
        (known.values().map(|agent| (agent.view.status.agent.clone(), Arc::clone(agent))).collect(), warnings)
    }

    pub(super) async fn status(&self, files: &BranchFiles, agent: &AgentKey) -> Option<AgentStatus> {
        let path = status_path(agent);
        read_file(&*self.repository, &path, files.blob(&path)?).await.ok()
    }

    /// The history at `path`. `None`: there is no such file.
    pub(super) async fn history(&self, files: &BranchFiles, path: &TreePath) -> Option<Result<RolloutHistory, String>> {
        let blob = files.blob(path)?;
        let history = match self.histories.get(blob) {
            Some(known) => Ok(known),
            None => {
                read_file(&*self.repository, path, blob).await.map(|it| self.histories.add(blob.clone(), Arc::new(it)))
            }
        };
        Some(history.map(Arc::unwrap_or_clone))
    }

    /// Subject, author and time of a commit, if the repository has it.
    pub(super) async fn commit(&self, commit: &CommitSha) -> Option<CommitInfo> {
        if let Some(known) = self.commits.get(commit) {
            return Some(known);
        }
        Some(self.commits.add(commit.clone(), self.repository.commit_info(commit).await.ok()??))
    }
}

impl BranchFiles {
    fn blob(&self, path: &TreePath) -> Option<&BlobId> {
        self.snapshot.as_ref()?.files.get(path)
    }

    fn below<'a>(&'a self, directory: &'a str) -> impl Iterator<Item = (&'a TreePath, &'a BlobId)> {
        let after = self.snapshot.iter().flat_map(move |snapshot| snapshot.files.range(TreePath::new(directory)..));
        after.take_while(move |(path, _)| path.as_str().starts_with(directory))
    }

    /// The files with the rollouts of an agent, newest first.
    pub(super) fn history_paths(&self, agent: &AgentKey) -> Vec<TreePath> {
        let directory = history_directory(agent);
        let mut paths: Vec<TreePath> = self.below(&directory).map(|(path, _)| path.clone()).collect();
        paths.reverse();
        paths
    }
}

async fn read_tip(
    repository: &dyn Repository,
    branch: &BranchName,
    last: Option<Arc<BranchFiles>>,
) -> Result<BranchFiles, RepositoryError> {
    let Some(tip) = repository.fetch_branch(branch).await? else { return Ok(BranchFiles::default()) };
    if let Some(last) = last.filter(|last| last.snapshot.as_ref().is_some_and(|snapshot| snapshot.commit == tip)) {
        return Ok(Arc::unwrap_or_clone(last));
    }
    let snapshot = repository.snapshot(&tip, &TreePath::new("")).await?;
    let written_at = repository.commit_info(&tip).await?.map(|commit| commit.at);
    // The page can show the agents without these records.
    let records = read_sources(repository, &snapshot).await.unwrap_or_default();
    Ok(BranchFiles { snapshot: Some(snapshot), written_at, records })
}

async fn read_file<T: StatusFile>(repository: &dyn Repository, path: &TreePath, blob: &BlobId) -> Result<T, String> {
    let failure = |why: String| format!("cannot read {path}: {why}");
    let document = read_blob(repository, blob).await.map_err(|error| failure(Chain(&error).to_string()))?;
    document.map_err(|why| failure(why.to_string()))
}
