//! Shows each failure of a pass that has lasted for a minute, with the error message of the server.
//!
//! The failure of an agent is its condition `Reconciled`. The failure of any other task is a
//! problem of its source. Both reach `serin status`, the status branch and a metric, also if the
//! condition cannot be written. Stored data that cannot be read is shown at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;

use crate::reconcile::leader::Leading;
use crate::reconcile::sources::Source;
use crate::reconcile::{Controller, PassError, Task};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::duration::elapsed;
use serin_base::ids::AgentKey;
use serin_base::object::{Apply, Expect, FieldManager, Object, ObjectKey, Part};
use serin_base::text::{has_same_words, one_line, shorten};
use serin_cluster::ClusterError;
use serin_engine::status::report::RolloutReport;
use serin_engine::stored::recorded_state;
use serin_engine::{PATIENCE, with_failure};
use serin_report::status::AgentStatus;

/// How many characters of an error are shown.
const MAX_CHARS: usize = 1_000;

/// The tasks whose last pass has failed, as a whole or in part.
#[derive(Default)]
pub(super) struct Failures(Mutex<BTreeMap<Task, FailingTask>>);

struct FailingTask {
    since: Timestamp,
    why: String,
    /// Whether it had lasted for [`PATIENCE`] when a pass began, or cannot end by itself.
    is_shown: bool,
    /// Whether the current pass has failed too.
    is_repeated: bool,
}

impl Failures {
    /// Begins a pass. Returns the failure to show.
    pub(super) fn begin(&self, task: &Task, now: Timestamp) -> Option<String> {
        let mut all = self.0.lock();
        let failure = all.get_mut(task)?;
        // If the clock was set back, the failure counts from now.
        failure.since = failure.since.min(now);
        failure.is_shown |= elapsed(failure.since, now) >= PATIENCE;
        failure.is_repeated = false;
        failure.is_shown.then(|| failure.why.clone())
    }

    /// Notes that something has failed in the current pass. The first error counts.
    pub(super) fn add(&self, task: &Task, why: &str, now: Timestamp) {
        let why = shorten(&one_line(why), MAX_CHARS);
        let new = || FailingTask { since: now, why: why.clone(), is_shown: false, is_repeated: false };
        let mut all = self.0.lock();
        let failure = all.entry(task.clone()).or_insert_with(new);
        if !std::mem::replace(&mut failure.is_repeated, true) && !has_same_words(&failure.why, &why) {
            failure.why = why;
        }
    }

    /// Shows the failure of a task from its next pass on.
    pub(super) fn show(&self, task: &Task) {
        if let Some(failure) = self.0.lock().get_mut(task) {
            failure.is_shown = true;
        }
    }

    /// Ends a pass. Returns whether a failure that was shown is over.
    pub(super) fn end(&self, task: &Task) -> bool {
        let mut all = self.0.lock();
        let is_over = all.get(task).is_some_and(|failure| !failure.is_repeated);
        is_over && all.remove(task).is_some_and(|failure| failure.is_shown)
    }

    /// The failure of a task, if it is shown.
    pub(super) fn of(&self, task: &Task) -> Option<String> {
        self.0.lock().get(task).filter(|failure| failure.is_shown).map(|failure| failure.why.clone())
    }

    /// All failures that are shown.
    pub(super) fn shown(&self) -> Vec<(Task, String)> {
        let all = self.0.lock();
        all.iter().filter(|(_, it)| it.is_shown).map(|(task, it)| (task.clone(), it.why.clone())).collect()
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl Controller {
    /// The status of a live agent with its failure. `None`: the agent has no failure to show.
    pub(super) fn failing_status(&self, live: &Object) -> Option<Object> {
        let failures = self.failures.0.lock();
        let failure = failures.get(&Task::Agent(live.agent_key())).filter(|failure| failure.is_shown)?;
        Some(with_failure(live, &failure.why, failure.since))
    }

    /// Shows why the passes over an agent fail. Call this first, because the next pass may fail
    /// before it evaluates the agent.
    pub(super) async fn show_failure(&self, leading: &Leading, agent: &AgentKey, why: &str) -> Result<(), PassError> {
        let live = self.get(&ObjectKey::agent(agent)).await.ok().flatten();
        let Some(live) = live.filter(|live| !self.sources.is_foreign(live)) else { return Ok(()) };
        let Some(object) = self.failing_status(&live) else { return Ok(()) };
        let mut failing = Object::clone(&live);
        failing.set(&["status", "conditions"], object.at("/status/conditions").cloned());
        let source = self.sources.owner_of(&live);
        if let Some(status) = self.status_of_failing(&failing, source, why).await {
            self.status.cache.set_failing(source.map(|source| &source.options.name), status);
        }
        self.metrics.problems.set_of_agent(agent, Some(&Reason::ReconcileFailed.to_string()));
        if live.condition(&ConditionType::Reconciled.to_string()).is_some_and(|shown| shown["message"] == why) {
            return Ok(());
        }
        let write =
            Apply { object, manager: FieldManager::Rollout, expect: Expect::of(Some(&live)), part: Part::Status };
        match self.cluster.as_leader(leading)?.apply(&write).await {
            Err(error @ ClusterError::TooManyRequests { .. }) => Err(error.into()),
            // The pass reports why the status cannot be written.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// What the status branch says about a failing agent. It must not lose the state that it has.
    async fn status_of_failing(&self, live: &Object, source: Option<&Arc<Source>>, why: &str) -> Option<AgentStatus> {
        let agent = live.agent_key();
        if let Some(report) = self.status.cache.report(&agent) {
            return Some(AgentStatus::new(live, &report));
        }
        let recorded = self.get(&ObjectKey::agent_rollout(&agent)).await.ok().flatten();
        match recorded_state(live, recorded.as_deref()) {
            Ok(state) => Some(AgentStatus::new(live, &RolloutReport::new(state?, [None; 2], None, String::new()))),
            Err(_) => Some(self.remembered_status(&agent, source?).await.ok()??.stopped(live, why)),
        }
    }

    /// Whether the failure of a task is a problem of this source.
    pub(super) fn is_task_of(&self, source: &Source, task: &Task) -> bool {
        match task {
            Task::Object(key) => source.loaded().is_some_and(|loaded| loaded.contains(key)),
            Task::Agent(agent) => source.loaded().is_some_and(|loaded| loaded.contains(&ObjectKey::agent(agent))),
            // All sources have the same recipients.
            Task::Notify(_) => true,
            _ => task.source() == Some(&source.options.name),
        }
    }
}
