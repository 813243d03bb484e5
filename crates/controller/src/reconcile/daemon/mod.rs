//! Runs the [`Controller`]: watches, timers and signals queue tasks, and workers run them.
//! `wake` finds the tasks that follow from a change in the cluster, such as a `kubectl edit`.
//!
//! A panic ends one pass. It is logged and counted, and the task is retried like after an error.
//!
//! While another Serin leads, tasks only keep the mirrors up to date. A process that is elected
//! queues everything, and the agents that `urgent` finds come first.

mod page;
pub mod serve;
mod urgent;
mod wake;

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;

use crate::reconcile::leader::{Elector, Leadership, LeadershipChange, Leading, RENEW_INTERVAL, request_fetch};
use crate::reconcile::queue::{Priority, WorkQueue};
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::event::daemon::FailedReconcile;
use crate::telemetry::{Metrics, event};
use crate::web::HookTarget;
use serin_api::duration::after;
use serin_base::chain::Chain;
use serin_base::ids::{CommitSha, SourceName};
use serin_base::object::ObjectKey;
use serin_cluster::Cluster;
use serin_io::clock::Clock;

/// The wait after a failed pass. It doubles with each failure in a row.
const FIRST_RETRY: Duration = Duration::from_millis(500);

/// The longest wait after a failed pass. Short, so that a server that is back is noticed soon.
pub(crate) const LONGEST_RETRY: Duration = Duration::from_secs(30);

/// How often all tasks are queued, in case an event was lost. This also fetches all sources, and
/// reads the Secrets that are not watched.
pub(crate) const RESYNC: Duration = Duration::from_secs(600);

/// How long idle agents wait for the first sync after a start, because a git server can hang. A
/// change of their objects still wakes them at once.
const FIRST_SYNC_TIMEOUT: Duration = Duration::from_secs(10);

/// How often that wait looks at the sources.
const FIRST_SYNC_POLL: Duration = Duration::from_millis(100);

/// The delay of the pass after a measurement. Results that arrive together then need only one pass.
const MEASUREMENTS_TOGETHER: Duration = Duration::from_millis(100);

/// How long running passes may take after the stop signal. A request to the cluster ends sooner; a
/// git server may not answer for minutes, and Kubernetes kills the process after 30 seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the state of the sources is compared with the published one.
const SOURCES_INTERVAL: Duration = Duration::from_secs(2);

/// One in this many workers runs only tasks of high priority.
const RESERVED: usize = 4;

/// Why the daemon stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The process ends. Another one can take over at once.
    Shutdown,
    /// The program starts again at once, and continues with its Lease.
    Restart,
}

/// A running controller.
pub struct Daemon {
    controller: Controller,
    cluster: Arc<dyn Cluster>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    queue: Mutex<Queue>,
    wakeup: Notify,
    /// The proof that this process leads, while it does.
    leading: Mutex<Option<Leading>>,
    elector: Mutex<Option<Elector>>,
    elected: Notify,
    /// `None`: there is no other Serin.
    lease: Option<ObjectKey>,
    /// A webhook has arrived while another process leads.
    passed_hook: Notify,
}

#[derive(Default)]
struct Queue {
    tasks: WorkQueue<Task>,
    failures: BTreeMap<Task, u32>,
    is_stopping: bool,
}

impl Daemon {
    /// Prepares a daemon. Nothing runs until [`Self::run`].
    pub fn new(
        controller: Controller,
        cluster: Arc<dyn Cluster>,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
        leadership: Leadership,
    ) -> Arc<Self> {
        let (leading, elector) = match leadership {
            Leadership::Alone => (Some(Leading::alone()), None),
            Leadership::Elected(elector) => (None, Some(*elector)),
        };
        metrics.sync.set_leader(leading.is_some());
        let lease = elector.as_ref().map(|elector| elector.lease().clone());
        Arc::new(Self {
            controller,
            cluster,
            clock,
            metrics,
            queue: Mutex::default(),
            wakeup: Notify::new(),
            leading: Mutex::new(leading),
            elector: Mutex::new(elector),
            elected: Notify::new(),
            lease,
            passed_hook: Notify::new(),
        })
    }

    /// The controller that it runs.
    pub(crate) fn controller(&self) -> &Controller {
        &self.controller
    }

    /// Queues a task.
    pub(crate) fn wake(&self, task: Task) {
        self.queue.lock().tasks.wake_with(self.priority(&task), task);
        self.wakeup.notify_one();
    }

    /// A push can change thousands of objects and idle agents. The other tasks are few, or traffic
    /// depends on them.
    fn priority(&self, task: &Task) -> Priority {
        match task {
            Task::Agent(agent) if self.controller.is_rolling_out(agent) => Priority::High,
            Task::Agent(_) | Task::Object(_) => Priority::Low,
            _ => Priority::High,
        }
    }

    /// Fetches all sources now, as after a SIGHUP.
    pub fn fetch_all(&self) {
        for source in self.controller.sources.iter() {
            self.wake(Task::Fetch(source.options.name.clone()));
        }
    }

    /// Runs until `stop` completes. Then gives the running passes `STOP_TIMEOUT` to end, and
    /// releases the Lease unless the program starts again.
    pub async fn run(self: &Arc<Self>, workers: usize, stop: impl Future<Output = StopReason>) -> StopReason {
        let mut triggers = JoinSet::new();
        triggers.spawn(Arc::clone(self).watch_cluster());
        for source in self.controller.sources.iter() {
            let (daemon, task) = (Arc::clone(self), Task::Fetch(source.options.name.clone()));
            let mut changes = source.repository.changes();
            triggers.spawn(async move {
                while changes.next().await.is_some() {
                    daemon.wake(task.clone());
                }
            });
        }
        triggers.spawn(Arc::clone(self).resync());
        triggers.spawn(Arc::clone(self).measure());
        triggers.spawn(Arc::clone(self).pass_on_hooks());
        triggers.spawn(Arc::clone(self).publish_sources());
        let (stop_election, election_stopped) = oneshot::channel();
        let elector = self.elector.lock().take();
        let election = elector.map(|elector| tokio::spawn(Arc::clone(self).elect(elector, election_stopped)));
        self.queue.lock().tasks.limit_low(workers.saturating_sub(workers / RESERVED));
        let mut pool = JoinSet::new();
        for _ in 0..workers.max(1) + self.controller.slow_tasks() {
            pool.spawn(Arc::clone(self).work());
        }
        let reason = stop.await;
        triggers.abort_all();
        self.queue.lock().is_stopping = true;
        self.wakeup.notify_waiters();
        self.wakeup.notify_one();
        let passes = async { while pool.join_next().await.is_some() {} };
        // Then the passes are aborted. The next leader continues from the cluster and git.
        let _ = tokio::time::timeout(STOP_TIMEOUT, passes).await;
        pool.abort_all();
        if let Some(election) = election {
            // Both fail only if the election has panicked.
            let _ = stop_election.send(reason);
            let _ = election.await;
        }
        reason
    }

    fn leading(&self) -> Option<Leading> {
        self.leading.lock().clone()
    }

    fn set_leading(&self, leading: Option<Leading>) {
        *self.leading.lock() = leading;
    }

    /// Competes for the Lease until `stop`, then releases it unless the program starts again.
    async fn elect(self: Arc<Self>, mut elector: Elector, mut stop: oneshot::Receiver<StopReason>) {
        let reason = loop {
            let change = tokio::select! {
                change = elector.next_change() => change,
                reason = &mut stop => break reason,
            };
            match change {
                LeadershipChange::Elected(leading) => {
                    self.controller.start_over();
                    self.set_leading(Some(leading));
                    self.elected.notify_one();
                }
                LeadershipChange::Lost => {
                    self.set_leading(None);
                    self.controller.start_over();
                }
                LeadershipChange::FetchRequested => self.fetch_all(),
            }
        };
        self.set_leading(None);
        if reason != Ok(StopReason::Restart) {
            elector.release().await;
        }
    }

    /// Asks the leader to fetch when a webhook arrives here.
    async fn pass_on_hooks(self: Arc<Self>) {
        let Some(lease) = &self.lease else { return };
        loop {
            self.passed_hook.notified().await;
            if let Err(error) = request_fetch(&self.cluster, lease, self.clock.now()).await {
                event::lease::fetch_not_requested(lease, &error);
            }
            // The leader reads the Lease only once per interval, and each request delays its
            // renewal.
            tokio::time::sleep(RENEW_INTERVAL).await;
        }
    }

    /// Publishes the state of the sources for `serin status` when it has changed.
    async fn publish_sources(self: Arc<Self>) {
        let Some(lease) = &self.lease else {
            // After an error, `serin status` finds the same fact in the chart's settings.
            let _ = self.controller.abandon_published_sources(&Leading::alone()).await;
            return;
        };
        let mut published = None;
        loop {
            tokio::time::sleep(SOURCES_INTERVAL).await;
            // Another leader may replace the published state, so write it again after the next
            // election.
            let Some(leading) = self.leading() else {
                published = None;
                continue;
            };
            if let Err(error) = self.controller.publish_sources(&leading, lease, &mut published).await {
                event::source::state_not_published(&Chain(&error).to_string());
                tokio::time::sleep(LONGEST_RETRY).await;
            }
        }
    }

    async fn watch_cluster(self: Arc<Self>) {
        let mut changes = self.cluster.changes();
        while let Some(changed) = changes.next().await {
            if self.leading().is_none() {
                continue;
            }
            match self.controller.tasks_after_change(&changed).await {
                Ok(tasks) => tasks.into_iter().for_each(|task| self.wake(task)),
                Err(error) => self.log_lost_event(&changed.to_string(), &error, RESYNC),
            }
        }
    }

    /// Queues everything at the start, after an election, and every [`RESYNC`].
    async fn resync(self: Arc<Self>) {
        loop {
            let wait = match self.wake_all().await {
                Ok(()) => RESYNC,
                Err(error) => {
                    self.log_lost_event("resync", &error, LONGEST_RETRY);
                    LONGEST_RETRY
                }
            };
            let _elapsed = tokio::time::timeout(wait, self.elected.notified()).await;
        }
    }

    /// The first sync of a source queues all its agents. An earlier pass over an idle agent would
    /// be repeated, and would take CPU time from the rollouts and from that sync.
    async fn wake_all(&self) -> Result<(), PassError> {
        let is_leading = self.leading().is_some();
        let can_wait = |task: &Task| self.controller.can_await_first_sync(task);
        let (idle, others): (Vec<_>, Vec<_>) = self.controller.all_tasks().await?.into_iter().partition(can_wait);
        others.into_iter().for_each(|task| self.wake(task));
        if !is_leading {
            return Ok(());
        }
        let first_syncs = async {
            while self.controller.expects_first_sync() {
                tokio::time::sleep(FIRST_SYNC_POLL).await;
            }
        };
        let _elapsed = tokio::time::timeout(FIRST_SYNC_TIMEOUT, first_syncs).await;
        idle.into_iter().filter(can_wait).for_each(|task| self.wake(task));
        Ok(())
    }

    /// Takes the measurements that agents wait for.
    async fn measure(self: Arc<Self>) {
        let mut measured = self.controller.measured_agents();
        while let Some(agent) = measured.next().await {
            let at = after(self.clock.now(), MEASUREMENTS_TOGETHER);
            self.queue.lock().tasks.wake_at(Task::Agent(agent), at);
            self.wakeup.notify_one();
        }
    }

    fn log_lost_event(&self, key: &str, error: &PassError, retry_in: Duration) {
        let failed = FailedReconcile {
            kind: "agent",
            key,
            what: "cannot follow the cluster",
            result: error.kind(),
            error: &Chain(error).to_string(),
            retry_in,
            is_repeated: false,
        };
        event::daemon::reconcile_failed(&self.metrics, &failed, Duration::ZERO);
    }

    async fn work(self: Arc<Self>) {
        while let Some(task) = self.next_task().await {
            let started = self.clock.now();
            let pass = async {
                match self.leading() {
                    Some(leading) => self.controller.run(&leading, &task).await,
                    None => self.controller.stand_by(&task).await,
                }
            };
            let outcome = AssertUnwindSafe(pass).catch_unwind().await;
            self.finish(&task, outcome, started);
        }
    }

    /// Waits for the next task. `None`: the daemon stops.
    async fn next_task(&self) -> Option<Task> {
        loop {
            let woken = self.wakeup.notified();
            self.controller.start_due_measurements();
            let due = {
                let mut queue = self.queue.lock();
                if queue.is_stopping {
                    // Each worker wakes the next one.
                    self.wakeup.notify_one();
                    return None;
                }
                let now = self.clock.now();
                if let Some(task) = queue.tasks.take(now) {
                    self.metrics.sync.set_queue_depth(queue.tasks.depth());
                    if queue.tasks.depth() > 0 {
                        self.wakeup.notify_one();
                    }
                    return Some(task);
                }
                let due = queue.tasks.next_due().into_iter().chain(self.controller.next_measurement()).min();
                due.map(|due| Duration::try_from(due.duration_since(now)).unwrap_or_default())
            };
            match due {
                Some(wait) => {
                    let _elapsed = tokio::time::timeout(wait, woken).await;
                }
                None => woken.await,
            }
        }
    }

    /// Logs the end of a pass, and queues the tasks that follow from it.
    fn finish(
        &self,
        task: &Task,
        outcome: Result<Result<NextTasks, PassError>, Box<dyn std::any::Any + Send>>,
        started: Timestamp,
    ) {
        let now = self.clock.now();
        let took = now.duration_since(started).unsigned_abs();
        let mut queue = self.queue.lock();
        queue.tasks.done(task);
        let (kind, key) = (task.kind(), &task.to_string());
        match outcome {
            Ok(Ok(next)) => {
                event::daemon::reconciled(&self.metrics, kind, key, took);
                queue.failures.remove(task);
                next.now.into_iter().for_each(|task| queue.tasks.wake_with(self.priority(&task), task));
                next.later.into_iter().for_each(|(task, at)| queue.tasks.wake_at(task, at));
            }
            Ok(Err(error)) => {
                let asked = error.retry_after();
                let is_repeated = queue.failures.contains_key(task);
                let retry_in = retry_after(&mut queue.failures, task, asked);
                let (what, result, error) = (task.failure(&error), error.kind(), &Chain(&error).to_string());
                let failed = FailedReconcile { kind, key, what, result, error, retry_in, is_repeated };
                event::daemon::reconcile_failed(&self.metrics, &failed, took);
                let at = after(now, retry_in);
                match asked {
                    // A server that asks for a delay gets it, even if the task is woken.
                    Some(_) => queue.tasks.hold(self.priority(task), task.clone(), at),
                    None => queue.tasks.wake_at_with(self.priority(task), task.clone(), at),
                }
                let next = self.controller.tasks_after_failure(task);
                next.into_iter().for_each(|task| queue.tasks.wake_with(self.priority(&task), task));
            }
            Err(panic) => {
                let retry_in = retry_after(&mut queue.failures, task, None);
                let message = panic_message(panic.as_ref());
                self.controller.note_failure(task, &format!("internal error of Serin: {message}"));
                event::daemon::reconcile_panicked(&self.metrics, kind, key, &message, retry_in, took);
                queue.tasks.wake_at_with(self.priority(task), task.clone(), after(now, retry_in));
            }
        }
        drop(queue);
        self.wakeup.notify_one();
    }
}

impl HookTarget for Daemon {
    fn is_current(&self, source: &SourceName, commit: &CommitSha) -> bool {
        if self.leading().is_none() {
            // Only the leader knows whether it has loaded the commit.
            return false;
        }
        let source = self.controller.sources.iter().find(|known| known.options.name == *source);
        source.and_then(|source| source.loaded()).is_some_and(|loaded| loaded.commit == *commit)
    }

    fn fetch(&self, source: &SourceName) {
        self.wake(Task::Fetch(source.clone()));
        if self.leading().is_none() {
            self.passed_hook.notify_one();
        }
    }
}

/// Counts a failure in `failures`. Returns how long to wait before the next try. `asked` is the
/// delay that a server asked for.
pub(crate) fn retry_after(failures: &mut BTreeMap<Task, u32>, task: &Task, asked: Option<Duration>) -> Duration {
    let count = failures.entry(task.clone()).or_default();
    let wait = FIRST_RETRY.saturating_mul(1 << (*count).min(10)).min(LONGEST_RETRY);
    *count = count.saturating_add(1);
    asked.map_or(wait, |asked| asked.max(FIRST_RETRY))
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let message = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    message.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "panic without a message".to_owned())
}
