//! Fetches a source, and loads the manifests of a new commit.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::sources::{FetchGuard, LoadedCommit, Source};
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::settings::POLL_JITTER_PERCENT;
use crate::telemetry::event;
use serin_api::duration::after;
use serin_base::ids::CommitSha;
use serin_base::object::ObjectKey;

impl Controller {
    /// Fetches the branch of a source, and loads a new commit.
    pub(crate) async fn fetch(&self, source: &Source) -> Result<NextTasks, PassError> {
        let name = &source.options.name;
        let guard = source.begin_fetch().await;
        let before = source.loaded().map(|loaded| loaded.commit.clone());
        let started = self.clock.now();
        let fetched = source.fetch(started).await;
        let now = self.clock.now();
        let took = now.duration_since(started).unsigned_abs();
        let commit = match fetched {
            Ok(commit) => commit,
            Err(error) => {
                source.remote.fetch_failed(&error);
                event::source::fetch_failed(&self.metrics, name, &error, took);
                source.outbox.fetch_failed(&error.to_string());
                return Err(error.into());
            }
        };
        let (fetched_before, failure) = source.remote.fetch_succeeded(&commit);
        failure.iter().for_each(|failure| event::source::fetch_recovered(name, failure.since));
        event::source::fetched(&self.metrics, name, &commit, fetched_before.as_ref(), took, now);
        // The first fetch is shallow, and followed agents need the last commit to `revertPaths`.
        if fetched_before.is_none()
            && !source.options.rules.revert_paths.is_empty()
            && let Err(error) = source.repository.fetch_history().await
        {
            event::source::history_not_fetched(name, &error);
        }
        let later = vec![(Task::Fetch(name.clone()), with_jitter(now, source.options.poll_interval))];
        let is_applied = !source.awaits_sync() && source.remote.load_error().is_none();
        let is_new = before.as_ref() != Some(&commit) || !is_applied;
        let loaded = if is_new { Some(self.load(source, &guard, &commit).await) } else { None };
        source.remote.answered(self.clock.now());
        let mut now = loaded.transpose()?.map(|loaded| self.after_load(source, &loaded)).unwrap_or_default();
        now.extend(source.remote.waiting_agents().into_iter().map(Task::Agent));
        if let Some(host) = &source.host {
            host.book.poll_next();
            now.push(Task::Requests(name.clone()));
        }
        Ok(NextTasks { now, later })
    }

    /// Loads a commit, and logs the new diagnostics of its manifests.
    pub(crate) async fn load(
        &self,
        source: &Source,
        guard: &FetchGuard<'_>,
        commit: &CommitSha,
    ) -> Result<Arc<LoadedCommit>, PassError> {
        let before = source.loaded();
        if let Some(loaded) = before.as_ref().filter(|loaded| loaded.commit == *commit) {
            return Ok(Arc::clone(loaded));
        }
        if let Some(before) = &before {
            source.refuse_reset(&before.commit, commit).await?;
        }
        let loaded = source.load_fetched(guard, commit).await?;
        for change in before.iter().flat_map(|before| loaded.skipped_changes(before)) {
            event::source::skipped_changed(&source.options.name, &loaded.commit, &change);
        }
        let before = before.as_ref().map(|before| &before.desired);
        event::source::manifests_loaded(&self.metrics, &source.options.name, &loaded.commit, &loaded.desired, before);
        Ok(loaded)
    }

    /// All agents, if the error of the last load has changed. Their status shows it.
    pub(crate) fn agents_with_load_error(&self, source: &Source) -> Vec<Task> {
        let agents = if source.remote.has_new_load_error() { self.status.cache.keys() } else { Vec::new() };
        agents.into_iter().map(Task::Agent).collect()
    }

    /// The tasks that follow from a new commit.
    pub(crate) fn after_load(&self, source: &Source, loaded: &LoadedCommit) -> Vec<Task> {
        let name = &source.options.name;
        let mut tasks = vec![Task::Sync(name.clone())];
        source.remote.load_succeeded();
        tasks.extend(self.agents_with_load_error(source));
        tasks.extend(source.agents_with_views(loaded).into_iter().map(Task::Agent));
        if source.has_new_freeze(loaded) {
            tasks.extend(agents_of(loaded));
        }
        tasks.extend(self.sources.affected_by(name).map(Task::Sync));
        tasks.extend(self.sources.siblings_behind(source, &loaded.commit).map(Task::Fetch));
        tasks.extend(self.status.cache.waiting_for(name, loaded).into_iter().map(Task::Agent));
        if !self.never_applied(name).is_empty() || self.status.branches.has_missing(name) {
            tasks.push(Task::Status(name.clone()));
        }
        tasks
    }
}

/// All agents of a commit. They have a pass after the first sync even if they do not differ,
/// because an earlier pass may have seen no manifest, or missing references.
pub(super) fn agents_of(loaded: &LoadedCommit) -> impl Iterator<Item = Task> {
    agents_among(loaded.desired.objects.keys())
}

/// A task for each of these keys that names an agent.
pub(super) fn agents_among<'a>(keys: impl IntoIterator<Item = &'a ObjectKey>) -> impl Iterator<Item = Task> {
    keys.into_iter().filter_map(ObjectKey::as_agent).map(Task::Agent)
}

/// The time after `interval`, up to [`POLL_JITTER_PERCENT`] earlier or later, so that many daemons
/// do not fetch at the same time. The current time serves as the random number.
fn with_jitter(now: Timestamp, interval: SignedDuration) -> Timestamp {
    let spread = interval.as_millis() * i128::from(2 * POLL_JITTER_PERCENT) / 100;
    let spread = i64::try_from(spread).unwrap_or(i64::MAX).max(1);
    let offset = now.as_microsecond() % spread - spread / 2;
    after(now, interval + SignedDuration::from_millis(offset))
}
