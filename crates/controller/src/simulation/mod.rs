//! Runs [`reconcile`](crate::reconcile) with a simulated cluster, repository and clock, and with
//! simulated metrics.
//!
//! Only the caller moves the clock, and reconciles run one after the other. So a day of rollouts
//! takes less than a second, each run is reproducible, and a fault can happen between any two
//! reconciles.

mod run;
pub mod scenario;
pub mod scenario_file;
pub mod timeline;
pub mod tool;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use jiff::{SignedDuration, Timestamp};

use crate::reconcile::daemon::{LONGEST_RETRY, RESYNC, retry_after};
use crate::reconcile::leader::Leading;
use crate::reconcile::queue::{Priority, WorkQueue};
use crate::reconcile::sources::Source;
use crate::reconcile::sources::host::SourceHost;
use crate::reconcile::{Controller, ControllerOptions, PassError, Task};
use crate::settings::SourceOptions;
use crate::telemetry::Metrics;
use serin_api::{AgentRuntime, Step};
use serin_base::ids::{AgentKey, BranchName, ClusterName, CommitSha, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::simulated::SimulatedCluster;
use serin_cluster::{Cluster, ClusterReader as _};
use serin_engine::state::active::Phase;
use serin_engine::state::recorded::RolloutState;
use serin_git::checkout::MAIN_BRANCH;
use serin_git::host::allowance::Allowance;
use serin_git::host::simulated::SimulatedHost;
use serin_git::host::{GITHUB, RequestPolicy};
use serin_git::simulated::SimulatedRepository;
use serin_git::{Repository as _, Revision};
use serin_io::clock::{Clock, SimulatedClock};
use serin_manifest::Namespaces;
use serin_manifest::decision::by_hand;
use serin_measure::SimulatedMetrics;
use serin_measure::source::MetricSource;
use serin_report::transcripts::AnswersInGit;
use serin_revert::render::{BuiltCommits, Overlay};
use serin_workload::WorkloadSettings;

pub use run::{FileTexts, ScenarioError};
pub use run::{ScenarioResult, StateObserver, find_manifest, passing_value};
pub use timeline::{commit_diff, indented, pack_version};

/// How many reconciles run before the clock moves by a second. Reconciles that trigger each other
/// forever must not stop the time.
const RECONCILES_A_SECOND: usize = 200;

/// Serin with a simulated cluster, repository and clock.
pub struct Simulation {
    pub clock: Arc<SimulatedClock>,
    /// The cluster. Its pods can fail, and so can the requests of Serin.
    pub cluster: Arc<SimulatedCluster>,
    /// The repository as Serin sees it. Faults only affect Serin, and not people who push.
    pub repository: SimulatedRepository,
    /// The metrics that analyses measure.
    pub metrics: Arc<SimulatedMetrics>,
    /// The config branch.
    pub branch: BranchName,
    pub controller: Controller,
    /// The settings of the next restart.
    pub options: ControllerOptions,
    /// What the controller looks at next, and when.
    pub queue: WorkQueue<Task>,
    /// How often Serin reconciles everything. Without faults, it never has to.
    pub resync_interval: Duration,
    pub sources: Vec<SourceOptions>,
    host: Option<(Arc<SimulatedHost>, RequestPolicy)>,
    changes: BoxStream<'static, ObjectKey>,
    measured: BoxStream<'static, AgentKey>,
    failures: BTreeMap<Task, u32>,
    next_resync: Timestamp,
}

impl Simulation {
    /// Starts with an empty cluster and an empty repository. No reconcile is due yet.
    pub fn new(start: Timestamp, sources: Vec<SourceOptions>) -> Self {
        let clock = Arc::new(SimulatedClock::starting_at(start));
        let cluster = SimulatedCluster::new(Arc::clone(&clock) as Arc<dyn Clock>);
        let repository = SimulatedRepository::new("git", Revision::Branch(BranchName::new(MAIN_BRANCH)));
        Self::of_parts(clock, cluster, repository, sources)
    }

    /// A simulation in which Serin has just started on copies of the cluster and the repository.
    /// Scripts, faults and the git host are not copied.
    pub fn fork(&self) -> Self {
        let clock = Arc::new(SimulatedClock::starting_at(self.clock.now()));
        let cluster = self.cluster.fork(Arc::clone(&clock) as Arc<dyn Clock>);
        let mut fork = Self::of_parts(clock, cluster, self.repository.fork(), self.sources.clone());
        fork.resync_interval = self.resync_interval;
        fork.resync();
        fork
    }

    fn of_parts(
        clock: Arc<SimulatedClock>,
        cluster: SimulatedCluster,
        repository: SimulatedRepository,
        sources: Vec<SourceOptions>,
    ) -> Self {
        let (cluster, metrics) = (Arc::new(cluster), Arc::new(SimulatedMetrics::new()));
        let controller = controller(default_options(), &clock, &cluster, &metrics, &repository, &sources, None);
        Self {
            measured: controller.measured_agents(),
            controller,
            options: default_options(),
            queue: WorkQueue::default(),
            changes: cluster.changes(),
            failures: BTreeMap::new(),
            resync_interval: RESYNC,
            next_resync: clock.now() + RESYNC,
            clock,
            cluster,
            repository,
            metrics,
            branch: BranchName::new(MAIN_BRANCH),
            sources,
            host: None,
        }
    }

    /// Gives all sources a git host with the limits of GitHub, and restarts Serin.
    pub fn use_host(&mut self, policy: RequestPolicy) -> Arc<SimulatedHost> {
        let clock = Arc::clone(&self.clock) as Arc<dyn Clock>;
        let host = Arc::new(SimulatedHost::new(self.repository.clone(), self.branch.clone(), clock));
        self.host = Some((Arc::clone(&host), policy));
        self.restart();
        host
    }

    /// Pushes a commit of a person to the config branch, and notifies Serin. `None` deletes a file.
    pub fn push(&mut self, message: &str, files: BTreeMap<TreePath, Option<Vec<u8>>>) -> CommitSha {
        let commit = self.repository.person("A Person").commit(&self.branch, files, message);
        self.fetch();
        commit
    }

    /// Like [`Self::push`], with everything that differs between the files `before` and `after`.
    pub fn push_files(&mut self, message: &str, before: &FileTexts, after: &FileTexts) -> CommitSha {
        let changed = after.iter().filter(|(path, text)| before.get(*path) != Some(*text));
        let changed = changed.map(|(path, text)| (path.clone(), Some(text.to_vec())));
        let deleted = before.keys().filter(|path| !after.contains_key(*path)).map(|path| (path.clone(), None));
        self.push(message, changed.chain(deleted).collect())
    }

    /// The files of the config branch.
    pub fn files(&self) -> FileTexts {
        self.repository.tip(&self.branch).map(|tip| self.repository.files(&tip)).unwrap_or_default()
    }

    /// The build of the config branch. `None`: the first source is not built.
    fn overlay(&self) -> Result<Option<Overlay>, String> {
        let (source, tip) = (&self.sources[0], self.repository.tip(&self.branch));

        // A person has a clone of their own, which no fault affects.
        let clone = SimulatedRepository::new("clone", Revision::Branch(self.branch.clone()));
        let commits = BuiltCommits::of(&(Arc::new(clone.clone()) as _), &source.root, &source.rules);
        let Some((tip, commits)) = tip.zip(commits) else { return Ok(None) };
        let files = self.repository.files(&tip).into_iter().map(|(path, text)| (path, Some(text.to_vec())));
        clone.person("A Person").commit(&self.branch, files.collect(), "copy");
        let overlay = at_once(async { commits.overlay(&clone.fetch().await?).await }).map_err(|error| error.why())?;
        overlay.build.failure.as_ref().map_or(Ok(Some(overlay.clone())), |failure| Err(failure.to_string()))
    }

    /// The files with manifests: those of the config branch, or the built ones.
    pub(crate) fn manifests(&self) -> Result<FileTexts, String> {
        let built =
            |overlay: Overlay| overlay.build.texts().map(|(path, text)| (path.clone(), Arc::clone(text))).collect();
        Ok(self.overlay()?.map_or_else(|| self.files(), built))
    }

    /// Like [`Self::push`], for the new contents of one of [`Self::manifests`], or a new file.
    pub(crate) fn push_manifest(&mut self, message: &str, path: TreePath, text: Vec<u8>) -> Result<(), String> {
        let mut edits = BTreeMap::from([(path, text)]);
        if let Some(overlay) = self.overlay()? {
            edits = overlay.write_to_overlay(&edits).map_err(|failure| failure.to_string())?.edits_since(&overlay);
        }
        self.push(message, edits.into_iter().map(|(path, text)| (path, Some(text))).collect());
        Ok(())
    }

    /// Ends the current pause of an agent, as `serin resume` does. Returns the number of the step.
    ///
    /// # Errors
    /// If the agent is not paused.
    pub fn resume(&mut self, agent: &AgentKey) -> Result<usize, String> {
        let files = self.manifests()?;
        let (path, manifest) = find_manifest(&files, agent, &self.sources[0].rules.default_namespace)
            .ok_or_else(|| format!("manifest of {agent} not found"))?;
        let applied = self.sources[0].rules.translate(manifest.object().clone());
        let steps = AgentRuntime::read(&applied).ok().and_then(|spec| spec.rollout).map(|rollout| rollout.steps);
        let recorded = self.cluster.live(&ObjectKey::agent_rollout(agent));
        let live = self.cluster.live(&ObjectKey::agent(agent));
        let rollout = live.and_then(|live| RolloutState::read(&live, recorded.as_deref()).ok()?.active);
        let paused = rollout.zip(steps).and_then(|(rollout, steps)| {
            let done = rollout.steps_done()?;
            let is_held = matches!(&rollout.phase, Phase::Stepping(progress) if progress.is_held());
            (is_held || matches!(steps.get(done)?, Step::Pause(_))).then_some((rollout, done + 1))
        });
        let (rollout, step) = paused.ok_or_else(|| format!("{agent} is not paused"))?;
        let edit = by_hand::resume(agent, manifest.object(), &rollout.candidate.title, &rollout.id, step)
            .ok_or_else(|| format!("step {step} of {agent} is already resumed"))?;
        let text = manifest.replace(&edit.agent).map_err(|blocked| blocked.to_string())?;
        self.push_manifest(&edit.subject, path.clone(), text)?;
        Ok(step)
    }

    /// Adds the pods of a namespace to an Istio mesh, or removes them from it.
    pub fn set_mesh(&self, namespace: &str, is_in_mesh: bool) {
        let key = ObjectKey::new(Kind::NAMESPACE, "", namespace);
        let injection = if is_in_mesh { "enabled" } else { "disabled" };
        let set = |object: &mut Object| object.set(&["metadata", "labels", "istio-injection"], injection);
        let mut new = Object::bare(&key);
        set(&mut new);
        if self.cluster.create("kubectl", &new).is_err() {
            self.cluster.edit("kubectl", &key, set).expect("the namespace exists");
        }
    }

    /// Notifies Serin of new commits, as a webhook does.
    pub fn fetch(&mut self) {
        let sources = self.sources.iter().map(|source| source.name.clone());
        sources.for_each(|source| self.queue.wake(Task::Fetch(source)));
    }

    /// Reconciles everything, as Serin does at its start and at regular intervals.
    pub fn resync(&mut self) {
        let keys = at_once(self.controller.all_tasks());
        let wait = if keys.is_ok() { self.resync_interval } else { LONGEST_RETRY };
        self.next_resync = self.clock.now() + wait;
        keys.into_iter().flatten().for_each(|key| self.queue.wake(key));
    }

    /// Restarts Serin. It loses everything that is not in git or in the cluster.
    pub fn restart(&mut self) {
        self.cluster.restart();
        self.repository = self.repository.following(Revision::Branch(self.branch.clone()));
        self.controller = controller(
            self.options.clone(),
            &self.clock,
            &self.cluster,
            &self.metrics,
            &self.repository,
            &self.sources,
            self.host.as_ref(),
        );
        self.measured = self.controller.measured_agents();
        self.queue = WorkQueue::default();
        self.failures.clear();
        self.changes = self.cluster.changes();
        self.resync();
    }

    /// Runs the next pass that is due. `None`: there is none.
    pub fn run_next(&mut self) -> Option<(Task, Result<(), PassError>)> {
        let key = self.queue.take(self.clock.now())?;
        self.queue.done(&key);
        let outcome = self.run(&key);
        Some((key, outcome))
    }

    /// Runs one reconcile, and queues what follows from it as the daemon does.
    ///
    /// # Errors
    /// As [`Controller::run`]. The pass is queued again for later.
    pub fn run(&mut self, key: &Task) -> Result<(), PassError> {
        let outcome = at_once(self.controller.run(&Leading::alone(), key)).map(|next| {
            self.failures.remove(key);
            next.now.into_iter().for_each(|key| self.queue.wake(key));
            next.later.into_iter().for_each(|(key, at)| self.queue.wake_at(key, at));
        });
        if let Err(error) = &outcome {
            let asked = error.retry_after();
            let at = self.clock.now() + retry_after(&mut self.failures, key, asked);
            match asked {
                Some(_) => self.queue.hold(Priority::High, key.clone(), at),
                None => self.queue.wake_at(key.clone(), at),
            }
            self.controller.tasks_after_failure(key).into_iter().for_each(|key| self.queue.wake(key));
        }
        self.follow();
        outcome
    }

    /// Runs the controllers of the cluster, notifies Serin of changed objects, and takes the
    /// measurements that it waits for.
    pub fn follow(&mut self) {
        let _next = self.cluster.advance();
        while let Some(Some(changed)) = self.changes.next().now_or_never() {
            // What cannot be read now is found at the next resync.
            let keys = at_once(self.controller.tasks_after_change(&changed)).unwrap_or_default();
            keys.into_iter().for_each(|key| self.queue.wake(key));
        }
        // Passes at the same moment come first, because they may need other measurements.
        if self.queue.depth() == 0 && self.queue.next_due().is_none_or(|due| due > self.clock.now()) {
            self.controller.start_due_measurements();
        }
        while let Some(Some(agent)) = self.measured.next().now_or_never() {
            self.queue.wake(Task::Agent(agent));
        }
    }

    /// Runs all reconciles that are due now.
    pub fn settle(&mut self) {
        self.settle_until(|_| false);
    }

    /// Like [`Self::settle`], but ends after the pass that makes `is_done` true.
    pub fn settle_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        self.follow();
        for _ in 0..RECONCILES_A_SECOND {
            if self.run_next().is_none() || is_done(self) {
                return;
            }
        }
    }

    /// Moves the clock to the next time at which Serin or the cluster has something to do, at most
    /// to `end`. Returns `false` if it is `end` already.
    pub fn advance_to_next_event(&mut self, end: Timestamp) -> bool {
        let now = self.clock.now();
        if now >= end {
            return false;
        }
        // A clock that was set back must not delay the resync.
        self.next_resync = self.next_resync.min(now + self.resync_interval);
        let is_busy = self.queue.depth() > 0;
        let next_pass = is_busy.then(|| now + SignedDuration::from_secs(1));
        let events = [self.queue.next_due(), self.controller.next_measurement(), self.cluster.advance(), next_pass];
        let events = events.into_iter().flatten().filter(|at| *at > now);
        let next = events.fold(self.next_resync.max(now), Timestamp::min).min(end);
        self.clock.set(next);
        if next >= self.next_resync {
            self.resync();
        }
        self.follow();
        true
    }

    /// Runs everything that happens until `end`.
    pub fn run_until(&mut self, end: Timestamp) {
        self.settle();
        while self.advance_to_next_event(end) {
            self.settle();
        }
    }
}

fn default_options() -> ControllerOptions {
    ControllerOptions {
        cluster_name: ClusterName::new("simulation"),
        installation: None,
        answers: AnswersInGit::default(),
        namespaces: Namespaces::Any,
        workload: Arc::new(WorkloadSettings::default()),
        freeze: None,
        history_limit: None,
    }
}

fn controller(
    options: ControllerOptions,
    clock: &Arc<SimulatedClock>,
    cluster: &Arc<SimulatedCluster>,
    metrics: &Arc<SimulatedMetrics>,
    repository: &SimulatedRepository,
    sources: &[SourceOptions],
    host: Option<&(Arc<SimulatedHost>, RequestPolicy)>,
) -> Controller {
    let allowance = Arc::new(Allowance::new(&GITHUB));
    // As in the daemon, each source has a mirror of its own.
    let source = |(index, options): (usize, &SourceOptions)| {
        let mirror = if index == 0 { repository.clone() } else { repository.of_other_source() };
        let mut source = Source::new(options.clone(), Arc::new(mirror));
        source.host = host
            .map(|(host, policy)| SourceHost::new("github", Arc::clone(host) as _, *policy, Arc::clone(&allowance)));
        Arc::new(source)
    };
    let (cluster, clock) = (Arc::clone(cluster) as Arc<dyn Cluster>, Arc::clone(clock) as Arc<dyn Clock>);
    let metrics = Arc::clone(metrics) as Arc<dyn MetricSource>;
    let sources = sources.iter().enumerate().map(source).collect();
    Controller::new(options, cluster, metrics, clock, sources, Metrics::new())
}

/// Runs a future that never waits, because the simulated parts answer at once.
fn at_once<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("the simulated parts answer at once")
}
