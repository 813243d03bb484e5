//! Both forms of `serin wait` at one moment of a simulation.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use futures::executor::block_on;
use futures::stream::BoxStream;

use serin::cli::exit::{ExitStatus, Failure};
use serin::cli::wait::awaited::{AwaitedCommits, RecordPlace};
use serin::cli::wait::git_log::GitLog;
use serin::cli::wait::live_release::{RetryTimer, tool_progress};
use serin::cli::wait::named_commit::lookups;
use serin::cli::wait::source::{AwaitedSource, ClaimedPaths};
use serin_api::workload::followed_deployment;
use serin_base::ids::{AgentKey, BranchName, CommitSha, TreePath};
use serin_base::object::Kind;
use serin_base::object::Object;
use serin_base::object::ObjectKey;
use serin_cluster::simulated::SimulatedCluster;
use serin_cluster::{ClusterError, ClusterReader};
use serin_controller::reconcile::follow::live::release_id;
use serin_controller::reconcile::follow::synced::SyncReader;
use serin_controller::simulation::Simulation;
use serin_controller::status_reader::read_file;
use serin_engine::follow::delivery::problem::retry_deadline;
use serin_git::simulated::SimulatedRepository;
use serin_git::{Repository as _, Revision};
use serin_io::clock::Clock as _;
use serin_report::commit_lookup::{ChangedFiles, Descendants};
use serin_report::release_result::{AwaitedRelease, ReleaseWait};
use serin_report::status_branch::source_path;
use serin_report::wait::ChangeResult;

struct SimulatedLog<'a>(&'a SimulatedRepository);

impl SimulatedLog<'_> {
    fn ancestors(&self, commit: &CommitSha) -> Vec<CommitSha> {
        self.0.ancestors(commit).into_iter().map(|logged| logged.sha).collect()
    }
}

impl GitLog for SimulatedLog<'_> {
    fn fetched_tip(&self, branch: &BranchName) -> Option<CommitSha> {
        self.0.tip(branch)
    }

    /// As in the fresh clone of a pipeline.
    fn earlier_tips(&self, _: &BranchName) -> Vec<CommitSha> {
        Vec::new()
    }

    fn commits(&self, since: Option<&CommitSha>, tip: &CommitSha, limit: usize) -> Result<Vec<CommitSha>, Failure> {
        let earlier = BTreeSet::from_iter(since.into_iter().flat_map(|since| self.ancestors(since)));
        Ok(self.ancestors(tip).into_iter().filter(|commit| !earlier.contains(commit)).take(limit).collect())
    }

    fn descendants(&self, commit: &CommitSha, tips: &[CommitSha]) -> Result<Descendants, Failure> {
        let mut later = vec![commit.clone()];
        for logged in tips.iter().flat_map(|tip| self.0.ancestors(tip).into_iter().rev()) {
            if !later.contains(&logged.sha) && logged.parents().any(|parent| later.contains(parent)) {
                later.push(logged.sha);
            }
        }
        Ok(Descendants::new(commit, later.into_iter().skip(1).rev().collect()))
    }

    fn parents(&self, commit: &CommitSha) -> Vec<CommitSha> {
        self.0.ancestors(commit)[0].parents().cloned().collect()
    }

    fn merge_base(&self, one: &CommitSha, other: &CommitSha) -> Option<CommitSha> {
        let of_other = self.ancestors(other);
        self.ancestors(one).into_iter().find(|commit| of_other.contains(commit))
    }

    fn changed_files(&self, since: &CommitSha, commit: &CommitSha) -> Result<Vec<TreePath>, Failure> {
        Ok(self.0.edits_between(since, commit).into_keys().collect())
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

/// A clone that has fetched everything.
fn clone_of(simulation: &Simulation) -> Arc<SimulatedRepository> {
    let clone = simulation.repository.following(Revision::Branch(simulation.branch.clone()));
    block_on(clone.fetch()).unwrap();
    let source = simulation.controller.sources.iter().next().unwrap();
    if let Some((status_branch, _)) = &source.options.status {
        block_on(clone.fetch_branch(status_branch)).unwrap();
    }
    Arc::new(clone)
}

pub(crate) struct GitWait {
    /// `None`: it goes on.
    pub status: Option<ExitStatus>,
    pub output: String,
}

/// `serin wait AGENT --commit COMMIT --since BASE`.
pub(crate) fn wait_in_git(
    simulation: &Simulation,
    agent: &AgentKey,
    base: Option<&CommitSha>,
    commit: &CommitSha,
) -> GitWait {
    let clone = clone_of(simulation);
    let options = &simulation.controller.sources.iter().next().unwrap().options;
    let status_branch = &options.status.as_ref().unwrap().0;
    let log = SimulatedLog(&simulation.repository);
    let place =
        RecordPlace { status_branch: status_branch.clone(), file: source_path(&options.name), suffix: String::new() };
    block_on(async {
        let record = match simulation.repository.tip(status_branch) {
            Some(tip) => read_file(&*clone, &tip, &place.file).await.unwrap(),
            None => None,
        };
        let Some(record) = record else { return GitWait { status: None, output: String::new() } };
        let awaited = AwaitedCommits::find(&log, clone, place, base.cloned(), commit.clone()).await.unwrap();
        let mut claimed = ClaimedPaths::default();
        let mut source = AwaitedSource::new(awaited, &record, &mut claimed).await.unwrap();
        source.select(None, Some(agent)).await.unwrap();
        source.add_followed(&log, &claimed).await.unwrap();
        let results = source.results(&log).await.unwrap();
        let outcome = serin::cli::wait::outcome(&results, &[source], false);
        let lines =
            results.iter().map(|(_, result)| result.text()).chain(outcome.iter().map(|(_, words)| words.as_str()));
        GitWait { output: Vec::from_iter(lines).join("\n"), status: outcome.map(|(status, _)| status) }
    })
}

/// `serin wait AGENT --in-cluster --commit COMMIT`.
pub(crate) fn wait_in_cluster(simulation: &Simulation, agent: &AgentKey, commit: &CommitSha) -> ChangeResult {
    poll_in_cluster(simulation, agent, commit, &mut None)
}

/// One poll of that command, which remembers the `first_error` of the tool.
pub(crate) fn poll_in_cluster(
    simulation: &Simulation,
    agent: &AgentKey,
    commit: &CommitSha,
    first_error: &mut Option<jiff::Timestamp>,
) -> ChangeResult {
    let cluster = LiveObjects(&simulation.cluster);
    let live = simulation.cluster.live(&ObjectKey::agent(agent)).unwrap();
    let workload = followed_deployment(&live).unwrap();
    let clone = clone_of(simulation);
    let log = SimulatedLog(&simulation.repository);
    let root = &simulation.controller.sources.iter().next().unwrap().options.root;
    block_on(async {
        let mut lookups = lookups(&log, &*clone, &live, commit, std::slice::from_ref(root)).await.unwrap();
        for lookup in &mut lookups {
            lookup.later = log.descendants(&lookup.commit, log.fetched_tip(&simulation.branch).as_slice()).unwrap();
            if lookup.files != ChangedFiles::RevertPaths {
                let reader = SyncReader {
                    cluster: &cluster,
                    repository: &*clone,
                    reference: &lookup.commit,
                    branch: None,
                    namespaces: &[],
                };
                let now = simulation.clock.now();
                let timer = RetryTimer { first_error, deadline: retry_deadline(&live), now };
                let progress = tool_progress(&reader, &workload, &lookup.later, timer).await;
                lookup.note_tool(progress);
            }
        }
        let release = release_id(&cluster, &workload).await.unwrap();
        ReleaseWait::new(AwaitedRelease::Commit(lookups)).result(release.as_ref(), Some(&live))
    })
}
