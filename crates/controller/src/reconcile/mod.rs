//! The controller: it reads the cluster and git, asks the pure modules what to do, and does it.
//!
//! The [`Controller`] runs one pass for a [`Task`], and returns the tasks that follow from it.
//! Each part uses only those above it:
//!
//! | Part | Task | What it does |
//! |---|---|---|
//! | [`leader`] | | says whether this process may write |
//! | [`queue`] | | says which task is due |
//! | `sources` | | a repository, its loaded commit, and what the tasks keep about it |
//! | `memory` | | what the tasks know of each other's passes |
//! | `failures` | | shows what keeps failing |
//! | `telling` | [`Task::Announce`], [`Task::Notify`] | posts a commit status and a comment, or a notification |
//! | `news` | | tells the log, the history and Events what has happened |
//! | `follow` | | reads the Deployment that an agent follows, and finds the commit behind it |
//! | `status` | [`Task::Status`] | writes the status branch, polls the tools of followed agents for it, and notices other clusters that decide about the same manifests |
//! | `fetch` | [`Task::Fetch`] | fetches the branch, and loads the manifests of a new commit |
//! | `sync` | [`Task::Sync`], [`Task::Object`] | applies all objects except for agents, and queues each agent that differs |
//! | `decisions` | [`Task::Publish`] | pushes decisions as commits, also if somebody else pushes at the same time |
//! | `requests` | [`Task::Requests`] | turns decisions into pull requests, and follows them |
//! | `agent` | [`Task::Agent`] | applies the AgentRuntime, reads the objects around it, asks the engine, and carries out the plan |
//! | [`daemon`] | | runs the tasks, and wakes them after a change in the cluster |
//!
//! A controller has no threads and no timers. The [`daemon`] runs it on a real cluster, and
//! [`simulation`](crate::simulation) in a simulated one. It can be dropped between any two passes:
//! the next one finds everything in git and in the cluster again.

pub mod agent;
pub mod daemon;
mod decisions;
mod failures;
mod fetch;
pub mod follow;
pub mod leader;
pub mod memory;
mod news;
pub mod queue;
mod requests;
pub mod sources;
pub(crate) mod status;
pub mod sync;
pub mod telling;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use agent::AgentMemory;
use failures::Failures;
use futures::stream::BoxStream;
use jiff::{SignedDuration, Timestamp};
use leader::{GuardedCluster, Leading, NotLeading};
use sources::Source;
use sources::all::Sources;
use telling::Telling;

use crate::notification::DeliveryError;
use crate::reconcile::memory::StatusMemory;
use crate::reconcile::memory::copies::CopyUsers;
use crate::reconcile::memory::reference_index::ReferenceIndex;
use crate::telemetry::{Metrics, event};
use serin_api::duration::after;
use serin_base::chain::Chain;
use serin_base::ids::{AgentKey, BranchName, ClusterName, SourceName, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{Cluster, ClusterError, ClusterReader, if_served};
use serin_engine::input::freeze::Freeze;
use serin_engine::stored::{FormatError, UnreadableState};
use serin_git::RepositoryError;
use serin_git::host::{HostError, HostFault};
use serin_io::clock::Clock;
use serin_manifest::Namespaces;
use serin_manifest::apply::Installation;
use serin_measure::source::MetricSource;
use serin_report::transcripts::AnswersInGit;
use serin_workload::WorkloadSettings;

/// A unit of work. A task never runs twice at the same time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Task {
    /// Fetch a source, and load a new commit.
    Fetch(SourceName),
    /// Apply the objects of a source, except for its agents.
    Sync(SourceName),
    /// Revert changes of one live object that is not an agent.
    Object(ObjectKey),
    /// Apply the manifest of an agent, and continue its rollout.
    Agent(AgentKey),
    /// Push the decisions about the agents of a source.
    Publish(SourceName),
    /// Write the status branch of a source.
    Status(SourceName),
    /// Open, update, merge and close the pull requests of a source.
    Requests(SourceName),
    /// Show the rollouts of a source on the pages of its git host.
    Announce(SourceName),
    /// Send a notification to the recipient with this name.
    Notify(String),
}

impl Task {
    /// The source that the task is named after.
    fn source(&self) -> Option<&SourceName> {
        match self {
            Self::Fetch(name)
            | Self::Sync(name)
            | Self::Publish(name)
            | Self::Status(name)
            | Self::Requests(name)
            | Self::Announce(name) => Some(name),
            Self::Object(_) | Self::Agent(_) | Self::Notify(_) => None,
        }
    }

    /// The value of the metric label `kind`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Fetch(_) | Self::Sync(_) | Self::Object(_) => "source",
            Self::Agent(_) => "agent",
            Self::Publish(_) => "publish",
            Self::Status(_) => "status",
            Self::Requests(_) | Self::Announce(_) => "host",
            Self::Notify(_) => "notify",
        }
    }

    /// What Serin cannot do while the task fails with this error.
    pub(crate) fn failure(&self, error: &PassError) -> &'static str {
        match self {
            Self::Fetch(_) if matches!(error, PassError::Repository(RepositoryError::Unsigned { .. })) => {
                "the last commit is not applied"
            }
            Self::Fetch(_) => "cannot fetch",
            Self::Sync(_) | Self::Object(_) => "cannot apply the manifests",
            Self::Agent(_) => "cannot reconcile the agent",
            Self::Publish(_) => "cannot push promotions and rollbacks",
            Self::Status(_) => "cannot push the status",
            Self::Requests(_) => "cannot follow the pull requests",
            Self::Announce(_) => "cannot post the status of a commit",
            Self::Notify(_) => "cannot send a notification",
        }
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fetch(source) => write!(f, "fetch {source}"),
            Self::Sync(source) => write!(f, "sync {source}"),
            Self::Publish(source) => write!(f, "publish {source}"),
            Self::Status(source) => write!(f, "status {source}"),
            Self::Requests(source) => write!(f, "requests {source}"),
            Self::Announce(source) => write!(f, "announce {source}"),
            Self::Notify(recipient) => write!(f, "notify {recipient}"),
            Self::Object(key) => write!(f, "{key}"),
            Self::Agent(agent) => write!(f, "agent {agent}"),
        }
    }
}

/// The tasks that follow from a pass.
#[must_use]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NextTasks {
    /// To run now.
    pub now: Vec<Task>,
    /// To run at a time.
    pub later: Vec<(Task, Timestamp)>,
}

/// Why a pass failed. The caller runs the task again later.
#[derive(Debug, thiserror::Error)]
pub enum PassError {
    #[error(
        "another installation also writes the status branch {branch}; give each its own `clusterName`. \
         If this one replaces the other, delete cluster.yaml on that branch"
    )]
    SharedStatusBranch { branch: BranchName },
    /// The API server did not do what was asked.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The repository did not do what was asked.
    #[error(transparent)]
    Repository(#[from] RepositoryError),
    /// The git host did not do what was asked.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A notification was not delivered.
    #[error(transparent)]
    Delivery(#[from] DeliveryError),
    #[error(transparent)]
    State(#[from] UnreadableState),
    #[error("cannot read {path} on the status branch: {why}; {}", why.advice("revert its last change, or delete the file"))]
    StatusFile { path: TreePath, why: FormatError },
    /// The git server rejects a push.
    #[error("push to {branch} rejected: {why}")]
    Refused {
        branch: BranchName,
        /// The server's words.
        why: String,
    },
    /// A decision is no longer due, but its push has begun. The result of the push comes first.
    #[error("waiting for the push of the decision about {0}")]
    Pushing(AgentKey),
    /// This process has lost the Lease between two writes.
    #[error(transparent)]
    NotLeading(#[from] NotLeading),
}

impl PassError {
    /// The kind of error, for metrics.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Cluster(error) => error.kind(),
            Self::Repository(error) => error.kind(),
            Self::Host(HostError { fault: HostFault::Limited(_), .. }) => "too_many_requests",
            Self::Host(_) | Self::Delivery(_) => "unavailable",
            Self::State(_) | Self::StatusFile { .. } => "invalid",
            Self::Refused { .. } | Self::SharedStatusBranch { .. } => "refused",
            Self::Pushing(_) => "pushing",
            Self::NotLeading(_) => "not_leading",
        }
    }

    /// The delay that the server asked for.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Cluster(ClusterError::TooManyRequests { retry_after }) => *retry_after,
            Self::Host(HostError { fault: HostFault::Limited(wait), .. }) => Some(*wait),
            Self::Delivery(error) => error.retry_after,
            _ => None,
        }
    }
}

/// Settings of the controller.
#[derive(Clone)]
pub struct ControllerOptions {
    /// The name of this cluster.
    pub cluster_name: ClusterName,
    /// `None`: the cluster is simulated, so no other installation shares it.
    pub installation: Option<Installation>,
    pub answers: AnswersInGit,
    /// The namespaces that are watched.
    pub namespaces: Namespaces,
    /// Images and other settings of the workloads.
    pub workload: Arc<WorkloadSettings>,
    /// How many rollouts of each agent keep their history on the status branch. `None`: all.
    pub history_limit: Option<usize>,
    /// The freeze in the settings.
    pub freeze: Option<Freeze>,
}

/// Runs passes. What it holds in memory can be lost at any time.
pub struct Controller {
    pub options: ControllerOptions,
    cluster: GuardedCluster,
    clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    metric_source: Arc<dyn MetricSource>,

    // Each of these fields has its own locks, and holds a lock for one call at most.
    pub sources: Sources,
    pub(crate) agents: AgentMemory,
    reference_index: ReferenceIndex,
    copies: CopyUsers,
    pub status: StatusMemory,
    failures: Failures,
    pub telling: Telling,
}

impl Controller {
    /// A controller for a cluster and some sources. If two sources contain the same new object, it
    /// belongs to the first one.
    pub fn new(
        options: ControllerOptions,
        cluster: Arc<dyn Cluster>,
        metric_source: Arc<dyn MetricSource>,
        clock: Arc<dyn Clock>,
        sources: Vec<Arc<Source>>,
        metrics: Metrics,
    ) -> Self {
        let reader = Arc::clone(&cluster) as Arc<dyn ClusterReader>;
        Self {
            agents: AgentMemory::new(Arc::clone(&metric_source), reader, Arc::clone(&clock), metrics.clone()),
            reference_index: ReferenceIndex::default(),
            copies: CopyUsers::default(),
            status: StatusMemory::new(&sources),
            sources: Sources::new(sources, options.installation.clone()),
            failures: Failures::default(),
            telling: Telling::default(),
            options,
            cluster: GuardedCluster::new(cluster),
            clock,
            metrics,
            metric_source,
        }
    }

    /// Runs one pass, which can be interrupted at any point. For measurements, the caller has to
    /// call [`Self::start_due_measurements`] at the time of the [`Self::next_measurement`].
    pub async fn run(&self, leading: &Leading, task: &Task) -> Result<NextTasks, PassError> {
        let source = task.source().and_then(|name| self.sources.get(name));
        let began = self.status.applied.begin();
        let shown = self.failures.begin(task, self.clock.now());
        let mut result = self.pass(leading, task, source.map(AsRef::as_ref), shown.as_deref()).await;
        if let Err(error) = &result {
            self.note_failure(task, &format!("{}: {}", task.failure(error), Chain(error)));
            if matches!(error, PassError::State(_) | PassError::StatusFile { .. }) {
                self.failures.show(task);
            }
        }
        let is_over = self.failures.end(task);
        if let Ok(next) = &mut result {
            // The next pass removes the condition.
            next.now.extend((is_over && matches!(task, Task::Agent(_))).then(|| task.clone()));
        }
        if let Some(source) = source {
            self.show_problems(source);
            result.iter_mut().for_each(|next| next.later.extend(self.write_new_problems(source)));
        }
        // A pass counts if the status of the agent shows its result. That needs a complete pass, or
        // a failure that has lasted long enough to be shown.
        let has_status = result.as_ref().map_or(shown.is_some(), |next| !next.now.contains(task));
        let completed = match task {
            Task::Agent(agent) if has_status => self.status.applied.passed(agent, began),
            _ => Vec::new(),
        };
        if let Ok(next) = &mut result {
            let sources = completed.iter().filter_map(|name| self.sources.get(name)).chain(source);
            next.later.extend(sources.filter_map(|source| self.update_record(source)));
        }
        result
    }

    /// Runs one pass. `failure` is the error of the earlier passes, if it is to be shown.
    async fn pass(
        &self,
        leading: &Leading,
        task: &Task,
        source: Option<&Source>,
        failure: Option<&str>,
    ) -> Result<NextTasks, PassError> {
        match (task, source) {
            (Task::Object(object), _) => self.sync_object(leading, object).await,
            (Task::Agent(agent), _) => {
                if let Some(why) = failure {
                    self.show_failure(leading, agent, why).await?;
                }
                self.agent(leading, agent).await
            }
            (Task::Fetch(_), Some(source)) => self.fetch(source).await,
            (Task::Sync(_), Some(source)) => self.sync(leading, source).await,
            (Task::Publish(_), Some(source)) => self.publish_decisions(leading, source).await,
            (Task::Status(_), Some(source)) => self.publish_status(leading, source).await,
            (Task::Requests(_), Some(source)) => self.keep_requests(leading, source).await,
            (Task::Announce(_), Some(source)) => self.announce(leading, source).await,
            (Task::Notify(recipient), _) => self.notify(leading, recipient).await,
            (_, None) => Ok(NextTasks::default()),
        }
    }

    /// Notes that the current pass of a task has failed, as a whole or in part.
    pub(super) fn note_failure(&self, task: &Task, why: &str) {
        self.failures.add(task, why, self.clock.now());
    }

    /// Runs the part of a pass that a standby process does: it fetches, and writes nothing.
    ///
    /// # Errors
    /// If the repository cannot be read.
    pub(crate) async fn stand_by(&self, task: &Task) -> Result<NextTasks, PassError> {
        let Task::Fetch(name) = task else { return Ok(NextTasks::default()) };
        let Some(source) = self.sources.get(name) else { return Ok(NextTasks::default()) };
        let loaded = || source.loaded().map(|loaded| loaded.commit.clone());
        let before = loaded();
        let fetched = self.fetch(source).await;
        // The first fetch can come before the election.
        if let Some((_, commit)) = before.zip(loaded()).filter(|(before, commit)| before != commit) {
            event::lease::left_to_leader(name, &commit);
        }
        source.update_summary(None);
        Ok(NextTasks { now: Vec::new(), ..fetched? })
    }

    /// Forgets everything that another leader may have changed.
    pub fn start_over(&self) {
        self.status.cache.clear().iter().for_each(|agent| self.metrics.forget(agent));
        self.agents.start_over();
        self.reference_index.clear();
        self.copies.clear();
        self.failures.clear();
        self.metrics.problems.forget_sources();
        self.status.branches.start_over();
        self.status.applied.clear();
        self.status.tools.clear();
        self.telling.start_over();
        self.sources.iter().for_each(|source| source.start_over());
    }

    /// How many tasks can wait for a git host or a recipient. Each gets a worker of its own.
    fn slow_tasks(&self) -> usize {
        2 * self.sources.iter().filter(|source| source.host.is_some()).count() + self.telling.recipients.len()
    }

    /// Whether a rollout of the agent was in progress in its last pass. Before its first pass,
    /// whether [`Self::all_tasks`] has found one.
    pub fn is_rolling_out(&self, agent: &AgentKey) -> bool {
        self.status.cache.is_rolling_out(agent)
    }

    /// Takes the measurements that agents wait for, while the stream is polled. Returns each agent
    /// that has a new result, and so needs a pass. Empty if called a second time.
    pub(crate) fn measured_agents(&self) -> BoxStream<'static, AgentKey> {
        self.agents.measurements.run()
    }

    /// When the first of the measurements that passes have planned is due.
    pub fn next_measurement(&self) -> Option<Timestamp> {
        self.agents.upcoming.next_due()
    }

    /// Starts the planned measurements that are due.
    pub(crate) fn start_due_measurements(&self) {
        while let Some((agent, requests)) = self.agents.upcoming.take_due(&*self.clock) {
            self.agents.measurements.request(&agent, requests);
        }
    }

    /// What can hold the rollouts of the agents of a source.
    fn freezes(&self, source: Option<&Source>) -> Vec<Freeze> {
        let in_git = source.and_then(|source| source.loaded()?.freeze.clone());
        self.options.freeze.iter().cloned().chain(in_git).collect()
    }

    /// A live object. `None` also if its CRD is not installed.
    async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, PassError> {
        Ok(get_if_served(&*self.cluster, key).await?)
    }

    /// The keys of all live objects of a kind. Empty if its CRD is not installed.
    async fn keys(&self, kind: &Kind) -> Result<Vec<ObjectKey>, PassError> {
        Ok(if_served(self.cluster.keys(kind, None).await)?)
    }

    fn later(&self, task: Task, wait: SignedDuration) -> (Task, Timestamp) {
        (task, after(self.clock.now(), wait))
    }
}

/// The objects of an optional kind in a namespace that have a text in a field. Empty if Serin
/// cannot read this kind.
async fn list_if_readable(
    cluster: &dyn ClusterReader,
    kind: &Kind,
    namespace: &str,
    (field, text): (&str, &str),
) -> Result<Vec<Arc<Object>>, ClusterError> {
    match cluster.list_where(kind, namespace, field, text).await {
        Err(ClusterError::NotServed { .. } | ClusterError::Forbidden { .. }) => Ok(Vec::new()),
        listed => listed,
    }
}

/// A live object. `None` also if its CRD is not installed.
async fn get_if_served(cluster: &dyn ClusterReader, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
    if_served(cluster.get(key).await)
}

/// Reads the objects with these keys, and skips the missing ones.
pub async fn all_of(cluster: &dyn ClusterReader, keys: &BTreeSet<ObjectKey>) -> Result<Vec<Arc<Object>>, ClusterError> {
    let mut found = Vec::new();
    for key in keys {
        found.extend(get_if_served(cluster, key).await?);
    }
    Ok(found)
}
