//! Values that all open pages share. Without an open page, nothing is read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use serin_report::times::span;

/// A value counts as old if a newer one has not arrived in this time after it was due.
const OVERDUE: Duration = Duration::from_secs(15);

/// How many entries [`Remembered`] keeps: enough for 50 pages with five rollouts each.
const MAX_REMEMBERED: usize = 256;

/// A value that is read again when a page asks for it after some time.
pub(super) struct Recent<T> {
    /// How long a page waits for a read. The read goes on without it.
    patience: Duration,
    state: Arc<Mutex<State<T>>>,
    running: Arc<tokio::sync::Mutex<()>>,
}

struct State<T> {
    value: Option<(Arc<T>, Instant)>,
    error: Option<String>,
    tried_at: Option<Instant>,
}

/// The last value that was read.
pub(super) struct LastRead<T> {
    pub(super) value: Option<Arc<T>>,
    /// Why it is old or missing.
    pub(super) problem: Option<String>,
}

impl<T: Send + Sync + 'static> Recent<T> {
    pub(super) fn new(patience: Duration) -> Self {
        let state = State { value: None, error: None, tried_at: None };
        Self { patience, state: Arc::new(Mutex::new(state)), running: Arc::default() }
    }

    /// The value, without a read.
    pub(super) fn last(&self) -> Option<Arc<T>> {
        self.state.lock().value.as_ref().map(|(value, _)| Arc::clone(value))
    }

    /// Runs `read` if the last try is older than `max_age`, and no other is running.
    pub(super) async fn get(
        &self,
        max_age: Duration,
        read: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> LastRead<T> {
        let is_due = self.state.lock().tried_at.is_none_or(|at| at.elapsed() >= max_age);
        if is_due && let Ok(running) = Arc::clone(&self.running).try_lock_owned() {
            let state = Arc::clone(&self.state);
            tokio::spawn(async move {
                let (result, now) = (read.await, Instant::now());
                let mut state = state.lock();
                (state.error, state.tried_at) = (result.as_ref().err().cloned(), Some(now));
                state.value = result.ok().map(|value| (Arc::new(value), now)).or(state.value.take());
                drop(running);
            });
        }
        let is_running = tokio::time::timeout(self.patience, self.running.lock()).await.is_err();
        let state = self.state.lock();
        let age = state.value.as_ref().map(|(_, at)| at.elapsed());
        let is_late = age.is_none_or(|age| is_running && age > max_age + OVERDUE);
        let problem = state.error.clone().or_else(|| is_late.then(|| "there is no answer yet".to_owned()));
        let age = age.and_then(|age| age.try_into().ok()).map(|age| format!(" (last read {} ago)", span(age)));
        LastRead {
            value: state.value.as_ref().map(|(value, _)| Arc::clone(value)),
            problem: problem.map(|problem| problem + &age.unwrap_or_default()),
        }
    }
}

/// A cache that starts again when it is full.
pub(super) struct Remembered<K, V>(Mutex<BTreeMap<K, V>>);

impl<K: Ord, V: Clone> Remembered<K, V> {
    pub(super) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(super) fn get(&self, key: &K) -> Option<V> {
        self.0.lock().get(key).cloned()
    }

    /// Returns `value`, or the one that another page has added first.
    pub(super) fn add(&self, key: K, value: V) -> V {
        let mut all = self.0.lock();
        if all.len() >= MAX_REMEMBERED && !all.contains_key(&key) {
            all.clear();
        }
        all.entry(key).or_insert(value).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn pages_share_one_read_and_keep_its_value_after_a_failure() {
        let recent = Recent::new(HOUR);
        assert_eq!(recent.get(HOUR, ready(Ok(1))).await.value.as_deref(), Some(&1));
        assert_eq!(recent.get(HOUR, ready(Ok(2))).await.value.as_deref(), Some(&1));
        let failed = recent.get(Duration::ZERO, ready(Err("refused".to_owned()))).await;
        assert_eq!(failed.value.as_deref(), Some(&1));
        assert!(failed.problem.unwrap().starts_with("refused (last read "));
        let again = recent.get(Duration::ZERO, ready(Ok(3))).await;
        assert_eq!((again.value.as_deref(), again.problem), (Some(&3), None));
    }

    #[tokio::test]
    async fn a_server_that_does_not_answer_holds_up_no_page() {
        let silent = Recent::<u8>::new(Duration::ZERO).get(HOUR, pending()).await;
        assert_eq!((silent.value, silent.problem.as_deref()), (None, Some("there is no answer yet")));
    }
}
