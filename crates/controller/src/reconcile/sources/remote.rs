//! The remote of a source: whether it answers, and what was pushed to it last.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::telemetry::event;
use serin_base::ids::{AgentKey, CommitSha, SourceName};
use serin_engine::input::git::GitReach;
use serin_git::{Repository, RepositoryError};
use serin_report::FetchFailure;
use serin_report::applied::RefusedCommit;

/// For how long after our own push an older commit is ignored.
const REPLICA_LAG: SignedDuration = SignedDuration::from_secs(30);

/// For how long a fetch shows that git is reachable. Many rollouts then share one fetch.
const FRESH_FOR: SignedDuration = SignedDuration::from_secs(3);

/// The remote of a source.
#[derive(Default)]
pub struct RemoteState(Mutex<State>);

#[derive(Default)]
struct State {
    /// When the last fetch began.
    asked_at: Timestamp,
    /// Why the last fetch has failed, or why the mirror could not be read.
    fetch_failure: Option<FetchFailure>,
    /// Why the last fetched commit cannot be loaded. Somebody has to push a correction.
    load_error: Option<String>,
    /// `load_error` at the last call of `has_new_load_error`.
    known_load_error: Option<String>,
    /// The tip and the time of our last push.
    published: Option<(CommitSha, Timestamp)>,
    /// The last older commit that was ignored after it.
    ignored: Option<CommitSha>,
    /// The last fetched commit.
    fetched: Option<CommitSha>,
    /// When the last successful fetch has ended.
    answered_at: Option<Timestamp>,
    /// The agents that wait for a fetch, and whether one has succeeded since.
    waiting: BTreeMap<AgentKey, bool>,
}

impl State {
    fn fetch_failed(&mut self, error: &RepositoryError) {
        let since = self.fetch_failure.as_ref().map_or(self.asked_at, |failure| failure.since);
        self.fetch_failure = Some(FetchFailure { since, message: error.to_string() });
    }
}

impl RemoteState {
    /// Fetches the branch.
    ///
    /// Git hosts answer from several replicas. After our own push, an older commit would look like
    /// a revert, so it is ignored for [`REPLICA_LAG`].
    pub(crate) async fn fetch(
        &self,
        source: &SourceName,
        repository: &dyn Repository,
        now: Timestamp,
    ) -> Result<CommitSha, RepositoryError> {
        self.0.lock().asked_at = now;
        let commit = repository.fetch().await?;
        let ours = self.0.lock().published.clone();
        if let Some((ours, at)) = ours
            && ours != commit
            && now.duration_since(at).abs() < REPLICA_LAG
            && repository.contains(&ours, &commit).await?
        {
            if self.0.lock().ignored.replace(commit.clone()) != Some(commit.clone()) {
                event::source::older_commit_ignored(source, &commit, &ours, REPLICA_LAG);
            }
            return Ok(ours);
        }
        Ok(commit)
    }

    pub(crate) fn fetch_failed(&self, error: &RepositoryError) {
        self.0.lock().fetch_failed(error);
    }

    /// Returns the commit of the last successful fetch, and the failure of the fetch before, if
    /// there were any.
    pub fn fetch_succeeded(&self, commit: &CommitSha) -> (Option<CommitSha>, Option<FetchFailure>) {
        let mut state = self.0.lock();
        let failure = state.fetch_failure.take();
        (state.fetched.replace(commit.clone()), failure)
    }

    /// Call this after a fetched commit was loaded or refused.
    pub(crate) fn answered(&self, now: Timestamp) {
        let mut state = self.0.lock();
        state.answered_at = Some(now);
        state.waiting.values_mut().for_each(|is_answered| *is_answered = true);
    }

    pub(crate) fn has_answered_since(&self, time: Timestamp) -> bool {
        self.0.lock().answered_at >= Some(time)
    }

    /// Ends the wait of an agent. The fetch that it has waited for counts even after a long queue.
    pub(crate) fn take_reach(&self, agent: &AgentKey, now: Timestamp) -> GitReach {
        let mut state = self.0.lock();
        let is_answered = state.waiting.remove(agent) == Some(true);
        if state.fetch_failure.is_some() {
            GitReach::Unreachable
        } else if is_answered || state.answered_at.is_some_and(|at| now.duration_since(at).abs() < FRESH_FOR) {
            GitReach::Answers
        } else {
            GitReach::Unchecked
        }
    }

    pub(crate) fn wait_for_fetch(&self, agent: &AgentKey) {
        self.0.lock().waiting.insert(agent.clone(), false);
    }

    pub(crate) fn waiting_agents(&self) -> Vec<AgentKey> {
        self.0.lock().waiting.keys().cloned().collect()
    }

    /// Remembers why a commit was not loaded.
    pub(crate) fn load_failed(&self, commit: &CommitSha, error: &RepositoryError) {
        let mut state = self.0.lock();
        match error {
            RepositoryError::TooLarge { .. } | RepositoryError::NotFound { .. } | RepositoryError::Unsigned { .. } => {
                state.load_error = Some(format!("commit {} is not applied: {error}", commit.short()));
            }
            _ => state.fetch_failed(error),
        }
    }

    pub(crate) fn load_succeeded(&self) {
        self.0.lock().load_error = None;
    }

    /// Whether [`Self::load_error`] has changed since the last call.
    pub(crate) fn has_new_load_error(&self) -> bool {
        let mut state = self.0.lock();
        let is_new = state.load_error != state.known_load_error;
        state.known_load_error = state.load_error.clone();
        is_new
    }

    /// Why the last fetched commit was not loaded.
    pub(crate) fn load_error(&self) -> Option<String> {
        self.0.lock().load_error.clone()
    }

    /// The last fetched commit, if it was not loaded.
    pub(crate) fn refused(&self) -> Option<RefusedCommit> {
        let state = self.0.lock();
        Some(RefusedCommit { commit: state.fetched.clone()?, message: state.load_error.clone()? })
    }

    /// Why the last fetch or load has failed.
    pub(crate) fn error(&self) -> Option<String> {
        let state = self.0.lock();
        let fetch_error = state.fetch_failure.as_ref().map(|failure| failure.message.clone());
        fetch_error.or_else(|| state.load_error.clone())
    }

    /// Why the last fetch has failed, and since when.
    pub(crate) fn fetch_failure(&self) -> Option<FetchFailure> {
        self.0.lock().fetch_failure.clone()
    }

    /// Remembers our last push.
    pub(crate) fn note_push(&self, tip: &CommitSha, now: Timestamp) {
        let mut state = self.0.lock();
        state.published = Some((tip.clone(), now));
        state.fetched = Some(tip.clone());
    }

    pub(crate) fn start_over(&self) {
        let mut state = self.0.lock();
        // A fetch may be running.
        let asked_at = state.asked_at;
        *state = State { asked_at, known_load_error: state.known_load_error.take(), ..State::default() };
    }
}
