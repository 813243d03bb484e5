//! Both forms of `serin wait` at one moment of a simulation.

use std::sync::Arc;

use async_trait::async_trait;
use futures::executor::block_on;
use futures::stream::BoxStream;

use serin::cli::exit::{ExitStatus, Failure};
use serin::cli::wait::awaited::{AwaitedCommits, GitLog};
use serin::cli::wait::other_files::FileReach;
use serin::cli::wait::source::{AwaitedSource, RecordPlace};
use serin::cli::wait::tool_sync::{ArrivalReader, CommitArrival};
use serin_api::workload::followed_deployment;
use serin_base::ids::{AgentKey, BranchName, CommitSha, TreePath};
use serin_base::object::Kind;
use serin_base::object::Object;
use serin_base::object::ObjectKey;
use serin_cluster::simulated::SimulatedCluster;
use serin_cluster::{ClusterError, ClusterReader};
use serin_controller::reconcile::follow::live::release_id;
use serin_controller::simulation::Simulation;
use serin_controller::status_reader::read_file;
use serin_git::simulated::SimulatedRepository;
use serin_git::{Repository as _, Revision};
use serin_report::release_result::{AwaitedRelease, ReleaseWait};
use serin_report::status_branch::source_path;
use serin_report::wait::ChangeResult;

struct SimulatedLog<'a> {
    repository: &'a SimulatedRepository,
    status_branch: &'a BranchName,
}

impl GitLog for SimulatedLog<'_> {
    fn fetched_tip(&self, branch: &BranchName) -> Result<CommitSha, Failure> {
        Ok(self.repository.tip(branch).unwrap())
    }

    fn commits(&self, since: Option<&CommitSha>, _: &CommitSha, path: &str) -> Result<Vec<CommitSha>, Failure> {
        let log = self.repository.log(self.status_branch).into_iter().take_while(|commit| Some(&commit.sha) != since);
        let changes = |parent: &CommitSha, commit: &CommitSha| {
            path.is_empty() || self.repository.edits_between(parent, commit).contains_key(&TreePath::new(path))
        };
        Ok(log.filter(|it| it.parent.as_ref().is_none_or(|parent| changes(parent, &it.sha))).map(|it| it.sha).collect())
    }

    fn changed_files(&self, since: &CommitSha, commit: &CommitSha) -> Result<Vec<TreePath>, Failure> {
        Ok(self.repository.edits_between(since, commit).into_keys().collect())
    }
}

/// Reads a simulated cluster without the faults and the lag that the controller gets.
pub(crate) struct LiveObjects<'a>(pub &'a SimulatedCluster);

#[async_trait]
impl ClusterReader for LiveObjects<'_> {
    async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        Ok(self.0.live(key))
    }

    async fn list(&self, kind: &Kind, namespace: Option<&str>) -> Result<Vec<Arc<Object>>, ClusterError> {
        let is_listed =
            |object: &Arc<Object>| object.is_of(kind) && namespace.is_none_or(|name| object.namespace() == name);
        Ok(self.0.all_objects().into_iter().filter(is_listed).collect())
    }

    fn is_current(&self, _: &Kind, _: &str) -> bool {
        true
    }

    async fn serves(&self, _: &Kind) -> Result<bool, ClusterError> {
        Ok(true)
    }

    fn changes(&self) -> BoxStream<'static, ObjectKey> {
        Box::pin(futures::stream::pending())
    }
}

/// The commits after `base`, in a clone that has fetched everything.
fn awaited(simulation: &Simulation, base: Option<&CommitSha>, commit: &CommitSha) -> AwaitedCommits {
    let clone = simulation.repository.following(Revision::Branch(simulation.branch.clone()));
    block_on(clone.fetch()).unwrap();
    let source = simulation.controller.sources.iter().next().unwrap();
    block_on(clone.fetch_branch(&source.options.status.as_ref().unwrap().0)).unwrap();
    let parent = || clone.log(&simulation.branch).into_iter().find(|logged| logged.sha == *commit)?.parent;
    AwaitedCommits { base: base.cloned().or_else(parent), commit: commit.clone(), repository: Arc::new(clone) }
}

pub(crate) struct GitWait {
    /// `None`: it goes on.
    pub status: Option<ExitStatus>,
    pub output: String,
    /// Whether it says that the commit may change the agent later.
    pub is_unknown: bool,
}

/// `serin wait AGENT --commit COMMIT --since BASE`.
pub(crate) fn wait_in_git(
    simulation: &Simulation,
    agent: &AgentKey,
    base: Option<&CommitSha>,
    commit: &CommitSha,
) -> GitWait {
    let awaited = awaited(simulation, base, commit);
    let options = &simulation.controller.sources.iter().next().unwrap().options;
    let status_branch = &options.status.as_ref().unwrap().0;
    let log = SimulatedLog { repository: &simulation.repository, status_branch };
    let place =
        RecordPlace { status_branch: status_branch.clone(), file: source_path(&options.name), suffix: String::new() };
    block_on(async {
        let record = match simulation.repository.tip(status_branch) {
            Some(tip) => read_file(&*awaited.repository, &tip, &place.file).await.unwrap(),
            None => None,
        };
        let Some(record) = record else { return GitWait { status: None, output: String::new(), is_unknown: false } };
        let mut source = AwaitedSource::new(place, &record, &awaited).await.unwrap();
        source.add_followed(&log, &[]).await.unwrap();
        source.select(None, Some(agent)).await.unwrap();
        let results = source.results(&log).await.unwrap();
        let is_unknown = source.unknown_agents().next().is_some();
        let outcome = serin::cli::wait::outcome(&results, &[source], false);
        let lines =
            results.iter().map(|(_, result)| serin::cli::wait::text_of(result)).chain(outcome.map(|(_, words)| words));
        GitWait { status: outcome.map(|(status, _)| status), output: Vec::from_iter(lines).join("\n"), is_unknown }
    })
}

/// `serin wait AGENT --in-cluster --commit COMMIT`, if `change` is the last one of `revertPaths`
/// up to that commit. `None`: the command notes that it does not know the commit's result.
pub(crate) fn wait_in_cluster(
    simulation: &Simulation,
    agent: &AgentKey,
    change: &CommitSha,
    commit: &CommitSha,
) -> Option<ChangeResult> {
    let cluster = LiveObjects(&simulation.cluster);
    let live = simulation.cluster.live(&ObjectKey::agent(agent)).unwrap();
    let release = block_on(release_id(&cluster, &followed_deployment(&live).unwrap())).unwrap();
    let result_of = |awaited| ReleaseWait::new(awaited).result(release.as_ref(), Some(&live));
    let earlier = result_of(AwaitedRelease::Commit(change.to_string()));
    if change == commit {
        return Some(earlier);
    }
    let awaited = awaited(simulation, Some(change), commit);
    let reader = ArrivalReader {
        cluster: &cluster,
        awaited: &awaited,
        branch: Some(&simulation.branch),
        reach: FileReach::Possible,
        was_behind: false,
    };
    match block_on(reader.read(&live, &earlier)) {
        CommitArrival::Listed(commit) => Some(result_of(AwaitedRelease::Commit(commit.to_string()))),
        CommitArrival::Live => Some(result_of(AwaitedRelease::Live(release.clone().unwrap()))),
        CommitArrival::Behind(result) => Some(result),
        CommitArrival::Unknown => None,
    }
}
